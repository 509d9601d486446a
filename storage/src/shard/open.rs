//! Opens a replica. Its meta row says which rows are valid, and all its other rows are deleted.

use std::sync::Arc;

use roaring::RoaringBitmap;

use crate::disk::flushed::{Flushed, RowRange, cf, label_range, state_range};
use crate::disk::lookups::LookupCache;
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::{delete_unlisted, load_activity, load_exemplars_and_metadata, scan};
use crate::disk::row_group::metric_number;
use crate::disk::rows::{self, CF_SHARD_META, Db, ReplicaKey};
use crate::disk::series_rows::{ROW_SERIES, decode_labels_row, decode_states};
use crate::disk::staged::Staged;
use crate::entry::Columns;
use crate::error::StorageError;
use crate::head::series::SeriesTable;
use crate::index::activity::Activity;
use crate::index::metrics::Metrics;
use crate::limits::clock::Clock;
use crate::limits::quota::Quotas;
use crate::limits::retention::Retentions;
use crate::shard::State;
use crate::shard::apply::PredecessorCache;
use crate::shard::changes::Changes;

/// Reads the meta row, deletes unlisted rows, and loads the state at the durable position.
pub(crate) fn open(db: &Db, key: ReplicaKey) -> Result<State, StorageError> {
    let mut state = open_durable(db, key)?;
    if let Some(staged) = Staged::load(db, key)? {
        state.next_block = state.next_block.max(staged.end());
    }
    Ok(state)
}

fn open_durable(db: &Db, key: ReplicaKey) -> Result<State, StorageError> {
    let meta_cf = cf(db, key.shard, CF_SHARD_META)?;
    let row = db
        .get_cf(&meta_cf, key.prefix())
        .map_err(StorageError::rocks(key.shard, "reading the meta row"))?;
    let Some(row) = row else {
        delete_unlisted(db, key, None)?;
        return Ok(empty_state());
    };
    let meta =
        ShardMeta::decode(&row).map_err(|detail| StorageError::corrupt(key.shard, "the meta row", detail))?;
    delete_unlisted(db, key, Some(&meta))?;
    load(db, key, meta)
}

fn empty_state() -> State {
    State {
        applied: None,
        membership: None,
        clock: Clock::START,
        table: SeriesTable::default(),
        activity: Activity::default(),
        changes: Changes::after(0),
        exemplars: Default::default(),
        metadata: Default::default(),
        counts: Default::default(),
        frozen: None,
        flushed: Arc::new(Flushed::nothing()),
        head_samples: 0,
        head_bytes: 0,
        next_block: 1,
        next_epoch: 1,
        columns: Columns::default(),
        lookups: LookupCache::default(),
        predecessors: PredecessorCache::default(),
        deleted: Arc::default(),
        tombstones: Arc::default(),
        archived: Arc::default(),
        vacant: RoaringBitmap::new(),
        quotas: Quotas::default(),
        retentions: Retentions::default(),
        tenant_watermarks_due_ms: i64::MIN,
        retired: RoaringBitmap::new(),
        retired_series: 0,
        with_histograms: RoaringBitmap::new(),
    }
}

/// Builds the state that a meta row describes, with an empty head.
pub(crate) fn load(db: &Db, key: ReplicaKey, meta: ShardMeta) -> Result<State, StorageError> {
    let mut activity = load_activity(db, key, &meta)?;
    if meta.clock.limits().active_series {
        activity.count_active_at(meta.clock.now_ms);
        activity.restore_since(meta.ended.since.clone());
    }
    let live = activity.live();
    if live.len() != meta.series {
        let detail = format!("{} series were expected, {} found", meta.series, live.len());
        return Err(StorageError::corrupt(key.shard, "the activity rows", &detail));
    }
    let loaded = load_labels(db, key, &meta, &live)?;
    let mut table = loaded.table;
    load_states(db, key, &meta, &live, &mut table)?;
    // `load_labels` has already ended these series. Repeat that now that their newest samples are known, so that
    // `ended_ms` covers them.
    table.end(&meta.ended.waiting);
    activity.deactivate(table.ended());
    let stored = load_exemplars_and_metadata(db, key, &meta)?;
    Ok(State {
        applied: Some(meta.position),
        changes: Changes::after(meta.position.index),
        membership: meta.membership.clone(),
        clock: meta.clock,
        tombstones: Arc::new(meta.tombstones.clone()),
        deleted: Arc::new(meta.ended.deleted.clone()),
        archived: meta.archived.clone(),
        vacant: meta.vacant.clone(),
        quotas: meta.quotas.clone(),
        with_histograms: meta.with_histograms.clone(),
        retentions: meta.retentions.clone(),
        exemplars: stored.exemplars,
        metadata: stored.metadata,
        table,
        activity,
        retired: loaded.retired,
        next_block: meta.next_block,
        next_epoch: meta.epoch + 1,
        flushed: Arc::new(Flushed::of(
            key,
            meta,
            Arc::new(loaded.metrics),
            &Flushed::nothing(),
        )),
        ..empty_state()
    })
}

