//! Runs the remote signer, `pervade signer`, as a child process.
use super::pervade_binary;
use eyre::ensure;
use pervade_testkit::Process;
use std::{fs, path::Path, process::Command};

/// The signer's socket, relative to the validator's directory.
pub const SIGNER_SOCKET: &str = "unix:signer.sock";
/// The arguments for a key that has never signed.
pub const SIGNER_NEW_KEY: [&str; 2] = ["--silent-through", "0"];
/// The arguments that make the signer use the keystore in the validator's directory.
pub const SIGNER_WITH_KEYSTORE: [&str; 4] = ["--listen", SIGNER_SOCKET, "--key", "validator.json"];

/// A remote signer that runs in a validator's directory. It is killed when dropped.
#[derive(Debug)]
pub struct Signer {
    _process: Process,
}

impl Signer {
    /// Starts the signer with additional arguments and environment variables.
    ///
    /// # Errors
    /// Returns an error if the process cannot be started or its log cannot be opened.
    pub fn start(dir: &Path, arguments: &[&str], environment: &[(&str, &Path)]) -> eyre::Result<Self> {
        let mut command = Command::new(pervade_binary()?);
        command.current_dir(dir).arg("signer").args(arguments);
        command.args(["--chain", "genesis.json", "--sign-state", "record", "--password", "password.txt"]);
        command.envs(environment.iter().copied());
        Ok(Self { _process: Process::logged(&mut command, dir.join("signer.log"))? })
    }
}

/// Replaces the validator key setting in a node's `node.toml` with `lines`.
///
/// # Errors
/// Returns an error if the file cannot be read or written, or has no key setting.
pub fn take_key(dir: &Path, lines: &str) -> eyre::Result<()> {
    let file = dir.join("node.toml");
    let text = fs::read_to_string(&file)?;
    ensure!(text.contains("key = \"validator.json\""), "no key in {text}");
    Ok(fs::write(file, text.replace("key = \"validator.json\"", lines))?)
}
