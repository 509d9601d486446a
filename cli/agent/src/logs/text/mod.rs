//! Turns the bytes of a file into lines.
//!
//! No text is kept between two reads. A line that may still be continued is left unconsumed, and is read again next
//! time. So only an offset is needed to resume after a restart, and a file with a pending line takes no memory.

mod backwards;
pub(super) mod container;
pub(super) mod encoding;
mod header;
mod join;
mod nesting;
mod past;
mod stack_trace;
#[cfg(test)]
mod tests;
mod time;
mod unread;

pub(super) use join::{Chunk, Flush, Notice, Parser};
pub(super) use past::{LineTime, Past};
