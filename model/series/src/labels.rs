//! Label sets, stored as canonical bytes. A label set identifies a series within a tenant.
//!
//! The canonical bytes have `varint(name length) name varint(value length) value` for each label, in ascending order of
//! the names' bytes. Labels with empty values are left out, each name occurs once, and names and values are UTF-8. Two
//! sets are equal if and only if their canonical bytes are equal.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::varint::{Reader, put_bytes};

/// The maximum size of a label set's canonical bytes.
pub const MAX_LABELS_BYTES: usize = 1 << 20;

/// Why pairs or bytes are not a label set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// A label has no name.
    #[error("a label has an empty name; every label needs one")]
    EmptyName,
    /// A label name occurs twice.
    #[error("label {0:?} occurs twice; a name may occur once in a series")]
    DuplicateName(String),
    /// Canonical bytes end within a label, or hold an overlong length.
    #[error("canonical label bytes are cut or malformed at byte {0}")]
    Malformed(usize),
    /// Canonical bytes are not in ascending order of names.
    #[error("canonical label bytes are not sorted by name at byte {0}")]
    Unsorted(usize),
    /// Canonical bytes hold a label with an empty value.
    #[error("canonical label bytes hold an empty value at byte {0}")]
    EmptyValue(usize),
    /// A name or value is not UTF-8.
    #[error("canonical label bytes hold invalid UTF-8 at byte {0}")]
    InvalidUtf8(usize),
    /// The set is larger than [`MAX_LABELS_BYTES`].
    #[error("the label set takes {0} bytes, more than {MAX_LABELS_BYTES}")]
    TooLarge(usize),
}

/// An immutable label set; a clone shares the bytes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Labels(Arc<[u8]>);

impl Labels {
    /// The set without labels.
    pub fn empty() -> Self {
        Self(Arc::from(&[][..]))
    }

    /// Builds a set from pairs in any order. Pairs with an empty value are dropped.
    pub fn from_pairs<I, N, V>(pairs: I) -> Result<Self, LabelError>
    where
        I: IntoIterator<Item = (N, V)>,
        N: AsRef<str>,
        V: AsRef<str>,
    {
        let mut pairs: Vec<(N, V)> = pairs.into_iter().collect();
        pairs.sort_by(|a, b| a.0.as_ref().cmp(b.0.as_ref()));
        for two in pairs.windows(2) {
            if two[0].0.as_ref() == two[1].0.as_ref() {
                return Err(LabelError::DuplicateName(two[0].0.as_ref().to_owned()));
            }
        }
        let mut bytes = Vec::new();
        for (name, value) in &pairs {
            let name = name.as_ref();
            let value = value.as_ref();
            if name.is_empty() {
                return Err(LabelError::EmptyName);
            }
            if !value.is_empty() {
                put_bytes(&mut bytes, name.as_bytes());
                put_bytes(&mut bytes, value.as_bytes());
            }
        }
        if bytes.len() > MAX_LABELS_BYTES {
            return Err(LabelError::TooLarge(bytes.len()));
        }
        Ok(Self(Arc::from(bytes)))
    }

    /// Creates a set from canonical bytes, after checking that they are valid.
    pub fn from_canonical(bytes: &[u8]) -> Result<Self, LabelError> {
        check_canonical(bytes)?;
        Ok(Self(Arc::from(bytes)))
    }

