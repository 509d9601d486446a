//! The handler of the write protocols other than remote write.

use axum::extract::Request;
use axum::response::Response;
use http::Uri;
use http::request::Parts;
use quorate_api::{ApiError, Charge};
use quorate_http_server::app::App;
use quorate_http_server::long_uri;
use quorate_ingest::push::{Context, Decoded, Format};
use quorate_ingest::{Batch, DecodeLimits};
use quorate_proto::ErrorCode;
use quorate_runtime::{Encoding, LARGE_BODY_BYTES, off_worker};

use super::grouping_key;
use super::headers::{by_content_type, encoding};
use super::replies::{Dialect, Reply, WrongLine};
use super::write::{self, Decoder};

/// What a route accepts, and how it responds.
#[derive(Clone, Copy)]
pub(crate) struct Endpoint {
    pub(crate) format: Format,
    pub(crate) dialect: Dialect,
    /// Whether the path ends with labels for all series.
    pub(crate) has_grouping_key: bool,
}

pub(super) fn parameters(uri: &Uri) -> Vec<(String, String)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
        .into_owned()
        .collect()
}

pub(crate) async fn push(app: App, endpoint: Endpoint, request: Request) -> Response {
    let Endpoint {
        format,
        dialect,
        has_grouping_key,
    } = endpoint;
    let (mut head, body) = request.into_parts();
    let mut parameters: Vec<_> = form_urlencoded::parse(long_uri::query(&head))
        .into_owned()
        .collect();
    let format = by_content_type(format, &head.headers);
    let is_json = format != Ok(Format::Otlp);
    let mut body_outcome = BodyOutcome::default();
    let labelled = if has_grouping_key {
        add_labels_of_path(&mut head, &mut parameters).await
    } else {
        Ok(())
    };
    let push = labelled.and(format).and_then(|format| {
        Ok(Push {
            app: &app,
            format,
            dialect,
            encoding: encoding(&head.headers)?,
            is_all_or_nothing: dialect == Dialect::Influx3
                && write::switch(&head, "accept_partial")? == Some(false),
            parameters: &parameters,
            body_outcome: &mut body_outcome,
        })
    });
    let outcome = write::receive(&app, push, Request::from_parts(head, body)).await;
    let reply = Reply {
        dialect,
        is_json,
        points: body_outcome.decoded.points,
        wrong_line: body_outcome.wrong_line,
        wants_counts: parameters
            .iter()
            .any(|(name, _)| name == "summary" || name == "details"),
    };
    match outcome {
        Ok(report) => reply.resolved(&report),
        Err(error) => reply.failed(&error),
    }
}

async fn add_labels_of_path(
    head: &mut Parts,
    parameters: &mut Vec<(String, String)>,
) -> Result<(), ApiError> {
    for (name, value) in grouping_key::key_in_path(head).await? {
        if name.contains('=') {
            let what = format!("expected /NAME/VALUE in the path, found `{name:.100}`");
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
        parameters.push(("extra_label".into(), format!("{name}={value}")));
    }
    Ok(())
}

/// The decoder of a request, with the settings from its URL and headers.
struct Push<'a> {
    app: &'a App,
    format: Format,
    dialect: Dialect,
    encoding: Option<Encoding>,
    /// Whether one invalid line causes the whole request to be rejected.
    is_all_or_nothing: bool,
    parameters: &'a [(String, String)],
    body_outcome: &'a mut BodyOutcome,
}

/// The results of decoding the body that are needed to build the response.
#[derive(Default)]
struct BodyOutcome {
    decoded: Decoded,
    wrong_line: Option<WrongLine>,
}

/// Fails at the first line that can't be parsed. If all lines parse, fails at the first series with invalid labels.
fn check_all(batch: &Batch, limits: &DecodeLimits) -> Result<(), ApiError> {
    let mut canonical = Vec::new();
    let unreadable = batch.refused().first().map(|refused| refused.first.clone());
    let wrong = || {
        batch
            .iter()
            .find_map(|series| series.canonicalize(limits, &mut canonical).err())
    };
    unreadable.or_else(wrong).map_or(Ok(()), |error| {
        let what = format!("nothing is stored, since accept_partial=false: {}", error.detail);
        Err(ApiError::new(ErrorCode::BadData, what))
    })
}

impl Decoder for Push<'_> {
    fn protocol(&self) -> &'static str {
        self.format.protocol()
    }

    fn sender_resends(&self) -> bool {
        !matches!(self.format, Format::Collectd | Format::ZabbixConnector)
    }

    fn decode(
        &mut self,
        body: &[u8],
        limits: &DecodeLimits,
        batch: &mut Batch,
        charge: &mut Charge,
    ) -> Result<Option<Decoded>, ApiError> {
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
        // Decode a large body off the async worker. The crate `quorate_intake` can't decide that, because it knows only
        // the compressed size.
        let is_large = body.len() >= LARGE_BODY_BYTES;
        let decoded = off_worker(is_large, || self.format.decode(body, &context, batch))?;
        self.body_outcome.decoded = decoded;
        if self.dialect == Dialect::Influx3 {
            self.body_outcome.wrong_line = decoded.first_unreadable.map(|number| WrongLine::of(body, number));
        }
        if self.is_all_or_nothing {
            off_worker(is_large, || check_all(batch, limits))?;
        }
        Ok(Some(decoded))
    }
}
