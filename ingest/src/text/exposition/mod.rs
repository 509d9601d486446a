//! Reads the body that a scraped target responds with, in any of Prometheus's three formats.
//!
//! A target exposes mostly the same series each time. So a sample identifies its series by the unparsed text of its
//! name and labels, which a scraper can look up in a cache. The labels are parsed only on demand.

mod fields;
mod protobuf;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use super::line::{Line, TextLabel};
use super::openmetrics::{exemplar, parse_seconds};
use super::{MetadataField, TextDescription, TextError, TextExemplar, description};
use crate::{DecodeError, HistogramRef};

/// How a body is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpositionFormat {
    /// Prometheus's text format.
    Text,
    /// OpenMetrics text.
    OpenMetrics,
    /// `io.prometheus.client.MetricFamily` messages, each preceded by its length.
    Protobuf {
        /// Whether native histograms are read.
        native_histograms: bool,
        /// Whether the classic buckets of a native histogram are read too.
        classic_too: bool,
    },
}

/// Why a body can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExpositionError {
    /// A line of a text format is invalid.
    #[error(transparent)]
    Text(#[from] TextError),
    /// A protobuf message is invalid.
    #[error(transparent)]
    Protobuf(#[from] DecodeError),
    /// The [`ExpositionReader`] has refused to continue. Holds its reason.
    #[error("{0}")]
    Refused(String),
}

/// The value of a sample.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ExpositionValue<'a> {
    /// A number.
    Float(f64),
    /// A native histogram, without a time.
    Histogram(&'a HistogramRef<'a>),
}

/// A sample of a body.
#[derive(Debug, Clone, Copy)]
pub struct ExpositionSample<'a> {
    /// The name and labels, as in the text format. They are validated only by [`ExpositionSample::labels`].
    pub series: &'a str,
    /// The value.
    pub value: ExpositionValue<'a>,
    /// The timestamp that the target gave the sample, if any, in milliseconds since the Unix epoch.
    pub timestamp_ms: Option<i64>,
    /// The exemplars of the sample.
    pub exemplars: &'a [TextExemplar<'a>],
    line: usize,
    /// The name of the label that holds a bound: `le` in histograms, and `quantile` in summaries.
    bound_label: Option<&'static str>,
}

impl<'a> ExpositionSample<'a> {
    /// Parses the labels, with the metric name first. The values of `le` and `quantile` are normalized as in Prometheus
    /// 3, so that they are spelled the same way for all formats: `le="1.0"`.
    ///
    /// # Errors
    /// If [`ExpositionSample::series`] is not a valid series.
    pub fn labels(&self) -> Result<Vec<TextLabel<'a>>, TextError> {
        let mut line = Line::new(self.series, self.line);
        let mut labels = line.series()?;
        line.end()?;
        let bound = labels
            .iter_mut()
            .find(|(name, _)| Some(&**name) == self.bound_label);
        if let Some((_, text)) = bound
            && let Ok(number) = text.parse()
        {
            *text = Cow::Owned(show_bound(number));
        }
        Ok(labels)
    }
}

