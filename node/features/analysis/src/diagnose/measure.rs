//! Decides what is compared of a stored series: its level, its rate, its quantiles, or whether it exists.

use std::collections::HashMap;

use quorate_alerting::rules::slo;
use quorate_api::RawSeries;
use quorate_series::{COUNTER_SUFFIXES, MetricType, SampleColumns};

use super::grid::{self, Grid};
use super::histograms::{self, Piece};
use super::meaning::NAME;
use super::shape;
use super::signal::{Measure, Signal};
use super::unusable;

/// The series that rules write about alerts. They change with every alert.
pub(super) const ALERT_SERIES: [&str; 2] = ["ALERTS", "ALERTS_FOR_STATE"];

/// Turns series into *signals*: the values on the grid that are compared with the subject.
pub(super) struct Measurer {
    pub(super) grid: Grid,
    pub(super) lookback_ms: i64,
    /// The types of metric families, as far as they are known.
    pub(super) types: HashMap<String, MetricType>,
}

impl Measurer {
    /// Whether a series is compared at all. The series generated for SLOs are not, because they only repeat the series
    /// that they are computed from.
    pub(super) fn takes(series: &RawSeries) -> bool {
        let name = series.labels.get(NAME);
        !series.samples.is_empty()
            && name.is_some_and(|name| !ALERT_SERIES.contains(&name) && !slo::series::is_generated(name))
    }

    /// Passes the signals of a series to `emit`. A series of a classic histogram or a summary is returned as a piece
    /// instead. Its `_count` series is both emitted and returned.
    pub(super) fn measure(&self, series: &RawSeries, emit: &mut impl FnMut(Signal)) -> Option<Piece> {
        let RawSeries { labels, samples } = series;
        let interval_ms = grid::interval_ms(&samples.timestamps).unwrap_or(self.grid.step_ms);
        let window_ms = self.grid.rate_window_ms(interval_ms);
        // Pushed series end without a stale marker, so two missed samples count as the end.
        let (level, hold_ms) = if interval_ms <= self.lookback_ms {
            (Measure::Level, (interval_ms * 5 / 2).min(self.lookback_ms))
        } else {
            (Measure::LastLevel(window_ms), window_ms)
        };
        let signal = |measure, values, resolution_ms| Signal {
            labels: labels.clone(),
            measure,
            values,
            resolution_ms,
        };
        let mut piece = None;
        let has_gaps = if !samples.histograms.is_empty() {
            histograms::native_signals(labels, samples, self.grid, window_ms)
                .into_iter()
                .for_each(&mut *emit);
            true
        } else if self.is_counter(labels.get(NAME)?, samples) {
            let rates = self.grid.rates(samples, window_ms);
            piece = Piece::of(labels, window_ms, &rates);
            if piece.as_ref().is_some_and(|piece| !piece.is_count()) {
                return piece;
            }
            // Don't fill in zeros if the series has an unusable value, such as NaN. A rate that is missing for that
            // reason is not 0.
            if samples.timestamps.first()? - hold_ms > self.grid.start_ms
                && unusable::first(&samples.timestamps, &samples.values).is_none()
            {
                emit(signal(
                    Measure::RateOrZero(window_ms),
                    shape::zero_before_first(&rates),
                    window_ms,
                ));
            }
            let has_gaps = rates.iter().any(|rate| rate.is_nan());
            emit(signal(Measure::Rate(window_ms), rates, window_ms));
            has_gaps
        } else {
            let levels = self.grid.levels(samples, hold_ms);
            let has_gaps = levels.iter().any(|level| level.is_nan());
            if !self.is_timestamp(samples) {
                emit(signal(level, levels, interval_ms));
            }
            has_gaps
        };
        if has_gaps && level == Measure::Level {
            emit(signal(
                Measure::Presence,
                self.grid.presence(samples, hold_ms),
                interval_ms,
            ));
        }
        piece
    }

    fn is_counter(&self, name: &str, samples: &SampleColumns) -> bool {
        let family = COUNTER_SUFFIXES
            .iter()
            .find_map(|suffix| name.strip_suffix(suffix));
        match (
            self.types.get(name),
            family.and_then(|family| self.types.get(family)),
        ) {
            (Some(MetricType::Counter), _) => return true,
            (Some(_), _) => return false,
            (None, Some(MetricType::Counter | MetricType::Histogram | MetricType::Summary)) => return true,
            _ => {}
        }
        let mut rises = 0;
        let mut resets = 0;
        let mut falls = 0;
        for pair in samples.values.windows(2) {
            rises += usize::from(pair[1] > pair[0]);
            resets += usize::from(pair[1] < pair[0] / 2.0);
            falls += usize::from(pair[1] < pair[0]);
        }
        match family {
            // A gauge may be named like a counter, so check the samples too. A gauge falls about as often as it rises.
            Some(_) => falls == 0 || (falls == 1 && resets == 1) || falls * 5 <= rises,
            None => falls == resets && falls <= 2 && rises * 4 >= samples.len() * 3,
        }
    }

    /// Whether the values of a series are the timestamps of a recurring event, in seconds or milliseconds.
    fn is_timestamp(&self, samples: &SampleColumns) -> bool {
        let range_ms = self.grid.read_from_ms() as f64..=self.grid.end_ms() as f64;
        let is_recent = |value: &f64| range_ms.contains(value) || range_ms.contains(&(value * 1e3));
        samples
            .values
            .iter()
            .rfind(|value| !value.is_nan())
            .is_some_and(is_recent)
            && !samples.values.windows(2).any(|pair| pair[1] < pair[0])
            && samples.values.windows(2).filter(|pair| pair[1] > pair[0]).count() > 1
    }
}
