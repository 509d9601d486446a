//! Query results as CSV (RFC 4180): a row for each sample, and a column for each label.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;

use jiff::Timestamp;
use quorate_client::{Answer, Histogram, LabelSet, Sample, SeriesData, Value};
use quorate_sorting::Order as _;

use crate::{json, print, table};

const TIMESTAMP: &str = "timestamp";
const VALUE: &str = "value";
/// The columns that exist only if the result has native histograms.
const HISTOGRAM: [&str; 3] = ["histogram_count", "histogram_sum", "histogram_buckets"];

/// Prints the result of an instant query.
pub(super) fn print_instant(response: Answer) -> anyhow::Result<()> {
    let of_sample = |labels, sample: Sample| SeriesData {
        labels,
        timestamps_ms: vec![sample.timestamp_ms],
        values: vec![sample.value],
        histograms: Vec::new(),
    };
    let mut series = match response.value {
        Value::Scalar(sample) => vec![of_sample(LabelSet::default(), sample)],
        Value::Vector(vector) => vector
            .into_iter()
            .map(|(labels, sample)| of_sample(labels, sample))
            .collect(),
        Value::Matrix(matrix) => matrix,
        Value::String(time_ms, text) => {
            let time = timestamp(time_ms);
            let text = field(&text);
            let end = line_end();
            return print::text(format_args!("{TIMESTAMP},{VALUE}{end}{time},{text}{end}"));
        }
    };
    series.extend(
        response
            .histograms
            .into_iter()
            .map(|(labels, histogram)| SeriesData {
                labels,
                histograms: vec![histogram],
                ..SeriesData::default()
            }),
    );
    print_series(&series)
}

/// Prints the series one by one, so that only the text of one series is in memory at a time.
pub(super) fn print_series(series: &[SeriesData]) -> anyhow::Result<()> {
    let columns = Columns::of(series, line_end());
    print::text(columns.header())?;
    series.iter().try_for_each(|one| print::text(columns.rows(one)))
}

/// Returns the line ending: CRLF, but LF on a terminal, where a carriage return would be shown escaped.
fn line_end() -> &'static str {
    if std::io::stdout().is_terminal() {
        "\n"
    } else {
        "\r\n"
    }
}

struct Columns<'a> {
    labels: BTreeSet<&'a str>,
    has_histograms: bool,
    line_end: &'static str,
}

impl<'a> Columns<'a> {
    fn of(series: &'a [SeriesData], line_end: &'static str) -> Columns<'a> {
        let pairs = series.iter().flat_map(|one| one.labels.iter());
        Columns {
            labels: pairs.map(|(name, _)| name).collect(),
            has_histograms: series.iter().any(|one| !one.histograms.is_empty()),
            line_end,
        }
    }

    fn header(&self) -> String {
        let mut names = vec![TIMESTAMP.to_owned()];
        for label in &self.labels {
            let mut name = (*label).to_owned();
            if [TIMESTAMP, VALUE].contains(label) || HISTOGRAM.contains(label) {
                while self.labels.contains(name.as_str()) {
                    name.insert_str(0, "label_");
                }
            }
            names.push(field(&name));
        }
        names.push(VALUE.to_owned());
        if self.has_histograms {
            names.extend(HISTOGRAM.map(str::to_owned));
        }
        names.join(",") + self.line_end
    }

    /// The rows of a series, in time order.
    fn rows(&self, series: &SeriesData) -> String {
        let value_of = |name: &&str| field(series.labels.get(name).unwrap_or_default()) + ",";
        let labels: String = self.labels.iter().map(value_of).collect();
        let no_histogram = if self.has_histograms { ",,," } else { "" };
        let floats = series
            .samples()
            .map(|sample| (sample.timestamp_ms, number(sample.value) + no_histogram));
        let histograms = series
            .histograms
            .iter()
            .map(|sent| (sent.timestamp, histogram(sent)));
        let mut samples: Vec<(i64, String)> = floats.chain(histograms).collect();
        samples.order_by_key(|(time_ms, _)| *time_ms);
        let row = |(time_ms, values)| format!("{},{labels}{values}{}", timestamp(time_ms), self.line_end);
        samples.into_iter().map(row).collect()
    }
}

