//! Messages that are stored together.

use std::net::IpAddr;
use std::time::Duration;

use quorate_ingest::lines::syslog::Frame;
use quorate_runtime::LARGE_BODY_BYTES;

/// A batch is stored when its messages take `BATCH_BYTES`, or when its first message has waited for `LINGER`.
pub(crate) const BATCH_BYTES: usize = LARGE_BODY_BYTES;
pub(crate) const LINGER: Duration = Duration::from_millis(100);

/// Datagrams, or the frames of a connection.
#[derive(Default)]
pub(crate) struct Messages {
    /// All messages, each followed by a newline.
    pub(crate) bytes: Vec<u8>,
    headers: Vec<Header>,
}

struct Header {
    length: usize,
    cut_bytes: usize,
    sender: IpAddr,
}

impl Messages {
    pub(crate) fn push(&mut self, message: &[u8], cut_bytes: usize, sender: IpAddr) {
        self.bytes.extend_from_slice(message);
        self.bytes.push(b'\n');
        self.headers.push(Header {
            length: message.len(),
            cut_bytes,
            sender,
        });
    }

    pub(crate) fn len(&self) -> usize {
        self.headers.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.headers.is_empty()
    }

    /// Returns the memory of the messages. This includes each message's entry in `headers`, so that tiny messages fill
    /// a batch too.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.headers[..])
    }

    pub(crate) fn is_full(&self) -> bool {
        self.memory_bytes() >= BATCH_BYTES
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.bytes.shrink_to_fit();
        self.headers.shrink_to_fit();
    }

    pub(crate) fn frames(&self) -> Vec<Frame<'_>> {
        let mut start = 0;
        let frames = self.headers.iter().map(|header| {
            let message = &self.bytes[start..start + header.length];
            start += header.length + 1;
            Frame {
                message,
                cut_bytes: header.cut_bytes,
                sender: Some(header.sender),
            }
        });
        frames.collect()
    }
}
