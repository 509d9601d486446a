//! Turns the [seed](super::seed) of a shard into that of one of its *children*, which takes a part of its series
//! (BAK-7).
//!
//! The series of the other children are removed from the rows that a replica loads into memory. In index blocks they
//! are only marked as deleted, and a tombstone hides their samples. Later flushes and compactions then remove them from
//! the disk. Ids don't change, so the rows of samples and archived days stay valid. The result depends only on the
//! backup and the child.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use quorate_fault::mutant;
use quorate_series::Labels;
use roaring::RoaringBitmap;

use super::FAMILY_SERIES;
use crate::disk::index::each_series_of;
use crate::disk::meta_row::ShardMeta;
use crate::disk::rows::{
    KIND_ACTIVITY, KIND_EXEMPLARS, KIND_INDEX, KIND_LABELS, KIND_STATE, ordered, trailing_span, trailing_u64,
};
use crate::disk::series_rows::{StateRows, decode_labels_row, decode_states};
use crate::disk::tombstones::Tombstone;
use crate::error::StorageError;
use crate::exemplar_rows::{self, ExemplarsAndMetadata};
use crate::head::series::SeriesState;
use crate::index::activity::Activity;
use crate::limits::quota::Quotas;
use crate::read::starts::labels_for_placement;

const MALFORMED_KEY: &str = "its key is malformed";

/// Says what belongs to one child of a shard. Exactly one child must take each series and each family.
pub trait Child {
    /// Whether the child takes a series. This isn't called for hidden series, which go with their visible series.
    fn has_series(&self, tenant: &str, labels: &Labels) -> bool;

    /// Whether the child takes the metadata of a metric family.
    fn has_family(&self, tenant: &str, family: &str) -> bool;
}

/// Returns the kind of the rows in the section with this prefix, or `None` if the section isn't in the `series` column
/// family.
fn kind_of(prefix: &[u8]) -> Option<u8> {
    let after_epoch = prefix.strip_prefix(&[FAMILY_SERIES])?.get(size_of::<u64>()..)?;
    after_epoch.first().copied()
}

fn series_id(key: &[u8]) -> Option<u32> {
    trailing_u64(key)?.try_into().ok()
}

fn takes(child: &dyn Child, tenant: &str, labels: &Labels) -> bool {
    match labels_for_placement(labels.as_bytes()) {
        Cow::Owned(visible) if !mutant!("companion_in_other_child") => {
            child.has_series(tenant, &Labels::from_canonical(&visible).unwrap_or_default())
        }
        _ => child.has_series(tenant, labels),
    }
}

/// Determines which data of a shard belongs to a child. The caller must [add](Self::add) the rows of every section that
/// the split [reads](Self::reads), in the order of the sections.
pub struct Split<'a> {
    shard: u32,
    parent: ShardMeta,
    child: &'a dyn Child,
    /// The series of other children: `labelled` has those with label rows, and `indexed` those in index blocks.
    labelled: RoaringBitmap,
    indexed: RoaringBitmap,
    activity: Activity,
    states: Vec<SeriesState>,
    exemplar_bytes: Vec<u8>,
}

impl<'a> Split<'a> {
    pub(super) fn new(shard: u32, parent: ShardMeta, child: &'a dyn Child) -> Self {
        Self {
            shard,
            parent,
            child,
            labelled: RoaringBitmap::new(),
            indexed: RoaringBitmap::new(),
            activity: Activity::default(),
            states: Vec::new(),
            exemplar_bytes: Vec::new(),
        }
    }

    /// Whether a split needs the section with this prefix. It needs all sections except the blocks of samples.
    pub fn reads(prefix: &[u8]) -> bool {
        kind_of(prefix).is_some()
    }

