//! Limits the memory that the state of all tenants takes in the rules group (FUL-3).
//!
//! Each kind of state has its own *pool*, which is a fixed part of the memory budget. So dashboards, for example, can't
//! use up the memory for alerts.
//!
//! Most of a pool is *shared*. A tenant may hold two thirds of the shared space that the other tenants leave free. The
//! rest of the pool is a reserve for small tenants, which gives each tenant a small *assured* amount, so a new tenant
//! always gets some room. Only growth is refused. State that is already stored is kept.

mod account;
mod metrics;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::{HolderReport, PoolReport};
use quorate_fault::mutant;
use quorate_sorting::Order as _;

pub(crate) use self::account::{Account, Reservation};

/// The maximum number of tenants of each pool that are named in reports and metrics.
const MAX_HOLDERS: usize = 20;
/// The size of the reserve for small tenants is the pool's size divided by this.
const TOTAL_PER_KEPT_BYTE: usize = 4;
/// Each tenant's assured amount is the pool's size divided by this. The reserve has room for 64 tenants of that size.
const TOTAL_PER_ASSURED_BYTE: usize = 256;

/// The kinds of state that tenants store in the rules group. Each kind has its own pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Rule groups, and the notification configuration with its fragments.
    Rules,
    /// Alerts, with their acknowledgements.
    Alerts,
    /// The groups and pending notifications of alerts.
    Notifications,
    /// The alert history.
    History,
    /// Silences, and the overrides of schedules.
    Silences,
    /// Dashboards, their versions and annotations.
    Dashboards,
}

impl Kind {
    const ALL: [Kind; 6] = [
        Kind::Rules,
        Kind::Alerts,
        Kind::Notifications,
        Kind::History,
        Kind::Silences,
        Kind::Dashboards,
    ];

    fn name(self) -> &'static str {
        match self {
            Kind::Rules => "rules",
            Kind::Alerts => "alerts",
            Kind::Notifications => "notifications",
            Kind::History => "history",
            Kind::Silences => "silences",
            Kind::Dashboards => "dashboards",
        }
    }

    /// Returns the size of this kind's pool. An alert or a silence is charged once, but the leader holds it two or
    /// three times in memory, so these pools take more memory than their size.
    fn total_bytes(self, budget_bytes: usize) -> usize {
        match self {
            Kind::Rules => budget_bytes / 8,
            Kind::Alerts | Kind::Notifications | Kind::Dashboards => budget_bytes / 16,
            Kind::History | Kind::Silences => budget_bytes / 32,
        }
    }
}

/// The pools of a node. They are empty unless the node leads the rules group.
#[derive(Debug)]
pub struct Pools([Arc<Pool>; Kind::ALL.len()]);

/// A tenant's usage of a pool, and its limit. The usage can exceed the limit if the budget was lowered, or if other
/// tenants have been added.
pub(crate) struct Share {
    pub(crate) held_bytes: usize,
    pub(crate) limit_bytes: usize,
}

impl Pools {
    /// The pools of a node with this memory budget.
    pub(crate) fn new(budget_bytes: usize) -> Pools {
        Pools(Kind::ALL.map(|kind| {
            let total_bytes = kind.total_bytes(budget_bytes);
            let held = Held {
                assured_bytes: total_bytes / TOTAL_PER_ASSURED_BYTE,
                ..Held::default()
            };
            Arc::new(Pool {
                kind,
                total_bytes,
                held: Mutex::new(held),
            })
        }))
    }

    /// Opens an account for a tenant. Its bytes are charged to the pool until the account is dropped.
    pub(crate) fn account(&self, kind: Kind, tenant: &Arc<str>) -> Account {
        Account::new(self.0[kind as usize].clone(), tenant.clone())
    }

    /// Returns a tenant's usage and limit. On a node that isn't the leader, the limit is computed as if there were no
    /// other tenants.
    pub(crate) fn share(&self, kind: Kind, tenant: &str) -> Share {
        let pool = &self.0[kind as usize];
        let held = pool.held.lock();
        Share {
            held_bytes: held.of(tenant),
            limit_bytes: pool.limit_bytes(held.of_others(tenant)),
        }
    }

