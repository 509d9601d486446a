//! The content of a piece of a series (see the module `split`), and how it is added to a part.

use quorate_ingest::SeriesRef;
use quorate_series::{Exemplar, Histogram};
use quorate_storage::PartBuilder;

use super::extras::{add_exemplars, exemplars_of};
use super::histogram::histograms_of;
use super::split::Piece;
use super::{Name, PlacedRequest};

/// The items of a piece that can be stored.
pub(super) struct Content<'a> {
    timestamps: &'a [i64],
    values: &'a [f64],
    pub(super) histograms: Vec<(i64, Histogram)>,
    pub(super) exemplars: Vec<Exemplar>,
}

impl<'a> Content<'a> {
    /// Collects the items of `piece` that can be stored. The others are counted in `request`.
    pub(super) fn of(series: &SeriesRef<'a>, piece: Piece, request: &mut PlacedRequest) -> Content<'a> {
        let numbers = series.timestamps().len();
        let histograms = series.histograms().len();
        let exemplars = piece.among(numbers + histograms, series.exemplars().len());
        Content {
            timestamps: &series.timestamps()[piece.among(0, numbers)],
            values: &series.values()[piece.among(0, numbers)],
            histograms: histograms_of(series, piece.among(numbers, histograms), &mut request.refused),
            exemplars: exemplars_of(series, exemplars, &mut request.invalid.exemplars),
        }
    }

    pub(super) fn numbers(&self) -> impl Iterator<Item = (i64, f64)> {
        self.timestamps.iter().copied().zip(self.values.iter().copied())
    }

    pub(super) fn has_numbers(&self) -> bool {
        !self.timestamps.is_empty()
    }

    pub(super) fn samples(&self) -> u64 {
        (self.timestamps.len() + self.histograms.len()) as u64
    }

    pub(super) fn add_to(&self, builder: &mut PartBuilder, name: Name) {
        match name {
            Name::Known(id) => {
                self.numbers()
                    .for_each(|(ts, value)| builder.known(id, ts, value));
                for (ts, histogram) in &self.histograms {
                    builder.known_histogram(id, *ts, histogram);
                }
            }
            Name::New(ordinal) => {
                self.numbers()
                    .for_each(|(ts, value)| builder.sample(ordinal, ts, value));
                for (ts, histogram) in &self.histograms {
                    builder.histogram(ordinal, *ts, histogram);
                }
            }
        }
        add_exemplars(&self.exemplars, name, builder);
    }
}
