//! The limits and the context for decoding a request with log lines, and the result.

use quorate_line::Line;

/// The limits of a tenant's lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LineLimits {
    /// The limit on a line's text, set by `max_line_bytes`. A longer text is truncated, and its line gets the metadata
    /// `truncated_bytes`.
    pub line_bytes: usize,
    /// The limit on the number of a line's fields of structured metadata, set by `max_line_fields`. The fields beyond
    /// the limit are joined into one field.
    pub fields: usize,
}

impl LineLimits {
    /// The limits of a cluster that sets none.
    pub const DEFAULT: LineLimits = LineLimits {
        line_bytes: 256 << 10,
        fields: 1_000,
    };
    /// The maximum [memory](Line::memory_bytes) that a line may take together with its stream. Both have to fit into
    /// one Raft entry.
    pub const MEMORY_BYTES: usize = 512 << 10;
}

/// What a decoder needs besides the body.
#[derive(Debug, Clone, Copy)]
pub struct LineContext<'a> {
    /// The limits of the tenant.
    pub limits: LineLimits,
    /// The maximum memory that the lines of the request may take.
    pub max_memory_bytes: usize,
    /// The timestamp for lines that don't state one, in nanoseconds since the Unix epoch.
    pub now_ns: u64,
    /// The query parameters of the URL, as names and values. Only JSON lines, `_bulk` and syslog use them.
    pub parameters: &'a [(String, String)],
}

/// The lines of one request.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DecodedLines {
    /// The lines, in the order of the request.
    pub lines: Vec<Line>,
    /// A hash of the request, for detecting resends. It is set only if an identical request must be a resend and can't
    /// be new data. That is the case if every line has its own time, and either the times are not all equal or a time
    /// has sub-millisecond precision.
    pub fingerprint: Option<u64>,
    /// Whether to skip lines that are already stored with the same stream, time, text and metadata, no matter which
    /// request brought them and how long ago. Checking that requires a read of the stored lines. The flag is set when
    /// such duplicates can only be resends, as for lines with ids.
    pub only_missing: bool,
    /// How many of `lines` were truncated to fit the limits.
    pub truncated: u64,
    /// How many of `lines` were given their arrival time, because their stated time is implausible or seems to be in
    /// another time zone.
    pub retimed: u64,
    /// The approximate memory that `lines` take.
    pub memory_bytes: usize,
}
