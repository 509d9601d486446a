//! Detects the requests that hyper would refuse with an empty response, and explains what is wrong with them.

use std::mem::MaybeUninit;

use axum::response::{IntoResponse, Response};
use http::header::RETRY_AFTER;
use http::{HeaderValue, Method, StatusCode, Uri};

/// The maximum length of a URI, and of a header name, that hyper accepts.
pub(super) const MAX_TARGET_BYTES: usize = u16::MAX as usize - 1;
/// The maximum number of headers. Hyper accepts this many without allocating memory for each request.
const MAX_HEADERS: usize = 100;

/// Why the head of a request is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeadError {
    TooLarge,
    NoRoom,
    Encrypted,
    NotHttp,
    Version,
    Blank,
    Target,
    LongPath,
    Header,
    ManyHeaders,
    Length,
    Coding,
}

impl HeadError {
    pub(crate) const ALL: [HeadError; 12] = [
        HeadError::TooLarge,
        HeadError::NoRoom,
        HeadError::Encrypted,
        HeadError::NotHttp,
        HeadError::Version,
        HeadError::Blank,
        HeadError::Target,
        HeadError::LongPath,
        HeadError::Header,
        HeadError::ManyHeaders,
        HeadError::Length,
        HeadError::Coding,
    ];

    /// Returns the path of the internal route that responds with this error. The refused request is replaced by a
    /// request for that path, which keeps the response in order, after the responses to earlier requests.
    pub(crate) fn path(self) -> &'static str {
        match self {
            HeadError::TooLarge => "/-/refused/head-too-large",
            HeadError::NoRoom => "/-/refused/no-room-for-head",
            HeadError::Encrypted => "/-/refused/encrypted",
            HeadError::NotHttp => "/-/refused/not-http",
            HeadError::Version => "/-/refused/version",
            HeadError::Blank => "/-/refused/blank",
            HeadError::Target => "/-/refused/target",
            HeadError::LongPath => "/-/refused/long-path",
            HeadError::Header => "/-/refused/header",
            HeadError::ManyHeaders => "/-/refused/many-headers",
            HeadError::Length => "/-/refused/length",
            HeadError::Coding => "/-/refused/coding",
        }
    }

    /// Returns the response, which says what is wrong and what to do. It quotes nothing from the request, which may
    /// hold a credential.
    pub(crate) fn response(self, max_head_bytes: usize, budget_bytes: u64) -> Response {
        let text = match self {
            HeadError::TooLarge => &format!(
                "the address and the headers of the request have more than the {max_head_bytes} bytes that \
                 http_max_header_bytes allows; send parameters as a form, with POST"
            ),
            HeadError::NoRoom => &format!(
                "requests hold the {budget_bytes} bytes that read.max_bytes_in_flight allows; try again"
            ),
            HeadError::Encrypted => "this port speaks no TLS; use http://, or give the node certificates",
            HeadError::NotHttp => {
                "this port speaks HTTP; expected a first line such as `GET /-/ready HTTP/1.1`"
            }
            HeadError::Version => "this port speaks HTTP/1.1 and HTTP/1.0; use one of them",
            HeadError::Blank => {
                "the address has a blank or a control character; write a blank as %20, or let the client encode \
                 parameters: curl URL --data-urlencode 'query=up == 0'"
            }
            HeadError::Target => "the address is neither a path that begins with / nor a URL",
            HeadError::LongPath => &format!(
                "the path has more than {MAX_TARGET_BYTES} bytes; send parameters after a ?, or as a form with POST"
            ),
            HeadError::Header => {
                "a header is malformed; expected `Name: value` on one line, without blanks in the name and without \
                 control characters. Look for a line break in a token"
            }
            HeadError::ManyHeaders => &format!("the request has more than {MAX_HEADERS} headers; send fewer"),
            HeadError::Length => "expected one number of bytes in the header Content-Length",
            HeadError::Coding => {
                "the header Transfer-Encoding needs HTTP/1.1 and the value chunked; name a compression in \
                 Content-Encoding"
            }
        };
        let status = match self {
            HeadError::TooLarge | HeadError::ManyHeaders => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            HeadError::NoRoom => StatusCode::SERVICE_UNAVAILABLE,
            HeadError::Version => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            HeadError::LongPath => StatusCode::URI_TOO_LONG,
            _ => StatusCode::BAD_REQUEST,
        };
        let retry = (self == HeadError::NoRoom).then_some([(RETRY_AFTER, HeaderValue::from_static("1"))]);
        (status, retry, format!("{text}\n")).into_response()
    }
}

