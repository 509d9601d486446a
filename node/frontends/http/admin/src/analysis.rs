//! The routes below `/api/v1/analysis`.

use axum::extract::{Request, State};
use quorate_analysis_api::advise::{AdviseParams, Report};
use quorate_analysis_api::diagnose::{self, DiagnoseParams, Diagnosis, Subject};
use quorate_analysis_api::explain::{self, ExplainParams, Explanations};
use quorate_analysis_api::related::{Related, RelatedParams};
use quorate_http_server::app::{App, grant};
use quorate_http_server::query_call::{QueryCall, about, read_call};
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_http_server::routes::description::Body::Form;
use quorate_http_server::routes::description::{ErrorFormat, optional, required};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::Method::{Get, Post};
use quorate_http_server::routes::route::{READ, Section, typed_route};
use quorate_http_server::routes::schema::Schema::{Integer, Text};
use quorate_http_server::routes::schema::TEXTS;

#[rustfmt::skip]
pub(super) fn section() -> Section {
    let routes = vec![
        typed_route(&[Get, Post], "/api/v1/analysis/explain", explain)
            .guard(READ, "explain")
            .describe("Say why the values of an expression are usual or unusual")
            .details("The most unusual series comes first. Its `score` is that of `anomaly_score`.")
            .parameters(&[
                required("query", Text, "An instant vector, or an expression that calls `anomaly_score` on one."),
                optional("time", Text, "The time of the values. Default: now."),
                optional("limit", Integer, "The maximum number of series. 0 returns all. Default: 20."),
            ])
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[422]),
        typed_route(&[Get, Post], "/api/v1/analysis/diagnose", diagnose)
            .guard(READ, "diagnose")
            .describe("Rank the series that changed with an alert, with an expression, or at a time")
            .details("It takes `alert`, or `query`, or `time` alone. It refuses `partial_response`.")
            .parameters(&[
                optional("alert", Text, "The name of an alert, or a selector over its labels."),
                optional("query", Text, "A PromQL expression."),
                optional("time", Text, "About when the change began. Default with `query`: now."),
                optional("before", Text, "The duration before that time that is compared, at most `7d`. The default follows the data."),
                optional("after", Text, "The duration after that time that is compared, at most `7d`. The default follows the data."),
                optional("match[]", TEXTS, "Compare only the series that match one of these selectors."),
                optional("limit", Integer, "The maximum number of changes, from 1 to 100. Default: 10."),
            ])
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[404, 422]),
        typed_route(&[Get, Post], "/api/v1/analysis/related", related)
            .guard(READ, "related")
            .describe("Find the queries for the lines and spans of a series or an alert")
            .details("They select the same service, instance, pod or host. A query that would find nothing is left out.")
            .parameters(&[
                optional("series", Text, "The labels of the series or the alert, as a selector."),
                optional("query", Text, "The PromQL that has made it. The `=` matchers of its first selector count as labels too."),
                optional("start", Text, "The start of the time range. Default: an hour before its end."),
                optional("end", Text, "Its end. Default: now."),
            ])
            .parameters(READ_OPTIONS)
            .request(Form),
        typed_route(&[Get, Post], "/api/v1/analysis/advise", advise)
            .guard(READ, "advise")
            .describe("List what could be dropped, aggregated or scraped less often")
            .details("Hot shards are listed only with the role `read@*`.")
            .parameters(&[
                optional("limit", Integer, "The most lines of each kind, from 1 to 100. Default: 10."),
                optional("history", Text, "How long a metric must have been unread, and an alert firing or silent. Default: `7d`."),
                optional("timeout", Text, "The longest duration of the request. Default and maximum: `read.timeout`."),
            ])
            .request(Form),
    ];
    Section {
        title: "Analysis",
        introduction: "These routes are Quorate's own. They read the series of one tenant, as a query does.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

async fn explain(State(app): State<App>, request: Request) -> JsonResult<Explanations> {
    let (QueryCall { apis, caller, params }, _) = read_call(&app, request).await?;
    let explain = ExplainParams {
        query: params.get("query").unwrap_or_default().to_owned(),
        time_ms: params.time_or("time", app.clock.now_ms())?,
        limit: params.count("limit")?.unwrap_or(explain::DEFAULT_LIMIT),
        read: params.read_options()?,
    };
    explain.check_time()?;
    let explanations = apis.analysis.explain(caller, explain).await;
    Envelope::of(&explanations.map_err(|error| about(error, "query"))?)
}

async fn diagnose(State(app): State<App>, request: Request) -> JsonResult<Diagnosis> {
    let (QueryCall { apis, caller, params }, _) = read_call(&app, request).await?;
    let text = |name| params.get(name).map(str::to_owned);
    let time_ms = params.get("time").map(|_| params.time("time")).transpose()?;
    let diagnose = DiagnoseParams {
        subject: Subject::of(text("alert"), text("query"), time_ms, app.clock.now_ms())?,
        limit: params.count("limit")?.unwrap_or(diagnose::DEFAULT_LIMIT),
        before_ms: params.duration_ms("before")?,
        after_ms: params.duration_ms("after")?,
        matches: params.all("match[]"),
        read: params.read_options()?,
    };
    Envelope::of(&apis.analysis.diagnose(caller, diagnose).await?)
}

async fn related(State(app): State<App>, request: Request) -> JsonResult<Related> {
    const HOUR_MS: i64 = 3_600_000;
    let (QueryCall { apis, caller, params }, _) = read_call(&app, request).await?;
    let end_ms = params.time_or("end", app.clock.now_ms())?;
    let related = RelatedParams {
        series: params.get("series").map(str::to_owned),
        query: params.get("query").map(str::to_owned),
        start_ms: params.time_or("start", end_ms.saturating_sub(HOUR_MS))?,
        end_ms,
        read: params.read_options()?,
    };
    Envelope::of(&apis.analysis.related(caller, related).await?)
}

async fn advise(State(app): State<App>, request: Request) -> JsonResult<Report> {
    let reads_all = grant(request.extensions())?.reads_all;
    let (call, _) = read_call(&app, request).await?;
    let params = AdviseParams {
        limit: call.params.count("limit")?.unwrap_or(AdviseParams::DEFAULT_LIMIT),
        history_ms: call
            .params
            .duration_ms("history")?
            .unwrap_or(AdviseParams::DEFAULT_HISTORY_MS),
        reads_all,
    };
    Envelope::of(&call.apis.analysis.advise(call.caller, params).await?)
}
