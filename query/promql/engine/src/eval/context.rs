//! The state that all operators and threads of one evaluation share: the source, the limits and the annotations.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_series::Labels;

use super::grid::{Grid, Times};
use super::labelset::drop_metadata;
use super::memory::Memory;
use super::plan::parts::{self, PushedExpr};
use super::plan::{self, Grouped, address};
use super::repeat_cache::RepeatCache;
use super::vector::Vector;
use crate::ast::functions::FunctionSpec;
use crate::ast::{At, DurationValue, Expr, GroupInput, Span, VectorSelector};
use crate::parse::DurationContext;
use crate::source::Source;
use crate::value::{Annotation, EvalError, EvalOptions, EvalStats};

/// The amount of work, in samples read, between two checks for cancellation.
const WORK_BETWEEN_ABORT_CHECKS: u64 = 4096;

/// The maximum number of distinct warnings that are kept, and likewise of infos. Annotations that count their
/// occurrences have a separate limit of the same size. The HTTP API shows ten warnings and ten infos.
const MAX_ANNOTATIONS: usize = 1000;

/// What to do with a subexpression that occurs several times in a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Repeats {
    /// Evaluate it once and cache the result.
    Cache,
    /// Evaluate it each time.
    Evaluate,
}

/// Begins the evaluation of an instant vector expression at every step of a grid.
pub(super) type Dispatcher = for<'q> fn(&'q Context<'q>, &'q Expr, Grid) -> Result<Vector<'q>, EvalError>;

pub(super) struct Context<'q> {
    /// Operators evaluate their operands through this pointer. They can't import the dispatcher, because the dispatcher
    /// imports them.
    dispatcher: Dispatcher,
    pub(super) source: &'q dyn Source,
    pub(super) options: &'q EvalOptions<'q>,
    /// The whole query.
    pub(super) query: &'q Expr,
    /// First step of the whole query, Unix milliseconds.
    pub(super) start_ms: i64,
    /// Last step of the whole query, Unix milliseconds.
    pub(super) end_ms: i64,
    /// The distance between the steps of the whole query, in milliseconds. It is 0 for an instant query.
    pub(super) step_ms: i64,
    /// See [`EvalOptions::fixed_order`].
    pub(super) fixed_order: bool,
    /// Whether this context evaluates a pushed-down part on one shard, so that the source has only some of the series.
    pub(super) is_partial: bool,
    pub(super) memory: Arc<Memory>,
    /// The results of expressions that occur several times in the query.
    pub(super) repeated: RepeatCache<'q>,
    /// Selectors whose histograms are used only for their count and sum.
    totals_only: Vec<&'q VectorSelector>,
    /// The subexpressions that may be pushed down to the source (*parts*), keyed by the address of their `Expr`.
    parts: HashMap<usize, PushedExpr<'q>>,
    /// Selectors for which the query needs only some labels of the series.
    grouped: Vec<Grouped<'q>>,
    work_left: AtomicU64,
    samples_read: AtomicU64,
    series_read: AtomicU64,
    histograms_read: AtomicBool,
    warnings: Annotations,
    infos: Annotations,
}

