//! HTTP and HTTPS, as the WoT binding describes it.
//!
//! One request, one answer, on a stream of its own to the address that the policy settled: no redirects, no proxies, no
//! cookies, no compression, and no more bytes than an answer may have, heads and interim answers (1xx) included.
mod long_poll;

use crate::{
    config::{Credential, Secret},
    error::{Failure, FailureCode, innermost},
    exchange::{Exchange, Reach, Response},
    limits,
    policy::{Admitted, Policy, no_credential},
    subscription::Line,
    target::TargetHost,
    thing::{KeyPlace, Operation, Security},
    wire,
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use futures_util::future::{Either, select};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    HeaderMap, Method, Request, StatusCode,
    client::conn::http1::{SendRequest, handshake},
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue},
};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::{convert::Infallible, net::IpAddr, pin::pin};
use tokio::io::AsyncReadExt;
use url::form_urlencoded;

/// Performs an exchange.
///
/// # Errors
/// [`Failure`] with the code that the chain is told.
pub(crate) async fn perform(reach: &Reach, admitted: &Admitted, exchange: &Exchange) -> Result<Response, Failure> {
    let request = request(&reach.policy, admitted, exchange)?;
    let (reader, writer) = tokio::io::split(wire::connect(reach, admitted).await?);
    let counted = tokio::io::join(reader.take(limits::HTTP_BYTES_MAX), writer);
    let (sender, connection) = handshake(TokioIo::new(counted)).await.map_err(|error| failure(&error))?;
    match select(pin!(ask(sender, request)), pin!(connection)).await {
        Either::Left((answer, _)) => answer,
        // What came before the end may be the whole answer.
        Either::Right((_, answer)) => answer.await,
    }
}

/// Follows a property or an event until a request fails.
///
/// # Errors
/// [`Failure`], always.
pub(crate) async fn follow(
    reach: &Reach,
    admitted: &Admitted,
    exchange: &Exchange,
    line: &mut Line,
) -> Result<Infallible, Failure> {
    long_poll::follow(exchange, || perform(reach, admitted, exchange), line).await
}

async fn ask(mut sender: SendRequest<Full<Bytes>>, request: Request<Full<Bytes>>) -> Result<Response, Failure> {
    let response = sender.send_request(request).await.map_err(|error| failure(&error))?;
    refuse(response.status())?;
    let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).map(str::to_owned);
    let body = Limited::new(response.into_body(), limits::ANSWER_BYTES_MAX).collect().await;
    let body = body.map_err(|error| match error.downcast::<hyper::Error>() {
        Ok(error) => failure(&error),
        Err(_) => Failure::too_large(),
    })?;
    Ok(Response { content_type, body: body.to_bytes(), is_retained: false })
}

fn request(policy: &Policy, admitted: &Admitted, exchange: &Exchange) -> Result<Request<Full<Bytes>>, Failure> {
    let target = admitted.target();
    let host = match target.host {
        TargetHost::Address(IpAddr::V6(ip)) => format!("[{ip}]"),
        ref host => host.to_string(),
    };
    let host = if target.port == target.scheme.default_port() { host } else { format!("{host}:{}", target.port) };
    let mut headers = HeaderMap::new();
    headers.insert(HOST, header(&host)?);
    // Whoever does not have that type may answer with another one, which the mapping then reads or not.
    headers.insert(ACCEPT, header(&format!("{}, */*;q=0.1", exchange.form.answer_type))?);
    let mut path = target.path_and_query();
    let named = named_headers(exchange)?;
    for (name, _) in &named {
        headers.remove(name);
    }
    headers.extend(named);
    authorize(&mut headers, &mut path, policy, admitted, exchange)?;
    if exchange.operation.is_command() {
        headers.insert("idempotency-key", header(&exchange.key_text())?);
    }
    if exchange.body.is_some() {
        headers.insert(CONTENT_TYPE, header(&exchange.form.content_type)?);
    }
    let body = Full::new(exchange.body.clone().unwrap_or_default().into());
    let malformed = |error: hyper::http::Error| Failure::malformed(error.to_string());
    let mut request = Request::builder().method(method(exchange)?).uri(path).body(body).map_err(malformed)?;
    *request.headers_mut() = headers;
    Ok(request)
}

fn header(text: &str) -> Result<HeaderValue, Failure> {
    HeaderValue::from_str(text).map_err(|_| Failure::malformed(format!("{text}: cannot stand in a header")))
}

/// The method that a form names, or that its operation has.
///
/// # Errors
/// Unsupported.
pub(crate) fn method(exchange: &Exchange) -> Result<Method, Failure> {
    let named = exchange.form.term("htv:methodName");
    let default = match exchange.operation {
        Operation::ReadProperty => Method::GET,
        Operation::WriteProperty => Method::PUT,
        Operation::InvokeAction => Method::POST,
        Operation::ObserveProperty | Operation::SubscribeEvent => match exchange.form.subprotocol.as_deref() {
            None | Some("longpoll") => Method::GET,
            Some(other) => {
                return Err(Failure::unsupported(format!("the subprotocol {other} is not spoken; longpoll is")));
            }
        },
    };
    match named {
        None => Ok(default),
        Some("GET") => Ok(Method::GET),
        Some("PUT") => Ok(Method::PUT),
        Some("POST") => Ok(Method::POST),
        Some("PATCH") => Ok(Method::PATCH),
        Some("DELETE") => Ok(Method::DELETE),
        Some(other) => Err(Failure::unsupported(format!("the method {other} is not spoken"))),
    }
}

