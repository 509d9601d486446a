//! OpenMetrics text with a time for each sample.

use std::collections::{HashMap, VecDeque};
use std::io::Write;

use quorate_client::{Exemplar, LabelSet, SeriesData};
use quorate_series::STALE_NAN_BITS;
use serde::{Deserialize, Serialize};

use super::families::Family;

/// What a writer has done so far.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Written {
    /// The family of the last sample.
    family: Option<String>,
    pub(super) exemplars: u64,
    pub(super) left_out: Skipped,
}

/// Counts of what OpenMetrics text can't represent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Skipped {
    /// Stale markers.
    pub(super) stale: u64,
    /// Native histograms.
    pub(super) histograms: u64,
    /// Units that are not a suffix of their family's name.
    pub(super) units: u64,
}

/// The exemplars of each series, in time order.
pub(super) type Exemplars = HashMap<LabelSet, VecDeque<Exemplar>>;

/// Writes series, family by family.
pub(super) struct Writer<W> {
    out: W,
    exemplars: Exemplars,
    pub(super) written: Written,
}

impl<W: Write> Writer<W> {
    /// Returns a writer that continues a text. `written` describes what the text already has.
    pub(super) fn new(out: W, exemplars: Exemplars, written: Written) -> Writer<W> {
        Writer {
            out,
            exemplars,
            written,
        }
    }

    /// Writes a series, and returns how many samples it wrote.
    pub(super) fn series(&mut self, family: &Family, series: &SeriesData) -> std::io::Result<u64> {
        let left_out = &mut self.written.left_out;
        left_out.histograms += series.histograms.len() as u64;
        let stale = series
            .values
            .iter()
            .filter(|value| value.to_bits() == STALE_NAN_BITS)
            .count();
        left_out.stale += stale as u64;
        if stale < series.values.len() && self.written.family.as_ref() != Some(&family.name) {
            self.out.write_all(heading(family, left_out).as_bytes())?;
            self.written.family = Some(family.name.clone());
        }
        let labels = label_text(series.labels.iter());
        let may_have_exemplars = family.has_exemplars(series.labels.metric_name().unwrap_or_default());
        let mut exemplars = self
            .exemplars
            .get_mut(&series.labels)
            .filter(|_| may_have_exemplars);
        for (timestamp_ms, value) in series.timestamps_ms.iter().zip(&series.values) {
            if value.to_bits() == STALE_NAN_BITS {
                continue;
            }
            write!(self.out, "{labels} {} {}", number(*value), seconds(*timestamp_ms))?;
            // An exemplar is attached to the first sample at or after its timestamp that doesn't have an exemplar yet.
            let exemplar = exemplars
                .as_mut()
                .and_then(|waiting| waiting.pop_front_if(|exemplar| exemplar.timestamp <= *timestamp_ms));
            if let Some(exemplar) = exemplar {
                let pairs = exemplar.labels.iter().map(|label| (&*label.name, &*label.value));
                let value = number(exemplar.value);
                let time = seconds(exemplar.timestamp);
                write!(self.out, " # {{{}}} {value} {time}", pair_texts(pairs).join(","))?;
                self.written.exemplars += 1;
            }
            writeln!(self.out)?;
        }
        Ok((series.values.len() - stale) as u64)
    }

    pub(super) fn flush(&mut self) -> std::io::Result<()> {
        self.out.flush()
    }

    pub(super) fn end(&mut self) -> std::io::Result<()> {
        writeln!(self.out, "# EOF")?;
        self.flush()
    }
}

/// The lines that describe a family.
fn heading(family: &Family, left_out: &mut Skipped) -> String {
    let (Some(meta), Some(kind)) = (&family.meta, family.type_name()) else {
        return String::new();
    };
    let name = if is_plain(&family.name, true) {
        family.name.clone()
    } else {
        quoted(&family.name)
    };
    let mut text = format!("# TYPE {name} {kind}\n");
    // OpenMetrics requires the unit to be a suffix of the name.
    let unit = meta.unit.as_str();
    let named = family
        .name
        .strip_suffix(unit)
        .is_some_and(|rest| rest.ends_with('_'));
    if !unit.is_empty() && named {
        text += &format!("# UNIT {name} {unit}\n");
    }
    left_out.units += u64::from(!unit.is_empty() && !named);
    if !meta.help.is_empty() {
        text += &format!("# HELP {name} {}\n", escaped(&meta.help));
    }
    text
}

fn is_plain(name: &str, colon: bool) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || (colon && b == b':');
    name.bytes().all(allowed) && !name.starts_with(|c: char| c.is_ascii_digit()) && !name.is_empty()
}

