//! Adapts long and unescaped URIs for hyper, by inspecting the *head* of each request (its request line and headers)
//! before hyper parses it.
//!
//! Hyper accepts fewer requests than Go's server, and refuses the rest with an empty response. Therefore:
//! - Quotes and other characters that people type into a URI are percent-encoded.
//! - The query of a URI that is too long is passed on in a header. Hyper accepts URIs of at most 64 KiB, and dashboards
//!   send longer ones: they request label values only with GET, and put everything that was selected in `match[]`.
//! - A head that hyper would refuse is replaced by a request for a route that explains the problem.
//!
//! To find where heads begin, this module tracks the lengths of the bodies between them. A request that is well-formed
//! and short, as nearly all are, is read straight into hyper's buffer.

mod closing;
mod malformed;

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http::request::Parts;
use quorate_access::Busy;
use quorate_api::{BytesInFlight, Charge};
use tokio::io::{AsyncRead, AsyncWrite, Join, ReadBuf, ReadHalf, WriteHalf};

use malformed::{Framing, Line, MAX_TARGET_BYTES};
pub(super) use malformed::{HeadError, escaped};

/// The size up to which a head isn't charged to the memory budget.
const FREE_BYTES: usize = 64 << 10;
/// The step by which the buffer grows for a head that arrives in pieces.
const GROWTH_BYTES: usize = 64 << 10;
/// The maximum number of bytes that this module adds to a head, by escaping its URI or by moving the query into
/// `QUERY_HEADER`.
const ADDED_BYTES: usize = MAX_TARGET_BYTES + 256;
/// The header that holds the query of a URI that is too long for hyper.
const QUERY_HEADER: &str = "quorate-long-query";
/// The first bytes that an HTTP/2 client sends.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// The limits on the size of request heads.
#[derive(Debug, Clone)]
pub(super) struct HeadLimits {
    pub(super) max_bytes: usize,
    /// The memory budget to which large heads are charged while they arrive.
    pub(super) budget: BytesInFlight,
}

impl HeadLimits {
    /// Returns the buffer size that hyper needs for the largest head.
    pub(super) fn buffer_bytes(&self) -> usize {
        self.max_bytes.saturating_add(ADDED_BYTES)
    }
}

/// Holds the guard of the request that has upgraded a connection to a WebSocket. That request counts as running for as
/// long as the stream exists.
pub(super) type Upgrade = Arc<OnceLock<Busy>>;

/// A connection whose request heads are rewritten, where necessary, so that hyper accepts them.
pub(super) type Fitted<S> = Join<Heads<ReadHalf<S>>, WriteHalf<S>>;

pub(super) fn fit<S: AsyncRead + AsyncWrite>(stream: S, limits: HeadLimits) -> Fitted<S> {
    let (read, write) = tokio::io::split(stream);
    tokio::io::join(Heads::new(read, limits), write)
}

/// Closes a connection that hyper is done with. If hyper timed out while it waited for a head, `timed_out` is that
/// timeout.
pub(super) async fn close<S: AsyncRead + AsyncWrite + Unpin>(stream: Fitted<S>, timed_out: Option<Duration>) {
    let (heads, write) = stream.into_inner();
    let response = match (heads.next, timed_out) {
        (Next::Head, _) if heads.held.is_empty() => return,
        (Next::Head | Next::Refused(_), Some(timeout)) => closing::timed_out(timeout),
        (Next::Http2, _) => closing::no_http2(),
        _ => Vec::new(),
    };
    closing::close(heads.stream.unsplit(write), &response).await;
}

/// Returns the query string of a request, from `QUERY_HEADER` if it was moved there, and otherwise from the URI.
pub fn query(head: &Parts) -> &[u8] {
    let long = head.headers.get(QUERY_HEADER).map(|value| value.as_bytes());
    long.unwrap_or_else(|| head.uri.query().unwrap_or_default().as_bytes())
}

/// What the client sends next.
#[derive(Debug, Clone, Copy)]
enum Next {
    Head,
    Body(u64),
    Chunks(Chunks),
    /// Bytes that aren't parsed. They follow either an upgrade, or a refused head, after which hyper closes the
    /// connection.
    Unknown,
    /// The rest of a head that is refused.
    Refused(HeadError),
    Http2,
}

impl From<Framing> for Next {
    fn from(framing: Framing) -> Next {
        match framing {
            Framing::Length(0) => Next::Head,
            Framing::Length(bytes) => Next::Body(bytes),
            Framing::Chunked => Next::Chunks(Chunks::default()),
        }
    }
}

pub(super) struct Heads<S> {
    stream: S,
    limits: HeadLimits,
    next: Next,
    /// A head that isn't complete, or that hyper doesn't accept as it is.
    held: BytesMut,
    /// The offset up to which `held` is known not to contain the end of the head.
    searched: usize,
    /// Whether the first line of the held head is complete.
    has_line: bool,
    charge: Option<Charge>,
    /// The bytes that go to hyper before anything else.
    ready: BytesMut,
    /// Set when the connection is upgraded, after which the bytes are no longer HTTP.
    pub(super) upgrade: Upgrade,
}

