//! Turns the bytes of a file into lines.
//!
//! No text is remembered between two reads. A line that may still be continued is left unconsumed and read again. So an
//! offset is all that a restart needs, and a file with a pending line takes no memory.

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
