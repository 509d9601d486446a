//! The rows that hold the exemplars and the metadata of a shard. Both are bounded and kept in memory, and every flush
//! writes them in full.
//!
//! Row: `version bytes crc32c`. The bytes of all rows together are the metadata, then the exemplars.

use quorate_series::varint::Reader;

use crate::exemplars::Exemplars;
use crate::frame::{open_row, seal};
use crate::metadata::MetadataTable;

const VERSION: u8 = 1;
const ROW_BYTES: usize = 32 * 1024;

/// Metadata and exemplars of a shard.
#[derive(Clone, Debug, Default)]
pub struct ExemplarsAndMetadata {
    /// The metadata of all tenants.
    pub metadata: MetadataTable,
    /// The exemplars of all tenants.
    pub exemplars: Exemplars,
}

/// Encodes the metadata and the exemplars as rows. Returns no rows if both are empty.
pub fn encode(metadata: &MetadataTable, exemplars: &Exemplars) -> Vec<Vec<u8>> {
    if metadata.count() == 0 && exemplars.count() == 0 {
        return Vec::new();
    }
    let mut bytes = Vec::new();
    metadata.encode(&mut bytes);
    exemplars.encode(&mut bytes);
    let row = |part: &[u8]| {
        let mut row = Vec::with_capacity(part.len() + 5);
        row.push(VERSION);
        row.extend_from_slice(part);
        seal(&mut row);
        row
    };
    bytes.chunks(ROW_BYTES).map(row).collect()
}

impl ExemplarsAndMetadata {
    /// Decodes `bytes`, the concatenated contents of the rows from [`encode`]. The error describes the corruption.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, &'static str> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let mut reader = Reader::new(bytes);
        let metadata = MetadataTable::decode(&mut reader).ok_or("their metadata is malformed")?;
        let exemplars = Exemplars::decode(&mut reader).ok_or("their exemplars are malformed")?;
        if !reader.is_empty() {
            return Err("bytes follow their end");
        }
        Ok(Self { metadata, exemplars })
    }
}

