//! One Raft group's partial result of a range aggregation, in a form that can be merged in any order.

use serde::{Deserialize, Serialize};

use crate::syntax::tree::RangeOp;

/// One Raft group's partial result of a range aggregation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Partial {
    /// The canonical bytes of the labels of each series.
    pub(super) series: Vec<Vec<u8>>,
    pub(super) cells: Vec<Cell>,
    /// The individual values, which are kept instead of cells if the function needs every value.
    pub(super) samples: Vec<Sample>,
}

impl Partial {
    /// Estimates the memory that the result takes, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let labels = self
            .series
            .iter()
            .map(|labels| size_of::<Vec<u8>>() + labels.len());
        labels.sum::<usize>() + size_of_val(&*self.cells) + size_of_val(&*self.samples)
    }
}

/// The values of one series in one slice of time.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Cell {
    pub(super) series: u32,
    pub(super) slice: u64,
    pub(super) summary: Summary,
}

/// The value of one line.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Sample {
    pub(super) series: u32,
    pub(super) position: u64,
    pub(super) value: f64,
}

/// A summary of one or more values, with only what the function needs.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) count: u64,
    /// The sum of the values. For a variance this is their mean, and for a function that selects one value it is that
    /// value.
    pub(super) value: f64,
    /// For a variance, the sum of the squared distances of the values from their mean.
    pub(super) squares: f64,
    /// For the functions that select the first or the last value, that value's position in time.
    position: u64,
}

impl Summary {
    #[inline]
    pub(super) fn of(position: u64, value: f64) -> Summary {
        Summary {
            count: 1,
            value,
            squares: 0.0,
            position,
        }
    }

    /// Whether this value comes before `other`. Values with the same time are ordered numerically, so that the result
    /// doesn't depend on where lines are stored.
    fn is_before(&self, other: &Summary) -> bool {
        self.position
            .cmp(&other.position)
            .then(self.value.total_cmp(&other.value))
            .is_lt()
    }

    #[inline(always)]
    pub(super) fn add(&mut self, other: Summary, op: RangeOp) {
        let count = self.count.saturating_add(other.count);
        match op {
            RangeOp::Min => self.value = self.value.min(other.value),
            RangeOp::Max => self.value = self.value.max(other.value),
            RangeOp::First if other.is_before(self) => *self = other,
            RangeOp::Last if self.is_before(&other) => *self = other,
            RangeOp::First | RangeOp::Last => {}
            RangeOp::Stdvar | RangeOp::Stddev => {
                // The formula of Chan, Golub and LeVeque.
                let distance = other.value - self.value;
                let shift = distance * other.count as f64 / count as f64;
                self.squares += other.squares + distance * shift * self.count as f64;
                self.value += shift;
            }
            _ => self.value += other.value,
        }
        self.count = count;
    }
}
