//! What flushed samples look like on disk.
//!
//! A block is an immutable set of RocksDB rows. A *column* holds consecutive values of one series. A *row group* is one
//! row with up to [`ROW_GROUP_COLUMNS`] such columns, ordered by metric, series and time, so that the series of one
//! metric are adjacent across all targets. *Times rows* hold the columns of timestamps. Equal columns of timestamps are
//! stored once, however many series use them. This is common, because the series of a target are scraped together.

mod archived;
mod cache;
mod layout;
mod reader;
mod scan;
mod source;
mod times;
mod writer;

use quorate_series::Labels;
use xxhash_rust::xxh3::Xxh3;

pub(crate) use super::block::BUCKET_MS;
pub(crate) use archived::{ArchivedRows, name_of_day, unreadable};
pub(crate) use layout::RowGroup;
pub(crate) use reader::{RowGroupReader, Window, corrupt_series};
pub(crate) use scan::RowGroupScan;
pub(crate) use source::Source;
pub(crate) use times::{ROW_COLUMNS, TimesRow};
pub(crate) use writer::{BlockWriter, WrittenBlock};

/// The maximum number of columns in one row group.
const ROW_GROUP_COLUMNS: usize = 256;
/// A row group or a row of timestamps is closed when it has this many bytes.
const ROW_BYTES: usize = 32 * 1024;
/// The maximum number of samples in one column.
const COLUMN_SAMPLES: usize = 2048;

/// Returns the *metric number* of a series, by which series are ordered on disk. It is a hash of the tenant and the
/// metric name. A collision only interleaves the series of two metrics.
pub(crate) fn metric_number(tenant: &str, labels: &Labels) -> u32 {
    let mut hasher = Xxh3::new();
    hasher.update(tenant.as_bytes());
    // This separator is unambiguous, because the byte occurs in no tenant and no metric name.
    hasher.update(&[0xff]);
    hasher.update(labels.get("__name__").unwrap_or_default().as_bytes());
    hasher.digest() as u32
}
