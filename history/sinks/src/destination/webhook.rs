//! Posts each event as a CloudEvent in structured mode, signed by the Standard Webhooks convention.
use super::{CLOUD_EVENT_TYPE, CONNECT_TIME_MAX, CursorFile, Login, Target};
use crate::{Batch, Cursor, Event, EventId, SinkConfig, SinkError, error::with_causes};
use alloy_primitives::{B256, keccak256};
use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::future::join_all;
use pervade_files::{FileKind, read_text};
use pervade_host::tls::{Credential, KeyPlacement};
use pervade_rpc_types::SinkProblem;
use reqwest::{Client, StatusCode, header, redirect};
use standardwebhooks::{HEADER_WEBHOOK_ID, HEADER_WEBHOOK_SIGNATURE, HEADER_WEBHOOK_TIMESTAMP, Webhook};
use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};
use url::Url;

/// The maximum time for a response, as Standard Webhooks recommends.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);
/// The longest `Retry-After` that the sink follows.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// The maximum number of concurrent requests.
const CONNECTIONS_MAX: usize = 64;
/// The number of events after which the cursor is saved. A crash repeats at most this many.
const EVENTS_PER_SAVE: usize = 256;
/// The number of bytes of a response that are read, so that its connection can be used again.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// The minimum length of a signing secret, in bytes (Standard Webhooks).
const SECRET_BYTES_MIN: usize = 24;
const SECRET_PREFIX: &str = "whsec_";
/// The statuses with which a receiver objects to the content of a request.
const REFUSALS: [StatusCode; 3] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];

/// The address of a webhook.
pub(crate) struct WebhookAddress {
    url: Url,
    connections: usize,
}

/// A webhook and the secrets that sign its requests.
pub(super) struct WebhookTarget {
    client: Client,
    url: Url,
    connections: usize,
    signers: Vec<Webhook>,
    cursor: CursorFile,
}

/// An event that the receiver did not accept.
struct Undelivered {
    id: EventId,
    error: SinkError,
    retry_after: Duration,
    /// Whether the receiver objects to the event's content, so that repeating the event would not help.
    is_refused: bool,
}

impl Undelivered {
    fn new(id: EventId, error: SinkError) -> Self {
        Self { id, error, retry_after: Duration::ZERO, is_refused: false }
    }
}

impl WebhookAddress {
    pub(super) fn parse(config: &SinkConfig) -> Result<Self, SinkError> {
        let url = Url::parse(&config.url).map_err(|error| SinkError::config(format!("the URL is invalid: {error}")))?;
        if config.secret.is_none() {
            return Err(SinkError::config(
                "--secret: name a file for the signing secret; it is created if it is missing",
            ));
        }
        let connections = config.connections.unwrap_or(1);
        if !(1..=CONNECTIONS_MAX).contains(&connections) {
            return Err(SinkError::config(format!("--connections: {connections} is not from 1 to {CONNECTIONS_MAX}")));
        }
        Ok(Self { url, connections })
    }

    /// Returns only the origin, because many services put a token in the path.
    pub(super) fn describe(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    pub(super) fn identity(&self) -> String {
        self.describe() + self.url.path()
    }

    pub(super) fn connect(&self, config: &SinkConfig, cursor: CursorFile) -> Result<WebhookTarget, SinkError> {
        let mut url = self.url.clone();
        let host = url.host_str().unwrap_or_default();
        let port = url.port_or_known_default().unwrap_or_default();
        let login = Login::read(config, &format!("{host}:{port}"))?;
        let client = Client::builder()
            .use_preconfigured_tls(login.tls()?)
            .default_headers(authenticate(&login, &mut url)?)
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_TIME_MAX)
            .timeout(REQUEST_TIME_MAX)
            .user_agent(concat!("pervade/", env!("CARGO_PKG_VERSION")));
        Ok(WebhookTarget {
            client: client.build().map_err(|error| SinkError::config(with_causes(&error)))?,
            url,
            connections: self.connections,
            signers: read_secrets(config.secret.as_deref().unwrap_or(Path::new("")))?,
            cursor,
        })
    }
}

