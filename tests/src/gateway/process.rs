//! Runs `pervade gateway` as a child process.
use super::{CONFIG_FILE, KEY_FILE, PASSWORD_FILE, wait_until, write_gateway};
use crate::harness::{free_ports, pervade_binary, terminate};
use eyre::bail;
use serde_json::Value;
use std::{
    fs::File,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

const READY_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

/// A standalone gateway. It is killed when dropped.
#[derive(Debug)]
pub struct GatewayProcess {
    dir: PathBuf,
    rpc: String,
    metrics: u16,
    child: Child,
}

impl GatewayProcess {
    /// Starts a gateway with its files in `dir`, and waits until it reports its status.
    ///
    /// # Errors
    /// Returns an error if the gateway exits or does not respond.
    pub async fn start(dir: &Path, index: u32, rpc: &str, config: &str) -> eyre::Result<Self> {
        write_gateway(dir, index, config)?;
        let [metrics] = free_ports()?;
        let child = run(dir, rpc, metrics)?;
        let mut gateway = Self { dir: dir.to_owned(), rpc: rpc.to_owned(), metrics, child };
        gateway.wait().await?;
        Ok(gateway)
    }

    async fn wait(&mut self) -> eyre::Result<()> {
        let started = Instant::now();
        while self.status().await.is_err() {
            if let Some(status) = self.child.try_wait()? {
                bail!("the gateway exited ({status}):\n{}", self.log());
            }
            if started.elapsed() > READY_MAX {
                bail!("the gateway is not responding:\n{}", self.log());
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Returns the gateway's `/status` document.
    ///
    /// # Errors
    /// Returns an error if the gateway does not respond.
    pub async fn status(&self) -> eyre::Result<Value> {
        let response = reqwest::get(format!("http://127.0.0.1:{}/status", self.metrics)).await?;
        Ok(response.json().await?)
    }

    /// Returns the port of the metrics endpoint.
    pub fn metrics_port(&self) -> u16 {
        self.metrics
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the gateway with SIGKILL.
    ///
    /// # Errors
    /// Returns an error if the gateway had already exited.
    pub fn kill(&mut self) -> eyre::Result<()> {
        if let Some(status) = self.child.try_wait()? {
            bail!("the gateway had already exited ({status}):\n{}", self.log());
        }
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Restarts the gateway after [`Self::kill`] or [`Self::stop`].
    ///
    /// # Errors
    /// Returns an error if the gateway exits or does not respond.
    pub async fn restart(&mut self) -> eyre::Result<()> {
        self.child = run(&self.dir, &self.rpc, self.metrics)?;
        self.wait().await
    }

    /// Stops the gateway with SIGTERM.
    ///
    /// # Errors
    /// Returns an error if the gateway does not stop.
    pub async fn stop(&mut self) -> eyre::Result<()> {
        terminate(self.pid())?;
        wait_until("the gateway to stop", async || Ok(self.child.try_wait()?.is_some())).await
    }

    /// Returns the gateway's log output.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("gateway.log")).unwrap_or_default()
    }
}

fn run(dir: &Path, rpc: &str, metrics: u16) -> eyre::Result<Child> {
    let log = File::options().create(true).append(true).open(dir.join("gateway.log"))?;
    let mut command = Command::new(pervade_binary()?);
    command.current_dir(dir).args(["gateway", "--rpc", rpc, "--config", CONFIG_FILE, "--key", KEY_FILE]);
    command.args(["--journal-dir", "journal"]);
    command.args(["--password", PASSWORD_FILE, "--metrics", &format!("127.0.0.1:{metrics}")]);
    Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?)
}

impl Drop for GatewayProcess {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
