//! Starts TLS on a connection, and tracks the TLS records to find out how the connection ended.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::pki_types::ServerName;
use rustls::{AlertDescription, ClientConfig};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::error::{as_tls, explain_io};

/// The size of a TLS record's header: one byte for the type, two for the version and two for the length.
const HEAD_BYTES: usize = 5;
const OFFERED: &str = "TLS 1.2 and 1.3 with AES-GCM or ChaCha20 and the curves X25519, P-256 or P-384 are supported, \
                       but not TLS 1.0 and 1.1, CBC ciphers, or key exchange by P-521, RSA or DHE";

/// Performs the TLS handshake. Errors are readable messages that name the server as `host`.
pub(crate) async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    host: &str,
) -> io::Result<TlsStream<Records<S>>> {
    let records = Records {
        stream,
        cursor: RecordCursor::default(),
    };
    let connected = TlsConnector::from(config).connect(name, records).into_fallible();
    connected.await.map_err(|(error, records)| {
        use AlertDescription::{HandshakeFailure, InsufficientSecurity};
        let is_refusal = matches!(
            as_tls(&error),
            Some(rustls::Error::AlertReceived(HandshakeFailure | InsufficientSecurity))
        );
        // TLS 1.2 uses the same alert for a missing client certificate and for the lack of a common cipher or curve.
        // The two cases are distinguished by the number of records: if nothing is in common, the alert is the server's
        // first record. The alert doesn't say whether the cipher or the curve is the problem.
        let why = match records.cursor.begun {
            1 if is_refusal => format!("{host} has no cipher in common with us, or no curve for key exchange; {OFFERED}"),
            _ if is_refusal => format!(
                "{host} refused the handshake, as servers do that want a client certificate; give one that it trusts in \
                 tls_config.cert_file and key_file"
            ),
            0 if error.kind() == io::ErrorKind::UnexpectedEof => {
                format!("{host} closed the connection without an answer in TLS; {OFFERED}")
            }
            _ => return explain_io(error, host),
        };
        io::Error::new(error.kind(), why)
    })
}

/// The connection below TLS. It reports a distinct error if the stream ends inside a record. So a truncated record is
/// still noticed, although the client accepts a close without `close_notify` as the end of a response.
#[derive(Debug)]
pub struct Records<S> {
    stream: S,
    cursor: RecordCursor,
}

/// The position of the next byte within the TLS records.
#[derive(Debug, Default)]
struct RecordCursor {
    /// The number of records of which at least one byte has been read.
    begun: u64,
    /// How many bytes of an incomplete record header have been read. `length` holds the last two of those bytes.
    head_bytes: usize,
    length: u16,
    /// How many bytes of the current record's body are still to come.
    missing_bytes: usize,
}

impl RecordCursor {
    fn pass(&mut self, mut bytes: &[u8]) {
        loop {
            let content = self.missing_bytes.min(bytes.len());
            self.missing_bytes -= content;
            let Some((byte, rest)) = bytes[content..].split_first() else {
                return;
            };
            bytes = rest;
            self.begun += u64::from(self.head_bytes == 0);
            self.length = (self.length << 8) | u16::from(*byte);
            self.head_bytes = (self.head_bytes + 1) % HEAD_BYTES;
            if self.head_bytes == 0 {
                self.missing_bytes = self.length.into();
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Records<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Records { stream, cursor } = self.get_mut();
        let before = into.filled().len();
        let has_room = into.remaining() > 0;
        ready!(Pin::new(stream).poll_read(context, into))?;
        let new = &into.filled()[before..];
        if new.is_empty() && has_room && cursor.head_bytes + cursor.missing_bytes > 0 {
            let why = "the connection ended in the middle of a TLS record";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, why)));
        }
        cursor.pass(new);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Records<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_followed_however_their_bytes_arrive() {
        let bytes = [
            &[23, 3, 3, 1, 2][..],
            &[7; 258],
            &[23, 3, 3, 0, 0],
            &[21, 3, 3, 0, 1, 9],
        ]
        .concat();
        for size in 1..=bytes.len() {
            let mut cursor = RecordCursor::default();
            let mut passed = 0;
            for part in bytes.chunks(size) {
                cursor.pass(part);
                passed += part.len();
                let is_between = cursor.head_bytes + cursor.missing_bytes == 0;
                assert_eq!(is_between, [263, 268, 274].contains(&passed), "{size} {passed}");
            }
            assert_eq!(cursor.begun, 3);
        }
    }
}
