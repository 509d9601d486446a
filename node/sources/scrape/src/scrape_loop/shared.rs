//! What all targets of a scraper share.

use std::sync::Arc;

use hashbrown::HashMap;
use parking_lot::Mutex;
use quorate_scrape_discovery::ScrapeOptions;
use quorate_series::Labels;
use tokio::sync::Semaphore;

use crate::backend::{Backend, TargetKey};
use crate::metrics::ScrapeMetrics;
use crate::target::Target;
use crate::write_aligner::WriteAligner;

/// The maximum number of concurrent reads. These reads and those of aggregation share the node's queue for internal
/// queries.
const MAX_READS: usize = 8;

pub(crate) struct Shared {
    pub backend: Arc<dyn Backend>,
    pub options: ScrapeOptions,
    pub metrics: ScrapeMetrics,
    pub(super) connections: Arc<Semaphore>,
    pub(super) reads: Semaphore,
    /// The permits for parsing. There is one per core, because more permits would only keep more bodies in memory.
    pub(super) parsers: Semaphore,
    pub aligner: WriteAligner,
    pub(super) same_labels: Mutex<SameLabels>,
}

/// The targets on this node, grouped by their tenant and labels.
type SameLabels = HashMap<(Arc<str>, Labels), Vec<Arc<Target>>>;

impl Shared {
    pub(crate) fn new(backend: Arc<dyn Backend>, options: ScrapeOptions) -> Shared {
        Shared {
            connections: Arc::new(Semaphore::new(options.max_connections)),
            backend,
            options,
            metrics: ScrapeMetrics::default(),
            reads: Semaphore::new(MAX_READS),
            parsers: Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)),
            aligner: WriteAligner::new(),
            same_labels: Mutex::default(),
        }
    }

    pub(super) async fn term_other_than(&self, key: &TargetKey, known: Option<u64>) -> Option<u64> {
        let mut changes = self.backend.changes();
        loop {
            let term = self.backend.term(key);
            if term != known {
                return term;
            }
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}
