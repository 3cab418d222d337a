//! JSON-RPC in CBOR (RFC 8949), for devices that spare bytes and code: `application/cbor` as content type, or as what is accepted.
//!
//! Answers are what they are in JSON, with lengths known beforehand. In requests bytes may be byte strings: half as many as in hex.
use crate::{
    RpcError,
    clients::{Budget, Caller, Exchange},
    limits::{CBOR_ANSWER_BYTES_MAX, CBOR_ANSWER_LEVELS_MAX, CBOR_REQUEST_BYTES_MAX},
};
use alloy_primitives::hex;
use ciborium::Value as Cbor;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{
    body::Body,
    header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue},
};
use jsonrpsee::{
    core::BoxError,
    server::{HttpBody, HttpRequest, HttpResponse},
    types::ErrorObjectOwned,
};
use serde_json::{Number, Value, json};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tower::{Layer, Service};

const CBOR: &str = "application/cbor";
const JSON: &str = "application/json";
/// In front of CBOR this tag says that it is CBOR.
const SELF_DESCRIBED: u64 = 55_799;

/// Translates for a service that knows JSON.
#[derive(Clone, Copy)]
pub(crate) struct CborLayer;

impl<S> Layer<S> for CborLayer {
    type Service = Translator<S>;

    fn layer(&self, inner: S) -> Translator<S> {
        Translator(inner)
    }
}

/// A service that is asked in CBOR, too.
#[derive(Clone)]
pub(crate) struct Translator<S>(S);

type Answer = Pin<Box<dyn Future<Output = Result<HttpResponse, BoxError>> + Send>>;

impl<S> Service<HttpRequest> for Translator<S>
where
    S: Service<HttpRequest, Response = HttpResponse, Error = BoxError, Future = Answer> + Clone + Send + 'static,
{
    type Response = HttpResponse;
    type Error = BoxError;
    type Future = Answer;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: HttpRequest) -> Answer {
        let is_cbor = is_cbor(request.headers());
        let wants_cbor = wants_cbor(request.headers(), is_cbor);
        if !is_cbor && !wants_cbor {
            return self.0.call(request);
        }
        let (mut inner, exchange) = (self.0.clone(), Caller::exchange(request.extensions()));
        Box::pin(async move {
            let request = if is_cbor { read(request).await? } else { Ok(request) };
            let response = match request {
                Ok(request) => inner.call(request).await?,
                Err(refusal) => refusal.response(),
            };
            if wants_cbor { write(response, exchange.as_deref()).await } else { Ok(response) }
        })
    }
}

fn is_cbor(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    kind.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case(CBOR))
}

/// Who names one of both gets it, who names none or both is answered as he asks.
fn wants_cbor(headers: &HeaderMap, is_cbor: bool) -> bool {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let names = |kind: &str| accepted.split([',', ';']).any(|accepted| accepted.trim().eq_ignore_ascii_case(kind));
    match (names(CBOR), names(JSON)) {
        (true, false) => true,
        (false, true) => false,
        _ => is_cbor,
    }
}

/// Why a request in CBOR is not handed on.
struct Refusal {
    status: u16,
    error: ErrorObjectOwned,
}

impl Refusal {
    fn unreadable(reason: impl std::fmt::Display) -> Self {
        Self { status: 200, error: ErrorObjectOwned::owned(-32700, format!("parse error: {reason}"), None::<()>) }
    }

    fn response(self) -> HttpResponse {
        let mut response = HttpResponse::new(HttpBody::from(failure(self.error).to_string()));
        *response.status_mut() = self.status.try_into().unwrap_or_default();
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
        response
    }
}

/// An answer in JSON that says why there is none.
fn failure(error: ErrorObjectOwned) -> Value {
    json!({ "jsonrpc": "2.0", "id": null, "error": error })
}

/// The same request in JSON.
async fn read(request: HttpRequest) -> Result<Result<HttpRequest, Refusal>, BoxError> {
    let (mut parts, body) = request.into_parts();
    // Copied: of many small frames each would take more than it holds.
    let (mut body, mut bytes) = (Limited::new(body, CBOR_REQUEST_BYTES_MAX), Vec::<u8>::new());
    while let Some(frame) = body.frame().await {
        match frame {
            Ok(frame) => bytes.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Err(error) if error.is::<LengthLimitError>() => {
                let what = "bytes of a request in CBOR (in JSON it may have more)";
                let error = RpcError::LimitExceeded { what, limit: CBOR_REQUEST_BYTES_MAX as u64 }.into();
                return Ok(Err(Refusal { status: 413, error }));
            }
            Err(error) => return Err(error),
        }
    }
    let text = match ciborium::from_reader(&bytes[..]).map_err(Refusal::unreadable).and_then(to_json) {
        Ok(value) => value.to_string(),
        Err(refusal) => return Ok(Err(refusal)),
    };
    // Bytes are twice as long in hex, control characters six times.
    let longer = text.len().saturating_sub(bytes.len());
    if Caller::exchange(&parts.extensions).is_some_and(|exchange| exchange.received(longer).is_err()) {
        let error = RpcError::ShareUsed { what: Budget::Requests.name() }.into();
        return Ok(Err(Refusal { status: 200, error }));
    }
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    Ok(Ok(HttpRequest::from_parts(parts, HttpBody::from(text))))
}

