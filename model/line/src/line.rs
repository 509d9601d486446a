//! A line, and the stream that it belongs to.

use std::sync::Arc;

use quorate_attribute::Text;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The label that every stream has.
pub const SERVICE_NAME: &str = "service_name";
/// The name of the structured metadata that holds a line's level.
pub const DETECTED_LEVEL: &str = "detected_level";
/// The suffix that a query appends to the name of metadata or of a parsed label, if the stream already has a label of
/// that name.
pub const EXTRACTED: &str = "_extracted";
/// The bytes that a label takes in addition to the content of its name and value, if it shares neither with other
/// labels.
const LABEL_BYTES: usize = size_of::<Label>() + 64;

/// A name and a value.
pub type Label = (Text, Text);

/// The labels of a stream, and the structured metadata that many of its lines share, such as the attributes of an OTLP
/// resource.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LineStream {
    labels: Vec<Label>,
    metadata: Vec<Label>,
    key: u64,
}

/// Sorts labels by name. If two have the same name, the first is kept.
fn sorted(mut labels: Vec<Label>) -> Vec<Label> {
    labels.sort_by(|one, other| one.0.cmp(&other.0));
    labels.dedup_by(|later, earlier| later.0 == earlier.0);
    labels
}

fn memory_bytes(labels: &[Label]) -> usize {
    let each = labels.iter().map(|(name, value)| name.len() + value.len());
    each.sum::<usize>() + labels.len() * LABEL_BYTES
}

impl LineStream {
    /// Creates a stream. Both lists are sorted by name, and if a name occurs twice, its first value is kept. Labels
    /// with an empty value are dropped.
    pub fn new(mut labels: Vec<Label>, metadata: Vec<Label>) -> LineStream {
        labels.retain(|(_, value)| !value.is_empty());
        let labels = sorted(labels);
        let metadata = sorted(metadata);
        let texts = labels.iter().flat_map(|(name, value)| [name, value]);
        let of_labels = texts.fold(0, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed));
        let service = labels.iter().find(|(name, _)| **name == *SERVICE_NAME);
        let of_service = service.map_or(0, |(_, service)| xxh3_64(service.as_bytes()));
        LineStream {
            labels,
            metadata,
            key: of_service << 48 | of_labels >> 16,
        }
    }

    /// Returns the stream's labels, sorted by name.
    pub fn labels(&self) -> &[Label] {
        &self.labels
    }

    /// Returns the shared metadata, sorted by name. A line's own metadata of the same name takes precedence.
    pub fn metadata(&self) -> &[Label] {
        &self.metadata
    }

    /// Returns a hash of the stream's labels. Its highest bits are a hash of the service, so that similar lines are
    /// stored together. The stored formats depend on this hash.
    pub fn key(&self) -> u64 {
        self.key
    }

    /// Estimates the memory that the stream takes, in bytes.
    pub fn memory_bytes(&self) -> usize {
        size_of::<LineStream>() + memory_bytes(&self.labels) + memory_bytes(&self.metadata)
    }
}

/// A log line.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Line {
    /// The stream that the line belongs to.
    pub stream: Arc<LineStream>,
    /// Nanoseconds since the Unix epoch.
    pub time_ns: u64,
    /// The text, which may contain line breaks.
    pub text: String,
    /// The line's own structured metadata. The names are distinct, and their order has no meaning.
    pub metadata: Vec<Label>,
}

impl Line {
    /// Estimates the bytes that the line takes, without its stream.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Line>() + self.text.len() + memory_bytes(&self.metadata)
    }
}
