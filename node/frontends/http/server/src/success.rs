//! The responses of the APIs of traces and lines.

use std::iter;

use axum::response::Response;
use http::HeaderValue;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, VARY};
use quorate_api::{ApiError, ResponseCharge};
use serde::Serialize;

use crate::body;
use crate::response::to_json;

/// The media type of JSON.
pub const JSON: &str = "application/json";
/// The size at which a piece of a body is sent.
const PIECE_BYTES: usize = 64 << 10;
/// The header that carries a warning if the body has no field for it.
const WARNING_HEADER: &str = "quorate-warning";

/// A successful response. Its body is produced while the client reads it.
pub struct Success {
    media: &'static str,
    pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct WithWarnings<'a, T> {
    #[serde(flatten)]
    object: &'a T,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Success {
    /// Returns a JSON object. The object gets the field `warnings` only if there are any, because strict decoders refuse
    /// unknown fields.
    pub fn object(
        object: &impl Serialize,
        warnings: impl IntoIterator<Item = String>,
    ) -> Result<Success, ApiError> {
        let warnings = Vec::from_iter(warnings);
        let text = to_json(&WithWarnings { object, warnings })?;
        Ok(Success::json(iter::once(text)))
    }

    /// Returns a JSON response whose text is the concatenation of `parts`.
    pub fn json(parts: impl Iterator<Item = String> + Send + 'static) -> Success {
        let mut parts = parts.fuse();
        let pieces = iter::from_fn(move || {
            let mut piece = parts.next()?;
            while piece.len() < PIECE_BYTES
                && let Some(part) = parts.next()
            {
                piece.push_str(&part);
            }
            Some(piece.into_bytes())
        });
        Success {
            media: JSON,
            pieces: Box::new(pieces),
            warnings: Vec::new(),
        }
    }

    /// A body of this media type.
    pub fn bytes(media: &'static str, message: Vec<u8>) -> Success {
        // Split the message, because compressing a piece blocks the connection's thread until the whole piece is done.
        let starts = (0..message.len()).step_by(PIECE_BYTES);
        let pieces = starts.map(move |start| message[start..message.len().min(start + PIECE_BYTES)].to_vec());
        Success {
            media,
            pieces: Box::new(pieces),
            warnings: Vec::new(),
        }
    }

    /// Returns a large response as JSON. `charge`, which was taken for the source data, is grown to cover the JSON, and
    /// is held until the response is sent.
    pub fn charged_json(body: &impl Serialize, mut charge: ResponseCharge) -> Result<Success, ApiError> {
        let body = to_json(body)?.into_bytes();
        charge.grow((body.len() as u64).saturating_sub(charge.bytes()))?;
        Ok(Success::bytes(JSON, body).holding(charge))
    }

    /// Sends `warnings` in a header.
    pub fn warning_of(self, warnings: Vec<String>) -> Success {
        Success { warnings, ..self }
    }

    /// Holds `charge` until the body is sent or the client is gone.
    pub fn holding(self, charge: ResponseCharge) -> Success {
        let pieces = self.pieces.inspect(move |_| {
            let _held = &charge;
        });
        Success {
            pieces: Box::new(pieces),
            ..self
        }
    }

    /// Builds the HTTP response. Its body is compressed if `gzip` is set, unless it is short.
    pub fn respond(self, gzip: bool) -> Response {
        let (body, compressed) = body::write(self.pieces, gzip);
        let mut response = Response::new(body);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media));
        headers.insert(
            VARY,
            HeaderValue::from_static("Accept, Accept-Encoding, Quorate-Page"),
        );
        if compressed {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if !self.warnings.is_empty()
            && let Ok(warning) = HeaderValue::try_from(printable(&self.warnings.join("; ")))
        {
            headers.insert(WARNING_HEADER, warning);
        }
        response
    }
}

/// Escapes a warning for a header. A warning may quote a query, and a header can hold only printable ASCII.
fn printable(text: &str) -> String {
    let escaped = |sign: char| match sign {
        ' '..='~' => sign.to_string(),
        _ => sign.escape_default().to_string(),
    };
    text.chars().map(escaped).collect()
}