fn to_json(value: Cbor) -> Result<Value, Refusal> {
    let no_number = || Refusal::unreadable("a number that JSON does not have");
    Ok(match value {
        Cbor::Null => Value::Null,
        Cbor::Bool(value) => value.into(),
        Cbor::Text(text) => text.into(),
        Cbor::Bytes(bytes) => hex::encode_prefixed(bytes).into(),
        Cbor::Integer(number) => {
            let number = i128::from(number);
            let number = u64::try_from(number).map(Number::from).or_else(|_| i64::try_from(number).map(Number::from));
            number.map_err(|_| no_number())?.into()
        }
        Cbor::Float(number) => Number::from_f64(number).ok_or_else(no_number)?.into(),
        Cbor::Array(list) => Value::Array(list.into_iter().map(to_json).collect::<Result<_, _>>()?),
        Cbor::Map(fields) => {
            let field = |(name, value)| match name {
                Cbor::Text(name) => Ok((name, to_json(value)?)),
                _ => Err(Refusal::unreadable("names of fields are text")),
            };
            Value::Object(fields.into_iter().map(field).collect::<Result<_, _>>()?)
        }
        Cbor::Tag(SELF_DESCRIBED, value) => to_json(*value)?,
        Cbor::Tag(tag, _) => return Err(Refusal::unreadable(format!("tag {tag} says nothing here"))),
        _ => return Err(Refusal::unreadable("a value that JSON does not have")),
    })
}

/// The same answer in CBOR. One that is no JSON, such as that to a notification, stays as it is.
async fn write(response: HttpResponse, exchange: Option<&Exchange>) -> Result<HttpResponse, BoxError> {
    let is_json = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(JSON.as_bytes()));
    let length = response.body().size_hint().lower();
    if !is_json || length == 0 {
        return Ok(response);
    }
    let (mut parts, body) = response.into_parts();
    let too_much = |what, limit| failure(RpcError::LimitExceeded { what, limit }.into());
    let answer = if length > CBOR_ANSWER_BYTES_MAX {
        too_much("bytes of an answer in CBOR, as JSON (which may have more)", CBOR_ANSWER_BYTES_MAX)
    } else {
        let text = body.collect().await?.to_bytes();
        // It is JSON. What is not read is a deep trace.
        serde_json::from_slice(&text).unwrap_or_else(|_| {
            too_much("levels of an answer in CBOR (in JSON it may have more)", CBOR_ANSWER_LEVELS_MAX)
        })
    };
    let mut bytes = Vec::new();
    ciborium::into_writer(&answer, &mut bytes)?;
    if let Some(exchange) = exchange {
        exchange.settle(usize::try_from(length)?.saturating_sub(bytes.len()));
    }
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static(CBOR));
    Ok(HttpResponse::from_parts(parts, HttpBody::from(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn headers(pairs: &[(hyper::header::HeaderName, &'static str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn who_names_cbor_gets_it_and_others_are_answered_as_they_ask() {
        for (kind, accepted, wanted) in [
            (CBOR, "", true),
            (CBOR, "*/*", true),
            (CBOR, "application/json", false),
            (CBOR, "application/json, application/cbor", true),
            (JSON, "application/json, application/cbor", false),
            (JSON, "application/cbor;q=0.9", true),
            (JSON, "", false),
        ] {
            let headers = headers(&[(CONTENT_TYPE, kind), (ACCEPT, accepted)]);
            assert_eq!(wants_cbor(&headers, is_cbor(&headers)), wanted, "{kind} {accepted}");
        }
        assert!(is_cbor(&headers(&[(CONTENT_TYPE, "Application/CBOR; charset=binary")])));
        assert!(!is_cbor(&headers(&[(CONTENT_TYPE, "application/cbor-seq")])));
    }

    fn translated(value: Cbor) -> Result<Value, String> {
        to_json(value).map_err(|refusal| refusal.error.message().to_owned())
    }

    #[test]
    fn byte_strings_are_hex_and_what_json_has_not_is_refused() {
        let call =
            Cbor::Map(vec![("params".into(), Cbor::Array(vec![Cbor::Bytes(vec![1, 255]), 7.into(), Cbor::Null]))]);
        assert_eq!(translated(call), Ok(json!({ "params": ["0x01ff", 7, null] })));
        assert_eq!(translated(Cbor::Tag(SELF_DESCRIBED, Box::new("a".into()))), Ok(json!("a")));
        assert_eq!(
            translated(Cbor::Tag(2, Box::new(Cbor::Bytes(vec![1])))),
            Err("parse error: tag 2 says nothing here".into())
        );
        assert!(translated(Cbor::Map(vec![(1.into(), 1.into())])).is_err());
        assert!(translated(f64::NAN.into()).is_err());
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_reader_panic(bytes: Vec<u8>) {
            let _ = ciborium::from_reader::<Cbor, _>(&bytes[..]).map(to_json);
        }
    }
}
