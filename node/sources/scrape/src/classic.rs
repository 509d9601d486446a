//! Turns classic histograms into native ones with custom buckets: `convert_classic_histograms_to_nhcb`.
//!
//! The series of a family are collected until the family ends, so their order in the exposition doesn't matter.

use std::borrow::Cow;

use hashbrown::HashMap;
use quorate_ingest::{
    ExpositionError, ExpositionFormat, ExpositionSample, ExpositionValue, METRIC_TYPES, TextExemplar,
};
use quorate_series::histogram::{CUSTOM_SCHEMA, Histogram, Span};

use crate::target::NAME;

/// The value of [`quorate_ingest::HistogramRef::reset_hint`] that marks a gauge histogram.
const GAUGE_HINT: i32 = 3;

/// Names and values, sorted.
type Pairs = Vec<(String, String)>;

/// The series of one histogram.
#[derive(Default)]
pub(crate) struct Classic {
    /// The labels without `le`, and with the name of the family.
    pub labels: Pairs,
    pub timestamp_ms: Option<i64>,
    pub reset_hint: i32,
    /// The exemplars that have their own timestamp. Exemplars without a timestamp are dropped, because they would all
    /// get the same timestamp on the single converted series.
    pub exemplars: Vec<TextExemplar<'static>>,
    /// The upper bounds, each with the cumulative count of observations.
    buckets: Vec<(f64, f64)>,
    count: Option<f64>,
    sum: Option<f64>,
}

/// The role of a series in its histogram.
enum Component {
    Bucket(f64),
    Count,
    Sum,
}

/// Collects the histograms of one exposition.
pub(crate) struct Collector {
    format: ExpositionFormat,
    /// The name of the current family, or `None` if it isn't a family of histograms that are converted.
    family: Option<String>,
    is_gauge: bool,
    /// The labels of the last native histogram. Classic series that follow with the same labels are another form of
    /// that histogram.
    native: Pairs,
    collected: Vec<Classic>,
    positions: HashMap<Pairs, usize>,
}

impl Collector {
    pub(crate) fn new(format: ExpositionFormat) -> Collector {
        Collector {
            format,
            family: None,
            is_gauge: false,
            native: Pairs::new(),
            collected: Vec::new(),
            positions: HashMap::new(),
        }
    }

    /// Begins a family. `kind` is a position in [`METRIC_TYPES`].
    pub(crate) fn begin(&mut self, family: &str, kind: i32) {
        let kind = usize::try_from(kind).ok().and_then(|kind| METRIC_TYPES.get(kind));
        // In the text formats, the series of a gauge histogram have different names, and Prometheus doesn't convert
        // them.
        self.is_gauge =
            kind == Some(&"gaugehistogram") && matches!(self.format, ExpositionFormat::Protobuf { .. });
        self.family = (self.is_gauge || kind == Some(&"histogram")).then(|| family.to_owned());
    }

    /// Collects a sample if it is part of a classic histogram, and returns whether it did.
    pub(crate) fn collect(&mut self, sample: &ExpositionSample<'_>) -> Result<bool, ExpositionError> {
        let Some(family) = &self.family else {
            return Ok(false);
        };
        let mut labels = Pairs::new();
        let mut suffix = None;
        let mut bound = None;
        for (name, value) in sample.labels()? {
            match &*name {
                NAME => suffix = value.strip_prefix(family).map(str::to_owned),
                "le" => bound = value.parse().ok().filter(|bound: &f64| !bound.is_nan()),
                _ => labels.push((name.into_owned(), value.into_owned())),
            }
        }
        let Some(suffix) = suffix else { return Ok(false) };
        labels.push((NAME.to_owned(), family.clone()));
        labels.sort();
        let ExpositionValue::Float(value) = sample.value else {
            self.native = labels;
            return Ok(false);
        };
        let part = match (suffix.as_str(), bound) {
            _ if labels == self.native => return Ok(false),
            ("_bucket", Some(bound)) => Component::Bucket(bound),
            ("_count", _) => Component::Count,
            ("_sum", _) => Component::Sum,
            _ => return Ok(false),
        };
        self.histogram(labels, sample.timestamp_ms)
            .add(&part, value, sample.exemplars);
        Ok(true)
    }

