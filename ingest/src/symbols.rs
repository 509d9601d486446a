//! The symbol table of a remote write 2.0 request, and the labels that refer to it.
//!
//! Labels are pairs of references: name, value, name, value. They are expanded into the encoding of remote write 1.0.

use std::ops::Range;

use crate::canonical::push_series_text;
use crate::raw_labels::{LABEL_NAME, LABEL_VALUE, LABELS};
use crate::wire::{self, end_of_field, put_varint, repeated, varint_key, varint_len};
use crate::{DecodeError, DecodeLimits, InvalidReason};

/// The maximum number of bytes of labels that are expanded for an error message.
const SHOWN_BYTES: usize = 1_024;

/// The symbols of a request. Each symbol takes at least two bytes in the request and four bytes here, so this table's
/// memory is bounded by the size of the request.
#[derive(Debug, Default)]
pub(crate) struct Symbols {
    /// The offset in the request of each symbol's length prefix. The text follows the prefix.
    lengths_at: Vec<u32>,
}

/// The reusable buffers for decoding one request.
#[derive(Debug, Default)]
pub(crate) struct Request2 {
    pub(crate) raw: Vec<u8>,
    pub(crate) symbols: Symbols,
    /// The references to the label names and values of the current series. `exemplar_labels` has those of the current
    /// exemplar.
    pub(crate) labels: Vec<u32>,
    pub(crate) exemplar_labels: Vec<u32>,
    /// Whether metadata was added for a metric, indexed by the symbol of its name. The vector grows only when needed.
    pub(crate) described: Vec<bool>,
}

impl Request2 {
    pub(crate) fn retained_bytes(&self) -> usize {
        self.raw.capacity()
            + self.symbols.retained_bytes()
            + (self.labels.capacity() + self.exemplar_labels.capacity()) * size_of::<u32>()
            + self.described.capacity()
    }
}

/// Where a symbol is in the request.
pub(crate) struct Symbol {
    /// The range of the symbol, including its length prefix. In any protobuf message, a text field consists of its key
    /// followed by exactly these bytes.
    field: Range<usize>,
    pub(crate) text: Range<usize>,
}

/// What is wrong with one series or exemplar of an otherwise readable request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SymbolsError {
    /// There is no such symbol.
    Reference(u32),
    /// A name without a value.
    HalfLabel,
    TooManyLabels,
    NoSamples,
}

impl SymbolsError {
    pub(crate) fn reason(self) -> InvalidReason {
        match self {
            SymbolsError::Reference(_) | SymbolsError::HalfLabel => InvalidReason::BadSymbolReference,
            SymbolsError::TooManyLabels => InvalidReason::TooManyLabels,
            SymbolsError::NoSamples => InvalidReason::NoSamples,
        }
    }
}

/// An error that refuses either one series or exemplar, or the whole request.
pub(crate) enum ErrorScope {
    One(SymbolsError),
    Request(DecodeError),
}

impl From<SymbolsError> for ErrorScope {
    fn from(error: SymbolsError) -> Self {
        ErrorScope::One(error)
    }
}

impl From<DecodeError> for ErrorScope {
    fn from(error: DecodeError) -> Self {
        ErrorScope::Request(error)
    }
}

impl Symbols {
    pub(crate) fn clear(&mut self) {
        self.lengths_at.clear();
    }

    /// Adds the symbol whose length prefix is at `length_at`.
    pub(crate) fn push(&mut self, length_at: usize) {
        // 32 bits are enough: see `MAX_REQUEST_BYTES`.
        self.lengths_at.push(length_at as u32);
    }

    pub(crate) fn len(&self) -> usize {
        self.lengths_at.len()
    }

    pub(crate) fn retained_bytes(&self) -> usize {
        self.lengths_at.capacity() * size_of::<u32>()
    }

    #[inline]
    pub(crate) fn get(&self, raw: &[u8], reference: u32) -> Result<Symbol, ErrorScope> {
        let Some(length_at) = self.lengths_at.get(reference as usize) else {
            return Err(SymbolsError::Reference(reference).into());
        };
        let start = *length_at as usize;
        let mut pos = start;
        let end = end_of_field(raw, &mut pos)?;
        Ok(Symbol {
            field: start..end,
            text: pos..end,
        })
    }

