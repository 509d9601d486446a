//! `quorate traces search`.

use clap::Args;
use quorate_client::search_traces_request::Query;
use quorate_client::{
    FoundSpanSet, FoundTrace, Label, SearchTracesRequest, SearchTracesResponse, SpanConditions,
};
use serde_json::{Value, json};

use crate::connect::{ConnectArgs, ReadArgs};
use crate::time::now_ms;
use crate::time_range::{RangeArgs, show_duration_ns, show_time_ns};
use crate::{print, table};

/// How many spans of each span set are listed.
const SPANS_PER_SET: u32 = 3;

/// Search for traces.
#[derive(Debug, Args)]
pub struct SearchArgs {
    /// A TraceQL query, such as '{ status = error && duration > 1s }'.
    #[arg(value_name = "TRACEQL", conflicts_with_all = ["service", "operation", "min_duration", "max_duration", "error", "tag"])]
    query: Option<String>,
    /// The service of the span.
    #[arg(long)]
    service: Option<String>,
    /// The name of the span.
    #[arg(long)]
    operation: Option<String>,
    /// The shortest duration of the span, such as 1.5s or 200ms.
    #[arg(long, value_parser = parse_duration_ns, value_name = "DURATION")]
    min_duration: Option<u64>,
    /// The longest duration of the span.
    #[arg(long, value_parser = parse_duration_ns, value_name = "DURATION")]
    max_duration: Option<u64>,
    /// Match only spans that have failed.
    #[arg(long = "failed", alias = "error")]
    error: bool,
    /// An attribute of the span or of its resource. Can be repeated.
    #[arg(long, value_parser = parse_tag, value_name = "KEY=VALUE")]
    tag: Vec<Label>,
    #[command(flatten)]
    range: RangeArgs,
    /// The maximum number of traces to list.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Parses the duration of a span. Unlike other durations, it may have fractions and units below a millisecond.
fn parse_duration_ns(text: &str) -> Result<u64, String> {
    let duration = text.parse::<jiff::SignedDuration>().ok();
    let ns = duration.and_then(|duration| u64::try_from(duration.as_nanos()).ok());
    ns.ok_or_else(|| "expected a duration like 1.5s, 200ms or 500us".to_owned())
}

fn parse_tag(text: &str) -> Result<Label, String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("expected KEY=VALUE, such as http.response.status_code=500")?;
    Ok(Label {
        name: name.to_owned(),
        value: value.to_owned(),
    })
}

impl SearchArgs {
    fn request(&self, now_ms: i64) -> anyhow::Result<SearchTracesRequest> {
        let error = self.error.then(|| Label {
            name: "error".to_owned(),
            value: "true".to_owned(),
        });
        let conditions = Query::Conditions(SpanConditions {
            service: self.service.clone(),
            operation: self.operation.clone(),
            attributes: self.tag.iter().cloned().chain(error).collect(),
            min_duration_ns: self.min_duration,
            max_duration_ns: self.max_duration,
        });
        let (start_ns, end_ns) = self.range.bounds_ns(now_ms)?;
        Ok(SearchTracesRequest {
            query: Some(self.query.clone().map_or(conditions, Query::Traceql)),
            start_ns,
            end_ns,
            limit: self.limit,
            spans_per_set: SPANS_PER_SET,
            read: None,
        })
    }
}

pub(super) async fn run(args: SearchArgs) -> anyhow::Result<()> {
    let request = args.request(now_ms())?;
    let client = args.connect.client().await?;
    let response = client.search_traces(&request, args.read.level()).await?;
    let truncation = (response.truncated_traces > 0).then(|| {
        let traces = response.truncated_traces;
        format!("only the first spans of {traces} of the traces were evaluated, so matches may be missing")
    });
    let reach = response.outside_reach_ns.map(|reach_ns| {
        let reach = show_duration_ns(reach_ns);
        format!("traces that match only by spans more than {reach} outside of the time range may be missing; widen it")
    });
    let warnings = Vec::from_iter(warning(&response).into_iter().chain(truncation).chain(reach));
    if args.json {
        let traces: Value = response.traces.iter().map(as_json).collect();
        let inspected = response.inspected_traces;
        return print::line(json!({"traces": traces, "inspectedTraces": inspected, "warnings": warnings}));
    }
    print::warnings(&warnings);
    print::line(describe(&request, &response))?;
    if response.traces.len() >= args.limit as usize {
        print::note("There may be older ones; raise --limit, or set --end.");
    }
    Ok(())
}

