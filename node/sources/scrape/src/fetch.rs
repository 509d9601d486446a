//! Fetches the exposition of a target.

use std::borrow::Cow;
use std::io::Read as _;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use quorate_ingest::ExpositionFormat;
use quorate_outgoing::Error;
use quorate_scrape_discovery::{HttpError, Job};

use crate::error::ScrapeError;
use crate::media_type::media_type;
use crate::target::Target;

/// The body of a target's response.
pub(crate) struct Exposition {
    pub body: Bytes,
    pub is_gzip: bool,
    pub format: ExpositionFormat,
    pub max_bytes: usize,
}

pub(crate) async fn fetch(
    job: &Job,
    target: &Target,
    timeout: Duration,
    max_bytes: usize,
) -> Result<Exposition, ScrapeError> {
    let max_bytes = job.settings.body_size_limit.unwrap_or(usize::MAX).min(max_bytes);
    let seconds = (timeout.as_millis() as f64 / 1_000.0).to_string();
    let headers = [
        ("accept", &*job.accept),
        (
            "accept-encoding",
            if job.enable_compression {
                "gzip"
            } else {
                "identity"
            },
        ),
        ("x-prometheus-scrape-timeout-seconds", &seconds),
    ];
    let response = match job.http.get(&target.url, &headers, timeout, max_bytes).await {
        // Check which limit was exceeded, because the error may instead come from the request for a token, which has
        // its own limit.
        Err(HttpError::Client(Error::TooLong { max_bytes: limit, .. })) if limit == max_bytes => {
            return Err(ScrapeError::BodyTooLarge { max_bytes });
        }
        response => response?,
    };
    let header = |name| {
        response
            .headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    };
    // The conversion is lossy, because a quoted parameter may hold any bytes.
    let content_type = response.headers.get(CONTENT_TYPE);
    let content_type = content_type
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .unwrap_or_default();
    let named = format_of(job, &content_type).or_else(|| format_of(job, job.fallback?.0));
    // A target with an empty body is up, whatever its Content-Type.
    let format = response
        .body
        .is_empty()
        .then_some(ExpositionFormat::Text)
        .or(named)
        .ok_or_else(|| ScrapeError::ContentType(content_type.into_owned()))?;
    Ok(Exposition {
        is_gzip: header(CONTENT_ENCODING).eq_ignore_ascii_case("gzip"),
        body: response.body,
        format,
        max_bytes,
    })
}

fn format_of(job: &Job, content_type: &str) -> Option<ExpositionFormat> {
    match media_type(content_type)?.as_str() {
        "text/plain" => Some(ExpositionFormat::Text),
        "application/openmetrics-text" => Some(ExpositionFormat::OpenMetrics),
        "application/vnd.google.protobuf" => Some(ExpositionFormat::Protobuf {
            native_histograms: job.settings.scrape_native_histograms,
            classic_too: job.settings.always_scrape_classic_histograms,
        }),
        _ => None,
    }
}

impl Exposition {
    /// Returns the decompressed body. `expected_bytes` is an estimate of its size.
    pub(crate) fn decompressed(&self, expected_bytes: usize) -> Result<Cow<'_, [u8]>, ScrapeError> {
        if !self.is_gzip {
            return Ok(Cow::Borrowed(&self.body));
        }
        let mut bytes = Vec::with_capacity(expected_bytes + expected_bytes / 8);
        let mut decoder = flate2::bufread::MultiGzDecoder::new(&self.body[..])
            .take((self.max_bytes as u64).saturating_add(1));
        decoder.read_to_end(&mut bytes).map_err(ScrapeError::Gzip)?;
        if bytes.len() > self.max_bytes {
            return Err(ScrapeError::BodyTooLarge {
                max_bytes: self.max_bytes,
            });
        }
        Ok(Cow::Owned(bytes))
    }
}
