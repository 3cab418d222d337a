//! Produces each event as a CloudEvent in structured mode, keyed by its thing.
//!
//! Each partition has one request in flight, which all in-sync replicas must acknowledge. A retry can therefore repeat
//! records, but a record never arrives before an earlier one has.
mod quota;

use super::{CLOUD_EVENT_TYPE, CursorFile, Login, Target, secret, within};
use crate::{Batch, Cursor, SinkConfig, SinkError, error::with_causes};
use async_trait::async_trait;
use futures_util::future::try_join_all;
use pervade_rpc_types::SinkProblem;
use quota::Partition;
use rskafka::{
    BackoffConfig,
    chrono::DateTime,
    client::{
        Client, ClientBuilder, Credentials, SaslConfig,
        error::{Error, ProtocolError},
        partition::{Compression, UnknownTopicHandling},
    },
    record::Record,
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, UNIX_EPOCH},
};

/// The size after which a request is sent, in bytes. A broker accepts 1 MB by default.
const REQUEST_BYTES_MAX: usize = 512 * 1024;
/// The number of events after which the cursor is saved, at the end of the block.
const BATCH_EVENTS_MAX: u64 = 4_096;
/// The maximum time for a request, including the library's own retries.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(45);
/// The time for which the library retries, for example during the election of a leader, before the sink reports an error.
const RETRY_TIME_MAX: Duration = Duration::from_secs(3);
/// The time after which the number of partitions is read again, as in the Java client (`metadata.max.age.ms`).
const METADATA_AGE_MAX: Duration = Duration::from_secs(300);
const DEFAULT_PORT: u16 = 9_092;
const URL_FORM: &str = "the URL must have the form kafka://[USER@]HOST:PORT[,HOST:PORT]/TOPIC[?PARAMETERS]";
const PARAMETERS: &str =
    "the parameters are sasl (plain, scram-sha-256 or scram-sha-512) and compression (gzip or none)";

/// The brokers, the topic and the way to authenticate.
pub(crate) struct KafkaAddress {
    brokers: Vec<String>,
    topic: String,
    has_tls: bool,
    /// The user name, optionally followed by a colon and the password.
    user: Option<String>,
    mechanism: fn(Credentials) -> SaslConfig,
    compression: Compression,
}

/// A producer for one topic.
pub(super) struct KafkaTarget {
    client: Client,
    topic: String,
    compression: Compression,
    partitions: Vec<Partition>,
    metadata_read: Instant,
    cursor: CursorFile,
}

