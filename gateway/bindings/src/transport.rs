//! Opens TCP and TLS connections to admitted targets.
use crate::{coalescing::CoalescingStream, context::BindingContext, error::Failure, policy::Admitted, tls::connector};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

/// A bidirectional byte stream.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Connects to the address that the policy pinned. With TLS, the certificate must match the host in the form.
///
/// # Errors
/// Returns an `Unreachable` failure if the connection fails, or `NotAllowed` if the configured client certificate is
/// unusable.
pub(crate) async fn connect(context: &BindingContext, admitted: &Admitted) -> Result<Box<dyn Transport>, Failure> {
    open(context, admitted, None, |stream| stream).await
}

/// Connects like [`connect`] to a broker, which may send many small messages. `alpn` is the application protocol to
/// request during the TLS handshake (RFC 7301).
pub(crate) async fn connect_to_broker(
    context: &BindingContext,
    admitted: &Admitted,
    alpn: Option<&str>,
) -> Result<Box<dyn Transport>, Failure> {
    open(context, admitted, alpn, CoalescingStream::new).await
}

async fn open<T: Transport + 'static>(
    context: &BindingContext,
    admitted: &Admitted,
    alpn: Option<&str>,
    wrap: fn(TcpStream) -> T,
) -> Result<Box<dyn Transport>, Failure> {
    let target = admitted.target();
    let unreachable = |error: std::io::Error| {
        Failure::unreachable(pervade_host::tls::with_advice(format!("{}: {error}", admitted.address())))
    };
    let tls =
        if target.scheme.has_tls() { Some(connector(&context.trust, &context.policy, target, alpn)?) } else { None };
    let stream = TcpStream::connect(admitted.address()).await.map_err(unreachable)?;
    // Requests are small and latency-sensitive.
    stream.set_nodelay(true).map_err(unreachable)?;
    let stream = wrap(stream);
    Ok(match tls {
        Some((connector, name)) => Box::new(connector.connect(name, stream).await.map_err(unreachable)?),
        None => Box::new(stream),
    })
}
