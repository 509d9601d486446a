//! A node with a few fixed traces.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, Change, ReadLevel, ReadOptions};
use quorate_attribute::{Attribute, RecordField, SERVICE_NAME, Stream, Text, Value, ValueRef, Window};
use quorate_ingest::spans::{DecodedSpans, SpanLimits};
use quorate_proto::ErrorCode;
use quorate_records_api::{Deletion, Listed, Reply, Selection, Trace, TraceApi};
use quorate_span::{Event, Field, Kind, Link, Scope, Span, SpanId, Status, TraceId};
use quorate_traceql::{Exemplar, LabelValue, MetricsQuery, MetricsResult, Series};
use quorate_traceql::{Found, MatchedSpan, Plan, Query, Search, SearchResult, SpanSet, summarize};

/// The trace of [`spans`].
pub const ID: TraceId = TraceId(0xab);
/// A trace that is sent in several pieces.
pub const LARGE: TraceId = TraceId(0xfff);
/// A trace without a service, and with a link to a second parent.
pub const BARE: TraceId = TraceId(0xba);
/// A trace with a call whose client and server spans share an id, and with a child of that id.
const SHARED: TraceId = TraceId(0x5);
/// A trace that fills a response.
const HUGE: TraceId = TraceId(0xffff);
pub const START_NS: u64 = 1_700_000_000_000_000_000;

#[derive(Debug, PartialEq)]
pub enum Asked {
    /// A read of a trace, with the tenant and the read level.
    Trace(String, Option<ReadLevel>),
    Search(Search),
    Metrics(MetricsQuery),
    /// A request for values, with the query.
    Values(Vec<Field>, Option<String>),
    /// A deletion, with the audit record.
    Delete(String),
}

/// Records the spans that it is given, and reads from fixed traces.
#[derive(Default)]
pub struct FakeTraces {
    /// The protocol, the tenant and the spans of each request, including the requests that fail.
    pub requests: Mutex<Vec<(&'static str, String, DecodedSpans)>>,
    /// If this is set, all requests from the given index in `requests` on fail with the given error.
    pub failure: Mutex<Option<(usize, ApiError)>>,
    /// The read level of the last search.
    pub search_level: Mutex<Option<ReadLevel>>,
    pub asked: Mutex<Vec<Asked>>,
    /// Whether all responses say that they are incomplete.
    pub is_incomplete: bool,
}

pub fn spans() -> Vec<Span> {
    let stream = |service| {
        Arc::new(Stream {
            resource: vec![Attribute::new(SERVICE_NAME, service)],
            ..Stream::default()
        })
    };
    let root = Span {
        stream: stream("shop"),
        trace_id: ID,
        span_id: SpanId(1),
        name: "GET /".into(),
        kind: Kind::Server,
        start_ns: START_NS,
        duration_ns: 3_000_000,
        ..Span::default()
    };
    let child = Span {
        stream: stream("pay"),
        span_id: SpanId(2),
        parent_id: Some(SpanId(1)),
        name: "charge".into(),
        kind: Kind::Client,
        start_ns: START_NS + 1_000,
        duration_ns: 2_500,
        status: Status::Error,
        status_message: "declined".into(),
        attributes: vec![Attribute::new("a/b", i64::MAX)],
        events: vec![Event {
            time_ns: START_NS,
            name: "retry".into(),
            attributes: vec![Attribute::new("n", 2)],
            dropped_attributes: 0,
        }],
        links: vec![Link {
            trace_id: TraceId(7),
            span_id: SpanId(8),
            ..Link::default()
        }],
        ..root.clone()
    };
    vec![root, child]
}

fn unfinished<T: Send + 'static>() -> Reply<'static, T> {
    Box::pin(async { Err(ApiError::new(ErrorCode::BadData, "1:2: unfinished")) })
}

impl FakeTraces {
    pub fn last_search(&self) -> Search {
        let search = |asked| match asked {
            Asked::Search(search) => Some(search),
            _ => None,
        };
        self.asked.lock().drain(..).rev().find_map(search).unwrap()
    }

