//! Retention watermarks and deletions, which hide records until compaction has erased them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_span::Window;

use crate::error::Result;
use crate::extent::Extent;
use crate::field::Filter;
use crate::select::{keep, keep_matching, keep_window};
use crate::table::Table;

pub(crate) struct Deletion {
    /// Its own entry. It hides records of earlier ones.
    pub(crate) index: u64,
    pub(crate) tenant: String,
    pub(crate) filter: Filter,
    pub(crate) window: Window,
}

impl Deletion {
    /// Whether it may hide some of these records. Deletions of the entries before `purged_before` were erased from them.
    pub(crate) fn may_hide(&self, tenant: &str, extent: &Extent, purged_before: u64) -> bool {
        self.index >= purged_before
            && self.index > extent.index.min
            && self.tenant == tenant
            && extent.may_match(&self.filter, self.window)
    }
}

#[derive(Clone, Default)]
pub(crate) struct Masks {
    /// The first entry that has not expired.
    pub(crate) first_index: u64,
    /// The same for the tenants whose watermark is further.
    pub(crate) first_index_of: BTreeMap<String, u64>,
    pub(crate) deletions: Vec<Arc<Deletion>>,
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

    /// Whether all of these records have expired.
    pub(crate) fn expires_all(&self, tenant: &str, extent: &Extent) -> bool {
        extent.index.max < self.first_visible(tenant)
    }

    /// What may hide some of these records.
    pub(crate) fn of(&self, tenant: &str, extent: &Extent, purged_before: u64) -> Mask<'_> {
        let deletions = self.deletions.iter().map(|deletion| &**deletion);
        Mask {
            first_index: Some(self.first_visible(tenant)).filter(|first| *first > extent.index.min),
            deletions: deletions
                .filter(|deletion| deletion.may_hide(tenant, extent, purged_before))
                .collect(),
        }
    }
}

/// What may hide some records of a part or row group.
pub struct Mask<'a> {
    first_index: Option<u64>,
    pub(crate) deletions: Vec<&'a Deletion>,
}

impl Mask<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.first_index.is_none() && self.deletions.is_empty()
    }

    /// Leaves the rows selected that it doesn't hide.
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
