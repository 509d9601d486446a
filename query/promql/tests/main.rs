//! Integration tests of the parser.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod parser;
mod parser_properties;
