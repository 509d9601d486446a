//! A vector under evaluation: its series' labels are known first, their columns come one at a time.

use quorate_series::Labels;

use super::column::{Cell, Column};
use super::memory::{Charge, Memory, labels_bytes};
use super::packed::Packed;
use crate::value::EvalError;

/// Gives a vector's columns in the order of its labels, each once.
pub(super) trait Columns<'q> {
    /// Replaces the samples in `out` with those of the next series. The caller has already reset `loses_metadata` in
    /// `out`.
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError>;
}

impl<'q, C: Columns<'q> + ?Sized> Columns<'q> for Box<C> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        (**self).next(out)
    }
}

/// An instant vector over the steps of a grid.
pub(super) struct Vector<'q> {
    /// The labels of the series, which are distinct. Some series may turn out to have no sample.
    pub(super) labels: Vec<Labels>,
    columns: Box<dyn Columns<'q> + 'q>,
    charge: Charge<'q>,
}

impl<'q> Vector<'q> {
    pub(super) fn new(
        memory: &'q Memory,
        labels: Vec<Labels>,
        columns: impl Columns<'q> + 'q,
    ) -> Result<Vector<'q>, EvalError> {
        let charge = memory.charge(labels_bytes(&labels), 0)?;
        Ok(Vector {
            labels,
            columns: Box::new(columns),
            charge,
        })
    }

    /// A vector without series.
    pub(super) fn empty(memory: &'q Memory) -> Vector<'q> {
        Vector {
            labels: Vec::new(),
            columns: Box::new(NoColumns),
            charge: memory.nothing(),
        }
    }

    /// Writes the samples of the next series to `out`. It may be called at most once for each of `labels`.
    pub(super) fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.set_loses_metadata(false);
        self.columns.next(out)
    }

    /// Returns the vector with its series sorted by labels. Unless they are sorted already, this holds all series in
    /// memory.
    #[inline(never)]
    pub(super) fn sorted(mut self, memory: &'q Memory, steps: usize) -> Result<Vector<'q>, EvalError> {
        if self.labels.is_sorted() {
            return Ok(self);
        }
        let mut all = Vec::new();
        let mut column = Column::new(memory, steps)?;
        for labels in std::mem::take(&mut self.labels) {
            self.next(&mut column)?;
            all.push((labels, Packed::of(memory, &column)?));
        }
        all.sort_by(|a, b| a.0.cmp(&b.0));
        let (labels, columns) = all.into_iter().unzip();
        Vector::new(memory, labels, Ready::new(columns))
    }

    /// Splits the vector into its labels and its columns.
    pub(super) fn split(self) -> (Vec<Labels>, Unlabelled<'q>) {
        (
            self.labels,
            Unlabelled {
                columns: self.columns,
                _charge: self.charge,
            },
        )
    }
}

/// The columns of a vector whose labels were taken.
pub(super) struct Unlabelled<'q> {
    columns: Box<dyn Columns<'q> + 'q>,
    _charge: Charge<'q>,
}

impl<'q> Columns<'q> for Unlabelled<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.set_loses_metadata(false);
        self.columns.next(out)
    }
}

struct NoColumns;

impl<'q> Columns<'q> for NoColumns {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        Ok(())
    }
}

/// Series that are already computed, in order.
pub(super) struct Ready<'q>(std::vec::IntoIter<Packed<'q>>);

impl<'q> Ready<'q> {
    pub(super) fn new(columns: Vec<Packed<'q>>) -> Ready<'q> {
        Ready(columns.into_iter())
    }
}

impl<'q> Columns<'q> for Ready<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        match self.0.next() {
            Some(series) => series.unpack(out)?,
            None => out.clear(),
        }
        Ok(())
    }
}

/// Applies a function to each column of a vector.
pub(super) struct Mapped<'q, F> {
    child: Unlabelled<'q>,
    f: F,
}

impl<'q, F: FnMut(&mut Column<'q>) -> Result<(), EvalError>> Mapped<'q, F> {
    pub(super) fn new(child: Unlabelled<'q>, f: F) -> Mapped<'q, F> {
        Mapped { child, f }
    }
}

impl<'q, F: FnMut(&mut Column<'q>) -> Result<(), EvalError>> Columns<'q> for Mapped<'q, F> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.child.next(out)?;
        (self.f)(out)
    }
}

/// A vector evaluated at one step, repeated at all steps.
pub(super) struct Broadcast<'q> {
    child: Unlabelled<'q>,
    single: Column<'q>,
}

impl<'q> Broadcast<'q> {
    pub(super) fn over(memory: &'q Memory, single_step: Vector<'q>) -> Result<Vector<'q>, EvalError> {
        let (labels, child) = single_step.split();
        Vector::new(
            memory,
            labels,
            Broadcast {
                child,
                single: Column::new(memory, 1)?,
            },
        )
    }
}

impl<'q> Columns<'q> for Broadcast<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.child.next(&mut self.single)?;
        out.clear();
        match self.single.cell(0) {
            Some(Cell::Number(value)) => (0..out.len()).for_each(|step| out.set(step, value)),
            Some(cell) => (0..out.len()).try_for_each(|step| out.set_cell(step, cell.clone()))?,
            None => {}
        }
        out.set_loses_metadata(self.single.loses_metadata());
        Ok(())
    }
}

/// Returns Prometheus's error for two samples with the same label set.
pub(super) fn duplicate_labels() -> EvalError {
    EvalError::Execution("vector cannot contain metrics with the same labelset".to_owned())
}