/// What is loaded from the label rows.
#[derive(Default)]
struct Loaded {
    table: SeriesTable,
    metrics: Metrics,
    /// The retired series that still have label rows.
    retired: RoaringBitmap,
}

fn load_labels(
    db: &Db,
    key: ReplicaKey,
    meta: &ShardMeta,
    live: &RoaringBitmap,
) -> Result<Loaded, StorageError> {
    let mut loaded = Loaded::default();
    let mut expected = live.iter();
    let range = RowRange {
        to: key.labels(meta.epoch, meta.next_id),
        ..label_range(key, meta.epoch)
    };
    scan(db, key.shard, &range, |row_key, value| {
        let id = rows::trailing_u64(row_key).unwrap_or(0);
        let damaged =
            |detail: &str| StorageError::corrupt(key.shard, format!("the label row of series {id}"), detail);
        let short = u32::try_from(id).map_err(|_| damaged("no series can have this id"))?;
        if !live.contains(short) {
            loaded.retired.insert(short);
            return Ok(());
        }
        if expected.next() != Some(short) {
            return Err(damaged("a row before it is missing"));
        }
        let (tenant, labels) = decode_labels_row(value).map_err(damaged)?;
        loaded.table.skip_to(id);
        let registered = loaded.table.register(tenant, labels.as_bytes());
        match registered {
            Some(new) if new == id => {}
            Some(_) => return Err(damaged("another series has the same labels")),
            None => return Err(damaged("there are too many series")),
        }
        if meta.ended.waiting.contains(short) {
            // End the series at once, because a series that is loaded later may have the same labels.
            loaded.table.end([short]);
        }
        loaded.metrics.set(id, metric_number(tenant, &labels));
        Ok(())
    })?;
    if expected.next().is_some() {
        let detail = format!(
            "{} series were expected, {} found",
            live.len(),
            loaded.table.len()
        );
        return Err(StorageError::corrupt(key.shard, "the label rows", &detail));
    }
    loaded.table.skip_to(meta.next_id);
    Ok(loaded)
}

fn load_states(
    db: &Db,
    key: ReplicaKey,
    meta: &ShardMeta,
    live: &RoaringBitmap,
    table: &mut SeriesTable,
) -> Result<(), StorageError> {
    let range = state_range(key, meta.epoch, meta.state_block);
    let mut found = 0;
    let mut ids = live.iter();
    scan(db, key.shard, &range, |row_key, value| {
        let at = rows::trailing_u64(row_key).unwrap_or(u64::MAX);
        let damaged = |detail: &str| StorageError::corrupt(key.shard, format!("state row {at}"), detail);
        if at.checked_mul(ROW_SERIES as u64) != Some(found) {
            return Err(damaged("a row before it is missing"));
        }
        for state in decode_states(value).map_err(damaged)? {
            if !ids.next().is_some_and(|id| table.restore(u64::from(id), state)) {
                return Err(damaged("it holds more series than were registered"));
            }
            found += 1;
        }
        Ok(())
    })?;
    if found != live.len() {
        let detail = format!("{} series were expected, {found} found", live.len());
        return Err(StorageError::corrupt(key.shard, "the state rows", &detail));
    }
    Ok(())
}
