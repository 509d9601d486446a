//! The formats in which senders write lines.

use std::borrow::Cow;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::builder::{Builder, MEMORY_LIMIT};
use super::bulk::{self, DecodedBulk};
use super::decoded::{DecodedLines, LineContext};
use super::time::Time;
use super::{json_lines, loki, loki_json, otlp, syslog};
use crate::{DecodeError, push};

/// The format of a request with lines. The discriminants must not change: they go into the fingerprints of requests, on
/// which all versions must agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineFormat {
    /// Loki's `PushRequest` as protobuf. Senders compress it as a snappy block, which the caller decompresses.
    Loki = 1,
    /// Loki's push as JSON.
    LokiJson = 2,
    /// OpenTelemetry's `ExportLogsServiceRequest` as protobuf.
    Otlp = 3,
    /// OpenTelemetry's `ExportLogsServiceRequest` as JSON.
    OtlpJson = 4,
    /// A JSON object or any other text on each line, or a list of objects.
    JsonLines = 5,
    /// The actions and documents of Elasticsearch's `_bulk`. [`decode_bulk`] also returns what the response needs.
    Bulk = 6,
    /// One message of syslog.
    Syslog = 7,
    /// The text of one line, which may have newlines.
    Text = 8,
}

/// Labels and metadata that are added to all lines of a body. They replace the body's own labels and metadata with the
/// same names.
#[derive(Debug, Clone, Copy, Default)]
pub struct Additions<'a> {
    /// Labels of the streams.
    pub labels: &'a [(String, String)],
    /// Structured metadata. If not all fields of a line fit, these take priority.
    pub fields: &'a [(&'a str, &'a str)],
}

impl LineFormat {
    /// Returns the name of the format's protocol in metrics.
    pub const fn protocol(self) -> &'static str {
        match self {
            LineFormat::Loki | LineFormat::LokiJson => "loki",
            LineFormat::Otlp | LineFormat::OtlpJson => "otlp",
            LineFormat::JsonLines => "jsonl",
            LineFormat::Bulk => "elasticsearch",
            LineFormat::Syslog => "syslog",
            LineFormat::Text => "text",
        }
    }

    /// Decodes a body that is not compressed. No line of the body is dropped.
    ///
    /// # Errors
    /// If the body as a whole or a parameter can't be read, or the lines take more than
    /// [`LineContext::max_memory_bytes`].
    pub fn decode(self, body: &[u8], context: &LineContext<'_>) -> Result<DecodedLines, DecodeError> {
        self.decode_with(body, context, Additions::default())
    }

    /// Like [`LineFormat::decode`], but applies the additions to each line. The fingerprint doesn't cover the
    /// additions.
    ///
    /// # Errors
    /// As for `decode`.
    pub fn decode_with(
        self,
        body: &[u8],
        context: &LineContext<'_>,
        additions: Additions<'_>,
    ) -> Result<DecodedLines, DecodeError> {
        let mut builder = Builder::new(context, body.len());
        builder.add_to_streams(additions.labels)?;
        for (name, value) in additions.fields {
            builder.field(name.as_bytes(), value.as_bytes())?;
        }
        builder.added_fields = std::mem::take(&mut builder.fields);
        let mut seed = self as u64;
        match self {
            LineFormat::Loki => loki::decode(body, &mut builder)?,
            LineFormat::LokiJson => loki_json::decode(&valid_text(body, context)?, &mut builder)?,
            LineFormat::Bulk => {
                return Ok(bulk::decode(
                    &valid_text(body, context)?,
                    body,
                    context.parameters,
                    seed,
                    builder,
                )?
                .lines);
            }
            LineFormat::Otlp => otlp::decode(body, &mut builder)?,
            LineFormat::OtlpJson => {
                let json = valid_text(body, context)?;
                let max_bytes = context.max_memory_bytes;
                let protobuf = push::otlp::lines_to_protobuf(json.as_bytes(), max_bytes, MEMORY_LIMIT)?;
                otlp::decode(&protobuf, &mut builder)?;
            }
            LineFormat::JsonLines => {
                let options = json_lines::Options::of(context.parameters)?;
                seed = options.hash(seed);
                json_lines::decode(&valid_text(body, context)?, &options, &mut builder)?;
            }
            LineFormat::Syslog => syslog::decode_one(body, context, &mut builder)?,
            LineFormat::Text => {
                let text = body
                    .strip_suffix(b"\r\n")
                    .or(body.strip_suffix(b"\n"))
                    .unwrap_or(body);
                let source = builder.source(Vec::new(), Vec::new())?;
                builder.add(&source, Time::Missing, builder.text(text, text.len()), 0)?;
            }
        }
        Ok(builder.finish(|| xxh3_64_with_seed(body, seed)))
    }
}

/// Decodes a body of [`LineFormat::Bulk`]. It accepts the parameters of JSON lines, and `_index` and `pipeline` as
/// defaults for the actions.
///
/// # Errors
/// As [`LineFormat::decode`]. The whole body is refused if a line in the position of an action is not a valid action.
pub fn decode_bulk(body: &[u8], context: &LineContext<'_>) -> Result<DecodedBulk, DecodeError> {
    let text = valid_text(body, context)?;
    let builder = Builder::new(context, body.len());
    bulk::decode(&text, body, context.parameters, LineFormat::Bulk as u64, builder)
}

/// Returns the body with invalid UTF-8 replaced by U+FFFD, because a JSON parser would refuse it.
fn valid_text<'a>(body: &'a [u8], context: &LineContext<'_>) -> Result<Cow<'a, str>, DecodeError> {
    let text = push::text(body)?;
    if let Ok(valid) = std::str::from_utf8(text) {
        return Ok(valid.into());
    }
    let lengths = text
        .utf8_chunks()
        .map(|chunk| chunk.valid().len() + char::REPLACEMENT_CHARACTER.len_utf8());
    match lengths.sum() {
        bytes if bytes > context.max_memory_bytes => Err(DecodeError::too_large(
            MEMORY_LIMIT,
            bytes,
            context.max_memory_bytes,
        )),
        _ => Ok(String::from_utf8_lossy(text)),
    }
}
