//! The files of one key during its rotation.
use super::{KeyRole, print_field};
use crate::{
    CliError,
    node_dir::NodeDir,
    testnet::{CONFIG_FILE, NODE_KEY_FILE, PASSWORD_FILE, new_secret},
};
use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use pervade_node::keys::{read_keystore, read_password, stored_address, write_keystore};
use pervade_p2p::load_or_create_node_key;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The place of one key. The new key keeps the password file, so that a single rename replaces the old key.
#[derive(Debug)]
pub(super) struct KeySlot {
    dir: NodeDir,
    role: KeyRole,
}

/// The two keys of an account's rotation.
#[derive(Debug)]
pub(super) struct KeyChange {
    pub(super) old: Address,
    pub(super) new: PrivateKeySigner,
}

impl KeySlot {
    pub(super) fn new(dir: &Path, role: KeyRole) -> Self {
        Self { dir: NodeDir { dir: dir.to_owned() }, role }
    }

    /// Returns the file of the key in use.
    pub(super) fn current(&self) -> PathBuf {
        if self.role == KeyRole::Node { self.dir.dir.join(NODE_KEY_FILE) } else { self.file("json") }
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.dir.dir.join(format!("{}.{extension}", self.role.name()))
    }

    fn password_name(&self) -> String {
        let own = format!("{}-password.txt", self.role.name());
        // The package of the separate gateway has only one key.
        let is_only_key = self.role == KeyRole::Gateway && !self.dir.dir.join(CONFIG_FILE).exists();
        let is_shared = self.role == KeyRole::Validator || (is_only_key && !self.dir.dir.join(&own).exists());
        if is_shared { PASSWORD_FILE.to_owned() } else { own }
    }

    fn password(&self) -> Result<String, CliError> {
        Ok(read_password(Some(&self.dir.dir.join(self.password_name())))?)
    }

    fn read(&self, file: &Path) -> Result<Option<PrivateKeySigner>, CliError> {
        if file.exists() { Ok(Some(read_keystore(file, &self.password()?)?)) } else { Ok(None) }
    }

    /// Opens the key in use, or returns `None` if it is lost.
    pub(super) fn key(&self) -> Result<Option<PrivateKeySigner>, CliError> {
        self.read(&self.current())
    }

    /// Opens a key that this slot has had before, or returns `None` if it is lost.
    pub(super) fn former_key(&self, account: Address) -> Result<Option<PrivateKeySigner>, CliError> {
        self.read(&self.file(&format!("{account}.json")))
    }

    /// Returns the account of the key in use, or `None` if it is lost.
    pub(super) fn address(&self) -> Result<Option<Address>, CliError> {
        let file = self.current();
        match file.exists().then(|| stored_address(&file)).transpose()?.flatten() {
            None => Ok(self.key()?.map(|key| key.address())),
            known => Ok(known),
        }
    }

    /// Returns whether an earlier command has begun the rotation.
    pub(super) fn has_begun(&self) -> bool {
        self.file("rotation").exists()
    }

    /// Returns whether the new key is in place.
    pub(super) fn is_installed(&self) -> bool {
        self.has_begun() && !self.file("next").exists()
    }

    fn new_file(&self) -> PathBuf {
        if self.is_installed() { self.current() } else { self.file("next") }
    }

    /// Returns the advice for a rotation that the validators have rejected.
    pub(super) fn how_to_abandon(&self) -> String {
        format!("delete {} and {} to start again", self.file("rotation").display(), self.file("next").display())
    }

    /// Generates the new key, or resumes. `on_chain` is the old account if its key is lost.
    pub(super) fn begin(&self, on_chain: Option<Address>) -> Result<KeyChange, CliError> {
        let next = self.file("next");
        if !self.has_begun() {
            let old = self.address()?.or(on_chain).ok_or_else(|| self.missing())?;
            if !self.current().exists() && !self.dir.dir.join(self.password_name()).exists() {
                self.dir.write(&self.password_name(), format!("{}\n", new_secret()).as_bytes())?;
            }
            if !next.exists() {
                write_keystore(&next, &PrivateKeySigner::random(), &self.password()?)?;
            }
            self.mark(&old.to_string())?;
        }
        let old = self.old()?;
        let old = old.parse::<Address>().map_err(|error| self.invalid(error.to_string()))?;
        let new = self.read(&self.new_file())?.ok_or_else(|| self.missing())?;
        print_field("old", &old.to_string());
        print_field("new", &new.address().to_string());
        Ok(KeyChange { old, new })
    }

