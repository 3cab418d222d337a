//! Compresses large responses for clients that accept gzip. JSON with hex data compresses well.
//!
//! A body is compressed in chunks while it is sent, so it is never in memory twice and other tasks can run in between.
//!
//! The layer of `tower-http` does not fit. It does not report how much input it has consumed, which the budgets of
//! clients need, and it never yields while input is ready.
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

/// The minimum size of a compressed response. Sending a smaller one is faster than compressing it.
const GZIP_BYTES_MIN: u64 = 8 * 1024;
/// The number of bytes that are compressed per poll.
const PART_BYTES: usize = 32 * 1024;

/// A layer that compresses a service's responses.
#[derive(Clone, Copy)]
pub(crate) struct GzipLayer;

impl<S> Layer<S> for GzipLayer {
    type Service = Gzip<S>;

    fn layer(&self, inner: S) -> Gzip<S> {
        Gzip(inner)
    }
}

/// A service that compresses its responses.
#[derive(Clone)]
pub(crate) struct Gzip<S>(S);

impl<S> Service<HttpRequest> for Gzip<S>
where
    S: Service<HttpRequest, Response = HttpResponse, Error = BoxError, Future: Unpin>,
{
    type Response = HttpResponse;
    type Error = BoxError;
    type Future = GzipFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: HttpRequest) -> Self::Future {
        let accepted = accepts_gzip(request.headers());
        let exchange = Caller::exchange(request.extensions());
        GzipFuture { response: self.0.call(request), accepted, exchange }
    }
}

/// A response future that compresses its output.
pub(crate) struct GzipFuture<F> {
    response: F,
    accepted: bool,
    exchange: Option<Arc<Exchange>>,
}

impl<F> Future for GzipFuture<F>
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
        let body = GzipBody { plain, part: Bytes::new(), encoder, unsent: 0, exchange: self.exchange.take() };
        Poll::Ready(Ok(HttpResponse::from_parts(parts, HttpBody::new(body))))
    }
}

/// Returns whether the request accepts gzip (RFC 9110, section 12.5.3).
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    accepted.split(',').any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let is_gzip = parts.next() == Some("gzip");
        let has_zero_weight =
            |part: &str| part.strip_prefix("q=").is_some_and(|q| q.trim_matches(['0', '.']).is_empty());
        is_gzip && !parts.any(has_zero_weight)
    })
}

struct GzipBody {
    plain: HttpBody,
    /// The input that has been read but not yet compressed.
    part: Bytes,
    /// The encoder, or `None` after the stream has finished.
    encoder: Option<GzEncoder<Vec<u8>>>,
    /// The number of input bytes that have not produced output yet.
    unsent: usize,
    exchange: Option<Arc<Exchange>>,
}

impl GzipBody {
    /// Wraps compressed output in a frame. The client was charged for the uncompressed size, so the difference is
    /// released.
    fn frame(&mut self, output: Vec<u8>) -> Frame<Bytes> {
        if let Some(exchange) = &self.exchange {
            exchange.release_response(self.unsent.saturating_sub(output.len()));
        }
        self.unsent = 0;
        Frame::data(output.into())
    }
}

impl Body for GzipBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let this = &mut *self;
        let Some(encoder) = &mut this.encoder else { return Poll::Ready(None) };
        if this.part.is_empty() {
            match ready!(Pin::new(&mut this.plain).poll_frame(context)) {
                // Responses have no trailers.
                Some(frame) => this.part = frame?.into_data().unwrap_or_default(),
                None => {
                    let rest = this.encoder.take().map(GzEncoder::finish).transpose()?.unwrap_or_default();
                    return Poll::Ready(Some(Ok(this.frame(rest))));
                }
            }
        }
        let chunk = this.part.split_to(this.part.len().min(PART_BYTES));
        encoder.write_all(&chunk)?;
        let output = mem::take(encoder.get_mut());
        this.unsent = this.unsent.saturating_add(chunk.len());
        if output.is_empty() {
            // The encoder has buffered the input. Yield to other tasks before the next chunk.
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
    fn parses_accept_encoding() {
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
