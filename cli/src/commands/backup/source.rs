//! Reads the files of a verified backup, whether or not it is encrypted.
use super::{
    DATA_PART, ENCRYPTED_EXTENSION, NODE_PART, copy_file,
    key::{BackupKey, KEY_FILE},
    manifest::Manifest,
};
use crate::{
    CliError,
    commands::founding::{OWN_FILE, default_offline},
    testnet::{CONFIG_FILE, GENESIS_FILE},
};
use pervade_formats::FORMAT_FILE;
use std::{
    fs::{self, File},
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// A backup whose files have the hashes in its manifest.
pub(super) struct Source {
    root: PathBuf,
    pub(super) manifest: Manifest,
    key: Option<BackupKey>,
    /// The decrypted [`Self::outline`].
    outline: Option<TempDir>,
}

impl Source {
    /// Verifies a backup, and that the key in `key_file` can decrypt it.
    pub(super) fn open(root: &Path, key_file: Option<&Path>) -> Result<Self, CliError> {
        let manifest = Manifest::verify(root)?;
        let key = manifest.is_encrypted().then(|| find_key(&manifest, key_file)).transpose()?;
        let mut source = Self { root: root.to_owned(), manifest, key, outline: None };
        if source.key.is_some() {
            source.outline = Some(source.decrypt_outline()?);
        }
        Ok(source)
    }

    /// Returns the plain contents of one of the [`Manifest::plain_names`].
    pub(super) fn read(&self, name: &Path) -> Result<Box<dyn Read>, CliError> {
        let path = self.root.join(name);
        let Some(key) = &self.key else {
            return Ok(Box::new(File::open(&path).map_err(CliError::file("read", &path))?));
        };
        let path = path.with_added_extension(ENCRYPTED_EXTENSION);
        let reader = File::open(&path).and_then(|file| key.decrypt(file));
        Ok(Box::new(reader.map_err(CliError::file("decrypt", &path))?))
    }

    /// Returns a directory with the layout of the backup, and at least these files in plain text: the settings, the
    /// member file, the genesis file and the versions of the stores. They decide whether and where to restore.
    pub(super) fn outline(&self) -> &Path {
        self.outline.as_ref().map_or(self.root.as_path(), TempDir::path)
    }

    fn decrypt_outline(&self) -> Result<TempDir, CliError> {
        let outline = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o700)).tempdir();
        let outline = outline.map_err(CliError::file("write", std::env::temp_dir()))?;
        let named = [(NODE_PART, CONFIG_FILE), (NODE_PART, OWN_FILE), (DATA_PART, GENESIS_FILE)];
        let named = named.map(|(part, file)| Path::new(part).join(file));
        for name in self.manifest.plain_names() {
            // A store without a version file shows by its directory.
            let store = outline.path().join(PathBuf::from_iter(pervade_host::fs::parent(&name).components().take(2)));
            fs::create_dir_all(&store).map_err(CliError::file("create", &store))?;
            let is_version = name.starts_with(DATA_PART) && outline.path().join(&name) == store.join(FORMAT_FILE);
            if is_version || named.contains(&name) {
                copy_file(self.read(&name)?, &outline.path().join(&name), None)?;
            }
        }
        Ok(outline)
    }
}

/// Reads the key in `file`, or else the one that `pervade member init` has left in the working directory.
fn find_key(manifest: &Manifest, file: Option<&Path>) -> Result<BackupKey, CliError> {
    let refuse = |reason: String| CliError::Setting { setting: "backup-key", reason };
    let default = manifest.member.as_deref().map(|name| default_offline(name).join(KEY_FILE));
    let Some(file) = file.or(default.as_deref().filter(|file| file.exists())) else {
        return Err(refuse(format!("is required for an encrypted backup; it is {KEY_FILE}, next to the admin's key")));
    };

    let key = BackupKey::read(file)?;
    if !manifest.recipients.contains(&key.public()) {
        let wanted = manifest.recipients.join(" or ");
        return Err(refuse(format!("{} does not fit this backup, which needs the key of {wanted}", file.display())));
    }
    Ok(key)
}
