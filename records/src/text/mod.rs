//! The text of records. A text is stored as a *template* and *variables*. In the template, numbers, ids, addresses and
//! times of day are replaced by *slots*, and each slot has a variable of 64 bits. Records share their templates, so
//! most searches read only the templates. In a row group, the values of fields that vary are replaced by slots too, and
//! are stored as *strings*.

mod columns;
mod extract;
mod fields;
mod ids;
mod keys;
mod punctuation;
mod row_group;
mod search;
mod slot;
mod split;
mod strings;
mod templates;
mod variables;

pub(crate) use keys::{longest_id, lookup, put_keys};
pub(crate) use row_group::GroupTexts;
pub(crate) use search::keep_passing;
pub(crate) use split::split;
pub(crate) use strings::Strings;
pub(crate) use templates::Templates;
pub use variables::Texts;
pub(crate) use variables::{Variables, encode_by_row};
