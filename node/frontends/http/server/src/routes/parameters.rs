//! Parameters that routes of several sections take.

use super::description::{Parameter, optional, required};
use super::schema::Schema::{Boolean, Enum, Integer, Text};
use super::schema::TEXTS;

/// The start of an optional time range.
pub const START: Parameter = optional("start", Text, "The earliest timestamp. Default: no bound.");
/// The end of an optional time range.
pub const END: Parameter = optional("end", Text, "The latest timestamp. Default: no bound.");
/// The limit on results.
pub const LIMIT: Parameter = optional(
    "limit",
    Integer,
    "The maximum number of results. 0, the default, returns all.",
);
/// The series that a request is about.
pub const SELECTORS: Parameter = required("match[]", TEXTS, "A series selector, such as `up{job=\"node\"}`.");

/// The parameters of every route that reads series. The reference lists them once.
pub const READ_OPTIONS: &[Parameter] = &[
    optional(
        "timeout",
        Text,
        "The longest duration of the request. Default and maximum: `read.timeout`.",
    ),
    optional(
        "read",
        Enum(&["linearizable", "bounded", "local"]),
        "The read level: how fresh the data must be. The configuration sets the default.",
    ),
    optional(
        "max_staleness",
        Text,
        "The duration that a `bounded` read may lag behind. It implies `read=bounded`.",
    ),
    optional(
        "partial_response",
        Boolean,
        "Leave out the shards that can't be read and name them in `warnings`, instead of failing. Reads of traces and logs refuse it.",
    ),
];
