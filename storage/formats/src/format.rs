//! Reads the version of a store, and runs its migrations.
use crate::{CompletedMigration, FormatError, FormatProblem, Migration, check_version};
use std::{
    fs::{self, File, TryLockError},
    io,
    path::Path,
    time::Instant,
};

/// The file in which a store records its version.
pub const FORMAT_FILE: &str = "FORMAT";
/// The last line of that file while the migration to its version has not finished.
const UNFINISHED: &str = "unfinished\n";
/// The file with the protocol version that [`Format::note_activation`] has recorded.
const ACTIVATED_FILE: &str = "ACTIVATED";
/// The permissions of both files.
const FILE_MODE: u32 = 0o600;

/// The versions of one kind of store.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    /// The name of the store in messages.
    pub name: &'static str,
    /// The version that release 0.4.0 wrote.
    pub oldest: u32,
    migrations: &'static [Migration],
    own_marker: Option<fn(u32) -> String>,
    lock_file: Option<&'static str>,
}

/// The contents of a store's [`FORMAT_FILE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredVersion {
    /// The version.
    pub number: u32,
    /// Whether the migration to that version still has to finish.
    pub is_unfinished: bool,
}

impl Format {
    /// Defines a format.
    ///
    /// # Panics
    /// Panics unless the migrations count up from `oldest` and their protocol versions never decrease. In a constant,
    /// that is a compile error.
    pub const fn new(name: &'static str, oldest: u32, migrations: &'static [Migration]) -> Self {
        let mut index = 0;
        while index < migrations.len() {
            let migration = &migrations[index];
            assert!(migration.version == oldest + index as u32 + 1, "migrations must have consecutive versions");
            assert!(
                index == 0 || migrations[index - 1].protocol_version <= migration.protocol_version,
                "a migration cannot be due before its predecessor"
            );
            index += 1;
        }
        Self { name, oldest, migrations, own_marker: None, lock_file: None }
    }

    /// Declares that the store writes its [`FORMAT_FILE`] when it is created, so that a directory without that file has
    /// nothing to migrate. `marker` returns the contents for a version, whose first line must end with that number.
    #[must_use]
    pub const fn with_marker(self, marker: fn(u32) -> String) -> Self {
        Self { own_marker: Some(marker), ..self }
    }

    /// Names the file that the store's user locks, so that a migration excludes that user.
    #[must_use]
    pub const fn with_lock_file(self, name: &'static str) -> Self {
        Self { lock_file: Some(name), ..self }
    }

    /// Returns the version after all migrations.
    pub const fn newest(&self) -> u32 {
        self.oldest + self.migrations.len() as u32
    }

    /// Returns the contents of the [`FORMAT_FILE`] for a version.
    pub fn marker(&self, version: u32) -> String {
        match self.own_marker {
            Some(marker) => marker(version),
            None => format!("{version}\n"),
        }
    }

    /// Returns an error about the store in `directory`.
    pub fn error(&self, directory: &Path, problem: FormatProblem) -> FormatError {
        FormatError { subject: self.subject(directory), problem }
    }

    fn subject(&self, directory: &Path) -> String {
        format!("the {} in {}", self.name, directory.display())
    }

    /// Checks a version that the store in `directory` has recorded.
    ///
    /// # Errors
    /// Returns an error if this release does not know the version.
    pub fn check_number(&self, directory: &Path, found: u32) -> Result<(), FormatError> {
        check_version(&self.subject(directory), found, self.oldest..=self.newest())
    }

    /// Reads the version of the store in `directory`, which need not exist.
    ///
    /// # Errors
    /// Returns an error if the version is unreadable, or this release does not know it.
    pub fn read(&self, directory: &Path) -> Result<StoredVersion, FormatError> {
        let Some(text) = self.read_file(directory, FORMAT_FILE)? else {
            return Ok(StoredVersion { number: self.oldest, is_unfinished: false });
        };
        let unrecognized = || self.error(directory, FormatProblem::Unrecognized);

        // Only the number is the same in all releases, so check it before the rest.
        let first_line = text.lines().next().unwrap_or_default();
        let last_word = first_line.rsplit(' ').next().unwrap_or_default();
        let number = last_word.parse().map_err(|_| unrecognized())?;
        self.check_number(directory, number)?;

        match text.strip_prefix(&self.marker(number)) {
            Some("") => Ok(StoredVersion { number, is_unfinished: false }),
            Some(UNFINISHED) if number > self.oldest => Ok(StoredVersion { number, is_unfinished: true }),
            _ => Err(unrecognized()),
        }
    }

    /// Returns the version in which to read and write the store in `directory`. It changes nothing.
    ///
    /// # Errors
    /// Returns the errors of [`Self::read`], or an error if a migration has not finished.
    pub fn check(&self, directory: &Path) -> Result<u32, FormatError> {
        let stored = self.read(directory)?;
        if stored.is_unfinished {
            return Err(self.error(directory, FormatProblem::Unfinished { version: stored.number }));
        }
        Ok(stored.number)
    }

