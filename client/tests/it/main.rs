//! The client against scripted in-process servers.

// `unwrap` is allowed in helper functions too, because a panic there fails the test that called the helper.
#![allow(clippy::unwrap_used)]

mod calls;
mod fake;
mod follow;
mod write_stream;
