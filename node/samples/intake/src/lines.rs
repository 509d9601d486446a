//! Decodes a request with log lines, and stores them.

use quorate_api::ApiError;
use quorate_ingest::lines::{self, DecodedBulk, LineContext, LineFormat, LineLimits};
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;

use crate::records::Request;

/// What the decoder needs to know besides the body.
pub struct Options<'a> {
    /// The format of the body.
    pub format: LineFormat,
    /// Names and values from the URL.
    pub parameters: &'a [(String, String)],
    /// The node's time, for lines that have none.
    pub now_ms: i64,
}

impl Options<'_> {
    fn context(&self, limits: LineLimits, max_memory_bytes: usize) -> LineContext<'_> {
        LineContext {
            limits,
            max_memory_bytes,
            now_ns: u64::try_from(self.now_ms).unwrap_or(0).saturating_mul(1_000_000),
            parameters: self.parameters,
        }
    }
}

/// Decodes a request of Elasticsearch's `_bulk`, and frees its body. The caller stores the lines after it has reserved
/// memory for the response, and must keep `request` until then.
///
/// # Errors
/// If the request can't be decoded, or the node has no memory for it.
pub fn read_bulk(
    api: &dyn LineApi,
    request: &mut Request,
    options: &Options<'_>,
    body: impl AsRef<[u8]>,
) -> Result<DecodedBulk, ApiError> {
    let limits = api.limits(&request.caller.tenant);
    let decoder = |body: &[u8], max_bytes| lines::decode_bulk(body, &options.context(limits, max_bytes));
    request.read(body, false, decoder, |decoded| decoded.lines.memory_bytes)
}

/// Decodes a request and stores its lines, on the caller's task. The body is freed before they are stored. Returns a
/// warning if lines were truncated.
///
/// # Errors
/// If the request can't be decoded, the node has no memory for it, or not all lines are stored.
pub async fn receive(
    lines: &dyn LineApi,
    mut request: Request,
    options: Options<'_>,
    body: impl AsRef<[u8]>,
) -> Result<Option<String>, ApiError> {
    let format = options.format;
    let limits = lines.limits(&request.caller.tenant);
    let only_missing = only_missing(&options)?;
    let decoder = |body: &[u8], max_bytes| format.decode(body, &options.context(limits, max_bytes));
    let mut decoded = request.read(body, format == LineFormat::Loki, decoder, |decoded| {
        decoded.memory_bytes
    })?;
    decoded.only_missing |= only_missing;
    lines.store(format.protocol(), &request.caller, &decoded).await?;
    Ok((decoded.truncated > 0).then(|| {
        format!(
            "{} of {} stored lines were truncated to max_line_bytes={}, max_line_fields={} or the limits on the size and nesting of labels and fields",
            decoded.truncated,
            decoded.lines.len(),
            limits.line_bytes,
            limits.fields
        )
    }))
}

/// Whether the request is in one of Loki's formats and has the parameter `only_missing=true`.
fn only_missing(options: &Options<'_>) -> Result<bool, ApiError> {
    let is_loki = matches!(options.format, LineFormat::Loki | LineFormat::LokiJson);
    let mut parameters = options.parameters.iter();
    match parameters.rfind(|(name, _)| is_loki && name == "only_missing") {
        None => Ok(false),
        Some((_, value)) => value.parse().map_err(|_| {
            let what = format!("the parameter only_missing must be true or false, not \"{value:.40}\"");
            ApiError::new(ErrorCode::BadData, what)
        }),
    }
}