/// Headers that the form names (`htv:headers`), as a version of an interface.
///
/// # Errors
/// Malformed if they are none; not allowed for what shows who asks: descriptions are public, and credentials the operator's.
fn named_headers(exchange: &Exchange) -> Result<Vec<(HeaderName, HeaderValue)>, Failure> {
    let named = exchange.form.terms.get("htv:headers");
    let listed = match named {
        None => return Ok(Vec::new()),
        Some(Value::Array(list)) => list.as_slice(),
        Some(one) => std::slice::from_ref(one),
    };
    let read = |header: &Value| {
        let text = |member: &str| header.get(member).and_then(Value::as_str);
        let malformed = || Failure::malformed("htv:headers: each has an htv:fieldName and an htv:fieldValue");
        let name = text("htv:fieldName").and_then(|name| HeaderName::from_bytes(name.as_bytes()).ok());
        let value = text("htv:fieldValue").and_then(|value| HeaderValue::from_str(value).ok());
        let (Some(name), Some(value)) = (name, value) else { return Err(malformed()) };
        if FORBIDDEN_KEY_HEADERS.contains(&name.as_str()) || CREDENTIAL_HEADERS.contains(&name.as_str()) {
            let advice = "credentials are in the gateway's configuration, and asked for by a security scheme";
            return Err(Failure::not_allowed(format!("htv:headers may not name {name}: {advice}")));
        }
        Ok((name, value))
    };
    listed.iter().take(limits::FORMS_MAX).map(read).collect()
}

/// Headers that say who asks.
const CREDENTIAL_HEADERS: [&str; 4] = ["authorization", "proxy-authorization", "cookie", "x-api-key"];

/// Shows who this gateway is, as the form wants it.
fn authorize(
    headers: &mut HeaderMap,
    path: &mut String,
    policy: &Policy,
    admitted: &Admitted,
    exchange: &Exchange,
) -> Result<(), Failure> {
    let target = admitted.target();
    for security in &exchange.form.security {
        match security {
            Security::Nothing => {}
            Security::Basic => match policy.credential(target, |one| matches!(one, Credential::Basic { .. })) {
                Some(Credential::Basic { user, password }) => {
                    let pair = BASE64.encode(format!("{user}:{}", password.0));
                    headers.insert(AUTHORIZATION, hidden(&Secret(format!("Basic {pair}")))?);
                }
                _ => return Err(no_credential(target, "basic")),
            },
            Security::Bearer => match policy.credential(target, |one| matches!(one, Credential::Bearer { .. })) {
                Some(Credential::Bearer { token }) => {
                    headers.insert(AUTHORIZATION, hidden(&Secret(format!("Bearer {}", token.0)))?);
                }
                _ => return Err(no_credential(target, "bearer")),
            },
            Security::ApiKey { name, place } => {
                match policy.credential(target, |one| matches!(one, Credential::ApiKey { .. })) {
                    Some(Credential::ApiKey { key }) => match place {
                        KeyPlace::Header => {
                            let name = HeaderName::from_bytes(name.as_bytes())
                                .map_err(|_| Failure::malformed(format!("{name}: not the name of a header")))?;
                            if FORBIDDEN_KEY_HEADERS.contains(&name.as_str()) {
                                return Err(Failure::malformed(format!("{name}: not a header for a key")));
                            }
                            headers.insert(name, hidden(key)?);
                        }
                        KeyPlace::Query => {
                            let pair =
                                form_urlencoded::Serializer::new(String::new()).append_pair(name, &key.0).finish();
                            *path += if path.contains('?') { "&" } else { "?" };
                            *path += &pair;
                        }
                    },
                    _ => return Err(no_credential(target, "apikey")),
                }
            }
            Security::Other(scheme) => {
                return Err(Failure::unsupported(format!("the security scheme {scheme} is not spoken")));
            }
        }
    }
    Ok(())
}

/// Headers that would change what is asked, or of whom.
const FORBIDDEN_KEY_HEADERS: [&str; 5] =
    ["host", "content-length", "transfer-encoding", "connection", "idempotency-key"];

/// A header's value that is not logged.
fn hidden(secret: &Secret) -> Result<HeaderValue, Failure> {
    let mut value = HeaderValue::from_str(&secret.0)
        .map_err(|_| Failure::not_allowed("a configured secret cannot stand in a header"))?;
    value.set_sensitive(true);
    Ok(value)
}

fn refuse(status: StatusCode) -> Result<(), Failure> {
    if status.is_success() {
        return Ok(());
    }
    let reason = format!("the thing answers {}", status.as_u16());
    Err(match status.as_u16() {
        408 | 504 => Failure { code: FailureCode::Timeout, reason, transient: true },
        429 | 502 | 503 => Failure { code: FailureCode::Unreachable, reason, transient: true },
        // A redirect could lead anywhere; the description should name the place itself.
        300..=399 => Failure::new(FailureCode::RefusedByThing, format!("{reason}: redirects are not followed")),
        _ => Failure::new(FailureCode::RefusedByThing, reason),
    })
}

fn failure(error: &hyper::Error) -> Failure {
    Failure::unreachable(innermost(error).to_string())
}
