//! Reads request bodies within limits of size and time, and writes response bodies in pieces.

use std::io::{ErrorKind, Write};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::stream;
use http::HeaderMap;
use http::header::{ACCEPT_ENCODING, CONTENT_LENGTH, EXPECT};
use http_body_util::BodyExt;
use quorate_api::{ApiError, BytesInFlight, Charge};
use quorate_proto::ErrorCode;
use tokio::time::Instant;

/// Responses smaller than this aren't compressed.
const MIN_GZIP_BYTES: usize = 1_024;
/// How much of a refused request's body is read and thrown away, so that the client gets to read the
/// response instead of a reset connection.
const DRAIN_BYTES: usize = 1 << 20;
/// The maximum time for reading the body of a refused request.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum transfer rate of a body. A body that keeps arriving at least this fast never times out.
const MIN_BYTES_PER_SECOND: u64 = 1 << 10;

/// Bounds of one request body.
#[derive(Debug, Clone, Copy)]
pub struct BodyLimits {
    /// The maximum size of a body.
    pub max_bytes: u64,
    /// How long the body may take to arrive. The timeout is extended by one second for each `MIN_BYTES_PER_SECOND`
    /// bytes received.
    pub timeout: Duration,
}

/// Reads a body into memory, charging `budget` before memory is taken.
pub async fn read_charged(
    headers: &HeaderMap,
    body: Body,
    limits: BodyLimits,
    budget: &BytesInFlight,
) -> Result<(Bytes, Charge), ApiError> {
    let declared = headers
        .get(CONTENT_LENGTH)
        .and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if let Some(declared) = declared.filter(|declared| *declared > limits.max_bytes) {
        refuse(headers, body).await;
        return Err(too_large(limits, declared));
    }
    let mut charge = match budget.charge(declared.unwrap_or(0)) {
        Ok(charge) => charge,
        Err(error) => {
            refuse(headers, body).await;
            return Err(error);
        }
    };
    let bytes = collect(body, limits, &mut charge).await?;
    Ok((bytes, charge))
}

async fn collect(mut body: Body, limits: BodyLimits, charge: &mut Charge) -> Result<Bytes, ApiError> {
    let declared = usize::try_from(charge.bytes()).unwrap_or(0);
    let mut first = Bytes::new();
    let mut received: Vec<u8> = Vec::new();
    let began = Instant::now();
    loop {
        let total_bytes = (first.len() + received.len()) as u64;
        let allowed = limits.timeout + Duration::from_secs(total_bytes / MIN_BYTES_PER_SECOND);
        let Ok(frame) = tokio::time::timeout_at(began + allowed, body.frame()).await else {
            return Err(too_slow(total_bytes, allowed));
        };
        let Some(frame) = frame else { break };
        let frame = frame.map_err(broken_off)?;
        let Ok(data) = frame.into_data() else { continue };
        let total = first.len() + received.len() + data.len();
        if total as u64 > limits.max_bytes {
            return Err(too_large(limits, total as u64));
        }
        charge.grow((total as u64).saturating_sub(charge.bytes()))?;
        if first.is_empty() && received.is_empty() {
            // Most bodies come in one piece, which needs no copy.
            first = data;
            continue;
        }
        if received.is_empty() {
            received.reserve_exact(declared.max(total));
            received.extend_from_slice(&first);
            first = Bytes::new();
        }
        received.extend_from_slice(&data);
    }
    Ok(if received.is_empty() {
        first
    } else {
        received.into()
    })
}

/// The error for a slow client or network. It is retryable, because the data is not at fault.
fn too_slow(total_bytes: u64, allowed: Duration) -> ApiError {
    let what = format!(
        "the request's body took more than {} ms to arrive, {total_bytes} bytes came; send it again, in smaller \
         requests if this happens often (write.read_body_timeout)",
        allowed.as_millis()
    );
    ApiError::new(ErrorCode::RequestTimeout, what)
}

/// Distinguishes a truncated body, which is retryable, from a malformed one.
fn broken_off(error: axum::Error) -> ApiError {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(&error);
    let mut malformed = false;
    while let Some(one) = cause {
        let kind = one.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
        malformed |= matches!(kind, Some(ErrorKind::InvalidInput | ErrorKind::InvalidData));
        cause = one.source();
    }
    let (code, what) = if malformed {
        (ErrorCode::BadData, "isn't valid HTTP")
    } else {
        (ErrorCode::RequestTimeout, "broke off; send it again")
    };
    ApiError::new(code, format!("the request's body {what}: {error}"))
}

fn too_large(limits: BodyLimits, found: u64) -> ApiError {
    ApiError::new(
        ErrorCode::TooLarge,
        format!(
            "expected a body of at most {} bytes, found {found} or more; send smaller requests, or raise \
             write.max_request_bytes (for queries, rules and silences: read.max_request_bytes)",
            limits.max_bytes
        ),
    )
}

