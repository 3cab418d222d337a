//! Stores events in PostgreSQL exactly once.
//!
//! One transaction locks the cursor, inserts the events at or after it, and moves it. Any number of instances can
//! therefore write to the same schema, from the same node or from different ones, if they have the same filter.
mod claim;
mod copy;
mod schema;

use super::{Login, Target, login::read, other_chain, secret, within};
use crate::{
    Batch, Cursor, Event, SinkConfig, SinkError,
    error::with_causes,
    event::{Body, Reading, RecordKind, Source},
};
use alloy_primitives::{B256, map::HashMap};
use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use claim::Claim;
use copy::storable;
use futures_util::SinkExt;
use pervade_host::tls::{Credential, Secret};
use pervade_rpc_types::{SinkProblem, TimeSource};
use serde_json::{Value, json};
use std::{collections::BTreeMap, net::IpAddr, path::PathBuf, pin::pin, time::Duration};
use tokio::task::JoinSet;
use tokio_postgres::{
    Client, Config, Transaction,
    config::{Host, SslMode},
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The maximum time for a transaction, including the wait for another instance's lock.
const TRANSACTION_TIME_MAX: Duration = Duration::from_secs(300);
/// The size of the pieces in which rows are sent, so that the server works while the next one is encoded.
const COPY_BYTES: usize = 64 * 1024;
/// The number of series whose IDs are cached, at about 160 bytes each. A full cache is cleared.
const SERIES_CACHED_MAX: usize = 1 << 20;
/// The maximum length of a PostgreSQL identifier, in bytes.
const IDENTIFIER_BYTES_MAX: usize = 63;
const DEFAULT_PORT: u16 = 5_432;

/// The address of a database, and a schema in it.
pub(crate) struct PostgresAddress {
    config: Config,
    schema: String,
}

/// A connection to the server, or to a pooler in front of it.
struct Connection {
    client: Client,
    /// The task that drives the connection. Dropping it closes the socket, which rolls back any open transaction.
    _task: JoinSet<Result<(), tokio_postgres::Error>>,
}

impl Connection {
    async fn open(config: &Config, tls: MakeRustlsConnect) -> Result<Self, SinkError> {
        let (client, connection) = config.connect(tls).await.map_err(explain)?;
        let mut task = JoinSet::new();
        task.spawn(connection);
        Ok(Self { client, _task: task })
    }
}

/// A connection to a prepared schema.
pub(super) struct PostgresTarget {
    connection: Connection,
    claim: Claim,
    /// The quoted name of the schema.
    schema: String,
    genesis_hash: B256,
    cursor: Option<Cursor>,
    series: HashMap<SeriesKey, i64>,
    /// Whether the schema had the tables for private streams when the connection was opened.
    has_private: bool,
}

/// The thing, subject, mapping and property that identify a series.
type SeriesKey = [B256; 4];

/// The TLS files that libpq's parameters name.
#[derive(Default)]
struct TlsFiles {
    root: Option<PathBuf>,
    /// The client's certificate and key.
    own: Vec<PathBuf>,
}

/// Takes the parameters for TLS files out of a URL.
fn split_tls_files(url: &str) -> (String, TlsFiles) {
    let mut files = TlsFiles::default();
    let mut others = Vec::new();
    let Some((address, query)) = url.rsplit_once('?') else { return (url.to_owned(), files) };
    for pair in query.split('&') {
        let escaped = pair.replace('+', "%2B");
        let (name, file) = url::form_urlencoded::parse(escaped.as_bytes()).next().unwrap_or_default();
        match &*name {
            "sslrootcert" => files.root = (file != "system").then(|| file.into_owned().into()),
            "sslcert" | "sslkey" => files.own.push(file.into_owned().into()),
            _ => others.push(pair),
        }
    }
    (format!("{address}?{}", others.join("&")), files)
}

impl PostgresAddress {
    pub(super) fn parse(sink: &SinkConfig) -> Result<Self, SinkError> {
        let (url, _) = split_tls_files(&sink.url);
        // Certificates are always verified, which libpq calls `verify-full`.
        let url = url.replace("sslmode=verify-full", "sslmode=require").replace("sslmode=verify-ca", "sslmode=require");
        let config = url.parse::<Config>();
        let mut config =
            config.map_err(|error| SinkError::config(format!("the URL is invalid: {}", with_causes(&error))))?;
        if !url.contains("sslmode=") {
            let is_local = |host: &Host| match host {
                Host::Tcp(name) => name == "localhost" || name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()),
                Host::Unix(_) => true,
            };
            let is_plain = config.get_hosts().iter().all(is_local);
            config.ssl_mode(if is_plain { SslMode::Disable } else { SslMode::Require });
        }
        if config.get_application_name().is_none() {
            config.application_name("pervade");
        }
        let schema = sink.schema.clone().unwrap_or_else(|| "pervade".to_owned());
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=IDENTIFIER_BYTES_MAX).contains(&schema.len()) || !schema.bytes().all(is_allowed) {
            return Err(SinkError::config("--schema: use 1 to 63 lowercase letters, digits and underscores"));
        }
        Ok(Self { config, schema })
    }

    fn server(&self) -> String {
        let host = match self.config.get_hosts().first() {
            Some(Host::Tcp(name)) => name.clone(),
            Some(Host::Unix(directory)) => directory.display().to_string(),
            None => String::new(),
        };
        let port = self.config.get_ports().first().copied().unwrap_or(DEFAULT_PORT);
        format!("{host}:{port}")
    }

    pub(super) fn describe(&self) -> String {
        let database = self.config.get_dbname().or(self.config.get_user()).unwrap_or_default();
        format!("postgres://{}/{database}, schema {}", self.server(), self.schema)
    }

    pub(super) async fn connect(&self, sink: &SinkConfig, genesis_hash: B256) -> Result<PostgresTarget, SinkError> {
        let mut config = self.config.clone();
        let mut login = Login::read(sink, &self.server())?;
        let (url, files) = split_tls_files(&sink.url);
        if let Some(root) = files.root {
            login.authorities = vec![root];
            login.is_exclusive = true;
        }
        if !files.own.is_empty() {
            let parts = files.own.iter().map(|path| read(path)).collect::<Result<Vec<_>, _>>()?;
            login.credentials.insert(0, Credential::Certificate { pem: Secret(parts.join("\n")) });
        }
        if login.has_certificates() && !url.contains("sslmode=") {
            config.ssl_mode(SslMode::Require);
        }
        if let Some((user, password)) = login.basic() {
            config.user(user).password(password);
        }
        if let Some(password) = secret(sink.secret.as_deref())? {
            config.password(password);
        }

        let tls = MakeRustlsConnect::new(login.tls()?);
        let mut connection = Connection::open(&config, tls.clone()).await?;

        let transaction = connection.client.transaction().await.map_err(explain)?;
        let encoding = transaction.query_one("SHOW server_encoding", &[]).await.and_then(|row| row.try_get(0));
        let encoding: String = encoding.map_err(explain)?;
        if encoding != "UTF8" {
            let detail = format!("the database has the encoding {encoding}; create one with ENCODING 'UTF8'");
            return Err(SinkError::new(SinkProblem::Schema, detail));
        }
        schema::prepare(&transaction, &self.schema, &genesis_hash.to_string()).await?;
        let filter = sink.canonical_filter()?;
        let claim = Claim::take(&transaction, &self.schema, &filter, &config, tls).await?;
        schema::allow_publication(&transaction, &self.schema).await.map_err(explain)?;
        let schema = format!("\"{}\"", self.schema);
        let cursor = read_cursor(&transaction, &schema, genesis_hash, "").await?;
        let has_private = schema::has_private(&transaction, &schema).await.map_err(explain)?;
        let has_new_filter = schema::replace_filter(&transaction, &schema, &filter).await.map_err(explain)?;
        transaction.commit().await.map_err(explain)?;
        if has_new_filter && cursor.is_some() {
            tracing::warn!(
                schema = self.schema,
                "the filter has changed, and applies only to events after the cursor; if two sinks take turns, give each its own --schema"
            );
        }

        Ok(PostgresTarget { connection, claim, schema, genesis_hash, cursor, series: HashMap::default(), has_private })
    }
}

