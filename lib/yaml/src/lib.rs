//! YAML documents whose nodes know their positions, so that all errors in a file are reported at once, each with its
//! line.

mod budget;
mod error;
mod explain;
mod fields;
mod node;
mod repair;
mod typed;
mod write;

pub use budget::check_aliases;
pub use error::SyntaxError;
pub use fields::{Diagnostic, Diagnostics, Fields};
pub use node::{Key, MAX_FILE_BYTES, Node, Value, line_beyond_defaults};
pub use typed::{deserialize, deserialize_all};
pub use write::{scalar, write};