/// The first line of a request.
pub(super) struct Line<'a> {
    pub(super) method: &'a [u8],
    pub(super) target: &'a [u8],
    pub(super) version: &'a [u8],
}

impl Line<'_> {
    /// Parses a request line, given without its line feed. As in Go, the target may have any bytes except spaces and
    /// control characters.
    pub(super) fn read(line: &[u8]) -> Result<Line<'_>, HeadError> {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let blanks = memchr::memchr(b' ', line).zip(memchr::memrchr(b' ', line));
        let (first, last) = blanks
            .filter(|(first, last)| first < last)
            .ok_or(HeadError::NotHttp)?;
        let method = &line[..first];
        let target = &line[first + 1..last];
        let version = &line[last + 1..];
        if Method::from_bytes(method).is_err() || !version.starts_with(b"HTTP/") {
            Err(HeadError::NotHttp)
        } else if !matches!(version, b"HTTP/1.1" | b"HTTP/1.0") {
            Err(HeadError::Version)
        } else if target.iter().any(|byte| *byte == b' ' || byte.is_ascii_control()) {
            Err(HeadError::Blank)
        } else {
            Ok(Line {
                method,
                target,
                version,
            })
        }
    }
}

/// Whether a byte has to be percent-encoded for hyper. Hyper would cut a URI off at `#`. It refuses the other listed
/// ASCII characters in the path or in the query, and refuses non-ASCII bytes unless they are valid UTF-8.
fn needs_escape(byte: u8) -> bool {
    matches!(byte, b'"' | b'#' | b'<' | b'>' | b'`' | 0x80..)
}

/// Escapes a part of a URI into the form that hyper accepts. The result decodes to the same bytes.
pub(crate) fn escaped(raw: &[u8]) -> String {
    let mut text = String::with_capacity(raw.len());
    for &byte in raw {
        if needs_escape(byte) {
            text.push_str(percent_encoding::percent_encode_byte(byte));
        } else {
            text.push(char::from(byte));
        }
    }
    text
}

/// How the body after a head is delimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    Length(u64),
    Chunked,
}

/// Returns the length of the head at the start of `bytes` and the framing of its body, if hyper accepts the head as it
/// is. Returns `None` if the head isn't complete. This uses hyper's parser, and repeats the checks that hyper makes
/// after it.
pub(super) fn check(bytes: &[u8]) -> Result<Option<(usize, Framing)>, HeadError> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut []);
    let end = match request.parse_with_uninit_headers(bytes, &mut headers) {
        Ok(httparse::Status::Complete(end)) => end,
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(httparse::Error::TooManyHeaders) => return Err(HeadError::ManyHeaders),
        Err(_) if request.version.is_some() => return Err(HeadError::Header),
        Err(_) => return Err(HeadError::Target),
    };
    Method::from_bytes(request.method.unwrap_or_default().as_bytes()).map_err(|_| HeadError::NotHttp)?;
    let target = request.path.unwrap_or_default();
    if target.len() > MAX_TARGET_BYTES {
        return Err(HeadError::LongPath);
    }
    if target.bytes().any(needs_escape) || (!target.starts_with('/') && Uri::try_from(target).is_err()) {
        return Err(HeadError::Target);
    }
    Ok(Some((end, framing(&request)?)))
}

fn framing(request: &httparse::Request<'_, '_>) -> Result<Framing, HeadError> {
    let mut length = None;
    let mut coding = None;
    for header in &*request.headers {
        if header.name.len() > MAX_TARGET_BYTES {
            return Err(HeadError::Header);
        } else if header.name.eq_ignore_ascii_case("transfer-encoding") {
            coding = Some(header.value);
        } else if header.name.eq_ignore_ascii_case("content-length") && coding.is_none() {
            let found = number(header.value).filter(|found| length.is_none_or(|before| before == *found));
            length = Some(found.ok_or(HeadError::Length)?);
        }
    }
    // `Transfer-Encoding` takes precedence over `Content-Length`.
    let Some(coding) = coding else {
        return Ok(Framing::Length(length.unwrap_or(0)));
    };
    let last = coding.rsplit(|byte| *byte == b',').next().unwrap_or_default();
    let is_chunked = coding.is_ascii() && last.trim_ascii().eq_ignore_ascii_case(b"chunked");
    (is_chunked && request.version == Some(1))
        .then_some(Framing::Chunked)
        .ok_or(HeadError::Coding)
}

/// Parses a number that has only digits and is below 2^63, as in Go.
fn number(digits: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(digits).ok()?;
    let number: i64 = text.parse().ok().filter(|_| !text.starts_with(['+', '-']))?;
    number.try_into().ok()
}
