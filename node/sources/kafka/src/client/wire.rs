//! The types of Kafka's protocol. Numbers are big-endian.

use std::io;

use bytes::BufMut as _;

/// What is left to read of a response.
pub(super) struct Reader<'a>(pub &'a [u8]);

pub(super) fn malformed() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the bytes don't follow Kafka's protocol",
    )
}

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, bytes: usize) -> io::Result<&'a [u8]> {
        self.0.split_off(..bytes).ok_or_else(malformed)
    }

    pub(super) fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        self.take(N)?.try_into().map_err(|_| malformed())
    }

    pub(super) fn i16(&mut self) -> io::Result<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> io::Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(super) fn i64(&mut self) -> io::Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads an unsigned varint, which has seven bits in each byte.
    pub(super) fn unsigned(&mut self) -> io::Result<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(malformed())
    }

    /// Reads a zigzag-coded number.
    pub(super) fn varint(&mut self) -> io::Result<i64> {
        let number = self.unsigned()?;
        Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    /// Reads bytes with a length prefix. A negative length means null, which is read as empty.
    pub(super) fn bytes<L: TryInto<usize>>(
        &mut self,
        length: fn(&mut Self) -> io::Result<L>,
    ) -> io::Result<&'a [u8]> {
        let length = length(self)?;
        self.take(length.try_into().unwrap_or(0))
    }

    pub(super) fn text(&mut self) -> io::Result<&'a str> {
        std::str::from_utf8(self.bytes(Self::i16)?).map_err(|_| malformed())
    }

    pub(super) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> io::Result<T>) -> io::Result<Vec<T>> {
        (0..self.i32()?).map(|_| item(self)).collect()
    }
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

pub(super) fn put_unsigned(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

/// Returns `None` for the leader epoch -1, which the protocol uses for an unknown one.
pub(super) fn known_epoch(epoch: i32) -> Option<i32> {
    (epoch >= 0).then_some(epoch)
}

/// The error code of a response.
#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
#[error("{} (Kafka's error {code})", self.meaning())]
pub(crate) struct BrokerError {
    code: i16,
}

impl BrokerError {
    /// The client may not read the topic.
    pub(crate) const TOPIC_AUTHORIZATION_FAILED: BrokerError = BrokerError { code: 29 };
    /// The broker knows a newer leader epoch than the request has.
    pub(crate) const FENCED_LEADER_EPOCH: BrokerError = BrokerError { code: 74 };

    /// Returns the broker's error code, if `error` is a refusal by the broker.
    pub(crate) fn of(error: &io::Error) -> Option<BrokerError> {
        error.get_ref()?.downcast_ref().copied()
    }

    fn meaning(self) -> &'static str {
        match self.code {
            3 => "the topic or partition doesn't exist",
            5 | 6 | 74 | 78 => "the partition is changing its leader",
            29 => "this user may not read the topic; allow Describe and Read",
            33 => "the broker doesn't offer this kafka.sasl_mechanism",
            34 => "the broker expects no login at this port",
            35 => "the broker is older than Kafka 2.1",
            58 => "the login failed; check kafka.sasl_username and kafka.sasl_password_file",
            75 => "the broker doesn't know yet that it leads the partition",
            _ => "the broker refuses",
        }
    }
}

/// Fails unless the error code of a response is 0.
pub(super) fn check(code: i16) -> io::Result<()> {
    match code {
        0 => Ok(()),
        code => Err(io::Error::other(BrokerError { code })),
    }
}
