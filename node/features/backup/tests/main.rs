//! The integration tests of backups. They show that a signal which no crate knows is operated as spans are.

#![allow(clippy::unwrap_used)]

mod notes;
mod third_signal;
