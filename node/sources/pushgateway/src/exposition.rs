//! Parses the body of a push, which is in one of Prometheus's exposition formats.

use std::collections::BTreeMap;

use quorate_api::{ApiError, GroupPush, GroupingKey};
use quorate_ingest::{
    Batch, DecodeError, DecodeLimits, ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample,
    ExpositionValue, METRIC_TYPES, MetadataField, MetadataRef, TextDescription, read_exposition,
};
use quorate_proto::ErrorCode;
use quorate_sorting::Order as _;

use crate::group::{Families, Series, Value};
use crate::histogram::Histogram;

/// The maximum memory of the parsed result. Parsing stops at this size, which is far more than a group can hold.
const MAX_BYTES: usize = 4 << 20;
/// The approximate memory of a sample or description without its texts.
const ITEM_BYTES: usize = 64;

#[derive(Default)]
pub(crate) struct Exposition {
    pub families: Families,
    descriptions: BTreeMap<String, Description>,
}

#[derive(Default)]
struct Description {
    kind: i32,
    help: String,
    unit: String,
}

impl Exposition {
    /// Parses the body of a push. Fails with [`ErrorCode::Rejected`] if it is well-formed, but not allowed in a group.
    pub(crate) fn read(push: &GroupPush<'_>, key: &GroupingKey) -> Result<Exposition, ApiError> {
        // Refuse a body with CR as its only line ending. The whole body would parse as one comment, and a PUT would
        // empty the group.
        if push.format == ExpositionFormat::Text && push.body.contains(&b'\r') && !push.body.contains(&b'\n')
        {
            return Err(ApiError::new(
                ErrorCode::BadData,
                "lines end with CR alone; end them with LF",
            ));
        }
        let mut reader = Reader {
            exposition: Exposition::default(),
            key,
            bytes: 0,
        };
        match read_exposition(push.body, push.format, &mut reader) {
            _ if reader.bytes > MAX_BYTES => Err(ApiError::new(
                ErrorCode::TooLarge,
                format!("the metrics take more than {MAX_BYTES} bytes; push them to several groups"),
            )),
            Ok(()) => Ok(reader.exposition),
            Err(ExpositionError::Refused(why)) => Err(ApiError::new(ErrorCode::Rejected, why)),
            Err(error) => Err(ApiError::new(ErrorCode::BadData, error.to_string())),
        }
    }

    /// Adds the type, help and unit of each family to `batch`, as metadata.
    pub(crate) fn describe(&self, batch: &mut Batch, limits: &DecodeLimits) -> Result<(), DecodeError> {
        self.descriptions.iter().try_for_each(|(family, description)| {
            let metadata = MetadataRef {
                kind: description.kind,
                family: family.as_bytes(),
                help: description.help.as_bytes(),
                unit: description.unit.as_bytes(),
            };
            batch.push_metadata(&metadata, limits)
        })
    }

    fn family_of<'a>(&self, metric: &'a str) -> &'a str {
        let (family, suffix) = metric.rsplit_once('_').unwrap_or_default();
        let kind = self
            .descriptions
            .get(family)
            .and_then(|description| METRIC_TYPES.get(description.kind as usize));
        match (kind.copied().unwrap_or_default(), suffix) {
            ("summary", "sum" | "count")
            | ("histogram" | "gaugehistogram", "bucket" | "sum" | "count" | "gsum" | "gcount") => family,
            _ => metric,
        }
    }
}

struct Reader<'a> {
    exposition: Exposition,
    key: &'a GroupingKey,
    bytes: usize,
}

impl ExpositionReader for Reader<'_> {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        self.bytes += ITEM_BYTES + sample.series.len();
        if self.bytes > MAX_BYTES {
            return Err(ExpositionError::Refused("too large".into()));
        }
        let mut labels = sample
            .labels()?
            .into_iter()
            .map(|(name, value)| (name.into_owned(), value.into_owned()));
        let (_, name) = labels.next().unwrap_or_default();
        if sample.timestamp_ms.is_some() {
            return Err(ExpositionError::Refused(format!(
                "{name:.200} has a timestamp; leave it out, or send to /api/v1/import/prometheus"
            )));
        }
        let mut labels: Vec<_> = labels
            .filter(|(name, value)| !value.is_empty() && !self.key.contains_key(name))
            .collect();
        labels.order();
        let value = match sample.value {
            ExpositionValue::Float(value) => Value::Float(value),
            ExpositionValue::Histogram(sent) => {
                let histogram = Histogram::new(sent);
                self.bytes += histogram.numbers() * size_of::<f64>();
                Value::Histogram(Box::new(histogram))
            }
        };
        let family = self.exposition.family_of(&name).to_owned();
        self.exposition
            .families
            .entry(family)
            .or_default()
            .samples
            .push((Series { name, labels }, value));
        Ok(())
    }

    fn description(&mut self, description: TextDescription<'_>) {
        self.bytes += ITEM_BYTES + description.family.len();
        if let MetadataField::Help(text) | MetadataField::Unit(text) = &description.says {
            self.bytes += text.len();
        }
        if self.bytes > MAX_BYTES {
            return;
        }
        let known = self
            .exposition
            .descriptions
            .entry(description.family.into())
            .or_default();
        match description.says {
            MetadataField::Type(kind) => known.kind = kind,
            MetadataField::Help(help) => known.help = help.into(),
            MetadataField::Unit(unit) => known.unit = unit.into(),
        }
    }
}
