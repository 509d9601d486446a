//! Runs stages on one line at a time.

mod parsers;
mod row;
mod runner;

pub(crate) use row::Row;
pub(crate) use runner::{Runner, passes};
