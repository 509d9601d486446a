//! The functions of a store that are needed to restore one tenant.

use std::sync::Arc;

use quorate_attribute::Window;

use crate::error::Result;
use crate::extent::Extent;
use crate::part::decode_message;
use crate::select::{keep, selected};
use crate::store::Store;
use crate::table::Table;

/// The records of a tenant that [`Store::visit_tenant`] has left out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Omitted {
    /// The number of records that are deleted or expired, but not yet erased by compaction.
    pub hidden: u64,
    /// The number of records that arrived before `from_ms`.
    pub too_old: u64,
}

impl Store {
    /// Visits the records of a tenant that arrived from `from_ms` on, as the selected rows of one table at a time.
    pub fn visit_tenant(
        &self,
        tenant: &str,
        from_ms: i64,
        visit: &mut dyn FnMut(&Table, &[bool]) -> Result<()>,
    ) -> Result<Omitted> {
        let scanner = self.scanner();
        let extents = scanner.view.extents().filter(|(other, _)| *other == tenant);
        let mut omitted = Omitted {
            hidden: extents.map(|(_, extent)| extent.records).sum(),
            too_old: 0,
        };
        scanner.each_source_by_tenant(
            |other, _| other == tenant,
            |source| {
                let table = scanner.table(&source)?;
                let mut selection = vec![true; table.rows];
                scanner.mask(&source).keep_visible(&table, &mut selection)?;
                let visible = selected(&selection).count() as u64;
                keep(&mut selection, table.arrivals()?, |arrival| {
                    arrival.time_ms >= from_ms
                });
                omitted.hidden = omitted.hidden.saturating_sub(visible);
                omitted.too_old += visible - selected(&selection).count() as u64;
                if !selection.contains(&true) {
                    return Ok(());
                }
                visit(&table, &selection)
            },
        )?;
        Ok(omitted)
    }

    /// Returns false if the archive has no record of `tenant` in the time range that a [message](decode_message)
    /// covers. Makes no request to the archive.
    pub fn archive_may_have(&self, tenant: &str, message: &[u8]) -> Result<bool> {
        let starts = Extent::of(&decode_message(self.signal(), message)?)?.start_ns;
        let start_ns = starts.min;
        let end_ns = starts.max;
        Ok(self
            .reader(tenant, Arc::new(|| false))
            .archive_may_touch(Window { start_ns, end_ns }))
    }

    /// Returns the salt for a [part](crate::encode_part) of restored records. It changes whenever the tenant's
    /// watermark advances, because a watermark doesn't clear the fingerprints. Without the salt, records that were
    /// restored within the last hour and have expired since would be dropped as duplicates when they are restored
    /// again.
    pub fn restore_salt(&self, tenant: &str) -> u64 {
        self.state.lock().masks.first_visible(tenant)
    }
}
