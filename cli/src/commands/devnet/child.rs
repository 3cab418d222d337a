//! Supervises one validator as a child process: starts it, restarts it when it exits, and stops it gracefully.
use crate::{CliError, remote::Remote, testnet::CONFIG_FILE};
use std::{
    fs::File,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

/// The name of the log file in a validator's directory.
pub(super) const LOG_FILE: &str = "node.log";
/// An exit within this time after the start counts as a failed start.
const FAILED_START_TIME: Duration = Duration::from_secs(5);
/// The number of consecutive failed starts after which the devnet gives up.
const FAILED_STARTS_MAX: u32 = 3;
/// The maximum time to wait for a graceful stop.
const STOP_TIME_MAX: Duration = Duration::from_secs(30);
/// The interval at which a stopping process is polled.
const STOP_POLL: Duration = Duration::from_millis(20);
/// The number of log bytes shown when a validator keeps failing.
const LOG_TAIL_BYTES: usize = 2_000;

/// A validator's process.
pub(super) struct Validator {
    dir: PathBuf,
    http_port: u16,
    /// The arguments that only this validator gets.
    arguments: Vec<String>,
    child: Child,
    started: Instant,
    failed_starts: u32,
    /// The client for the validator's JSON-RPC server.
    pub(super) remote: Remote,
}

impl Validator {
    pub(super) fn start(dir: PathBuf, http_port: u16, arguments: Vec<String>) -> Result<Self, CliError> {
        let child = spawn(&dir, http_port, &arguments)?;
        let remote = Remote::new(format!("http://127.0.0.1:{http_port}"));
        Ok(Self { dir, http_port, arguments, child, started: Instant::now(), failed_starts: 0, remote })
    }

    fn name(&self) -> String {
        self.dir.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Restarts the validator if it has exited, and returns a message about the restart.
    ///
    /// # Errors
    /// Returns an error if the validator keeps failing right after its start.
    pub(super) fn supervise(&mut self) -> Result<Option<String>, CliError> {
        let exited = self.child.try_wait().map_err(CliError::file("watch the validator in", &self.dir))?;
        let Some(status) = exited else { return Ok(None) };
        self.failed_starts = if self.started.elapsed() < FAILED_START_TIME { self.failed_starts + 1 } else { 0 };
        if self.failed_starts == FAILED_STARTS_MAX {
            let tail = self.log_tail();
            let reason = format!(
                "{} times right after starting ({}); the end of its log:\n{tail}",
                FAILED_STARTS_MAX,
                describe_exit(status)
            );
            return Err(CliError::Child { name: self.name(), reason });
        }
        self.child = spawn(&self.dir, self.http_port, &self.arguments)?;
        self.started = Instant::now();
        Ok(Some(format!("{} exited ({}) and was restarted", self.name(), describe_exit(status))))
    }

    /// Requests a graceful stop by closing the validator's standard input.
    pub(super) fn request_stop(&mut self) {
        drop(self.child.stdin.take());
    }

    /// Waits for the process to exit, and kills it after a timeout.
    pub(super) async fn wait_for_stop(&mut self) {
        let started = Instant::now();
        while started.elapsed() < STOP_TIME_MAX {
            if !matches!(self.child.try_wait(), Ok(None)) {
                return;
            }
            tokio::time::sleep(STOP_POLL).await;
        }
        tracing::warn!(validator = self.name(), "validator did not stop in time; killing it");
        // The process may have exited in the meantime.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn log_tail(&self) -> String {
        let log = std::fs::read(self.dir.join(LOG_FILE)).unwrap_or_default();
        String::from_utf8_lossy(log.get(log.len().saturating_sub(LOG_TAIL_BYTES)..).unwrap_or_default()).into_owned()
    }
}

fn spawn(dir: &Path, http_port: u16, arguments: &[String]) -> Result<Child, CliError> {
    let binary = std::env::current_exe().map_err(CliError::file("find", "this program"))?;
    let log = dir.join(LOG_FILE);
    let output = File::options().create(true).append(true).open(&log).map_err(CliError::file("write", &log))?;
    let port = http_port.to_string();
    Command::new(binary)
        .current_dir(dir)
        .args(["node", "--config", CONFIG_FILE, "--lifeline", "--http.port", &port, "--ws.port", &port])
        .args(["--http.corsdomain", "localhost"])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(output)
        // A separate process group ensures that Ctrl-C only reaches this process, which then stops the validators
        // gracefully.
        .process_group(0)
        .spawn()
        .map_err(CliError::file("start a validator in", dir))
}

fn describe_exit(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("exit code {code}"),
        None => status.to_string(),
    }
}
