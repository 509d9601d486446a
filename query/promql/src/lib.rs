//! PromQL without its engine: the syntax, and the options, values and errors of an evaluation.
//!
//! Crates that only read queries or pass results on import this one, so that a change to the engine doesn't rebuild
//! them.

pub mod ast;
mod height;
pub mod parse;
pub mod value;

pub use height::{MAX_HEIGHT, check_height};
pub use parse::{Features, ParseError, parse, parse_duration, parse_selector, parse_selectors, parse_with};
