//! The integration tests of backups. They show that a new signal, which only these tests define, works just like spans.

#![allow(clippy::unwrap_used)]

mod notes;
mod third_signal;
