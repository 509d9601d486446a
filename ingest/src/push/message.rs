//! A protobuf message that is read field by field, where it lies.

use crate::DecodeError;
use crate::wire::{self, end_of_field};

/// What is left to read of a message. A copy reads it again.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Message<'a> {
    /// The request up to the end of the message, so that errors have offsets into the request.
    request: &'a [u8],
    at: usize,
}

/// The value of a field, by its wire type.
#[derive(Debug, Clone, Copy)]
pub(super) enum Field<'a> {
    Varint(u64),
    Fixed(u64),
    Bytes(Message<'a>),
    Other,
}

impl<'a> Message<'a> {
    pub(super) fn new(request: &'a [u8]) -> Message<'a> {
        Message { request, at: 0 }
    }

    /// Its bytes, for a field that is a text.
    #[inline]
    pub(super) fn bytes(self) -> &'a [u8] {
        &self.request[self.at..]
    }

    /// Number and value of the next field.
    #[inline(always)]
    pub(super) fn field(&mut self) -> Result<Option<(u32, Field<'a>)>, DecodeError> {
        let (request, at) = (self.request, &mut self.at);
        if *at >= request.len() {
            return Ok(None);
        }
        let key = wire::key(request, at)?;
        let value = match key & 7 {
            0 => Field::Varint(wire::varint(request, at)?),
            1 => Field::Fixed(wire::fixed64(request, at)?),
            2 => {
                let end = end_of_field(request, at)?;
                Field::Bytes(Message {
                    request: &request[..end],
                    at: std::mem::replace(at, end),
                })
            }
            _ => wire::skip_unknown(request, at, key, &[]).map(|()| Field::Other)?,
        };
        Ok(Some((key >> 3, value)))
    }

    /// The next message or text in the field `wanted`.
    #[inline(always)]
    pub(super) fn next_of(&mut self, wanted: u32) -> Result<Option<Message<'a>>, DecodeError> {
        while let Some(field) = self.field()? {
            if let (number, Field::Bytes(message)) = field
                && number == wanted
            {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// The messages or texts in the fields 1 to `N`; missing ones are empty.
    #[inline(always)]
    pub(super) fn parts<const N: usize>(mut self) -> Result<[Message<'a>; N], DecodeError> {
        let mut parts = [Message::default(); N];
        while let Some((number, field)) = self.field()? {
            if let (Some(part), Field::Bytes(message)) = (parts.get_mut(number as usize - 1), field) {
                *part = message;
            }
        }
        Ok(parts)
    }

    /// The bits of the numbers in the fields 1 to `N`.
    #[inline(always)]
    pub(super) fn numbers<const N: usize>(mut self) -> Result<[Option<u64>; N], DecodeError> {
        let mut numbers = [None; N];
        while let Some((number, field)) = self.field()? {
            if let (Some(slot), Field::Varint(bits) | Field::Fixed(bits)) =
                (numbers.get_mut(number as usize - 1), field)
            {
                *slot = Some(bits);
            }
        }
        Ok(numbers)
    }

    /// The numbers of the repeated field `wanted`, packed or not. `None` if there are more than `most`.
    pub(super) fn repeated(
        mut self,
        wanted: u32,
        read: fn(&[u8], &mut usize) -> Result<u64, DecodeError>,
        most: usize,
    ) -> Result<Option<Vec<u64>>, DecodeError> {
        let mut numbers = Vec::new();
        while let Some((number, field)) = self.field()? {
            match field {
                Field::Varint(bits) | Field::Fixed(bits) if number == wanted => numbers.push(bits),
                Field::Bytes(Message { request, mut at }) if number == wanted => {
                    while at < request.len() && numbers.len() <= most {
                        numbers.push(read(request, &mut at)?);
                    }
                }
                _ => {}
            }
            if numbers.len() > most {
                return Ok(None);
            }
        }
        Ok(Some(numbers))
    }
}