async fn read_cursor(
    client: &Transaction<'_>,
    schema: &str,
    genesis_hash: B256,
    lock: &str,
) -> Result<Option<Cursor>, SinkError> {
    let query = format!("SELECT version, genesis_hash, next_event FROM {schema}.sink {lock}");
    let rows = client.query(&query, &[]).await.map_err(explain)?;
    let invalid = |reason: String| SinkError::new(SinkProblem::Schema, format!("{schema}.sink: {reason}"));
    let [row] = &rows[..] else { return Err(invalid(format!("the table has {} rows instead of one", rows.len()))) };
    let version: i32 = row.try_get(0).map_err(explain)?;
    let chain: &str = row.try_get(1).map_err(explain)?;
    if version != schema::VERSION {
        return Err(invalid(format!("version {version} needs another release; this one has {}", schema::VERSION)));
    }
    if chain != genesis_hash.to_string() {
        return Err(other_chain(chain, genesis_hash));
    }
    row.try_get::<_, Option<&str>>(2).map_err(explain)?.map(str::parse).transpose().map_err(invalid)
}

#[async_trait]
impl Target for PostgresTarget {
    fn cursor(&self) -> Option<Cursor> {
        self.cursor.clone()
    }

    fn batch_events_max(&self) -> Option<u64> {
        None
    }