/// Returns a warning if the search has not covered its whole time range.
fn warning(response: &SearchTracesResponse) -> Option<String> {
    let gap = match response.searched_back_to_ns? {
        u64::MAX => " before it covered any of its time range".to_owned(),
        time_ns => format!(
            ", and spans that start before {} were not searched",
            show_time_ns(time_ns)
        ),
    };
    // A response doesn't say which limit ended the search, but an empty one can't have reached the size limit.
    let why = if response.traces.is_empty() {
        "ran out of time"
    } else {
        "reached its timeout or the size limit of a result"
    };
    Some(format!("the search {why}{gap}; narrow it, or raise --timeout"))
}

/// Returns the message for an empty result, which names the time range that was searched.
fn no_traces(request: &SearchTracesRequest, response: &SearchTracesResponse) -> String {
    if response.searched_back_to_ns >= Some(request.end_ns.unwrap_or(u64::MAX)) {
        return "no traces were searched".to_owned();
    }
    let start = response.searched_back_to_ns.or(request.start_ns);
    match (start.map(show_time_ns), request.end_ns.map(show_time_ns)) {
        (Some(start), Some(end)) => format!("no traces from {start} to {end}"),
        (Some(start), None) => format!("no traces since {start}"),
        (None, Some(end)) => format!("no traces until {end}"),
        (None, None) => "no traces at any time".to_owned(),
    }
}

/// A table of the traces, with the spans that match.
fn describe(request: &SearchTracesRequest, response: &SearchTracesResponse) -> String {
    if response.traces.is_empty() {
        return no_traces(request, response);
    }
    // With flags such as `--failed`, list the matching spans even if they have no attributes to show. They distinguish
    // traces that have the same root span.
    let has_flags =
        matches!(&request.query, Some(Query::Conditions(all)) if *all != SpanConditions::default());
    let mut rows = table::table(
        ["trace id", "start", "duration", "spans", "errors", "root span"],
        &[2, 3, 4],
    );
    // A wrapped id can't be copied, so only the last column may wrap.
    for column in rows.column_iter_mut().take(5) {
        column.set_constraint(comfy_table::ColumnConstraint::ContentWidth);
    }
    for trace in &response.traces {
        let mut lines = vec![match (&trace.root_service, &trace.root_name) {
            (Some(service), Some(name)) => print::one_line(&format!("{service}: {name}")),
            _ => "(missing)".to_owned(),
        }];
        lines.extend(trace.span_sets.iter().flat_map(|set| matches(set, has_flags)));
        let services = trace.services.iter();
        rows.add_row([
            trace.trace_id.clone(),
            show_time_ns(trace.start_ns / 1_000_000_000 * 1_000_000_000),
            show_duration_ns(trace.duration_ns),
            services
                .clone()
                .map(|service| service.spans)
                .sum::<u64>()
                .to_string(),
            services.map(|service| service.errors).sum::<u64>().to_string(),
            lines.join("\n"),
        ]);
    }
    format!(
        "{rows}\n{}",
        print::counted(response.traces.len() as u64, "trace")
    )
}

/// Returns a line for the span set and a line for each of its spans, but only for those that have attributes. With
/// `all_spans`, spans without attributes are listed too.
fn matches(set: &FoundSpanSet, all_spans: bool) -> impl Iterator<Item = String> {
    let spans = set
        .spans
        .iter()
        .filter(move |span| all_spans || !span.attributes.is_empty());
    let spans = spans.map(|span| (span.name.as_str(), &span.attributes));
    let whole = (!set.attributes.is_empty()).then_some(("span set", &set.attributes));
    whole.into_iter().chain(spans).map(|(name, attributes)| {
        let pairs = attributes
            .iter()
            .map(|label| (label.name.as_str(), label.value.as_str()));
        if attributes.is_empty() {
            format!("- {}", print::one_line(name))
        } else {
            format!("- {}: {}", print::one_line(name), table::show_labels(pairs))
        }
    })
}