/// Returns the fields of a native histogram: an empty `value`, then the count, the sum, and the buckets as in the HTTP
/// API.
fn histogram(sent: &Histogram) -> String {
    let point = &json::histogram(sent)[1];
    let float = |key: &str| {
        number(
            point[key]
                .as_str()
                .and_then(|text| text.parse().ok())
                .unwrap_or(f64::NAN),
        )
    };
    let buckets = point
        .get("buckets")
        .map_or_else(|| "[]".to_owned(), ToString::to_string);
    format!(",{},{},{}", float("count"), float("sum"), field(&buckets))
}

/// Formats a time as RFC 3339 in UTC. It always has milliseconds, because pandas expects all rows to have the format of
/// the first.
fn timestamp(time_ms: i64) -> String {
    Timestamp::from_millisecond(time_ms).map_or_else(|_| time_ms.to_string(), |time| format!("{time:.3}"))
}

/// Formats a number as the shortest text that parses back to the same number. Small numbers are written with an
/// exponent, because pandas ignores all digits after the 17th, and counts leading zeros as digits.
fn number(value: f64) -> String {
    if value.is_finite() {
        format!("{value:?}")
    } else {
        table::show_value(value)
    }
}

/// Quotes a text if necessary. A text that a spreadsheet would run as a formula gets an apostrophe in front, because
/// anybody who writes samples can choose the labels. A text that already begins with an apostrophe gets another one, so
/// that the escaping is reversible.
fn field(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err();
    let guard = if is_formula || text.starts_with('\'') {
        "'"
    } else {
        ""
    };
    // Semicolons and tabs are quoted too, because spreadsheets split at them in some locales.
    if text.contains([',', '"', '\r', '\n', ';', '\t']) {
        format!("\"{guard}{}\"", text.replace('"', "\"\""))
    } else {
        format!("{guard}{text}")
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::BucketSpan;
    use quorate_client::histogram::Count;

    use super::*;

    fn csv(series: &[SeriesData]) -> Vec<String> {
        let columns = Columns::of(series, "\r\n");
        let text = columns.header() + &String::from_iter(series.iter().map(|one| columns.rows(one)));
        text.split_terminator("\r\n").map(str::to_owned).collect()
    }

    #[test]
    fn each_sample_is_a_row_with_the_columns_of_all_series() {
        let floats = SeriesData {
            labels: [("label_value", "a"), ("value", "b")].into_iter().collect(),
            timestamps_ms: vec![0, 1_500],
            values: vec![1.0, f64::NAN],
            histograms: Vec::new(),
        };
        let histogram = Histogram {
            count: Some(Count::CountFloat(2.0)),
            sum: Some(1.5),
            positive_spans: vec![BucketSpan { offset: 1, length: 1 }],
            positive_counts: vec![2.0],
            timestamp: 1_000,
            ..Histogram::default()
        };
        let mixed = SeriesData {
            labels: [("__name__", "took")].into_iter().collect(),
            timestamps_ms: vec![2_000],
            values: vec![f64::NEG_INFINITY],
            histograms: vec![histogram],
        };
        assert_eq!(
            csv(&[floats, mixed]),
            [
                "timestamp,__name__,label_value,label_label_value,value,histogram_count,histogram_sum,histogram_buckets",
                "1970-01-01T00:00:00.000Z,,a,b,1.0,,,",
                "1970-01-01T00:00:01.500Z,,a,b,NaN,,,",
                r#"1970-01-01T00:00:01.000Z,took,,,,2.0,1.5,"[[0,""1"",""2"",""2""]]""#,
                "1970-01-01T00:00:02.000Z,took,,,-Inf,,,",
            ]
        );
        assert_eq!(csv(&[]), ["timestamp,value"]);
    }

    #[test]
    fn numbers_read_back_exactly() {
        for value in [0.1 + 0.2, -0.0, 1e-300, 5e-324, f64::MAX, f64::INFINITY] {
            let text = number(value);
            assert!(text.len() < 25, "{text}");
            assert_eq!(text.parse::<f64>().unwrap().to_bits(), value.to_bits());
        }
    }

    #[test]
    fn texts_are_quoted_and_are_no_formulas() {
        for (text, expected) in [
            ("a b", "a b"),
            ("a,\"b\"\n", "\"a,\"\"b\"\"\n\""),
            ("=1+1", "'=1+1"),
            ("\t@a", "\"'\t@a\""),
            ("-1+a", "'-1+a"),
            ("a;=b", "\"a;=b\""),
            ("'a", "''a"),
            ("+Inf", "+Inf"),
            ("-0.5", "-0.5"),
        ] {
            assert_eq!(field(text), expected);
        }
    }
}