impl KafkaAddress {
    pub(super) fn parse(url: &str) -> Result<Self, SinkError> {
        let invalid = || SinkError::config(URL_FORM);
        let (scheme, rest) = url.split_once("://").ok_or_else(invalid)?;
        let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user.to_owned()), rest));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, "sasl=plain"));
        let (hosts, topic) = rest.split_once('/').ok_or_else(invalid)?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if topic.is_empty() || !topic.bytes().all(is_allowed) || hosts.split(',').any(str::is_empty) {
            return Err(invalid());
        }

        let mut mechanism: fn(Credentials) -> SaslConfig = SaslConfig::Plain;
        // Of the compression methods, only gzip works with every consumer library.
        let mut compression = Compression::Gzip;
        for parameter in query.split('&') {
            match parameter {
                "sasl=plain" => mechanism = SaslConfig::Plain,
                "sasl=scram-sha-256" => mechanism = SaslConfig::ScramSha256,
                "sasl=scram-sha-512" => mechanism = SaslConfig::ScramSha512,
                "compression=gzip" => compression = Compression::Gzip,
                "compression=none" => compression = Compression::NoCompression,
                _ => return Err(SinkError::config(PARAMETERS)),
            }
        }

        let with_port = |host: &str| match host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
            true => host.to_owned(),
            false => format!("{host}:{DEFAULT_PORT}"),
        };
        let brokers = hosts.split(',').map(with_port).collect();
        Ok(Self { brokers, topic: topic.to_owned(), has_tls: scheme == "kafkas", user, mechanism, compression })
    }

    pub(super) fn describe(&self) -> String {
        format!("kafka://{}/{}", self.brokers.join(","), self.topic)
    }

    pub(super) async fn connect(&self, config: &SinkConfig, cursor: CursorFile) -> Result<KafkaTarget, SinkError> {
        let backoff = BackoffConfig {
            max_backoff: Duration::from_secs(1),
            deadline: Some(RETRY_TIME_MAX),
            ..BackoffConfig::default()
        };
        let mut builder = ClientBuilder::new(self.brokers.clone()).client_id("pervade").backoff_config(backoff);
        let login = Login::read(config, self.brokers.first().map_or("", String::as_str))?;
        if self.has_tls {
            builder = builder.tls_config(Arc::new(login.tls()?));
        }
        let in_url = self.user.as_deref().map(|user| user.split_once(':').unwrap_or((user, "")));
        if let Some((name, given)) = login.basic().or(in_url) {
            let password = secret(config.secret.as_deref())?.unwrap_or_else(|| given.to_owned());
            builder = builder.sasl_config((self.mechanism)(Credentials::new(name.to_owned(), password)));
        }
        let client = builder.build().await.map_err(explain)?;
        let partitions = partitions(&client, &self.topic).await?;
        Ok(KafkaTarget {
            client,
            topic: self.topic.clone(),
            compression: self.compression,
            partitions,
            metadata_read: Instant::now(),
            cursor,
        })
    }
}

async fn partitions(client: &Client, topic: &str) -> Result<Vec<Partition>, SinkError> {
    let topics = client.list_topics().await.map_err(explain)?;
    let count = topics.iter().find(|found| found.name == topic).map_or(0, |found| found.partitions.len());
    if count == 0 {
        let detail = format!("the topic {topic} does not exist, or the user may not describe it; create it first");
        return Err(SinkError::new(SinkProblem::Schema, detail));
    }
    let mut clients = Vec::new();
    for partition in (0..).take(count) {
        clients.push(client.partition_client(topic, partition, UnknownTopicHandling::Error));
    }
    Ok(try_join_all(clients).await.map_err(explain)?.into_iter().map(Partition).collect())
}

fn explain(error: Error) -> SinkError {
    let mut detail = with_causes(&error);
    let problem = match error {
        Error::ServerError { protocol_error, .. } => match protocol_error {
            ProtocolError::TopicAuthorizationFailed | ProtocolError::ClusterAuthorizationFailed => {
                SinkProblem::Authentication
            }
            ProtocolError::KafkaStorageError => SinkProblem::Full,
            ProtocolError::UnknownTopicOrPartition | ProtocolError::InvalidRecord => SinkProblem::Schema,
            ProtocolError::UnsupportedForMessageFormat | ProtocolError::UnsupportedCompressionType => {
                detail += "; if the broker lacks gzip, add the parameter compression=none to the URL";
                SinkProblem::Rejected
            }
            _ => SinkProblem::Rejected,
        },
        // The library reports a failed login only as the cause of its last retry, in a private type.
        _ if detail.contains("Sasl handshake failed") => SinkProblem::Authentication,
        _ => SinkProblem::Unreachable,
    };
    SinkError::new(problem, detail)
}

/// Sends records to a partition in order.
async fn produce(partition: &Partition, records: Vec<Record>, compression: Compression) -> Result<(), SinkError> {
    for request in split_requests(records) {
        partition.produce(request, compression).await?;
    }
    Ok(())
}

fn split_requests(records: Vec<Record>) -> Vec<Vec<Record>> {
    let mut requests = Vec::<Vec<Record>>::new();
    let mut bytes = 0;
    for record in records {
        bytes += record.approximate_size();
        match requests.last_mut() {
            Some(request) if bytes <= REQUEST_BYTES_MAX => request.push(record),
            _ => {
                bytes = record.approximate_size();
                requests.push(vec![record]);
            }
        }
    }
    requests
}

