//! Lines of OpenMetrics text.

use super::line::{Line, TextLabel};
use super::{TextDescription, TextError, TextSample, description};

/// An exemplar that follows a sample.
#[derive(Debug, Clone, PartialEq)]
pub struct TextExemplar<'a> {
    /// (name, value) in the order written, such as a `trace_id`.
    pub labels: Vec<TextLabel<'a>>,
    /// The value observed.
    pub value: f64,
    /// The time in milliseconds since the Unix epoch. Without it, the sample's time is used.
    pub timestamp_ms: Option<i64>,
}

/// What a line of OpenMetrics text is.
#[derive(Debug, Clone, PartialEq)]
pub enum OpenMetricsLine<'a> {
    /// A sample with its time, and an exemplar if it has one.
    Sample(TextSample<'a>, Option<TextExemplar<'a>>),
    /// A metric's metadata.
    Description(TextDescription<'a>),
    /// `# EOF`, the end of the exposition.
    End,
    /// A blank line or a comment. OpenMetrics doesn't define these, but they are accepted.
    Nothing,
}

/// Reads a line without its line feed; `number` is its number, from 1.
///
/// # Errors
/// [`TextError`] if the line is malformed. A sample without a timestamp is an error too, because the time at which it
/// was taken is unknown.
pub fn parse_openmetrics_line(text: &str, number: usize) -> Result<OpenMetricsLine<'_>, TextError> {
    let mut line = Line::new(text, number);
    if line.rest().trim_end() == "# EOF" {
        return Ok(OpenMetricsLine::End);
    }
    line.skip_blanks();
    match line.peek() {
        None => return Ok(OpenMetricsLine::Nothing),
        Some(b'#') => {
            let said = description(&mut line);
            return Ok(said.map_or(OpenMetricsLine::Nothing, OpenMetricsLine::Description));
        }
        Some(_) => {}
    }
    let labels = line.series()?;
    let value = line.value()?;
    line.skip_blanks();
    if matches!(line.peek(), None | Some(b'#')) {
        return Err(line.error("expected a timestamp in seconds"));
    }
    let what = "the timestamp is not a number of seconds";
    let timestamp_ms = line.optional(parse_seconds, what)?.unwrap_or_default();
    line.skip_blanks();
    let exemplar = if line.take(b'#') {
        Some(exemplar(&mut line)?)
    } else {
        None
    };
    line.end()?;
    let sample = TextSample {
        labels,
        timestamp_ms,
        value,
        line: number,
    };
    Ok(OpenMetricsLine::Sample(sample, exemplar))
}

pub(super) fn exemplar<'a>(line: &mut Line<'a>) -> Result<TextExemplar<'a>, TextError> {
    let mut labels = Vec::new();
    line.skip_blanks();
    line.label_set(&mut labels)?;
    let value = line.value()?;
    let what = "the exemplar's timestamp is not a number of seconds";
    Ok(TextExemplar {
        labels,
        value,
        timestamp_ms: line.optional(parse_seconds, what)?,
    })
}

/// Parses seconds into milliseconds. As in Prometheus, digits beyond the third after the point are cut off. Numbers
/// with an exponent are accepted too, because programs print large numbers that way. These are rounded to the nearest
/// millisecond.
pub(super) fn parse_seconds(text: &str) -> Option<i64> {
    if text.bytes().any(|byte| matches!(byte, b'e' | b'E')) {
        let ms = (text.parse::<f64>().ok()? * 1_000.0).round();
        return (ms.abs() < 9e15).then_some(ms as i64);
    }
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, text),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all_digits = whole
        .bytes()
        .chain(fraction.bytes())
        .all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || !all_digits {
        return None;
    }
    let mut ms = 0;
    for index in 0..3 {
        ms = ms * 10 + i64::from(fraction.as_bytes().get(index).map_or(0, |digit| digit - b'0'));
    }
    Some(sign * whole.parse::<i64>().ok()?.checked_mul(1_000)?.checked_add(ms)?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::MetadataField;

    fn sample(text: &str) -> (TextSample<'_>, Option<TextExemplar<'_>>) {
        match parse_openmetrics_line(text, 1) {
            Ok(OpenMetricsLine::Sample(sample, exemplar)) => (sample, exemplar),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn samples_have_times_in_seconds() {
        for (text, timestamp_ms) in [
            ("a 1 1700000000.123", 1_700_000_000_123),
            ("a 1 17\r", 17_000),
            ("a{} 1 -1.5", -1_500),
            ("a{ } 1 1.7e9 ", 1_700_000_000_000),
            ("a 1 1.0009", 1_000),
        ] {
            assert_eq!(sample(text).0.timestamp_ms, timestamp_ms, "{text}");
        }
        let (read, exemplar) = sample("a_total{x=\"y } # \\\" {\",z=\"\"} 1.5 1");
        assert_eq!(read.label_pairs().nth(1), Some(("x", "y } # \" {")));
        assert_eq!((read.metric(), read.value, exemplar), ("a_total", 1.5, None));
    }

    #[test]
    fn exemplars_are_read() {
        let exemplar = |text| sample(text).1.unwrap();
        let full = exemplar("a_total 5 1 # {trace_id=\"x\", \"span id\"=\"y\"} 0.5 0.9");
        assert_eq!(
            full.labels,
            [("trace_id".into(), "x".into()), ("span id".into(), "y".into())]
        );
        assert_eq!((full.value, full.timestamp_ms), (0.5, Some(900)));
        let short = exemplar("a_total 5 1 # {} 2");
        assert_eq!(
            (short.labels.len(), short.value, short.timestamp_ms),
            (0, 2.0, None)
        );
    }

    #[test]
    fn other_lines_are_distinguished() {
        let read = |text| parse_openmetrics_line(text, 1).unwrap();
        assert_eq!(read("# EOF"), OpenMetricsLine::End);
        assert_eq!(read("# EOF\r"), OpenMetricsLine::End);
        for nothing in ["", " \r", "# EOFS", "# note"] {
            assert_eq!(read(nothing), OpenMetricsLine::Nothing, "{nothing:?}");
        }
        let said = TextDescription {
            family: "a_seconds".into(),
            says: MetadataField::Unit("seconds".into()),
        };
        assert_eq!(
            read("# UNIT a_seconds seconds"),
            OpenMetricsLine::Description(said)
        );
    }

    #[test]
    fn what_is_wrong_has_a_position() {
        for (text, column, what) in [
            ("a", 2, "expected a value"),
            ("a 1", 4, "expected a timestamp in seconds"),
            ("a 1 # {} 1", 5, "expected a timestamp in seconds"),
            ("a 1 x", 5, "the timestamp is not a number of seconds"),
            ("a 1 2 3", 7, "unexpected text after the sample"),
            ("a 1 2 # x", 9, "expected '{'"),
            ("a 1 2 # {} 1 2 3", 16, "unexpected text after the sample"),
            (
                "{x=\"1\"} 1 2",
                1,
                "expected a metric name before or in the braces",
            ),
        ] {
            let error = parse_openmetrics_line(text, 7).unwrap_err();
            assert_eq!(
                (error.line, error.column, error.what),
                (7, column, what),
                "{text}"
            );
        }
    }

    proptest! {
        #[test]
        fn any_text_never_panics(text in "[a-c{}\"\\\\,= \t#0-9.é-]{0,60}") {
            let _ = parse_openmetrics_line(&text, 1);
        }
    }
}
