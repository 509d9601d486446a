//! The text formats of Prometheus.
//!
//! * [`TextParser`] and [`TextEntries`] read the exposition format: `name{label="value",...} value [timestamp_ms]`.
//! * [`parse_openmetrics_line`] reads OpenMetrics, which has seconds for times, exemplars, units and an end.
//!
//! Both are read as Prometheus reads them: names in quotes (`{"my.metric",a="b"}`) may be any UTF-8, names
//! without quotes are the classic identifiers, and a backslash that begins no escape stands for itself. Lines may
//! end in `\r\n`.

pub(crate) mod exposition;
mod line;
mod openmetrics;

use std::borrow::Cow;

use self::line::{Line, unescape};
pub use self::openmetrics::{OpenMetricsLine, TextExemplar, parse_openmetrics_line};

/// The maximum number of labels that one line may have, including the metric name.
pub const MAX_TEXT_LABELS: usize = 1_024;

/// The names of the metric types, indexed by the numbers of [`crate::MetadataRef::kind`].
pub const METRIC_TYPES: [&str; 8] = [
    "unknown",
    "counter",
    "gauge",
    "histogram",
    "gaugehistogram",
    "summary",
    "info",
    "stateset",
];

/// One sample line.
#[derive(Debug, Clone, PartialEq)]
pub struct TextSample<'a> {
    /// (name, value) in the order written, the metric name first. Names are non-empty and distinct.
    pub labels: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The value.
    pub value: f64,
    /// The number of the line, counting from 1.
    pub line: usize,
}

impl TextSample<'_> {
    /// The labels, as [`crate::Batch::push_series`] takes them.
    pub fn label_pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().map(|(name, value)| (&**name, &**value))
    }

    /// The metric's name.
    pub fn metric(&self) -> &str {
        self.labels.first().map_or("", |(_, name)| name)
    }
}

/// A line with a metric's metadata: `# HELP`, `# TYPE` or `# UNIT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextDescription<'a> {
    /// The metric's name, without the suffixes of its series.
    pub family: Cow<'a, str>,
    /// The help text, type or unit.
    pub says: MetadataField<'a>,
}

/// The metadata that a line carries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetadataField<'a> {
    /// The help text.
    Help(Cow<'a, str>),
    /// The metric's type, as an index into [`METRIC_TYPES`].
    Type(i32),
    /// The unit of the metric's values.
    Unit(Cow<'a, str>),
}

/// A line of the exposition format that isn't just a comment.
#[derive(Debug, Clone, PartialEq)]
pub enum TextEntry<'a> {
    /// A sample.
    Sample(TextSample<'a>),
    /// A metric's metadata.
    Description(TextDescription<'a>),
}

/// Where and why the text can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {what}")]
pub struct TextError {
    /// The number of the line, counting from 1.
    pub line: usize,
    /// The column in characters, counting from 1.
    pub column: usize,
    /// What is wrong there.
    pub what: &'static str,
}

/// Refuses a text whose lines all end with CR alone, as on old Macs. Such a text would be read as one line, and
/// everything after the first comment or tag would be lost.
pub(crate) fn check_line_ends(text: &[u8]) -> Result<(), &'static str> {
    match text.strip_suffix(b"\r") {
        Some(rest) if rest.contains(&b'\r') && !rest.contains(&b'\n') => {
            Err("lines end with CR alone; end them with LF or CR LF")
        }
        _ => Ok(()),
    }
}

/// Reads the whole of `input`. Samples without a timestamp get `default_ts_ms` (ms since the Unix
/// epoch).
///
/// # Errors
/// The first [`TextError`].
pub fn parse_text(input: &str, default_ts_ms: i64) -> Result<Vec<TextSample<'_>>, TextError> {
    TextParser::new(input, default_ts_ms).collect()
}

/// An iterator over the entries of a text, line by line. After an error, it continues with the next line.
#[derive(Debug, Clone)]
pub struct TextEntries<'a> {
    lines: std::iter::Enumerate<std::str::Split<'a, char>>,
    default_ts_ms: i64,
}

impl<'a> TextEntries<'a> {
    /// Starts reading `input`. Samples without a timestamp get `default_ts_ms` (ms since the Unix epoch).
    pub fn new(input: &'a str, default_ts_ms: i64) -> Self {
        TextEntries {
            lines: input.split('\n').enumerate(),
            default_ts_ms,
        }
    }
}

