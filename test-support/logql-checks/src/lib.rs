//! Runs LogQL on lines in memory, and checks what must hold for any query. The fuzzer and `make test` share it.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use quorate_line::{Entry, Label, Line, LineBatch, LineStream, Needs, matches};
use quorate_logql::{LineQuery, MetricPlan, Query, QueryError, RangePlan, Times, parse};
use quorate_logql_engine::PromQlEngine;
use quorate_promql::value::{EvalOptions, Value};

/// Reads `name=value,name=value`.
pub fn labels(text: &str) -> Vec<Label> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

/// A line with the [`labels`] of its stream and its own metadata.
pub fn line(stream: &str, metadata: &str, time_ms: u64, text: &str) -> Line {
    Line {
        stream: Arc::new(LineStream::new(labels(stream), Vec::new())),
        time_ns: time_ms * 1_000_000,
        text: text.to_owned(),
        metadata: labels(metadata),
    }
}

fn code_of<T: PartialEq + Clone>(known: &mut Vec<T>, item: &T) -> u32 {
    let position = known.iter().position(|known| known == item);
    position.unwrap_or_else(|| {
        known.push(item.clone());
        known.len() - 1
    }) as u32
}

/// Builds a batch from lines, with only the columns that `needs` asks for.
pub fn batch<'a>(lines: impl IntoIterator<Item = &'a Line>, needs: &Needs) -> LineBatch {
    let mut batch = LineBatch::default();
    for line in lines {
        batch.times_ns.push(line.time_ns);
        batch.stream_codes.push(code_of(&mut batch.streams, &line.stream));
        if needs.text {
            batch.texts += &line.text;
            batch.text_ends.push(batch.texts.len());
        }
        for pair in &line.metadata {
            if needs
                .metadata
                .as_ref()
                .is_none_or(|names| names.contains(&pair.0))
            {
                batch.metadata_codes.push(code_of(&mut batch.metadata, pair));
            }
        }
        batch.metadata_ends.push(batch.metadata_codes.len());
    }
    batch
}

/// Returns the entries that a query yields for these lines.
pub fn entries(query: &LineQuery, lines: &[Line]) -> Vec<Entry> {
    let filter = query.filter();
    let mut entries = Vec::new();
    let batch = batch(lines.iter().filter(|line| matches(&filter, line)), &Needs::ALL);
    query.pipeline().run(&batch, &mut |_, entry| {
        entries.push(entry);
        true
    });
    entries
}

/// Runs a plan over the lines of several groups. The plan gets the lines in batches of `batch_lines`.
pub fn samples(
    plan: &MetricPlan,
    groups: &[&[Line]],
    batch_lines: usize,
    options: &EvalOptions<'_>,
) -> Result<Value, QueryError> {
    let partial = |range: &RangePlan, lines: &[Line]| {
        let filter = range.filter();
        let mut aggregator = range.aggregator(options.max_memory_bytes as usize);
        let is_selected = |line: &&Line| range.window().contains(line.time_ns) && matches(&filter, line);
        for lines in lines.chunks(batch_lines) {
            aggregator.add(&batch(lines.iter().filter(is_selected), &range.needs()))?;
        }
        Ok(aggregator.finish())
    };
    let of_range = |range| groups.iter().map(|lines| partial(range, lines)).collect();
    plan.evaluate(
        plan.ranges().iter().map(of_range).collect::<Result<_, _>>()?,
        options,
        &PromQlEngine::default(),
    )
}

/// Checks a query, and returns whether it is valid. The first line of `input` is the query, and the others are lines of
/// `{app="a"}`.
///
/// Nothing may panic, the formatted query must mean the same, and a deletion must match what the query returns.
pub fn check(input: &[u8]) -> bool {
    let input = String::from_utf8_lossy(input);
    let mut texts = input.split('\n');
    let Ok(query) = parse(texts.next().unwrap()) else {
        return false;
    };
    let numbered = (1..).zip(texts.take(20));
    let lines: Vec<_> = numbered
        .map(|(second, text)| line("app=a", "pod=p", second * 1000, text))
        .collect();
    let formatted = query.to_string();
    match parse(&formatted) {
        // The formatted query may exceed the size limit, because formatting adds parentheses and escapes.
        Err(QueryError::TooLarge(_)) => {}
        again => assert_eq!(again.unwrap().to_string(), formatted),
    }
    match query {
        Query::Lines(query) => {
            let returned = entries(&query, &lines).len();
            if let Ok(filter) = query.exact_filter() {
                assert_eq!(
                    lines.iter().filter(|line| matches(&filter, line)).count(),
                    returned
                );
            }
        }
        Query::Metrics(query) => {
            let options = EvalOptions {
                max_memory_bytes: 16 << 20,
                ..EvalOptions::default()
            };
            let range = Times::Range {
                start_ms: 0,
                end_ms: 21_000,
                step_ms: 3_000,
            };
            for plan in [Times::Instant(10_000), range]
                .into_iter()
                .filter_map(|times| query.plan(times).ok())
            {
                // Ignore errors, because lines may legitimately make a query fail, as they do in Loki.
                let _ = samples(&plan, &[&lines], 7, &options);
            }
        }
    }
    true
}