/// Receives the content of a body, in order.
pub trait ExpositionReader {
    /// Receives a sample. An error ends the reading.
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError>;
    /// Receives a piece of a metric's metadata.
    fn description(&mut self, description: TextDescription<'_>);
    /// Whether the `# HELP`, `# TYPE` and `# UNIT` lines of the text formats are read. If they aren't, the types of
    /// metrics are unknown, so [`ExpositionSample::labels`] leaves the values of `le` and `quantile` as written.
    fn needs_descriptions(&self) -> bool {
        true
    }
    /// Returns the series that probably comes next. In a text format, this saves searching for the end of the series.
    /// The value must be the [`ExpositionSample::series`] of an earlier sample that was in the same format and had
    /// valid labels.
    fn expected_series(&self) -> Option<&str> {
        None
    }
}

/// Parses a body, and passes its content to the reader.
///
/// # Errors
/// Stops at the first error. The caller must then discard everything that the reader has received.
pub fn read_exposition(
    body: &[u8],
    format: ExpositionFormat,
    reader: &mut dyn ExpositionReader,
) -> Result<(), ExpositionError> {
    match format {
        ExpositionFormat::Text => read_text(body, false, reader),
        ExpositionFormat::OpenMetrics => read_text(body, true, reader),
        ExpositionFormat::Protobuf {
            native_histograms,
            classic_too,
        } => protobuf::read(body, native_histograms, classic_too, reader),
    }
}

fn read_text(
    body: &[u8],
    is_openmetrics: bool,
    reader: &mut dyn ExpositionReader,
) -> Result<(), ExpositionError> {
    let wrong = |line, what| {
        ExpositionError::Text(TextError {
            line,
            column: 1,
            what,
        })
    };
    let text = std::str::from_utf8(body).map_err(|error| {
        let lines = body[..error.valid_up_to()].split(|byte| *byte == b'\n');
        wrong(lines.count(), "the line is not UTF-8")
    })?;
    super::check_line_ends(body).map_err(|what| wrong(1, what))?;
    let mut number = 0;
    let mut has_ended = false;
    let mut bound_label = None;
    let needs_descriptions = reader.needs_descriptions();
    let text = text.trim_start_matches('\u{feff}');
    let mut start = 0;
    for end in memchr::memchr_iter(b'\n', text.as_bytes()).chain([text.len()]) {
        number += 1;
        let mut line = Line::new(&text[start..end], number);
        start = end + 1;
        line.skip_blanks();
        match line.peek() {
            None => {}
            Some(_) if has_ended => return Err(wrong(number, "text after # EOF")),
            Some(b'#') if is_openmetrics && line.rest().trim_end() == "# EOF" => has_ended = true,
            Some(b'#') if !needs_descriptions => {}
            Some(b'#') => {
                let Some(said) = description(&mut line) else {
                    continue;
                };
                if let MetadataField::Type(kind) = said.says {
                    bound_label = bound_label_of(kind);
                }
                reader.description(said);
            }
            Some(_) => {
                let expected = reader.expected_series();
                let series = match expected.and_then(|series| line.take_series(series)) {
                    Some(series) => series,
                    None => line.unchecked_series()?,
                };
                let value = ExpositionValue::Float(line.value()?);
                let (timestamp_ms, exemplar) = behind_value(&mut line, is_openmetrics)?;
                reader.sample(&ExpositionSample {
                    series,
                    value,
                    timestamp_ms,
                    exemplars: exemplar.as_slice(),
                    line: number,
                    bound_label,
                })?;
            }
        }
    }
    if is_openmetrics && !has_ended {
        return Err(wrong(number, "the body doesn't end with # EOF"));
    }
    Ok(())
}

/// Reads the optional timestamp and exemplar that follow a value.
fn behind_value<'a>(
    line: &mut Line<'a>,
    is_openmetrics: bool,
) -> Result<(Option<i64>, Option<TextExemplar<'a>>), TextError> {
    line.skip_blanks();
    let timestamp_ms = match (is_openmetrics, line.peek()) {
        (_, None) | (true, Some(b'#')) => None,
        (true, _) => line.optional(parse_seconds, "the timestamp is not a number of seconds")?,
        (false, _) => line.optional(
            |text| text.parse().ok(),
            "the timestamp is not an integer (milliseconds)",
        )?,
    };
    line.skip_blanks();
    let exemplar = (is_openmetrics && line.take(b'#'))
        .then(|| exemplar(line))
        .transpose()?;
    line.end()?;
    Ok((timestamp_ms, exemplar))
}

fn bound_label_of(kind: i32) -> Option<&'static str> {
    match *super::METRIC_TYPES.get(usize::try_from(kind).ok()?)? {
        "histogram" => Some("le"),
        "summary" => Some("quantile"),
        _ => None,
    }
}

/// Formats a bound as OpenMetrics's canonical number: Go's `%g`, with `.0` after a whole number.
fn show_bound(number: f64) -> String {
    if number == 0.0 {
        return "0.0".into();
    }
    if number.is_infinite() {
        return if number > 0.0 { "+Inf" } else { "-Inf" }.into();
    }
    let scientific = format!("{number:e}");
    let parts = scientific.split_once('e');
    match parts.and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?))) {
        Some((digits, exponent)) if !(-4..6).contains(&exponent) => format!("{digits}e{exponent:+03}"),
        _ => format!("{number:?}"),
    }
}
