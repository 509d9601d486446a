//! The columnar store of records: the state machine of one replica. It is deterministic and synchronous, and has no
//! clock. A [`Signal`] declares what its records are.
//!
//! - A write is a list of *parts*. Applying it adds the parts to the *head*, in memory.
//! - A flush sorts the head into *runs* and writes a *block*. A block is an immutable file of *row groups*, with an
//!   index that names the row groups in which a value may occur. Parts and row groups are both *tables* of columns.
//! - The *manifest* names the files that make up the durable state.
//! - Backups move the oldest blocks to the archive. An archived block is called an *item*.
//!
//! `docs/reference/formats.md` specifies all formats.

mod alternatives;
mod archivable;
mod archive_apply;
mod archive_entry;
mod archived;
mod archived_file;
mod block;
mod builder;
mod by_time;
mod column_scan;
mod columns;
mod compaction;
mod deletions;
mod dictionary;
mod disk_limit;
mod drafts;
mod entry;
mod error;
mod extent;
pub mod field;
mod files;
mod fingerprints;
mod flush;
mod gap;
mod head;
mod index;
mod install;
mod intervals;
mod key_filter;
mod keys;
mod listings;
mod manifest;
mod masks;
pub mod page;
mod part;
mod prefetch;
mod reader;
mod restore;
mod retention;
mod rewrite;
mod rows;
mod scan;
mod scrub;
pub mod select;
mod signal;
mod snapshot;
mod store;
mod streams;
mod table;
mod text;
pub mod values;
mod writer;

pub use archived_file::Need;
pub use block::RowGroup;
pub use builder::TableBuilder;
pub use by_time::{ByTime, Found};
pub use column_scan::{Matches, Scan, VisitMatches};
pub use columns::Arrival;
pub use dictionary::Dictionary;
pub use disk_limit::{DiskUsage, Relief};
pub use entry::{Checkpoint, Command, Extension, Position, describe_entry, encode_entry};
pub use error::{Result, StoreError};
pub use extent::{Bounds, Extent};
pub use install::Install;
pub use keys::{FieldKeys, Lookup};
pub use listings::Listing;
pub use masks::Mask;
pub use part::{Part, decode_message, encode_message, encode_part, latest_time_of_part, tenant_of_part};
pub use reader::Reader;
pub use restore::Omitted;
pub use rows::{Decoded, Numbers, RowDecoder, Rows};
pub use scan::{RunKeys, Scanner, Source};
pub use scrub::{Scrub, Verified, verify_directory};
pub use signal::{IdColumn, Items, Order, Signal};
pub use snapshot::Snapshot;
pub use store::{Checksum, MAX_PENDING_DELETIONS, MAX_SORT_BYTES, Options, PartOutcome, Stats, Store};
pub use streams::stream as decode_stream;
pub use table::{Run, Table};
pub use text::Texts;
