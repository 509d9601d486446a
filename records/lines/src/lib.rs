//! Stores log lines in the columns of a record store, and reads them.

mod batches;
mod page;
mod reader;
mod restore;
mod signal;

pub use page::{Cursor, LinePosition, Page, PageRequest, Stages, merge_pages};
pub use reader::{Lines, Tail};
pub use restore::{missing_part, unchanged, visit_tenant};
pub use signal::{LINES, line_table, stored_filter};