/// Reads and discards the body of a request that was refused before its body was read. The size and the time are
/// limited.
pub async fn refuse(headers: &HeaderMap, mut body: Body) {
    if headers.contains_key(EXPECT) {
        // There is nothing to discard, because the client waits for `100 Continue` before it sends the body.
        return;
    }
    let drain = async {
        let mut drained = 0;
        while drained < DRAIN_BYTES {
            match body.frame().await {
                Some(Ok(frame)) => drained += frame.data_ref().map_or(0, Bytes::len),
                _ => return,
            }
        }
    };
    // A timeout is ignored, because the response is sent next in any case.
    let _elapsed = tokio::time::timeout(DRAIN_TIMEOUT, drain).await;
}

/// Whether the client accepts gzip.
pub fn takes_gzip(headers: &HeaderMap) -> bool {
    headers
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|value| {
            value.split(',').any(|offer| {
                let mut parts = offer.split(';').map(str::trim);
                let name = parts.next().unwrap_or_default();
                let refused = parts.any(|part| {
                    let weight = part.strip_prefix("q=").map(str::parse::<f32>);
                    matches!(weight, Some(Ok(weight)) if weight == 0.0)
                });
                (name.eq_ignore_ascii_case("gzip") || name == "*") && !refused
            })
        })
}

/// Returns a body made of `pieces`, and whether that body is compressed. Each piece is produced only when the client
/// has received the previous one. The body is compressed if `gzip` is set, unless its first piece is smaller than
/// `MIN_GZIP_BYTES`.
pub fn write<P>(pieces: impl Iterator<Item = P> + Send + 'static, gzip: bool) -> (Body, bool)
where
    P: AsRef<[u8]> + Into<Bytes> + Send + 'static,
{
    let mut pieces = pieces.peekable();
    let first_bytes = pieces.peek().map_or(0, |first| first.as_ref().len());
    if !gzip || first_bytes < MIN_GZIP_BYTES {
        let pieces = pieces.map(|piece| Ok::<_, std::io::Error>(piece.into()));
        return (Body::from_stream(stream::iter(pieces)), false);
    }
    let encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let compressed = Compressed {
        pieces,
        encoder: Some(encoder),
    };
    (Body::from_stream(stream::iter(compressed)), true)
}

struct Compressed<I> {
    pieces: I,
    encoder: Option<GzEncoder<Vec<u8>>>,
}

impl<I: Iterator<Item: AsRef<[u8]>>> Iterator for Compressed<I> {
    type Item = std::io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        let encoder = self.encoder.as_mut()?;
        for piece in self.pieces.by_ref() {
            if let Err(error) = encoder.write_all(piece.as_ref()) {
                return Some(Err(error));
            }
            if !encoder.get_ref().is_empty() {
                return Some(Ok(std::mem::take(encoder.get_mut()).into()));
            }
        }
        Some(self.encoder.take()?.finish().map(Bytes::from))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn accepted_encodings() {
        for (value, takes) in [
            ("gzip", true),
            ("deflate, GZIP;q=0.5", true),
            ("*", true),
            ("gzip;q=0", false),
            ("deflate", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, value.parse().unwrap())]);
            assert_eq!(takes_gzip(&headers), takes, "{value}");
        }
        assert!(!takes_gzip(&HeaderMap::new()));
    }

    #[tokio::test]
    async fn large_answers_are_compressed() {
        let pieces: Vec<String> = (0..50).map(|piece| format!("{piece:05000}")).collect();
        let text = pieces.concat();
        let (body, compressed) = write(pieces.into_iter(), true);
        assert!(compressed);
        let bytes = body.collect().await.unwrap().to_bytes();
        assert!(bytes.len() < text.len() / 10);
        let mut plain = String::new();
        flate2::read::GzDecoder::new(bytes.as_ref())
            .read_to_string(&mut plain)
            .unwrap();
        assert_eq!(plain, text);
    }

    #[tokio::test]
    async fn small_answers_are_not() {
        let (body, compressed) = write(["small".to_string()].into_iter(), true);
        assert!(!compressed);
        assert_eq!(body.collect().await.unwrap().to_bytes(), "small");
    }

    #[tokio::test]
    async fn bodies_without_a_declared_length_are_bounded_and_charged() {
        let limits = BodyLimits {
            max_bytes: 100,
            timeout: Duration::from_secs(5),
        };
        let budget = BytesInFlight::new(80);
        let body = |pieces: usize| {
            Body::from_stream(stream::iter(
                (0..pieces).map(|_| Ok::<_, std::io::Error>(Bytes::from_static(&[7; 30]))),
            ))
        };
        let none = HeaderMap::new();
        let (bytes, charge) = read_charged(&none, body(2), limits, &budget).await.unwrap();
        assert_eq!((bytes.len(), charge.bytes(), budget.used()), (60, 60, 60));
        drop(charge);
        let error = read_charged(&none, body(3), limits, &budget).await.unwrap_err();
        assert_eq!((error.code, budget.used()), (ErrorCode::Overloaded, 0));
        let wide = BytesInFlight::new(1_000);
        let error = read_charged(&none, body(4), limits, &wide).await.unwrap_err();
        assert_eq!((error.code, wide.used()), (ErrorCode::TooLarge, 0));
    }
}
