//! Finds the level of a line. All ways in share these tables.

mod fields;
mod names;
mod text;
mod words;

pub(super) use fields::{SEVERITY_NUMBER, Stated, is_label, is_level_field, stated};
pub use names::is_level_name;
pub(super) use names::{LEVELS, Level, SEVERITIES, of_severity};
pub(super) use text::of_text;
