//! Finds the lines and spans that belong to a series or an alert.

pub(crate) mod identity;
mod metadata;
mod narrow;
mod signals;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_analysis_api::related::{Related, RelatedParams};
use quorate_api::{ApiError, Caller, InstantParams, QueryApi, parsing};
use quorate_attribute::Window;
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_query::ast::Expr;
use quorate_query::{Features, Value, parse_with};
use quorate_records_api::{LineApi, NS_PER_MS, TraceApi};
use quorate_series::quote::quote;
use quorate_series::{Labels, LabelsBuilder, MatchOp};

use identity::{Aspect, HOST, INSTANCE, POD, SCOPES, WORKLOAD, identities_of, without_port};
pub(crate) use metadata::filter_of_scopes;
use narrow::Narrowing;
pub(crate) use signals::Scan;
use signals::{Condition, Lines, OPERATIONS, Signal as _, Spans, has_condition_on};

/// The labels that describe an alert, and not where it comes from.
const LABELS_OF_ALERTS: [&str; 2] = ["alertname", "severity"];
/// The maximum number of additional labels, such as `team`, by which lines are narrowed down. Each label costs a
/// request.
const MAX_OTHER_LABELS: usize = 8;
/// How long before the requested time range the search for `node_uname_info` begins. In that metric, node_exporter
/// reports the name of a host.
const HOST_NAME_LOOKBACK_MS: u64 = 300_000;

/// Finds the lines and spans of the same service, instance, pod or host as a series.
#[derive(Clone)]
pub struct Relater {
    pub(crate) query: Arc<dyn QueryApi>,
    pub(crate) lines: Arc<dyn LineApi>,
    pub(crate) traces: Arc<dyn TraceApi>,
}

impl Relater {
    /// A relater over the node's read paths.
    pub fn new(context: &Context) -> Relater {
        Relater {
            query: context.query.clone(),
            lines: context.lines.clone(),
            traces: context.traces.clone(),
        }
    }

    /// Answers a request. It fails only if its parameters are invalid.
    pub async fn related(&self, caller: Caller, params: RelatedParams) -> Result<Related, ApiError> {
        if params.series.is_none() && params.query.is_none() {
            return Err(ApiError::new(ErrorCode::BadData, "give series, query or both"));
        }
        if params.end_ms < params.start_ms {
            return Err(ApiError::new(ErrorCode::BadData, "end must not be before start"));
        }
        let mut labels = LabelsBuilder::new();
        for (parameter, text) in [("query", params.query), ("series", params.series)] {
            let Some(text) = text else { continue };
            for (name, value) in &labels_of(&caller.tenant, parameter, text).await? {
                labels.set(name, value);
            }
        }
        let scan = Scan {
            caller: &caller,
            window: window_of(params.start_ms, params.end_ms),
            read: params.read,
        };
        Ok(self.find(scan, &labels.build()).await)
    }

    /// Finds the lines and the spans for a series' labels. If lines or spans can't be read, the error becomes a
    /// warning, so that the other signal is still returned.
    pub(crate) async fn find(&self, scan: Scan<'_>, labels: &Labels) -> Related {
        let mut warnings = Vec::new();
        let labels = &identity::of_subject(labels);
        let host_name = self.reported_host_name(scan, labels).await;
        let labels = match or_warning(host_name, "The names of hosts", &mut warnings) {
            Some(name) => &LabelsBuilder::from(labels).set("nodename", &name).build(),
            None => labels,
        };
        let (lines, spans) = tokio::join!(
            self.lines_of(scan, labels, &mut warnings),
            self.spans_of(scan, labels)
        );
        Related {
            lines: or_warning(lines, "Log lines", &mut warnings),
            spans: or_warning(spans, "Spans", &mut warnings),
            warnings,
        }
    }

