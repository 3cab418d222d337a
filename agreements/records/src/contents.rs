//! All small records of a directory in memory, for readers in other processes and for building a new database.
use crate::{
    DATABASE_FILE, PACK_FILE,
    files::Files,
    frame::{Frame, Kind, SUMMARY},
    lock::DirectoryLock,
    tables,
};
use redb::{StorageBackend, backends::InMemoryBackend};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

pub(crate) const UNKNOWN_LOSS_REMEDY: &str = "stop the node, and run `pervade datadir repair-agreements`, which keeps the \
                                              intact records and makes the node fetch the others";

/// A file that has lost something.
struct Damage {
    path: PathBuf,
    /// Whether every lost record has left its stub.
    is_known: bool,
}

impl Damage {
    fn describe(&self) -> String {
        let path = self.path.display();
        match self.is_known {
            true => format!("{path} is damaged; start the node, which rebuilds it"),
            false => format!("{path} is damaged, and has lost unknown records; {UNKNOWN_LOSS_REMEDY}"),
        }
    }
}

#[derive(Default)]
pub(crate) struct Contents {
    /// The records by name. A lost one has its stub.
    frames: BTreeMap<String, Frame>,
    /// The files that frames replace.
    replaced: Vec<String>,
    damage: Vec<Damage>,
}

impl Contents {
    /// Reads the database and the pack, which nothing may change meanwhile. It changes neither.
    pub(crate) fn read(directory: &Path) -> io::Result<Self> {
        Self::parse(directory, read_both(directory)?)
    }

    pub(crate) fn read_beside_writer(directory: &Path) -> io::Result<Self> {
        let lock = DirectoryLock::shared(directory)?;
        let both = read_both(directory)?;
        drop(lock);
        Self::parse(directory, both)
    }

    fn parse(directory: &Path, [database, pack]: [Option<Vec<u8>>; 2]) -> io::Result<Self> {
        let mut contents = Self::default();
        if let Some(bytes) = database {
            match verified_frames(&bytes) {
                Ok(frames) => contents.add(frames),
                Err(error) => {
                    // What is left of a truncated file can look like the whole of an earlier commit.
                    let is_known = contents.add_found(&bytes) && !tables::is_truncation(&error);
                    contents.damage.push(Damage { path: directory.join(DATABASE_FILE), is_known });
                }
            }
        }
        if pack.is_some_and(|bytes| !contents.add_found(&bytes)) {
            contents.damage.push(Damage { path: directory.join(PACK_FILE), is_known: false });
        }

        // A file hides its row, except that an empty file only stands for a lost record.
        let files = Files::new(directory);
        for name in files.all_names()? {
            let Some(frame) = contents.frames.remove(&name) else { continue };
            if frame.kind != Kind::Stub && files.length(&name)?.is_none_or(|length| length == 0) {
                contents.replace_file(frame);
            }
        }
        Ok(contents)
    }

    /// Adds the records that are missing or lost so far.
    fn add(&mut self, frames: impl IntoIterator<Item = Frame>) {
        for frame in frames {
            if self.frames.get(&frame.name).is_none_or(|known| known.kind == Kind::Stub) {
                self.frames.insert(frame.name.clone(), frame);
            }
        }
    }

    /// Searches a file for the latest frame of each name, and returns whether it has as many as its summary says.
    fn add_found(&mut self, bytes: &[u8]) -> bool {
        let rank = |frame: &Frame| (frame.commit, frame.kind != Kind::Stub);
        let mut latest = BTreeMap::<String, Frame>::new();
        for frame in Frame::scan(bytes) {
            match latest.entry(frame.name.clone()) {
                Entry::Vacant(entry) => _ = entry.insert(frame),
                Entry::Occupied(mut entry) if rank(entry.get()) < rank(&frame) => _ = entry.insert(frame),
                Entry::Occupied(_) => {}
            }
        }
        let summary = latest.remove(SUMMARY);
        let is_complete = summary.is_some_and(|summary| latest.len() >= summary.length as usize);
        self.add(latest.into_values());
        is_complete
    }

    /// Adds a record whose file is removed once the database has it.
    pub(crate) fn replace_file(&mut self, frame: Frame) {
        self.replaced.push(frame.name.clone());
        self.frames.insert(frame.name.clone(), frame);
    }

    pub(crate) fn frame(&self, name: &str) -> Option<&Frame> {
        self.frames.get(name)
    }

    pub(crate) fn names(&self, prefix: &str) -> Vec<String> {
        let names = self.frames.range(prefix.to_owned()..).map(|(name, _)| name);
        names.take_while(|name| name.starts_with(prefix)).cloned().collect()
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.damage.iter().map(Damage::describe).collect()
    }

    /// Fails if records are lost without a trace, because their absence would shorten answers.
    pub(crate) fn require_complete(&self) -> io::Result<()> {
        match self.damage.iter().find(|damage| !damage.is_known) {
            Some(damage) => Err(io::Error::new(ErrorKind::InvalidData, damage.describe())),
            None => Ok(()),
        }
    }

    /// Returns the summary and the frames. They have no numbers of commits, so an unchanged record keeps its bytes.
    pub(crate) fn pack(self) -> Vec<u8> {
        // Without the summary, the pack does not pass for complete either.
        let summary = self.require_complete().map(|()| Frame::summary(0, self.frames.len() as u32, false).encode());
        let mut bytes = summary.unwrap_or_default();
        for mut frame in self.frames.into_values() {
            frame.commit = 0;
            bytes.extend(frame.encode());
        }
        bytes
    }

    /// Replaces the database, the pack and the replaced files. After a crash, the same contents can be read again.
    pub(crate) fn store(mut self, directory: &Path) -> io::Result<()> {
        let files = Files::new(directory);
        let (lost, intact): (Vec<_>, Vec<_>) = self.frames.into_values().partition(|frame| frame.kind == Kind::Stub);
        lost.iter().try_for_each(|stub| files.write(&stub.name, b""))?;
        let created = tables::create(directory, |insert| intact.into_iter().try_for_each(insert));
        created.map_err(|error| tables::describe(directory, &error))?;
        self.replaced.push(PACK_FILE.to_owned());
        files.remove_durably(&self.replaced)?;

        for Damage { path, .. } in &self.damage {
            tracing::warn!(file = %path.display(), lost = lost.len(), "rebuilt a damaged file of agreements");
        }
        Ok(())
    }
}

fn read_both(directory: &Path) -> io::Result<[Option<Vec<u8>>; 2]> {
    let read = |name| {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{name}: {error}"));
        Files::new(directory).read(name, 0, u64::MAX).map_err(named)
    };
    Ok([read(DATABASE_FILE)?, read(PACK_FILE)?])
}

/// Opens a copy of a database, which also finishes what a crash has interrupted, and returns its records.
fn verified_frames(bytes: &[u8]) -> Result<Vec<Frame>, redb::Error> {
    tables::guarded(|| {
        let copy = InMemoryBackend::new();
        copy.set_len(bytes.len() as u64)?;
        copy.write(0, bytes)?;
        let mut frames = Vec::new();
        tables::visit(&tables::builder().create_with_backend(copy)?, &mut |frame| {
            frames.push(frame);
            Ok(())
        })?;
        Ok(frames)
    })
}
