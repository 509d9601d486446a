//! Tests of the store of lines.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod archive;
mod formats;
mod reads;
mod replica;
mod restore;
mod strings;
mod texts;
