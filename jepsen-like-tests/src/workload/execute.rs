//! Sends a query to a node, and converts the result for the model.

use std::time::Duration;

use quorate_client::{
    Client, ClientError, LabelSet, QueryOptions, RangeWindow, ReadLevel, ReadReport, Sample, SeriesData,
    Value,
};

use crate::history::{BOUND_US, Form, Level, Query, QueryResult, SeriesPoints, ShardRead};
use crate::values::SeriesId;

/// Converts a read level from the history's type to the client's type.
pub fn read_level(level: Level) -> ReadLevel {
    match level {
        Level::Linearizable => ReadLevel::Linearizable,
        Level::Bounded => ReadLevel::Bounded(Duration::from_micros(BOUND_US)),
        Level::Local => ReadLevel::Local,
    }
}

/// Sends one query. Returns its result, and the node's report on the shards that it read.
pub(super) async fn execute(
    client: &Client,
    query: &Query,
    level: Level,
) -> Result<(QueryResult, Vec<ShardRead>), ClientError> {
    let read = read_level(level);
    let expression = query.expression();
    let (response, report) = match query.form {
        Form::Raw => {
            let start_ms = query.after_ms + 1;
            let end_ms = query.until_ms;
            let response = client.read(&expression, start_ms, end_ms, read).await?;
            (of_series(response.series), response.report)
        }
        Form::Steps => {
            let steps: Vec<(i64, i64)> = query.steps().collect();
            let times = || steps.iter().map(|(_, until_ms)| *until_ms);
            let start_ms = times().min().unwrap_or(0);
            let end_ms = times().max().unwrap_or(0);
            let step_ms = times().nth(1).map_or(1, |second_ms| second_ms - start_ms).max(1);
            let window = RangeWindow {
                start_ms,
                end_ms,
                step_ms,
            };
            let lookback_ms = u64::try_from(query.until_ms - query.after_ms).unwrap_or(1);
            let options = QueryOptions {
                read,
                lookback: Some(Duration::from_millis(lookback_ms)),
                ..QueryOptions::default()
            };
            let response = client.range(&expression, window, &options).await?;
            (of_series(response.series), response.report)
        }
        _ => {
            let options = QueryOptions {
                read,
                time_ms: Some(query.until_ms),
                ..QueryOptions::default()
            };
            let response = client.instant(&expression, &options).await?;
            (of_value(response.value, query.form), response.report)
        }
    };
    Ok((response, shards_of(&report)))
}

fn of_series(series: Vec<SeriesData>) -> QueryResult {
    let mut response = QueryResult::default();
    for series in series {
        let samples = series.samples();
        let points = samples
            .map(|sample| (sample.timestamp_ms, sample.value.to_bits()))
            .collect();
        add(&mut response, &series.labels, points, false);
    }
    response
}

fn of_value(value: Value, form: Form) -> QueryResult {
    let mut response = QueryResult::default();
    match value {
        Value::Matrix(series) => return of_series(series),
        Value::Vector(samples) => {
            for (labels, Sample { timestamp_ms, value }) in samples {
                if matches!(form, Form::TotalCount | Form::Sum) && labels.is_empty() {
                    response.number = Some(value);
                    continue;
                }
                let points = vec![(timestamp_ms, value.to_bits())];
                add(&mut response, &labels, points, form == Form::Count);
            }
        }
        Value::Scalar(sample) => response.number = Some(sample.value),
        Value::String(_, text) => response.strangers.push(text),
    }
    response
}

fn add(response: &mut QueryResult, labels: &LabelSet, points: Vec<(i64, u64)>, is_nameless: bool) {
    let id = if is_nameless {
        SeriesId::from_labels_without_name(labels.iter())
    } else {
        SeriesId::from_labels(labels.iter())
    };
    match id {
        Some(SeriesId { writer, number }) => response.series.push(SeriesPoints {
            writer,
            number,
            points,
        }),
        None => response.strangers.push(labels.to_string()),
    }
}

fn shards_of(report: &ReadReport) -> Vec<ShardRead> {
    let shard = |read: &quorate_client::ShardRead| ShardRead {
        shard: read.shard,
        node: read.node,
        before: read.applied_before,
        after: read.applied_after,
        staleness_ms: read
            .staleness
            .map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
    };
    report.shards.iter().map(shard).collect()
}
