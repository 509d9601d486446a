//! An implementation of `LineApi` that keeps log lines in memory.

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_line::Line;
use quorate_line::matches;
use quorate_logql::{PatternCounter, Patterns, Query, Times, parse, parse_lines};
use quorate_logql_checks::{batch, samples};
use quorate_query::value::{EvalOptions, Value};
use quorate_records_api::{LineApi, PatternSearch, Reply, Scanned};

#[derive(Clone, Default)]
pub(super) struct LineStore {
    pub(super) lines: Vec<Line>,
    /// The error that a search for patterns returns, if any.
    pub(super) failure: Option<ApiError>,
    /// Whether a search for patterns never ends.
    pub(super) hangs: bool,
    /// The results of metric queries are multiplied by 1 plus this value.
    pub(super) inflation: f64,
}

impl LineApi for LineStore {
    fn metrics<'a>(
        &'a self,
        _: &'a Caller,
        query: String,
        times: Times,
        _: ReadOptions,
    ) -> Reply<'a, (Value, Scanned)> {
        let Ok(Query::Metrics(query)) = parse(&format!("{query} * {}", 1.0 + self.inflation)) else {
            panic!("{query}");
        };
        let value = samples(
            &query.plan(times).unwrap(),
            &[&self.lines],
            100,
            &EvalOptions::default(),
        );
        Box::pin(async { Ok((value.unwrap(), Scanned::default())) })
    }

    fn patterns<'a>(&'a self, _: &'a Caller, search: PatternSearch, _: ReadOptions) -> Reply<'a, Patterns> {
        Box::pin(async move {
            if self.hangs {
                std::future::pending::<()>().await;
            }
            self.failure.clone().map_or(Ok(()), Err)?;
            let query = parse_lines(&search.query, false).unwrap();
            let filter = query.filter();
            let window = search.steps.window;
            let mut counter = PatternCounter::new(&query, search.steps, usize::MAX).unwrap();
            for lines in self.lines.chunks(100) {
                let selected = lines
                    .iter()
                    .filter(|line| window.contains(line.time_ns) && matches(&filter, line));
                counter.add(&batch(selected, &counter.needs())).unwrap();
            }
            Ok(Patterns::of(vec![counter.finish()], search.by_service))
        })
    }
}
