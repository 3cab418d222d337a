//! Helpers that start and stop third-party servers.
use crate::fixtures::SERVES;
use std::{
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// A server process that is killed on drop.
pub struct Server(Child);

impl Server {
    /// Sends SIGTERM and waits for the process to exit.
    pub fn stop(mut self) {
        self.signal("TERM");
        self.0.wait().unwrap();
    }

    /// Waits until the process listens on a port, so that a slow start does not count toward a test's own time limits.
    pub fn wait_for_port(&mut self, port: u16) {
        let started = Instant::now();
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert_eq!(self.0.try_wait().unwrap(), None, "the server has exited");
            assert!(started.elapsed() < Duration::from_secs(300), "the server does not listen on port {port}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Kills the process to simulate a power loss.
    pub fn kill(self) {}

    /// Suspends the process with SIGSTOP.
    pub fn freeze(&self) {
        self.signal("STOP");
    }

    fn signal(&self, name: &str) {
        let pid = self.0.id().to_string();
        assert!(Command::new("kill").args([format!("-{name}"), pid]).status().unwrap().success());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a program with additional environment variables.
pub fn start(program: &str, arguments: &[&str], environment: &[(&str, String)]) -> Server {
    let mut command = Command::new(program);
    command.args(arguments).envs(environment.iter().map(|(name, value)| (name, value)));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    match command.spawn() {
        Ok(child) => Server(child),
        Err(error) => panic!("{program}: {error}; scripts/install-deps.sh --tests installs what tests need"),
    }
}

/// Returns a free port below the ephemeral range, so that the system does not assign it in the meantime.
pub fn free_port() -> u16 {
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    std::iter::repeat_with(|| rand::random_range(10_000..32_000)).find(is_free).unwrap()
}

/// Returns the path of a test certificate or key.
pub fn tls(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/tls").join(name)
}

/// Returns a configuration that trusts the test CA and optionally presents a client certificate to a host and port.
pub fn trusting(host: &str, port: u16, certificate: Option<&str>) -> String {
    let mut config = format!("ca = ['{}']\n", tls("ca.pem").display());
    if let Some(name) = certificate {
        let file = |kind: &str| tls(&format!("{name}.{kind}")).display().to_string();
        config += &format!(
            "[[credential]]\n{SERVES}host = '{host}'\nport = {port}\nkind = 'certificate'\ncertificate = '{}'\nkey = '{}'\n",
            file("pem"),
            file("key")
        );
    }
    config
}
