//! Queries of every kind, and in-memory storages to run them on.

use std::collections::BTreeMap;

use quorate_query::SampleColumns;
use quorate_query::promqltest::{Memory, TestStorage};
use quorate_series::Labels;

/// Expressions that return instant vectors. Tests also wrap them in aggregations such as `sum` and `topk`.
pub(crate) const VECTORS: [&str; 46] = [
    "m",
    "m offset 25s",
    "m offset -25s",
    "timestamp(m)",
    "abs(-m)",
    "rate(m[1m])",
    "increase(m[35s] offset 10s)",
    "irate(m[1m])",
    "delta(m[45s])",
    "changes(m[1m]) + resets(m[1m])",
    "deriv(m[1m])",
    "predict_linear(m[1m], 30)",
    "sum_over_time(m[1m])",
    "avg_over_time(m[2m])",
    "max_over_time(m[1m])",
    "min_over_time(m[50s])",
    "quantile_over_time(0.3, m[5m])",
    "stddev_over_time(m[1m])",
    "last_over_time(m[1m])",
    "absent_over_time(m{b=\"1\"}[15s])",
    "absent(m{b=\"1\"})",
    "m * on (b, a) m",
    "m * n",
    "m / on (a) sum by (a) (n)",
    "m * on (a) group_left () max by (a) (n)",
    "m * on (a) group_left (b) topk by (a) (1, n)",
    "m > bool on (a) group_left () sum by (a) (m offset 1m)",
    "m > n",
    "m and m{b=\"1\"} offset 20s",
    "m{b=\"1\"} or n",
    "m unless on (a) (m > 2)",
    "max_over_time(rate(m[40s])[1m:15s])",
    "avg_over_time((sum by (a) (m))[2m:20s] offset 30s)",
    "scalar(m{b=\"1\"}) + vector(time())",
    "histogram_quantile(0.7, label_replace(m, \"le\", \"$1\", \"b\", \"(.)\"))",
    "histogram_quantile(0.7, h)",
    "label_replace(m, \"b\", \"\", \"a\", \"1\")",
    "label_join(m, \"a\", \"\", \"b\")",
    "sort_desc(m)",
    "minute() + hour(m) + clamp_max(m, 3)",
    "sum without (b) (n) / count without (b) (n)",
    "count_values(\"b\", m)",
    "{a=\"1\"}",
    "rate({a=~\"1|2\"}[1m])",
    "-{b=\"1\"}",
    "sum by (__name__) ({a=\"1\"})",
];

pub(crate) const AROUND: [&str; 13] = [
    "$",
    "sum($)",
    "sum by (a) ($)",
    "avg without (b) ($)",
    "stdvar($)",
    "min($)",
    "max by (b) ($)",
    "count($)",
    "topk(2, $)",
    "bottomk by (a) (1, $)",
    "quantile(0.6, $)",
    "sum(topk(2, $))",
    "($) * 0.1",
];

/// The sample values, indexed by the number of the series and then keyed by time in seconds.
pub(crate) type Series = Vec<BTreeMap<i64, f64>>;

pub(crate) const LABELS: [(&str, &str, &str); 10] = [
    ("m", "1", "1"),
    ("m", "1", "2"),
    ("m", "2", "1"),
    ("m", "2", "3"),
    ("m", "3", "2"),
    ("n", "1", "1"),
    ("n", "1", "2"),
    ("n", "2", "3"),
    ("h", "1", "1"),
    ("h", "1", "2"),
];

/// Returns a storage with the samples of `series` from `start_ms` to `end_ms`, inclusive.
pub(crate) fn storage(series: &Series, start_ms: i64, end_ms: i64) -> Memory {
    let labels = LABELS.iter().map(|(name, a, b)| {
        let third = if *name == "h" { "le" } else { "b" };
        Labels::from_pairs([("__name__", *name), ("a", a), (third, b)]).unwrap()
    });
    let columns = series.iter().map(|samples| {
        let mut columns = SampleColumns::new();
        let times = samples.iter().map(|(second, value)| (second * 1000, *value));
        times
            .filter(|(time, _)| (start_ms..=end_ms).contains(time))
            .for_each(|(time, value)| columns.push(time, value));
        columns
    });
    let mut memory = Memory::default();
    memory.append(&labels.zip(columns).collect::<Vec<_>>()).unwrap();
    memory
}
