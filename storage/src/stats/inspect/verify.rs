//! Checking everything that is stored of a replica.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use hashbrown::{HashMap, HashSet};
use roaring::{MultiOps, RoaringBitmap};

use super::block::{self, Known};
use super::report::{Problems, ReplicaReport};
use super::{StoredReplica, dump, labels_rows};
use crate::disk::flushed::{activity_range, state_range};
use crate::disk::index::{ALL_TIME, DiskIndex, Selection};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::{load_exemplars_and_metadata, scan, unlisted};
use crate::disk::row_group::metric_number;
use crate::disk::rows::{Db, trailing_span};
use crate::disk::series_rows::decode_states;
use crate::error::StorageError;
use crate::head::series::SeriesState;
use crate::index::activity::{self, span_of};
use crate::index::metrics::Metrics;

/// Checks all rows of a replica. Every checksum must be correct. Labels, states, row groups and timestamps must be
/// present, and must agree with each other and with the meta row. An error means that the database could not be read.
pub fn verify(db: &Db, replica: &StoredReplica) -> Result<ReplicaReport, StorageError> {
    let mut report = ReplicaReport {
        leftovers: unlisted(db, replica.key(), replica.meta.as_ref())?
            .iter()
            .map(|range| range.cf)
            .collect(),
        ..ReplicaReport::default()
    };
    let Some(meta) = &replica.meta else {
        return Ok(report);
    };
    let active = check_activity(db, replica, meta, &mut Problems(&mut report))?;
    let live = active.values().union();
    if live.len() != meta.series {
        let what = format!(
            "{} series are registered, activity rows name {}",
            meta.series,
            live.len()
        );
        Problems(&mut report).add(what);
    }
    let mut metrics = check_labels(db, replica, meta, &live, &mut Problems(&mut report))?;
    let mut states = check_states(db, replica, meta, &live, &mut Problems(&mut report))?;
    check_index(
        DiskIndex::new(db, replica.key(), Some(meta)),
        (&mut metrics, &mut states),
        &mut Problems(&mut report),
    );
    report.series = live.len()
        + meta
            .ended
            .index_blocks
            .series()
            .saturating_sub(meta.ended.deleted.len());
    report.generations = meta.blocks.len() as u64;
    if let Err(error) = load_exemplars_and_metadata(db, replica.key(), meta) {
        Problems(&mut report).add(error.to_string());
    }
    let known = Known {
        db,
        key: replica.key(),
        meta,
        metrics: &metrics,
    };
    for checked in &meta.blocks {
        block::check(&known, checked, &mut Problems(&mut report))?;
    }
    // Check the samples only if the rows are intact, because they can't be assembled from damaged rows.
    if report.problems.is_empty() {
        check_samples(db, replica, &states, (&active, &live), &mut report)?;
    }
    Ok(report)
}

/// Checks the index blocks, and adds their series to those that are known.
fn check_index(
    index: DiskIndex<'_>,
    (metrics, states): (&mut Metrics, &mut HashMap<u64, SeriesState>),
    problems: &mut Problems<'_>,
) {
    let none = RoaringBitmap::new();
    for (tenant, index_block) in index.tenants().flat_map(|tenant| {
        index
            .index_blocks(tenant, ALL_TIME)
            .map(move |index_block| (tenant, index_block))
    }) {
        let read = index_block.check_rows().and_then(|()| {
            index_block.each(Selection::within(ALL_TIME, &none), |mut found| {
                let series = found.series;
                let id = u64::from(found.series.id);
                let state = SeriesState {
                    oldest_ms: series.oldest_ms,
                    newest_ms: series.newest_ms,
                    newest_bits: 0,
                };
                if states.insert(id, state).is_some() {
                    problems.add(format!("series {id}: it is registered twice"));
                }
                if series.metric != metric_number(tenant, &found.labels()?) {
                    problems.add(format!(
                        "series {id}: its metric number is not that of its labels"
                    ));
                }
                metrics.set(id, series.metric);
                Ok(())
            })
        });
        if let Err(error) = read {
            problems.add(error.to_string());
        }
    }
}