impl<'q> Context<'q> {
    pub(super) fn new(
        dispatcher: Dispatcher,
        source: &'q dyn Source,
        options: &'q EvalOptions<'q>,
        expr: &'q Expr,
        (start_ms, end_ms, step_ms): (i64, i64, i64),
        repeats: Repeats,
    ) -> Context<'q> {
        let fixed_order = options.fixed_order || expr.calls(FunctionSpec::has_baseline);
        let mut parts = if source.evaluates_parts() {
            parts::by_expression(expr)
        } else {
            HashMap::new()
        };
        if !source.keeps_targets_together() {
            parts.retain(|_, part| !part.has_join);
        }
        if fixed_order {
            parts.retain(|_, part| {
                part.aggregate()
                    .is_none_or(|sum| sum.op.spec().input == GroupInput::AnyOrder)
            });
        }
        let repeated = match repeats {
            Repeats::Cache => RepeatCache::of(expr, &parts),
            Repeats::Evaluate => RepeatCache::default(),
        };
        let mut grouped = plan::grouped(expr);
        grouped.retain(|grouped| !repeated.has_vector(grouped.operand));
        Context {
            dispatcher,
            source,
            options,
            query: expr,
            start_ms,
            end_ms,
            step_ms,
            fixed_order,
            is_partial: false,
            memory: Arc::new(Memory::new(
                options.max_memory_bytes,
                options.max_samples,
                source.reservation(),
            )),
            repeated,
            totals_only: plan::of_totals_only(expr),
            parts,
            grouped,
            work_left: AtomicU64::new(WORK_BETWEEN_ABORT_CHECKS),
            samples_read: AtomicU64::new(0),
            series_read: AtomicU64::new(0),
            histograms_read: AtomicBool::new(false),
            warnings: Annotations::default(),
            infos: Annotations::default(),
        }
    }

    /// Returns a context that evaluates another expression within the limits of this context. Nothing is pushed down in
    /// the new context, because the source only knows the parts of the original query.
    pub(super) fn within<'a>(&'a self, expr: &'a Expr) -> Context<'a> {
        let times = (self.start_ms, self.end_ms, self.step_ms);
        Context {
            fixed_order: self.fixed_order,
            memory: Arc::clone(&self.memory),
            parts: HashMap::new(),
            ..Context::new(
                self.dispatcher,
                self.source,
                self.options,
                expr,
                times,
                Repeats::Evaluate,
            )
        }
    }

    /// Begins the evaluation of an instant vector expression at every step of `grid`.
    // Evaluation recurses through this call, so it must not take a stack frame of its own.
    #[inline(always)]
    pub(super) fn vector(&'q self, expr: &'q Expr, grid: Grid) -> Result<Vector<'q>, EvalError> {
        (self.dispatcher)(self, expr, grid)
    }

    /// Whether only count and sum of the selector's histograms are used.
    pub(super) fn uses_totals_only(&self, selector: &VectorSelector) -> bool {
        self.totals_only
            .iter()
            .any(|other| std::ptr::eq(*other, selector))
    }

    /// Returns the names of the labels that the query uses, if it needs only some labels of the selector's series.
    /// Returns `None` if all labels, or the order of the series, matter.
    pub(super) fn labels_used(&self, selector: &VectorSelector) -> Option<&'q [String]> {
        let found = self
            .grouped
            .iter()
            .find(|grouped| std::ptr::eq(grouped.selector, selector));
        found.map(|grouped| grouped.by)
    }

    /// Returns the part for `expr`, if the expression may be pushed down to the source.
    pub(super) fn part(&self, expr: &Expr) -> Option<PushedExpr<'q>> {
        self.parts.get(&address(expr.without_parens())).copied()
    }

    /// Counts work, in samples read, and periodically checks for cancellation.
    #[inline]
    pub(super) fn work(&self, samples: usize) -> Result<(), EvalError> {
        let samples = samples as u64 + 1;
        // Threads may overwrite each other's counts, which only delays the next check.
        match self.work_left.load(Relaxed).checked_sub(samples) {
            Some(left) => {
                self.work_left.store(left, Relaxed);
                Ok(())
            }
            None => self.check_abort(),
        }
    }

    /// Fails if the query was cancelled or has timed out.
    pub(super) fn check_abort(&self) -> Result<(), EvalError> {
        self.work_left.store(WORK_BETWEEN_ABORT_CHECKS, Relaxed);
        (self.options.abort)().map_or(Ok(()), |abort| Err(EvalError::Aborted(abort)))
    }

    pub(super) fn count_read(&self, series: usize, samples: usize) {
        self.series_read.fetch_add(series as u64, Relaxed);
        self.samples_read.fetch_add(samples as u64, Relaxed);
    }

    /// Notes that native histograms were among the samples.
    pub(super) fn note_histograms(&self) {
        self.histograms_read.store(true, Relaxed);
    }

    pub(super) fn stats(&self) -> EvalStats {
        EvalStats {
            samples_read: self.samples_read.load(Relaxed),
            series_read: self.series_read.load(Relaxed),
            peak_memory_bytes: self.memory.peak_bytes(),
            peak_samples: self.memory.peak_samples(),
            read_histograms: self.histograms_read.load(Relaxed),
        }
    }

    pub(super) fn warn(&self, message: String, span: Span) {
        self.warnings.insert("PromQL warning: ", &message, span);
    }

    /// Adds a warning that counts its `occurrences`.
    pub(super) fn warn_counted(&self, message: &str, occurrences: u32, span: Span) {
        let annotation = Annotation::new(format!("PromQL warning: {message}"), Some(span));
        self.warnings.adopt([annotation.counted(occurrences)]);
    }

    pub(super) fn info(&self, message: String, span: Span) {
        self.infos.insert("PromQL info: ", &message, span);
    }

    /// Adds the annotations of another evaluation.
    pub(super) fn adopt_annotations(&self, warnings: Vec<Annotation>, infos: Vec<Annotation>) {
        self.warnings.adopt(warnings);
        self.infos.adopt(infos);
    }

    /// The warnings and the infos.
    pub(super) fn take_annotations(&self) -> (Vec<Annotation>, Vec<Annotation>) {
        (self.warnings.take(), self.infos.take())
    }

    /// Resolves a range or a step to milliseconds. Fails unless the result is positive.
    pub(super) fn positive_ms(&self, duration: &DurationValue) -> Result<i64, EvalError> {
        duration
            .resolve_positive_ms(self.durations())
            .map_err(|error| EvalError::Execution(error.to_string()))
    }

    /// The times that a selector or a subquery with these `@` and `offset` modifiers reads.
    pub(super) fn times(&self, at: Option<At>, offset: Option<&DurationValue>) -> Result<Times, EvalError> {
        let at_ms = at.map(|at| match at {
            At::Timestamp(time_ms) => time_ms,
            At::Start => self.start_ms,
            At::End => self.end_ms,
        });
        Ok(Times::new(at_ms, self.offset_ms(offset)?))
    }

    /// Resolves an offset to milliseconds. Returns 0 if there is no offset.
    pub(super) fn offset_ms(&self, duration: Option<&DurationValue>) -> Result<i64, EvalError> {
        duration.map_or(Ok(0), |duration| {
            duration
                .resolve_ms(self.durations())
                .map_err(|error| EvalError::Execution(error.to_string()))
        })
    }

    /// Drops the metric's name, type and unit. With delayed name removal the labels stay unchanged, and the series'
    /// columns record the removal instead.
    pub(super) fn drop_metadata(&self, labels: &Labels) -> Labels {
        if self.options.delayed_name_removal {
            labels.clone()
        } else {
            drop_metadata(labels)
        }
    }

    fn durations(&self) -> DurationContext {
        DurationContext {
            step_ms: self.step_ms,
            range_ms: self.end_ms.saturating_sub(self.start_ms),
        }
    }
}