fn label_text<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut name = None;
    let mut others = Vec::new();
    for (label, value) in labels {
        match label {
            "__name__" => name = Some(value),
            _ => others.push((label, value)),
        }
    }
    let mut parts = pair_texts(others.into_iter());
    let name = match name {
        Some(name) if is_plain(name, true) => name,
        // A metric name with characters outside of Prometheus's classic character set is written in quotes, inside the
        // braces.
        Some(name) => {
            parts.insert(0, quoted(name));
            ""
        }
        None => "",
    };
    if parts.is_empty() {
        name.to_owned()
    } else {
        format!("{name}{{{}}}", parts.join(","))
    }
}

/// Formats each label as `name="value"`.
fn pair_texts<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let text = |(name, value): (&str, &str)| {
        if is_plain(name, false) {
            format!("{name}={}", quoted(value))
        } else {
            format!("{}={}", quoted(name), quoted(value))
        }
    };
    labels.map(text).collect()
}

/// A string as PromQL and OpenMetrics write it.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", escaped(text))
}

/// Escapes a string for use between quotes.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            other => out.push(other),
        }
    }
    out
}

/// Formats a number in the shortest form that parses back to the same value.
fn number(value: f64) -> String {
    if value.is_nan() {
        return "NaN".into();
    }
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.into();
    }
    let size = value.abs();
    if size == 0.0 || (1e-6..1e21).contains(&size) {
        format!("{value}")
    } else {
        format!("{value:e}")
    }
}

fn seconds(timestamp_ms: i64) -> String {
    let sign = if timestamp_ms < 0 { "-" } else { "" };
    let ms = timestamp_ms.unsigned_abs();
    match ms % 1_000 {
        0 => format!("{sign}{}", ms / 1_000),
        rest => format!("{sign}{}.{rest:03}", ms / 1_000),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Label, MetricMetadata};

    use super::*;

    #[test]
    fn labels_are_written_as_prometheus_reads_them() {
        let text = |labels: &[(&str, &str)]| label_text(labels.iter().copied());
        assert_eq!(text(&[("__name__", "a:b")]), "a:b");
        let labels = [("__name__", "up"), ("job", "a\"\\\n")];
        assert_eq!(text(&labels), "up{job=\"a\\\"\\\\\\n\"}");
        let labels = [("__name__", "my.metric"), ("x y", "1")];
        assert_eq!(text(&labels), "{\"my.metric\",\"x y\"=\"1\"}");
    }

    #[test]
    fn a_family_is_described_once_and_exemplars_stand_at_the_sample_they_came_with() {
        let meta = MetricMetadata {
            r#type: 1,
            metric_family_name: "took_seconds_total".into(),
            help: "Says \"hi\",\nand \\.".into(),
            unit: "seconds".into(),
        };
        let family = Family {
            name: "took_seconds".into(),
            meta: Some(meta),
            metrics: vec!["took_seconds_total".into()],
        };
        let labels: LabelSet = [("__name__", "took_seconds_total"), ("a", "b")]
            .into_iter()
            .collect();
        let exemplar = |timestamp| Exemplar {
            labels: vec![Label {
                name: "trace_id".into(),
                value: "x".into(),
            }],
            value: 0.5,
            timestamp,
        };
        let series = SeriesData {
            labels: labels.clone(),
            timestamps_ms: vec![1_000, 2_000, 3_000],
            values: vec![1.0, 2.0, f64::from_bits(STALE_NAN_BITS)],
            histograms: vec![],
        };
        let mut out = Vec::new();
        let exemplars = [(labels, [1_500, 2_500].map(exemplar).into())].into();
        let mut writer = Writer::new(&mut out, exemplars, Written::default());
        assert_eq!(writer.series(&family, &series).unwrap(), 2);
        writer.end().unwrap();
        let left_out = Skipped {
            stale: 1,
            histograms: 0,
            units: 0,
        };
        assert_eq!((writer.written.left_out, writer.written.exemplars), (left_out, 1));
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "# TYPE took_seconds counter\n# UNIT took_seconds seconds\n\
             # HELP took_seconds Says \\\"hi\\\",\\nand \\\\.\n\
             took_seconds_total{a=\"b\"} 1 1\n\
             took_seconds_total{a=\"b\"} 2 2 # {trace_id=\"x\"} 0.5 1.500\n# EOF\n"
        );
    }

    #[test]
    fn numbers_and_times_give_back_what_they_were() {
        for value in [
            0.0,
            -0.0,
            1.5,
            1e300,
            5e-324,
            0.1 + 0.2,
            f64::MAX,
            123_456_789.125,
            1e21,
        ] {
            let read: f64 = number(value).parse().unwrap();
            assert_eq!(read.to_bits(), value.to_bits(), "{}", number(value));
        }
        assert_eq!(number(f64::NEG_INFINITY), "-Inf");
        assert_eq!(seconds(1_700_000_000_123), "1700000000.123");
        assert_eq!((seconds(17_000), seconds(-1_005)), ("17".into(), "-1.005".into()));
    }
}
