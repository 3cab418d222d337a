//! The systems to which sinks deliver. A new one implements [`Target`] and becomes a variant of [`Destination`].
mod cursor_file;
mod kafka;
mod login;
mod postgres;
mod webhook;

use crate::{Batch, Cursor, SinkConfig, SinkError};
use alloy_primitives::{B256, hex, keccak256};
use async_trait::async_trait;
use cursor_file::CursorFile;
pub use cursor_file::read_cursor;
pub(crate) use cursor_file::unusable_cursor;
use login::Login;
use pervade_files::{FileKind, read_text};
use pervade_rpc_types::SinkProblem;
use std::{path::Path, time::Duration};

/// The maximum time to connect to a target.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(15);
/// The media type of an event in structured mode. The JavaScript SDK of CloudEvents rejects a `charset` parameter.
const CLOUD_EVENT_TYPE: &str = "application/cloudevents+json";

/// A connection to a target, and the durable position of the sink.
#[async_trait]
pub(crate) trait Target: Send {
    /// Returns the position before which all events have been delivered, or `None` for a new sink.
    fn cursor(&self) -> Option<Cursor>;

    /// Returns the number of events at which a batch should end, or `None` for the node's limit.
    fn batch_events_max(&self) -> Option<u64>;

    /// Returns whether the target is known to have private readings, whose erasures it needs whatever the settings are.
    fn has_private_readings(&self) -> bool;

    /// Returns the first block with an event that the target has refused, and that the operator must look into.
    fn first_omitted_block(&self) -> Option<u64> {
        None
    }

    /// Delivers a batch that starts at the cursor, and then moves the cursor to its end. If the cursor ends up
    /// elsewhere, the caller must continue from there. After an error, the connection must be dropped.
    async fn deliver(&mut self, batch: &Batch) -> Result<(), SinkError>;
}

/// The parsed address of a target.
pub(crate) enum Destination {
    Postgres(postgres::PostgresAddress),
    Kafka(kafka::KafkaAddress),
    Webhook(webhook::WebhookAddress),
}

impl Destination {
    pub(crate) fn parse(config: &SinkConfig) -> Result<Self, SinkError> {
        let destination = match config.url.split_once("://").map(|(scheme, _)| scheme) {
            Some("postgres" | "postgresql") => Self::Postgres(postgres::PostgresAddress::parse(config)?),
            Some("kafka" | "kafkas") => Self::Kafka(kafka::KafkaAddress::parse(&config.url)?),
            Some("http" | "https") => Self::Webhook(webhook::WebhookAddress::parse(config)?),
            _ => {
                return Err(SinkError::config(
                    "the URL must start with postgres://, kafka://, kafkas://, https:// or http://",
                ));
            }
        };
        let misplaced = [
            ("schema", config.schema.is_some() && !matches!(destination, Self::Postgres(_))),
            ("cursor", config.cursor.is_some() && !destination.needs_cursor_file()),
            ("connections", config.connections.is_some() && !matches!(destination, Self::Webhook(_))),
        ];
        match misplaced.into_iter().find(|(_, is_misplaced)| *is_misplaced) {
            Some((flag, _)) => Err(SinkError::config(format!("--{flag} does not apply to this kind of target"))),
            None => Ok(destination),
        }
    }

    /// Returns the address without secrets, for logs.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Postgres(address) => address.describe(),
            Self::Kafka(address) => address.describe(),
            Self::Webhook(address) => address.describe(),
        }
    }

    /// Returns a name that differs between targets, so that sinks on one node do not replace each other's positions.
    pub(crate) fn default_name(&self) -> String {
        let (kind, identity) = match self {
            Self::Postgres(_) => ("postgres", self.describe()),
            Self::Kafka(_) => ("kafka", self.describe()),
            Self::Webhook(address) => ("webhook", address.identity()),
        };
        format!("{kind}-{}", hex::encode(&keccak256(identity)[..3]))
    }

    pub(crate) const fn needs_cursor_file(&self) -> bool {
        !matches!(self, Self::Postgres(_))
    }

    /// Returns whether the cursor can pass an event that the target has refused.
    pub(crate) const fn can_omit(&self) -> bool {
        matches!(self, Self::Webhook(_))
    }

    /// Connects to the target. It reads secrets and certificates again, so correcting them needs no restart.
    pub(crate) async fn connect(&self, config: &SinkConfig, genesis_hash: B256) -> Result<Box<dyn Target>, SinkError> {
        let cursor = || {
            let path = config.cursor.as_deref().unwrap_or(Path::new(""));
            CursorFile::open(path, genesis_hash).map(|file| file.for_sink(config.private))
        };
        let target: Box<dyn Target> = match self {
            Self::Postgres(address) => Box::new(within(CONNECT_TIME_MAX, address.connect(config, genesis_hash)).await?),
            Self::Kafka(address) => Box::new(within(CONNECT_TIME_MAX, address.connect(config, cursor()?)).await?),
            Self::Webhook(address) => Box::new(address.connect(config, cursor()?)?),
        };
        Ok(target)
    }
}

/// Returns the error for a cursor that belongs to another chain than the node.
pub(crate) fn other_chain(cursor: &str, node: B256) -> SinkError {
    SinkError::config(format!(
        "the cursor belongs to the chain with genesis {cursor}, but the node has {node}; use another node, or a new \
         --schema or --cursor if the chain was replaced, as after a breaking release"
    ))
}

/// Limits the time of an operation on a target.
async fn within<T>(time: Duration, operation: impl Future<Output = Result<T, SinkError>>) -> Result<T, SinkError> {
    let late = |_| SinkError::new(SinkProblem::Unreachable, format!("no response within {} s", time.as_secs()));
    tokio::time::timeout(time, Box::pin(operation)).await.map_err(late)?
}

/// Returns the first line of a secret file, if there is one.
fn secret(file: Option<&Path>) -> Result<Option<String>, SinkError> {
    let Some(path) = file else { return Ok(None) };
    let text = read_text(path, FileKind::SECRET).map_err(SinkError::file(path))?;
    Ok(Some(text.lines().next().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str) -> Result<Destination, SinkError> {
        let secret = url.starts_with("http").then(|| "secret".into());
        Destination::parse(&SinkConfig { url: url.into(), secret, ..SinkConfig::default() })
    }

    #[test]
    fn descriptions_and_errors_omit_secrets() {
        for url in [
            "postgres://erp:hunter2@db/erp",
            "kafkas://erp:hunter2@a:9093,b/t",
            "https://erp:hunter2@erp/hunter2?hunter2",
        ] {
            assert!(!parse(url).unwrap().describe().contains("hunter2"), "{url}");
        }
        for url in [
            "mysql://erp:hunter2@db/erp",
            "postgres://erp:hunter2@db:x/erp",
            "kafka://erp:hunter2@a",
            "http://:hunter2@",
        ] {
            assert!(!parse(url).err().unwrap().to_string().contains("hunter2"), "{url}");
        }
    }

    #[test]
    fn default_name_follows_the_target_but_not_the_password() {
        let name = |url| parse(url).unwrap().default_name();
        assert_eq!(name("postgres://erp:a@db/erp"), name("postgres://erp:b@db/erp"));
        assert_ne!(name("postgres://erp@db/erp"), name("postgres://erp@db/test"));
        assert_ne!(name("https://erp/a"), name("https://erp/b"));
    }
}