    /// Reports on the pools in which tenants hold anything.
    pub fn report(&self) -> Vec<PoolReport> {
        let reports = self.0.iter().map(|pool| pool.report());
        reports.filter(|report| report.used_bytes > 0).collect()
    }
}

#[derive(Debug)]
struct Pool {
    kind: Kind,
    total_bytes: usize,
    held: Mutex<Held>,
}

/// The total usage of a pool by some set of tenants.
#[derive(Debug, Default, Clone, Copy)]
struct Sum {
    bytes: usize,
    /// The part of `bytes` that lies within the tenants' assured amounts.
    assured_bytes: usize,
}

/// The usage of a pool by all tenants.
#[derive(Debug, Default)]
struct Held {
    by_tenant: HashMap<Arc<str>, usize>,
    all: Sum,
    /// The amount that each tenant is assured of.
    assured_bytes: usize,
}

impl Held {
    fn of(&self, tenant: &str) -> usize {
        self.by_tenant.get(tenant).copied().unwrap_or_default()
    }

    fn of_others(&self, tenant: &str) -> Sum {
        let own_bytes = self.of(tenant);
        Sum {
            bytes: self.all.bytes - own_bytes,
            assured_bytes: self.all.assured_bytes - own_bytes.min(self.assured_bytes),
        }
    }

    /// Updates a tenant's usage by subtracting `before_bytes` and adding `after_bytes`.
    fn replace(&mut self, tenant: &Arc<str>, before_bytes: usize, after_bytes: usize) {
        if before_bytes == after_bytes {
            return;
        }
        let others = self.of_others(tenant);
        let own_bytes = self.of(tenant) - before_bytes + after_bytes;
        self.all = Sum {
            bytes: others.bytes + own_bytes,
            assured_bytes: others.assured_bytes + own_bytes.min(self.assured_bytes),
        };
        match own_bytes {
            0 => self.by_tenant.remove(tenant),
            bytes => self.by_tenant.insert(tenant.clone(), bytes),
        };
    }
}

impl Pool {
    fn shared_bytes(&self) -> usize {
        self.total_bytes - self.total_bytes / TOTAL_PER_KEPT_BYTE
    }

    /// Returns the small amount that a tenant may hold even if large tenants fill the shared part. After an upgrade or
    /// after the budget was lowered, large tenants can together hold more than the shared part. That excess is ignored
    /// here, so that it can't use up the reserve.
    fn assured_bytes(&self, others: Sum) -> usize {
        let large_bytes = (others.bytes - others.assured_bytes).min(self.shared_bytes());
        let free_bytes = self
            .total_bytes
            .saturating_sub(others.assured_bytes + large_bytes);
        free_bytes.min(self.total_bytes / TOTAL_PER_ASSURED_BYTE)
    }

    /// Returns how many bytes a tenant may hold if the other tenants' total usage is `others`.
    fn limit_bytes(&self, others: Sum) -> usize {
        if mutant!("tenants_share_no_total") {
            return usize::MAX / 2;
        }
        let share_bytes = self.shared_bytes().saturating_sub(others.bytes) / 3 * 2;
        share_bytes.max(self.assured_bytes(others))
    }

    fn report(&self) -> PoolReport {
        let held = self.held.lock();
        let mut tenants: Vec<(&Arc<str>, &usize)> = held.by_tenant.iter().collect();
        tenants.order_by_key(|&(tenant, bytes)| (Reverse(*bytes), tenant));
        tenants.truncate(MAX_HOLDERS);
        let holders = tenants.into_iter().map(|(tenant, bytes)| HolderReport {
            tenant: tenant.to_string(),
            bytes: *bytes as u64,
            limit_bytes: self.limit_bytes(held.of_others(tenant)) as u64,
        });
        PoolReport {
            kind: self.kind.name().to_owned(),
            total_bytes: self.total_bytes as u64,
            used_bytes: held.all.bytes as u64,
            holders: holders.collect(),
        }
    }
}
