//! What a group knows of a range aggregation, in a form that can be merged in any order.

use serde::{Deserialize, Serialize};

use crate::syntax::tree::RangeOp;

/// What one group knows of a range aggregation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Partial {
    /// The canonical bytes of the labels of each series.
    pub(super) series: Vec<Vec<u8>>,
    pub(super) cells: Vec<Cell>,
    /// They replace the cells for the functions that need every value.
    pub(super) samples: Vec<Sample>,
}

impl Partial {
    /// About how much memory it takes.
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

/// One value or more, as far as a function needs them.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) count: u64,
    /// Their sum, or their mean for a variance, or the one that the function selects.
    pub(super) value: f64,
    /// For a variance, the sum of their squared distances from the mean.
    pub(super) squares: f64,
    /// For the first and the last value, its position in time.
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

    /// Values of one time are ordered by size, so that the result doesn't depend on where lines are stored.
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
