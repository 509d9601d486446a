//! Generates random traces with every shape and type of value that TraceQL distinguishes.
//!
//! No attribute has more than ten values, so `compare()` with its default limit never has to break ties.

use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Value};
use quorate_span::{Event, Kind, Link, Span, SpanId, Status, TraceId};

use crate::random::Random;
use crate::spans::trace_id;

pub(super) const TRACES: u64 = 120;
/// The length of the period in which all traces begin.
pub(super) const LENGTH_S: u64 = 600;
/// Many spans start or end at a multiple of this number of seconds, or one nanosecond away from such a multiple. The
/// ranges and steps of many queries are multiples of it too.
pub(super) const EDGE_S: u64 = 30;
pub(super) const SERVICES: [&str; 4] = ["shop", "cart", "bank", "mail"];
pub(super) const NAMES: [&str; 5] = ["get", "put", "query", "get cart", "Get"];
pub(super) const WORDS: [&str; 5] = ["red", "green", "grey", "blue", "größer"];
pub(super) const METHODS: [&str; 3] = ["GET", "POST", "PUT"];
pub(super) const EVENTS: [&str; 3] = ["exception", "retry", "log"];
pub(super) const INTEGERS: [i64; 8] = [-3, 0, 1, 2, 3, 7, 64, 500];
pub(super) const FLOATS: [f64; 5] = [-0.5, 0.25, 1.5, 2.0, 99.75];
/// The lowest span id that links use. Tempo doesn't find linked ids that begin with zeros.
pub(super) const LINKED_SPAN: u64 = 0xab << 56;
const SECOND_NS: u64 = 1_000_000_000;
const DURATIONS_MS: [u64; 8] = [0, 1, 20, 100, 250, 1_000, 4_000, 45_000];

/// The spans of all traces. `start_s` is a multiple of [`EDGE_S`].
pub(super) fn generate(seed: u64, start_s: u64) -> Vec<Span> {
    let mut random = Random::new(seed);
    let streams = Vec::from_iter((0..12).map(|_| Arc::new(stream(&mut random))));
    let traces = (0..TRACES).flat_map(|number| trace(&mut random, number, start_s, &streams));
    traces.collect()
}

fn trace(random: &mut Random, number: u64, start_s: u64, streams: &[Arc<Stream>]) -> Vec<Span> {
    let is_deep = number % 20 == 1;
    let lacks_root = number % 20 == 2;
    let has_gaps = number % 10 == 3;
    let count = if is_deep { 30 } else { 1 + random.below(12) };
    let began_ns = start_s * SECOND_NS + random.below(LENGTH_S * SECOND_NS);
    // Each span is paired with a flag that says whether its ancestors lead to a root.
    let mut spans: Vec<(Span, bool)> = Vec::new();
    for at in 0..count {
        let parent = (at > 0).then(|| &spans[if is_deep { at - 1 } else { random.below(at) } as usize]);
        let mut start_ns = parent.map_or(began_ns, |(parent, _)| {
            parent.start_ns + random.below(3 * SECOND_NS)
        });
        let mut duration_ns =
            random.pick(&DURATIONS_MS) * 1_000_000 + random.below(2) * random.below(999_999);
        let mut edge_after =
            |time_ns: u64| time_ns.next_multiple_of(EDGE_S * SECOND_NS) + random.below(3) - 1;
        match number % 4 {
            0 if at.is_multiple_of(3) => start_ns = edge_after(start_ns),
            2 if at.is_multiple_of(3) => duration_ns = edge_after(start_ns + duration_ns + 1) - start_ns,
            _ => {}
        }
        let (parent_id, is_rooted) = match parent {
            None if !lacks_root => (None, true),
            Some((parent, is_rooted)) if !(has_gaps && random.percent(30)) => {
                (Some(parent.span_id), *is_rooted)
            }
            _ => (Some(SpanId(1_000_000 + random.below(2))), false),
        };
        let status = *random.pick(&[Status::Unset, Status::Unset, Status::Ok, Status::Error]);
        let mut span = Span {
            stream: random.pick(streams).clone(),
            trace_id: TraceId(trace_id(number)),
            span_id: SpanId(number * 256 + at + 1),
            parent_id,
            name: (*random.pick(&NAMES)).into(),
            kind: *random.pick(Kind::ALL),
            start_ns,
            duration_ns,
            status,
            status_message: if status == Status::Error {
                *random.pick(&WORDS)
            } else {
                ""
            }
            .into(),
            attributes: attributes(random),
            events: Vec::from_iter((0..*random.pick(&[0, 0, 1, 1, 2, 3])).map(|_| event(random, start_ns))),
            links: Vec::from_iter((0..*random.pick(&[0, 0, 1, 1, 2])).map(|_| link(random))),
            ..Span::default()
        };
        // These attributes let a query leave out the spans that a known difference affects.
        span.attributes.extend([
            Attribute::new("rooted", is_rooted),
            Attribute::new("events", span.events.len() as i64),
            Attribute::new("links", span.links.len() as i64),
        ]);
        spans.push((span, is_rooted));
    }
    spans.into_iter().map(|(span, _)| span).collect()
}

