//! A `pervade` process that can be killed, paused and denied disk writes.
use crate::harness::pervade_binary;
use eyre::{ContextCompat, bail};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// A node or a standalone gateway. It is killed when dropped.
#[derive(Debug)]
pub(super) struct Process {
    dir: PathBuf,
    arguments: Vec<String>,
    child: Child,
}

impl Process {
    /// Starts `pervade` in `dir`, where its output is appended to `output.log`.
    pub(super) fn start(dir: &Path, arguments: Vec<String>) -> eyre::Result<Self> {
        Ok(Self { child: spawn(dir, &arguments)?, dir: dir.to_owned(), arguments })
    }

    /// Returns an error if the process has exited on its own.
    pub(super) fn check(&mut self) -> eyre::Result<()> {
        match self.child.try_wait()? {
            Some(status) => bail!("a process exited unexpectedly ({status}); see {}/output.log", self.dir.display()),
            None => Ok(()),
        }
    }

    /// Kills the process with SIGKILL, unless it has exited.
    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    pub(super) fn restart(&mut self) -> eyre::Result<()> {
        self.child = spawn(&self.dir, &self.arguments)?;
        Ok(())
    }

    pub(super) fn signal(&self, signal: Signal) -> eyre::Result<()> {
        Ok(kill_process(self.pid()?, signal)?)
    }

    /// Makes every write to a file fail, or lifts that restriction. Unlike a small file system, this needs no
    /// privileges, and it also stops a database that has preallocated its space.
    pub(super) fn set_disk_full(&self, is_full: bool) -> eyre::Result<()> {
        let inherited = getrlimit(Resource::Fsize);
        let limit = if is_full { Rlimit { current: Some(0), ..inherited } } else { inherited };
        prlimit(Some(self.pid()?), Resource::Fsize, limit)?;
        Ok(())
    }

    fn pid(&self) -> eyre::Result<Pid> {
        Pid::from_raw(self.child.id().try_into()?).wrap_err("invalid process ID")
    }
}

/// Starts the process with SIGXFSZ ignored and its output in a pipe, so that a file size limit only fails its writes to
/// data files.
fn spawn(dir: &Path, arguments: &[String]) -> eyre::Result<Child> {
    let mut log = File::options().create(true).append(true).open(dir.join("output.log"))?;
    let mut command = Command::new("sh");
    command.args(["-c", r#"trap '' XFSZ; exec "$0" "$@" 2>&1"#]).arg(pervade_binary()?).args(arguments);
    let mut child = command.current_dir(dir).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let mut output = child.stdout.take().wrap_err("no output pipe")?;
    std::thread::spawn(move || io::copy(&mut output, &mut log));
    Ok(child)
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.kill();
    }
}