    fn listed<T: Send + 'static>(&self, entries: Vec<T>) -> Reply<'static, Listed<T>> {
        let is_incomplete = self.is_incomplete;
        Box::pin(async move {
            Ok(Listed {
                entries,
                is_incomplete,
            })
        })
    }
}

impl TraceApi for FakeTraces {
    /// Limits the tenant `small` to one attribute per list of attributes.
    fn limits(&self, tenant: &str) -> SpanLimits {
        match tenant {
            "small" => SpanLimits {
                attributes: 1,
                ..SpanLimits::DEFAULT
            },
            _ => SpanLimits::DEFAULT,
        }
    }

    fn store(&self, protocol: &'static str, caller: &Caller, request: &DecodedSpans) -> Reply<'_, ()> {
        let mut requests = self.requests.lock();
        let failure = self
            .failure
            .lock()
            .clone()
            .filter(|(from, _)| requests.len() >= *from);
        requests.push((protocol, caller.tenant.to_string(), request.clone()));
        Box::pin(std::future::ready(
            failure.map_or(Ok(()), |(_, error)| Err(error)),
        ))
    }

    fn trace(&self, caller: &Caller, id: TraceId, read: ReadOptions) -> Reply<'_, Trace> {
        self.asked
            .lock()
            .push(Asked::Trace(caller.tenant.to_string(), read.level));
        let copies = |count, name_bytes| {
            let span = Span {
                name: "x".repeat(name_bytes).into(),
                ..spans().remove(0)
            };
            vec![span; count]
        };
        let spans = match id {
            ID => spans(),
            BARE => vec![Span {
                trace_id: BARE,
                span_id: SpanId(1),
                links: vec![Link {
                    trace_id: BARE,
                    span_id: SpanId(8),
                    attributes: vec![Attribute::new("opentracing.ref_type", "child_of")],
                    ..Link::default()
                }],
                ..Span::default()
            }],
            SHARED => Vec::from(
                [
                    (Kind::Client, 2, None),
                    (Kind::Server, 2, None),
                    (Kind::Internal, 3, Some(2)),
                ]
                .map(|(kind, id, parent)| Span {
                    trace_id: SHARED,
                    span_id: SpanId(id),
                    parent_id: parent.map(SpanId),
                    kind,
                    ..Span::default()
                }),
            ),
            LARGE => copies(1_500, 200),
            HUGE => copies(64, 1 << 20),
            _ => Vec::new(),
        };
        let omitted = if self.is_incomplete { 7 } else { 0 };
        Box::pin(async move {
            Ok(Trace {
                spans,
                omitted,
                lacks_archive: false,
            })
        })
    }

    /// Finds one trace, or none if the limit is 1.
    fn search(&self, _: &Caller, search: Search, read: ReadOptions) -> Reply<'_, SearchResult> {
        *self.search_level.lock() = read.level;
        match &search.query {
            Query::TraceQl(text) if text == "{" => return unfinished(),
            Query::TraceQl(text) if text == "slow" => return Box::pin(std::future::pending()),
            _ => {}
        }
        let span = MatchedSpan {
            span_id: SpanId(2),
            name: "charge".into(),
            start_ns: 5,
            duration_ns: 6,
            attributes: vec![Attribute::new("code", 500)],
        };
        let found = Found {
            time_ns: START_NS,
            summary: summarize(&spans()),
            span_sets: vec![SpanSet {
                spans: vec![span],
                matched: 4,
                attributes: Vec::new(),
            }],
        };
        let mut result = SearchResult {
            traces: Vec::from_iter((search.limit > 1).then_some(found)),
            inspected_traces: 7,
            truncated_traces: 0,
            searched_back_to_ns: self.is_incomplete.then_some(1_000_000_000),
            outside_reach_ns: None,
        };
        match &search.query {
            Query::TraceQl(text) if text == "crowded" => {
                result.traces = Vec::new();
                result.outside_reach_ns = Some(64_000_000_000);
            }
            Query::TraceQl(text) if text == "late" => {
                result.traces = Vec::new();
                result.searched_back_to_ns = Some(search.window.end_ns);
            }
            // The limit sets the size of the response, in MiB.
            Query::TraceQl(text) if text == "large" => {
                let mut summary = summarize(&spans());
                summary.root = Some(("shop".into(), "x".repeat(search.limit << 20).into()));
                result.traces = vec![Found {
                    time_ns: START_NS,
                    summary,
                    span_sets: Vec::new(),
                }];
            }
            Query::TraceQl(text) if text == "mixed" => {
                let mut other = result.traces[0].clone();
                other.span_sets[0].spans[0].attributes = vec![
                    Attribute::new("code", true),
                    Attribute::new("array", Value::Array(vec![Value::Int(1)].into())),
                    Attribute::new("map", Value::Map(vec![Attribute::new("a", 1)].into())),
                    Attribute::new("bytes", Value::Bytes(vec![0xab_u8].into())),
                    Attribute::new("empty", Value::Empty),
                    Attribute::new("float", Value::Float(0.5)),
                ];
                result.traces.push(other);
            }
            _ => {}
        }
        self.asked.lock().push(Asked::Search(search));
        Box::pin(async { Ok(result) })
    }