    /// Takes the next rows of a section.
    pub fn add<'r>(
        &mut self,
        prefix: &[u8],
        mut rows: impl Iterator<Item = (&'r [u8], &'r [u8])>,
    ) -> Result<(), StorageError> {
        let added = match kind_of(prefix) {
            Some(KIND_INDEX) => self.add_index_rows(trailing_u64(prefix), rows),
            kind => rows.try_for_each(|(key, value)| self.add_row(kind, key, value)),
        };
        added.map_err(|detail| self.damaged(detail))
    }

    fn add_row(&mut self, kind: Option<u8>, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        match kind {
            Some(KIND_ACTIVITY) => {
                let span = trailing_span(key).ok_or(MALFORMED_KEY)?;
                self.activity.restore(span, value, self.parent.next_id)?;
            }
            Some(KIND_LABELS) => {
                let (tenant, labels) = decode_labels_row(value)?;
                if !takes(self.child, tenant, &labels) {
                    self.labelled.insert(series_id(key).ok_or(MALFORMED_KEY)?);
                }
            }
            Some(KIND_STATE) => self.states.extend(decode_states(value)?),
            Some(KIND_EXEMPLARS) => self.exemplar_bytes.extend(exemplar_rows::row_bytes(value)?),
            _ => return Err(MALFORMED_KEY),
        }
        Ok(())
    }

    fn add_index_rows<'r>(
        &mut self,
        index_block: Option<u64>,
        mut rows: impl Iterator<Item = (&'r [u8], &'r [u8])>,
    ) -> Result<(), &'static str> {
        let mut tenants = self.parent.ended.index_blocks.by_tenant.iter();
        let (tenant, _) = tenants
            .find(|(_, blocks)| blocks.iter().any(|block| Some(block.number) == index_block))
            .ok_or("its index block is not listed")?;
        rows.try_for_each(|(key, value)| {
            each_series_of(key, value, |id, labels| {
                if !takes(self.child, tenant, labels) && !mutant!("ended_series_in_both_children") {
                    self.indexed.insert(id);
                }
            })
        })
    }

    fn damaged(&self, detail: &str) -> StorageError {
        StorageError::corrupt(self.shard, "a row of the series in the backup", detail)
    }

    /// Changes the parent's meta row into the child's.
    pub(super) fn finish(mut self, meta: &mut ShardMeta) -> Result<ChildRows, StorageError> {
        let live = self.activity.live();
        if live.len() != meta.series || self.states.len() as u64 != meta.series {
            return Err(self.damaged("the rows don't have as many series as the meta row"));
        }
        let own = &live - &self.labelled;
        let exemplar_rows = self.exemplar_rows(&own)?;
        let states = live.iter().zip(&self.states).filter(|(id, _)| own.contains(*id));
        let states: Vec<SeriesState> = states.map(|(_, state)| *state).collect();
        self.activity.forget(&self.labelled);
        let activity_rows = self.activity.rows();
        let activity_rows = activity_rows.map(|(span, row)| (ordered(span).to_be_bytes(), row));

        meta.series = own.len();
        meta.activity_rows = self.activity.len();
        meta.exemplar_rows = exemplar_rows.len() as u64;
        meta.vacant -= &self.labelled;
        meta.with_histograms -= &self.labelled;
        meta.ended.waiting -= &self.labelled;
        meta.ended.deleted |= &self.indexed;
        hide(meta, &self.labelled | &self.indexed);
        // Clear the quotas. Otherwise each child could use the parent's whole quota until its leader begins the new
        // epoch.
        if !mutant!("quota_copied_to_children") {
            meta.quotas = Quotas::default();
        }
        Ok(ChildRows {
            replacements: BTreeMap::from([
                (KIND_ACTIVITY, activity_rows.collect()),
                (KIND_STATE, numbered(StateRows::new(&states))),
                (KIND_EXEMPLARS, numbered(exemplar_rows)),
            ]),
            without_labels: self.labelled,
        })
    }

    /// The rows with the child's metadata, and with the exemplars of its series in memory.
    fn exemplar_rows(&self, own: &RoaringBitmap) -> Result<Vec<Vec<u8>>, StorageError> {
        let ExemplarsAndMetadata {
            mut metadata,
            mut exemplars,
        } = ExemplarsAndMetadata::from_bytes(&self.exemplar_bytes).map_err(|detail| self.damaged(detail))?;
        metadata.retain(|tenant, family| self.child.has_family(tenant, family));
        let tenants: BTreeSet<String> = exemplars.iter().map(|(tenant, _)| tenant.to_owned()).collect();
        for tenant in tenants {
            exemplars.remove(&tenant, |exemplar| {
                !u32::try_from(exemplar.series).is_ok_and(|id| own.contains(id))
            });
        }
        Ok(exemplar_rows::encode(&metadata, &exemplars))
    }
}

/// Adds a tombstone for `series`. Readers already can't find these series, but the tombstone makes compaction rewrite
/// every block to remove their samples.
fn hide(meta: &mut ShardMeta, mut series: RoaringBitmap) {
    let start_ms = meta.blocks.iter().map(|block| block.min_ms).min();
    let end_ms = meta.blocks.iter().map(|block| block.max_ms).max();
    if let Some((start_ms, end_ms)) = start_ms.zip(end_ms).filter(|_| !series.is_empty()) {
        series.optimize();
        meta.tombstones.add(Tombstone {
            series,
            start_ms,
            end_ms,
            before: meta.next_block,
        });
    }
}

/// Rows with their keys within a section.
type Rows = Vec<([u8; 8], Vec<u8>)>;

fn numbered(rows: impl IntoIterator<Item = Vec<u8>>) -> Rows {
    (0..).map(u64::to_be_bytes).zip(rows).collect()
}

/// The differences between the rows of a child and those of its parent.
#[derive(Default)]
pub(super) struct ChildRows {
    /// The rows that replace sections, keyed by the kind of the rows.
    replacements: BTreeMap<u8, Rows>,
    /// The series whose label rows are left out.
    without_labels: RoaringBitmap,
}

impl ChildRows {
    /// Takes the rows that replace a section in the child. Returns `None` if the section isn't replaced.
    pub(super) fn take_replacement(&mut self, prefix: &[u8]) -> Option<Rows> {
        self.replacements.remove(&kind_of(prefix)?)
    }

    /// Whether the child keeps the row with this key. The row must be in a section that is not replaced.
    pub(super) fn keeps(&self, prefix: &[u8], key: &[u8]) -> bool {
        kind_of(prefix) != Some(KIND_LABELS)
            || series_id(key).is_none_or(|id| !self.without_labels.contains(id))
    }
}
