//! Models STO-6 and STO-23. The retention cut of a tenant is the oldest time within its retention. A change of the
//! retention moves the cut.

use quorate_storage::RETENTION_GRACE_MS;

use super::Model;
use crate::content::Erasure;
use crate::series::Selector;

/// The retention and the cut of one tenant, or the shard-wide retention and cut that apply to all tenants.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cut {
    retention_ms: Option<u64>,
    /// Samples before this time are gone permanently.
    gone_ms: i64,
    /// The end of the grace period. Until then, samples beyond the retention are only hidden and not deleted.
    held_until_ms: i64,
}

impl Cut {
    pub(super) const fn new(retention_ms: Option<u64>) -> Self {
        Self {
            retention_ms,
            gone_ms: i64::MIN,
            held_until_ms: i64::MIN,
        }
    }

    fn visible_ms(self, now_ms: i64) -> i64 {
        let own_ms = self.retention_ms.map(|ms| now_ms.saturating_sub_unsigned(ms));
        self.gone_ms.max(own_ms.unwrap_or(i64::MIN))
    }

    fn advance(&mut self, now_ms: i64) {
        if now_ms >= self.held_until_ms {
            self.gone_ms = self.visible_ms(now_ms);
        }
    }

    /// Changes the retention. From format level 6 on, a longer retention moves the cut back, and a shorter one deletes
    /// nothing during a grace period.
    fn change(&mut self, retention_ms: Option<u64>, now_ms: i64, is_level_6: bool) {
        if is_level_6 {
            let Some(ms) = retention_ms else {
                return *self = Self::new(None);
            };
            if self.retention_ms.is_none_or(|old_ms| ms < old_ms) {
                self.held_until_ms = now_ms + RETENTION_GRACE_MS;
            }
            self.gone_ms = self.gone_ms.min(now_ms.saturating_sub_unsigned(ms));
        }
        self.retention_ms = retention_ms;
        self.advance(now_ms);
    }
}

impl Model {
    /// Returns the time before which a tenant's samples are gone permanently.
    pub(super) fn gone_ms(&self, tenant: usize) -> i64 {
        self.cut.gone_ms.max(self.tenants[tenant].own.gone_ms)
    }

    /// Advances all cuts to the log's time.
    pub(super) fn advance_cuts(&mut self, index: u64) {
        self.cut.advance(self.now_ms);
        for tenant in &mut self.tenants {
            tenant.own.advance(self.now_ms);
            let cut_ms = self
                .cut
                .visible_ms(self.now_ms)
                .max(tenant.own.visible_ms(self.now_ms));
            if cut_ms != tenant.cut_ms {
                tenant.cut_ms = cut_ms;
                tenant.cuts.push((index, cut_ms));
            }
        }
    }

    /// Applies the retention in the current limits, and the per-tenant retentions in `own_ms`. If a cut moves back, the
    /// samples that had already expired are deleted, so that they don't reappear.
    pub(super) fn change_cuts(&mut self, index: u64, own_ms: &[Option<u64>]) {
        let before: Vec<i64> = (0..own_ms.len()).map(|tenant| self.gone_ms(tenant)).collect();
        let now_ms = self.now_ms;
        let is_level_6 = self.limits.active_series;
        self.cut
            .change(Some(self.limits.retention_ms), now_ms, is_level_6);
        for (tenant, own_ms) in self.tenants.iter_mut().zip(own_ms) {
            tenant.own.change(*own_ms, now_ms, is_level_6);
        }
        for (tenant, before_ms) in before.into_iter().enumerate() {
            if self.gone_ms(tenant) < before_ms {
                let matchers = Vec::new();
                let expired = Erasure {
                    selector: Selector { tenant, matchers },
                    start_ms: i64::MIN,
                    end_ms: before_ms - 1,
                };
                self.delete(index, &expired);
            }
        }
    }

    /// Returns the per-tenant retentions.
    pub(super) fn own_retentions(&self) -> Vec<Option<u64>> {
        self.tenants
            .iter()
            .map(|tenant| tenant.own.retention_ms)
            .collect()
    }

    /// Sets the previous retention to zero. A shard's first limits only replace the default, so they must not count as
    /// a shortened retention and start a grace period.
    pub(super) fn forget_default_retention(&mut self) {
        self.cut.retention_ms = Some(0);
    }
}
