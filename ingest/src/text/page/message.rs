//! A protobuf message whose fields are looked up where they lie, so that no page takes more memory than its bytes.

use crate::DecodeError;
use crate::wire::{self, end_of_field, fixed64_key, len_key, malformed, varint_key};

/// A message whose fields are known to be framed well. A field of another wire type than expected counts as absent.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Message<'a> {
    /// The page, up to the end of the message.
    bytes: &'a [u8],
    start: usize,
}

impl<'a> Message<'a> {
    /// The message behind the length at `pos`, which moves to its end.
    pub(super) fn delimited(bytes: &'a [u8], pos: &mut usize) -> Result<Self, DecodeError> {
        let bytes = &bytes[..end_of_field(bytes, pos)?];
        let start = *pos;
        while *pos < bytes.len() {
            let key = wire::key(bytes, pos)?;
            wire::skip_unknown(bytes, pos, key, &[])?;
        }
        Ok(Message { bytes, start })
    }

    pub(super) fn wrong(self, what: &'static str) -> DecodeError {
        malformed(self.start, what)
    }

    /// Each key, and where its value begins.
    fn fields(self) -> impl Iterator<Item = (u32, usize)> {
        let mut pos = self.start;
        std::iter::from_fn(move || {
            self.bytes.get(pos)?;
            let key = wire::key(self.bytes, &mut pos).ok()?;
            let value = pos;
            wire::skip_unknown(self.bytes, &mut pos, key, &[]).ok()?;
            Some((key, value))
        })
    }

    fn places(self, wanted: u32) -> impl Iterator<Item = usize> {
        self.fields()
            .filter_map(move |(key, pos)| (key == wanted).then_some(pos))
    }

    pub(super) fn integer(self, field: u32) -> u64 {
        let place = self.places(varint_key(field)).last();
        place
            .and_then(|mut pos| wire::varint(self.bytes, &mut pos).ok())
            .unwrap_or(0)
    }

    pub(super) fn sint32(self, field: u32) -> i32 {
        unzigzag(self.integer(field)) as i32
    }

    pub(super) fn double(self, field: u32) -> f64 {
        let place = self.places(fixed64_key(field)).last();
        place
            .and_then(|mut pos| wire::fixed64(self.bytes, &mut pos).ok())
            .map_or(0.0, f64::from_bits)
    }

    pub(super) fn text(self, field: u32) -> Result<&'a str, DecodeError> {
        let Some(mut pos) = self.places(len_key(field)).last() else {
            return Ok("");
        };
        let end = end_of_field(self.bytes, &mut pos)?;
        std::str::from_utf8(&self.bytes[pos..end]).map_err(|_| malformed(pos, "a text is not UTF-8"))
    }

    pub(super) fn messages(self, field: u32) -> impl Iterator<Item = Result<Message<'a>, DecodeError>> {
        self.places(len_key(field))
            .map(move |mut pos| Message::delimited(self.bytes, &mut pos))
    }

    pub(super) fn message(self, field: u32) -> Result<Option<Message<'a>>, DecodeError> {
        self.messages(field).last().transpose()
    }

    pub(super) fn sint64s(self, field: u32) -> Result<Vec<i64>, DecodeError> {
        self.numbers(field, varint_key(0), |bytes, pos| {
            wire::varint(bytes, pos).map(unzigzag)
        })
    }

    pub(super) fn doubles(self, field: u32) -> Result<Vec<f64>, DecodeError> {
        self.numbers(field, fixed64_key(0), |bytes, pos| {
            wire::fixed64(bytes, pos).map(f64::from_bits)
        })
    }

    fn numbers<T>(
        self,
        field: u32,
        wire_type: u32,
        read: impl Fn(&[u8], &mut usize) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let mut numbers = Vec::new();
        for (key, mut pos) in self.fields().filter(|(key, _)| key >> 3 == field) {
            wire::repeated(self.bytes, &mut pos, key, wire_type, |bytes, pos| {
                read(bytes, pos).map(|number| numbers.push(number))
            })?;
        }
        Ok(numbers)
    }
}

fn unzigzag(coded: u64) -> i64 {
    (coded >> 1).cast_signed() ^ -(coded & 1).cast_signed()
}
