//! A protobuf message that is read in place, field by field.

use crate::DecodeError;
use crate::wire::{self, end_of_field, malformed};

/// The unread part of a message. Copy it to read the same fields again.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Message<'a> {
    /// The request up to the end of the message, so that errors have offsets into the request.
    request: &'a [u8],
    at: usize,
}

/// The value of a field, by its wire type.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Field<'a> {
    Varint(u64),
    Fixed(u64),
    Fixed32(u32),
    Bytes(Message<'a>),
    Other,
}

impl<'a> Message<'a> {
    pub(crate) fn new(request: &'a [u8]) -> Message<'a> {
        Message { request, at: 0 }
    }

    #[inline(always)]
    fn delimited(request: &'a [u8], at: &mut usize) -> Result<Message<'a>, DecodeError> {
        let end = end_of_field(request, at)?;
        Ok(Message {
            request: &request[..end],
            at: std::mem::replace(at, end),
        })
    }

    /// Returns the unread bytes. For a field that is a string or bytes, they are its content.
    #[inline]
    pub(crate) fn bytes(self) -> &'a [u8] {
        &self.request[self.at..]
    }

    /// Reads the next field, and returns its number and value.
    #[inline(always)]
    pub(crate) fn field(&mut self) -> Result<Option<(u32, Field<'a>)>, DecodeError> {
        let request = self.request;
        let at = &mut self.at;
        if *at >= request.len() {
            return Ok(None);
        }
        let key = wire::key(request, at)?;
        let value = match key & 7 {
            0 => Field::Varint(wire::varint(request, at)?),
            1 => Field::Fixed(wire::fixed64(request, at)?),
            2 => Field::Bytes(Message::delimited(request, at)?),
            5 => Field::Fixed32(wire::fixed32(request, at)?),
            _ => wire::skip_unknown(request, at, key, &[]).map(|()| Field::Other)?,
        };
        Ok(Some((key >> 3, value)))
    }

    /// Advances to the next length-delimited field with the number `wanted`, and returns its content.
    #[inline(always)]
    pub(crate) fn next_of(&mut self, wanted: u32) -> Result<Option<Message<'a>>, DecodeError> {
        while let Some(field) = self.field()? {
            if let (number, Field::Bytes(message)) = field
                && number == wanted
            {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Returns the contents of the length-delimited fields 1 to `N`, which are messages or texts. A missing field is
    /// empty.
    #[inline(always)]
    pub(crate) fn parts<const N: usize>(mut self) -> Result<[Message<'a>; N], DecodeError> {
        let mut parts = [Message::default(); N];
        while let Some((number, field)) = self.field()? {
            if let (Some(part), Field::Bytes(message)) = (parts.get_mut(number as usize - 1), field) {
                *part = message;
            }
        }
        Ok(parts)
    }

    /// Returns the raw bits of the varint and 64-bit fields 1 to `N`.
    #[inline(always)]
    pub(crate) fn numbers<const N: usize>(mut self) -> Result<[Option<u64>; N], DecodeError> {
        let mut numbers = [None; N];
        while let Some((number, field)) = self.field()? {
            if let (Some(wanted_bits), Field::Varint(bits) | Field::Fixed(bits)) =
                (numbers.get_mut(number as usize - 1), field)
            {
                *wanted_bits = Some(bits);
            }
        }
        Ok(numbers)
    }

    /// Returns the values of the repeated numeric field `wanted`, which may be packed or not. `read` reads one packed
    /// value. Returns `None` if there are more than `max` values.
    pub(crate) fn repeated(
        mut self,
        wanted: u32,
        read: fn(&[u8], &mut usize) -> Result<u64, DecodeError>,
        max: usize,
    ) -> Result<Option<Vec<u64>>, DecodeError> {
        let mut numbers = Vec::new();
        while let Some((number, field)) = self.field()? {
            match field {
                Field::Varint(bits) | Field::Fixed(bits) if number == wanted => numbers.push(bits),
                Field::Bytes(Message { request, mut at }) if number == wanted => {
                    while at < request.len() && numbers.len() <= max {
                        numbers.push(read(request, &mut at)?);
                    }
                }
                _ => {}
            }
            if numbers.len() > max {
                return Ok(None);
            }
        }
        Ok(Some(numbers))
    }
}

/// The fields of a message, indexed by field number. Only fields whose number is below `N` are kept. For a repeated
/// field, the last value is kept.
pub(crate) struct Fields<'a, const N: usize> {
    pub(crate) message: Message<'a>,
    parts: [Message<'a>; N],
    numbers: [u64; N],
    counts: [usize; N],
}

impl<'a, const N: usize> Fields<'a, N> {
    #[inline(always)]
    pub(crate) fn of(message: Message<'a>) -> Result<Self, DecodeError> {
        let mut fields = Fields {
            message,
            parts: [Message::default(); N],
            numbers: [0; N],
            counts: [0; N],
        };
        let mut rest = message;
        while let Some((number, field)) = rest.field()? {
            let at = number as usize;
            match field {
                _ if at >= N => {}
                Field::Bytes(part) => {
                    fields.parts[at] = part;
                    fields.counts[at] += 1;
                }
                Field::Varint(bits) | Field::Fixed(bits) => fields.numbers[at] = bits,
                Field::Fixed32(bits) => fields.numbers[at] = bits.into(),
                Field::Other => {}
            }
        }
        Ok(fields)
    }

    /// Returns the message or text in `field`, which is empty if the field is missing.
    #[inline(always)]
    pub(crate) fn part(&self, field: u32) -> Message<'a> {
        self.parts[field as usize]
    }

    #[inline(always)]
    pub(crate) fn bytes(&self, field: u32) -> &'a [u8] {
        self.part(field).bytes()
    }

    /// Returns the raw bits of the number in `field`, or 0 if the field is missing.
    #[inline(always)]
    pub(crate) fn number(&self, field: u32) -> u64 {
        self.numbers[field as usize]
    }

    /// Returns how often `field` occurs as a message or a text.
    #[inline(always)]
    pub(crate) fn count(&self, field: u32) -> usize {
        self.counts[field as usize]
    }
}

/// A message whose framing has been validated, so that its fields can be looked up by number. A field with an
/// unexpected wire type counts as absent.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Checked<'a>(Message<'a>);

impl<'a> Checked<'a> {
    /// Reads the length-prefixed message at `pos`, and moves `pos` to its end.
    pub(crate) fn delimited(bytes: &'a [u8], pos: &mut usize) -> Result<Self, DecodeError> {
        Checked::new(Message::delimited(bytes, pos)?)
    }

