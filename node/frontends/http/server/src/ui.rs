//! Serves the web UI. Its files are built in `ui/` and embedded in the binary.

use std::io::Write as _;
use std::sync::{Arc, LazyLock, OnceLock};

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
use http::{HeaderMap, HeaderValue, StatusCode, Uri};
use quorate_runtime::off_worker;

use super::app::App;
use super::body;

/// The Content Security Policy. It allows only the web UI's own scripts and styles, and requests only to this node, so
/// a label value can't run code.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
     base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
);

/// The paths at which `index.html` is served: the views that `ui/src/routes.ts` lists, and `/graph` for Prometheus's
/// links.
pub static VIEWS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let views = include_str!("../../../../../ui/dist/views.txt").lines();
    views.chain(["/graph"]).collect()
});

/// Paths of Prometheus's and Alertmanager's web UIs, and the views to which they redirect.
pub(super) const MOVED: [(&str, &str); 3] = [
    ("/alertmanager", "/alerts"),
    ("/status", "/"),
    ("/tsdb-status", "/cardinality"),
];

/// Returns the web UI's view for a Grafana link to a dashboard, `/d/UID/slug?query`, or to one of its panels,
/// `/d-solo/…`.
pub(super) fn dashboard_view(uri: &Uri) -> Option<String> {
    let (rest, mode) = match uri.path().strip_prefix("/d-solo/") {
        Some(rest) => (rest, "&kiosk"),
        None => (uri.path().strip_prefix("/d/")?, ""),
    };
    let uid = rest.split('/').next()?;
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let query = uri.query().map(|query| format!("&{query}")).unwrap_or_default();
    (!uid.is_empty() && uid.bytes().all(is_valid)).then(|| format!("/dashboards?uid={uid}{mode}{query}"))
}

const HTML: &str = "text/html; charset=utf-8";
const INDEX: &[u8] = include_bytes!("../../../../../ui/dist/index.html");

/// The path, media type and content of a file in `ui/dist`.
macro_rules! file {
    ($name:literal, $media:literal) => {
        (
            concat!("/", $name),
            $media,
            include_bytes!(concat!("../../../../../ui/dist/", $name)),
        )
    };
}

const FILES: [(&str, &str, &[u8]); 12] = [
    file!("app.js", "text/javascript; charset=utf-8"),
    file!("more.js", "text/javascript; charset=utf-8"),
    file!("dashboards.js", "text/javascript; charset=utf-8"),
    file!("alert_editors.js", "text/javascript; charset=utf-8"),
    file!("difference.js", "text/javascript; charset=utf-8"),
    file!("editor.js", "text/javascript; charset=utf-8"),
    file!("world.js", "text/javascript; charset=utf-8"),
    file!("worker.js", "text/javascript; charset=utf-8"),
    file!("style.css", "text/css; charset=utf-8"),
    file!("icon.svg", "image/svg+xml"),
    file!("licences.txt", "text/plain; charset=utf-8"),
    (
        "/runbooks.txt",
        "text/plain; charset=utf-8",
        include_bytes!(concat!(env!("OUT_DIR"), "/runbooks.txt")),
    ),
];

/// An embedded file. It is compressed on the first request that accepts gzip.
struct File {
    media: &'static str,
    plain: &'static [u8],
    tag: HeaderValue,
    compressed: OnceLock<Bytes>,
}

impl File {
    fn new(media: &'static str, plain: &'static [u8]) -> File {
        // The tag is weak, because it stands for both the plain and the compressed form.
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

    fn respond(&self, headers: &HeaderMap) -> Response {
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
            // Browsers revalidate every time, so they load the new web UI after an upgrade.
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
    get(async move |headers: HeaderMap| file.respond(&headers))
}

/// The routes of the files and views. At `/`, a client that doesn't accept HTML gets `text`.
pub fn routes(text: &'static str) -> Router<App> {
    let index = Arc::new(File::new(HTML, INDEX));
    let mut router = Router::new();
    for view in VIEWS.iter() {
        router = router.route(view, serving(index.clone()));
    }
    for (path, media, content) in FILES {
        router = router.route(path, serving(Arc::new(File::new(media, content))));
    }
    let front = async move |headers: HeaderMap| {
        if wants_html(&headers) {
            index.respond(&headers)
        } else {
            ([(VARY, "Accept")], text).into_response()
        }
    };
    router.route("/", get(front))
}

/// Whether the request explicitly accepts HTML. Browsers do; scripts and probes don't.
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
