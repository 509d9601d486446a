//! The commands of a shard's log. They write the batches of samples that receiving nodes have built, delete samples,
//! move days to the archive, and set limits, retentions, quotas and the removal time.
//!
//! Entry: `"QE" version kind zigzag(now_ms) body crc32c`. A write's body is a sequence of parts, each
//! with its length before it; the leader concatenates parts without looking into them.

mod archive;
mod deletion;
mod deltas;
mod exemplars_and_metadata;
mod histograms;
mod outcome;
mod part;
mod value;

use bytes::Bytes;
use quorate_archive::ItemRef;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::frame::{self, Damage};
use crate::limits::Limits;
pub use crate::limits::MAX_TENANT_BYTES;
use crate::limits::quota::Quota;
use crate::limits::retention::{TenantRetentions, put_retentions, take_retentions};

pub use archive::{
    ArchivedDay, Listing, encode_discarding_entry, encode_listing_entry, encode_opening_entry,
};
pub use deletion::{Deletion, MAX_DELETION_MATCHERS, encode_deletion_entry};
pub use deltas::{Delta, DeltaSeries};
pub use deltas::{DeltaRow, Value};
pub use histograms::HistogramRow;
pub use outcome::{PartOutcome, RejectReason, Rejection, UNREGISTERED};
pub use part::{Columns, PartView, SeriesRef};
pub use part::{PartBuilder, PartInfo, check_part};

/// The largest entry accepted, in bytes.
pub const MAX_ENTRY_BYTES: usize = 64 << 20;

/// Set in a decoded series reference if its low bits are not an id, but the ordinal of a series that came with labels.
const ORDINAL_BIT: u64 = 1 << 63;

const MAGIC: [u8; 2] = *b"QE";
const VERSION: u8 = 1;
const KIND_WRITE: u8 = 1;
const KIND_LIMITS: u8 = 2;
const KIND_DELETION: u8 = 3;
const KIND_QUOTA: u8 = 4;
const KIND_RETENTIONS: u8 = 5;
const KIND_QUOTA_RETURN: u8 = 6;
const KIND_TIME: u8 = 7;
const KIND_ARCHIVE_OPENING: u8 = 8;
const KIND_ARCHIVE_LISTING: u8 = 9;
const KIND_ARCHIVE_DISCARDING: u8 = 10;
const KIND_ARCHIVE_FORGETTING: u8 = 11;

/// Why bytes are not an entry, a part or an outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// The checksum does not fit the bytes.
    #[error("the entry's checksum does not match its bytes; it was damaged on its way or on disk")]
    Checksum,
    /// A version or kind that this program does not know.
    #[error("the {what} has version or kind {found}, which this program does not know; upgrade it")]
    Unknown {
        /// What was read.
        what: &'static str,
        /// The number found.
        found: u8,
    },
    /// The structure is broken.
    #[error("the {what} is malformed: {detail}")]
    Malformed {
        /// What was read.
        what: &'static str,
        /// Where it breaks.
        detail: &'static str,
    },
    /// More bytes than allowed.
    #[error("the entry has {0} bytes, more than {MAX_ENTRY_BYTES}")]
    TooLarge(usize),
}

/// The error for a broken structure.
pub fn malformed(what: &'static str, detail: &'static str) -> EntryError {
    EntryError::Malformed { what, detail }
}

/// Joins parts into an entry. `now_ms` is the leader's clock, Unix milliseconds.
pub fn encode_write_entry(now_ms: i64, parts: &[Bytes]) -> Bytes {
    let size = parts.iter().map(|part| part.len() + 5).sum::<usize>() + 32;
    let mut out = header(KIND_WRITE, now_ms, size);
    put_u64(&mut out, parts.len() as u64);
    for part in parts {
        put_bytes(&mut out, part);
    }
    seal(out)
}

/// An entry that replaces the shard's limits. `now_ms` is the leader's clock, Unix milliseconds.
pub fn encode_limits_entry(now_ms: i64, limits: &Limits) -> Bytes {
    let mut out = header(KIND_LIMITS, now_ms, 64);
    limits.encode(&mut out);
    seal(out)
}

/// An entry that gives a tenant a quota of series. `now_ms` is the leader's clock, Unix milliseconds.
pub fn encode_quota_entry(now_ms: i64, tenant: &str, quota: Quota) -> Bytes {
    let mut out = header(KIND_QUOTA, now_ms, 160);
    put_bytes(&mut out, tenant.as_bytes());
    put_u64(&mut out, quota.epoch);
    put_u64(&mut out, quota.series);
    seal(out)
}

/// Encodes an entry that makes the shard give back the unused part of a tenant's quota for `epoch`. It is valid only
/// for shards with [`Limits::active_series`]. `now_ms` is the leader's clock, Unix milliseconds.
pub fn encode_quota_return_entry(now_ms: i64, tenant: &str, epoch: u64) -> Bytes {
    let mut out = header(KIND_QUOTA_RETURN, now_ms, 160);
    put_bytes(&mut out, tenant.as_bytes());
    put_u64(&mut out, epoch);
    seal(out)
}

/// Encodes an entry that replaces the per-tenant retentions. `now_ms` is the leader's clock, Unix milliseconds.
pub fn encode_retentions_entry(now_ms: i64, retentions: &TenantRetentions) -> Bytes {
    let mut out = header(KIND_RETENTIONS, now_ms, 32 + retentions.len() * 32);
    put_retentions(&mut out, retentions);
    seal(out)
}