    /// Creates a set by concatenating the canonical bytes of single labels. The labels must be sorted by name, which
    /// isn't checked.
    pub fn from_pieces<'p>(pieces: impl Iterator<Item = &'p [u8]>) -> Self {
        let mut bytes: SmallVec<u8, 512> = SmallVec::new();
        for piece in pieces {
            bytes.extend_from_slice_copy(piece);
        }
        Self(Arc::from(&bytes[..]))
    }

    /// Returns the set of the labels whose names `keep` accepts. `keep` gets each name as UTF-8 bytes.
    pub fn filter(&self, keep: impl Fn(&[u8]) -> bool) -> Self {
        if canonical_pairs(&self.0).all(|pair| keep(pair.name)) {
            return self.clone();
        }
        let kept = canonical_pairs(&self.0).filter(|pair| keep(pair.name));
        Self::from_pieces(kept.map(|pair| pair.bytes))
    }

    /// The canonical bytes.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The labels in ascending order of their names.
    pub fn iter(&self) -> LabelIter<'_> {
        LabelIter {
            reader: Reader::new(&self.0),
        }
    }

    /// The value of label `name`, `None` when the set lacks it.
    pub fn get(&self, name: &str) -> Option<&str> {
        let pair = canonical_pairs(&self.0).find(|pair| pair.name == name.as_bytes())?;
        std::str::from_utf8(pair.value).ok()
    }

    /// Whether the set has no label.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of labels.
    pub fn len(&self) -> usize {
        self.iter().count()
    }
}

/// A label within canonical bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LabelPair<'a> {
    /// The canonical bytes of the whole label: its name and its value, each preceded by its length.
    pub bytes: &'a [u8],
    /// The label's name.
    pub name: &'a [u8],
    /// The label's value.
    pub value: &'a [u8],
}

/// Iterates over the labels in `bytes`, which must have passed [`check_canonical`].
#[inline]
pub fn canonical_pairs(bytes: &[u8]) -> impl Iterator<Item = LabelPair<'_>> {
    CanonicalPairs(bytes)
}

/// Iterates over the labels in the remaining canonical bytes. This is a struct because a closure would cost a call for
/// each pair.
struct CanonicalPairs<'a>(&'a [u8]);

impl<'a> Iterator for CanonicalPairs<'a> {
    type Item = LabelPair<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<LabelPair<'a>> {
        let (name, after_name) = split_text(self.0)?;
        let (value, rest) = split_text(after_name)?;
        let bytes = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        Some(LabelPair { bytes, name, value })
    }
}

/// Splits off the name or value at the start of `bytes`, and returns it with the remaining bytes. Nearly all lengths
/// take one byte. That case has a fast path, because the compiler doesn't inline [`Reader::varint`] into the comparison
/// of label sets.
#[inline(always)]
fn split_text(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    if let [length @ 0..0x80, rest @ ..] = bytes {
        return rest.split_at_checked(usize::from(*length));
    }
    let mut reader = Reader::new(bytes);
    let text = reader.bytes()?;
    Some((text, &bytes[reader.position()..]))
}

/// Checks that `bytes` are a canonical label set.
pub fn check_canonical(bytes: &[u8]) -> Result<(), LabelError> {
    if bytes.len() > MAX_LABELS_BYTES {
        return Err(LabelError::TooLarge(bytes.len()));
    }
    // Labels are nearly always ASCII, which is much faster to check than UTF-8.
    let ascii = bytes.is_ascii();
    let mut reader = Reader::new(bytes);
    let mut previous: Option<&[u8]> = None;
    while !reader.is_empty() {
        let at = reader.position();
        let name = reader.bytes().ok_or(LabelError::Malformed(at))?;
        let value = reader.bytes().ok_or(LabelError::Malformed(at))?;
        if name.is_empty() {
            return Err(LabelError::EmptyName);
        }
        if value.is_empty() {
            return Err(LabelError::EmptyValue(at));
        }
        if !ascii && (std::str::from_utf8(name).is_err() || std::str::from_utf8(value).is_err()) {
            return Err(LabelError::InvalidUtf8(at));
        }
        match previous.map(|p| p[0].cmp(&name[0]).then_with(|| p.cmp(name))) {
            Some(Ordering::Equal) => {
                return Err(LabelError::DuplicateName(
                    String::from_utf8_lossy(name).into_owned(),
                ));
            }
            Some(Ordering::Greater) => return Err(LabelError::Unsorted(at)),
            _ => {}
        }
        previous = Some(name);
    }
    Ok(())
}

