//! The state of a fair queue: which requests run, and which request starts next.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_fault::mutant;
use tokio::sync::oneshot;

use super::options::{Bound, QueueError, QueueOptions, Reserve};

/// What a queue holds, and what it has refused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// The name of the queue.
    pub name: &'static str,
    /// The requests that have a permit.
    pub running: usize,
    /// The requests that wait for a permit.
    pub waiting: usize,
    /// All requests that were refused because their tenant's queue was full.
    pub refused: u64,
    /// All requests whose deadline passed while they waited.
    pub timed_out: u64,
}

/// The number of a tenant's running requests, and the tenant's `served_at`. The tenant with the lowest rank gets the
/// next permit.
type Rank = (usize, u64);

#[derive(Debug)]
struct Tenant {
    name: Arc<str>,
    running: usize,
    max_running: Bound,
    /// The waiting requests by their ids, which increase with each request.
    waiting: BTreeMap<u64, oneshot::Sender<()>>,
    /// The logical time (`State::tick`) at which the tenant arrived, or last got or freed a permit. Freeing has to
    /// count too. Otherwise a tenant would get its permit straight back, ahead of a tenant that arrived while the
    /// request ran.
    served_at: u64,
}

impl Tenant {
    /// Returns the tenant's rank, or `None` if it has no waiting request or is at its limit.
    fn rank(&self) -> Option<Rank> {
        let (first_id, _) = self.waiting.first_key_value()?;
        if self.running >= self.max_running.max {
            return None;
        }
        if mutant!("first_come_first_served") {
            return Some((0, *first_id));
        }
        Some((self.running, self.served_at))
    }
}

#[derive(Debug)]
pub(super) struct State {
    options: QueueOptions,
    /// The tenants with a running or waiting request.
    tenants: HashMap<Arc<str>, Tenant>,
    /// The tenants that have a rank, which means that they have a waiting request and are below their own limit.
    ranked: BTreeMap<Rank, Arc<str>>,
    /// The number of tenants with a running request.
    running_tenants: usize,
    /// A logical clock, which also gives requests their ids.
    tick: u64,
    stats: QueueStats,
}

impl State {
    pub(super) fn new(options: QueueOptions) -> State {
        State {
            options,
            tenants: HashMap::new(),
            ranked: BTreeMap::new(),
            running_tenants: 0,
            tick: 0,
            stats: QueueStats {
                name: options.name,
                ..QueueStats::default()
            },
        }
    }

    pub(super) fn stats(&self) -> QueueStats {
        self.stats
    }

    /// Adds a request, and returns its tenant and its id. `start` is signalled when the request gets a permit.
    pub(super) fn enqueue(
        &mut self,
        tenant: &str,
        max_running: Bound,
        start: oneshot::Sender<()>,
    ) -> Result<(Arc<str>, u64), QueueError> {
        let mut tenant = self.take(tenant);
        let id = self.next_tick();
        let name = tenant.name.clone();
        tenant.max_running = self.within_options(max_running);
        tenant.waiting.insert(id, start);
        self.put(tenant);
        self.dispatch();
        let max_waiting = self.options.max_waiting_per_tenant;
        if self.tenants[&name].waiting.len() > max_waiting.max {
            self.leave(&name, id);
            self.stats.refused += 1;
            return Err(QueueError::Full(self.options.requests, max_waiting));
        }
        Ok((name, id))
    }

    pub(super) fn set_max_running(&mut self, tenant: &str, max_running: Bound) {
        let mut tenant = self.take(tenant);
        tenant.max_running = self.within_options(max_running);
        self.put(tenant);
        self.dispatch();
    }

    fn within_options(&self, max_running: Bound) -> Bound {
        std::cmp::min_by_key(max_running, self.options.max_running_per_tenant, |bound| {
            bound.max
        })
    }

    /// Removes a request, whether it runs or waits.
    pub(super) fn leave(&mut self, tenant: &str, id: u64) {
        let mut tenant = self.take(tenant);
        if tenant.waiting.remove(&id).is_none() {
            tenant.running -= 1;
            tenant.served_at = self.next_tick();
        }
        self.put(tenant);
        self.dispatch();
    }

    /// Counts a request whose deadline has passed, and returns its error.
    pub(super) fn time_out(&mut self, tenant: &str) -> QueueError {
        self.stats.timed_out += 1;
        match self.tenants.get(tenant) {
            Some(tenant) if tenant.running >= tenant.max_running.max => {
                QueueError::TenantBusy(self.options.requests, tenant.max_running)
            }
            _ => QueueError::NodeBusy(self.options.requests, self.options.max_running),
        }
    }

    /// Starts requests while there are permits. If the first tenant in the ranking can't get one, no later tenant can,
    /// because those run at least as many requests.
    fn dispatch(&mut self) {
        while let Some((_, name)) = self.ranked.first_key_value()
            && self.has_permit_for(&self.tenants[name])
        {
            let mut tenant = self.take(&name.clone());
            if let Some((_, start)) = tenant.waiting.pop_first() {
                // The send fails if the request is being canceled. Dropping the request's `Permit` then releases the
                // permit.
                let _ = start.send(());
                tenant.running += 1;
                tenant.served_at = self.next_tick();
            }
            self.put(tenant);
        }
    }

    fn has_permit_for(&self, tenant: &Tenant) -> bool {
        let running = self.stats.running;
        let max = self.options.max_running.max;
        match (self.options.reserve, tenant.running) {
            (Reserve::Permits(_), 0) => running < max,
            (Reserve::Permits(reserved), _) => running + reserved < max,
            (Reserve::OnePerTenant, 0) => true,
            (Reserve::OnePerTenant, _) => running - self.running_tenants < max,
        }
    }

    /// Takes a tenant out of the ranking and the totals, so that it can be changed and [put](Self::put) back.
    fn take(&mut self, name: &str) -> Tenant {
        let Some(tenant) = self.tenants.remove(name) else {
            return Tenant {
                name: name.into(),
                running: 0,
                max_running: Bound::NONE,
                waiting: BTreeMap::new(),
                served_at: self.next_tick(),
            };
        };
        if let Some(rank) = tenant.rank() {
            self.ranked.remove(&rank);
        }
        self.running_tenants -= usize::from(tenant.running > 0);
        self.stats.running -= tenant.running;
        self.stats.waiting -= tenant.waiting.len();
        tenant
    }

    fn put(&mut self, tenant: Tenant) {
        if tenant.running == 0 && tenant.waiting.is_empty() {
            return;
        }
        if let Some(rank) = tenant.rank() {
            self.ranked.insert(rank, tenant.name.clone());
        }
        self.running_tenants += usize::from(tenant.running > 0);
        self.stats.running += tenant.running;
        self.stats.waiting += tenant.waiting.len();
        self.tenants.insert(tenant.name.clone(), tenant);
    }

    fn next_tick(&mut self) -> u64 {
        self.tick += 1;
        self.tick
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.tenants.is_empty() && self.ranked.is_empty() && self.running_tenants == 0
    }
}
