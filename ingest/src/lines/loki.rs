//! Reads Loki's `PushRequest` as protobuf.

use super::builder::{Builder, Source};
use super::label_string;
use super::time::{Time, unit_of_nanoseconds};
use crate::DecodeError;
use crate::message::{Field, Message};

const REQUEST_STREAMS: u32 = 1;
const STREAM_ENTRIES: u32 = 2;
const ENTRY_TIMESTAMP: u32 = 1;
const ENTRY_LINE: u32 = 2;
const ENTRY_METADATA: u32 = 3;

pub(super) fn decode(body: &[u8], builder: &mut Builder) -> Result<(), DecodeError> {
    let mut request = Message::new(body);
    while let Some(mut stream) = request.next_of(REQUEST_STREAMS)? {
        let [labels] = stream.parts()?;
        let labels = label_string::read(labels.bytes(), builder)?;
        let source = builder.source(labels, Vec::new())?;
        while let Some(message) = stream.next_of(STREAM_ENTRIES)? {
            entry(message, &source, builder)?;
        }
    }
    Ok(())
}

#[inline]
fn entry(mut message: Message<'_>, source: &Source, builder: &mut Builder) -> Result<(), DecodeError> {
    let mut time_ns = 0;
    let mut text = &b""[..];
    while let Some(field) = message.field()? {
        match field {
            (ENTRY_TIMESTAMP, Field::Bytes(timestamp)) => {
                let [seconds, nanos] = timestamp
                    .numbers()?
                    .map(|bits| i128::from(bits.unwrap_or(0).cast_signed()));
                time_ns = seconds * 1_000_000_000 + nanos;
            }
            (ENTRY_LINE, Field::Bytes(line)) => text = line.bytes(),
            (ENTRY_METADATA, Field::Bytes(pair)) => {
                let [name, value] = pair.parts()?;
                builder.field(name.bytes(), value.bytes())?;
            }
            // Refuse a wrong wire type. This detects a remote write request that was sent here by mistake, because its
            // samples have numbers in these fields.
            (ENTRY_TIMESTAMP | ENTRY_LINE | ENTRY_METADATA, _) => {
                let what = "the body is not Loki's PushRequest: an entry has a field of another type";
                return Err(DecodeError::Unreadable(what.into()));
            }
            _ => {}
        }
    }
    let time = Time::of_ns(time_ns * unit_of_nanoseconds(time_ns));
    builder.add(source, time, builder.text(text, text.len()), 0)
}