impl<S> Heads<S> {
    fn new(stream: S, limits: HeadLimits) -> Heads<S> {
        Heads {
            stream,
            limits,
            next: Next::Head,
            held: BytesMut::new(),
            searched: 0,
            has_line: false,
            charge: None,
            ready: BytesMut::new(),
            upgrade: Upgrade::default(),
        }
    }

    /// Advances the parser over `bytes`, and returns how many of them can be passed on unchanged. Any bytes after those
    /// belong to a head that has to be buffered in `held`.
    fn follow(&mut self, bytes: &[u8]) -> usize {
        let mut at = 0;
        while at < bytes.len() {
            let rest = &bytes[at..];
            match &mut self.next {
                Next::Head => match malformed::check(rest) {
                    Ok(Some((end, framing))) if end <= self.limits.max_bytes => {
                        self.next = framing.into();
                        at += end;
                    }
                    _ => return at,
                },
                Next::Body(left) => {
                    let here = usize::try_from(*left).map_or(rest.len(), |left| left.min(rest.len()));
                    *left -= here as u64;
                    at += here;
                    if *left == 0 {
                        self.next = Next::Head;
                    }
                }
                Next::Chunks(chunks) => {
                    let (here, done) = chunks.skip(rest);
                    at += here;
                    if done {
                        self.next = Next::Head;
                    }
                }
                Next::Unknown | Next::Http2 => return bytes.len(),
                Next::Refused(_) => return at,
            }
        }
        at
    }

    /// Examines the head in `held`, and returns whether that has put bytes for hyper into `ready`.
    fn look(&mut self) -> bool {
        if let Next::Refused(error) = self.next {
            if empty_line(&self.held, 0).is_none() {
                // Discard the rest of the head before responding, because the client reads no response until it has
                // sent the whole head.
                let keep = self.held.len().min(2);
                self.held = BytesMut::from(&self.held[self.held.len() - keep..]);
                return false;
            }
            self.refuse(error);
            return true;
        }
        match self.take_head() {
            Ok(is_ready) => is_ready,
            Err(error @ (HeadError::TooLarge | HeadError::NoRoom)) => {
                self.next = Next::Refused(error);
                self.charge = None;
                self.look()
            }
            Err(HeadError::Version) if self.held.starts_with(b"PRI * HTTP/2.0") => {
                // Pass only the preface to hyper. Hyper stops there without a response, and leaves the connection open
                // for this module's response.
                self.next = Next::Http2;
                self.ready = HTTP2_PREFACE.into();
                self.held.clear();
                true
            }
            Err(error) => {
                self.refuse(error);
                true
            }
        }
    }

    /// If the held head is complete, moves it to `ready`. Returns whether it was complete.
    fn take_head(&mut self) -> Result<bool, HeadError> {
        // Skip empty lines before a request, which HTTP ignores.
        let empty = self.held.iter().take_while(|byte| matches!(byte, b'\r' | b'\n'));
        self.held.advance(empty.count());
        // Detect TLS at once instead of waiting for the end of the head, because a client of another protocol may never
        // send an empty line.
        if self.held.first() == Some(&TLS_HANDSHAKE) {
            return Err(HeadError::Encrypted);
        }
        let from = std::mem::replace(&mut self.searched, self.held.len().saturating_sub(2));
        if !self.has_line
            && let Some(end) = memchr::memchr(b'\n', &self.held[from..])
        {
            Line::read(&self.held[..from + end])?;
            self.has_line = true;
        }
        let end = empty_line(&self.held, from);
        if end.unwrap_or(self.held.len()) > self.limits.max_bytes {
            return Err(HeadError::TooLarge);
        }
        let Some(end) = end else {
            return self.charge_held().then_some(false).ok_or(HeadError::NoRoom);
        };
        let head = with_fit_target(&self.held.split_to(end))?;
        let (_, framing) = malformed::check(&head)?.ok_or(HeadError::Header)?;
        self.next = framing.into();
        self.ready = head;
        self.searched = 0;
        self.has_line = false;
        self.charge = None;
        let mut held = std::mem::take(&mut self.held);
        let on = self.follow(&held);
        self.ready.extend_from_slice(&held.split_to(on));
        if !held.is_empty() {
            self.held = held;
        }
        Ok(true)
    }

    fn refuse(&mut self, error: HeadError) {
        self.next = Next::Unknown;
        self.held = BytesMut::new();
        self.charge = None;
        let request = format!(
            "GET {} HTTP/1.1\r\nhost: -\r\nconnection: close\r\n\r\n",
            error.path()
        );
        self.ready.extend_from_slice(request.as_bytes());
    }

