//! Checks that an expression which occurs several times in a query is read and evaluated only once, and that this
//! doesn't change the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::promqltest::{Memory, Shards, TestStorage};
use quorate_query::value::{EvalOptions, Evaluated};
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::{eval_instant, eval_range, parse};
use quorate_series::{Histogram, Labels};

/// Queries in which `$` stands for a selector. Each comes with the expected number of reads if all its selectors are
/// equal: first on one shard, then on several shards with push-down.
const QUERIES: [(&str, usize, usize); 17] = [
    ("$ + $", 1, 1),
    ("rate($[1m]) / (rate($[1m]) + rate($[2m]))", 2, 2),
    ("(sum by (a) ($)) / on () group_left () sum($)", 1, 2),
    ("sum($) / (1 + sum ( $ ))", 1, 1),
    ("max_over_time($[1m]) - min_over_time($[1m])", 1, 2),
    ("sum($) / count by () ($)", 1, 2),
    ("histogram_sum(rate($[1m])) / histogram_count(rate($[1m]))", 1, 2),
    (
        "histogram_quantile(0.5, rate($[1m])) * histogram_count(rate($[1m]))",
        1,
        2,
    ),
    ("topk(1, $) or bottomk(1, $) or $ offset 10s", 2, 2),
    (
        "max_over_time(sum($)[1m:10s]) - min_over_time(sum($)[1m:10s])",
        1,
        1,
    ),
    (
        "quantile(0.5, $) + sum(sum by (a) (rate($[1m] offset 10s))) + quantile(0.5, $)",
        2,
        2,
    ),
    ("$ @ 200 + $ @ 200", 1, 1),
    ("$ > scalar(max($)) / 2", 1, 2),
    (
        "stddev_over_time($[1m]) / avg_over_time($[1m]) > 2 * stddev_over_time($[1m])",
        1,
        3,
    ),
    ("absent($) or absent_over_time($[1m]) or absent($)", 2, 2),
    ("sort($) unless on (a) ($ < 50)", 1, 2),
    ("timestamp($) - timestamp($)", 1, 1),
];

/// Counts how often series are read, or parts of a query evaluated.
struct Counting<'a> {
    source: &'a dyn Source,
    reads: AtomicUsize,
}

impl Source for Counting<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        self.reads.fetch_add(1, Relaxed);
        self.source.select(request)
    }

    fn evaluates_parts(&self) -> bool {
        self.source.evaluates_parts()
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let answers = self.source.evaluate(request)?;
        // Count the call only if it returned answers. Otherwise the engine selects the series, and `select` counts that
        // read.
        self.reads.fetch_add(usize::from(answers.is_some()), Relaxed);
        Ok(answers)
    }
}

/// Counters, and series that are histograms for all or some of the time.
fn load(storage: &mut dyn TestStorage, with_histograms: bool) {
    let mut all = Vec::new();
    for series in 0..12 {
        let a = (series % 3).to_string();
        let i = series.to_string();
        let labels = Labels::from_pairs([("__name__", "m"), ("a", &a), ("i", &i)]).unwrap();
        let mut samples = SampleColumns::new();
        for second in (series % 5..600).step_by(5) {
            let value = ((second * (series + 7)) % 997) as f64 / 7.0;
            if with_histograms && (series == 3 || series == 4 && second > 300) {
                let histogram = Histogram {
                    count: second as f64,
                    sum: value,
                    zero_count: second as f64,
                    ..Histogram::default()
                };
                samples.push_histogram(second * 1000, Arc::new(histogram));
            } else {
                samples.push(second * 1000, value);
            }
        }
        all.push((labels, samples));
    }
    storage.append(&all).unwrap();
}

fn evaluate(query: &str, source: &dyn Source, is_range: bool) -> (Evaluated, usize) {
    let source = Counting {
        source,
        reads: AtomicUsize::new(0),
    };
    let expr = parse(query).unwrap();
    let options = EvalOptions::default();
    let evaluated = if is_range {
        eval_range(&expr, &source, (100_000, 600_000, 7_000), &options)
    } else {
        eval_instant(&expr, &source, 400_000, &options)
    };
    (
        evaluated.unwrap_or_else(|error| panic!("{query}: {error}")),
        source.reads.into_inner(),
    )
}

/// Replaces each `$` with a selector. All these selectors match the same series, but the text of each contains the
/// number that `number` returns for its position. So the caller decides which selectors are equal.
fn spelled(template: &str, number: impl Fn(usize) -> usize) -> String {
    let mut pieces = template.split('$').enumerate();
    let mut query = pieces.next().unwrap().1.to_owned();
    for (position, piece) in pieces {
        query.push_str(&format!("m{{none{}=\"\"}}{piece}", number(position)));
    }
    query
}

fn compare(source: &dyn Source, with_histograms: bool) {
    for (template, on_one_shard, in_parts) in QUERIES {
        let reads = if source.evaluates_parts() {
            in_parts
        } else {
            on_one_shard
        };
        for is_range in [true, false] {
            let same = spelled(template, |_| 0);
            let apart = spelled(template, |position| position);
            let (once, read) = evaluate(&same, source, is_range);
            let (each, _) = evaluate(&apart, source, is_range);
            // Compare the texts, because NaN isn't equal to itself.
            assert_eq!(format!("{:?}", once.value), format!("{:?}", each.value), "{same}");
            assert_eq!((once.warnings, once.infos), (each.warnings, each.infos), "{same}");
            assert!(once.stats.samples_read <= each.stats.samples_read, "{same}");
            // A shard may be unable to evaluate a part over histograms. Its series are then read, which changes the
            // count.
            if !with_histograms {
                assert_eq!(read, reads, "{same}");
            }
        }
    }
}

#[test]
fn repeated_expressions_are_evaluated_once() {
    for with_histograms in [false, true] {
        let mut memory = Memory::default();
        load(&mut memory, with_histograms);
        compare(memory.source(), with_histograms);
        let mut shards = Shards::new(3);
        load(&mut shards, with_histograms);
        compare(shards.source(), with_histograms);
    }
}

#[test]
fn each_position_in_the_query_is_named() {
    let mut memory = Memory::default();
    load(&mut memory, false);
    let (evaluated, _) = evaluate("rate(m[1m]) + (  rate( m[1m]))", memory.source(), true);
    let starts: Vec<_> = evaluated.infos.iter().map(|info| info.start()).collect();
    assert_eq!(starts, [Some(5), Some(23)]);
}
