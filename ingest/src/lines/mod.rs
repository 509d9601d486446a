//! Reads log lines. `docs/reference/logs.md` says how each protocol is mapped, and what is truncated and repaired.

mod backlogs;
mod builder;
mod bulk;
pub mod calendar;
mod decoded;
mod fields;
mod format;
pub mod guessed;
mod index_name;
mod json_lines;
mod json_text;
mod label_string;
mod level;
mod loki;
mod loki_json;
mod otlp;
mod prefixes;
pub mod syslog;
mod time;

pub use bulk::{BulkAction, BulkItem, DecodedBulk};
pub use decoded::{DecodedLines, LineContext, LineLimits};
pub use format::{Additions, LineFormat, decode_bulk};
pub use level::{colour_length, is_level_name, without_colours};
