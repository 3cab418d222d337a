//! The key of a member's backups, in the formats of [age](https://age-encryption.org/v1).
//!
//! The node has only the public half, so it can write a backup but not read one.
use crate::{
    CliError,
    commands::{
        founding::{KeyDirs, OWN_FILE, own_file},
        print_field,
    },
    node_dir::NodeDir,
    testnet::CONFIG_FILE,
};
use age::{
    Decryptor, Encryptor,
    secrecy::ExposeSecret,
    x25519::{Identity, Recipient},
};
use pervade_files::{FileKind, read_text};
use pervade_host::read_secret;
use std::{
    io::{self, BufReader, Read, Write},
    path::Path,
};

/// The file with the secret key, next to the admin's.
pub(super) const KEY_FILE: &str = "backup-key.txt";
/// The file with the public keys, in the node's directory.
pub(crate) const RECIPIENTS_FILE: &str = "backup-recipients.txt";
/// The step that a node without a key needs.
pub(crate) const KEY_ADVICE: &str =
    "run `pervade member backup-key`, with the directory of the admin's key as --keys, or back up with --plain";

/// The public keys to which a backup is encrypted. There is at least one, and each can restore the backup alone.
pub(in crate::commands) struct Recipients(Vec<Recipient>);

impl Recipients {
    /// Reads the keys in a node's directory.
    pub(super) fn read(dir: &Path) -> Result<Self, CliError> {
        let file = dir.join(RECIPIENTS_FILE);
        if !file.try_exists().map_err(CliError::file("read", &file))? {
            let reason = format!("{} does not exist, so a backup cannot be encrypted; {KEY_ADVICE}", file.display());
            return Err(CliError::Setting { setting: "dir", reason });
        }
        let text = read_text(&file, FileKind::SETTINGS).map_err(CliError::file("read", &file))?;
        // The message omits the line, which may be a secret key.
        let invalid = || CliError::ConfigFile {
            file: file.clone(),
            reason: "needs one public key (age1...) on each line; correct it, or delete it and run `pervade member \
                     backup-key`"
                .into(),
        };
        let keys: Vec<Recipient> = key_lines(&text).map(str::parse).collect::<Result<_, _>>().map_err(|_| invalid())?;
        if keys.is_empty() { Err(invalid()) } else { Ok(Self(keys)) }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }

    pub(super) fn encrypt(&self, mut source: impl Read, target: impl Write) -> io::Result<()> {
        let encryptor = Encryptor::with_recipients(self.0.iter().map(|key| key as &dyn age::Recipient));
        let mut writer = encryptor.map_err(io::Error::other)?.wrap_output(target)?;
        io::copy(&mut source, &mut writer)?;
        writer.finish().map(drop)
    }
}

/// The secret key that restores a backup.
pub(super) struct BackupKey(Identity);

impl BackupKey {
    pub(super) fn read(file: &Path) -> Result<Self, CliError> {
        let text = read_secret(file, "backup-key")?;
        let key = key_lines(&text).next().and_then(|line| line.parse().ok());
        key.map(Self).ok_or_else(|| CliError::Setting {
            setting: "backup-key",
            reason: format!("{} has no secret key (AGE-SECRET-KEY-1...); use the member's {KEY_FILE}", file.display()),
        })
    }

    pub(super) fn public(&self) -> String {
        self.0.to_public().to_string()
    }

    /// Returns a reader of the plain text, which fails if `source` has been changed or cut.
    pub(super) fn decrypt<R: Read>(&self, source: R) -> io::Result<impl Read + use<R>> {
        let decryptor = Decryptor::new_buffered(BufReader::new(source)).map_err(io::Error::other)?;
        decryptor.decrypt(std::iter::once(&self.0 as &dyn age::Identity)).map_err(io::Error::other)
    }
}

/// Returns the lines of a key file that are neither empty nor comments.
fn key_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Generates the key in the directory `offline` unless it exists, and has the node encrypt its backups to it too.
pub(in crate::commands) fn create(offline: &Path, node: &NodeDir) -> Result<(), CliError> {
    let file = offline.join(KEY_FILE);
    if !file.exists() {
        let key = Identity::generate();
        let text = format!("# public key: {}\n{}\n", key.to_public(), key.to_string().expose_secret());
        pervade_host::fs::replace_with_mode(&file, text.as_bytes(), 0o600).map_err(CliError::file("write", &file))?;
    }

    let public = BackupKey::read(&file)?.public();
    let mut names = if has_recipients(&node.dir) { Recipients::read(&node.dir)?.names() } else { Vec::new() };
    if !names.contains(&public) {
        names.push(public);
    }
    node.write(RECIPIENTS_FILE, (names.join("\n") + "\n").as_bytes())
}

fn has_recipients(dir: &Path) -> bool {
    dir.join(RECIPIENTS_FILE).exists()
}

/// Returns whether `dir` has a node's settings, but no key with which `pervade backup` could encrypt.
pub(crate) fn lacks_key(dir: &Path) -> bool {
    dir.join(CONFIG_FILE).exists() && !has_recipients(dir)
}

/// Runs `pervade member backup-key`.
pub(in crate::commands) fn run(dirs: &KeyDirs) -> Result<(), CliError> {
    let node = &dirs.node;
    let is_member = node.dir.join(OWN_FILE).exists();
    if !is_member && !node.dir.join(CONFIG_FILE).exists() {
        let reason =
            format!("{} has no {CONFIG_FILE}; specify the directory of the node's settings", node.dir.display());
        return Err(CliError::Setting { setting: "dir", reason });
    }
    let offline = match &dirs.keys {
        Some(keys) => keys.clone(),
        None if is_member => dirs.offline(&own_file(node)?.member.name),
        None => {
            let reason = "is required; name a directory for the secret key, outside that of the node".into();
            return Err(CliError::Setting { setting: "keys", reason });
        }
    };
    dirs.create_offline(&offline)?;
    create(&offline, node)?;

    let file = offline.join(KEY_FILE);
    print_field(
        "secret",
        &format!("{}. No backup can be restored without it, so store it off this host", file.display()),
    );
    print_field("public", &node.dir.join(RECIPIENTS_FILE).display().to_string());
    print_field("next", "make a new backup, and delete those that are not encrypted");
    Ok(())
}
