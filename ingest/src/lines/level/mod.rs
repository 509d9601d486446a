//! Finds the level of a line. All ingestion protocols share these tables.

mod fields;
mod headers;
mod names;
mod text;
mod words;

pub(super) use fields::{LevelField, SEVERITY_NUMBER, Stated, is_label, stated};
pub use names::is_level_name;
pub(super) use names::{LEVELS, SEVERITIES, of_severity};
pub(super) use text::of_text;
pub use words::{colour_length, without_colours};
