//! The text of records. It is stored as a *template*, in which numbers, ids, addresses and times of day are replaced by
//! *slots*, and a *variable* of 64 bits for each slot. Records share their templates, so most searches read only those.

mod columns;
mod ids;
mod keys;
mod search;
mod slot;
mod split;
mod templates;
mod variables;

pub(crate) use keys::{longest_id, lookup, put_keys};
pub(crate) use search::keep_passing;
pub(crate) use split::split;
pub(crate) use templates::Templates;
pub use variables::Texts;
pub(crate) use variables::{Variables, encode_by_row};
