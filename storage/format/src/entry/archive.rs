//! The commands that move days to the archive. They need format level 7.

use bytes::Bytes;
use quorate_archive::ItemRef;
use quorate_series::varint::{Reader, put_i64, put_u64};

use super::{
    KIND_ARCHIVE_DISCARDING, KIND_ARCHIVE_FORGETTING, KIND_ARCHIVE_LISTING, KIND_ARCHIVE_OPENING, header,
    seal,
};

/// The samples of one day in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchivedDay {
    /// The item with the day's rows, which are those of one block.
    pub item: ItemRef,
    /// The earliest sample, Unix milliseconds.
    pub min_ms: i64,
    /// The latest sample, Unix milliseconds.
    pub max_ms: i64,
    /// The number of samples, floats and native histograms together.
    pub samples: u64,
    /// The number of row groups of native histograms.
    pub histogram_row_groups: u64,
    /// The index of the last log entry that the item reflects. Later deletions can hide samples in the item.
    pub as_of: u64,
    /// A hash of the tenants for which the day had expired when the item was written, or 0 if there were none.
    pub expired_tenants: u64,
}

impl ArchivedDay {
    /// Appends the encoded day.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.item.encode(out);
        put_i64(out, self.min_ms);
        put_u64(out, self.max_ms.abs_diff(self.min_ms));
        for number in [
            self.samples,
            self.histogram_row_groups,
            self.as_of,
            self.expired_tenants,
        ] {
            put_u64(out, number);
        }
    }

    /// Reads what [`Self::encode`] has written.
    pub fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let item = ItemRef::decode(reader)?;
        let min_ms = reader.varint_i64()?;
        Some(Self {
            item,
            min_ms,
            max_ms: min_ms.checked_add_unsigned(reader.varint()?)?,
            samples: reader.varint()?,
            histogram_row_groups: reader.varint()?,
            as_of: reader.varint()?,
            expired_tenants: reader.varint()?,
        })
    }
}

/// A change that replaces a shard's whole content for one day, both on disk and in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The day, counted from the Unix epoch.
    pub day: i64,
    /// The index of the last log entry that the listing reflects.
    pub as_of: u64,
    /// The archived item that the day had at the log index `as_of`, or `None` if it had none.
    pub replaces: Option<ItemRef>,
    /// The day's new content, or `None` if no sample is left.
    pub content: Option<ArchivedDay>,
}

impl Listing {
    /// Appends the encoded listing.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_i64(out, self.day);
        put_u64(out, self.as_of);
        out.push(u8::from(self.replaces.is_some()) | u8::from(self.content.is_some()) << 1);
        self.replaces.iter().for_each(|item| item.encode(out));
        self.content.iter().for_each(|content| content.encode(out));
    }

    /// Reads what [`Self::encode`] has written.
    pub fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let day = reader.varint_i64()?;
        let as_of = reader.varint()?;
        let flags = reader.u8().filter(|flags| *flags < 4)?;
        Some(Self {
            day,
            as_of,
            replaces: if flags & 1 == 0 {
                None
            } else {
                Some(ItemRef::decode(reader)?)
            },
            content: if flags & 2 == 0 {
                None
            } else {
                Some(ArchivedDay::decode(reader)?)
            },
        })
    }
}

/// Encodes an entry that closes the days that have ended by `before_ms`, so that they accept only backfill. It also
/// invalidates all listings that were prepared before it. `now_ms` is the leader's clock. Both times are Unix
/// milliseconds.
pub fn encode_opening_entry(now_ms: i64, before_ms: i64) -> Bytes {
    let mut out = header(KIND_ARCHIVE_OPENING, now_ms, 32);
    put_i64(&mut out, before_ms);
    seal(out)
}

/// Encodes an entry that replaces days by their items in the archive. `now_ms` is the leader's clock, Unix
/// milliseconds.
pub fn encode_listing_entry(now_ms: i64, listings: &[Listing]) -> Bytes {
    let mut out = header(KIND_ARCHIVE_LISTING, now_ms, 32 + 100 * listings.len());
    put_u64(&mut out, listings.len() as u64);
    listings.iter().for_each(|listing| listing.encode(&mut out));
    seal(out)
}

/// Encodes an entry that discards the archived days that are stored in `items`. `now_ms` is the leader's clock, Unix
/// milliseconds. If `forgets_newest` is set, a series whose newest sample was in one of the days forgets that sample,
/// so that it can be written again. This option needs format level 8.
pub fn encode_discarding_entry(now_ms: i64, items: &[ItemRef], forgets_newest: bool) -> Bytes {
    let kind = if forgets_newest {
        KIND_ARCHIVE_FORGETTING
    } else {
        KIND_ARCHIVE_DISCARDING
    };
    let mut out = header(kind, now_ms, 32 + 32 * items.len());
    put_u64(&mut out, items.len() as u64);
    items.iter().for_each(|item| item.encode(&mut out));
    seal(out)
}

/// Reads a count, followed by that many values.
pub(super) fn list<T>(reader: &mut Reader<'_>, one: fn(&mut Reader<'_>) -> Option<T>) -> Option<Vec<T>> {
    let count = reader.varint_usize().filter(|n| *n <= reader.remaining())?;
    (0..count).map(|_| one(reader)).collect()
}