    fn histogram(&mut self, labels: Pairs, timestamp_ms: Option<i64>) -> &mut Classic {
        // An exposition may show the same histogram at several timestamps. So begin a new histogram if the known one is
        // complete and has another timestamp.
        let known = self.positions.get(&labels).copied().filter(|position| {
            let known = &self.collected[*position];
            known.timestamp_ms == timestamp_ms || !known.is_complete()
        });
        let position = known.unwrap_or_else(|| {
            self.positions.insert(labels.clone(), self.collected.len());
            self.collected.push(Classic {
                labels,
                timestamp_ms,
                reset_hint: if self.is_gauge { GAUGE_HINT } else { 0 },
                ..Classic::default()
            });
            self.collected.len() - 1
        });
        &mut self.collected[position]
    }

    /// How many histograms wait for the end of their family.
    pub(crate) fn waiting(&self) -> usize {
        self.collected.len()
    }

    /// Returns the collected histograms in the order of the exposition.
    pub(crate) fn take(&mut self) -> Vec<Classic> {
        // A new map is cheaper than clearing the old map. Clearing takes time in proportion to the map's capacity, even
        // after a small family.
        self.positions = HashMap::new();
        std::mem::take(&mut self.collected)
    }
}

impl Classic {
    /// Adds a sample. If a series is repeated, its first value wins.
    fn add(&mut self, part: &Component, value: f64, exemplars: &[TextExemplar<'_>]) {
        match *part {
            // Adding 0 turns -0 into 0, which is the same bound.
            Component::Bucket(bound) => self.buckets.push((bound + 0.0, value)),
            Component::Count => self.count = self.count.or(Some(value)),
            Component::Sum => self.sum = self.sum.or(Some(value)),
        }
        let owned = |text: &str| Cow::Owned(text.to_owned());
        for exemplar in exemplars.iter().filter(|it| it.timestamp_ms.is_some()) {
            let labels = exemplar.labels.iter();
            self.exemplars.push(TextExemplar {
                labels: labels.map(|(name, value)| (owned(name), owned(value))).collect(),
                value: exemplar.value,
                timestamp_ms: exemplar.timestamp_ms,
            });
        }
    }

    fn is_complete(&self) -> bool {
        let has_last = self.buckets.last().is_some_and(|last| last.0 == f64::INFINITY);
        has_last && self.count.is_some() && self.sum.is_some()
    }

    /// Returns the name of the histogram's family.
    pub(crate) fn name(&self) -> &str {
        let name = self.labels.iter().find(|(name, _)| name == NAME);
        name.map_or("", |(_, value)| value)
    }

    /// Converts the series to a native histogram, or says why they don't form one. Also sorts the exemplars by time.
    pub(crate) fn convert(&mut self) -> Result<Histogram, ConversionError> {
        self.exemplars.sort_by_key(|exemplar| exemplar.timestamp_ms);
        self.buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        self.buckets.dedup_by_key(|(bound, _)| *bound);
        let last = self.buckets.last().copied();
        let count = self.count.or(last.map(|(_, count)| count)).unwrap_or(0.0);
        if last.is_none_or(|(bound, _)| bound != f64::INFINITY) {
            self.buckets.push((f64::INFINITY, count));
        }
        let mut below = 0.0;
        let mut counts = Vec::new();
        let mut bounds = Vec::new();
        for &(bound, up_to) in &self.buckets {
            if !up_to.is_finite() || up_to < below {
                return Err(ConversionError::NotCumulative);
            }
            counts.push(up_to - below);
            bounds.extend((bound != f64::INFINITY).then_some(bound));
            below = up_to;
        }
        if below != count {
            return Err(ConversionError::CountDiffers);
        }
        let mut histogram = Histogram {
            schema: CUSTOM_SCHEMA,
            count,
            sum: self.sum.unwrap_or(0.0),
            positive_spans: vec![Span {
                offset: 0,
                length: u32::try_from(counts.len()).unwrap_or(u32::MAX),
            }],
            positive_buckets: counts,
            custom_values: bounds,
            ..Histogram::default()
        };
        histogram
            .check_layout()
            .map_err(|_| ConversionError::InvalidBounds)?;
        histogram.compact();
        Ok(histogram)
    }
}

/// Why the series of a classic histogram don't form a native one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConversionError {
    #[error("its buckets aren't cumulative counts")]
    NotCumulative,
    #[error("its _count differs from its bucket le=\"+Inf\"")]
    CountDiffers,
    #[error("its `le` labels are no upper bounds")]
    InvalidBounds,
}