    /// Expands label references, and appends the labels to `bytes` in the encoding of remote write 1.0. Returns their
    /// range in `bytes`. Everything that is appended counts towards the request's size limit, because a one-byte
    /// reference can refer to a symbol of a megabyte.
    pub(crate) fn write_labels(
        &self,
        raw: &[u8],
        references: &[u32],
        limits: &DecodeLimits,
        bytes: &mut Vec<u8>,
    ) -> Result<Range<usize>, ErrorScope> {
        if references.len() > max_references(limits) {
            return Err(SymbolsError::TooManyLabels.into());
        }
        let (labels, half) = references.as_chunks::<2>();
        if !half.is_empty() {
            return Err(SymbolsError::HalfLabel.into());
        }
        let start = bytes.len();
        for [name, value] in labels {
            let name = self.get(raw, *name)?.field;
            let value = self.get(raw, *value)?.field;
            let label = 2 + name.len() + value.len();
            let field = 1 + varint_len(label as u64) + label;
            check_room(bytes, field, limits)?;
            bytes.reserve(field);
            bytes.push(LABELS as u8);
            put_varint(bytes, label as u64);
            bytes.push(LABEL_NAME as u8);
            bytes.extend_from_slice(&raw[name]);
            bytes.push(LABEL_VALUE as u8);
            bytes.extend_from_slice(&raw[value]);
        }
        Ok(start..bytes.len())
    }

    /// Returns a human-readable description of what is wrong with the series that has these labels, or with one of its
    /// exemplars.
    #[cold]
    pub(crate) fn explain(
        &self,
        error: SymbolsError,
        raw: &[u8],
        references: &[u32],
        limits: &DecodeLimits,
    ) -> String {
        let mut detail = match error {
            SymbolsError::Reference(reference) => {
                format!("a reference to symbol {reference}, of {} from 0 on,", self.len())
            }
            SymbolsError::HalfLabel => {
                "a label with a reference to its name and none to its value".to_owned()
            }
            SymbolsError::TooManyLabels => format!("more than {} labels", limits.max_labels_per_series),
            SymbolsError::NoSamples => "neither samples nor histograms".to_owned(),
        };
        // Show the labels that precede the invalid one.
        let mut shown = Vec::new();
        let limits = DecodeLimits {
            max_decompressed_bytes: SHOWN_BYTES,
            ..DecodeLimits::DEFAULT
        };
        for label in references.as_chunks::<2>().0 {
            if self.write_labels(raw, label, &limits, &mut shown).is_err() {
                break;
            }
        }
        detail.push_str(" in series ");
        push_series_text(&shown, &mut detail);
        detail
    }
}

/// Refuses the request if `more` bytes of text would exceed its size limit.
#[inline]
pub(crate) fn check_room(bytes: &[u8], more: usize, limits: &DecodeLimits) -> Result<(), DecodeError> {
    let total = bytes.len() + more;
    let max = limits.request_bytes();
    if total > max {
        Err(DecodeError::too_large("max_decompressed_bytes", total, max))
    } else {
        Ok(())
    }
}

fn max_references(limits: &DecodeLimits) -> usize {
    limits.max_labels_per_series.saturating_mul(2)
}

/// Reads a repeated `uint32` field of label references into `out`. `out` stops growing at one reference more than the
/// limit, which is enough for the caller to detect that there are too many.
#[inline]
pub(crate) fn read_references(
    msg: &[u8],
    pos: &mut usize,
    key: u32,
    limits: &DecodeLimits,
    out: &mut Vec<u32>,
) -> Result<(), DecodeError> {
    let max = max_references(limits);
    repeated(msg, pos, key, varint_key(0), |msg, pos| {
        let reference = wire::varint(msg, pos)? as u32;
        if out.len() <= max {
            out.push(reference);
        }
        Ok(())
    })
}