    fn new(message: Message<'a>) -> Result<Self, DecodeError> {
        let mut rest = message;
        while rest.field()?.is_some() {}
        Ok(Checked(message))
    }

    pub(crate) fn wrong(self, what: &'static str) -> DecodeError {
        malformed(self.0.at, what)
    }

    fn values(mut self, wanted: u32) -> impl Iterator<Item = Field<'a>> {
        std::iter::from_fn(move || self.0.field().ok()?)
            .filter_map(move |(number, field)| (number == wanted).then_some(field))
    }

    fn parts(mut self, field: u32) -> impl Iterator<Item = Message<'a>> {
        std::iter::from_fn(move || self.0.next_of(field).ok()?)
    }

    pub(crate) fn integer(self, field: u32) -> u64 {
        self.values(field).fold(0, |last, value| match value {
            Field::Varint(number) => number,
            _ => last,
        })
    }

    pub(crate) fn sint32(self, field: u32) -> i32 {
        unzigzag(self.integer(field)) as i32
    }

    pub(crate) fn double(self, field: u32) -> f64 {
        self.values(field).fold(0.0, |last, value| match value {
            Field::Fixed(bits) => f64::from_bits(bits),
            _ => last,
        })
    }

    pub(crate) fn text(self, field: u32) -> Result<&'a str, DecodeError> {
        let text = self.parts(field).last().unwrap_or_default();
        std::str::from_utf8(text.bytes()).map_err(|_| malformed(text.at, "a text is not UTF-8"))
    }

    pub(crate) fn messages(self, field: u32) -> impl Iterator<Item = Result<Self, DecodeError>> {
        self.parts(field).map(Checked::new)
    }

    pub(crate) fn message(self, field: u32) -> Result<Option<Self>, DecodeError> {
        self.messages(field).last().transpose()
    }

    pub(crate) fn sint64s(self, field: u32) -> Result<Vec<i64>, DecodeError> {
        let numbers = self.0.repeated(field, wire::varint, usize::MAX)?;
        Ok(numbers.unwrap_or_default().into_iter().map(unzigzag).collect())
    }

    pub(crate) fn doubles(self, field: u32) -> Result<Vec<f64>, DecodeError> {
        let numbers = self.0.repeated(field, wire::fixed64, usize::MAX)?;
        Ok(numbers
            .unwrap_or_default()
            .into_iter()
            .map(f64::from_bits)
            .collect())
    }
}

fn unzigzag(coded: u64) -> i64 {
    (coded >> 1).cast_signed() ^ -(coded & 1).cast_signed()
}
