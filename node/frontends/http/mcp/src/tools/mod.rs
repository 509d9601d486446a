//! The tools. To add one, write a struct of its arguments that implements [`Arguments`], and add it to [`ALL`] and to
//! `docs/reference/mcp.md`. The documentation of the struct and of its fields is what the model reads.

mod alerts;
pub(crate) mod analysis;
mod logs;
mod names;
mod promql;
mod samples;
pub(crate) mod trace;
mod trace_search;

use std::sync::LazyLock;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::call::Call;
use crate::report::Report;
use crate::response::{ListedTool, ToolHints};
use crate::schema::InputSchema;

/// The arguments of a tool, and the method that runs the tool with them.
trait Arguments: DeserializeOwned + JsonSchema + Send + 'static {
    /// Advice on how to correct a call that was refused because of its arguments.
    const ADVICE: &'static str;

    fn run(self, call: &Call) -> impl Future<Output = Result<Report, ApiError>> + Send;
}

type Run = fn(&Call, Value) -> BoxFuture<'_, Result<Report, ApiError>>;

pub(crate) struct Tool {
    pub(crate) name: &'static str,
    /// The label `handler` of the request metrics.
    pub(crate) label: &'static str,
    title: &'static str,
    advice: &'static str,
    schema: InputSchema,
    run: Run,
}

macro_rules! tool {
    ($name:literal, $title:literal, $arguments:ty) => {
        Tool {
            name: $name,
            label: concat!("mcp_", $name),
            title: $title,
            advice: <$arguments>::ADVICE,
            schema: InputSchema::of::<$arguments>(),
            run: run::<$arguments>,
        }
    };
}

/// All tools, in the order in which they are listed.
pub(crate) static ALL: LazyLock<Vec<Tool>> = LazyLock::new(|| {
    vec![
        tool!("list_alerts", "List alerts", alerts::ListAlerts),
        tool!("list_rules", "List rules", alerts::ListRules),
        tool!("list_silences", "List silences", alerts::ListSilences),
        tool!("diagnose", "Find what changed", analysis::Diagnose),
        tool!("explain", "Check whether values are usual", analysis::Explain),
        tool!("list_metrics", "List metrics", names::ListMetrics),
        tool!("list_labels", "List labels or their values", names::ListLabels),
        tool!("list_series", "List series", names::ListSeries),
        tool!("query", "Query metrics at one time", promql::Query),
        tool!("query_range", "Query metrics over time", promql::QueryRange),
        tool!("query_logs", "Query logs", logs::QueryLogs),
        tool!(
            "list_log_patterns",
            "Summarize logs by pattern",
            logs::ListLogPatterns
        ),
        tool!("search_traces", "Search traces", trace_search::SearchTraces),
        tool!("get_trace", "Get a trace", trace::GetTrace),
    ]
});

pub(crate) fn find(name: &str) -> Option<&'static Tool> {
    ALL.iter().find(|tool| tool.name == name)
}

fn run<A: Arguments>(call: &Call, arguments: Value) -> BoxFuture<'_, Result<Report, ApiError>> {
    Box::pin(async move {
        let unfit = |error: serde_json::Error| ApiError::new(ErrorCode::BadData, error.to_string());
        let arguments: A = serde_json::from_value(arguments).map_err(unfit)?;
        arguments.run(call).await
    })
}

impl Tool {
    /// Returns the tool's entry in the result of `tools/list`.
    pub(crate) fn listed(&'static self) -> ListedTool {
        ListedTool {
            name: self.name,
            title: self.title,
            description: &self.schema.description,
            input_schema: &self.schema,
            annotations: ToolHints::READ_ONLY,
        }
    }

    /// Calls the tool, and returns the text of its result.
    pub(crate) async fn call(&self, call: &Call, arguments: &Value) -> Result<String, ApiError> {
        let arguments = self.schema.check(arguments)?;
        Ok((self.run)(call, arguments).await?.finish())
    }

    /// Returns the text for a failed call. The error's message goes into a field and not into the notes, because it may
    /// quote a tenant's labels.
    pub(crate) fn explain_failure(&self, error: &ApiError) -> String {
        let mut report = Report::default();
        report.field("error", error.message.as_str());
        report.field("code", error.code.name());
        match error.code {
            ErrorCode::BadData | ErrorCode::NotFound | ErrorCode::Execution => report.note(self.advice),
            ErrorCode::QueryLimit | ErrorCode::Timeout => {
                report.note("Read less: shorten the time range, or select by more labels.");
            }
            code if code.retryable() => {
                let wait_s = error.retry_after_ms.unwrap_or(1_000).div_ceil(1_000).max(1);
                report.note(format!("The call is not at fault. Repeat it in {wait_s} s."));
            }
            _ => report.note("Repeating the call won't help. Report this error to the user."),
        }
        report.finish()
    }
}
