//! The limits that decide what a shard stores. They are set by log entries, so every replica uses the same ones.

pub mod clock;
pub mod quota;
pub mod retention;

use quorate_series::varint::{Reader, put_u64};

/// The longest tenant name, in bytes.
pub const MAX_TENANT_BYTES: usize = 128;

/// The limits of a shard. [`Limits::default`] applies until a log entry sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How far behind a series' own newest sample a sample may be, in milliseconds.
    pub ooo_window_ms: u64,
    /// How long samples are kept, in milliseconds of the log's time.
    pub retention_ms: u64,
    /// How far ahead of the log's time a sample may be, in milliseconds.
    pub max_ahead_ms: u64,
    /// The maximum number of series that a shard registers. Existing series keep accepting samples.
    pub max_series_per_shard: u64,
    /// The maximum number of exemplars that a shard keeps for a tenant. Newer ones replace the oldest.
    pub max_exemplars_per_shard: u64,
    /// The maximum number of a tenant's metric families whose metadata a shard keeps. Later families are dropped.
    pub max_metadata_per_shard: u64,
    /// The epoch of the quotas. If it is 0, tenants may have any number of series. Otherwise a tenant is limited by its
    /// quota for this epoch, and a tenant without such a quota can't register any series.
    pub quota_epoch: u64,
    /// Whether the shard follows format level 6: limits count active series, series end, the retention watermark can go
    /// back, and a shorter retention can be undone for a while. Once set, it stays set.
    pub active_series: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            ooo_window_ms: 30 * 60 * 1000,
            retention_ms: 15 * 24 * 3600 * 1000,
            max_ahead_ms: 10 * 60 * 1000,
            max_series_per_shard: 10_000_000,
            max_exemplars_per_shard: 10_000,
            max_metadata_per_shard: 20_000,
            quota_epoch: 0,
            active_series: false,
        }
    }
}

impl Limits {
    /// Appends a field count and the fields, so that fields can be added at the end.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let fields = [
            self.ooo_window_ms,
            self.retention_ms,
            self.max_ahead_ms,
            self.max_series_per_shard,
            self.max_exemplars_per_shard,
            self.max_metadata_per_shard,
            self.quota_epoch,
            1,
        ];
        // Write the eighth field only if it is set, because earlier releases read exactly seven fields.
        let fields = &fields[..7 + usize::from(self.active_series)];
        put_u64(out, fields.len() as u64);
        for field in fields {
            put_u64(out, *field);
        }
    }

    /// Reads what [`Self::encode`] wrote.
    pub fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        // More fields would mean a limit that this program can't enforce. Refuse them, because ignoring them would make
        // this replica diverge.
        let fields = reader.varint().filter(|fields| (7..=8).contains(fields))?;
        Some(Self {
            ooo_window_ms: reader.varint()?,
            retention_ms: reader.varint()?,
            max_ahead_ms: reader.varint()?,
            max_series_per_shard: reader.varint()?,
            max_exemplars_per_shard: reader.varint()?,
            max_metadata_per_shard: reader.varint()?,
            quota_epoch: reader.varint()?,
            active_series: fields == 8 && reader.varint().filter(|set| *set == 1).map(|_| true)?,
        })
    }
}
