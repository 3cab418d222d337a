//! Runs RabbitMQ with durable queues on disk.
use crate::harness::free_ports;
use eyre::bail;
use lapin::{
    BasicProperties, Connection, ConnectionProperties,
    options::{BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions},
    types::FieldTable,
};
use pervade_testkit::{Process, Signal};
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

/// The timeout for starting and stopping, both of which are slow.
const READY_MAX: Duration = Duration::from_secs(300);
const ATTEMPT_MAX: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(100);
const PROGRAM: &str = "/usr/lib/rabbitmq/bin/rabbitmq-server";
/// The delivery mode of a message that survives a broker restart.
const PERSISTENT: u8 = 2;

/// A running RabbitMQ broker with its own Erlang port mapper (epmd). It is killed when dropped.
#[derive(Debug)]
pub struct RabbitMq {
    dir: PathBuf,
    /// The broker's port on 127.0.0.1.
    pub port: u16,
    epmd_port: u16,
    process: Process,
}

impl RabbitMq {
    /// Starts a broker that stores its files in `dir`. The user `guest` has all permissions.
    ///
    /// # Errors
    /// Returns an error if RabbitMQ is not installed or does not accept connections.
    pub async fn start(dir: &Path) -> eyre::Result<Self> {
        let [port, epmd_port] = free_ports()?;
        let config = format!("listeners.tcp.1 = 127.0.0.1:{port}\nloopback_users = none\n");
        std::fs::write(dir.join("rabbitmq.conf"), config)?;
        std::fs::write(dir.join("enabled_plugins"), "[].")?;
        let process = run(dir, port, epmd_port)?;
        let mut broker = Self { dir: dir.to_owned(), port, epmd_port, process };
        broker.wait().await?;
        Ok(broker)
    }

    async fn wait(&mut self) -> eyre::Result<()> {
        let started = Instant::now();
        // An attempt can hang while the broker is starting.
        loop {
            let error = match tokio::time::timeout(ATTEMPT_MAX, self.connect()).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => error.to_string(),
                Err(elapsed) => elapsed.to_string(),
            };
            self.process.check()?;
            if started.elapsed() > READY_MAX {
                bail!("RabbitMQ is not responding on port {}: {error}", self.port);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn connect(&self) -> Result<Connection, lapin::Error> {
        let uri = format!("amqp://guest:guest@127.0.0.1:{}/%2f", self.port);
        Connection::connect(&uri, ConnectionProperties::default()).await
    }

    /// Stops the broker with SIGTERM and starts it again.
    ///
    /// # Errors
    /// Returns an error if the broker fails to stop or restart.
    pub async fn restart(&mut self) -> eyre::Result<()> {
        self.process.signal(Signal::TERM)?;
        let started = Instant::now();
        while self.process.exit_status()?.is_none() {
            if started.elapsed() > READY_MAX {
                bail!("RabbitMQ did not stop");
            }
            tokio::time::sleep(POLL).await;
        }
        self.process = run(&self.dir, self.port, self.epmd_port)?;
        self.wait().await
    }

    /// Publishes persistent messages to a durable queue, and waits for the confirmation of each.
    ///
    /// # Errors
    /// Returns an error if the connection or a publish fails.
    pub async fn publish(&self, queue: &str, messages: Vec<Vec<u8>>) -> eyre::Result<()> {
        let connection = self.connect().await?;
        let channel = connection.create_channel().await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), FieldTable::default()).await?;
        for body in messages {
            let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
            let options = BasicPublishOptions::default();
            channel.basic_publish("".into(), queue.into(), options, &body, properties).await?.await?;
        }
        Ok(())
    }
}

fn run(dir: &Path, port: u16, epmd_port: u16) -> eyre::Result<Process> {
    let [distribution_port] = free_ports()?;
    let mut command = Command::new(PROGRAM);
    command
        .env("HOME", dir)
        .env("RABBITMQ_NODENAME", format!("pervade-{port}@localhost"))
        .env("RABBITMQ_DIST_PORT", distribution_port.to_string())
        .env("ERL_EPMD_PORT", epmd_port.to_string())
        .env("ERL_EPMD_ADDRESS", "127.0.0.1")
        .env("RABBITMQ_CONFIG_FILE", dir.join("rabbitmq.conf"))
        .env("RABBITMQ_CONF_ENV_FILE", "/dev/null")
        .env("RABBITMQ_ENABLED_PLUGINS_FILE", dir.join("enabled_plugins"))
        .env("RABBITMQ_MNESIA_BASE", dir.join("data"))
        .env("RABBITMQ_LOG_BASE", dir.join("log"))
        // Erlang's schedulers would otherwise spin while they wait.
        .env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "+sbwt none +sbwtdcpu none +sbwtdio none")
        // This makes the startup script `exec` the broker, so that there is only one process to kill.
        .env("RUNNING_UNDER_SYSTEMD", "true");
    Ok(Process::logged(&mut command, dir.join("rabbitmq.log"))?)
}

impl Drop for RabbitMq {
    fn drop(&mut self) {
        // epmd outlives the broker, and only stops once the broker is gone.
        let _ = self.process.kill();
        let _ = Command::new("epmd").args(["-port", &self.epmd_port.to_string(), "-kill"]).output();
    }
}