    fn has_private_readings(&self) -> bool {
        self.has_private
    }

    async fn deliver(&mut self, batch: &Batch) -> Result<(), SinkError> {
        self.cursor = within(TRANSACTION_TIME_MAX, self.store(batch)).await?;
        Ok(())
    }
}

impl PostgresTarget {
    /// Stores a batch in one transaction, and returns the cursor.
    async fn store(&mut self, batch: &Batch) -> Result<Option<Cursor>, SinkError> {
        self.claim.check()?;
        let Self { connection, schema, series, .. } = self;
        let transaction = connection.client.transaction().await.map_err(explain)?;
        // Without the timeout, an instance whose host has vanished would keep the lock for hours.
        transaction.batch_execute("SET LOCAL idle_in_transaction_session_timeout = '60s'").await.map_err(explain)?;

        // The lock on the cursor makes instances of one sink take turns.
        let stored = read_cursor(&transaction, schema, self.genesis_hash, "FOR UPDATE").await?;
        let mut events = &batch.events[..];
        if stored != self.cursor {
            // Another instance may have applied an erasure, which deletes series.
            series.clear();
            let [known, next] = [&self.cursor, &stored].map(|cursor| cursor.as_ref().map(|cursor| cursor.next));
            let is_comparable =
                self.cursor.iter().chain(&stored).all(|cursor| cursor.delayed.is_empty()) && batch.delayed.is_empty();
            // If the cursor has gone back, the batch would leave a gap. If it is past the batch, nothing is left to do.
            if !is_comparable || next < known || next >= Some(batch.next) {
                return transaction.rollback().await.map(|()| stored).map_err(explain);
            }
            events = &events[events.partition_point(|event| Some(event.id) < next)..];
        }

        let is_private =
            |event: &Event| event.id.private.is_some() || matches!(event.body, Body::Record(RecordKind::Erasure, _));
        if events.iter().any(is_private) {
            schema::add_private(&transaction, schema).await.map_err(explain)?;
        }
        // The view of release 0.4.0 has no name for the time of a backlog.
        let needs_new_views = |event: &Event| match &event.body {
            Body::Record(kind, _) => *kind == RecordKind::Correction,
            Body::Reading(reading) => reading.field.time_source == TimeSource::Backlog,
        };
        if events.iter().any(needs_new_views) {
            schema::add_corrections(&transaction, schema).await.map_err(explain)?;
        }
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for row in events.iter().filter_map(ReadingRow::of) {
            by_kind.entry((is_private(row.event), row.event.decoded_by().is_some())).or_default().push(row);
        }
        for ((is_private, is_decoded_again), readings) in by_kind {
            let table = schema::reading_values(is_private, is_decoded_again);
            add_series(&transaction, schema, series, &readings).await.map_err(explain)?;
            copy_readings(&transaction, &table.with_columns(schema), series, &readings).await.map_err(explain)?;
        }

        for (kind, table) in schema::RECORD_TABLES {
            let has_kind = |event: &&Event| matches!(event.body, Body::Record(found, _) if found == kind);
            let records: Vec<_> = events.iter().filter(has_kind).map(Event::data).collect();
            if !records.is_empty() {
                transaction.execute(&table.insert_json(schema), &[&to_jsonb(records)]).await.map_err(explain)?;
            }
        }

        // An erasure covers no reading that follows it, so it can be applied after all of them.
        for erasure in events.iter().filter(|event| matches!(event.body, Body::Record(RecordKind::Erasure, _))) {
            series.clear();
            for statement in schema::erase(schema) {
                transaction.execute(&statement, &[&erasure.id.to_string()]).await.map_err(explain)?;
            }
        }

        // The cursor moves in the same transaction as the events, so none is lost or repeated.
        let update = format!("UPDATE {schema}.sink SET next_event = $1, updated_at = now()");
        transaction.execute(&update, &[&batch.end().to_string()]).await.map_err(explain)?;
        transaction.commit().await.map_err(explain)?;
        Ok(Some(batch.end()))
    }
}

