//! The input series of a test, over which its rules are evaluated.

use std::collections::BTreeMap;

use quorate_query::ParseError;
use quorate_query::parse::series::{DescribedValue, parse_series};
use quorate_series::{LabelError, Labels, SampleColumns};

use super::file::Test;

/// The maximum number of values in all series of a test together, up to the test's last `eval_time`. Each value takes
/// about a hundred bytes.
const MAX_VALUES: usize = 20_000_000;

/// Why an entry of `input_series` can't be expanded.
#[derive(Debug, thiserror::Error)]
#[error("series {series}: {source}")]
pub(super) struct InputError {
    series: String,
    source: SeriesError,
}

#[derive(Debug, thiserror::Error)]
enum SeriesError {
    #[error(transparent)]
    Name(ParseError),
    #[error(transparent)]
    Labels(LabelError),
    #[error("{item}: {}", error.message())]
    Values { item: String, error: ParseError },
    #[error("the test has more than {MAX_VALUES} values up to its last eval_time; use a longer interval")]
    TooManyValues,
}

type Values = Vec<Option<DescribedValue>>;

/// The input samples of a test, which are returned step by step as the test's clock advances.
pub(super) struct Input {
    series: BTreeMap<Labels, Values>,
    start_ms: i64,
    interval_ms: i64,
    /// The number of values of each series that `take_until` has already returned.
    taken: usize,
}

impl Input {
    /// Expands the values of the first `until_ms` of the test. Later values are skipped, because no evaluation can see
    /// them.
    pub(super) fn of(test: &Test, until_ms: i64) -> Result<Input, InputError> {
        let wanted = usize::try_from(until_ms / test.interval_ms + 1).unwrap_or(usize::MAX);
        let mut series = BTreeMap::new();
        let mut room = MAX_VALUES;
        for (name, written) in &test.input_series {
            let wrong = |source| InputError {
                series: name.clone(),
                source,
            };
            let described = parse_series(name).map_err(|error| wrong(SeriesError::Name(error)))?;
            let labels =
                Labels::from_pairs(described.labels).map_err(|error| wrong(SeriesError::Labels(error)))?;
            let mut values = described.values;
            for item in items(written) {
                let missing = wanted.saturating_sub(values.len());
                expand(item, missing, room.saturating_sub(values.len()), &mut values).map_err(wrong)?;
            }
            room = room.saturating_sub(values.len());
            // If a series is given twice, the last one wins, as in promtool.
            series.insert(labels, values);
        }
        Ok(Input {
            series,
            start_ms: test.start_ms,
            interval_ms: test.interval_ms,
            taken: 0,
        })
    }

    /// Returns the samples up to `time_ms` that no earlier call has returned.
    pub(super) fn take_until(&mut self, time_ms: i64) -> Vec<(Labels, SampleColumns)> {
        let due = usize::try_from((time_ms - self.start_ms) / self.interval_ms + 1).unwrap_or_default();
        let first = std::mem::replace(&mut self.taken, due);
        let mut all = Vec::new();
        for (labels, values) in self
            .series
            .iter()
            .filter(|(_, values)| first < due.min(values.len()))
        {
            let mut samples = SampleColumns::new();
            for (at, value) in (first as i64..).zip(&values[first..due.min(values.len())]) {
                let time_ms = self.start_ms + at * self.interval_ms;
                match value {
                    Some(DescribedValue::Number(value)) => samples.push(time_ms, *value),
                    Some(DescribedValue::Histogram { histogram, .. }) => {
                        samples.push_histogram(time_ms, histogram.clone());
                    }
                    None => {}
                }
            }
            all.push((labels.clone(), samples));
        }
        all
    }
}

/// Splits the values of a series at the spaces that aren't within a histogram.
fn items(written: &str) -> impl Iterator<Item = &str> {
    let mut in_histogram = false;
    let between = move |next: char| {
        in_histogram = next == '{' || (in_histogram && next != '}');
        !in_histogram && next.is_whitespace()
    };
    written.split(between).filter(|item| !item.is_empty())
}

