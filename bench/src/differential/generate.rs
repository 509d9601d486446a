//! Generates random, well-typed PromQL queries.
//!
//! Debian's Prometheus is version 2.42. The queries avoid everything that version 3 answers differently on purpose:
//!
//! - Windows are closed on the left in version 2 and open in version 3, so no sample and no subquery step may lie at
//!   the start of a window. Samples are never on whole seconds. Evaluations are 7 s after a multiple of 15 s, subquery
//!   ranges are 4 s longer than such a multiple, and subquery steps are multiples of 15 s.
//! - The deviation of a single NaN or infinity is 0 in version 2 and NaN in version 3, so `stddev` and `stdvar` get
//!   only finite numbers.
//! - A sum that overflows is NaN in version 2 and infinite in version 3. Sums that cancel out are exact only in version
//!   3, and the sum of a single -0 is -0 in version 2. So samples are neither huge nor -0.
//! - `atan2` keeps the metric name in version 2, so neither operand has a metric name.
//! - In version 2, `predict_linear` moves its window with the steps even if `@` pins the window, so it is never used
//!   with `@`.
//! - In version 2, a pair of series that a comparison filters out doesn't count as a match. So filtering comparisons
//!   use only one-to-one matching by all labels.
//! - In version 2, an average isn't computed as a sum divided by a count, and differs in the last bits. So averages are
//!   rounded, and so is the input of `count_values`.
//! - Deviations of large numbers, such as times, depend on the order of the series, so they are rounded too.
//! - In version 2, `count_values by` loses labels that sort after the label that it adds, so the added label has a name
//!   that sorts last.
//! - In version 2, rates extrapolate a counter back to zero over more than half an interval, so counters stay far from
//!   zero.

use crate::random::Random;

const JOBS: [&str; 4] = ["api", "db", "web", "none"];
const RANGES: [&str; 6] = ["45s", "1m", "2m", "5m", "10m", "30m"];
const SUBQUERY_RANGES: [&str; 3] = ["2m4s", "5m4s", "15m4s"];
const SUBQUERY_STEPS: [&str; 4] = ["15s", "30s", "1m", ""];
const OFFSETS: [&str; 4] = ["15s", "1m", "-30s", "10m"];
const NUMBERS: [&str; 10] = ["0", "1", "2", "-1", "0.5", "100", "3", "1e6", "NaN", "Inf"];
/// The units that results are rounded to. They are chosen so that no average of samples lies halfway between two
/// multiples of a unit.
const UNITS: [&str; 6] = [
    "0.00053017",
    "0.00071129",
    "0.00091193",
    "0.00113117",
    "0.00131149",
    "0.00149153",
];
const LABELS: [&str; 5] = ["job", "instance", "code", "zone", "none"];

const OVER_TIME: [&str; 15] = [
    "min_over_time",
    "max_over_time",
    "sum_over_time",
    "count_over_time",
    "stddev_over_time",
    "stdvar_over_time",
    "last_over_time",
    "present_over_time",
    "absent_over_time",
    "changes",
    "resets",
    "delta",
    "idelta",
    "deriv",
    "irate",
];
const OF_VECTOR: [&str; 30] = [
    "abs",
    "absent",
    "acos",
    "acosh",
    "asinh",
    "atan",
    "ceil",
    "cos",
    "cosh",
    "day_of_month",
    "day_of_week",
    "day_of_year",
    "days_in_month",
    "deg",
    "exp",
    "floor",
    "hour",
    "ln",
    "log10",
    "log2",
    "minute",
    "month",
    "rad",
    "round",
    "sgn",
    "sin",
    "sort",
    "sort_desc",
    "sqrt",
    "tanh",
];
const AGGREGATIONS: [&str; 5] = ["sum", "min", "max", "count", "group"];
const ARITHMETIC: [&str; 5] = ["+", "-", "*", "/", "^"];
const COMPARISONS: [&str; 6] = ["==", "!=", ">", "<", ">=", "<="];

/// Makes queries.
#[derive(Debug)]
pub(super) struct Generator {
    random: Random,
    /// The number of calls of `unit` so far.
    units: usize,
    /// A time within the queried range, in seconds since the Unix epoch.
    at_s: i64,
}

impl Generator {
    /// Creates a generator of queries about the time around `at_s`. The same seed gives the same queries.
    pub(super) fn new(seed: u64, at_s: i64) -> Generator {
        Generator {
            random: Random::new(seed),
            units: 0,
            at_s,
        }
    }

