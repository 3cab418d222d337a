//! A `pervade` process that can be killed, paused and denied disk writes.
use crate::harness::pervade_binary;
use eyre::{ContextCompat, WrapErr};
use pervade_testkit::{Process, Signal};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    process::Command,
};

/// A node or a standalone gateway. It is killed when dropped.
#[derive(Debug)]
pub(super) struct FaultyProcess {
    dir: PathBuf,
    arguments: Vec<String>,
    process: Process,
}

impl FaultyProcess {
    /// Starts `pervade` in `dir`, where its output is appended to `output.log`.
    pub(super) fn start(dir: &Path, arguments: Vec<String>) -> eyre::Result<Self> {
        Ok(Self { process: spawn(dir, &arguments)?, dir: dir.to_owned(), arguments })
    }

    /// Returns an error if the process has exited on its own.
    pub(super) fn check(&mut self) -> eyre::Result<()> {
        self.process.check().wrap_err_with(|| format!("see {}/output.log", self.dir.display()))
    }

    /// Kills the process with SIGKILL, unless it has exited.
    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.process.kill()
    }

    /// Deletes the journal of a standalone gateway that has been killed.
    pub(super) fn destroy_journal(&self) -> io::Result<()> {
        std::fs::remove_dir_all(self.dir.join("journal"))
    }

    pub(super) fn restart(&mut self) -> eyre::Result<()> {
        self.process = spawn(&self.dir, &self.arguments)?;
        Ok(())
    }

    pub(super) fn signal(&self, signal: Signal) -> eyre::Result<()> {
        Ok(self.process.signal(signal)?)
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
        Pid::from_raw(self.process.pid().try_into()?).wrap_err("invalid process ID")
    }
}

/// Starts the process with SIGXFSZ ignored and its output in a pipe, so that a file size limit only fails its writes to
/// data files.
fn spawn(dir: &Path, arguments: &[String]) -> eyre::Result<Process> {
    let mut log = File::options().create(true).append(true).open(dir.join("output.log"))?;
    let mut command = Command::new("sh");
    command.args(["-c", r#"trap '' XFSZ; exec "$0" "$@" 2>&1"#]).arg(pervade_binary()?).args(arguments);
    let (mut output, writer) = io::pipe()?;
    let process = Process::spawn(command.current_dir(dir).stdout(writer))?;
    std::thread::spawn(move || io::copy(&mut output, &mut log));
    Ok(process)
}
