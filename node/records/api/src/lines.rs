//! The interface between frontends and the groups that store log lines.

use quorate_api::{ApiError, Caller, Change, ReadOptions, parsing};
use quorate_attribute::{Text, Window};
use quorate_ingest::lines::{DecodedLines, LineLimits};
use quorate_line::{Direction, Entry, Label};
use quorate_logql::{PatternSteps, Patterns, QueryError, Times};
use quorate_promql::value::Value;
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::reply::{Listed, Reply, Restored};

/// The maximum number of lines in one page.
pub const MAX_LINES: usize = 10_000;
/// The memory limit of a page. A page ends early when its lines reach this size.
pub const MAX_PAGE_BYTES: usize = 16 << 20;

/// A request for one page of lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineSearch {
    /// A selector and its stages.
    pub query: String,
    /// The time range of the lines.
    pub window: Window,
    /// The order in which the lines are returned.
    pub direction: Direction,
    /// The maximum number of lines in the page, from 1 to [`MAX_LINES`].
    pub limit: usize,
    /// The [`LinePage::next`] of the previous page. The search must be the same as for that page, except for `limit`.
    pub cursor: Option<String>,
}

/// One page of lines.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinePage {
    /// The lines, in the order of the search. Lines with the same stream and time are in the order of their arrival,
    /// which is reversed in a backward search.
    pub entries: Vec<Entry>,
    /// The cursor of the next page, if more lines may follow. A page that has a cursor and fewer entries than the limit
    /// has reached [`MAX_PAGE_BYTES`]. The cursor is safe in a URL.
    pub next: Option<String>,
    /// The position from which [`LineApi::follow`] returns the lines that this search couldn't see yet. It is safe in a
    /// URL.
    pub position: String,
    /// How much was read to produce the page.
    pub scanned: Scanned,
}

/// The lines that have arrived after a position.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Arrived {
    /// The lines, sorted by time.
    pub entries: Vec<Entry>,
    /// The position after `entries`, from which the next call continues.
    pub position: String,
    /// Whether more lines have arrived than one response holds.
    pub has_more: bool,
}

/// How much a query has read. Lines that the index or the store's filter ruled out are not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scanned {
    /// The number of lines.
    pub lines: u64,
    /// The total size of the lines' texts in bytes. Texts that were not read don't count.
    pub bytes: u64,
}

/// Selects the lines that a list is made from, or that are deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineSelection {
    /// A selector, with filters on the text and on structured metadata. When it selects lines for a list, it may be
    /// `{}`, which matches all lines.
    pub query: String,
    /// The time range of the lines.
    pub window: Window,
}

/// A request for the patterns of lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PatternSearch {
    /// A selector and its stages.
    pub query: String,
    /// The times of the lines, and the steps in which they are counted.
    pub steps: PatternSteps,
    /// Whether the lines of different services are counted apart.
    pub by_service: bool,
}

/// A node that may still have deleted lines on its disk. Queries no longer see those lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingErasure {
    /// The id of the node.
    pub node: u64,
    /// How many of the tenant's deletions the node's replicas have not erased yet. `None` if the node doesn't respond.
    pub deletions: Option<u64>,
}

/// Stores and finds the lines of the caller's tenant. Invalid LogQL is [`ErrorCode::BadData`], with its line and column.
pub trait LineApi: Send + Sync {
    /// Returns the limits that apply when a tenant's requests are decoded.
    fn limits(&self, _tenant: &str) -> LineLimits {
        LineLimits::DEFAULT
    }

    /// Stores lines, and counts the request under `protocol`. Returns when a majority has synced all lines. After an
    /// error, some lines may be stored. A request with a fingerprint can then be retried, and its lines are stored only
    /// once.
    fn store<'a>(&'a self, _protocol: &'static str, _: &'a Caller, _: &'a DecodedLines) -> Reply<'a, ()> {
        refused()
    }

    /// Like [`LineApi::store`], but stores only the lines that the tenant doesn't have. Equal lines must be sent in one
    /// request, because their occurrences are counted: a line that the request has three times and the tenant has once
    /// is added twice.
    fn restore<'a>(&'a self, _: &'a Caller, _: &'a DecodedLines, _is_dry_run: bool) -> Reply<'a, Restored> {
        refused()
    }

    /// Returns one page of lines. Fails if it can't read all that it needs in time.
    fn search<'a>(&'a self, _: &'a Caller, _: LineSearch, _: ReadOptions) -> Reply<'a, LinePage> {
        refused()
    }

    /// Returns the lines of a query that have arrived after a position, whatever their timestamps, without waiting for
    /// new ones. Each line is returned once, even if the calls go to different nodes.
    fn follow<'a>(
        &'a self,
        _: &'a Caller,
        _query: String,
        _position: String,
        _: ReadOptions,
    ) -> Reply<'a, Arrived> {
        refused()
    }

    /// The result of a metric query.
    fn metrics<'a>(
        &'a self,
        _: &'a Caller,
        _query: String,
        _: Times,
        _: ReadOptions,
    ) -> Reply<'a, (Value, Scanned)> {
        refused()
    }

    /// The patterns of all lines that a query finds.
    fn patterns<'a>(&'a self, _: &'a Caller, _: PatternSearch, _: ReadOptions) -> Reply<'a, Patterns> {
        refused()
    }

    /// The names of the labels of streams.
    fn label_names<'a>(&'a self, _: &'a Caller, _: LineSelection, _: ReadOptions) -> Reply<'a, Listed<Text>> {
        refused()
    }

    /// The values of a label of streams.
    fn label_values<'a>(
        &'a self,
        _: &'a Caller,
        _name: String,
        _: LineSelection,
        _: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        refused()
    }

    /// The labels of each stream.
    fn streams<'a>(
        &'a self,
        _: &'a Caller,
        _: LineSelection,
        _: ReadOptions,
    ) -> Reply<'a, Listed<Vec<Label>>> {
        refused()
    }

    /// Hides the matching lines that are stored now, and records who deleted them. Their bytes are erased soon after.
    fn delete<'a>(&'a self, _: &'a Caller, _: LineSelection, _: Change) -> Reply<'a, ()> {
        refused()
    }

    /// Returns the nodes that may still have bytes of the tenant's deleted lines. The list is empty once all are
    /// erased.
    fn pending_erasures<'a>(&'a self, _: &'a Caller) -> Reply<'a, Vec<PendingErasure>> {
        refused()
    }
}

/// Converts the error of a query into an API error.
pub fn query_error(error: QueryError) -> ApiError {
    let code = match error {
        QueryError::Invalid(_) => ErrorCode::BadData,
        QueryError::TooLarge(_) => ErrorCode::QueryLimit,
        QueryError::Refused(_) => ErrorCode::Overloaded,
        QueryError::Aborted => ErrorCode::Timeout,
    };
    ApiError::new(code, error.to_string())
}

/// Calls `parse` with the text of a query. The call runs on a blocking thread if it may compile regular expressions.
pub async fn parse_query<T: Send + 'static>(
    tenant: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    // Also look for the stages and functions that take a regular expression, because they have no `~` operator.
    let is_quick = parsing::is_quick(text) && !text.contains("regex") && !text.contains("label_replace");
    let text = text.to_owned();
    parsing::parse(tenant, is_quick, move || parse(&text)).await
}

/// A `LineApi` that refuses every call, for tests of frontends.
#[derive(Debug)]
pub struct NoLines;

impl LineApi for NoLines {}

fn refused<T: Send + 'static>() -> Reply<'static, T> {
    Box::pin(async { Err(ApiError::new(ErrorCode::Disabled, "this node stores no lines")) })
}
