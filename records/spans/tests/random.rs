//! Random spans and filters. Their values are drawn from small sets, so that filters often match.

use std::sync::Arc;

use quorate_attribute::{Attribute, Comparison, Stream, Test, Text, Value, Window};
use quorate_series::GoRegex;
use quorate_span::{Event, Field, Filter, Kind, Link, Scope, Span, SpanId, Status, TraceId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) const TRACES: u64 = 12;
const KEYS: [&str; 4] = ["k", "é", "", "service.name"];

pub(crate) struct Random(StdRng);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(StdRng::seed_from_u64(seed))
    }

    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0.random_range(0..end)
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    pub(crate) fn some<T>(&mut self, max: u64, mut one: impl FnMut(&mut Random) -> T) -> Vec<T> {
        (0..self.below(max + 1)).map(|_| one(self)).collect()
    }

    pub(crate) fn text(&mut self) -> Text {
        self.pick(&["", "a", "ab", "ü", "error", "server"]).into()
    }

    fn value(&mut self, depth: u32) -> Value {
        match self.below(if depth < 2 { 11 } else { 9 }) {
            0 => Value::Empty,
            1 => Value::Bool(self.below(2) == 0),
            2 | 3 => Value::Int(self.pick(&[0, 1, 5, -3, i64::MAX, i64::MAX - 1, i64::MIN])),
            4 => Value::Float(self.pick(&[-0.0, 1.0, 2.5, i64::MAX as f64, f64::INFINITY])),
            5 => Value::Bytes(self.text().as_bytes().into()),
            6..=8 => Value::Text(self.text()),
            9 => Value::Array(self.some(3, |random| random.value(depth + 1)).into()),
            _ => Value::Map(self.attributes(depth + 1).into()),
        }
    }

    fn attributes(&mut self, depth: u32) -> Vec<Attribute> {
        let mut keys = KEYS.to_vec();
        self.some(3, |random| {
            let key = keys.swap_remove(random.below(keys.len() as u64) as usize);
            Attribute::new(key, random.value(depth))
        })
    }

    pub(crate) fn trace_id(&mut self) -> TraceId {
        trace_id(self.below(TRACES))
    }

    fn span_id(&mut self) -> SpanId {
        SpanId(1 + self.below(10))
    }

    fn time(&mut self) -> u64 {
        if self.below(20) == 0 {
            u64::MAX - self.below(2)
        } else {
            self.below(12)
        }
    }

    fn count(&mut self) -> u32 {
        self.pick(&[0, 0, 1, u32::MAX])
    }

    pub(crate) fn span(&mut self) -> Span {
        Span {
            stream: Arc::new(Stream {
                resource: self.attributes(0),
                dropped_resource_attributes: self.count(),
                resource_schema_url: self.text(),
                scope_name: self.text(),
                scope_version: self.text(),
                scope_attributes: self.attributes(0),
                dropped_scope_attributes: self.count(),
                scope_schema_url: self.text(),
            }),
            trace_id: self.trace_id(),
            span_id: self.span_id(),
            parent_id: (self.below(4) > 0).then(|| self.span_id()),
            trace_state: self.text(),
            flags: self.count(),
            name: self.text(),
            kind: self.pick(&[Kind::Server, Kind::Server, Kind::Consumer]),
            start_ns: self.time(),
            duration_ns: self.time(),
            status: self.pick(Status::ALL),
            status_message: self.text(),
            attributes: self.attributes(0),
            dropped_attributes: self.count(),
            events: self.some(2, |random| Event {
                time_ns: random.time(),
                name: random.text(),
                attributes: random.attributes(0),
                dropped_attributes: random.count(),
            }),
            dropped_events: self.count(),
            links: self.some(1, |random| Link {
                trace_id: random.trace_id(),
                span_id: random.span_id(),
                trace_state: random.text(),
                flags: random.count(),
                attributes: random.attributes(0),
                dropped_attributes: random.count(),
            }),
            dropped_links: self.count(),
        }
    }

    pub(crate) fn field(&mut self) -> Field {
        use Field::*;
        match self.below(3) {
            0 => Attribute(self.pick(&Scope::ALL), self.pick(&KEYS).into()),
            1 => self.pick(&[Name, Service, Kind, Status, StatusMessage, Duration, ScopeName]),
            _ => self.pick(&[
                TraceId,
                SpanId,
                ParentId,
                ScopeVersion,
                EventName,
                LinkTraceId,
                LinkSpanId,
            ]),
        }
    }

    pub(crate) fn filter(&mut self, depth: u32) -> Filter {
        use Comparison::*;
        let field = self.field();
        let value = match field {
            Field::TraceId | Field::LinkTraceId => self.trace_id().to_string().as_str().into(),
            Field::SpanId | Field::ParentId | Field::LinkSpanId => self.span_id().to_string().as_str().into(),
            Field::Duration if self.below(4) > 0 => Value::Int(self.time() as i64),
            _ => self.value(1),
        };
        let regex = || GoRegex::new_anchored(["a.*", ".*1"][depth as usize % 2]).unwrap();
        let test = match self.below(if depth < 2 { 18 } else { 12 }) {
            0 => Test::Exists,
            1 => Test::Matches(regex()),
            2 => Test::DoesNotMatch(regex()),
            3..=6 => Test::Compare(
                self.pick(&[NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual]),
                value,
            ),
            7..=11 => Test::Compare(Equal, value),
            12 | 13 => return Filter::All(self.some(2, |random| random.filter(depth + 1))),
            14 | 15 => return Filter::Not(Box::new(self.filter(depth + 1))),
            _ => return Filter::Any(self.some(3, |random| random.filter(depth + 1))),
        };
        Filter::Test(field, test)
    }

    pub(crate) fn window(&mut self) -> Window {
        let start_ns = self.below(8);
        let end_ns = self.time();
        self.pick(&[Window::ALL, Window { start_ns, end_ns }])
    }
}

pub(crate) fn trace_id(number: u64) -> TraceId {
    TraceId(u128::from(number % 3) << 100 | u128::from(number + 1))
}
