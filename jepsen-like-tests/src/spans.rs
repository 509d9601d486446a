//! The traces that tests send. Every span can be computed from the key of its trace, so a history needs to hold only
//! keys.
//!
//! A writer sends one *round* of traces after another. Each request of a round has one *part* of each of the round's
//! traces. So a request is spread over several Raft groups, and no request has a whole trace.

use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The tenant whose spans have to be counted exactly once.
pub const COUNTED: &str = "spans";
/// The tenant whose traces are deleted. It is separate from `COUNTED`, because a deletion makes the cluster forget
/// which requests of a tenant it has seen. A request that is resent afterwards would be counted again.
pub const DELETED: &str = "deleted-spans";
/// The tenant of each writer.
pub const WRITERS: [&str; 3] = [COUNTED, COUNTED, DELETED];
/// The ids of the span groups in the default configuration.
pub const GROUPS: RangeInclusive<u32> = 0x2_0000..=0x2_0002;
/// The number of traces in a round.
pub const TRACES: u8 = 4;
/// The number of requests in a round.
pub const PARTS: u8 = 3;
/// The number of spans of one trace in one request.
const PART_SPANS: u8 = 2;
/// The number of spans in a trace.
pub const SPANS: u8 = PARTS * PART_SPANS;
/// The time of the first round, in Unix seconds. The retention of spans depends on when they arrive, so they may have
/// any timestamp. This time is in the future because span metrics ignore old spans, and a request may be retried for as
/// long as a fault lasts.
const FIRST_ROUND_S: u64 = 4_000_000_000;
/// The OTLP span kind of each span of a trace. The first three are server, client and server, and the rest are
/// internal.
const KINDS: [u8; SPANS as usize] = [2, 3, 2, 1, 1, 1];

/// Names a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TraceKey {
    /// An index of [`WRITERS`].
    pub writer: u8,
    /// The writer's round.
    pub round: u32,
    /// The trace's position in its round.
    #[serde(rename = "slot")]
    pub position: u8,
}

/// Names a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestKey {
    /// An index of [`WRITERS`].
    pub writer: u8,
    /// The writer's round.
    pub round: u32,
    /// The request's position in its round.
    pub part: u8,
}

/// The tenant of a writer.
pub fn tenant_of(writer: u8) -> &'static str {
    WRITERS.get(usize::from(writer)).copied().unwrap_or(COUNTED)
}

/// The part that holds the span with this index in its trace.
pub fn part_of(span: u8) -> u8 {
    span / PART_SPANS
}

/// The indexes of the spans of a part.
pub fn spans_of(part: u8) -> Range<u8> {
    part * PART_SPANS..(part + 1) * PART_SPANS
}

/// The name of the spans of a part.
pub fn operation_of(part: u8) -> String {
    format!("step-{part}")
}

/// Returns a time, in Unix seconds, that is after all spans of earlier rounds and before the spans of `round`.
pub fn time_before_s(round: u32) -> u64 {
    FIRST_ROUND_S + 2 * u64::from(round)
}

impl TraceKey {
    /// Returns the trace id, whose lower half encodes the key.
    pub fn id(self) -> String {
        let low = u64::from(self.writer) << 40 | u64::from(self.round) << 8 | u64::from(self.position);
        format!("{:016x}{low:016x}", (low + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// Parses a trace id, which may lack leading zeros. Returns `None` if the text isn't the id of a trace that a
    /// writer sends.
    pub fn from_id(id: &str) -> Option<TraceKey> {
        let number = u128::from_str_radix(id, 16).ok()?;
        let key = TraceKey {
            writer: (number >> 40) as u8,
            round: (number >> 8) as u32,
            position: number as u8,
        };
        let is_known = usize::from(key.writer) < WRITERS.len() && key.position < TRACES;
        (is_known && key.id() == format!("{number:032x}")).then_some(key)
    }

    /// Returns the request that has the given part of this trace.
    pub fn request(self, part: u8) -> RequestKey {
        let TraceKey { writer, round, .. } = self;
        RequestKey { writer, round, part }
    }

    /// Returns the resource of one of the trace's spans, in OTLP's JSON.
    pub fn resource(self, span: u8) -> Value {
        let service = if part_of(span) == 0 { "shop" } else { "cart" };
        json!({"attributes": [
            attribute("host.name", "stringValue", format!("writer-{}", self.writer)),
            attribute("service.name", "stringValue", service),
        ]})
    }

    /// Returns one of the trace's spans in OTLP's JSON, without default values and with its attributes sorted by key.
    pub fn span(self, span: u8) -> Value {
        let number = u64::from(self.round) * 1_000 + u64::from(self.position * SPANS + span);
        let start_ns = (time_before_s(self.round) + 1) * 1_000_000_000 + u64::from(span) * 1_001;
        let mut json = json!({
            "traceId": self.id(),
            "spanId": span_id(span),
            "name": operation_of(part_of(span)),
            "kind": KINDS[usize::from(span % SPANS)],
            "startTimeUnixNano": start_ns.to_string(),
            "endTimeUnixNano": (start_ns + 1 + number * 7_919 % 500_000_000).to_string(),
            "attributes": [
                attribute("cached", "boolValue", number.is_multiple_of(3)),
                attribute("order", "stringValue", format!("n° {number}")),
                attribute("part", "intValue", part_of(span).to_string()),
                attribute("price", "doubleValue", number as f64 + 0.25),
            ],
            "status": {"code": 1},
        });
        if let Some(parent) = span.checked_sub(1) {
            json["parentSpanId"] = span_id(parent).into();
        }
        if span == SPANS - 1 {
            json["status"] = json!({"code": 2, "message": format!("order {number} has failed")});
            json["events"] = json!([{"timeUnixNano": (start_ns + 1).to_string(), "name": "exception"}]);
        }
        json
    }
}

/// The id of the span with this index in its trace.
pub fn span_id(span: u8) -> String {
    format!("{:016x}", 0xa000 + u64::from(span))
}

fn attribute(key: &str, kind: &str, value: impl Into<Value>) -> Value {
    json!({"key": key, "value": {kind: value.into()}})
}

impl RequestKey {
    /// Returns the traces of which the request has a part.
    pub fn traces(self) -> impl Iterator<Item = TraceKey> {
        let RequestKey { writer, round, .. } = self;
        (0..TRACES).map(move |position| TraceKey {
            writer,
            round,
            position,
        })
    }

    /// Returns the request's body in OTLP's JSON, which is the same every time.
    pub fn body(self) -> String {
        let of_trace = |trace: TraceKey| {
            let spans = spans_of(self.part);
            let resource = trace.resource(spans.start);
            let spans: Value = spans.map(|span| trace.span(span)).collect();
            json!({"resource": resource, "scopeSpans": [{"spans": spans}]})
        };
        json!({"resourceSpans": self.traces().map(of_trace).collect::<Value>()}).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_id_of_a_trace_gives_its_key() {
        let trace = TraceKey {
            writer: 2,
            round: u32::MAX,
            position: 3,
        };
        assert_eq!(TraceKey::from_id(&trace.id()), Some(trace));
        assert_eq!(TraceKey::from_id(&trace.id()[1..]), None);
        assert_eq!(
            TraceKey::from_id(
                &TraceKey {
                    position: TRACES,
                    ..trace
                }
                .id()
            ),
            None
        );
    }
}
