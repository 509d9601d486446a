//! Reads log lines in three ways. With Loki's API, it searches their text for a trace id, and pages through them. With
//! gRPC, it tails them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use quorate_proto::v1::logs_client::LogsClient;
use quorate_proto::v1::{FollowLinesRequest, LogLine, ReadLevel, ReadOptions, SearchLinesRequest};
use serde_json::Value;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;

use super::reader::{Reader, items};
use crate::cluster::Node;
use crate::history::{FoundTrace, Level, Moment, RecordCall};
use crate::lines::{key_of, line, time_before_s};
use crate::spans::{COUNTED, RequestKey, SPANS, TRACES, TraceKey, tenant_of};

const ALL: &str = r#"{writer=~".+"}"#;

/// A line as a node has returned it.
#[derive(Debug, Clone)]
pub(super) struct Returned {
    time_ns: u64,
    text: String,
    /// The line's labels and structured metadata.
    fields: BTreeMap<String, String>,
}

/// The page size and direction with which a query's result is read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Paging {
    pub(super) limit: usize,
    pub(super) is_forward: bool,
}

/// Returns the lines that contain the id of a trace.
pub(super) fn fetch(reader: &Reader, level: Level, trace: TraceKey) -> Result<FoundTrace> {
    let paging = Paging {
        limit: 100,
        is_forward: false,
    };
    let filter = format!(" |= {:?}", trace.id());
    let lines = pages(
        reader,
        level,
        (trace.writer, &filter),
        &(0..trace.round + 1),
        paging,
    )?;
    compare([trace], lines).pop().context("no trace was compared")
}

/// Reads some rounds of a writer page by page.
pub(super) fn page_through(
    reader: &Reader,
    moment: Moment,
    writer: u8,
    rounds: Range<u32>,
    paging: Paging,
) -> Result<()> {
    let began_us = reader.recorder.now_us();
    let lines = pages(reader, moment.level, (writer, ""), &rounds, paging)?;
    let traces = rounds.flat_map(|round| {
        RequestKey {
            writer,
            round,
            part: 0,
        }
        .traces()
    });
    reader.record(began_us, RecordCall::Pages(moment, compare(traces, lines)));
    Ok(())
}