/// Converts a trace to JSON. Nanoseconds are strings, as in OTLP, because many JSON parsers round large numbers.
fn as_json(trace: &FoundTrace) -> Value {
    let attributes = |labels: &[Label]| Value::from_iter(labels.iter().map(|one| (&one.name, &*one.value)));
    let services = trace.services.iter();
    let services = services.map(|one| json!({"name": one.name, "spans": one.spans, "errors": one.errors}));
    let sets = trace.span_sets.iter().map(|set| {
        let spans = set.spans.iter().map(|span| {
            json!({
                "spanId": span.span_id, "name": span.name, "startTimeUnixNano": span.start_ns.to_string(),
                "durationNanos": span.duration_ns.to_string(), "attributes": attributes(&span.attributes),
            })
        });
        json!({"matched": set.matched, "attributes": attributes(&set.attributes), "spans": spans.collect::<Value>()})
    });
    json!({
        "traceId": trace.trace_id, "rootService": trace.root_service, "rootName": trace.root_name,
        "startTimeUnixNano": trace.start_ns.to_string(), "durationNanos": trace.duration_ns.to_string(),
        "services": services.collect::<Value>(), "spanSets": sets.collect::<Value>(),
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use quorate_client::{FoundService, FoundSpan};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: SearchArgs,
    }

    fn request(line: &str) -> anyhow::Result<SearchTracesRequest> {
        Line::try_parse_from(line.split(' '))?.args.request(100_000)
    }

    #[test]
    fn flags_become_the_conditions_of_one_span() {
        let parsed =
            request("search --service a --min-duration 1.5ms --failed --tag k=v=w --since 1m").unwrap();
        let conditions = SpanConditions {
            service: Some("a".into()),
            attributes: ["k=v=w", "error=true"].map(|tag| parse_tag(tag).unwrap()).into(),
            min_duration_ns: Some(1_500_000),
            ..SpanConditions::default()
        };
        assert_eq!(parsed.query, Some(Query::Conditions(conditions)));
        assert_eq!((parsed.start_ns, parsed.end_ns), (Some(40_000_000_000), None));
        assert_eq!(
            request("search {}").unwrap().query,
            Some(Query::Traceql("{}".into()))
        );
        for wrong in [
            "{} --failed",
            "--tag k",
            "--min-duration 5",
            "--start 2 --end 1",
            "--limit 0",
        ] {
            assert!(request(&format!("search {wrong}")).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_search_by_flags_lists_the_spans_that_match() {
        let mut response = SearchTracesResponse::default();
        response.traces.push(FoundTrace {
            span_sets: vec![FoundSpanSet {
                spans: vec![FoundSpan {
                    name: "charge".into(),
                    ..FoundSpan::default()
                }],
                ..FoundSpanSet::default()
            }],
            ..FoundTrace::default()
        });
        let lists = |line| describe(&request(line).unwrap(), &response).contains("- charge");
        assert_eq!([lists("search --failed"), lists("search")], [true, false]);
        response.searched_back_to_ns = Some(1);
        assert!(warning(&response).unwrap().contains("timeout or the size limit"));
    }

    #[test]
    fn an_empty_result_names_the_time_range_that_was_searched() {
        let mut response = SearchTracesResponse::default();
        let text = |line: &str, response: &SearchTracesResponse| describe(&request(line).unwrap(), response);
        let at = |seconds: u64| show_time_ns(seconds * 1_000_000_000);
        assert_eq!(text("search", &response), "no traces at any time");
        assert_eq!(
            text("search --since 1m", &response),
            format!("no traces since {}", at(40))
        );
        response.searched_back_to_ns = Some(5_000_000_000);
        assert_eq!(
            text("search --start 1 --end 9", &response),
            format!("no traces from {} to {}", at(5), at(9))
        );
        response.searched_back_to_ns = Some(u64::MAX);
        assert_eq!(text("search", &response), "no traces were searched");
        assert!(
            warning(&response)
                .unwrap()
                .contains("ran out of time before it covered any")
        );
    }

    #[test]
    fn the_table_has_whole_ids_and_escapes_text() {
        let span = FoundSpan {
            name: "pay".into(),
            attributes: vec![parse_tag("code=500").unwrap()],
            ..FoundSpan::default()
        };
        let trace = FoundTrace {
            trace_id: "ab".repeat(16),
            root_service: Some("shop".into()),
            root_name: Some("\x1b[2J".into()),
            duration_ns: 1_234_567,
            services: vec![FoundService {
                name: "shop".into(),
                spans: 77,
                errors: 2,
            }],
            span_sets: vec![FoundSpanSet {
                spans: vec![span],
                ..FoundSpanSet::default()
            }],
            ..FoundTrace::default()
        };
        let response = SearchTracesResponse {
            traces: vec![trace],
            ..SearchTracesResponse::default()
        };
        let text = describe(&request("search {}").unwrap(), &response);
        assert_listing!("search", text, as_json(&response.traces[0]));
    }
}