#[async_trait]
impl Target for KafkaTarget {
    fn cursor(&self) -> Option<Cursor> {
        self.cursor.next()
    }

    fn has_private_readings(&self) -> bool {
        self.cursor.has_private
    }

    fn batch_events_max(&self) -> Option<u64> {
        Some(BATCH_EVENTS_MAX)
    }

    async fn deliver(&mut self, batch: &Batch) -> Result<(), SinkError> {
        if self.metadata_read.elapsed() >= METADATA_AGE_MAX {
            self.partitions = within(REQUEST_TIME_MAX, partitions(&self.client, &self.topic)).await?;
            self.metadata_read = Instant::now();
        }
        // The timestamp drives retention, so the event time would make Kafka delete an old backlog at once.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let timestamp = DateTime::from_timestamp(now.as_secs().cast_signed(), now.subsec_nanos()).unwrap_or_default();
        let mut records = vec![Vec::new(); self.partitions.len()];
        for event in &batch.events {
            let key = event.key().into_bytes();
            for (_, value) in event.cloud_events(batch.genesis_hash) {
                records[partition_of(&key, self.partitions.len())].push(Record {
                    value: Some(value),
                    key: Some(key.clone()),
                    headers: BTreeMap::from([("content-type".to_owned(), CLOUD_EVENT_TYPE.into())]),
                    timestamp,
                });
            }
        }
        let mut requests = Vec::new();
        for (partition, records) in self.partitions.iter().zip(records) {
            requests.push(produce(partition, records, self.compression));
        }
        try_join_all(requests).await?;
        self.cursor.save(batch.end()).await
    }
}

/// Returns the partition that the Java client chooses for a key.
fn partition_of(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions
}

/// Returns MurmurHash2 with Kafka's seed (`org.apache.kafka.common.utils.Utils.murmur2`).
fn murmur2(bytes: &[u8]) -> u32 {
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ bytes.len() as u32;
    let (words, tail) = bytes.as_chunks::<4>();
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ (word ^ word >> 24).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        hash = (hash ^ tail.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte))).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(MULTIPLIER);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_like_the_java_client() {
        // The vectors of Kafka's `UtilsTest.testMurmur2`.
        let vectors = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("abc", 479_470_107),
        ];
        for (key, hash) in vectors {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
        assert_eq!(partition_of(b"urn:example:cellar", 12), 3);
    }

    #[test]
    fn parses_brokers_user_and_topic() {
        let address = KafkaAddress::parse("kafkas://erp@a,b:9093,[::1]/plant.readings?sasl=scram-sha-512").unwrap();
        assert_eq!(address.describe(), "kafka://a:9092,b:9093,[::1]:9092/plant.readings");
        assert_eq!((address.has_tls, address.user.as_deref()), (true, Some("erp")));
        let plain = KafkaAddress::parse("kafkas://$ConnectionString@a/t?compression=none&sasl=plain").unwrap();
        assert_eq!([address.compression, plain.compression], [Compression::Gzip, Compression::NoCompression]);
        for invalid in [
            "kafka://a/t?compression=zip",
            "kafka://a",
            "kafka://a/",
            "kafka:///t",
            "kafka://a/t/u",
            "kafka://a/t?sasl=gssapi",
        ] {
            assert!(KafkaAddress::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn requests_stay_within_the_limit() {
        let record = |bytes| Record {
            key: None,
            value: Some(vec![0; bytes]),
            headers: BTreeMap::new(),
            timestamp: DateTime::default(),
        };
        let lengths =
            |sizes: [usize; 3]| split_requests(sizes.map(record).into()).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(lengths([REQUEST_BYTES_MAX - 1, 1, 1]), [2, 1]);
        assert_eq!(lengths([1, REQUEST_BYTES_MAX + 1, 1]), [1, 1, 1]);
    }
}
