//! A label set that is being built. It has the same encoding as in a batch, so each series that shares it can copy it
//! in one piece.

use std::ops::Range;

use crate::raw_labels::put_label;

/// The maximum number of labels of a series. A series with more labels is refused, even if the tenant's limit is
/// higher.
pub(super) const MAX_LABELS: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct LabelSet {
    bytes: Vec<u8>,
    /// The ranges of each label's name and value in `bytes`.
    spans: Vec<(Range<usize>, Range<usize>)>,
}

impl LabelSet {
    /// Adds a label, unless its name or value is empty. The set stops growing at [`MAX_LABELS`] + 1 labels, which is
    /// enough to detect that there are too many.
    #[inline]
    pub(super) fn push(&mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        let name = name.as_ref();
        let value = value.as_ref();
        if name.is_empty() || value.is_empty() || self.spans.len() > MAX_LABELS {
            return;
        }
        let name_end = put_label(&mut self.bytes, name, &[value]);
        let end = self.bytes.len();
        self.spans
            .push((name_end - name.len()..name_end, end - value.len()..end));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.spans
            .iter()
            .map(|(name, value)| (&self.bytes[name.clone()], &self.bytes[value.clone()]))
    }

    #[inline]
    pub(super) fn has(&self, name: &[u8]) -> bool {
        self.spans
            .iter()
            .any(|(span, _)| span.len() == name.len() && self.bytes[span.clone()] == *name)
    }

    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn clear(&mut self) {
        self.truncate(0);
    }

    /// Keeps only the first `len` labels.
    pub(super) fn truncate(&mut self, len: usize) {
        self.spans.truncate(len);
        self.bytes
            .truncate(self.spans.last().map_or(0, |(_, value)| value.end));
    }

    pub(super) fn copy_from(&mut self, other: &LabelSet) {
        self.bytes.clone_from(&other.bytes);
        self.spans.clone_from(&other.spans);
    }
}

/// Appends `name`, replacing with `_` each character that is neither an ASCII letter or digit nor in `kept`.
#[inline]
pub(super) fn put_escaped(out: &mut Vec<u8>, name: &[u8], kept: &[u8]) {
    let escape = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || kept.contains(byte) {
            *byte
        } else {
            b'_'
        }
    };
    if name.is_ascii() {
        out.extend(name.iter().map(escape))
    } else {
        // Keep only the first byte of each character, so that it becomes a single `_`.
        out.extend(name.iter().filter(|byte| **byte & 0xc0 != 0x80).map(escape))
    }
}