fn word(random: &mut Random) -> Value {
    (*random.pick(&WORDS)).into()
}

fn integer(random: &mut Random) -> Value {
    (*random.pick(&INTEGERS)).into()
}

/// Returns a random selection of the attributes, leaving out about a quarter.
fn some_of<const N: usize>(random: &mut Random, all: [(&str, Value); N]) -> Vec<Attribute> {
    let kept = all.into_iter().filter(|_| random.percent(75));
    kept.map(|(key, value)| Attribute::new(key, value)).collect()
}

fn attributes(random: &mut Random) -> Vec<Attribute> {
    let words = |words: &[&str]| Value::Array(words.iter().map(|word| Value::from(*word)).collect());
    let integers = |integers: &[i64]| Value::Array(integers.iter().map(|one| Value::from(*one)).collect());
    let mixed = [
        2.into(),
        7.into(),
        Value::Float(1.5),
        "red".into(),
        "2".into(),
        true.into(),
    ];
    let all = [
        ("color", word(random)),
        ("shared", word(random)),
        ("size", integer(random)),
        ("tries", integer(random)),
        ("ratio", Value::Float(*random.pick(&FLOATS))),
        ("cached", random.percent(50).into()),
        ("mixed", random.pick(&mixed).clone()),
        (
            "tags",
            words(random.pick::<&[&str]>(&[&WORDS[..2], &WORDS[1..4], &WORDS[3..]])),
        ),
        (
            "codes",
            integers(random.pick::<&[i64]>(&[&INTEGERS[3..4], &INTEGERS[..3], &INTEGERS[2..]])),
        ),
    ];
    let mut attributes = some_of(random, all);
    // The same value is set under two keys, because Tempo stores them differently: `http.method` in a column of its
    // own, and `http.verb` with all other attributes.
    if random.percent(75) {
        let method = *random.pick(&METHODS);
        attributes.extend(["http.method", "http.verb"].map(|key| Attribute::new(key, method)));
    }
    attributes
}

fn stream(random: &mut Random) -> Stream {
    let resource = [
        ("shared", word(random)),
        ("zone", word(random)),
        ("cores", integer(random)),
    ];
    let mut resource = some_of(random, resource);
    resource.push(Attribute::new("service.name", *random.pick(&SERVICES)));
    let scope = [("flavor", word(random))];
    Stream {
        resource,
        scope_name: (*random.pick(&WORDS)).into(),
        scope_version: (*random.pick(&["1.0", "2.1"])).into(),
        scope_attributes: some_of(random, scope),
        ..Stream::default()
    }
}

fn event(random: &mut Random, start_ns: u64) -> Event {
    let all = [("level", word(random)), ("attempt", integer(random))];
    Event {
        time_ns: start_ns + random.pick(&DURATIONS_MS) * 1_000_000,
        name: (*random.pick(&EVENTS)).into(),
        attributes: some_of(random, all),
        ..Event::default()
    }
}

fn link(random: &mut Random) -> Link {
    let all = [("reason", word(random))];
    Link {
        trace_id: TraceId(trace_id(random.below(4))),
        span_id: SpanId(LINKED_SPAN + random.below(4)),
        attributes: some_of(random, all),
        ..Link::default()
    }
}
