//! What all routes of Loki's API share: the request, the search for lines, and the form of responses and errors.

use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::response::Response;
use quorate_api::{ApiError, Caller, ReadOptions, ResponseBudget, ResponseCharge};
use quorate_attribute::Window;
use quorate_backend::Apis;
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::query_call::{QueryCall, read_call, within};
use quorate_http_server::response::{add_retry_after, plain, status_of, with_error_code};
use quorate_http_server::success::Success;
use quorate_line::{Direction, Entry};
use quorate_logql::Query;
use quorate_proto::ErrorCode;
use quorate_records_api::{LineSearch, Listed, MAX_LINES, MAX_LISTED, Scanned, parse_query, query_error};
use schemars::JsonSchema;
use serde::Serialize;

use crate::times;

/// The maximum memory for the lines of one response.
const MAX_FOUND_BYTES: u64 = 64 << 20;
/// The number of lines that a request without a limit gets.
const DEFAULT_LINES: usize = 100;
/// Work on more bytes of lines than this is moved off the async worker, because it would delay the worker's other
/// tasks.
pub(crate) const LONG_WORK_BYTES: u64 = 256 << 10;

/// A request to Loki's API.
pub(crate) struct Call {
    pub(crate) apis: Apis,
    pub(crate) caller: Caller,
    pub(crate) params: Params,
    pub(crate) read: ReadOptions,
    pub(crate) timeout: Duration,
    pub(crate) now_ms: i64,
    /// Whether the client wants structured metadata and parsed labels apart from the labels of streams.
    pub(crate) is_categorized: bool,
    /// Whether the client is Logs Drilldown.
    pub(crate) is_drilldown: bool,
    pub(crate) budget: ResponseBudget,
    arrived: Instant,
}

/// The lines of one response.
pub(crate) struct Found {
    pub(crate) entries: Vec<Entry>,
    pub(crate) next: Option<String>,
    pub(crate) scanned: Scanned,
    pub(crate) charge: ResponseCharge,
}

/// What a query has cost.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiStats")]
pub(crate) struct Stats {
    summary: Summary,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(inline)]
struct Summary {
    bytes_processed_per_second: u64,
    lines_processed_per_second: u64,
    /// The bytes of the texts that were read, after the index and the store's filter.
    total_bytes_processed: u64,
    /// The number of these lines.
    total_lines_processed: u64,
    /// The execution time, in seconds.
    exec_time: f64,
    total_entries_returned: usize,
}

#[derive(Serialize)]
pub(crate) struct Envelope<T> {
    status: &'static str,
    data: T,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// Reads the request, runs `run` within its deadline, and writes the result.
pub(crate) async fn respond<R: Future<Output = Result<Success, ApiError>>>(
    app: &App,
    request: Request,
    run: impl FnOnce(Call) -> R,
) -> Response {
    let gzip = body::takes_gzip(request.headers());
    let outcome = async {
        let call = Call::read(app, request).await?;
        within(call.caller.deadline, call.timeout, run(call)).await
    };
    match outcome.await {
        Ok(success) => success.respond(gzip),
        Err(error) => failure(&error),
    }
}

/// An error in plain text, which Loki's clients show as it is.
pub(crate) fn failure(error: &ApiError) -> Response {
    let mut response = plain(status_of(error), error.message.clone());
    add_retry_after(&mut response, error);
    with_error_code(response, error)
}

impl Call {
    pub(crate) async fn read(app: &App, request: Request) -> Result<Call, ApiError> {
        let arrived = Instant::now();
        let flags = request.headers().get_all("x-loki-response-encoding-flags").iter();
        let is_categorized = flags
            .filter_map(|flags| flags.to_str().ok())
            .any(|flags| flags.split(',').any(|flag| flag.trim() == "categorize-labels"));
        let tags = request
            .headers()
            .get("x-query-tags")
            .and_then(|tags| tags.to_str().ok());
        let is_drilldown = tags.is_some_and(|tags| tags.contains("grafana-lokiexplore-app"));
        let (QueryCall { apis, caller, params }, timeout) = read_call(app, request).await?;
        let call = Call {
            read: params.read_options()?,
            now_ms: app.clock.now_ms(),
            budget: app.metrics.responses().clone(),
            apis,
            caller,
            params,
            timeout,
            is_categorized,
            is_drilldown,
            arrived,
        };
        call.refuse("shards", "a query always reads all lines that it selects")?;
        Ok(call)
    }

    /// Refuses a parameter that would otherwise be ignored.
    pub(crate) fn refuse(&self, name: &str, why: &str) -> Result<(), ApiError> {
        match self.params.get(name) {
            Some(_) => Err(invalid(name, &format!("{why}; leave it out"))),
            None => Ok(()),
        }
    }

    pub(crate) fn range(&self) -> Result<Window, ApiError> {
        times::range(&self.params, self.now_ms)
    }

    pub(crate) fn query(&self) -> Result<String, ApiError> {
        let text = self.params.get("query").map(str::to_owned);
        text.ok_or_else(|| invalid("query", "expected LogQL, such as {service_name=\"shop\"}"))
    }

    pub(crate) async fn parsed_query(&self) -> Result<Query, ApiError> {
        let parse = |text: &str| quorate_logql::parse(text).map_err(query_error);
        parse_query(&self.caller.tenant, &self.query()?, parse).await
    }

    /// The number of lines that the parameter `name` asks for.
    pub(crate) fn line_limit(&self, name: &str) -> Result<usize, ApiError> {
        match self.params.count(name)?.unwrap_or(DEFAULT_LINES) {
            limit @ 1..=MAX_LINES => Ok(limit),
            limit => Err(invalid(
                name,
                &format!(
                    "expected 1 to {MAX_LINES} lines, found {limit}; get more lines in several requests"
                ),
            )),
        }
    }

