//! Exemplars and metadata of a request, as they are stored.
//!
//! An exemplar goes to the shard of its series. The shard for metadata is chosen by the name of its metric family.

use std::ops::Range;

use quorate_ingest::{MetadataRef, SeriesRef};
use quorate_series::{Exemplar, Labels, Metadata, MetricType};
use quorate_storage::{MAX_METADATA_BYTES, PartBuilder};

use super::Name;

/// The maximum number of characters in an exemplar's label names and values together, as in Prometheus.
const MAX_EXEMPLAR_CHARS: usize = 128;

/// Exemplars and metadata that can't be stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InvalidExtras {
    /// Exemplars whose labels are too long or invalid, and exemplars of a series whose labels were refused.
    pub exemplars: u64,
    /// Metadata entries that have no family name, are not valid UTF-8, or whose name and unit are too long.
    pub metadata: u64,
}

/// Returns the storable exemplars among those of `series` in the index range `these`. The others are counted in
/// `invalid`.
pub(super) fn exemplars_of(series: &SeriesRef<'_>, these: Range<usize>, invalid: &mut u64) -> Vec<Exemplar> {
    let mut found = Vec::new();
    for exemplar in series.exemplars().take(these.end).skip(these.start) {
        match labels_of(exemplar.labels()) {
            Some(labels) => found.push(Exemplar {
                timestamp_ms: exemplar.timestamp_ms,
                value: exemplar.value,
                labels,
            }),
            None => *invalid += 1,
        }
    }
    found
}

/// Adds exemplars to the part of their series.
pub(super) fn add_exemplars(exemplars: &[Exemplar], name: Name, builder: &mut PartBuilder) {
    for exemplar in exemplars {
        let timestamp_ms = exemplar.timestamp_ms;
        let value = exemplar.value;
        let labels = &exemplar.labels;
        match name {
            Name::Known(id) => builder.known_exemplar(id, timestamp_ms, value, labels),
            Name::New(ordinal) => builder.exemplar(ordinal, timestamp_ms, value, labels),
        }
    }
}

/// Returns the labels of an exemplar, or `None` if they are invalid or too long.
fn labels_of<'a>(sent: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Option<Labels> {
    let mut pairs = Vec::new();
    let mut chars = 0;
    for (name, value) in sent {
        let name = std::str::from_utf8(name).ok()?;
        let value = std::str::from_utf8(value).ok()?;
        chars += name.chars().count() + value.chars().count();
        if chars > MAX_EXEMPLAR_CHARS {
            return None;
        }
        pairs.push((name, value));
    }
    Labels::from_pairs(pairs).ok()
}

/// Returns the name and the metadata of a metric family, with the help text truncated to fit `MAX_METADATA_BYTES`.
/// Returns `None` if the name is empty, a text is not UTF-8, or the name and the unit alone are too long.
pub(super) fn metadata_of<'a>(sent: &MetadataRef<'a>) -> Option<(&'a str, Metadata)> {
    let text = |bytes: &'a [u8]| std::str::from_utf8(bytes).ok();
    let family = text(sent.family)?;
    let help = text(sent.help)?;
    let unit = text(sent.unit)?;
    let room = MAX_METADATA_BYTES.checked_sub(family.len() + unit.len())?;
    let kind = usize::try_from(sent.kind).ok();
    let kind = kind.and_then(|kind| MetricType::ALL.get(kind)).copied();
    let metadata = Metadata {
        kind: kind.unwrap_or_default(),
        help: help.get(..help.floor_char_boundary(room))?.to_owned(),
        unit: unit.to_owned(),
    };
    (!family.is_empty()).then_some((family, metadata))
}

#[cfg(test)]
pub(super) mod tests {
    use prost::Message as _;
    use quorate_ingest::{Batch, DecodeLimits, decode_write_request};
    use quorate_proto::v1::Label;

    use super::*;

    /// `prometheus.Exemplar`.
    #[derive(Clone, PartialEq, prost::Message)]
    pub(crate) struct SentExemplar {
        #[prost(message, repeated, tag = "1")]
        labels: Vec<Label>,
        #[prost(double, tag = "2")]
        value: f64,
        #[prost(int64, tag = "3")]
        timestamp: i64,
    }

