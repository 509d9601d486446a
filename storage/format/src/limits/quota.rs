//! How many series a shard may register for each tenant. A tenant's cluster-wide limit is divided among the shards as
//! quotas, whose sum never exceeds the limit. Quotas are set by log entries, so every replica of a shard refuses the
//! same series.
//!
//! A quota is the difference of two totals: what the meta group has granted, and what the shard has returned. Both
//! totals only grow within an epoch, so a late or repeated grant can't undo a return.

use std::collections::BTreeMap;

use quorate_fault::mutant;
use quorate_series::varint::{Reader, put_bytes, put_u64};

/// The share of a tenant's series limit that was granted to a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The epoch of the limits that the quota belongs to; see [`super::Limits::quota_epoch`].
    pub epoch: u64,
    /// The total number of series that were granted in the epoch, including those that existed when it began.
    /// `u64::MAX` means no limit.
    pub series: u64,
}

/// The share of a tenant's series limit that a shard holds, as the totals that were granted and returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldQuota {
    /// The epoch that the totals belong to.
    pub epoch: u64,
    /// See [`Quota::series`].
    pub granted: u64,
    /// The total number of granted series that the shard has returned.
    pub returned: u64,
    /// Whether the quota only covers the series that existed when the epoch began. Their number may exceed the limit,
    /// so a series that ends must not be replaced by a new one.
    pub is_inherited: bool,
}

impl HeldQuota {
    fn new(epoch: u64, granted: u64) -> Self {
        Self {
            epoch,
            granted,
            returned: 0,
            is_inherited: false,
        }
    }

    /// Returns the size of the quota, which is how much of the tenant's limit this shard takes up.
    pub fn series(&self) -> u64 {
        self.granted.saturating_sub(self.returned)
    }

    /// Returns the limit for registering new series. It is 0 for an inherited quota.
    pub fn max_series(&self) -> u64 {
        if self.is_inherited { 0 } else { self.series() }
    }

    /// Returns how much of the quota the shard can give back while it has `active` series.
    pub fn unused(&self, active: u64) -> u64 {
        match self.granted {
            u64::MAX => 0,
            _ => self.series().saturating_sub(active),
        }
    }

    /// Whether this quota has state that only the shard knows, so that a repeated grant from the meta group would not
    /// restore it.
    fn is_irreplaceable(&self) -> bool {
        self.returned > 0 || self.is_inherited
    }
}

/// The quotas of all tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    by_tenant: BTreeMap<String, HeldQuota>,
}

impl Quotas {
    /// Returns the quota that the shard holds for a tenant in an epoch.
    pub fn held(&self, tenant: &str, epoch: u64) -> Option<HeldQuota> {
        self.by_tenant
            .get(tenant)
            .filter(|held| held.epoch == epoch)
            .copied()
    }

    /// The quota of a tenant in an epoch.
    pub fn get(&self, tenant: &str, epoch: u64) -> Option<u64> {
        self.held(tenant, epoch).map(|held| held.series())
    }

    /// Returns the limit for registering a tenant's series on this shard. There is no limit in epoch 0. In other
    /// epochs, the limit is 0 for a tenant without a quota.
    pub fn max_series(&self, tenant: &str, epoch: u64) -> u64 {
        match epoch {
            0 => u64::MAX,
            _ if mutant!("quota_ignored") => u64::MAX,
            epoch => self.held(tenant, epoch).map_or(0, |held| held.max_series()),
        }
    }

    /// Applies a grant if it belongs to the current `epoch` and is higher than the earlier grants. The first grant of
    /// an epoch is raised to at least `registered`, the number of series that the tenant already has on the shard. The
    /// reason is that the meta group has to count those series when it divides the limit among the shards.
    pub fn set(&mut self, tenant: &str, quota: Quota, epoch: u64, registered: u64) {
        if quota.epoch == epoch
            && let Some(held) = self.held_or(tenant, HeldQuota::new(epoch, registered))
            && quota.series > held.granted
        {
            held.granted = quota.series;
            held.is_inherited = false;
            if mutant!("grant_undoes_return") {
                held.returned = 0;
            }
        }
    }

    /// Gives back the part of a tenant's quota that its `active` series don't use, if `of_epoch` is the current
    /// `epoch`. A tenant without a quota gets an inherited quota that covers exactly its active series.
    pub fn give_back(&mut self, tenant: &str, of_epoch: u64, epoch: u64, active: u64) {
        let inherited = HeldQuota {
            is_inherited: true,
            ..HeldQuota::new(epoch, active)
        };
        if of_epoch == epoch
            && let Some(held) = self.held_or(tenant, inherited)
        {
            held.returned += held.unused(active);
        }
    }

    /// Returns the tenant's quota in the epoch of `first`, and inserts `first` if the tenant has no quota. Returns
    /// `None` if that epoch is 0, or the tenant's quota belongs to another epoch.
    fn held_or(&mut self, tenant: &str, first: HeldQuota) -> Option<&mut HeldQuota> {
        if first.epoch == 0 {
            return None;
        }
        let held = self.by_tenant.entry(tenant.to_owned()).or_insert(first);
        (held.epoch == first.epoch).then_some(held)
    }