/// Expands an item such as `1+2x300`, and appends at most `wanted` of its values. Fails if a repetition would append
/// more than `room` values.
fn expand(item: &str, wanted: usize, room: usize, values: &mut Values) -> Result<(), SeriesError> {
    let read = |item: &str| match parse_series(&format!("series {item}")) {
        Ok(described) => Ok(described.values),
        Err(error) => Err(SeriesError::Values {
            item: item.to_owned(),
            error,
        }),
    };
    let repeated = item
        .rsplit_once('x')
        .filter(|(_, times)| times.bytes().all(|byte| byte.is_ascii_digit()));
    let Some((body, Ok(times))) = repeated.map(|(body, times)| (body, times.parse::<usize>())) else {
        values.extend(read(item)?.into_iter().take(wanted));
        return Ok(());
    };
    let count = times.saturating_add(usize::from(body != "_")).min(wanted);
    if count > room {
        return Err(SeriesError::TooManyValues);
    }
    let first = read(&format!("{body}x1"))?.into_iter().next().flatten();
    match first {
        None => values.extend(std::iter::repeat_n(None, count)),
        Some(DescribedValue::Number(first)) => {
            let is_sign = |(at, _): &(usize, &str)| *at > 0 && !body[..*at].ends_with(['e', 'E']);
            let step = match body.match_indices(['+', '-']).find(is_sign) {
                Some((at, _)) => read(&body[at..])?.pop().flatten(),
                None => None,
            };
            // The step is added repeatedly, as in Prometheus, because a multiplication would round differently.
            let numbers = std::iter::successors(Some(first), |number| match step {
                Some(DescribedValue::Number(step)) => Some(number + step),
                _ => Some(*number),
            });
            values.extend(numbers.take(count).map(|number| Some(number.into())));
        }
        Some(_) => values.extend(
            read(&format!("{body}x{}", count.saturating_sub(1)))?
                .into_iter()
                .take(count),
        ),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_query::Features;

    use super::*;
    use crate::TestFile;

    fn failures(interval: &str, values: &[&str], eval_time: &str, expected: f64) -> Vec<String> {
        let series: Vec<String> = values
            .iter()
            .map(|values| format!("{{series: a, values: '{values}'}}"))
            .collect();
        let text = format!(
            "{{evaluation_interval: 1h, tests: [{{interval: {interval}, input_series: [{}], promql_expr_test: \
             [{{expr: sum(a), eval_time: {eval_time}, exp_samples: [{{value: {expected}}}]}}]}}]}}",
            series.join(", ")
        );
        TestFile::read(&text).unwrap().run(&[], Features::ALL)
    }

    #[test]
    fn items_expand_as_in_a_whole_description() {
        let written =
            "1 _ _x2 stale 0x3 -1e-3-0.1x4 +2+1e+2x2 {{sum:1 count:2}}x1 {{count:1}}+{{count:2 sum:1}}x2 7";
        let whole = parse_series(&format!("a {written}")).unwrap().values;
        for wanted in 0..=whole.len() {
            let mut values = Vec::new();
            for item in items(written) {
                expand(item, wanted - values.len(), MAX_VALUES, &mut values).unwrap();
            }
            assert_eq!(format!("{values:?}"), format!("{:?}", &whole[..wanted]));
        }
    }

    #[test]
    fn the_last_of_two_series_counts_alone() {
        assert_eq!(failures("1h", &["1 1", "2 2"], "1h", 2.0), [""; 0]);
        assert!(failures("1h", &["1 1", "2"], "1h", 1.0)[0].contains("got: nil"));
    }

    #[test]
    fn long_series_are_read_as_far_as_they_are_seen() {
        assert_eq!(failures("1m", &["0+1x99999999999"], "2h", 120.0), [""; 0]);
        assert_eq!(
            failures("1s", &["_x2000000 0+1x99999999"], "556h", 1_600.0),
            [""; 0]
        );
        assert!(failures("1ms", &["0+1x99999999999"], "9h", 0.0)[0].contains("more than 20000000 values"));
        assert!(failures("1m", &["1 1 wrong"], "0s", 1.0)[0].contains("series a: wrong"));
    }

    #[test]
    fn times_cannot_overflow() {
        assert!(TestFile::read("tests: [{start_timestamp: 1e300}]").is_err());
        let endless = "{evaluation_interval: 1ms, tests: [{promql_expr_test: [{expr: a, eval_time: 200y}]}]}";
        let failures = TestFile::read(endless).unwrap().run(&[], Features::ALL);
        assert!(
            failures[0].contains("use a longer evaluation_interval"),
            "{failures:?}"
        );
    }
}
