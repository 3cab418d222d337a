//! Large answers go compressed to who accepts it: JSON full of hex digits shrinks to a fraction.
//!
//! A body is compressed part by part while it is sent, so nothing is in memory twice, and others get their turn in between.
use crate::clients::{Caller, Exchange};
use flate2::{Compression, write::GzEncoder};
use hyper::{
    body::{Body, Bytes, Frame},
    header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, HeaderMap, HeaderValue},
};
use jsonrpsee::{
    core::BoxError,
    server::{HttpBody, HttpRequest, HttpResponse},
};
use std::{
    io::Write,
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tower::{Layer, Service};

/// Shorter answers go as they are: sending them takes less time than compressing them.
const GZIP_BYTES_MIN: u64 = 8 * 1024;
/// Bytes that are compressed in one go.
const PART_BYTES: usize = 32 * 1024;

/// Compresses what a service answers.
#[derive(Clone, Copy)]
pub(crate) struct GzipLayer;

impl<S> Layer<S> for GzipLayer {
    type Service = Gzip<S>;

    fn layer(&self, inner: S) -> Gzip<S> {
        Gzip(inner)
    }
}

/// A service whose answers are compressed.
#[derive(Clone)]
pub(crate) struct Gzip<S>(S);

impl<S> Service<HttpRequest> for Gzip<S>
where
    S: Service<HttpRequest, Response = HttpResponse, Error = BoxError, Future: Unpin>,
{
    type Response = HttpResponse;
    type Error = BoxError;
    type Future = Answer<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: HttpRequest) -> Self::Future {
        let accepted = accepts_gzip(request.headers());
        let exchange = Caller::exchange(request.extensions());
        Answer { response: self.0.call(request), accepted, exchange }
    }
}

/// An answer that is compressed when it comes.
pub(crate) struct Answer<F> {
    response: F,
    accepted: bool,
    exchange: Option<Arc<Exchange>>,
}

impl<F> Future for Answer<F>
where
    F: Future<Output = Result<HttpResponse, BoxError>> + Unpin,
{
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let response = ready!(Pin::new(&mut self.response).poll(context))?;
        if !self.accepted || response.body().size_hint().lower() < GZIP_BYTES_MIN {
            return Poll::Ready(Ok(response));
        }
        let (mut parts, plain) = response.into_parts();
        parts.headers.remove(CONTENT_LENGTH);
        parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        let encoder = Some(GzEncoder::new(Vec::new(), Compression::fast()));
        let body = Compressed { plain, part: Bytes::new(), encoder, unsent: 0, exchange: self.exchange.take() };
        Poll::Ready(Ok(HttpResponse::from_parts(parts, HttpBody::new(body))))
    }
}

/// Whether a request's headers allow gzip (RFC 9110, 12.5.3).
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let is_gzip = parts.next() == Some("gzip");
        let is_refused = |part: &str| part.strip_prefix("q=").is_some_and(|q| q.trim_matches(['0', '.']).is_empty());
        is_gzip && !parts.any(is_refused)
    })
}

struct Compressed {
    plain: HttpBody,
    /// What came of it and is not compressed yet.
    part: Bytes,
    /// `None` at the end.
    encoder: Option<GzEncoder<Vec<u8>>>,
    /// Bytes that went in and that nothing which came out stands for yet.
    unsent: usize,
    exchange: Option<Arc<Exchange>>,
}

impl Compressed {
    /// The client owes the answer as it was: what need not be sent is taken off.
    fn frame(&mut self, output: Vec<u8>) -> Frame<Bytes> {
        if let Some(exchange) = &self.exchange {
            exchange.settle(self.unsent.saturating_sub(output.len()));
        }
        self.unsent = 0;
        Frame::data(output.into())
    }
}

impl Body for Compressed {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = &mut *self;
        let Some(encoder) = &mut this.encoder else { return Poll::Ready(None) };
        if this.part.is_empty() {
            match ready!(Pin::new(&mut this.plain).poll_frame(context)) {
                // An answer has no trailers.
                Some(frame) => this.part = frame?.into_data().unwrap_or_default(),
                None => {
                    let rest = this.encoder.take().map(GzEncoder::finish).transpose()?.unwrap_or_default();
                    return Poll::Ready(Some(Ok(this.frame(rest))));
                }
            }
        }
        let now = this.part.split_to(this.part.len().min(PART_BYTES));
        encoder.write_all(&now)?;
        let output = mem::take(encoder.get_mut());
        this.unsent = this.unsent.saturating_add(now.len());
        if output.is_empty() {
            // The encoder keeps it for now. Others first, then the next part.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Some(Ok(this.frame(output))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_accepts_gzip_gets_it() {
        let accepts = |value: &'static str| {
            accepts_gzip(&HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(value))]))
        };
        for yes in ["gzip", "gzip, deflate, br", "br;q=1.0, gzip;q=0.8", "deflate,gzip"] {
            assert!(accepts(yes), "{yes}");
        }
        for no in ["", "br", "identity", "gzip;q=0", "gzip; q=0.0, br", "xgzip"] {
            assert!(!accepts(no), "{no}");
        }
        assert!(!accepts_gzip(&HeaderMap::new()));
    }
}