    /// Returns the host name that node_exporter reports for the `instance` of a series. It is needed because an
    /// `instance` is often only an address. Returns `None` if the series has no `instance`, already has a `nodename`,
    /// or matches no single machine.
    async fn reported_host_name(&self, scan: Scan<'_>, labels: &Labels) -> Result<Option<String>, ApiError> {
        let (Some(instance), None) = (labels.get("instance"), labels.get("nodename")) else {
            return Ok(None);
        };
        let Window { start_ns, end_ns } = scan.window;
        let range_ms = (end_ns - start_ns) / NS_PER_MS + HOST_NAME_LOOKBACK_MS;
        // Match any port, because node_exporter listens on a different port than other exporters on the same machine.
        let same_machine = format!(r"\[?{}\]?(:\d+)?", regex_syntax::escape(without_port(instance)));
        let selector = format!("node_uname_info{{instance=~{}}}", quote(same_machine.as_bytes()));
        let params = InstantParams {
            query: format!("last_over_time({selector}[{range_ms}ms])"),
            time_ms: (end_ns / NS_PER_MS).cast_signed(),
            lookback_ms: None,
            read: scan.read,
        };
        let Value::Vector(samples) = self.query.instant(scan.caller.clone(), params).await?.value else {
            return Ok(None);
        };
        let reports = Vec::from_iter(samples.iter().map(|sample| &sample.labels));
        Ok(only_host_name(labels, reports).map(str::to_owned))
    }

    async fn lines_of(
        &self,
        scan: Scan<'_>,
        labels: &Labels,
        warnings: &mut Vec<String>,
    ) -> Result<Option<String>, ApiError> {
        let lines = Lines::open(&*self.lines, scan).await?;
        let mut narrowing = Narrowing::new(&lines, labels);
        let named_by = narrowing.identify().await?;
        // This search reads all streams, and may time out. An error only becomes a warning, because the streams that
        // were found by a label are still useful.
        let found = by_label_filters(&lines, labels, named_by, &narrowing.conditions).await;
        let has_failed = found.is_err();
        if let Some(query) = or_warning(found, "The metadata of log lines", warnings) {
            return Ok(Some(query));
        }
        if named_by.is_none() {
            // Select by scope alone only if the series is a total, such as the sum over a namespace. If the series
            // names a service, a label such as `cluster` would select only the lines of other services.
            let is_total = !identity::names_something(labels);
            if !is_total || !narrowing.add_scopes(SCOPES).await? {
                return Ok(None);
            }
        }
        let is_other = |name: &str| !identity::is_name(name) && !LABELS_OF_ALERTS.contains(&name);
        let others = labels
            .iter()
            .filter(|(name, _)| is_other(name) && lines.has_label(name));
        for (name, value) in Vec::from_iter(others.take(MAX_OTHER_LABELS)) {
            narrowing.add_equal(name, &[value]).await?;
        }
        if narrowing.conditions.is_empty() {
            return Ok(None);
        }
        // Pods and workloads need no further filter. The streams of a pod have no lines of other pods. A workload is
        // used when the pod has no lines, so the lines of the workload's other pods are wanted.
        if has_failed || matches!(named_by, Some(&POD | &WORKLOAD)) {
            return Ok(Some(lines.query(&narrowing.conditions)));
        }
        let query = metadata::without_others(&lines, labels, &narrowing.conditions).await?;
        if query.is_some() {
            warnings.extend(width_warning(&lines, labels, &narrowing.conditions).await?);
        }
        Ok(query)
    }

    async fn spans_of(&self, scan: Scan<'_>, labels: &Labels) -> Result<Option<String>, ApiError> {
        let spans = Spans {
            api: &*self.traces,
            scan,
        };
        let mut narrowing = Narrowing::new(&spans, labels);
        if narrowing.identify().await?.is_none() {
            return Ok(None);
        }
        for (label, field) in OPERATIONS {
            narrowing.add_equal(field, labels.get(label).as_slice()).await?;
        }
        Ok(Some(Spans::filter(&narrowing.conditions)))
    }
}

