//! The page for browsers: files that `web/` gives, inside the binary.
//!
//! Whatever a thing, a contract or a description says may be shown there. The content security policy lets the page run its own
//! script, speak to this node, and do nothing else.
use flate2::read::GzDecoder;
use jsonrpsee::server::{HttpBody, HttpRequest, HttpResponse};
use std::{io::Read, sync::LazyLock};

/// Also the last line of defence: texts reach the document as text, and markup in them would find nothing that it may do.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
     base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// A file of `page/`, as `build.rs` has compressed it.
macro_rules! gzip {
    ($name:literal) => {
        include_bytes!(concat!(env!("OUT_DIR"), "/", $name))
    };
}

static FILES: LazyLock<[File; 5]> = LazyLock::new(|| {
    [
        File::new("/", "text/html; charset=utf-8", gzip!("index.html")),
        File::new("/page.js", "text/javascript; charset=utf-8", gzip!("page.js")),
        File::new("/page.css", "text/css; charset=utf-8", gzip!("page.css")),
        File::new("/world.json", "application/json", gzip!("world.json")),
        File::new("/icon.svg", "image/svg+xml", gzip!("icon.svg")),
    ]
});

struct File {
    path: &'static str,
    kind: &'static str,
    gzip: &'static [u8],
    /// Unpacked once, when somebody asks for the first time.
    plain: Option<Vec<u8>>,
    /// Changes with the content.
    tag: String,
}

impl File {
    fn new(path: &'static str, kind: &'static str, gzip: &'static [u8]) -> Self {
        let mut plain = Vec::new();
        let plain = GzDecoder::new(gzip).read_to_end(&mut plain).ok().map(|_| plain);
        let tag = format!("\"{}\"", alloy_primitives::hex::encode(&alloy_primitives::keccak256(gzip)[..8]));
        Self { path, kind, gzip, plain, tag }
    }
}

/// The file that a browser asks for, if there is one.
pub(crate) fn file(request: &HttpRequest) -> Option<HttpResponse> {
    let file = FILES.iter().find(|file| file.path == request.uri().path())?;
    let header = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let known = header("if-none-match") == file.tag;
    let compressed = header("accept-encoding").contains("gzip");
    let body = match (known, compressed) {
        (true, _) => HttpBody::empty(),
        (false, true) => HttpBody::from(file.gzip.to_vec()),
        (false, false) => HttpBody::from(file.plain.clone()?),
    };
    let mut response = HttpResponse::<()>::builder()
        .status(if known { 304 } else { 200 })
        .header("content-type", file.kind)
        .header("content-security-policy", SECURITY_POLICY)
        .header("cross-origin-opener-policy", "same-origin")
        .header("referrer-policy", "no-referrer")
        .header("x-content-type-options", "nosniff")
        .header("vary", "accept-encoding")
        .header("etag", &file.tag)
        // Always asked for again, which costs a header: a newer node has a newer page.
        .header("cache-control", "no-cache");
    if compressed && !known {
        response = response.header("content-encoding", "gzip");
    }
    response.body(body).ok()
}