impl<'a> Iterator for TextEntries<'a> {
    type Item = Result<TextEntry<'a>, TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        for (index, text) in self.lines.by_ref() {
            let mut line = Line::new(text, index + 1);
            line.skip_blanks();
            match line.peek() {
                None => {}
                Some(b'#') => {
                    if let Some(description) = description(&mut line) {
                        return Some(Ok(TextEntry::Description(description)));
                    }
                }
                Some(_) => return Some(sample(line, index + 1, self.default_ts_ms).map(TextEntry::Sample)),
            }
        }
        None
    }
}

/// Like [`TextEntries`], but yields only the samples.
#[derive(Debug, Clone)]
pub struct TextParser<'a>(TextEntries<'a>);

impl<'a> TextParser<'a> {
    /// Starts reading `input`. Samples without a timestamp get `default_ts_ms` (ms since the Unix epoch).
    pub fn new(input: &'a str, default_ts_ms: i64) -> Self {
        TextParser(TextEntries::new(input, default_ts_ms))
    }
}

impl<'a> Iterator for TextParser<'a> {
    type Item = Result<TextSample<'a>, TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.by_ref().find_map(|entry| match entry {
            Ok(TextEntry::Sample(sample)) => Some(Ok(sample)),
            Ok(TextEntry::Description(_)) => None,
            Err(error) => Some(Err(error)),
        })
    }
}

fn sample(mut line: Line<'_>, number: usize, default_ts_ms: i64) -> Result<TextSample<'_>, TextError> {
    let labels = line.series()?;
    let value = line.value()?;
    let what = "the timestamp is not an integer (milliseconds)";
    let timestamp_ms = line.optional(|text| text.parse().ok(), what)?;
    line.end()?;
    Ok(TextSample {
        labels,
        timestamp_ms: timestamp_ms.unwrap_or(default_ts_ms),
        value,
        line: number,
    })
}

/// Reads a line that begins with `#`. Returns `None` if the line is a comment. A malformed `HELP`, `TYPE` or `UNIT`
/// line counts as a comment too.
fn description<'a>(line: &mut Line<'a>) -> Option<TextDescription<'a>> {
    line.take(b'#').then_some(())?;
    line.skip_blanks();
    let keyword = line.word();
    if !matches!(keyword, "HELP" | "TYPE" | "UNIT") {
        return None;
    }
    let family = line.family()?;
    let after = line.rest();
    line.skip_blanks();
    let text = line.rest();
    if !after.is_empty() && after.len() == text.len() {
        return None;
    }
    let says = match keyword {
        "HELP" => MetadataField::Help(unescape(text)),
        "TYPE" => MetadataField::Type(metric_type(text.trim_end())?),
        _ => MetadataField::Unit(Cow::Borrowed(text.trim_end())),
    };
    Some(TextDescription { family, says })
}