/// Checks the version and the checksum of a row, and returns its content. The error describes the corruption.
pub fn row_bytes(row: &[u8]) -> Result<&[u8], &'static str> {
    let reader = open_row(row, VERSION)?;
    let from = reader.position();
    row.get(from..from + reader.remaining()).ok_or("it is too short")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::exemplars::{ExemplarVerdict, StoredExemplar};
    use crate::metadata::MetadataRow;
    use quorate_series::Labels;
    use quorate_series::MetricType;

    fn stored(families: u32, exemplars: u32) -> ExemplarsAndMetadata {
        let mut stored = ExemplarsAndMetadata::default();
        for family in 0..families {
            let name = format!("metric_{family}");
            let row = MetadataRow {
                family: &name,
                kind: MetricType::ALL[family as usize % 8],
                help: "How long it took.",
                unit: "seconds",
            };
            stored
                .metadata
                .set(["a", "b"][family as usize % 2], &row, u64::MAX);
        }
        for number in 0..exemplars {
            let trace = format!("{number:x}");
            let exemplar = StoredExemplar {
                series: u64::from(number % 7) + 1,
                timestamp_ms: 1_700_000_000_000 + i64::from(number) * 100,
                bits: (f64::from(number) / 8.0).to_bits(),
                labels: Labels::from_pairs([("trace_id", trace)])
                    .unwrap()
                    .as_bytes()
                    .into(),
            };
            assert_eq!(stored.exemplars.push("a", exemplar, 50), ExemplarVerdict::Stored);
        }
        stored
    }

    impl ExemplarsAndMetadata {
        fn rows(&self) -> Vec<Vec<u8>> {
            encode(&self.metadata, &self.exemplars)
        }
    }

    fn joined(rows: &[Vec<u8>]) -> Vec<u8> {
        rows.iter()
            .flat_map(|row| row_bytes(row).unwrap())
            .copied()
            .collect()
    }

    #[test]
    fn golden() {
        let rows = stored(3, 4).rows();
        crate::golden::check("extras-v1", &rows[0]);
        assert_eq!(rows.len(), 1);
        let back = ExemplarsAndMetadata::from_bytes(&joined(&rows)).unwrap();
        assert_eq!(back.rows(), rows);
        assert!(ExemplarsAndMetadata::default().rows().is_empty());
    }

    #[test]
    fn what_is_kept_is_bounded() {
        let full = stored(2_000, 300);
        assert_eq!((full.metadata.count(), full.exemplars.count()), (2_000, 50));
        let rows = full.rows();
        assert!(rows.len() > 1, "large ones take several rows");
        let mut back = ExemplarsAndMetadata::from_bytes(&joined(&rows)).unwrap();
        assert_eq!(back.rows(), rows);
        let mut full = full;
        // The decoded state makes the same decisions as the original.
        let newest = full.exemplars.of_tenant("a").last().unwrap().clone();
        for stored in [&mut full, &mut back] {
            let again = stored.exemplars.push("a", newest.clone(), 50);
            assert_eq!(again, ExemplarVerdict::Duplicate, "a resend");
            let row = |family| MetadataRow {
                family,
                kind: MetricType::Gauge,
                help: "",
                unit: "",
            };
            assert!(!stored.metadata.set("a", &row("another"), 1_000), "no room");
            assert!(
                stored.metadata.set("a", &row("metric_0"), 1_000),
                "known ones change"
            );
            assert_eq!(
                stored.metadata.get("a", "metric_0").unwrap().kind,
                MetricType::Gauge
            );
            assert_eq!(stored.metadata.get("b", "metric_0"), None, "of another tenant");
        }
    }

    #[test]
    fn exemplars_of_a_series_come_in_order() {
        let mut all = Exemplars::default();
        let one = |series, timestamp_ms, value: f64, label: &str| StoredExemplar {
            series,
            timestamp_ms,
            bits: value.to_bits(),
            labels: Labels::from_pairs([("l", label)]).unwrap().as_bytes().into(),
        };
        let mut push = |exemplar, max| all.push("t", exemplar, max);
        assert_eq!(push(one(1, 10, 1.0, "a"), 3), ExemplarVerdict::Stored);
        assert_eq!(push(one(1, 10, 1.0, "a"), 3), ExemplarVerdict::Duplicate);
        assert_eq!(push(one(1, 9, 5.0, "b"), 3), ExemplarVerdict::OutOfOrder);
        assert_eq!(
            push(one(1, 10, 1.0, "b"), 3),
            ExemplarVerdict::Stored,
            "other labels"
        );
        assert_eq!(
            push(one(1, 10, 2.0, "a"), 3),
            ExemplarVerdict::Stored,
            "a higher value"
        );
        assert_eq!(
            push(one(1, 10, 1.0, "b"), 3),
            ExemplarVerdict::OutOfOrder,
            "an older resend"
        );
        assert_eq!(
            push(one(2, 1, 0.0, "a"), 3),
            ExemplarVerdict::Stored,
            "another series"
        );
        assert_eq!(all.count(), 3, "the oldest made room");
        all.remove("t", |exemplar| exemplar.series == 1);
        assert_eq!(all.count(), 1);
        let mut push = |exemplar, max| all.push("t", exemplar, max);
        assert_eq!(
            push(one(1, 9, 5.0, "b"), 3),
            ExemplarVerdict::Stored,
            "nothing is left to follow"
        );
        assert_eq!(push(one(3, 9, 5.0, "b"), 0), ExemplarVerdict::Disabled);
        all.trim(1);
        assert_eq!(
            all.of_tenant("t").map(|e| e.series).collect::<Vec<_>>(),
            [1],
            "the last one stays"
        );
        all.trim(0);
        assert_eq!(all.iter().count(), 0);
    }

    proptest! {
        #[test]
        fn damage_is_seen(at: usize, xor in 1u8..=255) {
            let mut row = stored(5, 5).rows().remove(0);
            let at = at % row.len();
            row[at] ^= xor;
            prop_assert!(row_bytes(&row).is_err());
            row.truncate(at);
            prop_assert!(row_bytes(&row).is_err());
        }

        #[test]
        fn garbage_never_panics(
            bytes in proptest::collection::vec(any::<u8>(), 0..100), changes in proptest::collection::vec((0usize..500, any::<u8>()), 0..3)
        ) {
            let _ = ExemplarsAndMetadata::from_bytes(&bytes);
            let mut bytes = joined(&stored(5, 5).rows());
            let len = bytes.len();
            for (at, byte) in changes {
                bytes[at % len] = byte;
            }
            let _ = ExemplarsAndMetadata::from_bytes(&bytes);
        }
    }
}
