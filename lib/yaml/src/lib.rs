//! YAML documents whose nodes know where they stand, so that each error in a file is reported with its line, and all
//! of them at once.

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
