//! The integration tests of backups. They show that a new signal, which no crate knows about, works just like spans.

#![allow(clippy::unwrap_used)]

mod notes;
mod third_signal;
