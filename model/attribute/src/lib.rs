//! The types that spans and log lines share: typed attributes, the stream that a record came from, filters and time
//! windows.

mod filter;
mod stream;
mod value;
mod window;

pub use filter::{Comparison, Filter, RecordField, Test, ValueRef};
pub use stream::{SERVICE_NAME, Stream, UNKNOWN_SERVICE};
pub use value::{Attribute, Column, Text, Value, find, list_bytes, text_bytes};
pub use window::Window;
