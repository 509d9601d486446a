//! A source of samples in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_series::{Histogram, Labels, SampleColumns};

use super::{ScriptError, TestStorage, all_match};
use crate::source::{SelectRequest, SeriesCursor, Source, SourceError};

/// The samples of a series. They are stored in columns, so that copying them is fast even for a rule that reads a
/// month.
#[derive(Default, Debug)]
struct Series {
    timestamps: Vec<i64>,
    values: Vec<f64>,
    /// The known start timestamps, by the time of their sample.
    starts: BTreeMap<i64, i64>,
    histograms: BTreeMap<i64, Arc<Histogram>>,
}

impl Series {
    /// Adds the sample at `index` of `columns`, and replaces any sample with the same time.
    fn insert(&mut self, columns: &SampleColumns, index: usize) {
        let time_ms = columns.timestamps[index];
        let value = columns.values[index];
        match self.timestamps.binary_search(&time_ms) {
            Ok(at) => {
                self.values[at] = value;
                self.starts.remove(&time_ms);
                self.histograms.remove(&time_ms);
            }
            Err(at) => {
                self.timestamps.insert(at, time_ms);
                self.values.insert(at, value);
            }
        }
        let start_ms = columns.starts.get(index).filter(|start_ms| **start_ms != 0);
        self.starts.extend(start_ms.map(|start_ms| (time_ms, *start_ms)));
        let histogram = columns.histogram(index).cloned();
        self.histograms
            .extend(histogram.map(|histogram| (time_ms, histogram)));
    }

    fn between(&self, start_ms: i64, end_ms: i64) -> SampleColumns {
        let first = self.timestamps.partition_point(|time_ms| *time_ms < start_ms);
        let end = self.timestamps.partition_point(|time_ms| *time_ms <= end_ms);
        let timestamps = self.timestamps[first..end].to_vec();
        let index = |time_ms: &i64| timestamps.partition_point(|other| other < time_ms);
        let mut starts = Vec::new();
        for (time_ms, counter_start_ms) in self.starts.range(start_ms..=end_ms) {
            starts.resize(timestamps.len(), 0);
            starts[index(time_ms)] = *counter_start_ms;
        }
        let histograms = self.histograms.range(start_ms..=end_ms);
        SampleColumns {
            values: self.values[first..end].to_vec(),
            histograms: histograms
                .map(|(time_ms, one)| (index(time_ms), one.clone()))
                .collect(),
            lead: None,
            starts,
            timestamps,
        }
    }
}

/// Everything loaded so far.
#[derive(Default, Debug)]
pub struct Memory {
    series: BTreeMap<Labels, Series>,
}

impl TestStorage for Memory {
    fn clear(&mut self) -> Result<(), ScriptError> {
        self.series.clear();
        Ok(())
    }

    fn append(&mut self, series: &[(Labels, SampleColumns)]) -> Result<(), ScriptError> {
        for (labels, columns) in series {
            let samples = self.series.entry(labels.clone()).or_default();
            (0..columns.len()).for_each(|index| samples.insert(columns, index));
        }
        Ok(())
    }

    fn source(&self) -> &dyn Source {
        self
    }
}

struct Cursor {
    labels: Labels,
    samples: SampleColumns,
}

impl SeriesCursor for Cursor {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        *out = std::mem::take(&mut self.samples);
        Ok(())
    }
}

impl Source for Memory {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let mut selected: Vec<Box<dyn SeriesCursor>> = Vec::new();
        if request.start_ms > request.end_ms {
            return Ok(selected);
        }
        for (labels, all) in &self.series {
            if !all_match(labels, request.matchers) {
                continue;
            }
            let samples = all.between(request.start_ms, request.end_ms);
            if !samples.timestamps.is_empty() {
                selected.push(Box::new(Cursor {
                    labels: labels.clone(),
                    samples,
                }));
            }
        }
        Ok(selected)
    }
}
