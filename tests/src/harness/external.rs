//! Runs external programs against a test network.
use eyre::{OptionExt, ensure};

/// Runs a command with `PERVADE_URL` set to `url`, and with additional environment variables.
///
/// # Errors
/// Returns an error if the command cannot be started or fails.
pub async fn run_at(url: &str, command: &[String], variables: &[(&str, String)]) -> eyre::Result<()> {
    let (program, arguments) = command.split_first().ok_or_eyre("no command")?;
    let variables = variables.iter().map(|(name, value)| (*name, value.as_str())).chain([("PERVADE_URL", url)]);
    let status = tokio::process::Command::new(program).args(arguments).envs(variables).status().await?;
    ensure!(status.success(), "{program} exited with {status}");
    Ok(())
}