/// Returns the headers that carry the credentials, and adds the others to the URL.
fn authenticate(login: &Login, url: &mut Url) -> Result<header::HeaderMap, SinkError> {
    let mut headers = header::HeaderMap::new();
    for credential in &login.credentials {
        let (name, value) = match credential {
            Credential::Basic { user, password } => {
                (header::AUTHORIZATION, format!("Basic {}", STANDARD.encode(format!("{user}:{}", password.0))))
            }
            Credential::Bearer { token } => (header::AUTHORIZATION, format!("Bearer {}", token.0)),
            Credential::ApiKey { key, placement: KeyPlacement::Header(name) } => (name.clone(), key.0.clone()),
            Credential::ApiKey { key, placement: KeyPlacement::Query(name) } => {
                url.query_pairs_mut().append_pair(name, &key.0);
                continue;
            }
            Credential::Certificate { .. } | Credential::Psk { .. } => continue,
        };
        let value = header::HeaderValue::from_str(&value);
        let mut value = value.map_err(|_| SinkError::config("--credentials: a secret contains control characters"))?;
        value.set_sensitive(true);
        headers.entry(name).or_insert(value);
    }
    Ok(headers)
}

/// Reads one secret per line, or creates the file with a new one. Several secrets allow a rotation without downtime.
fn read_secrets(path: &Path) -> Result<Vec<Webhook>, SinkError> {
    match File::options().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => {
            let line = format!("{SECRET_PREFIX}{}\n", STANDARD.encode(rand::random::<[u8; 32]>()));
            file.write_all(line.as_bytes()).and_then(|()| file.sync_all()).map_err(SinkError::file(path))?;
            tracing::info!(file = %path.display(), "created a signing secret; give it to the receiver");
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(SinkError::file(path)(error)),
    }
    let text = read_text(path, FileKind::SECRET).map_err(SinkError::file(path))?;
    let parse = |line: &str| {
        let secret = STANDARD.decode(line.strip_prefix(SECRET_PREFIX)?).ok()?;
        (secret.len() >= SECRET_BYTES_MIN).then(|| Webhook::from_bytes(secret).ok()).flatten()
    };
    let signers: Option<Vec<_>> = text.split_whitespace().map(parse).collect();
    signers.filter(|signers| !signers.is_empty()).ok_or_else(|| {
        SinkError::file(path)(format!(
            "each line must be {SECRET_PREFIX} and at least {SECRET_BYTES_MIN} bytes in Base64"
        ))
    })
}

/// Returns the notice that stands in for a CloudEvent. It has the same attributes, but not the data.
fn omission(event: &[u8]) -> Vec<u8> {
    let mut notice: serde_json::Value = serde_json::from_slice(event).unwrap_or_default();
    notice["type"] = format!("{}.omitted", notice["type"].as_str().unwrap_or_default()).into();
    notice["data"] = serde_json::json!({"bytes": event.len()});
    notice.to_string().into_bytes()
}

impl WebhookTarget {
    /// Posts events one after the other, and stops at the first that is not accepted.
    async fn post_all(&self, events: Vec<&Event>, genesis_hash: B256) -> Result<(), Undelivered> {
        for event in events {
            for (part, body) in event.cloud_events(genesis_hash) {
                match self.post(event, &part, body.clone()).await {
                    // Repeating the event would hold up all later ones forever. A receiver that refuses everything, for
                    // example because it has the wrong secret, also refuses the notice, so nothing is omitted then.
                    Err(Undelivered { is_refused: true, id, error, .. }) => {
                        self.post(event, &part, omission(&body)).await?;
                        self.cursor.note_omission(id).await.map_err(|error| Undelivered::new(id, error))?;
                        let file = self.cursor.omissions();
                        tracing::error!(%error, file = %file.display(), "the webhook refused an event; delivered a notice instead");
                    }
                    result => result?,
                }
            }
        }
        Ok(())
    }

