//! Groups lines by their patterns, such as `user <_> logged in after <_>`.
//!
//! Each line is reduced to its shape, in which numbers, ids and times are holes (`reader`). Each Raft group counts its
//! lines of each shape (`counter`). Shapes that differ in a word with many values are merged (`similar`), and if there
//! are still too many, those that begin alike are folded (`fold`). A shape is written as a pattern that matches all its
//! lines (`shape`).
//!
//! Unlike in the Drain algorithm, no decision is taken while lines arrive. So the result depends neither on their order
//! nor on which Raft groups store them, unless a group has too many shapes to keep.

mod byte_set;
mod counter;
mod fold;
mod reader;
mod result;
mod shape;
mod similar;
mod variant;

pub use counter::{PatternCounter, PatternSteps, Shapes};
pub use result::{LinePattern, MAX_PATTERNS, Patterns};
