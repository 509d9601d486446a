//! The retentions of individual tenants, which are shorter than the common retention of the shard.
//!
//! The time before which a tenant's samples are hidden follows from the log's time and from the entries that set
//! retentions, so all replicas agree on it. Hidden rows are removed when they are merged.

use std::collections::BTreeMap;

use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::limits::MAX_TENANT_BYTES;
use crate::limits::clock::Clock;

/// How long samples of tenants are kept, in milliseconds of the log's time. Tenants that are not listed have the
/// common retention.
pub type TenantRetentions = BTreeMap<String, u64>;

/// A tenant's own retention. Below format level 6, removing the retention only sets `retention_ms` to `None`. The other
/// fields are kept, so that the samples that the retention has hidden stay hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Own {
    retention_ms: Option<u64>,
    /// A lower bound on the tenant's watermark. It is recorded when the retention is set or the watermark is held.
    floor_ms: i64,
    /// The watermark does not advance until this time, because the retention was shortened or `Retentions::hold` was
    /// called.
    held_until_ms: i64,
}

impl Own {
    const NONE: Self = Self {
        retention_ms: None,
        floor_ms: i64::MIN,
        held_until_ms: i64::MIN,
    };

    fn watermark_ms(&self, now_ms: i64) -> i64 {
        if now_ms < self.held_until_ms {
            return self.floor_ms;
        }
        self.visible_ms(now_ms)
    }

    fn visible_ms(&self, now_ms: i64) -> i64 {
        let watermark_ms = self.retention_ms.map(|ms| now_ms.saturating_sub_unsigned(ms));
        self.floor_ms.max(watermark_ms.unwrap_or(i64::MIN))
    }

    /// Returns the state after a change to `retention_ms`, by the rules of format level 6.
    fn changed_to(self, retention_ms: u64, clock: &Clock) -> Self {
        let is_shorter = self.retention_ms.is_none_or(|old| retention_ms < old);
        Self {
            retention_ms: Some(retention_ms),
            floor_ms: self
                .watermark_ms(clock.expiry_ms())
                .min(clock.expiry_ms().saturating_sub_unsigned(retention_ms)),
            held_until_ms: if is_shorter {
                clock.grace_ends_ms()
            } else {
                self.held_until_ms
            },
        }
    }
}

/// The per-tenant retentions, which determine where each tenant's samples begin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retentions {
    by_tenant: BTreeMap<String, Own>,
}

impl Retentions {
    /// Returns the time before which a tenant's samples are gone. It moves back only if the retention gets longer (from
    /// format level 6 on), or if the clock is set back.
    pub fn watermark_ms(&self, tenant: &str, clock: &Clock) -> i64 {
        let own = self.by_tenant.get(tenant);
        clock
            .watermark_ms
            .max(own.map_or(i64::MIN, |own| own.watermark_ms(clock.expiry_ms())))
    }

    /// Returns the time before which a tenant's samples are hidden from reads, though they may still be stored.
    pub fn visible_ms(&self, tenant: &str, clock: &Clock) -> i64 {
        let own = self.by_tenant.get(tenant);
        clock
            .visible_ms()
            .max(own.map_or(i64::MIN, |own| own.visible_ms(clock.now_ms)))
    }

    /// Returns the time before which a tenant's samples are refused.
    pub fn accepted_ms(&self, tenant: &str, clock: &Clock) -> i64 {
        let now_ms = clock.admission_ms();
        self.visible_ms(tenant, &Clock { now_ms, ..*clock })
    }

    /// Adjusts the tenants' watermarks and holds after [`Clock::set_back`].
    pub fn set_back(&mut self, clock: &Clock) {
        for own in self.by_tenant.values_mut() {
            own.held_until_ms = own.held_until_ms.min(clock.latest_hold_ms());
            if let Some(retention_ms) = own.retention_ms {
                *own = own.changed_to(retention_ms, clock);
            }
        }
    }

    /// Returns each tenant that has its own retention, with its watermark, which may be later than the common one. This
    /// includes tenants whose retention was removed before format level 6.
    pub fn watermarks(&self, clock: &Clock) -> impl Iterator<Item = (&str, i64)> {
        let own = self.by_tenant.iter();
        own.map(move |(tenant, own)| {
            (
                tenant.as_str(),
                clock.watermark_ms.max(own.watermark_ms(clock.expiry_ms())),
            )
        })
    }

    /// The latest watermark of any tenant.
    pub fn latest_watermark_ms(&self, clock: &Clock) -> i64 {
        self.watermarks(clock)
            .map(|(_, watermark_ms)| watermark_ms)
            .max()
            .unwrap_or(clock.watermark_ms)
    }

    /// Returns the value of [`Clock::expiry_ms`] at which a tenant's own retention moves its watermark to `time_ms`.
    /// Returns `i64::MAX` if the tenant has no retention of its own.
    pub fn reaches(&self, tenant: &str, time_ms: i64) -> i64 {
        let own = self.by_tenant.get(tenant).unwrap_or(&Own::NONE);
        let reached_ms = own.retention_ms.map(|ms| time_ms.saturating_add_unsigned(ms));
        reached_ms.unwrap_or(i64::MAX).max(own.held_until_ms)
    }

    /// Replaces the retentions of all tenants by those that an entry sets.
    pub fn replace(&mut self, wanted: TenantRetentions, clock: &Clock) {
        if clock.limits().active_series {
            let changed = wanted.into_iter().map(|(tenant, ms)| {
                let own = self
                    .by_tenant
                    .get(&tenant)
                    .unwrap_or(&Own::NONE)
                    .changed_to(ms, clock);
                (tenant, own)
            });
            self.by_tenant = changed.collect();
            return;
        }
        self.by_tenant.retain(|_, own| {
            own.floor_ms = own.watermark_ms(clock.expiry_ms());
            own.retention_ms = None;
            own.floor_ms > clock.watermark_ms
        });
        for (tenant, ms) in wanted {
            self.by_tenant.entry(tenant).or_insert(Own::NONE).retention_ms = Some(ms);
        }
    }