    /// Reads more of the held head.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>>
    where
        S: AsyncRead + Unpin,
    {
        let before = self.held.len();
        self.held.resize(before + GROWTH_BYTES, 0);
        let mut room = ReadBuf::new(&mut self.held[before..]);
        let outcome = Pin::new(&mut self.stream).poll_read(context, &mut room);
        let read = room.filled().len();
        self.held.truncate(before + read);
        outcome.map_ok(|()| read)
    }

    /// Charges the part of the held head beyond `FREE_BYTES` to the budget. Returns whether the budget had room for it.
    fn charge_held(&mut self) -> bool {
        let charged = self.charge.as_ref().map_or(0, Charge::bytes);
        let more = (self.held.len().saturating_sub(FREE_BYTES) as u64).saturating_sub(charged);
        match &mut self.charge {
            _ if more == 0 => true,
            Some(charge) => charge.grow(more).is_ok(),
            None => {
                self.charge = self.limits.budget.charge(more).ok();
                self.charge.is_some()
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Heads<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.upgrade.get().is_some() {
            this.next = Next::Unknown;
            this.charge = None;
            this.ready.unsplit(this.held.split());
        }
        loop {
            if !this.ready.is_empty() {
                let here = this.ready.len().min(buffer.remaining());
                buffer.put_slice(&this.ready.split_to(here));
                return Poll::Ready(Ok(()));
            }
            if !this.held.is_empty() || matches!(this.next, Next::Refused(_)) {
                if this.look() {
                    continue;
                }
                if ready!(this.poll_more(context))? == 0 {
                    return Poll::Ready(Ok(()));
                }
                continue;
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
            let read = buffer.filled().len() - before;
            let on = this.follow(&buffer.filled()[before..]);
            if on < read {
                this.held.extend_from_slice(&buffer.filled()[before + on..]);
                buffer.set_filled(before + on);
            }
            if on > 0 || read == 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

/// Returns the offset just past the first empty line whose preceding line feed is at or after `from`.
fn empty_line(bytes: &[u8], from: usize) -> Option<usize> {
    let mut at = from;
    while let Some(line) = memchr::memchr(b'\n', &bytes[at..]) {
        at += line + 1;
        match bytes[at..] {
            [b'\n', ..] => return Some(at + 1),
            [b'\r', b'\n', ..] => return Some(at + 2),
            _ => {}
        }
    }
    None
}

/// Returns the head with a URI that hyper accepts. The URI is escaped, and if it is then too long, its query is moved
/// into `QUERY_HEADER`.
fn with_fit_target(head: &[u8]) -> Result<BytesMut, HeadError> {
    let end = memchr::memchr(b'\n', head).ok_or(HeadError::NotHttp)?;
    let line = Line::read(&head[..end])?;
    let mut target = escaped(line.target);
    let mut long_query = Vec::new();
    if target.len() > MAX_TARGET_BYTES
        && let Some(at) = memchr::memchr(b'?', line.target)
    {
        target = escaped(&line.target[..at]);
        long_query = [QUERY_HEADER.as_bytes(), b": ", &line.target[at + 1..], b"\r\n"].concat();
    }
    let parts = [
        line.method,
        b" ",
        target.as_bytes(),
        b" ",
        line.version,
        b"\r\n",
        &long_query,
        &head[end + 1..],
    ];
    Ok(Bytes::from(parts.concat()).into())
}

/// The position within a chunked body.
#[derive(Debug, Clone, Copy, Default)]
struct Chunks {
    /// The number of bytes that remain of the chunk, including the line break after it.
    left: u64,
    /// The size of the next chunk, from the digits that have been read so far.
    size: u64,
    /// Whether the digits of the chunk's size have ended, while the rest of that line is still to be read.
    sized: bool,
    /// Whether the last chunk has been read. Trailer lines follow it, up to an empty line.
    ends: bool,
    /// Whether the current trailer line has any characters.
    has_text: bool,
}

impl Chunks {
    /// Returns how many of the next bytes belong to the body, and whether the body ends with them.
    fn skip(&mut self, bytes: &[u8]) -> (usize, bool) {
        let mut at = 0;
        while let Some(&byte) = bytes.get(at) {
            if self.left > 0 {
                let rest = bytes.len() - at;
                let here = usize::try_from(self.left).map_or(rest, |left| left.min(rest));
                self.left -= here as u64;
                at += here;
                continue;
            }
            at += 1;
            match (byte, char::from(byte).to_digit(16)) {
                (b'\r', _) => {}
                (b'\n', _) if self.ends && !self.has_text => return (at, true),
                (b'\n', _) if self.ends => self.has_text = false,
                (b'\n', _) => {
                    *self = Chunks {
                        left: if self.size > 0 {
                            self.size.saturating_add(2)
                        } else {
                            0
                        },
                        ends: self.size == 0,
                        ..Chunks::default()
                    };
                }
                _ if self.ends => self.has_text = true,
                (_, Some(digit)) if !self.sized => {
                    self.size = self.size.saturating_mul(16).saturating_add(u64::from(digit));
                }
                _ => self.sized = true,
            }
        }
        (at, false)
    }
}

#[cfg(test)]
mod tests;
