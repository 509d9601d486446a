//! The types of log lines that decoders, the store and LogQL share. Code calls them *lines*, because *log* means the
//! Raft log.

mod batch;
mod entry;
mod line;
pub mod logfmt;
pub mod quoted;

pub use batch::{LineBatch, LineField, LineFilter, Needs, matches};
pub use entry::{Direction, Entry};
pub use line::{DETECTED_LEVEL, EXTRACTED, Label, Line, LineStream, SERVICE_NAME};