    /// Reads pages until the search's limit is reached or no lines are left, because Loki's clients assume that there
    /// are no more lines if they get fewer than their limit. Lines within `interval_ns` of the previous line are
    /// skipped. As in Loki, the end of the window is excluded.
    pub(crate) async fn find(&self, mut search: LineSearch, interval_ns: u64) -> Result<Found, ApiError> {
        let mut found = Found {
            entries: Vec::new(),
            next: None,
            scanned: Scanned::default(),
            charge: self.charge(0)?,
        };
        if search.window.start_ns == search.window.end_ns {
            return Ok(found);
        }
        search.window.end_ns -= 1;
        loop {
            let page = self
                .apis
                .lines
                .search(&self.caller, search.clone(), self.read)
                .await?;
            found.scanned.lines += page.scanned.lines;
            found.scanned.bytes += page.scanned.bytes;
            for entry in page.entries {
                let is_near = |last: &Entry| last.time_ns.abs_diff(entry.time_ns) < interval_ns;
                if !found.entries.last().is_some_and(is_near) {
                    found.push(entry)?;
                    search.limit = search.limit.saturating_sub(1);
                }
            }
            if search.limit == 0 || page.next.is_none() {
                found.next = page.next.filter(|_| interval_ns == 0);
                return Ok(found);
            }
            match found.entries.last().filter(|_| interval_ns > 0) {
                // Move the window instead of using the cursor, which would read all the skipped lines.
                Some(last) => match beyond(&search, last.time_ns, interval_ns) {
                    Some(window) => (search.window, search.cursor) = (window, None),
                    None => return Ok(found),
                },
                None => search.cursor = page.next,
            }
        }
    }

    pub(crate) fn stats(&self, scanned: Scanned, returned: usize) -> Stats {
        let seconds = self.arrived.elapsed().as_secs_f64();
        let rate = |count: u64| (count as f64 / seconds.max(1e-6)) as u64;
        Stats {
            summary: Summary {
                bytes_processed_per_second: rate(scanned.bytes),
                lines_processed_per_second: rate(scanned.lines),
                total_bytes_processed: scanned.bytes,
                total_lines_processed: scanned.lines,
                exec_time: seconds,
                total_entries_returned: returned,
            },
        }
    }

    pub(crate) fn charge(&self, bytes: u64) -> Result<ResponseCharge, ApiError> {
        self.budget.charge(&self.caller.tenant, bytes)
    }

    /// A response with this body.
    pub(crate) fn json(&self, body: &impl Serialize) -> Result<Success, ApiError> {
        Success::charged_json(body, self.charge(0)?)
    }

    /// A response with this `data`.
    pub(crate) fn data(&self, data: impl Serialize, warnings: Vec<String>) -> Result<Success, ApiError> {
        self.json(&Envelope::of(data, warnings))
    }
}

impl<T> Envelope<T> {
    pub(crate) fn of(data: T, warnings: Vec<String>) -> Envelope<T> {
        Envelope {
            status: "success",
            data,
            warnings,
        }
    }
}

impl Found {
    fn push(&mut self, entry: Entry) -> Result<(), ApiError> {
        let bytes = entry.memory_bytes() as u64;
        if self.charge.bytes() + bytes > MAX_FOUND_BYTES && !self.entries.is_empty() {
            let message = format!(
                "a response holds at most {} MiB of lines, which are only {} of these; lower the limit, or the batch of logcli",
                MAX_FOUND_BYTES >> 20,
                self.entries.len()
            );
            return Err(ApiError::new(ErrorCode::QueryLimit, message));
        }
        self.charge.grow(bytes)?;
        self.entries.push(entry);
        Ok(())
    }
}

/// Returns the rest of a search's window that is at least `distance_ns` past `time_ns` in the search's direction, or
/// `None` if nothing is left.
fn beyond(search: &LineSearch, time_ns: u64, distance_ns: u64) -> Option<Window> {
    let mut window = search.window;
    match search.direction {
        Direction::Forward => window.start_ns = time_ns.checked_add(distance_ns)?,
        Direction::Backward => window.end_ns = time_ns.checked_sub(distance_ns)?,
    }
    (window.start_ns <= window.end_ns).then_some(window)
}

/// Returns a warning if a list of `what` may lack entries.
pub(crate) fn list_warnings<T>(what: &str, listed: &Listed<T>) -> Vec<String> {
    let warning = || {
        format!(
            "{what} may be missing: the list reached {MAX_LISTED} entries, or the time ran out; narrow the query or the time range"
        )
    };
    Vec::from_iter(listed.is_incomplete.then(warning))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::parse_query;

    #[tokio::test]
    async fn only_queries_without_regular_expressions_are_parsed_on_a_worker() {
        for (query, is_quick) in [
            (r#"{a="b"} |= "c" | json"#, true),
            (r#"{a=~"b"}"#, false),
            (r#"{a="b"} | regexp "(?P<c>.)""#, false),
            (
                r#"{a="b"} | line_format `{{ regexReplaceAll "c" .a "" }}`"#,
                false,
            ),
            (r#"label_replace(vector(1), "a", "b", "c", "d")"#, false),
        ] {
            let parsed_on = parse_query("a", query, |_| Ok(thread::current().id()))
                .await
                .unwrap();
            assert_eq!(parsed_on == thread::current().id(), is_quick, "{query}");
        }
    }
}
