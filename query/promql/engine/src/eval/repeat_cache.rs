//! The cached results of the expressions that a query contains several times.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_series::{Labels, SampleColumns};

use super::grid::Grid;
use super::memory::Held;
use super::plan::address;
use super::plan::parts::PushedExpr;
use super::plan::repeats::{self, Repeat};
use crate::ast::{Expr, ValueType};
use crate::part::PartSeries;
use crate::value::Annotation;

/// The expressions that are evaluated once and used several times.
#[derive(Default)]
pub(super) struct RepeatCache<'q> {
    /// The number of each expression, by its address. Equal expressions have the same number.
    number_of: HashMap<usize, usize>,
    vectors: HashMap<usize, Entry<'q, CachedVector>>,
    ranges: HashMap<usize, Entry<'q, CachedSamples>>,
}

impl<'q> RepeatCache<'q> {
    /// Creates an empty cache for `query`. `parts` are the subexpressions that the source evaluates.
    pub(super) fn of(query: &'q Expr, parts: &HashMap<usize, PushedExpr<'q>>) -> RepeatCache<'q> {
        let (number_of, repeats) = repeats::repeats(query, parts);
        let mut repeated = RepeatCache::default();
        if repeats.is_empty() {
            return repeated;
        }
        repeated.number_of = number_of;
        for (number, repeat) in repeats {
            match repeat.first.value_type() {
                ValueType::Matrix => {
                    repeated.ranges.insert(number, Entry::new(repeat));
                }
                _ => {
                    repeated.vectors.insert(number, Entry::new(repeat));
                }
            }
        }
        repeated
    }

    /// Whether the query repeats any expression.
    pub(super) fn has_any(&self) -> bool {
        !self.number_of.is_empty()
    }

    /// Whether an instant vector occurs several times in the query, so that its result is cached.
    pub(super) fn has_vector(&self, expr: &Expr) -> bool {
        self.vector(expr).is_some()
    }

    /// Whether a range selector occurs several times, so that its samples are cached.
    pub(super) fn has_range(&self, expr: &Expr) -> bool {
        self.range(expr).is_some()
    }

    pub(super) fn vector(&self, expr: &Expr) -> Option<&Entry<'q, CachedVector>> {
        self.vectors
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }

    pub(super) fn range(&self, expr: &Expr) -> Option<&Entry<'q, CachedSamples>> {
        self.ranges
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }
}

/// The cache entry of one repeated expression.
pub(super) struct Entry<'q, K> {
    /// The occurrence that is evaluated. All other occurrences reuse its result.
    pub(super) first: &'q Expr,
    state: Mutex<State<K>>,
}

struct State<K> {
    /// How many occurrences have not looked the result up yet.
    left: usize,
    /// The result, and the steps at which it was evaluated.
    cached: Option<(Grid, Arc<K>)>,
}

/// The outcome of a lookup in the cache.
pub(super) enum Lookup<K> {
    /// The caller evaluates the expression and doesn't store the result.
    Bypass,
    /// The caller evaluates the expression and stores the result for later occurrences.
    Miss,
    /// The cached result.
    Hit(Arc<K>),
}

impl<'q, K> Entry<'q, K> {
    fn new(repeat: Repeat<'q>) -> Entry<'q, K> {
        Entry {
            first: repeat.first,
            state: Mutex::new(State {
                left: repeat.count,
                cached: None,
            }),
        }
    }

    pub(super) fn look_up(&self, grid: Grid) -> Lookup<K> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.left = state.left.saturating_sub(1);
        let cached = match state.left {
            0 => state.cached.take(),
            _ => state.cached.clone(),
        };
        match cached {
            Some((of, cached)) if of == grid => Lookup::Hit(cached),
            None if state.left > 0 => Lookup::Miss,
            _ => Lookup::Bypass,
        }
    }

    pub(super) fn store(&self, grid: Grid, cached: K) -> Arc<K> {
        let cached = Arc::new(cached);
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.cached = Some((grid, Arc::clone(&cached)));
        cached
    }
}

/// All series of an instant vector, and the annotations of its evaluation.
pub(super) struct CachedVector {
    pub(super) series: Vec<PartSeries>,
    pub(super) warnings: Vec<Annotation>,
    pub(super) infos: Vec<Annotation>,
    pub(super) _held: Held,
}

/// All series and samples of a range selector.
pub(super) struct CachedSamples {
    pub(super) labels: Vec<Labels>,
    /// The samples of each series, as the source returned them.
    pub(super) samples: Vec<OnceLock<(SampleColumns, Held)>>,
}
