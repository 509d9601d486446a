//! The samples of a replica as a reader would see them after a restart, without the log.

use std::ops::ControlFlow;

use quorate_series::{Labels, Matcher, SampleColumns};

use super::{StoredReplica, labels_rows};
use crate::disk::index::{ALL_TIME, DiskIndex, Selection};
use crate::disk::recover::load_activity;
use crate::disk::row_group::{RowGroupReader, Source, Window, metric_number};
use crate::disk::rows::{Db, SeriesKey};
use crate::error::StorageError;
use crate::head::histogram_chunk::HistogramWindow;

/// The maximum size of the rows that are cached while all series are read.
const READER_BYTES_MAX: usize = 32 << 20;

/// A series and its flushed samples.
#[derive(Debug)]
pub struct DumpedSeries<'a> {
    /// The tenant.
    pub tenant: &'a str,
    /// The id of the series in the shard.
    pub id: u64,
    /// The labels of the series.
    pub labels: &'a Labels,
    /// The flushed samples that are neither deleted nor before the retention watermark, in order of time.
    pub samples: &'a SampleColumns,
}

/// Calls `visit` with every series that passes all matchers, until `visit` breaks. Ended series come first, and then
/// the others in order of ids.
pub fn dump(
    db: &Db,
    replica: &StoredReplica,
    matchers: &[Matcher],
    visit: &mut dyn FnMut(DumpedSeries<'_>) -> ControlFlow<()>,
) -> Result<(), StorageError> {
    let Some(meta) = &replica.meta else { return Ok(()) };
    let mut reader = RowGroupReader::new(replica.key(), READER_BYTES_MAX, false);
    let mut samples = SampleColumns::new();
    let mut dump_series = |series: u64, tenant: &str, labels: Labels, ended_ms: Option<(i64, i64)>| {
        let mask = meta.tombstones.over(series);
        let window = Window {
            start_ms: meta.retentions.visible_ms(tenant, &meta.clock),
            end_ms: i64::MAX,
            mask: &mask,
        };
        let metric = metric_number(tenant, &labels);
        samples.clear();
        let mut histograms = HistogramWindow::default();
        let (oldest_ms, newest_ms) = ended_ms.unwrap_or((i64::MIN, i64::MAX));
        for block in meta
            .blocks
            .iter()
            .filter(|g| g.max_ms >= oldest_ms && g.min_ms <= newest_ms)
        {
            let key = SeriesKey { metric, series };
            reader.read(Source::Local(db), block, key, window, &mut samples)?;
            reader.read_histograms(Source::Local(db), block, key, window, &mut histograms)?;
        }
        for (t, histogram) in histograms.samples {
            samples.push_histogram(t, histogram);
        }
        samples.put_in_order();
        Ok(visit(DumpedSeries {
            tenant,
            id: series,
            labels: &labels,
            samples: &samples,
        }))
    };
    let index = DiskIndex::new(db, replica.key(), Some(meta));
    let selection = Selection {
        matchers,
        ..Selection::within(ALL_TIME, &meta.ended.deleted)
    };
    for tenant in index.tenants() {
        for index_block in index.index_blocks(tenant, ALL_TIME) {
            let mut ended = Vec::new();
            index_block.each(selection, |mut found| {
                found.labels().map(|labels| ended.push((found.series, labels)))
            })?;
            for (series, labels) in ended {
                let life_ms = Some((series.oldest_ms, series.newest_ms));
                if dump_series(series.id.into(), tenant, labels, life_ms)?.is_break() {
                    return Ok(());
                }
            }
        }
    }
    let live = load_activity(db, replica.key(), meta)?.live();
    labels_rows(db, replica, &live, |series, tenant, labels| {
        let value_of = |name: &str| labels.get(name).unwrap_or_default();
        if !matchers.iter().all(|m| m.matches(value_of(m.name()))) {
            return Ok(ControlFlow::Continue(()));
        }
        dump_series(series, tenant, labels, None)
    })
}
