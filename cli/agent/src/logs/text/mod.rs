//! Turns the bytes of a file into lines.
//!
//! Nothing is remembered between two reads. What may still be continued is left unconsumed, and read again. So an offset
//! is all that a restart needs, and a file that waits takes no memory.

mod backwards;
pub(super) mod container;
pub(super) mod encoding;
mod join;
mod nesting;
mod stack_trace;
#[cfg(test)]
mod tests;
mod time;

pub(super) use join::{Chunk, Flush, Notice, Parser};
