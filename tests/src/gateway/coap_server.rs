//! Runs libcoap's example server as a simulated CoAP device.
use crate::harness::free_ports;
use eyre::{bail, ensure};
use pervade_testkit::Process;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

const SERVER: &str = "/usr/bin/coap-server-notls";
const CLIENT: &str = "/usr/bin/coap-client-notls";
const READY_MAX: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(50);

/// A running CoAP server on which clients can create resources. It is killed when dropped.
#[derive(Debug)]
pub struct CoapServer {
    dir: PathBuf,
    /// The server's port on 127.0.0.1.
    pub port: u16,
    _process: Process,
}

impl CoapServer {
    /// Starts the server. Payloads are passed to and from libcoap's client through files in `dir`.
    ///
    /// # Errors
    /// Returns an error if libcoap is not installed.
    pub fn start(dir: &Path) -> eyre::Result<Self> {
        fs::create_dir_all(dir)?;
        let [port] = free_ports()?;
        let mut command = Command::new(SERVER);
        // `-d` is the number of resources that clients may create.
        command.args(["-A", "127.0.0.1", "-p", &port.to_string(), "-d", "10"]);
        Ok(Self { dir: dir.to_owned(), port, _process: Process::silent(&mut command)? })
    }

    /// Sets the content of a resource.
    ///
    /// # Errors
    /// Returns an error if the server does not serve the new content in time.
    pub async fn put(&self, resource: &str, payload: &[u8]) -> eyre::Result<()> {
        let file = self.dir.join("payload");
        fs::write(&file, payload)?;
        let started = Instant::now();
        loop {
            let mut command = Command::new(CLIENT);
            command.args(["-m", "put", "-B", "2", "-f"]).arg(&file);
            let output = command.arg(format!("coap://127.0.0.1:{}/{resource}", self.port)).output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            if self.get(resource)? == payload {
                return Ok(());
            }
            if started.elapsed() > READY_MAX {
                bail!("libcoap's server on port {} did not store the payload", self.port);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn get(&self, resource: &str) -> eyre::Result<Vec<u8>> {
        let file = self.dir.join("response");
        // Remove the response to the previous request.
        let _ = fs::remove_file(&file);
        let mut command = Command::new(CLIENT);
        command.args(["-m", "get", "-B", "2", "-o"]).arg(&file);
        command.arg(format!("coap://127.0.0.1:{}/{resource}", self.port)).output()?;
        Ok(fs::read(&file).unwrap_or_default())
    }
}
