//! A pool of the batches that requests are decoded into.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ingest::Batch;

/// The maximum number of batches that are kept for reuse. A batch is kept only if it holds at most `KEPT_BYTES` of
/// memory.
const KEPT: usize = 16;
const KEPT_BYTES: usize = 8 << 20;

/// A pool that lends batches. Clones share the pool.
#[derive(Debug, Clone, Default)]
pub struct BatchPool(Arc<Mutex<Vec<Batch>>>);

impl BatchPool {
    /// Returns an empty batch. It reuses the memory of an earlier request's batch, if the pool has one.
    pub fn lend(&self) -> LentBatch {
        let batch = self.0.lock().pop().unwrap_or_default();
        LentBatch {
            batch,
            pool: self.clone(),
        }
    }
}

/// A batch from a [`BatchPool`], which returns to the pool when it is dropped.
#[derive(Debug)]
pub struct LentBatch {
    batch: Batch,
    pool: BatchPool,
}

impl Deref for LentBatch {
    type Target = Batch;

    fn deref(&self) -> &Batch {
        &self.batch
    }
}

impl DerefMut for LentBatch {
    fn deref_mut(&mut self) -> &mut Batch {
        &mut self.batch
    }
}

impl Drop for LentBatch {
    fn drop(&mut self) {
        let mut batch = std::mem::take(&mut self.batch);
        batch.clear();
        let mut kept = self.pool.0.lock();
        if kept.len() < KEPT && batch.retained_bytes() <= KEPT_BYTES {
            kept.push(batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_ingest::DecodeLimits;

    use super::*;

    #[test]
    fn a_batch_comes_back_empty_with_its_memory() {
        let pool = BatchPool::default();
        let mut batch = pool.lend();
        let labels = [("__name__", "up")];
        batch
            .push_series(labels, [(1, 1.0)], &DecodeLimits::DEFAULT)
            .unwrap();
        let held = batch.retained_bytes();
        assert!(held > 0);
        drop(batch);
        let again = pool.lend();
        assert_eq!(
            (again.len(), again.samples(), again.retained_bytes()),
            (0, 0, held)
        );
        assert_eq!(pool.lend().retained_bytes(), 0, "the other one is still in use");
    }

    #[test]
    fn what_is_kept_is_bounded() {
        let pool = BatchPool::default();
        let lent: Vec<LentBatch> = (0..KEPT + 1).map(|_| pool.lend()).collect();
        drop(lent);
        assert_eq!(pool.0.lock().len(), KEPT);
        pool.0.lock().clear();
        let mut huge = pool.lend();
        let value = "x".repeat(KEPT_BYTES + 1);
        huge.push_series([("a", value.as_str())], [], &DecodeLimits::DEFAULT)
            .unwrap();
        drop(huge);
        assert_eq!(pool.0.lock().len(), 0);
    }
}
