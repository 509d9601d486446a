//! Raw label bytes, which are labels in the encoding of remote write 1.0. A batch holds the labels of every protocol in
//! this form.

use std::ops::Range;

use crate::DecodeError;
use crate::wire::{self, end_of_field, len_key, malformed, put_varint, varint_len};

/// The key of the field `TimeSeries.labels`. In raw label bytes, each label is one such field.
pub(crate) const LABELS: u32 = len_key(1);
pub(crate) const LABEL_NAME: u32 = len_key(1);
pub(crate) const LABEL_VALUE: u32 = len_key(2);

/// Returns the encoded size of a length-delimited field with `len` bytes of content, including its key and length.
#[inline(always)]
pub(crate) fn field_len(len: usize) -> usize {
    1 + varint_len(len as u64) + len
}

/// Appends a label field of remote write 1.0. The label's value is the concatenation of the pieces in `value`. Returns
/// the offset in `out` at which the label's name ends.
#[inline(always)]
pub fn put_label(out: &mut Vec<u8>, name: &[u8], value: &[&[u8]]) -> usize {
    let value_len: usize = value.iter().map(|piece| piece.len()).sum();
    let mut head = |key: u32, len: usize| put_head(out, key, len);
    head(LABELS, field_len(name.len()) + field_len(value_len));
    head(LABEL_NAME, name.len());
    out.extend_from_slice(name);
    let name_end = out.len();
    put_head(out, LABEL_VALUE, value_len);
    value.iter().for_each(|piece| out.extend_from_slice(piece));
    name_end
}

#[inline(always)]
fn put_head(out: &mut Vec<u8>, key: u32, len: usize) {
    if len < 0x80 {
        return out.extend_from_slice(&[key as u8, len as u8]);
    }
    out.push(key as u8);
    put_varint(out, len as u64);
}

/// Skips the label fields that are in the plain form, and returns the offset of the first field that isn't. In the
/// plain form, which every known sender writes, a label has a name, a value and nothing else, and takes less than 128
/// bytes.
///
/// Skipping labels is most of the work of decoding. So this function reads the four bytes in front of a name with one
/// load, and advances to the next label by just adding the length.
#[inline(always)]
pub(crate) fn end_of_plain_labels(msg: &[u8], mut pos: usize) -> usize {
    while let Some(span) = plain_label(msg, pos) {
        pos = span.value.end;
    }
    pos
}

/// The label field at `pos`, if it has the plain form.
#[inline(always)]
fn plain_label(msg: &[u8], pos: usize) -> Option<LabelSpan> {
    const KEYS: u32 = u32::from_le_bytes([LABELS as u8, 0, LABEL_NAME as u8, 0]);
    const KEYS_AND_HIGH_BITS: u32 = u32::from_le_bytes([0xff, 0x80, 0xff, 0x80]);
    let head = u32::from_le_bytes(*msg.get(pos..)?.first_chunk()?);
    if head & KEYS_AND_HIGH_BITS != KEYS {
        return None;
    }
    let label_end = pos + 2 + (head >> 8 & 0x7f) as usize;
    let name = pos + 4..pos + 4 + (head >> 24) as usize;
    let value_head = u16::from_le_bytes(*msg.get(name.end..)?.first_chunk()?);
    let value_len = usize::from(value_head >> 8);
    let value = name.end + 2..label_end;
    let plain = u32::from(value_head & 0x80ff) == LABEL_VALUE
        && name.end + 2 + value_len == label_end
        && label_end <= msg.len();
    plain.then_some(LabelSpan { name, value })
}

/// The positions of a label's name and value. A range is empty if the sender left that field out.
pub(crate) struct LabelSpan {
    pub(crate) name: Range<usize>,
    pub(crate) value: Range<usize>,
}

/// Reads a `Label` that starts at `pos` and extends to the end of `msg`.
pub(crate) fn read_label(msg: &[u8], mut pos: usize) -> Result<LabelSpan, DecodeError> {
    let mut span = LabelSpan {
        name: 0..0,
        value: 0..0,
    };
    while pos < msg.len() {
        match wire::key(msg, &mut pos)? {
            // If a field occurs more than once, the last one wins, as proto3 specifies.
            LABEL_NAME => {
                let end = end_of_field(msg, &mut pos)?;
                span.name = pos..end;
                pos = end;
            }
            LABEL_VALUE => {
                let end = end_of_field(msg, &mut pos)?;
                span.value = pos..end;
                pos = end;
            }
            key => wire::skip_unknown(msg, &mut pos, key, &[LABEL_NAME, LABEL_VALUE])?,
        }
    }
    Ok(span)
}

/// Calls `each` for every label in raw label bytes, and stops at the first error.
///
/// # Errors
/// [`DecodeError::Protobuf`] if `raw_labels` is not a sequence of label fields, or the error that `each` returns.
pub(crate) fn for_each_label<E: From<DecodeError>>(
    raw_labels: &[u8],
    mut each: impl FnMut(LabelSpan) -> Result<(), E>,
) -> Result<(), E> {
    let mut pos = 0;
    while pos < raw_labels.len() {
        if let Some(span) = plain_label(raw_labels, pos) {
            pos = span.value.end;
            each(span)?;
            continue;
        }
        let start = pos;
        if wire::key(raw_labels, &mut pos)? != LABELS {
            return Err(malformed(start, "not a label field").into());
        }
        let end = end_of_field(raw_labels, &mut pos)?;
        each(read_label(&raw_labels[..end], pos)?)?;
        pos = end;
    }
    Ok(())
}
