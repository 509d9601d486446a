//! Reads and caches the log lines that the annotations of firing alerts show.
//!
//! The most recent lines of an alert would differ at each evaluation, and each change of an annotation has to be
//! replicated. So the lines are refreshed only every `REFRESH_MS`.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_alerting::rules::{AlertLine, LinesBySeries, MAX_ALERT_LINES};
use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_line::{Direction, Entry};
use quorate_logql::{LineSource, MetricQuery};
use quorate_proto::ErrorCode;
use quorate_records_api::{LineApi, LineSearch};
use quorate_series::Labels;
use quorate_sorting::Order as _;
use tokio::time::{Instant, timeout_at};

/// The longest time that the alerts of a group wait for their log lines.
pub(crate) const LINES_WITHIN: Duration = Duration::from_secs(3);
/// The maximum number of alerts of one rule that get log lines.
pub(crate) const MAX_ALERTS: usize = 100;
/// The maximum number of alerts of one rule whose lines are read in one evaluation.
pub(crate) const MAX_READS: usize = 20;
/// How many alerts have their lines read concurrently.
const AT_ONCE: usize = 4;
/// Lines are read for at most this many of the log queries in one expression.
const MAX_SOURCES: usize = 4;
/// The time after which the lines of an alert are read again. It equals the default `group_interval`.
pub(crate) const REFRESH_MS: i64 = 5 * 60_000;
/// After this time a read that has failed is tried again.
const RETRY_MS: i64 = 60_000;

/// The cached log lines of a rule's firing alerts. The cache isn't replicated, so a new leader reads the lines again.
#[derive(Default)]
pub(crate) struct RecentLines {
    pub(crate) by_series: LinesBySeries,
    /// When the lines of each series are due to be read next. These times are compared with the evaluation time of the
    /// rule's queries, not with the wall clock.
    due_ms: HashMap<Labels, i64>,
}

impl RecentLines {
    /// Drops the series that no longer fire. Returns up to `MAX_READS` series whose lines should be read now, beginning
    /// with those that were never read.
    fn take_due(&mut self, firing: &[&Labels], time_ms: i64) -> Vec<Labels> {
        let still: HashSet<&Labels> = firing.iter().copied().collect();
        self.due_ms.retain(|series, _| still.contains(series));
        self.by_series.retain(|series, _| still.contains(series));
        let new = firing
            .iter()
            .copied()
            .filter(|series| !self.due_ms.contains_key(*series));
        let new = new.take(MAX_ALERTS.saturating_sub(self.due_ms.len()));
        let mut old: Vec<_> = self
            .due_ms
            .iter()
            .filter(|(_, due_ms)| **due_ms <= time_ms)
            .collect();
        old.order_by_key(|(_, due_ms)| **due_ms);
        let all = new.chain(old.into_iter().map(|(series, _)| series));
        all.take(MAX_READS).cloned().collect()
    }

    /// Stores the result of a read, where `None` means that it failed. After a failure, the old lines are kept. A
    /// successful read replaces them even if it found nothing, because the old lines may have been deleted since.
    fn put(&mut self, series: &Labels, read: Option<Vec<AlertLine>>, time_ms: i64) {
        let after_ms = if read.is_some() { REFRESH_MS } else { RETRY_MS };
        self.due_ms.insert(series.clone(), time_ms + after_ms);
        if let Some(lines) = read {
            self.by_series.insert(series.clone(), lines.into());
        }
    }
}

/// Reads lines for one evaluation of a group.
pub(crate) struct LineReader<'a> {
    pub(crate) lines: &'a dyn LineApi,
    pub(crate) tenant: &'a Arc<str>,
    /// The time of the group's queries.
    pub(crate) time_ms: i64,
    pub(crate) deadline: Instant,
}

impl LineReader<'_> {
    /// Reads the lines that are due. Reads that haven't begun by the deadline are left for the next evaluation. If any
    /// read fails, returns the last error.
    pub(crate) async fn refresh(
        &self,
        query: &MetricQuery,
        recent: &Mutex<RecentLines>,
        firing: &[&Labels],
    ) -> Result<(), ApiError> {
        let due = recent.lock().take_due(firing, self.time_ms);
        let mut outcome = Ok(());
        for chunk in due.chunks(AT_ONCE) {
            if Instant::now() >= self.deadline {
                break;
            }
            let reads: Vec<_> = chunk.iter().map(|series| self.newest(query, series)).collect();
            let reads = join_all(reads).await;
            for (series, read) in chunk.iter().zip(reads) {
                let read = read.map_err(|error| outcome = Err(error));
                recent.lock().put(series, read.ok(), self.time_ms);
            }
        }
        outcome
    }

    async fn newest(&self, query: &MetricQuery, series: &Labels) -> Result<Vec<AlertLine>, ApiError> {
        let caller = Caller {
            tenant: self.tenant.clone(),
            deadline: self.deadline.into_std(),
        };
        let late = |_| ApiError::new(ErrorCode::Timeout, format!("it took more than {LINES_WITHIN:?}"));
        let mut entries: Vec<Entry> = Vec::new();
        for LineSource { query, window } in query.sources(series, self.time_ms).into_iter().take(MAX_SOURCES)
        {
            let search = LineSearch {
                query,
                window,
                direction: Direction::Backward,
                limit: MAX_ALERT_LINES,
                cursor: None,
            };
            let page = timeout_at(
                self.deadline,
                self.lines.search(&caller, search, ReadOptions::default()),
            );
            let mut found = page.await.map_err(late)??.entries;
            // Two log queries may find the same line, so drop duplicates.
            found.retain(|entry| !entries.contains(entry));
            entries.extend(found);
        }
        entries.order_by_key(|entry| Reverse(entry.time_ns));
        let lines = entries.iter().take(MAX_ALERT_LINES).map(|entry| {
            let labels = [&entry.labels, &entry.metadata, &entry.parsed]
                .into_iter()
                .flatten();
            AlertLine::new(
                entry.time_ns,
                &entry.text,
                labels.map(|(name, value)| (&**name, &**value)),
            )
        });
        Ok(lines.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_outlast_a_failed_read_but_not_their_deletion() {
        let mut recent = RecentLines::default();
        let series = Labels::empty();
        recent.put(
            &series,
            Some(vec![AlertLine::new(1, "secret", [("a", "b")].into_iter())]),
            0,
        );
        recent.put(&series, None, 1);
        assert_eq!(recent.by_series[&series].len(), 1);
        recent.put(&series, Some(Vec::new()), 2);
        assert_eq!(recent.by_series[&series].len(), 0);
    }
}
