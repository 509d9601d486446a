//! The result of applying a part, which is the reply to the node that received the write.

use quorate_series::varint::{Reader, put_bytes, put_u64};

use super::{EntryError, malformed};

/// The value in [`PartOutcome::new_ids`] for a series that was not registered.
pub const UNREGISTERED: u64 = u64::MAX;

/// The version for an outcome without histograms. Version 2 adds the number of histograms.
const VERSION: u8 = 1;
const VERSION_WITH_HISTOGRAMS: u8 = 2;
const FIRST_BYTES_MAX: usize = 2048;

/// Why samples were refused. The refusal is final, so the sender doesn't retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum RejectReason {
    /// Older than the retention watermark.
    TooOld = 1,
    /// Older than the series' newest sample by more than the out-of-order window.
    OutOfOrder = 2,
    /// The sample is too far ahead of the time in the shard's log, which comes from the leader's clock.
    TooFarAhead = 3,
    /// Another value is stored at the same timestamp already.
    DuplicateTimestamp = 4,
    /// The shard has its maximum of series.
    SeriesLimit = 5,
    /// The tenant has no quota left for another series on the shard.
    TenantSeriesLimit = 6,
}

impl RejectReason {
    /// All reasons.
    pub const ALL: [Self; 6] = [
        Self::TooOld,
        Self::OutOfOrder,
        Self::TooFarAhead,
        Self::DuplicateTimestamp,
        Self::SeriesLimit,
        Self::TenantSeriesLimit,
    ];

    /// The reason's stable name, in snake case.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::TooOld => "too_old",
            Self::OutOfOrder => "out_of_order",
            Self::TooFarAhead => "too_far_ahead",
            Self::DuplicateTimestamp => "duplicate_timestamp",
            Self::SeriesLimit => "series_limit",
            Self::TenantSeriesLimit => "tenant_series_limit",
        }
    }
}

/// Samples refused for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Why the samples were refused.
    pub reason: RejectReason,
    /// The number of refused samples.
    pub samples: u64,
    /// A description of the first refused sample: its series, its timestamp and the bound it broke.
    pub first: String,
}

/// The decision about every sample of one part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartOutcome {
    /// Samples stored by this part.
    pub stored: u64,
    /// Samples that were there already with the same bits.
    pub duplicates: u64,
    /// How many of the stored and duplicate samples are native histograms.
    pub histograms: u64,
    /// Refused samples by reason, in order of [`RejectReason`].
    pub rejections: Vec<Rejection>,
    /// The id of each series that came with labels, by ordinal; [`UNREGISTERED`] if it got none.
    pub new_ids: Vec<u64>,
    /// The ids in the part that this shard doesn't know for the tenant, sorted and without duplicates. Their samples
    /// must be sent again with labels.
    pub unknown_ids: Vec<u64>,
}

impl PartOutcome {
    /// Counts one refused sample. `first` describes it, and is called only for the first sample with this reason.
    pub fn reject(&mut self, reason: RejectReason, first: impl FnOnce() -> String) {
        match self.rejections.binary_search_by_key(&reason, |r| r.reason) {
            Ok(at) => self.rejections[at].samples += 1,
            Err(at) => {
                let mut first = first();
                first.truncate(first.floor_char_boundary(FIRST_BYTES_MAX));
                self.rejections.insert(
                    at,
                    Rejection {
                        reason,
                        samples: 1,
                        first,
                    },
                );
            }
        }
    }

    /// Appends the encoded outcome.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(match self.histograms {
            0 => VERSION,
            _ => VERSION_WITH_HISTOGRAMS,
        });
        put_u64(out, self.stored);
        put_u64(out, self.duplicates);
        if self.histograms > 0 {
            put_u64(out, self.histograms);
        }
        put_u64(out, self.rejections.len() as u64);
        for rejection in &self.rejections {
            out.push(rejection.reason as u8);
            put_u64(out, rejection.samples);
            put_bytes(out, rejection.first.as_bytes());
        }
        for ids in [&self.new_ids, &self.unknown_ids] {
            put_u64(out, ids.len() as u64);
            for id in ids {
                // Add 1 with wrapping, so that `UNREGISTERED` is encoded as a single zero byte.
                put_u64(out, id.wrapping_add(1));
            }
        }
    }

    /// Reads one outcome from the front of `bytes` and returns it with the bytes after it.
    pub fn decode(bytes: &[u8]) -> Result<(Self, &[u8]), EntryError> {
        let mut reader = Reader::new(bytes);
        let version = match reader.u8() {
            Some(version @ (VERSION | VERSION_WITH_HISTOGRAMS)) => version,
            Some(found) => {
                return Err(EntryError::Unknown {
                    what: "outcome",
                    found,
                });
            }
            None => return Err(malformed("outcome", "it is empty")),
        };
        let outcome = Self::decode_fields(&mut reader, version)
            .ok_or_else(|| malformed("outcome", "it is truncated"))?;
        Ok((outcome, &bytes[reader.position()..]))
    }

    fn decode_fields(reader: &mut Reader<'_>, version: u8) -> Option<Self> {
        let mut outcome = Self {
            stored: reader.varint()?,
            duplicates: reader.varint()?,
            ..Self::default()
        };
        if version == VERSION_WITH_HISTOGRAMS {
            outcome.histograms = reader.varint()?;
        }
        for _ in 0..bounded_count(reader)? {
            let code = reader.u8()?;
            let reason = RejectReason::ALL.into_iter().find(|r| *r as u8 == code)?;
            let samples = reader.varint()?;
            let first = reader.text()?.to_owned();
            outcome.rejections.push(Rejection {
                reason,
                samples,
                first,
            });
        }
        for ids in [&mut outcome.new_ids, &mut outcome.unknown_ids] {
            for _ in 0..bounded_count(reader)? {
                ids.push(reader.varint()?.wrapping_sub(1));
            }
        }
        Some(outcome)
    }
}

/// Reads a count of items that take at least a byte each, and rejects one that exceeds the remaining bytes.
fn bounded_count(reader: &mut Reader<'_>) -> Option<usize> {
    let count = reader.varint_usize()?;
    (count <= reader.remaining()).then_some(count)
}