/// Encodes an entry that lets the shard remove the samples that have expired by `removal_ms`. `now_ms` is the leader's
/// clock. Both are Unix milliseconds.
///
/// After the first such entry, only this *removal time* decides which samples are removed. From then on, the leader's
/// clock in entries only hides expired samples, and may go backwards. This entry needs format level 7, and a shard with
/// [`Limits::active_series`].
pub fn encode_time_entry(now_ms: i64, removal_ms: i64) -> Bytes {
    let mut out = header(KIND_TIME, now_ms, 32);
    put_i64(&mut out, removal_ms);
    seal(out)
}

fn decode_quota<'a>(kind: u8, reader: &mut Reader<'a>) -> Option<Command<'a>> {
    let tenant = reader.text()?;
    let epoch = reader.varint()?;
    let command = match kind {
        KIND_QUOTA_RETURN => Command::QuotaReturn(tenant, epoch),
        _ => Command::Quota(
            tenant,
            Quota {
                epoch,
                series: reader.varint()?,
            },
        ),
    };
    (!tenant.is_empty() && tenant.len() <= MAX_TENANT_BYTES).then_some(command)
}

fn header(kind: u8, now_ms: i64, capacity: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(capacity);
    out.extend_from_slice(&MAGIC);
    out.push(VERSION);
    out.push(kind);
    put_i64(&mut out, now_ms);
    out
}

fn seal(mut out: Vec<u8>) -> Bytes {
    frame::seal(&mut out);
    out.into()
}

/// A decoded entry; parts are still encoded.
#[derive(Debug)]
pub struct Entry<'a> {
    /// The leader's time, Unix milliseconds.
    pub now_ms: i64,
    /// What the entry does.
    pub command: Command<'a>,
}

/// What an entry does.
#[derive(Debug)]
pub enum Command<'a> {
    /// Stores the samples of these parts.
    Write(Vec<&'a [u8]>),
    /// Sets the limits.
    Limits(Limits),
    /// Deletes samples.
    Delete(Deletion),
    /// Sets the quota of a tenant.
    Quota(&'a str, Quota),
    /// Makes the shard give back the unused part of a tenant's quota for an epoch.
    QuotaReturn(&'a str, u64),
    /// Sets the retentions of all tenants.
    Retentions(TenantRetentions),
    /// Lets the shard remove what has expired by this removal time.
    Time(i64),
    /// Prepares for archiving: the days that have ended by this time accept only backfill from now on.
    OpenArchive(i64),
    /// Replaces days by items of the archive.
    ListArchived(Vec<Listing>),
    /// Discards the archived days that are stored in these items.
    DiscardArchived {
        /// The items.
        items: Vec<ItemRef>,
        /// Whether a series forgets its newest sample if that sample was in one of the days. If it doesn't, the series
        /// refuses the sample as a duplicate when it is written again.
        forgets_newest: bool,
    },
}

/// Checks the frame of an entry, and decodes its command. The parts of a write stay encoded.
pub fn decode(bytes: &[u8]) -> Result<Entry<'_>, EntryError> {
    if bytes.len() > MAX_ENTRY_BYTES {
        return Err(EntryError::TooLarge(bytes.len()));
    }
    let truncated = || malformed("entry", "it is truncated");
    let body = frame::unseal(bytes).map_err(|damage| match damage {
        Damage::Short => truncated(),
        Damage::Checksum => EntryError::Checksum,
    })?;
    let mut reader = Reader::new(body);
    if reader.array() != Some(MAGIC) {
        return Err(malformed("entry", "it does not begin with QE"));
    }
    let version = reader.u8().ok_or_else(truncated)?;
    if version != VERSION {
        return Err(EntryError::Unknown {
            what: "entry",
            found: version,
        });
    }
    let kind = reader.u8().ok_or_else(truncated)?;
    let now_ms = reader.varint_i64().ok_or_else(truncated)?;
    let command = match kind {
        KIND_WRITE => {
            let count = reader
                .varint_usize()
                .filter(|n| *n <= reader.remaining())
                .ok_or_else(truncated)?;
            let parts = (0..count)
                .map(|_| reader.bytes())
                .collect::<Option<Vec<_>>>()
                .ok_or_else(truncated)?;
            Command::Write(parts)
        }
        KIND_LIMITS => Command::Limits(Limits::decode(&mut reader).ok_or_else(truncated)?),
        KIND_QUOTA | KIND_QUOTA_RETURN => {
            decode_quota(kind, &mut reader).ok_or_else(|| malformed("quota", "its fields do not fit"))?
        }
        KIND_RETENTIONS => {
            let retentions = take_retentions(&mut reader);
            Command::Retentions(retentions.ok_or_else(|| malformed("retentions", "its fields do not fit"))?)
        }
        KIND_TIME => Command::Time(reader.varint_i64().ok_or_else(truncated)?),
        KIND_ARCHIVE_OPENING => Command::OpenArchive(reader.varint_i64().ok_or_else(truncated)?),
        KIND_ARCHIVE_LISTING => {
            Command::ListArchived(archive::list(&mut reader, Listing::decode).ok_or_else(truncated)?)
        }
        KIND_ARCHIVE_DISCARDING | KIND_ARCHIVE_FORGETTING => Command::DiscardArchived {
            items: archive::list(&mut reader, ItemRef::decode).ok_or_else(truncated)?,
            forgets_newest: kind == KIND_ARCHIVE_FORGETTING,
        },
        KIND_DELETION => Command::Delete(deletion::decode(&mut reader)?),
        found => return Err(EntryError::Unknown { what: "entry", found }),
    };
    if !reader.is_empty() {
        return Err(malformed("entry", "bytes follow its end"));
    }
    Ok(Entry { now_ms, command })
}

#[cfg(test)]
mod tests;