fn check_labels(
    db: &Db,
    replica: &StoredReplica,
    meta: &ShardMeta,
    live: &RoaringBitmap,
    problems: &mut Problems<'_>,
) -> Result<Metrics, StorageError> {
    let mut metrics = Metrics::default();
    let mut expected = live.iter();
    let mut seen: HashSet<u128> = HashSet::new();
    let read = labels_rows(db, replica, live, |id, tenant, labels| {
        for missing in expected.by_ref().map(u64::from).take_while(|other| *other != id) {
            problems.add(format!("series {missing}: it has no label row"));
        }
        let mut identity = tenant.as_bytes().to_vec();
        identity.push(0xff);
        identity.extend_from_slice(labels.as_bytes());
        // The id fits into 32 bits, because it is in the bitmap `live`.
        if !meta.ended.waiting.contains(id as u32) && !seen.insert(xxhash_rust::xxh3::xxh3_128(&identity)) {
            problems.add(format!("series {id}: another one has the labels {labels}"));
        }
        metrics.set(id, metric_number(tenant, &labels));
        Ok(ControlFlow::Continue(()))
    });
    if let Err(error) = read {
        problems.add(error.to_string());
    }
    for missing in expected {
        problems.add(format!("series {missing}: it has no label row"));
    }
    Ok(metrics)
}

fn check_states(
    db: &Db,
    replica: &StoredReplica,
    meta: &ShardMeta,
    live: &RoaringBitmap,
    problems: &mut Problems<'_>,
) -> Result<HashMap<u64, SeriesState>, StorageError> {
    let range = state_range(replica.key(), meta.epoch, meta.state_block);
    let mut states = Vec::new();
    scan(db, replica.shard, &range, |_, value| {
        match decode_states(value) {
            Ok(of_row) => states.extend(of_row),
            Err(detail) => problems.add(format!("the state row after series {}: {detail}", states.len())),
        }
        Ok(())
    })?;
    if states.len() as u64 != live.len() {
        problems.add(format!(
            "{} series are registered, {} have states",
            live.len(),
            states.len()
        ));
    }
    Ok(live.iter().map(u64::from).zip(states).collect())
}

/// Checks the activity rows, and returns the active series of each span.
fn check_activity(
    db: &Db,
    replica: &StoredReplica,
    meta: &ShardMeta,
    problems: &mut Problems<'_>,
) -> Result<BTreeMap<i64, RoaringBitmap>, StorageError> {
    let range = activity_range(replica.key(), meta.epoch, meta.state_block);
    let mut active = BTreeMap::new();
    scan(db, replica.shard, &range, |key, value| {
        let span = trailing_span(key).unwrap_or(i64::MAX);
        match activity::decode(value) {
            Ok(ids) if ids.max().is_some_and(|id| u64::from(id) >= meta.next_id) => {
                problems.add(format!(
                    "the activity row of span {span}: it names a series that is not registered"
                ));
            }
            Ok(ids) => {
                active.insert(span, ids);
            }
            Err(detail) => problems.add(format!("the activity row of span {span}: {detail}")),
        }
        Ok(())
    })?;
    if active.len() as u64 != meta.activity_rows {
        problems.add(format!(
            "{} activity rows were written, {} are there",
            meta.activity_rows,
            active.len()
        ));
    }
    Ok(active)
}

/// Checks that samples are within the bounds in their series' state, that they lie in spans in which the series is
/// active, and that none is stored twice.
fn check_samples(
    db: &Db,
    replica: &StoredReplica,
    states: &HashMap<u64, SeriesState>,
    (active, live): (&BTreeMap<i64, RoaringBitmap>, &RoaringBitmap),
    report: &mut ReplicaReport,
) -> Result<(), StorageError> {
    let mut samples = 0;
    let mut problems = Problems(report);
    dump(db, replica, &[], &mut |series| {
        let timestamps = &series.samples.timestamps;
        samples += timestamps.len() as u64;
        let (Some(first), Some(last)) = (timestamps.first(), timestamps.last()) else {
            return ControlFlow::Continue(());
        };
        if timestamps.windows(2).any(|two| two[0] == two[1]) {
            problems.add(format!("series {}: two samples have the same time", series.id));
        }
        let known = |t: &i64| {
            let ids = active.get(&span_of(*t));
            ids.is_some_and(|ids| u32::try_from(series.id).is_ok_and(|id| ids.contains(id)))
        };
        if u32::try_from(series.id).is_ok_and(|id| live.contains(id))
            && let Some(t) = timestamps.iter().find(|t| !known(t))
        {
            problems.add(format!(
                "series {}: no activity row knows of its sample at {t}",
                series.id
            ));
        }
        let state = states.get(&series.id);
        if state.is_none_or(|state| *first < state.oldest_ms || *last > state.newest_ms) {
            problems.add(format!(
                "series {}: it has samples from {first} to {last}, its state is {state:?}",
                series.id
            ));
        }
        ControlFlow::Continue(())
    })?;
    report.samples = samples;
    Ok(())
}
