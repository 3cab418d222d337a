//! A member's keys. The node's directory has only those with which the node signs.
use crate::{
    CliError,
    commands::backup,
    node_dir::{NodeDir, create_private_dir},
    testnet::{KEYSTORE_FILE, PASSWORD_FILE, write_key},
};
use alloy_signer_local::PrivateKeySigner;
use clap::Args;
use pervade_node::keys::{read_keystore, read_password};
use std::path::{Path, PathBuf};

/// The roles of a member's accounts, in the order of its file. People hold the first three, and the node the others.
pub(super) const ROLES: [&str; 5] = ["admin", "voter", "treasury", "agent", "gateway"];
const OFFLINE_ROLES: usize = 3;

/// The directories of a member's keys.
#[derive(Debug, Args)]
pub struct KeyDirs {
    /// Directory of the keys that the node must not have: those of the admin, the voter and the treasury, and the
    /// backup key [default: NAME-keys]
    #[arg(long, value_name = "DIR")]
    pub keys: Option<PathBuf>,
    /// The directory of the other keys.
    #[command(flatten)]
    pub node: NodeDir,
}

impl KeyDirs {
    pub(crate) fn offline(&self, name: &str) -> PathBuf {
        self.keys.clone().unwrap_or_else(|| default_offline(name))
    }

    /// Creates the directory of the keys that the node must not have, unless it exists.
    pub(crate) fn create_offline(&self, offline: &Path) -> Result<(), CliError> {
        let resolve = |path: &Path| path.canonicalize().map_err(CliError::file("open", path));
        let place = if offline.exists() { offline } else { pervade_host::fs::parent(offline) };
        if resolve(place)?.starts_with(resolve(&self.node.dir)?) {
            let reason = format!("{} is inside the node's directory; choose a place outside it", offline.display());
            return Err(CliError::Setting { setting: "keys", reason });
        }
        if offline.exists() { Ok(()) } else { create_private_dir(offline) }
    }

    /// Returns the keystore and the password file of a role.
    pub(crate) fn files_of(&self, name: &str, role: &str) -> [PathBuf; 2] {
        let dir = if ROLES[..OFFLINE_ROLES].contains(&role) { self.offline(name) } else { self.node.dir.clone() };
        [format!("{role}.json"), format!("{role}-password.txt")].map(|file| dir.join(file))
    }

    fn files(&self, name: &str) -> [[PathBuf; 2]; 5] {
        ROLES.map(|role| self.files_of(name, role))
    }

    /// Generates the keys that do not exist. Returns the consensus key, followed by that of each role.
    pub(super) fn create(&self, name: &str) -> Result<[PrivateKeySigner; 6], CliError> {
        let node = &self.node;
        let offline = self.offline(name);
        self.create_offline(&offline)?;
        backup::key::create(&offline, node)?;
        let open = |files: &[PathBuf; 2]| -> Result<PrivateKeySigner, CliError> {
            if files[0].exists() {
                return read(files);
            }
            let key = PrivateKeySigner::random();
            write_key(&files[0], &files[1], &key).map(|()| key)
        };
        let [admin, voter, treasury, agent, gateway] = &self.files(name);
        let consensus = &[KEYSTORE_FILE, PASSWORD_FILE].map(|file| node.dir.join(file));
        let keys = [open(consensus)?, open(admin)?, open(voter)?, open(treasury)?, open(agent)?, open(gateway)?];
        [consensus, agent, gateway].into_iter().flatten().try_for_each(|file| node.hand_over(file))?;
        Ok(keys)
    }

    /// Opens the key of the admin, and those of the other accounts.
    pub(crate) fn read_accounts(&self, name: &str) -> Result<(PrivateKeySigner, Vec<PrivateKeySigner>), CliError> {
        let [admin, others @ ..] = self.files(name);
        if !admin[0].exists() {
            let reason = format!("{} does not exist; name the directory from `member init`", admin[0].display());
            return Err(CliError::Setting { setting: "keys", reason });
        }
        Ok((read(&admin)?, others.iter().map(read).collect::<Result<_, _>>()?))
    }
}

/// Returns the default of [`KeyDirs::keys`] for a member.
pub(crate) fn default_offline(name: &str) -> PathBuf {
    format!("{name}-keys").into()
}

fn read([keystore, password]: &[PathBuf; 2]) -> Result<PrivateKeySigner, CliError> {
    Ok(read_keystore(keystore, &read_password(Some(password))?)?)
}
