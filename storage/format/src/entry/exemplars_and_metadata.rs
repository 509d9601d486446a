//! Encodes the exemplars and metadata of a part, which follow its histograms.
//!
//! The section begins with the number of exemplars. Each exemplar has its series, its timestamp, the 8 bytes of its
//! value, and its canonical labels, which may be empty. The series is an id or an ordinal, stored as
//! `number << 1 | is_ordinal`.
//!
//! The number of metric families follows. Each family has its name, its type as a `u8`, its help and its unit.

use quorate_series::varint::{Reader, put_u64};

use super::{EntryError, ORDINAL_BIT, malformed};
use crate::exemplars::StoredExemplar;
use crate::metadata::MetadataRow;

/// Collects the exemplars and metadata of a part.
#[derive(Debug, Default)]
pub(super) struct ExemplarAndMetadataRows {
    exemplars: Vec<u8>,
    exemplar_count: u64,
    metadata: Vec<u8>,
    metadata_count: u64,
}

impl ExemplarAndMetadataRows {
    pub(super) fn len(&self) -> u64 {
        self.exemplar_count + self.metadata_count
    }

    pub(super) fn size_estimate(&self) -> usize {
        self.exemplars.len() + self.metadata.len()
    }

    /// Adds an exemplar. Its `series` has `ORDINAL_BIT` set if it is an ordinal.
    pub(super) fn exemplar(&mut self, mut exemplar: StoredExemplar) {
        let ordinal = exemplar.series & ORDINAL_BIT != 0;
        exemplar.series = (exemplar.series & !ORDINAL_BIT) << 1 | u64::from(ordinal);
        exemplar.encode(&mut self.exemplars);
        self.exemplar_count += 1;
    }

    pub(super) fn metadata(&mut self, row: &MetadataRow<'_>) {
        row.encode(&mut self.metadata);
        self.metadata_count += 1;
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.exemplar_count);
        out.extend_from_slice(&self.exemplars);
        put_u64(out, self.metadata_count);
        out.extend_from_slice(&self.metadata);
    }
}

/// The exemplars and the metadata of a part. The series of the exemplars are encoded as in `Columns::refs`.
pub(super) type ExemplarsAndMetadata<'a> = (Vec<StoredExemplar>, Vec<MetadataRow<'a>>);

/// Reads the section of exemplars and metadata, which follows the histograms. `ordinals` is the number of series whose
/// labels the part carries.
pub(super) fn decode<'a>(
    reader: &mut Reader<'a>,
    ordinals: u64,
) -> Result<ExemplarsAndMetadata<'a>, EntryError> {
    let truncated = || malformed("part", "its exemplars are truncated or malformed");
    let mut exemplars = Vec::new();
    let mut metadata = Vec::new();
    for _ in 0..reader.varint().ok_or_else(truncated)? {
        let mut exemplar = StoredExemplar::decode(reader).ok_or_else(truncated)?;
        let series = exemplar.series >> 1;
        let ordinal = exemplar.series & 1 != 0;
        let known = if ordinal { series < ordinals } else { series > 0 };
        if !known {
            return Err(malformed("part", "an exemplar names a series that cannot exist"));
        }
        exemplar.series = if ordinal { series | ORDINAL_BIT } else { series };
        exemplars.push(exemplar);
    }
    let truncated = || malformed("part", "its metadata is truncated or malformed");
    for _ in 0..reader.varint().ok_or_else(truncated)? {
        metadata.push(MetadataRow::decode(reader).ok_or_else(truncated)?);
    }
    Ok((exemplars, metadata))
}