/// Iterates over a label set; see [`Labels::iter`].
#[derive(Clone, Debug)]
pub struct LabelIter<'a> {
    reader: Reader<'a>,
}

impl<'a> Iterator for LabelIter<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        // The bytes were checked when the set was made, so `None` only means the end.
        let name = self.reader.bytes()?;
        let value = self.reader.bytes()?;
        Some((std::str::from_utf8(name).ok()?, std::str::from_utf8(value).ok()?))
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = (&'a str, &'a str);
    type IntoIter = LabelIter<'a>;

    fn into_iter(self) -> LabelIter<'a> {
        self.iter()
    }
}

impl Ord for Labels {
    /// Orders sets like Prometheus's `labels.Compare`: label by label, first by name and then by value. A set that is a
    /// prefix of another comes first.
    fn cmp(&self, other: &Self) -> Ordering {
        // Sets that are compared usually have a common prefix. The labels that lie within it are skipped.
        let words = self.0.as_chunks::<8>().0.iter().zip(other.0.as_chunks::<8>().0);
        let equal = 8 * words.take_while(|(own, other)| own == other).count();
        let from: usize = canonical_pairs(&self.0[..equal])
            .map(|pair| pair.bytes.len())
            .sum();
        // Comparing bytes is enough, because UTF-8 texts sort in the order of their bytes.
        let mut others = canonical_pairs(&other.0[from..]);
        for pair in canonical_pairs(&self.0[from..]) {
            let Some(other) = others.next() else {
                return Ordering::Greater;
            };
            if pair.bytes != other.bytes {
                let values = || pair.value.cmp(other.value);
                return pair.name.cmp(other.name).then_with(values);
            }
        }
        match others.next() {
            Some(_) => Ordering::Less,
            None => Ordering::Equal,
        }
    }
}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Default for Labels {
    fn default() -> Self {
        Self::empty()
    }
}

impl fmt::Display for Labels {
    /// Writes `{name="value", …}`, with quotes, backslashes and control characters in values escaped.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (index, (name, value)) in self.iter().enumerate() {
            if index > 0 {
                f.write_str(", ")?;
            }
            write!(f, "{name}={value:?}")?;
        }
        f.write_str("}")
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Edits a copy of a label set.
#[derive(Clone, Debug, Default)]
pub struct LabelsBuilder {
    /// The labels, sorted by name. None has an empty value.
    pairs: Vec<(String, String)>,
}

impl LabelsBuilder {
    /// Starts from no labels.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a label. An empty value deletes the label, and an empty name is ignored.
    pub fn set(&mut self, name: &str, value: &str) -> &mut Self {
        if value.is_empty() || name.is_empty() {
            return self.del(name);
        }
        match self.position(name) {
            Ok(at) => self.pairs[at].1 = value.to_owned(),
            Err(at) => self.pairs.insert(at, (name.to_owned(), value.to_owned())),
        }
        self
    }

    /// Deletes a label if it is there.
    pub fn del(&mut self, name: &str) -> &mut Self {
        if let Ok(at) = self.position(name) {
            self.pairs.remove(at);
        }
        self
    }

    /// Keeps only the labels with these names.
    pub fn keep<S: AsRef<str>>(&mut self, names: &[S]) -> &mut Self {
        self.pairs
            .retain(|(name, _)| names.iter().any(|n| n.as_ref() == name));
        self
    }

    /// The current value of a label.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.position(name).ok().map(|at| self.pairs[at].1.as_str())
    }

    /// The edited set.
    pub fn build(&self) -> Labels {
        let mut bytes = Vec::new();
        for (name, value) in &self.pairs {
            put_bytes(&mut bytes, name.as_bytes());
            put_bytes(&mut bytes, value.as_bytes());
        }
        Labels(Arc::from(bytes))
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.pairs.binary_search_by(|(n, _)| n.as_str().cmp(name))
    }
}

