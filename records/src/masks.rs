//! The *masks* of a store: retention watermarks, deletions and the state of the archive. Masks hide local records until
//! compaction has erased them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_attribute::Window;
use quorate_fault::mutant;

use crate::archived::{Archived, Item};
use crate::block::Block;
use crate::error::Result;
use crate::extent::Extent;
use crate::field::Filter;
use crate::select::{keep, keep_matching, keep_window};
use crate::table::Table;

pub(crate) struct Deletion {
    /// The index of the deletion's entry. It hides only records of earlier entries.
    pub(crate) index: u64,
    pub(crate) tenant: String,
    pub(crate) filter: Filter,
    pub(crate) window: Window,
}

impl Deletion {
    /// Whether the deletion may hide some of the records in `extent`. A deletion before the index `purged_before` hides
    /// none, because its records were already erased.
    pub(crate) fn may_hide(&self, tenant: &str, extent: &Extent, purged_before: u64) -> bool {
        self.index >= purged_before
            && self.index > extent.index.min
            && self.tenant == tenant
            && extent.may_match(&self.filter, self.window)
    }

    /// Like `may_hide`, for the records of a block.
    pub(crate) fn may_hide_in(&self, block: &Block, purged_before: u64) -> bool {
        let holding = block.summary.tenants.get(&*self.tenant);
        holding.is_some_and(|holding| {
            self.may_hide(&self.tenant, &holding.extent, purged_before) && holding.may_start_in(self.window)
        })
    }
}

#[derive(Clone, Default)]
pub(crate) struct Masks {
    /// The first entry that has not expired.
    pub(crate) first_index: u64,
    /// The first unexpired entry of each tenant whose own watermark is beyond `first_index`, keyed by tenant.
    pub(crate) first_index_of: BTreeMap<String, u64>,
    pub(crate) deletions: Vec<Arc<Deletion>>,
    /// The state of the archive. The `Arc` is replaced only when the state changes.
    pub(crate) archived: Arc<Archived>,
}

impl Masks {
    pub(crate) fn expire(&mut self, tenant: Option<&str>, first_index: u64) {
        match tenant {
            Some(tenant) if first_index > self.first_visible(tenant) => {
                self.first_index_of.insert(tenant.to_owned(), first_index);
            }
            Some(_) => {}
            None => {
                self.first_index = self.first_index.max(first_index);
                self.first_index_of.retain(|_, first| *first > first_index);
            }
        }
    }

    /// The first entry that has not expired for a tenant.
    pub(crate) fn first_visible(&self, tenant: &str) -> u64 {
        self.first_index_of
            .get(tenant)
            .copied()
            .unwrap_or(self.first_index)
    }

    /// The first entry whose records are read from the replica's own parts and blocks.
    pub(crate) fn first_local(&self) -> u64 {
        if mutant!("archived_records_shown_twice") {
            return 0;
        }
        self.archived.first_local
    }

    /// Whether all records in `extent` have expired, or belong to entries before `first_index`.
    pub(crate) fn hides_all(&self, tenant: &str, extent: &Extent, first_index: u64) -> bool {
        extent.index.max < self.first_visible(tenant).max(first_index)
    }

    /// Like `hides_all`, for all tenants of a block.
    pub(crate) fn hides_block(&self, block: &Block, first_index: u64) -> bool {
        let mut tenants = block.summary.tenants.iter();
        tenants.all(|(tenant, holding)| self.hides_all(tenant, &holding.extent, first_index))
    }

    /// Whether an item may have records that a deletion hides.
    pub(crate) fn has_deletion_for(&self, item: &Item) -> bool {
        let mut deletions = self.deletions.iter();
        deletions.any(|deletion| deletion.may_hide_in(&item.block, item.purged_before))
    }

    /// Whether a deletion may hide records of a listed item, or of an item that a backup is preparing (TRC-9).
    pub(crate) fn archive_awaits(&self, deletion: &Deletion) -> bool {
        let Archived { opening, items, .. } = &*self.archived;
        let is_listed = |item: &Item| deletion.may_hide_in(&item.block, item.purged_before);
        opening.is_some_and(|opening| {
            deletion.index > opening.index && !mutant!("deletion_forgets_record_draft")
        }) || items.iter().any(is_listed) && !mutant!("deletion_forgets_archived_records")
    }

    /// Returns whether a tenant's watermark may hide records of a listed item, or of an item that a backup is
    /// preparing.
    pub(crate) fn archive_needs_watermark(&self, tenant: &str, first_index: u64) -> bool {
        let Archived { opening, items, .. } = &*self.archived;
        let oldest = items
            .iter()
            .find_map(|item| item.block.summary.tenants.get(tenant));
        (opening.is_some() || oldest.is_some_and(|holding| holding.extent.index.min < first_index))
            && !mutant!("watermark_forgets_archived_records")
    }

    /// Returns a mask with the watermark and the deletions that may hide records in `extent`. The mask also hides the
    /// records of entries before `first_index`.
    pub(crate) fn of(&self, tenant: &str, extent: &Extent, purged_before: u64, first_index: u64) -> Mask<'_> {
        let deletions = self.deletions.iter().map(|deletion| &**deletion);
        Mask {
            first_index: Some(self.first_visible(tenant).max(first_index))
                .filter(|first| *first > extent.index.min),
            deletions: deletions
                .filter(|deletion| deletion.may_hide(tenant, extent, purged_before))
                .collect(),
        }
    }
}

/// The watermark and the deletions that may hide records of a part or row group.
pub struct Mask<'a> {
    first_index: Option<u64>,
    pub(crate) deletions: Vec<&'a Deletion>,
}

impl Mask<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.first_index.is_none() && self.deletions.is_empty()
    }

    /// Returns this mask without its watermark.
    pub(crate) fn only_deletions(self) -> Self {
        Mask {
            first_index: None,
            ..self
        }
    }

    /// Deselects the rows that the mask hides.
    pub fn keep_visible(&self, table: &Table, selection: &mut [bool]) -> Result<()> {
        if let Some(first_index) = self.first_index {
            keep(selection, table.arrivals()?, |arrival| {
                arrival.index >= first_index
            });
        }
        for deletion in &self.deletions {
            let mut deleted = selection.to_vec();
            keep_matching(table, &deletion.filter, &mut deleted)?;
            if deleted.contains(&true) {
                keep_window(table, deletion.window, &mut deleted)?;
                keep(&mut deleted, table.arrivals()?, |arrival| {
                    arrival.index < deletion.index
                });
                keep(selection, &deleted, |is_deleted| !is_deleted);
            }
        }
        Ok(())
    }
}