    /// Returns the migrations that the store in `directory` has not completed, in order.
    ///
    /// # Errors
    /// Returns the errors of [`Self::read`].
    pub fn pending(&self, directory: &Path) -> Result<&'static [Migration], FormatError> {
        let stored = self.read(directory)?;
        let exists = match self.own_marker {
            Some(_) => directory.join(FORMAT_FILE).exists(),
            None => directory.exists(),
        };
        if !exists {
            return Ok(&[]);
        }
        let completed = stored.number - self.oldest - u32::from(stored.is_unfinished);
        Ok(&self.migrations[completed as usize..])
    }

    /// Returns the protocol version of the last migration that the store in `directory` has begun, unless it has begun
    /// none or its version is unreadable.
    pub fn migrated_for(&self, directory: &Path) -> Option<u16> {
        let number = self.read(directory).ok()?.number;
        self.migrations.iter().find(|migration| migration.version == number).map(|it| it.protocol_version)
    }

    /// Returns the pending migrations that no longer wait if the chain has the protocol version `active`.
    ///
    /// # Errors
    /// Returns the errors of [`Self::read`].
    pub fn due(&self, directory: &Path, active: u16) -> Result<&'static [Migration], FormatError> {
        let pending = self.pending(directory)?;
        let Some(next) = pending.first() else { return Ok(pending) };

        let mut active = active.max(self.noted_activation(directory)?);
        // A migration that has begun was due then, and the store is unusable until it ends.
        if self.read(directory)?.is_unfinished {
            active = active.max(next.protocol_version);
        }
        Ok(&pending[..pending.partition_point(|migration| migration.protocol_version <= active)])
    }

    /// Runs the migrations that are [due](Self::due). The store must be closed. If none is due, nothing is written.
    ///
    /// # Errors
    /// Returns the errors of [`Self::read`], or an error if the store is in use or a migration fails.
    pub fn migrate(&self, directory: &Path, active: u16) -> Result<Vec<CompletedMigration>, FormatError> {
        if self.due(directory, active)?.is_empty() {
            return Ok(Vec::new());
        }
        let lock = self.lock(directory)?;
        // Ask again, because another process may have migrated the store before this one had the lock.
        let due = self.due(directory, active);
        let completed = due.and_then(|due| due.iter().map(|migration| self.run(directory, migration)).collect());
        // Closing the file would leave the lock to a child process that is just being spawned.
        let _ = lock.unlock();
        completed
    }

    fn run(&self, directory: &Path, migration: &'static Migration) -> Result<CompletedMigration, FormatError> {
        let Migration { version, description, .. } = *migration;
        let started = Instant::now();
        let marker = self.marker(version);
        tracing::info!(store = self.name, version, description, "migrating");

        // A resumed migration writes this again, because the crash may have come before the file was durable.
        self.write_file(directory, FORMAT_FILE, &format!("{marker}{UNFINISHED}"))?;
        if let Err(error) = (migration.run)(directory) {
            return Err(self.error(directory, FormatProblem::MigrationFailed { version, reason: error.to_string() }));
        }
        self.write_file(directory, FORMAT_FILE, &marker)?;

        let elapsed = started.elapsed();
        tracing::info!(store = self.name, version, ?elapsed, "migrated");
        Ok(CompletedMigration { store: self.name, migration, elapsed })
    }

    /// Makes the migrations that wait for the protocol version `active` due at the next opening. This is for a program
    /// that learns the chain's version only once its store is open. If no migration waits, nothing is written.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written.
    pub fn note_activation(&self, directory: &Path, active: u16) -> Result<(), FormatError> {
        if self.due(directory, active)?.len() > self.due(directory, 0)?.len() {
            self.write_file(directory, ACTIVATED_FILE, &format!("{active}\n"))?;
        }
        Ok(())
    }

    /// Returns the noted protocol version, or 0. A damaged note only delays migrations until it is written again.
    fn noted_activation(&self, directory: &Path) -> Result<u16, FormatError> {
        let text = self.read_file(directory, ACTIVATED_FILE)?.unwrap_or_default();
        Ok(text.trim_end().parse().unwrap_or(0))
    }

    fn lock(&self, directory: &Path) -> Result<File, FormatError> {
        let opened = match self.lock_file {
            Some(name) => File::options().append(true).create(true).open(directory.join(name)),
            None => File::open(directory),
        };
        let failed = |error: io::Error| self.io_error(directory, "lock", &error);
        let file = opened.map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(self.error(directory, FormatProblem::InUse)),
            Err(TryLockError::Error(error)) => Err(failed(error)),
        }
    }

    fn read_file(&self, directory: &Path, name: &str) -> Result<Option<String>, FormatError> {
        match fs::read(directory.join(name)) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            // Opening the store explains a directory that is none.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            Err(error) => Err(self.io_error(directory, name, &error)),
        }
    }

    fn write_file(&self, directory: &Path, name: &str, text: &str) -> Result<(), FormatError> {
        let written = pervade_host::fs::replace_with_mode(&directory.join(name), text.as_bytes(), FILE_MODE);
        written.map_err(|error| self.io_error(directory, name, &error))
    }

    fn io_error(&self, directory: &Path, what: &str, error: &io::Error) -> FormatError {
        self.error(directory, FormatProblem::Io(format!("{what}: {error}")))
    }
}
