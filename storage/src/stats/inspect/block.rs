//! Checking the rows of one block against each other and against the meta row.

use super::report::Problems;
use crate::codec::histograms::HistogramsDecoder;
use crate::codec::values::ValuesDecoder;
use crate::disk::block::Block;
use crate::disk::flushed::{chunk_range, row_group_range};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::scan;
use crate::disk::row_group::{BUCKET_MS, ROW_COLUMNS, RowGroup, TimesRow};
use crate::disk::rows::{
    Db, KIND_TIMES, ReplicaKey, RowGroupKey, RowGroupKind, parse_row_group_key, trailing_u64,
};
use crate::error::StorageError;
use crate::index::metrics::Metrics;

/// What is known about the shard besides the block's rows.
pub(super) struct Known<'a> {
    pub(super) db: &'a Db,
    pub(super) key: ReplicaKey,
    pub(super) meta: &'a ShardMeta,
    /// Metric numbers of the registered series.
    pub(super) metrics: &'a Metrics,
}

/// What a pass over the rows counts.
struct Pass<'a> {
    known: &'a Known<'a>,
    block: &'a Block,
    times: Vec<TimesRow>,
    decoder: ValuesDecoder,
    histograms: HistogramsDecoder,
    found: Block,
    /// The sort key and the latest sample of the previous column.
    last: Option<(RowGroupKey, i64)>,
}

/// Checks all rows of a block.
pub(super) fn check(
    known: &Known<'_>,
    block: &Block,
    problems: &mut Problems<'_>,
) -> Result<(), StorageError> {
    let mut pass = Pass {
        known,
        block,
        times: Vec::new(),
        decoder: ValuesDecoder::new(),
        histograms: HistogramsDecoder::default(),
        found: Block::empty(block.number, block.level),
        last: None,
    };
    pass.read_times(problems)?;
    for kind in RowGroupKind::ALL {
        pass.last = None;
        pass.read_row_groups(kind, problems)?;
    }
    let Pass { found, .. } = pass;
    if found != *block {
        problems.add(format!(
            "block {}: the meta row says {block:?}, its rows say {found:?}",
            block.number
        ));
    }
    let bucket = |ms: i64| ms.div_euclid(BUCKET_MS);
    if bucket(block.min_ms) != bucket(block.max_ms) {
        problems.add(format!("block {}: it lies in two buckets", block.number));
    }
    Ok(())
}

impl Pass<'_> {
    fn read_times(&mut self, problems: &mut Problems<'_>) -> Result<(), StorageError> {
        let known = self.known;
        let number = self.block.number;
        let mut range = chunk_range(known.key, number);
        range.from.push(KIND_TIMES);
        scan(known.db, known.key.shard, &range, |key, value| {
            let row = trailing_u64(key).unwrap_or(u64::MAX);
            let what = format!("block {number}, row {row} of timestamps");
            if row != self.found.time_rows {
                problems.add(format!("{what}: a row before it is missing"));
            }
            match TimesRow::parse(value.to_vec()) {
                Ok(parsed) => {
                    for index in 0..parsed.len() {
                        if let Err(detail) = parsed.column(index) {
                            problems.add(format!("{what}, column {index}: {detail}"));
                        }
                    }
                    self.times.push(parsed);
                }
                Err(detail) => problems.add(format!("{what}: {detail}")),
            }
            self.found.time_rows += 1;
            self.found.bytes += value.len() as u64;
            Ok(())
        })
    }

    fn read_row_groups(
        &mut self,
        kind: RowGroupKind,
        problems: &mut Problems<'_>,
    ) -> Result<(), StorageError> {
        let known = self.known;
        let number = self.block.number;
        let range = row_group_range(known.key, number, kind);
        scan(known.db, known.key.shard, &range, |key, value| {
            match kind {
                RowGroupKind::Values => self.found.row_groups += 1,
                RowGroupKind::Histograms => self.found.histogram_row_groups += 1,
            }
            let Some(key) = parse_row_group_key(key) else {
                problems.add(format!("block {number}: a row group's key is malformed"));
                return Ok(());
            };
            match RowGroup::parse(value.to_vec()) {
                Ok(row_group) => self.row_group(key, &row_group, kind, problems),
                Err(detail) => problems.add(format!(
                    "block {number}, the row group that begins with series {}: {detail}",
                    key.series
                )),
            }
            Ok(())
        })
    }

    fn row_group(
        &mut self,
        key: RowGroupKey,
        row_group: &RowGroup,
        kind: RowGroupKind,
        problems: &mut Problems<'_>,
    ) {
        for (at, column) in row_group.columns().iter().enumerate() {
            let what = format!("block {}, series {}", self.block.number, column.series);
            let data = row_group.data(column);
            let row = self.times.get((column.times / ROW_COLUMNS) as usize);
            let times = match row.map_or(Err("its row is missing"), |row| row.column(column.times)) {
                Ok(times) => times,
                Err(detail) => {
                    problems.add(format!("{what}: its timestamps: {detail}"));
                    continue;
                }
            };
            let decoded = match kind {
                RowGroupKind::Values => self.decoder.decode(data, times.len(), &mut Vec::new()),
                RowGroupKind::Histograms => {
                    self.found.histograms += times.len() as u64;
                    self.histograms.decode(data, times.len(), &mut Vec::new())
                }
            };
            if let Err(error) = decoded {
                problems.add(format!("{what}: {error}"));
            }
            self.found.columns += 1;
            self.found.samples += times.len() as u64;
            self.found.bytes += data.len() as u64;
            let (Some(first_ms), Some(last_ms)) = (times.first(), times.last()) else {
                continue;
            };
            self.found.min_ms = self.found.min_ms.min(*first_ms);
            self.found.max_ms = self.found.max_ms.max(*last_ms);
            let Some(metric) = self.known.metrics.get(column.series) else {
                let meta = self.known.meta;
                // A column of an unknown series is a problem only if the series can't have been retired. From format
                // level 6 on, any series may have been retired: a deletion retires series too, and the watermark may
                // have gone back since.
                let may_be_retired = meta.clock.limits().active_series
                    || *last_ms < meta.retentions.latest_watermark_ms(&meta.clock);
                if column.series >= meta.next_id || !may_be_retired {
                    problems.add(format!("{what}: no such series is registered"));
                }
                // Without a registered series, the column's sort key is unknown, so skip the checks of its order.
                continue;
            };
            let own = RowGroupKey {
                metric,
                series: column.series,
                first_ms: *first_ms,
            };
            if at == 0 && own != key {
                problems.add(format!("{what}: it begins a row group whose key says {key:?}"));
            }
            if self.last.is_some_and(|(last, last_ms)| {
                own <= last || (own.series == last.series && *first_ms <= last_ms)
            }) {
                problems.add(format!("{what}: it is out of order"));
            }
            self.last = Some((own, *last_ms));
        }
    }
}
