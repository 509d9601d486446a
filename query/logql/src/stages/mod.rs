//! Runs stages on one line at a time.

mod parsers;
mod row;
mod runner;

pub use parsers::json_path;
pub(crate) use row::Row;
pub use runner::Stop;
pub(crate) use runner::{Runner, passes};
