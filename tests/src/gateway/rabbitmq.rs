//! Runs RabbitMQ with durable queues on disk.
use crate::harness::free_ports;
use eyre::{Context, bail};
use lapin::{
    BasicProperties, Connection, ConnectionProperties,
    options::{BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions},
    types::FieldTable,
};
use std::{
    fs::File,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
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
    child: Child,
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
        let child = run(dir, port, epmd_port)?;
        let mut broker = Self { dir: dir.to_owned(), port, epmd_port, child };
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
            if let Some(status) = self.child.try_wait()? {
                bail!("RabbitMQ exited ({status}); see {}", self.dir.join("rabbitmq.log").display());
            }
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
        Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status()?;
        let started = Instant::now();
        while self.child.try_wait()?.is_none() {
            if started.elapsed() > READY_MAX {
                bail!("RabbitMQ did not stop");
            }
            tokio::time::sleep(POLL).await;
        }
        self.child = run(&self.dir, self.port, self.epmd_port)?;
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

fn run(dir: &Path, port: u16, epmd_port: u16) -> eyre::Result<Child> {
    let [distribution_port] = free_ports()?;
    let log = File::options().create(true).append(true).open(dir.join("rabbitmq.log"))?;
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
        .env("RUNNING_UNDER_SYSTEMD", "true")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    command.spawn().wrap_err("failed to start RabbitMQ; install it with `scripts/install-deps.sh --tests`")
}

impl Drop for RabbitMq {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited. epmd outlives the broker and is stopped
        // separately.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = Command::new("epmd").args(["-port", &self.epmd_port.to_string(), "-kill"]).output();
    }
}
