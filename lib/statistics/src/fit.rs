//! A fit: the model that is derived from a series' history. It is cached instead of the history.

use crate::band::Band;
use crate::history::{History, held};
use crate::trend::Trend;

/// The kind of model that is fitted to a history.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Model {
    /// See [`Band`].
    Band,
    /// See [`Trend`].
    Trend,
}

/// A fitted [`Model`].
#[derive(Clone, PartialEq, Debug)]
pub enum Fitted {
    /// The range of usual values.
    Band(Band),
    /// The forecast of the series.
    Trend(Trend),
}

/// A model of one series for one [`PERIOD`](crate::history::PERIOD).
#[derive(Clone, PartialEq, Debug)]
pub struct Fit {
    /// The model.
    pub fitted: Fitted,
    hold: usize,
}

impl Fit {
    /// Fits a model to the last [`HISTORY`](crate::history::HISTORY) values before the point `end`. In `values`, NaN
    /// marks a gap. Returns `None` if there is too little history.
    pub fn new(model: Model, values: &[f64], end: i64) -> Option<Fit> {
        let history = History::new(values, end)?;
        let fitted = match model {
            Model::Band => Fitted::Band(Band::of(&history)),
            Model::Trend => Fitted::Trend(Trend::of(&history)),
        };
        let hold = history.hold;
        Some(Fit { fitted, hold })
    }

    /// Returns the value that a sparse series is assumed to have between two of its samples, given its values at the
    /// `recent` points. Returns `None` if the newest value is too old to be carried forward. Also returns `None` for a
    /// series that has a value at nearly every point, because a gap in such a series really means missing data.
    pub fn between_samples(&self, recent: &[f64]) -> Option<f64> {
        held(recent, self.hold).filter(|_| self.hold > 1)
    }
}
