//! Linearizable reads of stored samples.

use std::collections::BTreeSet;

use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use hashbrown::HashSet;
use quorate_api::{ApiError, Caller, RawParams, RawPart, RawScope, RawSeries, ReadLevel, ReadOptions};
use quorate_ingest::METRIC_NAME_LABEL;
use quorate_series::{Labels, MatchOp, Matcher};

use crate::backend::Backend;

const SERIES_PER_READ: usize = 2_000;

/// A timestamp in milliseconds and a value.
pub(crate) type Sample = (i64, f64);

/// Reads the samples of the series that any set of matchers selects, from the first to the last millisecond inclusive.
/// Without any set, all series are read.
pub(crate) fn read(
    backend: &dyn Backend,
    caller: &Caller,
    mut matchers: Vec<Vec<Matcher>>,
    (start_ms, end_ms): (i64, i64),
) -> BoxStream<'static, Result<RawPart, ApiError>> {
    if matchers.is_empty() {
        matchers.push(Vec::new());
    }
    for set in matchers
        .iter_mut()
        .filter(|set| set.iter().all(Matcher::matches_empty))
    {
        set.extend(Matcher::new(MatchOp::Re, METRIC_NAME_LABEL, ".+"));
    }
    let read = ReadOptions {
        level: Some(ReadLevel::Linearizable),
        ..ReadOptions::default()
    };
    backend.read(
        caller.clone(),
        RawParams {
            matchers,
            start_ms,
            end_ms,
            scope: RawScope::All,
            read,
        },
    )
}

/// Calls `visit` with the samples of these series within `span`. A series may come in several pieces, the oldest first.
pub(crate) async fn visit(
    backend: &dyn Backend,
    caller: &Caller,
    series: &[Labels],
    span: (i64, i64),
    mut visit: impl FnMut(RawSeries),
) -> Result<(), ApiError> {
    for chunk in series.chunks(SERIES_PER_READ) {
        let wanted: HashSet<&Labels> = chunk.iter().collect();
        let mut parts = read(backend, caller, vec![covering(chunk)], span);
        while let Some(part) = parts.try_next().await? {
            part.series
                .into_iter()
                .filter(|one| wanted.contains(&one.labels))
                .for_each(&mut visit);
        }
    }
    Ok(())
}

/// Returns one selector that matches all of these series. It may match other series too.
fn covering(series: &[Labels]) -> Vec<Matcher> {
    let matcher = |(name, first): (&str, &str)| {
        let values: BTreeSet<&str> = series
            .iter()
            .map(|labels| labels.get(name))
            .collect::<Option<_>>()?;
        if values.len() == 1 {
            return Matcher::new(MatchOp::Eq, name, first).ok();
        }
        let values: Vec<String> = values.into_iter().map(regex_syntax::escape).collect();
        // A pattern that is too long is omitted. That is harmless: the selector then matches more series.
        Matcher::new(MatchOp::Re, name, &values.join("|")).ok()
    };
    series.first().into_iter().flatten().filter_map(matcher).collect()
}