    /// Posts a part of an event. A failure names the event's own ID, so that all of its parts are repeated.
    async fn post(&self, event: &Event, id: &str, body: Vec<u8>) -> Result<(), Undelivered> {
        let failed = |problem, detail: String| Undelivered::new(event.id, SinkError::new(problem, detail));

        // Each attempt has its own timestamp, because receivers reject those older than five minutes.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
        let signatures: Result<Vec<_>, _> = self.signers.iter().map(|signer| signer.sign(id, now, &body)).collect();
        let signatures = signatures.map_err(|error| failed(SinkProblem::Configuration, error.to_string()))?;
        let request = (self.client.post(self.url.clone()))
            .header(header::CONTENT_TYPE, CLOUD_EVENT_TYPE)
            .header(HEADER_WEBHOOK_ID, id)
            .header(HEADER_WEBHOOK_TIMESTAMP, now)
            .header(HEADER_WEBHOOK_SIGNATURE, signatures.join(" "));
        let response = request.body(body).send().await;
        let mut response = response.map_err(|error| {
            failed(SinkProblem::Unreachable, pervade_host::tls::with_advice(with_causes(&error.without_url())))
        })?;

        let status = response.status();
        if status.is_success() {
            let mut bytes = 0;
            while bytes < RESPONSE_BYTES_MAX
                && let Ok(Some(chunk)) = response.chunk().await
            {
                bytes += chunk.len();
            }
            return Ok(());
        }

        let (problem, hint) = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => (
                SinkProblem::Authentication,
                "; check --credentials, both clocks, and that the receiver has the --secret",
            ),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::INSUFFICIENT_STORAGE => (SinkProblem::Full, ""),
            status if status.is_server_error() => (SinkProblem::Unreachable, ""),
            status if status.is_redirection() => {
                (SinkProblem::Rejected, "; redirects are not followed, so correct the URL")
            }
            _ => (SinkProblem::Rejected, "; the receiver must respond with 2xx, also for events that it ignores"),
        };
        let seconds = response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let retry_after = Duration::from_secs(seconds.unwrap_or(0)).min(RETRY_AFTER_MAX);
        let is_refused = REFUSALS.contains(&status);
        Err(Undelivered {
            retry_after,
            is_refused,
            ..failed(problem, format!("HTTP status {status} for event {id}{hint}"))
        })
    }
}

#[async_trait]
impl Target for WebhookTarget {
    fn cursor(&self) -> Option<Cursor> {
        self.cursor.next()
    }

    fn has_private_readings(&self) -> bool {
        self.cursor.has_private
    }

    fn batch_events_max(&self) -> Option<u64> {
        Some(EVENTS_PER_SAVE as u64)
    }

    fn first_omitted_block(&self) -> Option<u64> {
        self.cursor.first_omitted_block()
    }

    async fn deliver(&mut self, batch: &Batch) -> Result<(), SinkError> {
        let mut rest = &batch.events[..];
        loop {
            let events;
            (events, rest) = rest.split_at(rest.len().min(EVENTS_PER_SAVE));
            // All events with the same key share a lane, which keeps them in order.
            let mut lanes = vec![Vec::new(); self.connections];
            for event in events {
                lanes[usize::from(keccak256(event.key())[0]) % self.connections].push(event);
            }
            let mut posts = Vec::new();
            for lane in lanes {
                posts.push(self.post_all(lane, batch.genesis_hash));
            }
            let failure = join_all(posts).await.into_iter().filter_map(Result::err).min_by_key(|failure| failure.id);
            if let Some(Undelivered { id, error, retry_after, .. }) = failure {
                self.cursor.save_within(batch, id).await?;
                tokio::time::sleep(retry_after).await;
                return Err(error);
            }
            let Some(next) = rest.first() else { return self.cursor.save(batch.end()).await };
            self.cursor.save_within(batch, next.id).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::PermissionsExt};

    #[test]
    fn creates_a_private_secret_and_rejects_short_ones() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("secret");
        let signature = || read_secrets(&path).unwrap()[0].sign("id", 1, b"{}").unwrap();
        assert_eq!(signature(), signature());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        for (bytes, is_valid) in [(SECRET_BYTES_MIN, true), (SECRET_BYTES_MIN - 1, false)] {
            fs::write(&path, format!("whsec_{}\n", STANDARD.encode(vec![1; bytes]))).unwrap();
            assert_eq!(read_secrets(&path).is_ok(), is_valid);
        }
    }

    #[test]
    fn limits_the_connections() {
        let config = SinkConfig { url: "https://erp".into(), secret: Some("s".into()), ..SinkConfig::default() };
        let is_valid =
            |count| WebhookAddress::parse(&SinkConfig { connections: Some(count), ..config.clone() }).is_ok();
        assert_eq!([0, 1, CONNECTIONS_MAX, CONNECTIONS_MAX + 1].map(is_valid), [false, true, true, false]);
    }
}
