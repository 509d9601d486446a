//! The page for people: files that `ui/` builds, in the program itself.

use std::io::Write as _;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
    REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, StatusCode};
use quorate_api::off_worker;

use super::{App, body};

/// Scripts and styles of this page alone, and requests to this node alone: what a stranger's label says can't run.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
     base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
);

/// What the page shows, one level deep, so that its files are found behind any prefix of a proxy. `/graph` is where
/// Prometheus's links lead.
pub(super) const VIEWS: [&str; 8] = [
    "/explore",
    "/hosts",
    "/changes",
    "/metrics-browser",
    "/cardinality",
    "/map",
    "/alerts",
    "/graph",
];

/// Pages of Prometheus and Alertmanager, and the views that show the same.
pub(super) const MOVED: [(&str, &str); 4] = [
    ("/alertmanager", "/alerts"),
    ("/rules", "/alerts"),
    ("/status", "/"),
    ("/tsdb-status", "/cardinality"),
];

const HTML: &str = "text/html; charset=utf-8";
const INDEX: &[u8] = include_bytes!("../../../ui/dist/index.html");

/// Path, type and content of a file that `ui/` builds.
macro_rules! file {
    ($name:literal, $media:literal) => {
        (
            concat!("/", $name),
            $media,
            include_bytes!(concat!("../../../ui/dist/", $name)),
        )
    };
}

const FILES: [(&str, &str, &[u8]); 8] = [
    file!("app.js", "text/javascript; charset=utf-8"),
    file!("more.js", "text/javascript; charset=utf-8"),
    file!("editor.js", "text/javascript; charset=utf-8"),
    file!("world.js", "text/javascript; charset=utf-8"),
    file!("worker.js", "text/javascript; charset=utf-8"),
    file!("style.css", "text/css; charset=utf-8"),
    file!("icon.svg", "image/svg+xml"),
    file!("licences.txt", "text/plain; charset=utf-8"),
];

/// A file, and what it is compressed; that is done when somebody asks first.
struct File {
    media: &'static str,
    plain: &'static [u8],
    tag: HeaderValue,
    compressed: OnceLock<Bytes>,
}

impl File {
    fn new(media: &'static str, plain: &'static [u8]) -> File {
        // Weak, since it is for both forms.
        let tag = format!("W/\"{:08x}-{:x}\"", crc32c::crc32c(plain), plain.len());
        File {
            media,
            plain,
            tag: HeaderValue::try_from(tag).unwrap_or(HeaderValue::from_static("")),
            compressed: OnceLock::new(),
        }
    }

    fn compressed(&self) -> Bytes {
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            let written = encoder.write_all(self.plain).and_then(|()| encoder.finish());
            // Writing to memory doesn't fail.
            written.unwrap_or_default().into()
        };
        self.compressed
            .get_or_init(|| off_worker(self.plain.len() > 64 << 10, compress))
            .clone()
    }

    fn answer(&self, headers: &HeaderMap) -> Response {
        let known = headers.get_all(IF_NONE_MATCH).iter();
        let mut known = known
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        let is_known = known.any(|tag| tag.trim().as_bytes() == self.tag.as_bytes());
        let is_compressed = !is_known && body::takes_gzip(headers);
        let mut response = match (is_known, is_compressed) {
            (true, _) => StatusCode::NOT_MODIFIED.into_response(),
            (false, true) => Response::new(Body::from(self.compressed())),
            (false, false) => Response::new(Body::from(self.plain)),
        };
        let out = response.headers_mut();
        if is_compressed {
            out.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        for (name, value) in [
            (CONTENT_TYPE, HeaderValue::from_static(self.media)),
            (ETAG, self.tag.clone()),
            // After an upgrade the next look shows the new page.
            (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
            (VARY, HeaderValue::from_static("Accept, Accept-Encoding")),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
            (REFERRER_POLICY, HeaderValue::from_static("same-origin")),
        ] {
            out.insert(name, value);
        }
        response
    }
}

fn serving(file: Arc<File>) -> MethodRouter<App> {
    get(async move |headers: HeaderMap| file.answer(&headers))
}

/// The files and the views. At `/`, who doesn't ask for HTML gets `text`.
pub(super) fn routes(text: &'static str) -> Router<App> {
    let index = Arc::new(File::new(HTML, INDEX));
    let mut router = Router::new();
    for view in VIEWS {
        router = router.route(view, serving(index.clone()));
    }
    for (path, media, content) in FILES {
        router = router.route(path, serving(Arc::new(File::new(media, content))));
    }
    let front = async move |headers: HeaderMap| match wants_html(&headers) {
        true => index.answer(&headers),
        false => ([(VARY, "Accept")], text).into_response(),
    };
    router.route("/", get(front))
}

/// Browsers name it; scripts and probes don't.
pub(super) fn wants_html(headers: &HeaderMap) -> bool {
    let offers = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok());
    offers.flat_map(|value| value.split(',')).any(|offer| {
        let media = offer.split(';').next().unwrap_or_default();
        media.trim().eq_ignore_ascii_case("text/html")
    })
}
