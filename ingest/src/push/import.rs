//! Reads the formats that scripts send: series as JSON lines, or in Prometheus's text format.

use std::borrow::Cow;

use super::json;
use super::labels::LabelSet;
use super::sink::{PushError, Sink};
use crate::{DecodeError, METRIC_NAME_LABEL, MetadataField, MetadataRef, TextEntries, TextEntry};

/// Reads JSON lines such as `{"metric": {"__name__": "up"}, "values": [1], "timestamps": [1700000000000]}`.
pub(super) fn decode_json_lines(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    json::records(body, sink, |sink, series| {
        let [metric, values, times] = series.get(["metric", "values", "timestamps"])?;
        let mut name = None;
        labels.clear();
        metric.fields(|label, value| {
            match label {
                METRIC_NAME_LABEL => name = value.text(),
                _ => value.put_as_label(label, &mut labels)?,
            }
            Ok(())
        })?;
        let name = name.ok_or("`metric` lacks `__name__`")?;
        let values = values.column(sink)?;
        let times = times.column(sink)?;
        if values.is_empty() || values.len() != times.len() {
            return Err("expected as many `values` as `timestamps`, at least one".into());
        }
        let present = times.iter().zip(&values).filter(|(_, value)| !value.is_null());
        let samples = present.map(|(time, value)| {
            let timestamp_ms = time
                .integer()
                .ok_or("a timestamp is not a whole number of milliseconds")?;
            Ok((timestamp_ms, value.number().ok_or("a value is not a number")?))
        });
        let samples: Vec<_> = samples.collect::<Result<_, PushError>>()?;
        sink.decoded.skipped += (values.len() - samples.len()) as u64;
        sink.series(&[name.as_bytes()], &labels)?;
        samples
            .into_iter()
            .try_for_each(|(timestamp_ms, value)| sink.sample(timestamp_ms, value))
    })
}

pub(super) fn decode_text(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    let mut family = Family::default();
    let default_ms = sink.context.given_time_ms()?;
    sink.lines(body, |sink, line| {
        let line = std::str::from_utf8(line).map_err(|_| "it is not UTF-8")?;
        let entry = TextEntries::new(line, default_ms).next();
        match entry.transpose().map_err(|error| error.what)? {
            None => {}
            Some(TextEntry::Sample(sample)) => {
                labels.clear();
                sample
                    .label_pairs()
                    .skip(1)
                    .for_each(|(name, value)| labels.push(name, value));
                sink.series(&[sample.metric().as_bytes()], &labels)?;
                sink.sample(sample.timestamp_ms, sample.value)?;
            }
            Some(TextEntry::Description(description)) => {
                if family.name != description.family {
                    std::mem::take(&mut family).describe(sink)?;
                    family.name = description.family;
                }
                match description.says {
                    MetadataField::Help(help) => family.help = help,
                    MetadataField::Type(kind) => family.kind = kind,
                    MetadataField::Unit(unit) => family.unit = unit,
                }
            }
        }
        Ok(())
    })?;
    family.describe(sink)
}

/// The metadata of a metric, as declared by the preceding lines.
#[derive(Default)]
struct Family<'a> {
    name: Cow<'a, str>,
    kind: i32,
    help: Cow<'a, str>,
    unit: Cow<'a, str>,
}

impl Family<'_> {
    fn describe(self, sink: &mut Sink<'_>) -> Result<(), DecodeError> {
        if self.name.is_empty() {
            return Ok(());
        }
        sink.metadata(&MetadataRef {
            kind: self.kind,
            family: self.name.as_bytes(),
            help: self.help.as_bytes(),
            unit: self.unit.as_bytes(),
        })
    }
}
