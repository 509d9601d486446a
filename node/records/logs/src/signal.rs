//! Lines as a signal of record groups.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_api::limits::{LINE_LOCAL_RETENTION, LINE_RETENTION, MAX_LINE_BYTES_PER_SECOND};
use quorate_attribute::Window;
use quorate_cluster::level;
use quorate_config::Config;
use quorate_line::Line;
use quorate_line_store::{LINES, line_table, missing_part, stored_filter};
use quorate_record_groups::{GroupSignal, Parts, Placement, SignalConfig, SignalSpec, split};
use quorate_records::field::Filter;
use quorate_records::{Reader, Store, StoreError, TableBuilder};
use quorate_records_api::{LineSelection, query_error};
use quorate_routing::ReadKind;
use quorate_runtime::{Bound, QueueOptions};

use crate::execute::execute;
use crate::message::{ReadQuery, Response};

const MINUTE_NS: u64 = 60_000_000_000;

/// The groups that store lines.
pub static LINE_GROUPS: SignalSpec = SignalSpec {
    signal: &LINES,
    record: "line",
    group_name: "line group",
    groups: 0x2_0040..=0x2_007f,
    level: level::LINES,
    retention: &LINE_RETENTION,
    local_retention: Some(&LINE_LOCAL_RETENTION),
    rate: &MAX_LINE_BYTES_PER_SECOND,
    disk_key: "logs.max_disk_bytes",
    config,
};

fn config(config: &Config) -> SignalConfig {
    let permits = config.logs.max_concurrent_reads as usize;
    SignalConfig {
        groups: config.logs.groups,
        max_disk_bytes: config.logs.max_disk_bytes.0,
        requests: QueueOptions::new("log_requests", "requests for lines"),
        replica_reads: QueueOptions {
            max_running: Bound::set_by("logs.max_concurrent_reads", permits),
            max_running_per_tenant: Bound::set_by("half of logs.max_concurrent_reads", permits.div_ceil(2)),
            ..QueueOptions::new("line_reads", "reads of lines")
        },
        // Reads of the archive mostly wait, so more of them may run at once.
        archive_reads: QueueOptions {
            max_running: Bound::set_by("twice logs.max_concurrent_reads", 2 * permits),
            max_running_per_tenant: Bound::set_by("logs.max_concurrent_reads", permits),
            ..QueueOptions::new("archive_line_reads", "reads of archived lines")
        },
    }
}

pub(crate) struct LineSignal;

impl GroupSignal for LineSignal {
    const SPEC: &'static SignalSpec = &LINE_GROUPS;

    type Record = Line;
    type Query = ReadQuery;
    type Response = Response;
    type Deletion = LineSelection;

    /// Places a line by its stream and its minute. A stream thus moves to another group each minute, so that a large
    /// stream doesn't fill one group.
    fn placement_key(line: &Line) -> u128 {
        u128::from(line.stream.key()) << 64 | u128::from(line.time_ns / MINUTE_NS)
    }

    fn time_ns(line: &Line) -> u64 {
        line.time_ns
    }

    fn memory_bytes(line: &Line, previous: Option<&Line>) -> usize {
        let is_shared = previous.is_some_and(|previous| Arc::ptr_eq(&previous.stream, &line.stream));
        line.memory_bytes() + if is_shared { 0 } else { line.stream.memory_bytes() }
    }

    fn rate_units(lines: &[Line]) -> u64 {
        let metadata = lines.iter().flat_map(|line| &line.metadata);
        let metadata = metadata.map(|(name, value)| name.len() + value.len());
        // Add 1 per line, so that an empty line counts too.
        lines
            .iter()
            .map(|line| 1 + line.text.len())
            .chain(metadata)
            .sum::<usize>() as u64
    }

    fn table(lines: &[&Line]) -> TableBuilder {
        line_table(lines)
    }

    fn read_kind(query: &ReadQuery) -> ReadKind {
        match query {
            ReadQuery::Arrived { .. } => ReadKind::Trace,
            _ => ReadKind::Search,
        }
    }

    fn is_for_rule(query: &ReadQuery) -> bool {
        matches!(query, ReadQuery::ForRule(_))
    }

    fn execute(reader: Reader, query: &ReadQuery, query_bytes: u64) -> Result<Response, ApiError> {
        execute(reader, query, query_bytes)
    }

    fn condition(deletion: &LineSelection, _: u32) -> Result<(Filter, Window), ApiError> {
        let query = quorate_logql::parse_lines(&deletion.query, false).map_err(query_error)?;
        let filter = query.exact_filter().map_err(query_error)?;
        Ok((stored_filter(&filter), deletion.window))
    }

    /// Keeps equal lines in one part, because the leader counts them and so has to see them together.
    fn split_restored<'a>(placement: &Placement, tenant: &str, lines: &'a [Line]) -> Parts<'a, Line> {
        let mut parts = Parts::new();
        let mut part_of = HashMap::with_capacity(lines.len());
        for (number, (group, part)) in split::<LineSignal>(placement, tenant, lines)
            .into_iter()
            .enumerate()
        {
            parts.push((group, Vec::new()));
            // A repeated line goes into the part of its first occurrence. Such copies add little to that part's size.
            for line in part {
                parts[*part_of.entry(line).or_insert(number)].1.push(line);
            }
        }
        parts.retain(|(_, part)| !part.is_empty());
        parts
    }

    fn missing(store: &Store, tenant: &str, message: &[u8]) -> Result<(u64, Bytes), StoreError> {
        missing_part(store, tenant, message)
    }
}

#[cfg(test)]
mod tests {
    use quorate_line::LineStream;

    use super::*;

    #[test]
    fn a_restore_sends_equal_lines_in_one_part_however_far_apart_they_are() {
        let stream = Arc::new(LineStream::new(Vec::new(), Vec::new()));
        let lines = ["a", "b", "c", "a", "d", "c"].map(|letter| Line {
            stream: stream.clone(),
            time_ns: 1,
            text: letter.repeat(600 << 10),
            metadata: Vec::new(),
        });
        let placement = Placement::new(&LINE_GROUPS, 3);
        let parts = LineSignal::split_restored(&placement, "a", &lines).into_iter();
        let letters = parts.map(|(_, part)| String::from_iter(part.iter().map(|line| &line.text[..1])));
        assert_eq!(Vec::from_iter(letters), ["aba", "cc", "d"]);
    }
}