    /// The next query.
    pub(super) fn query(&mut self) -> String {
        let depth = 1 + self.random.below(4);
        match self.random.below(20) {
            0 => self.scalar(depth),
            // Ties are decided by the order of series, which differs between engines. So the caller compares only the
            // values of `topk` and `bottomk`.
            1 => {
                let k = self.random.below(5);
                let which = *self.random.pick(&["topk", "bottomk"]);
                format!("{which}({k}, {})", self.vector(depth))
            }
            _ => self.vector(depth),
        }
    }

    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        self.random.pick::<&'static str>(from)
    }

    /// Returns the next rounding unit. Successive calls return different units, because an average of values that were
    /// rounded to one unit may lie halfway between two multiples of that unit.
    fn unit(&mut self) -> &'static str {
        self.units += 1;
        UNITS[self.units % UNITS.len()]
    }

    fn vector(&mut self, depth: u64) -> String {
        if depth == 0 {
            return self.selector(None);
        }
        match self.random.below(16) {
            0 | 1 => self.selector(None),
            2 | 3 => self.counted(),
            4 | 5 => self.over_time(depth),
            6 => self.of_vector(depth),
            7..=9 => self.aggregation(depth),
            10 => self.with_number(depth),
            11 | 12 => self.joined(depth),
            13 => self.histogram_quantile(),
            14 => self.relabelled(depth),
            _ => match self.random.below(5) {
                4 => format!("({}) % {}", self.vector(depth - 1), self.number()),
                0 => format!("-({})", self.vector(depth - 1)),
                1 => format!("vector({})", self.scalar(depth - 1)),
                2 => format!(
                    "clamp({}, {}, {})",
                    self.vector(depth - 1),
                    self.number(),
                    self.number()
                ),
                _ => format!("round({}, {})", self.vector(depth - 1), self.number()),
            },
        }
    }

    fn scalar(&mut self, depth: u64) -> String {
        match self.random.below(if depth == 0 { 2 } else { 5 }) {
            0 => self.number().to_owned(),
            1 => "time()".to_owned(),
            2 => format!("scalar({})", self.vector(depth - 1)),
            3 => {
                let operator = self.pick(&COMPARISONS);
                format!(
                    "({} {operator} bool {})",
                    self.scalar(depth - 1),
                    self.scalar(depth - 1)
                )
            }
            _ => {
                let operator = self.pick(&ARITHMETIC);
                format!(
                    "({} {operator} {})",
                    self.scalar(depth - 1),
                    self.scalar(depth - 1)
                )
            }
        }
    }

    fn number(&mut self) -> &'static str {
        self.pick(&NUMBERS)
    }

    /// Returns a selector, which is a range selector if `range` is given.
    fn selector(&mut self, range: Option<&str>) -> String {
        let metric = self.pick(&[
            "requests_total",
            "temperature",
            "temperature",
            "odd",
            "up",
            "build_info",
        ]);
        self.selector_of(metric, range)
    }

    fn selector_of(&mut self, metric: &str, range: Option<&str>) -> String {
        let mut matchers = Vec::new();
        if self.random.percent(30) {
            matchers.push(format!("job=\"{}\"", self.random.pick(&JOBS)));
        }
        if self.random.percent(20) {
            let operator = self.pick(&["=~", "!~"]);
            matchers.push(format!("instance{operator}\"[ab]:.|c.+\""));
        }
        if self.random.percent(10) {
            let operator = self.pick(&["!=", "=", "=~", "!~"]);
            matchers.push(format!("zone{operator}\"\""));
        }
        let mut out = if matchers.is_empty() {
            metric.to_owned()
        } else {
            format!("{metric}{{{}}}", matchers.join(","))
        };
        if let Some(range) = range {
            out.push_str(&format!("[{range}]"));
        }
        self.moved(out)
    }

    /// Sometimes adds an `offset` or an `@` modifier.
    fn moved(&mut self, mut out: String) -> String {
        if self.random.percent(10) {
            let at_s = self.at_s;
            let at = match self.random.below(3) {
                0 => "start()".to_owned(),
                1 => "end()".to_owned(),
                _ => format!("{}", at_s - 15 * self.random.below(40) as i64),
            };
            out.push_str(&format!(" @ {at}"));
        }
        if self.random.percent(15) {
            out.push_str(&format!(" offset {}", self.pick(&OFFSETS)));
        }
        out
    }

    /// A function of a counter.
    fn counted(&mut self) -> String {
        let function = self.pick(&["rate", "increase", "irate", "rate", "resets", "changes"]);
        let range = self.pick(&RANGES);
        format!("{function}({})", self.selector_of("requests_total", Some(range)))
    }

    fn over_time(&mut self, depth: u64) -> String {
        let range = if self.random.percent(30) {
            let range = self.pick(&SUBQUERY_RANGES);
            let step = self.pick(&SUBQUERY_STEPS);
            let inner = self.vector(depth - 1);
            self.moved(format!("({inner})[{range}:{step}]"))
        } else {
            let range = self.pick(&RANGES);
            self.selector(Some(range))
        };
        match self.random.below(12) {
            0 => {
                let phi = self.pick(&["0", "0.3", "0.5", "0.99", "1", "-1", "2"]);
                format!("quantile_over_time({phi}, {range})")
            }
            1 => {
                let range = self.pick(&RANGES);
                let metric = self.pick(&["temperature", "requests_total", "odd"]);
                format!("predict_linear({metric}[{range}], {})", self.number())
            }
            2 => format!("round(avg_over_time({range}), {})", self.unit()),
            _ => format!("{}({range})", self.pick(&OVER_TIME)),
        }
    }

    fn of_vector(&mut self, depth: u64) -> String {
        match self.random.below(20) {
            // The subtraction brings the values close to zero, so that their squares don't lose precision.
            0 => format!("(timestamp({}) - {})", self.vector(depth - 1), self.at_s),
            _ => format!("{}({})", self.pick(&OF_VECTOR), self.vector(depth - 1)),
        }
    }

    fn grouping(&mut self) -> String {
        let word = self.pick(&["by", "without"]);
        let labels: Vec<&str> = LABELS.into_iter().filter(|_| self.random.percent(40)).collect();
        format!("{word} ({})", labels.join(", "))
    }

    fn aggregation(&mut self, depth: u64) -> String {
        let grouping = if self.random.percent(80) {
            self.grouping()
        } else {
            String::new()
        };
        let inner = self.vector(depth - 1);
        match self.random.below(10) {
            0 => {
                let phi = self.pick(&["0", "0.25", "0.5", "0.9", "1", "7"]);
                format!("quantile {grouping} ({phi}, {inner})")
            }
            1 => {
                let unit = self.unit();
                format!("count_values {grouping} (\"zz\", round(clamp({inner}, -1e6, 1e6), {unit}))")
            }
            3 => format!("round(avg {grouping} ({inner}), {})", self.unit()),
            2 => {
                let deviation = self.pick(&["stddev", "stdvar"]);
                let unit = self.unit();
                format!("round({deviation} {grouping} (({inner}) > -Inf < Inf), {unit})")
            }
            _ => format!("{} {grouping} ({inner})", self.pick(&AGGREGATIONS)),
        }
    }

    fn with_number(&mut self, depth: u64) -> String {
        let vector = self.vector(depth - 1);
        let scalar = self.scalar(depth - 1);
        let operator = match self.random.below(3) {
            0 => self.pick(&COMPARISONS).to_owned(),
            1 => format!("{} bool", self.pick(&COMPARISONS)),
            _ => self.pick(&ARITHMETIC).to_owned(),
        };
        if self.random.percent(50) {
            format!("({vector}) {operator} {scalar}")
        } else {
            format!("{scalar} {operator} ({vector})")
        }
    }

    fn joined(&mut self, depth: u64) -> String {
        let left = self.vector(depth - 1);
        let mut right = self.vector(depth - 1);
        // Sometimes use the same expression on both sides. This tests the optimisation that evaluates a repeated
        // expression only once.
        match self.random.below(10) {
            0 => right.clone_from(&left),
            1 => right = format!("sum without (code) ({left})"),
            _ => {}
        }
        let matching = match self.random.below(3) {
            0 => String::new(),
            1 => "on (job, instance)".to_owned(),
            _ => format!(
                "ignoring ({})",
                self.random.pick(&["code", "zone", "code, zone, team, version"])
            ),
        };
        if self.random.percent(25) {
            let operator = self.pick(&["and", "or", "unless"]);
            return format!("({left}) {operator} {matching} ({right})");
        }
        let (left, right, operator) = match self.random.below(4) {
            0 if matching.is_empty() => (left, right, self.pick(&COMPARISONS).to_owned()),
            0 | 1 => (left, right, format!("{} bool", self.pick(&COMPARISONS))),
            2 => (format!("-({left})"), format!("-({right})"), "atan2".to_owned()),
            _ => (left, right, self.pick(&ARITHMETIC).to_owned()),
        };
        match (matching.is_empty(), self.random.below(4)) {
            (false, 0) => {
                let info = self.selector_of("build_info", None);
                format!("({left}) {operator} on (job, instance) group_left (team) ({info})")
            }
            (false, 1) => format!("({left}) {operator} {matching} group_right ({right})"),
            _ => format!("({left}) {operator} {matching} ({right})"),
        }
    }

    fn histogram_quantile(&mut self) -> String {
        let phi = self.pick(&["0", "0.1", "0.5", "0.95", "1", "1.5", "NaN"]);
        let by = self.pick(&["le", "le, job", "le, instance, job"]);
        let range = self.pick(&RANGES);
        let buckets = self.selector_of("latency_bucket", Some(range));
        format!("histogram_quantile({phi}, sum by ({by}) (rate({buckets})))")
    }

    fn relabelled(&mut self, depth: u64) -> String {
        let inner = self.vector(depth - 1);
        match self.random.below(3) {
            0 => format!("label_replace({inner}, \"short\", \"$1-x\", \"instance\", \"(.).*\")"),
            1 => format!("label_replace({inner}, \"job\", \"\", \"job\", \".*\")"),
            _ => format!("label_join({inner}, \"both\", \"/\", \"job\", \"instance\")"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_the_same_queries() {
        let queries = |seed| {
            let mut generator = Generator::new(seed, 1_000_000_000);
            (0..50).map(|_| generator.query()).collect::<Vec<_>>()
        };
        assert_eq!(queries(1), queries(1));
        assert_ne!(queries(1), queries(2));
    }
}