impl From<&Labels> for LabelsBuilder {
    fn from(labels: &Labels) -> Self {
        Self {
            pairs: labels.iter().map(|(n, v)| (n.to_owned(), v.to_owned())).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn canonical_bytes_are_fixed() {
        let labels = Labels::from_pairs([("job", "api"), ("__name__", "up"), ("empty", "")]).unwrap();
        assert_eq!(labels.as_bytes(), b"\x08__name__\x02up\x03job\x03api");
        assert_eq!(labels.get("job"), Some("api"));
        assert_eq!(labels.get("empty"), None);
        assert_eq!(labels.len(), 2);
        assert_eq!(labels.to_string(), r#"{__name__="up", job="api"}"#);
    }

    #[test]
    fn bad_sets_are_refused() {
        assert_eq!(
            Labels::from_pairs([("a", "1"), ("a", "2")]),
            Err(LabelError::DuplicateName("a".into()))
        );
        assert_eq!(Labels::from_pairs([("", "1")]), Err(LabelError::EmptyName));
        assert_eq!(
            Labels::from_canonical(b"\x01b\x01x\x01a\x01x"),
            Err(LabelError::Unsorted(4))
        );
        assert_eq!(
            Labels::from_canonical(b"\x01a\x00"),
            Err(LabelError::EmptyValue(0))
        );
        assert_eq!(
            Labels::from_canonical(b"\x01a\x05x"),
            Err(LabelError::Malformed(0))
        );
        assert_eq!(
            Labels::from_canonical(b"\x01\xff\x01x"),
            Err(LabelError::InvalidUtf8(0))
        );
    }

    #[test]
    fn order_holds_where_a_length_needs_a_second_byte() {
        let mut sets = Vec::new();
        for name_bytes in [1, 127, 128] {
            for value_bytes in [1, 127, 128, 300] {
                for last in ["", "x", "y"] {
                    let first = ("a".repeat(name_bytes), "v".repeat(value_bytes));
                    sets.push(Labels::from_pairs([first, ("z".to_owned(), last.to_owned())]).unwrap());
                }
            }
        }
        for one in &sets {
            for other in &sets {
                assert_eq!(one.cmp(other), one.iter().cmp(other.iter()));
            }
        }
    }

    #[test]
    fn order_is_by_pairs_not_by_bytes() {
        let set = |pairs: &[(&str, &str)]| Labels::from_pairs(pairs.iter().copied()).unwrap();
        // Comparing the canonical bytes directly would sort the longer name last, because each name is preceded by its
        // length.
        assert!(set(&[("aa", "x")]) < set(&[("b", "x")]));
        assert!(set(&[("a", "x")]) < set(&[("a", "x"), ("b", "y")]));
        assert!(set(&[("a", "10")]) < set(&[("a", "9")]));
    }

    #[test]
    fn builder_edits() {
        let labels = Labels::from_pairs([("a", "1"), ("b", "2"), ("c", "3")]).unwrap();
        let mut builder = LabelsBuilder::from(&labels);
        builder
            .set("d", "4")
            .del("a")
            .set("b", "")
            .keep(&["c", "d", "zz"]);
        assert_eq!(
            builder.build(),
            Labels::from_pairs([("c", "3"), ("d", "4")]).unwrap()
        );
    }

    proptest! {
        #[test]
        fn round_trip(pairs in proptest::collection::btree_map("[a-z]{1,4}|\\PC{1,3}", "\\PC{0,200}", 0..8)) {
            let labels = Labels::from_pairs(pairs.iter()).unwrap();
            prop_assert_eq!(&Labels::from_canonical(labels.as_bytes()).unwrap(), &labels);
            prop_assert_eq!(&LabelsBuilder::from(&labels).build(), &labels);
            for (name, value) in &pairs {
                prop_assert_eq!(labels.get(name).unwrap_or(""), value);
            }
        }

        #[test]
        fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            if let Ok(labels) = Labels::from_canonical(&bytes) {
                prop_assert_eq!(&Labels::from_pairs(labels.iter()).unwrap(), &labels);
            }
        }
    }
}