/// An event that is a reading.
struct ReadingRow<'a> {
    event: &'a Event,
    source: &'a Source,
    reading: &'a Reading,
}

impl<'a> ReadingRow<'a> {
    fn of(event: &'a Event) -> Option<Self> {
        let Body::Reading(reading) = &event.body else { return None };
        Some(Self { event, source: event.source.as_deref()?, reading })
    }

    fn series(&self) -> SeriesKey {
        [self.source.thing, self.reading.subject, self.reading.field.mapping_id, self.reading.field.property]
    }
}

/// Adds the series of the readings to the cache, and to the database if they are new. The cache is dropped with the
/// connection if the transaction fails.
async fn add_series(
    transaction: &Transaction<'_>,
    schema: &str,
    cache: &mut HashMap<SeriesKey, i64>,
    readings: &[ReadingRow<'_>],
) -> Result<(), tokio_postgres::Error> {
    if cache.len() > SERIES_CACHED_MAX {
        cache.clear();
    }

    let mut rows = Vec::new();
    for row in readings {
        let key = row.series();
        let field = &row.reading.field;
        // The query below replaces the placeholder.
        cache.entry(key).or_insert_with(|| {
            rows.push(json!([
                key[0],
                key[1],
                key[2],
                key[3],
                row.source.id,
                field.fleet,
                field.iri,
                field.kind,
                field.unit
            ]));
            0
        });
    }
    if rows.is_empty() {
        return Ok(());
    }

    let upsert = format!(
        "INSERT INTO {schema}.series AS s (thing, subject, mapping_id, property_id, thing_id, fleet, property, kind, unit) \
         SELECT e->>0, e->>1, e->>2, e->>3, e->>4, e->>5, e->>6, e->>7, e->>8 FROM jsonb_array_elements($1::text::jsonb) e \
         ON CONFLICT (thing, subject, mapping_id, property_id) DO UPDATE SET thing_id = coalesce(s.thing_id, excluded.thing_id) \
         RETURNING thing, subject, mapping_id, property_id, id"
    );
    for row in transaction.query(&upsert, &[&to_jsonb(rows)]).await? {
        let hash = |column: usize| row.try_get::<_, &str>(column).map(|text| text.parse::<B256>().unwrap_or_default());
        cache.insert([hash(0)?, hash(1)?, hash(2)?, hash(3)?], row.try_get(4)?);
    }
    Ok(())
}

async fn copy_readings(
    transaction: &Transaction<'_>,
    table: &str,
    series: &HashMap<SeriesKey, i64>,
    readings: &[ReadingRow<'_>],
) -> Result<(), tokio_postgres::Error> {
    let statement = format!("COPY {table} FROM STDIN (FORMAT binary)");
    let mut input = pin!(transaction.copy_in::<_, Bytes>(&statement).await?);
    let mut rows = BytesMut::from(copy::HEADER);
    for row in readings {
        copy::push_row(&mut rows, row.event, row.reading, series.get(&row.series()).copied().unwrap_or_default());
        if rows.len() >= COPY_BYTES {
            input.send(rows.split().freeze()).await?;
        }
    }
    rows.extend_from_slice(copy::TRAILER);
    input.send(rows.freeze()).await?;
    input.finish().await.map(drop)
}

/// Serializes values as an array that `jsonb` accepts.
fn to_jsonb(values: Vec<Value>) -> String {
    fn clean(value: &mut Value) {
        match value {
            Value::String(text) if text.contains('\0') => *text = storable(text),
            Value::Array(items) => items.iter_mut().for_each(clean),
            Value::Object(members) => members.values_mut().for_each(clean),
            _ => {}
        }
    }
    let mut array = Value::Array(values);
    clean(&mut array);
    array.to_string()
}

/// Classifies an error by its SQLSTATE (PostgreSQL manual, appendix A).
fn explain(error: tokio_postgres::Error) -> SinkError {
    let Some(server) = error.as_db_error() else {
        let detail = with_causes(&error);
        return match detail {
            _ if detail.contains("password missing") => {
                SinkError::new(SinkProblem::Authentication, "the server requires a password; name a file with --secret")
            }
            _ if detail.contains("does not support TLS") => SinkError::new(
                SinkProblem::Unreachable,
                format!("{detail}; enable it there, or set ?sslmode=disable in the URL"),
            ),
            _ => SinkError::new(SinkProblem::Unreachable, pervade_host::tls::with_advice(detail)),
        };
    };
    let code = server.code().code();
    let (problem, fix) = match (code, code.get(..2).unwrap_or_default()) {
        (_, "28") => (SinkProblem::Authentication, "; check the user in the URL and the password in --secret"),
        ("42501", _) => (SinkProblem::Authentication, "; grant this permission to the user"),
        ("55000", _) if server.message().contains("replica identity") => {
            (SinkProblem::Schema, "; if this persists, run ALTER TABLE … REPLICA IDENTITY FULL as the table's owner")
        }
        (_, "53") => (SinkProblem::Full, "; the sink continues once the server has capacity"),
        (_, "42" | "3D" | "3F" | "22" | "23") => (SinkProblem::Schema, ""),
        (_, "08" | "57") => (SinkProblem::Unreachable, ""),
        _ => (SinkProblem::Rejected, ""),
    };
    SinkError::new(problem, format!("{} (SQLSTATE {code}){fix}", server.message()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str, schema: &str) -> Result<PostgresAddress, SinkError> {
        PostgresAddress::parse(&SinkConfig { url: url.into(), schema: Some(schema.into()), ..SinkConfig::default() })
    }

    #[test]
    fn requires_tls_except_on_this_host() {
        let mode = |url| parse(url, "s").unwrap().config.get_ssl_mode();
        assert_eq!(["postgres://db/a", "postgres://localhost/a?sslmode=verify-full"].map(mode), [SslMode::Require; 2]);
        let plain = ["postgres://[::1]/a", "postgres:///a?host=/run/postgresql", "postgres://db/a?sslmode=disable"];
        assert_eq!(plain.map(mode), [SslMode::Disable; 3]);
    }

    #[test]
    fn schema_name_cannot_break_out_of_a_statement() {
        assert!(parse("postgres://db/a", &"a".repeat(IDENTIFIER_BYTES_MAX)).is_ok());
        for invalid in ["", "a\"; DROP", &"a".repeat(IDENTIFIER_BYTES_MAX + 1)] {
            assert!(parse("postgres://db/a", invalid).is_err(), "{invalid}");
        }
    }
}