    /// Like [`Self::begin`], for the node key. Returns the old and the new peer ID.
    pub(super) fn begin_node_key(&self) -> Result<[String; 2], CliError> {
        let next = self.file("next");
        if !self.has_begun() {
            let old = self.peer_id()?.ok_or_else(|| self.missing())?;
            peer_id(&next)?;
            self.mark(&old)?;
        }
        Ok([self.old()?, peer_id(&self.new_file())?])
    }

    /// Returns the peer ID of the node key in use, or `None` if there is none.
    pub(super) fn peer_id(&self) -> Result<Option<String>, CliError> {
        let file = self.current();
        file.exists().then(|| peer_id(&file)).transpose()
    }

    fn mark(&self, old: &str) -> Result<(), CliError> {
        self.dir.hand_over(&self.file("next"))?;
        self.dir.write(&format!("{}.rotation", self.role.name()), format!("{old}\n").as_bytes())
    }

    fn old(&self) -> Result<String, CliError> {
        let file = self.file("rotation");
        Ok(fs::read_to_string(&file).map_err(CliError::file("read", &file))?.trim().to_owned())
    }

    /// Puts the new key in place. An account's old key is kept, because the account can still be owed money.
    pub(super) fn install(&self) -> Result<(), CliError> {
        let current = self.current();
        if current.exists() && !matches!(self.role, KeyRole::Validator | KeyRole::Node) {
            let former = self.file(&format!("{}.json", self.old()?));
            match fs::hard_link(&current, &former) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                linked => linked.map_err(CliError::file("create", &former))?,
            }
        }
        pervade_host::fs::persist(&self.file("next"), &current).map_err(CliError::file("write", &current))
    }

    /// Marks the rotation as finished.
    pub(super) fn end(&self) -> Result<(), CliError> {
        let file = self.file("rotation");
        let removed = fs::remove_file(&file).and_then(|()| pervade_host::fs::sync_parent(&file));
        removed.map_err(CliError::file("remove", &file))
    }

    /// Returns the error for a key that is needed but does not exist.
    pub(super) fn missing(&self) -> CliError {
        let reason = format!("{} does not exist; check --keys and --dir, or restore it", self.current().display());
        CliError::Argument { name: "KEY", reason }
    }

    fn invalid(&self, reason: String) -> CliError {
        CliError::Key { file: self.file("rotation"), field: "account".into(), reason }
    }
}

fn peer_id(file: &Path) -> Result<String, CliError> {
    Ok(load_or_create_node_key(file)?.public().to_peer_id().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_rotation_resumes_with_the_same_keys_at_every_step() {
        let dir = tempfile::tempdir().unwrap();
        let slot = KeySlot::new(dir.path(), KeyRole::Agent);
        assert!(slot.begin(None).unwrap_err().to_string().contains("agent.json does not exist"));
        let old = PrivateKeySigner::random();
        crate::testnet::write_key(&slot.current(), &dir.path().join("agent-password.txt"), &old).unwrap();

        let new = slot.begin(None).unwrap().new;
        let resumes = |is_installed: bool| {
            let change = slot.begin(None).unwrap();
            assert_eq!((change.old, &change.new, slot.is_installed()), (old.address(), &new, is_installed));
        };
        resumes(false);
        // These are the states after a crash before the marker, and between the link and the rename.
        fs::remove_file(slot.file("rotation")).unwrap();
        resumes(false);
        fs::hard_link(slot.current(), slot.file(&format!("{}.json", old.address()))).unwrap();
        slot.install().unwrap();
        resumes(true);

        slot.end().unwrap();
        assert_eq!(slot.former_key(old.address()).unwrap(), Some(old));
        assert_eq!(slot.begin(None).unwrap().old, new.address());
    }
}