    /// Returns one series, with each type of label.
    fn metrics(&self, _: &Caller, query: MetricsQuery, _: ReadOptions) -> Reply<'_, MetricsResult> {
        self.asked.lock().push(Asked::Metrics(query));
        let labels = [
            ("name", LabelValue::Text("get".into())),
            (".a", LabelValue::Nil),
            (".b", LabelValue::Bool(true)),
            (".c", LabelValue::Int(i64::MAX)),
            ("p", LabelValue::Float(0.5f64.to_bits())),
        ];
        let series = Series {
            labels: labels.map(|(name, value)| (name.into(), value)).into(),
            samples: vec![(START_NS, 0.0), (START_NS + 1_000_000, f64::INFINITY)],
            exemplars: vec![Exemplar {
                trace_id: ID,
                start_ns: START_NS,
                value: 1.5,
            }],
        };
        let result = MetricsResult {
            series: vec![series],
            matched_spans: 7,
            warnings: Vec::from_iter(
                self.is_incomplete
                    .then(|| "the series may be incomplete".to_owned()),
            ),
        };
        Box::pin(async { Ok(result) })
    }

    fn keys(&self, _: &Caller, _: Selection, _: ReadOptions) -> Reply<'_, Listed<(Scope, Text)>> {
        self.listed(vec![
            (Scope::Resource, SERVICE_NAME.into()),
            (Scope::Span, "a/b".into()),
        ])
    }

    fn values(
        &self,
        _: &Caller,
        fields: Vec<Field>,
        of: Selection,
        _: ReadOptions,
    ) -> Reply<'_, Listed<Value>> {
        if of
            .query
            .clone()
            .is_some_and(|query| Plan::new(&Query::TraceQl(query)).is_err())
        {
            return unfinished();
        }
        self.asked.lock().push(Asked::Values(fields.clone(), of.query));
        let mut values = Vec::new();
        for span in spans() {
            for field in &fields {
                field.any_value(&span, |value| {
                    match value {
                        ValueRef::Text(text) => values.push(text.into()),
                        ValueRef::Int(number) => values.push(number.into()),
                        _ => {}
                    }
                    false
                });
            }
        }
        self.listed(values)
    }

    /// Returns two operations that are named after the service, and differ in their kind.
    fn operations(
        &self,
        _: &Caller,
        service: String,
        _: Window,
        _: ReadOptions,
    ) -> Reply<'_, Listed<(Text, Kind)>> {
        self.listed(
            [Kind::Unspecified, Kind::Server]
                .map(|kind| (service.as_str().into(), kind))
                .into(),
        )
    }

    fn delete(&self, _: &Caller, _: Deletion, change: Change) -> Reply<'_, ()> {
        self.asked.lock().push(Asked::Delete(change.what));
        Box::pin(async { Ok(()) })
    }
}
