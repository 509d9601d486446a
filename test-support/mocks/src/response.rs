//! What a mock server sends.

use std::io;

use axum::body::{Body, Bytes};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;

/// A response. It has a `Content-Type` only if it is given one.
#[derive(Debug)]
pub struct Response(pub(crate) axum::response::Response);

impl Response {
    /// A response whose body is complete.
    pub fn new(status: u16, body: impl Into<Bytes>) -> Response {
        let mut response = axum::response::Response::new(Body::from(body.into()));
        *response.status_mut() = status.try_into().expect("a status has three digits");
        Response(response)
    }

    /// The status 200 with an empty body.
    pub fn ok() -> Response {
        Response::new(200, "")
    }

    /// The status 200 with a body that `write` sends from a thread of its own, a chunk for each write. Writes fail once
    /// the client has hung up.
    pub fn stream(write: impl FnOnce(&mut dyn io::Write) + Send + 'static) -> Response {
        let (sender, chunks) = unbounded_channel();
        std::thread::spawn(move || write(&mut Chunks(sender)));
        Response(axum::response::Response::new(Body::from_stream(
            UnboundedReceiverStream::new(chunks),
        )))
    }

    /// Closes the connection without a response.
    pub fn hang_up() -> Response {
        // If the body fails immediately, Hyper discards the buffered response head and closes the connection.
        let failure = tokio_stream::once(Err::<Bytes, _>(io::Error::other("the mock server hangs up")));
        Response(axum::response::Response::new(Body::from_stream(failure)))
    }

    /// Adds a header, whose name is in lower case.
    pub fn header(mut self, name: &'static str, value: &str) -> Response {
        let value = value.parse().expect("a header's value has no control characters");
        self.0.headers_mut().append(name, value);
        self
    }
}

struct Chunks(UnboundedSender<io::Result<Bytes>>);

impl io::Write for Chunks {
    fn write(&mut self, chunk: &[u8]) -> io::Result<usize> {
        let sent = self.0.send(Ok(Bytes::copy_from_slice(chunk)));
        sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
