//! The routes that agents push to, beside remote write. `docs/PROTOCOLS.md` is their manual.

mod greetings;
mod groups;
mod replies;

use axum::extract::{Request, State};
use axum::middleware::map_request;
use axum::response::Response;
use axum::routing::post;
use http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Uri};
use quorate_api::{ApiError, Charge, Encoding, off_worker};
use quorate_ingest::push::{Context, Decoded, Format};
use quorate_ingest::{Batch, DecodeLimits};
use quorate_proto::ErrorCode;

use self::replies::{Dialect, Reply};
use super::write::{self, Decoder, LARGE_BODY_BYTES};
use super::{App, Routes, WRITE};

/// What is sent to a path, and how its senders are answered.
pub(super) const ROUTES: &[(&str, Format, Dialect)] = &[
    ("/v1/metrics", Format::Otlp, Dialect::Otlp),
    ("/api/v1/otlp/v1/metrics", Format::Otlp, Dialect::Otlp),
    ("/opentelemetry/v1/metrics", Format::Otlp, Dialect::Otlp),
    ("/write", Format::Influx, Dialect::Influx1),
    ("/influx/write", Format::Influx, Dialect::Influx1),
    ("/api/v2/write", Format::Influx, Dialect::Influx2),
    ("/influx/api/v2/write", Format::Influx, Dialect::Influx2),
    ("/api/put", Format::OpenTsdbJson, Dialect::OpenTsdb),
    ("/api/v1/import", Format::JsonLines, Dialect::Plain),
    ("/api/v1/import/prometheus", Format::Text, Dialect::Plain),
    ("/api/v1/import/graphite", Format::Graphite, Dialect::Plain),
    ("/api/v1/import/events", Format::Events, Dialect::Plain),
    ("/api/v1/import/xml", Format::Xml, Dialect::Plain),
    ("/api/v1/import/collectd", Format::Collectd, Dialect::Plain),
    ("/datadog/api/v1/series", Format::DatadogJson, Dialect::Datadog),
    ("/datadog/api/v2/series", Format::Datadog, Dialect::Datadog),
];

impl App {
    pub(super) fn push_routes(&self) -> Routes {
        let mut routes = greetings::routes(self);
        for &(path, format, dialect) in ROUTES {
            let handler = move |State(app): State<App>, request| push(app, format, dialect, request);
            routes = routes.route(
                path,
                self.observed(format.protocol(), WRITE, post(handler).put(handler)),
            );
        }
        Routes(routes.finish().route_layer(map_request(find_token))).merge(groups::routes(self))
    }
}

/// Clients of InfluxDB and Datadog have their own places for a token. Puts it where access control looks.
async fn find_token(mut request: Request) -> Request {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let in_url = || {
        parameters(request.uri())
            .into_iter()
            .find(|(name, _)| name == "p" || name == "api_key")
    };
    let token = match header(AUTHORIZATION.as_str()) {
        Some(given) => given.strip_prefix("Token ").map(String::from),
        None => header("dd-api-key")
            .map(String::from)
            .or_else(|| Some(in_url()?.1)),
    };
    if let Some(Ok(bearer)) = token.map(|token| HeaderValue::try_from(format!("Bearer {token}"))) {
        request.headers_mut().insert(AUTHORIZATION, bearer);
    }
    request
}

fn parameters(uri: &Uri) -> Vec<(String, String)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
        .into_owned()
        .collect()
}

async fn push(app: App, format: Format, dialect: Dialect, request: Request) -> Response {
    let parameters = parameters(request.uri());
    let format = by_content_type(format, request.headers());
    let is_json = format != Ok(Format::Otlp);
    let mut decoded = Decoded::default();
    let push = format.and_then(|format| Ok((format, encoding(request.headers())?)));
    let push = push.map(|(format, encoding)| Push {
        app: &app,
        format,
        encoding,
        parameters: &parameters,
        decoded: &mut decoded,
    });
    let outcome = write::receive(&app, push, request).await;
    let reply = Reply {
        dialect,
        is_json,
        points: decoded.points,
        wants_counts: parameters
            .iter()
            .any(|(name, _)| name == "summary" || name == "details"),
    };
    match outcome {
        Ok(report) => reply.resolved(&report),
        Err(error) => reply.failed(&error),
    }
}

fn encoding(headers: &HeaderMap) -> Result<Option<Encoding>, ApiError> {
    let name = headers
        .get(CONTENT_ENCODING)
        .map(|value| String::from_utf8_lossy(value.as_bytes()));
    match name.unwrap_or_default().to_ascii_lowercase().as_str() {
        "" | "identity" => Ok(None),
        "gzip" => Ok(Some(Encoding::Gzip)),
        "deflate" => Ok(Some(Encoding::Deflate)),
        // The second is the name in Datadog's API.
        "zstd" | "zstd1" => Ok(Some(Encoding::Zstd)),
        other => {
            let what = format!("expected Content-Encoding gzip, deflate or zstd, or none; found {other}");
            Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
        }
    }
}

/// Two protocols have two formats at one path. For the others, senders say all sorts of types.
fn by_content_type(format: Format, headers: &HeaderMap) -> Result<Format, ApiError> {
    let header = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media = header.and_then(|text| text.split(';').next()).unwrap_or_default();
    match (format, media.trim().to_ascii_lowercase().as_str()) {
        (_, "application/x-protobuf" | "application/protobuf") => Ok(format),
        (Format::Otlp, "application/json") => Ok(Format::OtlpJson),
        (Format::Otlp, _) => {
            let what =
                format!("expected Content-Type application/x-protobuf or application/json, found `{media}`");
            Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
        }
        (Format::Datadog, _) => Ok(Format::DatadogJson),
        _ => Ok(format),
    }
}

/// A request, as its head describes it.
struct Push<'a> {
    app: &'a App,
    format: Format,
    encoding: Option<Encoding>,
    parameters: &'a [(String, String)],
    decoded: &'a mut Decoded,
}

impl Decoder for Push<'_> {
    fn protocol(&self) -> &'static str {
        self.format.protocol()
    }

    fn sender_resends(&self) -> bool {
        self.format != Format::Collectd
    }

    fn decode(
        &mut self,
        body: &[u8],
        limits: &DecodeLimits,
        batch: &mut Batch,
        charge: &mut Charge,
    ) -> Result<(), ApiError> {
        let unpacked = self
            .encoding
            .map(|encoding| encoding.unpack(body, limits.max_decompressed_bytes, charge));
        let unpacked = unpacked.transpose()?;
        let body = unpacked.as_deref().unwrap_or(body);
        let context = Context {
            now_ms: self.app.clock.now_ms(),
            limits,
            naming: &self.app.limits.naming,
            parameters: self.parameters,
        };
        *self.decoded = off_worker(body.len() >= LARGE_BODY_BYTES, || {
            self.format.decode(body, &context, batch)
        })?;
        self.app
            .metrics
            .count_skipped(self.protocol(), self.decoded.skipped);
        Ok(())
    }
}
