//! Integration tests of the decoders.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bad_input;
mod bad_input_2;
mod grpc;
mod lines;
mod messages;
mod no_allocation;
mod oracle;
mod oracle_2;
mod push;
mod spans;
