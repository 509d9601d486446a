//! Shards answer `absent_over_time` without sending their series.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::promqltest::{Memory, Shards, TestStorage as _};
use quorate_query::{EvalOptions, SelectRequest, SeriesCursor, Source, SourceError, eval_range, parse};
use quorate_series::{Labels, STALE_NAN_BITS, SampleColumns};

const SHARDS: usize = 3;
const HOSTS: i64 = 20;

/// Simulated shards, with a count of the series that they have sent.
struct Counted {
    shards: Shards,
    sent: AtomicUsize,
}

impl Source for Counted {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selected = self.shards.select(request)?;
        self.sent.fetch_add(selected.len(), Relaxed);
        Ok(selected)
    }

    fn evaluates_parts(&self) -> bool {
        true
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let Some(mut answers) = self.shards.evaluate(request)? else {
            return Ok(None);
        };
        for answer in &answers {
            self.sent.fetch_add(answer.series.len(), Relaxed);
        }
        // Add an empty answer, which is what a shard that is missing from a partial response gives. It must not change
        // the result.
        answers.push(PartAnswer::default());
        Ok(Some(answers))
    }
}

/// Each host has one sample of `x` and of `y` in a minute of its own, and then a stale marker.
fn series() -> Vec<(Labels, SampleColumns)> {
    let mut all = Vec::new();
    for name in ["x", "y"] {
        for host in 0..HOSTS {
            let instance = format!("host-{host}");
            let pairs = [("__name__", name), ("instance", &instance), ("job", "a")];
            let mut samples = SampleColumns::new();
            samples.push(host * 60_000, host as f64);
            samples.push(host * 60_000 + 25_000, f64::from_bits(STALE_NAN_BITS));
            all.push((Labels::from_pairs(pairs).unwrap(), samples));
        }
    }
    all
}

/// Asserts that a query has the same outcome on one shard and on several shards. Returns the number of series that the
/// several shards have sent.
fn series_sent(query: &str) -> usize {
    let mut one = Memory::default();
    one.append(&series()).unwrap();
    let mut several = Counted {
        shards: Shards::new(SHARDS),
        sent: AtomicUsize::new(0),
    };
    several.shards.append(&series()).unwrap();
    let expr = parse(query).unwrap();
    let outcome = |source: &dyn Source| {
        let times = (0, (HOSTS + 2) * 60_000, 10_000);
        let evaluated = eval_range(&expr, source, times, &EvalOptions::default());
        format!("{:?}", evaluated.map(|evaluated| evaluated.value))
    };
    assert_eq!(outcome(&several), outcome(one.source()), "{query}");
    several.sent.into_inner()
}

#[test]
fn a_shard_sends_at_most_one_series() {
    for query in [
        r#"absent_over_time(x{job="a"}[20s])"#,
        r#"absent_over_time({job="a"}[20s] offset 1m)"#,
        r#"absent_over_time(nothing{job="a"}[20s])"#,
        "absent_over_time(x[20s] @ 90)",
        "absent_over_time((x > 5)[20s:5s])",
        r#"absent_over_time({job="a"}[20s:5s])"#,
        "count_over_time(absent_over_time(x[20s])[1m:5s])",
    ] {
        let sent = series_sent(query);
        assert!(sent <= SHARDS, "{query}: {sent} series");
    }
}

#[test]
fn series_that_collide_without_their_names_are_gathered() {
    let sent = series_sent(r#"absent_over_time(abs({job="a"})[20s:5s])"#);
    assert_eq!(sent, 2 * HOSTS as usize);
}
