//! Checks that a query's result is the same, bit for bit, with any number of threads.

use std::collections::HashSet;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use quorate_query::value::{EvalOptions, Evaluated};
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::{eval_range, parse};
use quorate_series::{Histogram, Labels};

const SERIES: u64 = 60;
const SECONDS: i64 = 3_000;
/// How long a thread may take to start.
const START: Duration = Duration::from_secs(60);

const QUERIES: [&str; 12] = [
    "m",
    "m * on (i) group_left () rate(m[1m])",
    "sum(m)",
    "sum by (a) (rate(m[2m]))",
    "avg(increase(m[1m] offset 7s)) + count(m)",
    "quantile(0.3, irate(m[1m]))",
    "topk(3, max_over_time(m[1m]))",
    "quantile_over_time(0.7, m[1m])",
    "predict_linear(m[1m], time())",
    "stddev by (a) (mad_over_time(m[1m]))",
    "max_over_time(deriv(m[1m])[5m:30s])",
    "histogram_count(sum(rate(h[2m])))",
];

/// The threads that read series.
#[derive(Default)]
struct Readers {
    seen: Mutex<HashSet<ThreadId>>,
    more: Condvar,
}

impl Readers {
    /// Records this thread, and waits until `count` threads have joined.
    fn join(&self, count: usize) {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.insert(thread::current().id());
        self.more.notify_all();
        let (_seen, waited) = self
            .more
            .wait_timeout_while(seen, START, |seen| seen.len() < count)
            .unwrap_or_else(PoisonError::into_inner);
        assert!(
            !waited.timed_out(),
            "series are read by fewer than {count} threads"
        );
    }
}

/// Counters that rise unevenly and are reset now and then. `h` is a counter of histograms.
struct Noise {
    threads: usize,
    readers: Arc<Readers>,
}

struct Cursor {
    labels: Labels,
    number: u64,
    with_histograms: bool,
    window_ms: (i64, i64),
    threads: usize,
    readers: Arc<Readers>,
}

impl SeriesCursor for Cursor {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        // The first series doesn't wait, because the engine reads it alone to decide whether more threads are worth it.
        if self.number > 0 {
            self.readers.join(self.threads);
        }
        let mut state = self.number + 1;
        let mut value = 0.0;
        for second in 0..SECONDS {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            value = if state >> 57 == 0 {
                0.0
            } else {
                value + (state >> 40) as f64 / 1e3
            };
            let time_ms = second * 1_000 + self.number as i64;
            if !(self.window_ms.0..=self.window_ms.1).contains(&time_ms) {
                continue;
            }
            if self.with_histograms {
                let histogram = Histogram {
                    count: value,
                    sum: value,
                    ..Histogram::default()
                };
                out.push_histogram(time_ms, Arc::new(histogram));
            } else {
                out.push(time_ms, value);
            }
        }
        Ok(())
    }
}

impl Source for Noise {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let with_histograms = request.matchers.iter().any(|matcher| matcher.value() == "h");
        let cursor = |number: u64| {
            let a = (number % 7).to_string();
            let i = format!("{number:03}");
            let name = if with_histograms { "h" } else { "m" };
            let pairs = [("__name__", name), ("a", &a), ("i", &i)];
            Box::new(Cursor {
                labels: Labels::from_pairs(pairs).expect("three labels"),
                number,
                with_histograms,
                window_ms: (request.start_ms, request.end_ms),
                threads: self.threads,
                readers: Arc::clone(&self.readers),
            }) as Box<dyn SeriesCursor>
        };
        Ok((0..SERIES).map(cursor).collect())
    }
}

fn evaluate(query: &str, threads: usize) -> Evaluated {
    evaluate_within(query, threads, EvalOptions::default().max_samples)
}

fn evaluate_within(query: &str, threads: usize, max_samples: u64) -> Evaluated {
    let options = EvalOptions {
        threads,
        max_samples,
        ..EvalOptions::default()
    };
    let source = Noise {
        threads,
        readers: Arc::default(),
    };
    let expr = parse(query).unwrap();
    eval_range(&expr, &source, (300_000, SECONDS * 1_000, 2_000), &options).unwrap()
}

#[test]
fn answers_do_not_depend_on_the_number_of_threads() {
    for query in QUERIES {
        let alone = evaluate(query, 1);
        for threads in [2, 5] {
            let shared = evaluate(query, threads);
            assert_eq!(shared.value, alone.value, "{query} on {threads} threads");
            assert_eq!(
                (shared.warnings, shared.infos),
                (alone.warnings.clone(), alone.infos.clone())
            );
            assert_eq!(shared.stats.samples_read, alone.stats.samples_read);
        }
    }
}

#[test]
fn a_query_within_its_limits_stays_so_on_more_threads() {
    let alone = evaluate("sum(m)", 1);
    assert!(alone.stats.peak_samples < 10_000, "{:?}", alone.stats);
    // The limit is below the 80,000 samples that holding all series at once would take.
    assert_eq!(evaluate_within("sum(m)", 5, 40_000).value, alone.value);
}
