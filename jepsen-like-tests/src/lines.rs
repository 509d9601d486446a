//! The log lines that tests send. Each [trace](crate::spans) has one line for each of its spans. The text of a line
//! contains the trace id, and lines are divided into requests in the same way as spans.
//!
//! All lines have timestamps that are decades in the past, and the lines of one request have the same timestamp. Some
//! lines are identical, within a request or across several.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use anyhow::Result;
use prost::Message;
use serde_json::{Value, json};

use crate::spans::{RequestKey, SPANS, TraceKey, part_of, spans_of};

/// The ids of the line groups that a cluster has by default.
pub const GROUPS: RangeInclusive<u32> = 0x2_0040..=0x2_0042;
/// The route of Loki's push.
pub const PUSH: &str = "/loki/api/v1/push";
/// In each round, the trace at this position has lines that are identical within each request.
pub const PAIRED: u8 = 2;
/// In each round, the trace at this position has lines that are all identical. That trace has its own stream, so a Raft
/// group often gets parts with exactly the same lines from different requests.
pub const SHARED: u8 = 3;
const FIRST_ROUND_S: u64 = 1_000_000_000;
/// The time between two rounds. Each round falls into another minute, which may move its streams to other groups.
const ROUND_S: u64 = 61;
const SERVICES: u32 = 8;
/// The name of the structured metadata.
const ORDER: &str = "order";

/// A line as it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// The labels of the line's stream.
    pub labels: [(&'static str, String); 2],
    /// The line's structured metadata.
    pub metadata: (&'static str, String),
    /// The time of the line, in Unix nanoseconds.
    pub time_ns: u64,
    /// The line's text.
    pub text: String,
}

/// A time, in Unix seconds, after all lines of earlier rounds and before those of this one.
pub fn time_before_s(round: u32) -> u64 {
    FIRST_ROUND_S + ROUND_S * u64::from(round)
}

/// Returns the indexes of a trace's lines that are equal to the line `index`.
pub fn equal_to(trace: TraceKey, index: u8) -> Range<u8> {
    match trace.position {
        SHARED => 0..SPANS,
        PAIRED => spans_of(part_of(index)),
        _ => index..index + 1,
    }
}

/// The line of a trace with this index.
pub fn line(trace: TraceKey, index: u8) -> Line {
    let index = equal_to(trace, index).start;
    let service = match trace.position {
        SHARED => format!("shared-{}", trace.round % SERVICES),
        position => format!("shop-{}", (trace.round + u32::from(position % 2)) % SERVICES),
    };
    Line {
        labels: [("service_name", service), ("writer", trace.writer.to_string())],
        metadata: (ORDER, format!("n° {}", trace.round)),
        time_ns: (time_before_s(trace.round) + 1) * 1_000_000_000 + 1_001 * u64::from(part_of(index) + 1),
        text: format!(
            "level=info trace={} line={index} user={} msg=\"paid in €\"",
            trace.id(),
            user_of(trace, index)
        ),
    }
}

/// Returns an email address that differs from line to line, so that row groups store it in their dictionary of strings.
fn user_of(trace: TraceKey, index: u8) -> String {
    let digits = format!("{}{}{}{index}", trace.round, trace.writer, trace.position);
    let name = String::from_iter(digits.bytes().map(|digit| char::from(digit - b'0' + b'k')));
    format!("{name}@bücher.example")
}

/// Parses the trace and the line's index from the text of a line.
pub fn key_of(text: &str) -> Option<(TraceKey, u8)> {
    let field = |name| text.split(' ').find_map(|field| field.strip_prefix(name));
    let index = field("line=")?.parse().ok().filter(|index| *index < SPANS)?;
    Some((TraceKey::from_id(field("trace=")?)?, index))
}

/// Returns the content type and the body of a request, which are the same for every attempt. Even rounds are sent as
/// JSON, and odd rounds as protobuf.
pub fn body(request: RequestKey) -> Result<(&'static str, Vec<u8>)> {
    let mut streams: BTreeMap<_, Vec<Line>> = BTreeMap::new();
    for trace in request.traces() {
        for line in spans_of(request.part).map(|index| line(trace, index)) {
            streams.entry(line.labels.clone()).or_default().push(line);
        }
    }
    if request.round.is_multiple_of(2) {
        let value = |Line {
                         time_ns,
                         text,
                         metadata: (name, value),
                         ..
                     }| json!([time_ns.to_string(), text, {name: value}]);
        let streams = streams.into_iter().map(|(labels, lines)| {
            json!({"stream": BTreeMap::from(labels), "values": Value::from_iter(lines.into_iter().map(value))})
        });
        let body = json!({"streams": Value::from_iter(streams)});
        return Ok(("application/json", body.to_string().into_bytes()));
    }
    let streams = streams.into_iter().map(|(labels, lines)| {
        let labels = labels.map(|(name, value)| format!("{name}={value:?}"));
        Stream {
            labels: format!("{{{}}}", labels.join(", ")),
            entries: lines.into_iter().map(Entry::from).collect(),
        }
    });
    let push = PushRequest {
        streams: streams.collect(),
    };
    let packed = snap::raw::Encoder::new().compress_vec(&push.encode_to_vec())?;
    Ok(("application/x-protobuf", packed))
}

#[derive(Message)]
struct PushRequest {
    #[prost(message, repeated, tag = "1")]
    streams: Vec<Stream>,
}

#[derive(Message)]
struct Stream {
    #[prost(string, tag = "1")]
    labels: String,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Entry>,
}

#[derive(Message)]
struct Entry {
    #[prost(message, required, tag = "1")]
    time: Timestamp,
    #[prost(string, tag = "2")]
    text: String,
    #[prost(message, repeated, tag = "3")]
    metadata: Vec<quorate_proto::v1::Label>,
}

#[derive(Message)]
struct Timestamp {
    #[prost(uint64, tag = "1")]
    seconds: u64,
    #[prost(uint64, tag = "2")]
    nanos: u64,
}

impl From<Line> for Entry {
    fn from(line: Line) -> Entry {
        let name = line.metadata.0.to_owned();
        let value = line.metadata.1;
        Entry {
            time: Timestamp {
                seconds: line.time_ns / 1_000_000_000,
                nanos: line.time_ns % 1_000_000_000,
            },
            text: line.text,
            metadata: vec![quorate_proto::v1::Label { name, value }],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_lines_that_are_said_to_be_equal_are_and_their_text_names_the_first() {
        let request = RequestKey {
            writer: 1,
            round: 7,
            part: 0,
        };
        for trace in request.traces() {
            for index in 0..SPANS {
                let sent = line(trace, index);
                let equal = equal_to(trace, index);
                assert_eq!(key_of(&sent.text), Some((trace, equal.start)));
                assert!((0..SPANS).filter(|other| line(trace, *other) == sent).eq(equal));
            }
        }
    }
}