    /// Keeps the watermarks of all tenants where they are until `until_ms`.
    pub fn hold(&mut self, until_ms: i64, clock: &Clock) {
        for own in self.by_tenant.values_mut() {
            own.floor_ms = own.watermark_ms(clock.expiry_ms());
            own.held_until_ms = own.held_until_ms.max(until_ms);
        }
    }

    /// Returns the retentions that the last entry has set.
    pub fn wanted(&self) -> impl Iterator<Item = (&str, u64)> {
        let own = self.by_tenant.iter();
        own.filter_map(|(tenant, own)| Some((tenant.as_str(), own.retention_ms?)))
    }

    /// Appends the retentions, without their holds.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.by_tenant.len() as u64);
        for (tenant, own) in &self.by_tenant {
            put_bytes(out, tenant.as_bytes());
            put_u64(out, own.retention_ms.unwrap_or(u64::MAX));
            put_i64(out, own.floor_ms);
        }
    }

    /// Reads what [`Self::encode`] wrote.
    pub fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut by_tenant = BTreeMap::new();
        for _ in 0..reader.varint_usize().filter(|n| *n <= reader.remaining())? {
            let tenant = take_tenant(reader)?;
            let retention_ms = Some(reader.varint()?).filter(|ms| *ms < u64::MAX);
            let floor_ms = reader.varint_i64()?;
            by_tenant.insert(
                tenant,
                Own {
                    retention_ms,
                    floor_ms,
                    ..Own::NONE
                },
            );
        }
        Some(Self { by_tenant })
    }

    /// Appends each tenant's `held_until_ms`, which is stored from format level 6 on.
    pub fn encode_holds(&self, out: &mut Vec<u8>) {
        self.by_tenant
            .values()
            .for_each(|own| put_i64(out, own.held_until_ms));
    }

    /// Reads what [`Self::encode_holds`] wrote.
    pub fn decode_holds(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        for own in self.by_tenant.values_mut() {
            own.held_until_ms = reader.varint_i64()?;
        }
        Some(())
    }
}

fn take_tenant(reader: &mut Reader<'_>) -> Option<String> {
    let tenant = reader.text()?;
    (!tenant.is_empty() && tenant.len() <= MAX_TENANT_BYTES).then(|| tenant.to_owned())
}

/// Appends the body of the entry that sets retentions.
pub(crate) fn put_retentions(out: &mut Vec<u8>, retentions: &TenantRetentions) {
    put_u64(out, retentions.len() as u64);
    for (tenant, ms) in retentions {
        put_bytes(out, tenant.as_bytes());
        put_u64(out, *ms);
    }
}

/// Reads what [`put_retentions`] wrote.
pub(crate) fn take_retentions(reader: &mut Reader<'_>) -> Option<TenantRetentions> {
    let mut retentions = TenantRetentions::new();
    for _ in 0..reader.varint_usize().filter(|n| *n <= reader.remaining())? {
        let tenant = take_tenant(reader)?;
        retentions.insert(tenant, reader.varint().filter(|ms| *ms < u64::MAX)?);
    }
    Some(retentions)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    fn clock(now_hours: i64, watermark_hours: i64) -> Clock {
        Clock {
            now_ms: now_hours * HOUR_MS,
            watermark_ms: watermark_hours * HOUR_MS,
            ..Clock::START
        }
    }

    fn hours(of: &[(&str, i64)]) -> TenantRetentions {
        let of = of.iter();
        of.map(|(tenant, hours)| ((*tenant).to_owned(), (hours * HOUR_MS) as u64))
            .collect()
    }

    #[test]
    fn watermarks_follow_the_time_and_never_go_back() {
        let mut all = Retentions::default();
        let watermark = |all: &Retentions, tenant, clock| all.watermark_ms(tenant, &clock) / HOUR_MS;
        assert_eq!(watermark(&all, "a", clock(100, 20)), 20);
        all.replace(hours(&[("a", 10), ("b", 90)]), &clock(100, 20));
        assert_eq!(watermark(&all, "a", clock(100, 20)), 90);
        assert_eq!(
            watermark(&all, "b", clock(100, 20)),
            20,
            "that of all is the upper bound"
        );
        assert_eq!(watermark(&all, "c", clock(100, 20)), 20);
        assert_eq!(all.reaches("a", 95 * HOUR_MS), 105 * HOUR_MS);
        assert_eq!(all.latest_watermark_ms(&clock(101, 21)), 91 * HOUR_MS);
        // Lengthen the retention, and then remove it. Expired samples don't come back, and the tenant's watermark stays
        // where it is until the common watermark passes it.
        all.replace(hours(&[("a", 50)]), &clock(101, 21));
        assert_eq!(watermark(&all, "a", clock(110, 30)), 91);
        assert_eq!(all.wanted().collect::<Vec<_>>(), [("a", 50 * HOUR_MS as u64)]);
        all.replace(TenantRetentions::new(), &clock(110, 30));
        assert_eq!(all.wanted().count(), 0);
        assert_eq!(watermark(&all, "a", clock(170, 90)), 91);
        assert_eq!(all.reaches("a", 95 * HOUR_MS), i64::MAX);
        let mut bytes = Vec::new();
        all.encode(&mut bytes);
        assert_eq!(Retentions::decode(&mut Reader::new(&bytes)), Some(all.clone()));
        all.replace(TenantRetentions::new(), &clock(172, 92));
        assert_eq!(all, Retentions::default(), "nothing is left to remember");
    }
}
