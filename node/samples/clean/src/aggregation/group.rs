//! Computes the results of one group of input series in one window. A group is the inputs that have the same labels
//! after a rule's `by` or `without`.

use crate::stored::Sample;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Output {
    Avg,
    CountSamples,
    CountSeries,
    Increase,
    IncreasePrometheus,
    Last,
    Max,
    Min,
    Quantile(f64),
    RateAvg,
    RateSum,
    Stddev,
    Stdvar,
    SumSamples,
    Total,
    TotalPrometheus,
    UniqueSamples,
}

const NAMES: [(&str, Output); 16] = [
    ("avg", Output::Avg),
    ("count_samples", Output::CountSamples),
    ("count_series", Output::CountSeries),
    ("increase", Output::Increase),
    ("increase_prometheus", Output::IncreasePrometheus),
    ("last", Output::Last),
    ("max", Output::Max),
    ("min", Output::Min),
    ("rate_avg", Output::RateAvg),
    ("rate_sum", Output::RateSum),
    ("stddev", Output::Stddev),
    ("stdvar", Output::Stdvar),
    ("sum_samples", Output::SumSamples),
    ("total", Output::Total),
    ("total_prometheus", Output::TotalPrometheus),
    ("unique_samples", Output::UniqueSamples),
];

impl Output {
    /// Parses an item of `outputs`. Returns the word that the item adds to metric names, and the item's outputs.
    pub(super) fn parse(text: &str) -> Result<(&'static str, Vec<Output>), String> {
        if let Some(rest) = text.strip_prefix("quantiles(") {
            let phi = |text: &str| {
                text.trim()
                    .parse()
                    .ok()
                    .filter(|phi| (0.0..=1.0).contains(phi))
                    .map(Output::Quantile)
            };
            let all = rest
                .strip_suffix(')')
                .and_then(|list| list.split(',').map(phi).collect());
            return Ok((
                "quantiles",
                all.ok_or(r#"expected numbers from 0 to 1, and all in quotes: "quantiles(0.5, 0.99)""#)?,
            ));
        }
        match NAMES.into_iter().find(|(name, _)| *name == text) {
            Some((name, output)) => Ok((name, vec![output])),
            None => Err(format!(
                "output {text:?} is not supported; expected one of {}, quantiles(...)",
                NAMES.map(|(name, _)| name).join(", ")
            )),
        }
    }

    /// Whether the output is a running total across windows.
    pub(super) fn is_total(self) -> bool {
        matches!(self, Output::Total | Output::TotalPrometheus)
    }

    pub(super) fn is_of_counters(self) -> bool {
        self.is_total()
            || matches!(
                self,
                Output::Increase | Output::IncreasePrometheus | Output::RateAvg | Output::RateSum
            )
    }

    pub(super) fn needs_all_values(self) -> bool {
        matches!(self, Output::Quantile(_) | Output::UniqueSamples)
    }
}

/// How a counter rose from its first sample in a window to its last.
pub(super) struct Rise {
    first: Sample,
    last_ms: i64,
    increase: f64,
}

/// Returns the increase of a counter between two values. A counter that fell is assumed to have restarted at zero.
fn increase(from: f64, to: f64) -> f64 {
    if to >= from { to - from } else { to }
}

impl Rise {
    pub(super) fn of(samples: &[Sample]) -> Option<Rise> {
        Some(Rise {
            first: *samples.first()?,
            last_ms: samples.last()?.0,
            increase: samples.windows(2).map(|two| increase(two[0].1, two[1].1)).sum(),
        })
    }
}

#[derive(Default)]
pub(super) struct Group {
    series: f64,
    samples: f64,
    sum: f64,
    /// The running mean of Welford's algorithm. `squares` is the sum of squared distances from it.
    mean: f64,
    squares: f64,
    min: f64,
    max: f64,
    last: Sample,
    increase: f64,
    /// The sum of the first values of new counters.
    beginnings: f64,
    rates: f64,
    rate_sum: f64,
    /// All values, but only if an output needs them. They are sorted before they are used.
    pub values: Vec<f64>,
}

impl Group {
    /// Adds the samples of one series.
    pub(super) fn add(&mut self, samples: &[Sample]) {
        self.series += f64::from(!samples.is_empty());
        for &(time_ms, value) in samples {
            if self.samples == 0.0 {
                self.min = value;
                self.max = value;
                self.last = (time_ms, value);
            }
            self.samples += 1.0;
            self.sum += value;
            let distance = value - self.mean;
            self.mean += distance / self.samples;
            self.squares += distance * (value - self.mean);
            self.min = self.min.min(value);
            self.max = self.max.max(value);
            if (time_ms, value) > self.last {
                self.last = (time_ms, value);
            }
        }
    }

    /// Adds the rise of a counter. `before` is the counter's last sample before the window. A counter that has no such
    /// sample, and whose first sample is at `new_from_ms` or later, is assumed to have started at zero.
    pub(super) fn add_rise(&mut self, rise: &Rise, before: Option<Sample>, new_from_ms: i64) {
        if before.is_none() && rise.first.0 >= new_from_ms {
            self.beginnings += rise.first.1;
        }
        let (from_ms, from) = before.unwrap_or(rise.first);
        let increase = increase(from, rise.first.1) + rise.increase;
        self.increase += increase;
        if rise.last_ms > from_ms {
            self.rates += 1.0;
            self.rate_sum += increase * 1_000.0 / (rise.last_ms - from_ms) as f64;
        }
    }

    /// Returns the result of an output, or `None` if the group lacks the samples that the output needs. For a total,
    /// this is only the amount that this window adds.
    pub(super) fn value(&self, output: Output) -> Option<f64> {
        Some(match output {
            _ if self.samples == 0.0 && !output.is_total() => return None,
            Output::RateAvg | Output::RateSum if self.rates == 0.0 => return None,
            Output::Avg => self.sum / self.samples,
            Output::CountSamples => self.samples,
            Output::CountSeries => self.series,
            Output::Increase | Output::Total => self.increase + self.beginnings,
            Output::IncreasePrometheus | Output::TotalPrometheus => self.increase,
            Output::Last => self.last.1,
            Output::Max => self.max,
            Output::Min => self.min,
            Output::Quantile(phi) => *self.values.get((phi * (self.samples - 1.0)).round() as usize)?,
            Output::RateAvg => self.rate_sum / self.rates,
            Output::RateSum => self.rate_sum,
            Output::Stddev => (self.squares / self.samples).sqrt(),
            Output::Stdvar => self.squares / self.samples,
            Output::SumSamples => self.sum,
            Output::UniqueSamples => self.values.chunk_by(|one, next| one == next).count() as f64,
        })
    }
}
