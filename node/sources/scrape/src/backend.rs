//! The backend of a scraper: a node of the cluster, or an agent's buffer.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_series::Labels;
use tokio::sync::watch;

use crate::values::Samples;

/// The key that decides which scraper owns a target.
#[derive(Debug, Clone)]
pub struct TargetKey {
    /// The tenant that gets the target's samples.
    pub tenant: Arc<str>,
    /// The labels of the target's series `scrape_duration_seconds`. A scraper claims a scrape cycle by being the first
    /// to store a sample of this series at the cycle's time.
    pub claim: Labels,
}

/// Why samples were refused permanently.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// Whether another value was already stored at the same timestamp.
    pub is_conflict: bool,
    /// The message for users.
    pub why: String,
}

/// The last sample of a series within a time range.
#[derive(Debug, Clone)]
pub struct Stored {
    /// The series.
    pub labels: Labels,
    /// Milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The value, which may be a stale marker.
    pub value: f64,
}

/// Why a [`Backend`] failed, with the backend's own error.
#[derive(Debug, thiserror::Error)]
pub enum BackendError {
    /// The backend has no memory for more samples.
    #[error("{0}")]
    Overloaded(Cause),
    /// Samples weren't stored, or it is unknown whether they were.
    #[error("{0}")]
    Store(Cause),
    /// Stored samples couldn't be read.
    #[error("{0}")]
    Read(Cause),
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Says which targets to scrape, and stores their samples. All its errors are temporary: the scraper retries.
pub trait Backend: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64;

    /// Returns the term in which this scraper owns a target, or `None` if it doesn't own the target. Between two terms,
    /// other scrapers may have owned the target. Two scrapers may consider themselves the owner at the same time.
    fn term(&self, key: &TargetKey) -> Option<u64>;

    /// Returns a channel that signals when any [`Backend::term`] may have changed.
    fn changes(&self) -> watch::Receiver<()>;

    /// Whether series with the same `job` and `instance` in one request are stored atomically.
    fn stores_targets_whole(&self) -> bool;

    /// Fails while there is no memory for another scrape.
    fn admit(&self) -> Result<(), BackendError>;

    /// Stores an uncompressed remote write 1.0 request. The first value at a timestamp wins.
    fn store<'a>(
        &'a self,
        key: &'a TargetKey,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, BackendError>>;

    /// Whether writes of [`Backend::store_in_term`] may be delayed, so that several writes are replicated together.
    fn aligns_writes(&self) -> bool {
        false
    }

    /// Like [`Backend::store`], but fails unless this scraper still owns the target in `term` when the samples are
    /// stored. If the target's `interval` is given, the write waits to be replicated together with other writes.
    /// Nothing happens until the future is polled. Returns `None` if the backend doesn't support such writes.
    fn store_in_term<'a>(
        &'a self,
        _key: &'a TargetKey,
        _samples: &'a Samples,
        _term: u64,
        _interval: Option<Duration>,
    ) -> Option<BoxFuture<'a, Result<Option<Refusal>, BackendError>>> {
        None
    }

    /// Reads the series that have these labels and a sample in the range, both ends included. The read is linearizable.
    fn read<'a>(
        &'a self,
        key: &'a TargetKey,
        labels: &'a Labels,
        span_ms: (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>>;
}