    /// `prometheus.TimeSeries` without samples.
    #[derive(Clone, PartialEq, prost::Message)]
    pub(crate) struct SentSeries {
        #[prost(message, repeated, tag = "1")]
        labels: Vec<Label>,
        #[prost(message, repeated, tag = "3")]
        exemplars: Vec<SentExemplar>,
    }

    /// `prometheus.MetricMetadata`.
    #[derive(Clone, PartialEq, prost::Message)]
    pub(crate) struct SentMetadata {
        #[prost(int32, tag = "1")]
        kind: i32,
        #[prost(string, tag = "2")]
        family: String,
        #[prost(string, tag = "4")]
        help: String,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    struct SentRequest {
        #[prost(message, repeated, tag = "1")]
        series: Vec<SentSeries>,
        #[prost(message, repeated, tag = "3")]
        metadata: Vec<SentMetadata>,
    }

    fn labels(pairs: &[(&str, &str)]) -> Vec<Label> {
        let label = |(name, value): &(&str, &str)| Label {
            name: (*name).into(),
            value: (*value).into(),
        };
        pairs.iter().map(label).collect()
    }

    pub(crate) fn exemplar(of: &[(&str, &str)], timestamp: i64) -> SentExemplar {
        SentExemplar {
            labels: labels(of),
            value: 0.5,
            timestamp,
        }
    }

    pub(crate) fn series(of: &[(&str, &str)], exemplars: &[SentExemplar]) -> SentSeries {
        SentSeries {
            labels: labels(of),
            exemplars: exemplars.to_vec(),
        }
    }

    pub(crate) fn family(family: &str, help: &str) -> SentMetadata {
        SentMetadata {
            kind: 2,
            family: family.into(),
            help: help.into(),
        }
    }

    pub(crate) fn request(series: &[SentSeries], metadata: &[SentMetadata]) -> Batch {
        let series = series.to_vec();
        let metadata = metadata.to_vec();
        let bytes = SentRequest { series, metadata }.encode_to_vec();
        let mut batch = Batch::default();
        decode_write_request(&bytes, &DecodeLimits::DEFAULT, &mut batch).unwrap();
        batch
    }

    #[test]
    fn metadata_is_cut_to_what_is_kept() {
        let help = "é".repeat(MAX_METADATA_BYTES);
        let sent = MetadataRef {
            kind: 5,
            family: b"m",
            help: help.as_bytes(),
            unit: b"s",
        };
        let (family, metadata) = metadata_of(&sent).unwrap();
        assert_eq!((family, metadata.kind), ("m", MetricType::Summary));
        assert_eq!(metadata.help.len(), MAX_METADATA_BYTES - 2);
        let unknown = MetadataRef { kind: 99, ..sent };
        assert_eq!(metadata_of(&unknown).unwrap().1.kind, MetricType::Unknown);
        assert!(metadata_of(&MetadataRef { family: b"", ..sent }).is_none());
        let not_text = MetadataRef {
            help: &[0xff],
            ..sent
        };
        assert!(metadata_of(&not_text).is_none());
        let long = [b'x'; MAX_METADATA_BYTES + 1];
        let too_long = MetadataRef {
            family: &long,
            ..sent
        };
        assert!(metadata_of(&too_long).is_none());
    }

    #[test]
    fn labels_of_exemplars_are_bounded() {
        let pairs = |value: &'static [u8]| [(&b"trace_id"[..], value)].into_iter();
        assert_eq!(labels_of(pairs(b"abc")).unwrap().get("trace_id"), Some("abc"));
        assert!(labels_of(std::iter::empty()).unwrap().is_empty());
        assert!(labels_of(pairs(&[0xff])).is_none());
        assert!(labels_of(pairs(&[b'a'; MAX_EXEMPLAR_CHARS])).is_none());
        assert!(
            labels_of(pairs(b"a").chain(pairs(b"b"))).is_none(),
            "twice the same name"
        );
    }
}
