//! The cached results of the expressions that a query contains several times.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_series::{Labels, SampleColumns};

use super::grid::Grid;
use super::memory::Held;
use super::plan::address;
use super::plan::parts::Part;
use super::plan::repeats::{self, Repeat};
use crate::ast::{Expr, ValueType};
use crate::part::PartSeries;
use crate::value::Annotation;

/// The expressions that are evaluated once and asked for several times.
#[derive(Default)]
pub(super) struct Repeated<'q> {
    /// By the address of an expression, what is the same as itself.
    number_of: HashMap<usize, usize>,
    vectors: HashMap<usize, Shared<'q, KeptVector>>,
    ranges: HashMap<usize, Shared<'q, KeptSamples>>,
}

impl<'q> Repeated<'q> {
    /// Those of a query of which the source evaluates `parts`.
    pub(super) fn of(query: &'q Expr, parts: &HashMap<usize, Part<'q>>) -> Repeated<'q> {
        let (number_of, repeats) = repeats::repeats(query, parts);
        let mut repeated = Repeated::default();
        if repeats.is_empty() {
            return repeated;
        }
        repeated.number_of = number_of;
        for (number, repeat) in repeats {
            match repeat.first.value_type() {
                ValueType::Matrix => {
                    repeated.ranges.insert(number, Shared::new(repeat));
                }
                _ => {
                    repeated.vectors.insert(number, Shared::new(repeat));
                }
            }
        }
        repeated
    }

    /// Whether there is anything.
    pub(super) fn has_any(&self) -> bool {
        !self.number_of.is_empty()
    }

    /// Whether an instant vector is written in several places.
    pub(super) fn has_vector(&self, expr: &Expr) -> bool {
        self.vector(expr).is_some()
    }

    /// Whether the samples of a range selector serve several functions.
    pub(super) fn has_range(&self, expr: &Expr) -> bool {
        self.range(expr).is_some()
    }

    pub(super) fn vector(&self, expr: &Expr) -> Option<&Shared<'q, KeptVector>> {
        self.vectors
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }

    pub(super) fn range(&self, expr: &Expr) -> Option<&Shared<'q, KeptSamples>> {
        self.ranges
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }
}

/// What one evaluation gives to several that ask.
pub(super) struct Shared<'q, K> {
    /// The one that is evaluated for all.
    pub(super) first: &'q Expr,
    state: Mutex<State<K>>,
}

struct State<K> {
    /// How many have yet to ask.
    left: usize,
    /// What the first got, at these steps.
    kept: Option<(Grid, Arc<K>)>,
}

/// What one that asks is to do.
pub(super) enum Turn<K> {
    /// Evaluate: nobody else needs it.
    Evaluate,
    /// Evaluate, and keep it for others.
    Keep,
    /// Take what is there.
    Take(Arc<K>),
}

impl<'q, K> Shared<'q, K> {
    fn new(repeat: Repeat<'q>) -> Shared<'q, K> {
        Shared {
            first: repeat.first,
            state: Mutex::new(State {
                left: repeat.count,
                kept: None,
            }),
        }
    }

    pub(super) fn ask(&self, grid: Grid) -> Turn<K> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.left = state.left.saturating_sub(1);
        let kept = match state.left {
            0 => state.kept.take(),
            _ => state.kept.clone(),
        };
        match kept {
            Some((of, kept)) if of == grid => Turn::Take(kept),
            None if state.left > 0 => Turn::Keep,
            _ => Turn::Evaluate,
        }
    }

    pub(super) fn keep(&self, grid: Grid, kept: K) -> Arc<K> {
        let kept = Arc::new(kept);
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.kept = Some((grid, Arc::clone(&kept)));
        kept
    }
}

/// The whole of an instant vector.
pub(super) struct KeptVector {
    pub(super) series: Vec<PartSeries>,
    pub(super) warnings: Vec<Annotation>,
    pub(super) infos: Vec<Annotation>,
    pub(super) _held: Held,
}

/// All that a range selector selects.
pub(super) struct KeptSamples {
    pub(super) labels: Vec<Labels>,
    /// As they came from the source.
    pub(super) samples: Vec<OnceLock<(SampleColumns, Held)>>,
}