/// Distinct annotations.
#[derive(Default)]
struct Annotations(Mutex<AnnotationSet>);

#[derive(Default)]
struct AnnotationSet {
    each: BTreeSet<Annotation>,
    /// The annotations that are reported once with a count of their occurrences, keyed by message.
    counted: BTreeMap<String, Annotation>,
}

impl Annotations {
    fn insert(&self, prefix: &str, message: &str, span: Span) {
        self.adopt([Annotation::new(format!("{prefix}{message}"), Some(span))]);
    }

    fn adopt(&self, more: impl IntoIterator<Item = Annotation>) {
        let mut set = self.lock();
        for annotation in more {
            if annotation.occurrences() == 0 {
                set.each.insert(annotation);
            } else if let Some(same) = set.counted.get_mut(annotation.message()) {
                same.merge(&annotation);
            } else {
                set.counted.insert(annotation.message().to_owned(), annotation);
            }
            // If there are too many annotations, drop the one that sorts last, so that the result doesn't depend on the
            // order in which threads add annotations.
            if set.each.len() > MAX_ANNOTATIONS {
                set.each.pop_last();
            }
            if set.counted.len() > MAX_ANNOTATIONS {
                set.counted.pop_last();
            }
        }
    }

    /// Removes and returns all annotations, sorted by message.
    fn take(&self) -> Vec<Annotation> {
        let AnnotationSet { mut each, counted } = std::mem::take(&mut *self.lock());
        each.extend(counted.into_values());
        each.into_iter().collect()
    }

    fn lock(&self) -> MutexGuard<'_, AnnotationSet> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