fn pages(
    reader: &Reader,
    level: Level,
    (writer, filter): (u8, &str),
    rounds: &Range<u32>,
    paging: Paging,
) -> Result<Vec<Returned>> {
    let direction = if paging.is_forward { "forward" } else { "backward" };
    let first = [
        ("query", format!(r#"{{writer="{writer}"}}{filter}"#)),
        ("start", time_before_s(rounds.start).to_string()),
        ("end", time_before_s(rounds.end).to_string()),
        ("limit", paging.limit.to_string()),
        ("direction", direction.to_owned()),
    ];
    let mut lines = Vec::new();
    let mut cursor = None;
    // The loop is bounded in case a cursor doesn't advance. The limit is far more pages than the lines can fill. If it
    // is reached, the checker reports the repeated lines.
    let max_pages = 4 * (rounds.len() * usize::from(TRACES * SPANS)).div_ceil(paging.limit);
    for _ in 0..max_pages {
        let parameters = Vec::from_iter(first.iter().cloned().chain(cursor.take()));
        let response = reader.get(tenant_of(writer), level, "/loki/api/v1/query_range", &parameters)?;
        for stream in response["data"]["result"]
            .as_array()
            .context("a page has no streams")?
        {
            for value in items(&stream["values"]) {
                lines
                    .push(returned(&stream["stream"], value).with_context(|| format!("a line in {stream}"))?);
            }
        }
        match response["data"]["nextCursor"].as_str() {
            Some(next) => cursor = Some(("cursor", next.to_owned())),
            None => break,
        }
    }
    Ok(lines)
}

fn returned(fields: &Value, value: &Value) -> Result<Returned> {
    let [Value::String(time_ns), Value::String(text)] = items(value) else {
        bail!("{value} is not a time and a text");
    };
    Ok(Returned {
        time_ns: time_ns.parse()?,
        text: text.clone(),
        fields: serde_json::from_value(fields.clone())?,
    })
}

/// Compares lines with what was sent for `traces`. A line of any other trace is listed among the `strangers` of the
/// first trace.
pub(super) fn compare(traces: impl IntoIterator<Item = TraceKey>, lines: Vec<Returned>) -> Vec<FoundTrace> {
    let mut all = BTreeMap::from_iter(traces.into_iter().map(|trace| (trace, FoundTrace::empty(trace))));
    let mut strangers = Vec::new();
    for got in lines {
        let Some((found, index)) =
            key_of(&got.text).and_then(|(trace, index)| Some((all.get_mut(&trace)?, index)))
        else {
            strangers.push(format!("{got:?}"));
            continue;
        };
        found
            .records
            .insert(found.records.partition_point(|other| *other < index), index);
        let sent = line(found.trace, index);
        let mut fields = sent.labels.iter().chain([&sent.metadata]);
        let has_fields = fields.all(|(name, value)| got.fields.get(*name) == Some(value));
        if !has_fields || (got.time_ns, &got.text) != (sent.time_ns, &sent.text) {
            found.altered.push(format!("{got:?}"));
        }
    }
    if let Some(first) = all.values_mut().next() {
        first.strangers = strangers;
    }
    all.into_values().collect()
}

/// Tails the lines of [`COUNTED`]. Each poll goes to the next node, with the position that the last poll returned.
#[derive(Debug)]
pub(super) struct Follower {
    nodes: Vec<LogsClient<Channel>>,
    attempts: usize,
    position: String,
    pub(super) lines: Vec<Returned>,
}

impl Follower {
    pub(super) fn new(nodes: &[Node], timeout: Duration) -> Result<Follower> {
        let client = |node: &Node| Ok(LogsClient::new(node.channel(timeout)?));
        Ok(Follower {
            nodes: nodes.iter().map(client).collect::<Result<_>>()?,
            attempts: 0,
            position: String::new(),
            lines: Vec::new(),
        })
    }

    fn next_node(&mut self) -> Result<LogsClient<Channel>> {
        self.attempts += 1;
        let at = self.attempts.checked_rem(self.nodes.len());
        Ok(self.nodes[at.context("there is no node")?].clone())
    }

    /// Gets the starting position from a search.
    pub(super) async fn begin(&mut self) -> Result<()> {
        let search = SearchLinesRequest {
            query: ALL.to_owned(),
            ..SearchLinesRequest::default()
        };
        let found = self.next_node()?.search_lines(of_tenant(search)).await?;
        self.position = found.into_inner().position;
        Ok(())
    }

    /// Asks the next node for new lines, and returns whether that node has more lines to return.
    pub(super) async fn poll(&mut self, level: ReadLevel) -> Result<bool> {
        let follow = FollowLinesRequest {
            query: ALL.to_owned(),
            position: self.position.clone(),
            read: Some(ReadOptions {
                level: level.into(),
                ..ReadOptions::default()
            }),
        };
        let arrived = self
            .next_node()?
            .follow_lines(of_tenant(follow))
            .await?
            .into_inner();
        let returned = |line: LogLine| {
            let fields = line.labels.into_iter().chain(line.metadata);
            Returned {
                time_ns: line.time_ns,
                text: line.text,
                fields: fields.map(|label| (label.name, label.value)).collect(),
            }
        };
        self.lines.extend(arrived.lines.into_iter().map(returned));
        self.position = arrived.position;
        Ok(arrived.has_more)
    }
}

fn of_tenant<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request
        .metadata_mut()
        .insert("x-scope-orgid", MetadataValue::from_static(COUNTED));
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_difference_from_what_was_sent_is_noticed() {
        let trace = TraceKey {
            writer: 1,
            round: 7,
            position: 0,
        };
        let sent = line(trace, 4);
        let fields = sent.labels.into_iter().chain([sent.metadata]);
        let sent = Returned {
            time_ns: sent.time_ns,
            text: sent.text,
            fields: fields.map(|(name, value)| (name.to_owned(), value)).collect(),
        };
        let changed = |change: fn(&mut Returned)| {
            let mut got = sent.clone();
            change(&mut got);
            let found = compare([trace], vec![got, sent.clone()]).remove(0);
            (found.records, found.altered.len(), found.strangers.len())
        };
        assert_eq!(changed(|_| ()), (vec![4, 4], 0, 0));
        assert_eq!(changed(|got| got.time_ns += 1), (vec![4, 4], 1, 0));
        assert_eq!(changed(|got| got.text.push('!')), (vec![4, 4], 1, 0));
        assert_eq!(changed(|got| _ = got.fields.remove("order")), (vec![4, 4], 1, 0));
        assert_eq!(changed(|got| got.text.clear()), (vec![4], 0, 1));
    }
}