fn metric_type(name: &str) -> Option<i32> {
    if name == "untyped" {
        return Some(0);
    }
    let position = METRIC_TYPES.iter().position(|known| *known == name)?;
    i32::try_from(position).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::line::NORMAL_NAN_BITS;
    use super::*;
    use crate::METRIC_NAME_LABEL;

    fn one(line: &str) -> TextSample<'_> {
        let mut samples = parse_text(line, 42).unwrap();
        assert_eq!(samples.len(), 1, "{line}");
        samples.remove(0)
    }

    fn pairs<'a>(sample: &'a TextSample<'_>) -> Vec<(&'a str, &'a str)> {
        sample.label_pairs().collect()
    }

    #[test]
    fn reads_what_an_exporter_writes() {
        let text = "# HELP http_requests_total The total.\n# TYPE http_requests_total counter\n\
                    http_requests_total{method=\"post\",code=\"200\"} 1027 1395066363000\r\n\n\
                    \t rpc:latency{q=\"0.5\",} 3.5e-05\n\
                    go_goroutines 12\n# EOF\n";
        let samples = parse_text(text, 42).unwrap();
        assert_eq!(
            samples.iter().map(|sample| sample.line).collect::<Vec<_>>(),
            [3, 5, 6]
        );
        assert_eq!(
            pairs(&samples[0]),
            [
                ("__name__", "http_requests_total"),
                ("method", "post"),
                ("code", "200")
            ]
        );
        assert_eq!(
            (samples[0].timestamp_ms, samples[0].value),
            (1_395_066_363_000, 1027.0)
        );
        assert_eq!(pairs(&samples[1]), [("__name__", "rpc:latency"), ("q", "0.5")]);
        assert_eq!((samples[1].timestamp_ms, samples[1].value), (42, 3.5e-05));
        assert_eq!(pairs(&samples[2]), [("__name__", "go_goroutines")]);
    }

    #[test]
    fn reads_quoted_names_escapes_and_blanks() {
        let sample = one(r#"{"my.metric", a="b"} 1"#);
        assert_eq!(pairs(&sample), [("__name__", "my.metric"), ("a", "b")]);
        let sample = one(r#"{ a = "b" , "é µ"="\\x\"\n" , "m" } 1 -5"#);
        assert_eq!(
            pairs(&sample),
            [("__name__", "m"), ("a", "b"), ("é µ", "\\x\"\n")]
        );
        assert_eq!(sample.timestamp_ms, -5);
        let sample = one("m\u{a0}{\u{a0}a=\"\u{a0}\"}\u{a0}1\u{a0}2");
        assert_eq!(pairs(&sample), [("__name__", "m"), ("a", "\u{a0}")]);
        assert_eq!((sample.value, sample.timestamp_ms), (1.0, 2));
        let sample = one("m { } 1");
        assert_eq!(pairs(&sample), [("__name__", "m")]);
        let sample = one(r#"{x="",__name__="m"}1"#);
        assert_eq!(pairs(&sample), [("__name__", "m"), ("x", "")]);
    }

    #[test]
    fn a_backslash_that_escapes_nothing_stands_for_itself() {
        for (written, value) in [
            (r"C:\Apps\x", r"C:\Apps\x"),
            (r"C:\\Apps\\x", r"C:\Apps\x"),
            (r"\d+\ü\\", r"\d+\ü\"),
            // As in Prometheus, `\n` is a newline, even in a Windows path.
            (r"C:\new", "C:\new"),
        ] {
            let line = format!("m{{path=\"{written}\"}} 1");
            assert_eq!(pairs(&one(&line))[1], ("path", value), "{written}");
        }
    }

    #[test]
    fn descriptions_are_read_and_other_comments_are_not() {
        let text = "# HELP m a \\\\ b\\nc \\d\n#TYPE m counter\r\n# TYPE \"my.m\" untyped\n# UNIT m_seconds seconds\n\
                    # HELP m\n# TYPE m strange\n# TYPE\n# HELPFUL m x\n# a comment\n# TYPE m-x gauge\n# EOF\n";
        let said: Vec<_> = TextEntries::new(text, 0)
            .map(|entry| match entry.unwrap() {
                TextEntry::Description(said) => (said.family.into_owned(), said.says),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(
            said,
            [
                ("m".to_owned(), MetadataField::Help("a \\ b\nc \\d".into())),
                ("m".to_owned(), MetadataField::Type(1)),
                ("my.m".to_owned(), MetadataField::Type(0)),
                ("m_seconds".to_owned(), MetadataField::Unit("seconds".into())),
                ("m".to_owned(), MetadataField::Help("".into())),
            ]
        );
    }

    #[test]
    fn values_are_exact() {
        for (text, value) in [
            ("0.1", 0.1),
            ("-0", -0.0),
            ("+Inf", f64::INFINITY),
            ("-Inf", f64::NEG_INFINITY),
            ("inf", f64::INFINITY),
            ("4.9e-324", f64::from_bits(1)),
            ("1.7976931348623157e308", f64::MAX),
            ("9007199254740993", 9_007_199_254_740_992.0),
        ] {
            assert_eq!(
                one(&format!("m {text}")).value.to_bits(),
                value.to_bits(),
                "{text}"
            );
        }
        assert_eq!(one("m NaN").value.to_bits(), NORMAL_NAN_BITS);
    }

    #[test]
    fn errors_name_line_and_column() {
        for (text, line, column, what) in [
            ("ok 1\nm", 2, 2, "expected a value"),
            ("m one", 1, 3, "the value is not a number"),
            ("m 1e999", 1, 3, "the value is out of range"),
            ("m 1 2.5", 1, 5, "the timestamp is not an integer (milliseconds)"),
            (
                "m 1 99999999999999999999",
                1,
                5,
                "the timestamp is not an integer (milliseconds)",
            ),
            ("m 1 2 # {} 3", 1, 7, "unexpected text after the sample"),
            ("9m 1", 1, 1, "expected a metric name"),
            ("{} 1", 1, 1, "expected a metric name before or in the braces"),
            (
                "{a=\"b\"} 1",
                1,
                1,
                "expected a metric name before or in the braces",
            ),
            ("{\"\"} 1", 1, 2, "expected a label name"),
            ("{__name__=\"\"} 1", 1, 2, "an empty metric name"),
            ("m{\"n\"} 1", 1, 3, "a second metric name"),
            ("m{__name__=\"n\"} 1", 1, 3, "a second metric name"),
            ("m{a=\"é\",a=\"2\"} 1", 1, 9, "a label name that occurs already"),
            ("m{a=\"é\" b\"2\"} 1", 1, 9, "expected ',' or '}'"),
            ("m{,} 1", 1, 3, "expected a label name"),
            ("m{a=b} 1", 1, 5, "expected a label value in double quotes"),
            ("m{a} 1", 1, 4, "expected '='"),
            ("m{a=\"b} 1", 1, 5, "a string without closing quote"),
            ("m{a=\"b\\", 1, 5, "a string without closing quote"),
            (
                "m{path=\"C:\\\"} 1",
                1,
                8,
                "a string without closing quote; a backslash before the closing quote is written twice",
            ),
            ("m{a=\"b\"", 1, 8, "expected ',' or '}'"),
            ("m{", 1, 3, "expected a label name"),
        ] {
            assert_eq!(
                parse_text(text, 0).unwrap_err(),
                TextError { line, column, what },
                "{text}"
            );
        }
    }

    #[test]
    fn reading_goes_on_behind_a_bad_line() {
        let results: Vec<_> = TextParser::new("a 1\nb\nc 3", 0).collect();
        assert!(results[0].is_ok() && results[1].is_err() && results[2].is_ok());
    }

    #[test]
    fn labels_of_a_line_are_bounded() {
        let line = |labels: usize| {
            let labels: String = (0..labels).map(|i| format!("l{i}=\"\",")).collect();
            format!("m{{{labels}}} 1")
        };
        assert_eq!(one(&line(MAX_TEXT_LABELS - 1)).labels.len(), MAX_TEXT_LABELS);
        assert_eq!(
            parse_text(&line(MAX_TEXT_LABELS), 0).unwrap_err().what,
            "too many labels"
        );
    }

    fn escape(text: &str) -> String {
        text.replace('\\', "\\\\")
            .replace('"', "\\\"")
            .replace('\n', "\\n")
    }

    proptest! {
        #[test]
        fn any_text_never_panics(text in "[a-c{}\"\\\\,= \t\n#0-9.é-]{0,60}") {
            for sample in TextParser::new(&text, 0).flatten() {
                prop_assert_eq!(&sample.labels[0].0, METRIC_NAME_LABEL);
            }
        }

        #[test]
        fn any_unicode_never_panics(text in "\\PC{0,60}") {
            let _ = parse_text(&text, 0);
        }

        #[test]
        fn round_trip(
            metric in "\\PC{1,8}",
            labels in proptest::collection::btree_map("\\PC{1,4}", "(\\PC|\n){0,8}", 0..5),
            bits: u64,
            timestamp_ms: i64,
        ) {
            let value = f64::from_bits(bits);
            let mut line = format!("{{\"{}\"", escape(&metric));
            for (name, value) in &labels {
                line += &format!(", \"{}\"=\"{}\"", escape(name), escape(value));
            }
            line += &format!("}} {value:?} {timestamp_ms}");
            let sample = one(&line);
            let mut expected = vec![("__name__", &*metric)];
            expected.extend(labels.iter().map(|(name, value)| (&**name, &**value)));
            prop_assert_eq!(pairs(&sample), expected);
            prop_assert_eq!(sample.timestamp_ms, timestamp_ms);
            let expected_bits = if value.is_nan() { NORMAL_NAN_BITS } else { bits };
            prop_assert_eq!(sample.value.to_bits(), expected_bits);
        }
    }
}