/// Returns a query with label filters, if it finds more or better lines than the stream selector `of_streams`, which
/// was found for the aspect `named_by`.
async fn by_label_filters(
    lines: &Lines<'_>,
    labels: &Labels,
    named_by: Option<&Aspect>,
    of_streams: &[Condition],
) -> Result<Option<String>, ApiError> {
    for identity in identities_of(labels) {
        let has_streams = named_by == Some(identity.name);
        let of_streams = if has_streams { of_streams } else { &[] };
        let found = match *identity.name {
            POD | WORKLOAD => metadata::all_of_object(lines, labels, identity, of_streams).await?,
            HOST => metadata::all_of_host(lines, labels, of_streams).await?,
            _ => metadata::under_all_namespace_labels(lines, of_streams).await?,
        };
        if found.is_some() || has_streams {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Returns a warning if the streams that meet `conditions` may belong to other pods or hosts than the series does.
async fn width_warning(
    lines: &Lines<'_>,
    labels: &Labels,
    conditions: &[Condition],
) -> Result<Option<String>, ApiError> {
    if [&POD, &INSTANCE, &HOST]
        .iter()
        .any(|aspect| has_condition_on(aspect, conditions))
    {
        return Ok(None);
    }
    if let Some(pod) = POD.values_in(labels).first() {
        return Ok(Some(format!(
            "No log line names the pod {pod}, so the lines may come from other pods."
        )));
    }
    let Some(host) = HOST.values_in(labels).first().copied() else {
        return Ok(None);
    };
    if metadata::host_in_metadata(lines, labels, conditions)
        .await?
        .is_some()
    {
        return Ok(None);
    }
    let mut has_hosts = metadata::has_host_in_metadata(lines, ".+", conditions).await?;
    for name in lines.names(&HOST) {
        let with_label = [conditions, &[Condition::exists(name)]].concat();
        has_hosts = has_hosts || lines.has(&with_label).await?;
    }
    Ok(has_hosts.then(|| format!("No log line names {host}, so the lines may come from other hosts.")))
}

/// Returns the `nodename` of the machine that a series comes from. `reports` are the `node_uname_info` series with the
/// same address. Returns `None` if several machines have that address, because they can't be distinguished.
fn only_host_name<'a>(labels: &Labels, mut reports: Vec<&'a Labels>) -> Option<&'a str> {
    reports.retain(|report| !identity::are_in_different_scopes(labels, report));
    let has_same_port = |report: &&Labels| report.get("instance") == labels.get("instance");
    if reports.iter().any(has_same_port) {
        reports.retain(has_same_port);
    }
    let mut names: BTreeSet<&str> = reports
        .iter()
        .filter_map(|report| report.get("nodename"))
        .collect();
    names.pop_first().filter(|_| names.is_empty())
}

fn or_warning<T>(found: Result<Option<T>, ApiError>, what: &str, warnings: &mut Vec<String>) -> Option<T> {
    found.unwrap_or_else(|error| {
        if error.code != ErrorCode::Disabled {
            warnings.push(format!("{what} could not be searched: {}", error.message));
        }
        None
    })
}

/// Returns the window from `start_ms` through `end_ms`.
pub(crate) fn window_of(start_ms: i64, end_ms: i64) -> Window {
    let nanoseconds = |time_ms: i64| time_ms.max(0).unsigned_abs().saturating_mul(NS_PER_MS);
    Window {
        start_ns: nanoseconds(start_ms),
        end_ns: nanoseconds(end_ms),
    }
}

/// Parses the PromQL of a parameter, and returns the labels that it fixes.
async fn labels_of(tenant: &str, parameter: &'static str, text: String) -> Result<Labels, ApiError> {
    parsing::parse(tenant, parsing::is_quick(&text), move || {
        let expr = parse_with(&text, Features::ALL).map_err(|error| {
            let message = format!("invalid parameter {parameter:?}: {error}");
            ApiError::new(ErrorCode::BadData, message)
        })?;
        Ok(fixed_labels(&expr))
    })
    .await
}

/// Returns the labels that the first selector of an expression matches with `=`. Later selectors are ignored, because
/// they may select the series that `unless` excludes.
pub(crate) fn fixed_labels(expr: &Expr) -> Labels {
    let mut fixed = LabelsBuilder::new();
    let matchers = expr.selectors().take(1).flat_map(|selector| &selector.matchers);
    for matcher in matchers.filter(|matcher| matcher.op() == MatchOp::Eq && !matcher.name().is_empty()) {
        fixed.set(matcher.name(), matcher.value());
    }
    fixed.build()
}