    /// Enters an epoch, and forgets the quotas of other epochs. Quotas of later epochs are kept if `is_irreplaceable`
    /// is true for them. A leader with outdated information may briefly take the shard back to an earlier epoch, and
    /// the shard must still know afterwards how much it has returned in the later epoch.
    pub fn enter(&mut self, epoch: u64) {
        self.by_tenant
            .retain(|_, held| held.epoch == epoch || (held.epoch > epoch && held.is_irreplaceable()));
    }

    /// Appends the encoded quotas. `with_returns` is the value of [`super::Limits::active_series`]. Until that flag is
    /// set, shards give no quota back, and the fields `returned` and `is_inherited` are left out because earlier
    /// releases can't read them.
    pub fn encode(&self, with_returns: bool, out: &mut Vec<u8>) {
        put_u64(out, self.by_tenant.len() as u64);
        for (tenant, held) in &self.by_tenant {
            put_bytes(out, tenant.as_bytes());
            put_u64(out, held.epoch);
            put_u64(out, held.granted);
            if with_returns {
                put_u64(out, held.returned);
                out.push(u8::from(held.is_inherited));
            }
        }
    }

    /// Reads what [`Self::encode`] wrote.
    pub fn decode(with_returns: bool, reader: &mut Reader<'_>) -> Option<Self> {
        let count = reader.varint_usize().filter(|n| *n <= reader.remaining())?;
        let mut by_tenant = BTreeMap::new();
        for _ in 0..count {
            let tenant = reader.text()?.to_owned();
            let mut held = HeldQuota::new(reader.varint()?, reader.varint()?);
            if with_returns {
                held.returned = reader.varint().filter(|returned| *returned <= held.granted)?;
                held.is_inherited = reader.u8().filter(|flag| *flag <= 1)? == 1;
            }
            by_tenant.insert(tenant, held);
        }
        Some(Self { by_tenant })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_of_another_epoch_do_not_count() {
        let mut quotas = Quotas::default();
        let quota = |epoch, series| Quota { epoch, series };
        assert_eq!(quotas.max_series("t", 0), u64::MAX, "no tenant is limited");
        assert_eq!(quotas.max_series("t", 1), 0, "nothing is shared out yet");
        quotas.set("t", quota(2, 10), 1, 0);
        assert_eq!(quotas.max_series("t", 1), 0, "of an epoch that is not in force");
        // The first grant of an epoch covers at least the existing series, so that they can be counted.
        quotas.set("t", quota(1, 0), 1, 7);
        assert_eq!(quotas.max_series("t", 1), 7);
        quotas.set("t", quota(1, 9), 1, 7);
        quotas.set("t", quota(1, 8), 1, 7);
        assert_eq!(quotas.max_series("t", 1), 9, "an older grant comes late");
        quotas.enter(3);
        quotas.set("t", quota(1, 100), 3, 9);
        assert_eq!((quotas.get("t", 3), quotas.max_series("t", 3)), (None, 0));
        let mut bytes = Vec::new();
        quotas.set("t", quota(3, u64::MAX), 3, 9);
        quotas.encode(false, &mut bytes);
        assert_eq!(Quotas::decode(false, &mut Reader::new(&bytes)), Some(quotas));
    }

    fn grant(quotas: &mut Quotas, series: u64) {
        quotas.set("t", Quota { epoch: 2, series }, 2, 0);
    }

    #[test]
    fn nothing_undoes_a_return() {
        let mut quotas = Quotas::default();
        grant(&mut quotas, 100);
        quotas.give_back("t", 1, 2, 0);
        assert_eq!(quotas.max_series("t", 2), 100, "the return is of another epoch");
        quotas.give_back("t", 2, 2, 30);
        grant(&mut quotas, 100);
        assert_eq!(quotas.max_series("t", 2), 30, "the grant is repeated");
        grant(&mut quotas, 105);
        assert_eq!(quotas.max_series("t", 2), 35);
        for earlier in [1, 0] {
            quotas.enter(earlier);
            quotas.give_back("t", earlier, earlier, 0);
            quotas.enter(2);
            grant(&mut quotas, 105);
            assert_eq!(quotas.max_series("t", 2), 35, "after a moment in epoch {earlier}");
        }
        quotas.enter(3);
        assert_eq!(quotas, Quotas::default());
    }

    #[test]
    fn an_inherited_quota_admits_nothing_until_it_is_raised() {
        let mut quotas = Quotas::default();
        quotas.give_back("t", 2, 2, 50);
        grant(&mut quotas, 50);
        assert_eq!((quotas.get("t", 2), quotas.max_series("t", 2)), (Some(50), 0));
        quotas.give_back("t", 2, 2, 10);
        grant(&mut quotas, 51);
        assert_eq!(quotas.max_series("t", 2), 11);
    }

    #[test]
    fn golden_quotas_with_returns() {
        let mut quotas = Quotas::default();
        grant(&mut quotas, 5_000);
        quotas.give_back("t", 2, 2, 300);
        quotas.give_back("u", 2, 2, 7);
        let mut bytes = Vec::new();
        quotas.encode(true, &mut bytes);
        crate::golden::check("quotas-v2", &bytes);
        assert_eq!(Quotas::decode(true, &mut Reader::new(&bytes)), Some(quotas));
        for end in 0..bytes.len() {
            assert_eq!(Quotas::decode(true, &mut Reader::new(&bytes[..end])), None);
        }
    }
}
