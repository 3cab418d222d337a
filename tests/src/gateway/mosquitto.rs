//! Runs Mosquitto with persistent sessions on disk.
use crate::harness::free_ports;
use eyre::{Context, bail};
use rumqttc::{AsyncClient, Event, MqttOptions, Packet, QoS};
use std::{
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

const READY_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(10);
const ACKNOWLEDGED_MAX: Duration = Duration::from_secs(60);
/// The maximum number of unacknowledged messages per device.
const IN_FLIGHT: u16 = 100;
/// The location of Mosquitto on Debian, which is only on root's `PATH`.
const DEBIAN: &str = "/usr/sbin/mosquitto";

/// A running Mosquitto broker. It is killed when dropped.
#[derive(Debug)]
pub struct Mosquitto {
    dir: PathBuf,
    /// The broker's port on 127.0.0.1.
    pub port: u16,
    child: Child,
    devices: AtomicU64,
}

impl Mosquitto {
    /// Starts a broker that stores its files in `dir`.
    ///
    /// # Errors
    /// Returns an error if Mosquitto is not installed or does not accept connections.
    pub fn start(dir: &Path) -> eyre::Result<Self> {
        Self::with_settings(dir, "")
    }

    /// Like [`Self::start`], with further lines of configuration.
    pub(crate) fn with_settings(dir: &Path, settings: &str) -> eyre::Result<Self> {
        let [port] = free_ports()?;
        // A limit of 0 means unlimited.
        let config = format!(
            "listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location {}/\n\
             max_queued_messages 0\nmax_inflight_messages 0\nuser root\n{settings}",
            dir.display()
        );
        std::fs::write(dir.join("mosquitto.conf"), config)?;
        let child = run(dir)?;
        let mut broker = Self { dir: dir.to_owned(), port, child, devices: AtomicU64::new(0) };
        broker.wait()?;
        Ok(broker)
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    fn wait(&mut self) -> eyre::Result<()> {
        let started = Instant::now();
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            if let Some(status) = self.child.try_wait()? {
                bail!("Mosquitto exited ({status}); see {}", self.dir.join("mosquitto.log").display());
            }
            if started.elapsed() > READY_MAX {
                bail!("Mosquitto is not listening on port {}", self.port);
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// Stops the broker with SIGTERM and starts it again.
    ///
    /// # Errors
    /// Returns an error if the broker fails to restart.
    pub fn restart(&mut self) -> eyre::Result<()> {
        Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status()?;
        self.child.wait()?;
        self.child = run(&self.dir)?;
        self.wait()
    }

    /// Publishes messages with QoS 1 and waits until all are acknowledged.
    ///
    /// # Errors
    /// Returns an error if the connection fails or the acknowledgments time out.
    pub async fn publish(&self, topic: &str, messages: Vec<Vec<u8>>) -> eyre::Result<()> {
        self.publish_each(messages.into_iter().map(|body| (topic.to_owned(), body)).collect()).await
    }

    /// Like [`Self::publish`], but with a topic for each message.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::publish`].
    pub async fn publish_each(&self, messages: Vec<(String, Vec<u8>)>) -> eyre::Result<()> {
        let device = format!("device-{}", self.devices.fetch_add(1, Ordering::Relaxed));
        let mut options = MqttOptions::new(device, "127.0.0.1", self.port);
        options.set_inflight(IN_FLIGHT).set_max_packet_size(1 << 20, 16 << 20);
        let (client, mut events) = AsyncClient::new(options, usize::from(IN_FLIGHT));
        let mut waiting = messages.len();
        let sender = tokio::spawn(async move {
            for (topic, body) in messages {
                client.publish(topic, QoS::AtLeastOnce, false, body).await?;
            }
            Ok::<_, rumqttc::ClientError>(client)
        });
        let acknowledged = async {
            while waiting > 0 {
                if let Event::Incoming(Packet::PubAck(_)) = events.poll().await? {
                    waiting -= 1;
                }
            }
            Ok::<_, rumqttc::ConnectionError>(())
        };
        tokio::time::timeout(ACKNOWLEDGED_MAX, acknowledged).await.wrap_err("no acknowledgment from Mosquitto")??;
        drop(sender.await??);
        Ok(())
    }
}

fn run(dir: &Path) -> eyre::Result<Child> {
    let log = std::fs::File::options().create(true).append(true).open(dir.join("mosquitto.log"))?;
    let mut command = Command::new(if Path::new(DEBIAN).exists() { DEBIAN } else { "mosquitto" });
    command.arg("-c").arg(dir.join("mosquitto.conf"));
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().wrap_err("failed to start Mosquitto; install it with `scripts/install-deps.sh --tests`")
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
