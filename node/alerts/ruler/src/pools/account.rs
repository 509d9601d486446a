//! A tenant's account in a memory pool.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_api::ApiError;
use quorate_proto::ErrorCode;

use super::{Kind, Pool, Sum};

/// Counts the memory that a tenant holds in a pool, and decides whether the tenant may have more.
pub(crate) struct Account {
    pool: Arc<Pool>,
    tenant: Arc<str>,
    /// A configured limit, which applies even if the pool has more room.
    max_bytes: usize,
    /// The bytes that the tenant holds, excluding reservations. The value changes only while the pool is locked.
    used_bytes: AtomicUsize,
    /// The part of `used_bytes` that the tenant holds legitimately: it was either loaded from storage, or within the
    /// tenant's limit at some time.
    allowed_bytes: AtomicUsize,
}

impl Account {
    pub(super) fn new(pool: Arc<Pool>, tenant: Arc<str>) -> Account {
        Account {
            pool,
            tenant,
            max_bytes: usize::MAX,
            used_bytes: AtomicUsize::new(0),
            allowed_bytes: AtomicUsize::new(usize::MAX),
        }
    }

    /// Returns the account with a configured limit of `max_bytes`.
    pub(crate) fn at_most(mut self, max_bytes: usize) -> Account {
        self.max_bytes = max_bytes;
        self
    }

    /// Returns the size of the pool, which all tenants share.
    pub(crate) fn pool_bytes(&self) -> usize {
        self.pool.total_bytes
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Records how many bytes the tenant holds, even if that is above its limit.
    pub(crate) fn set_used(&self, bytes: usize) {
        let mut held = self.pool.held.lock();
        let before_bytes = self.used_bytes.swap(bytes, Ordering::Relaxed);
        held.replace(&self.tenant, before_bytes, bytes);
        let limit_bytes = self.pool.limit_bytes(held.of_others(&self.tenant));
        let allowed_bytes = self.allowed_bytes.load(Ordering::Relaxed).max(limit_bytes);
        self.allowed_bytes
            .store(allowed_bytes.min(bytes), Ordering::Relaxed);
    }

    /// Returns how many bytes the tenant may hold, given what the other tenants hold now.
    pub(crate) fn limit_bytes(&self) -> usize {
        let others = self.pool.held.lock().of_others(&self.tenant);
        self.max_bytes.min(self.pool.limit_bytes(others))
    }

    /// Adds `more_bytes` to what the tenant holds, unless that exceeds its limit. No other tenant can grow between the
    /// check and the addition.
    pub(crate) fn grow(&self, more_bytes: usize) -> Result<(), ApiError> {
        let mut held = self.pool.held.lock();
        let others = held.of_others(&self.tenant);
        let limit_bytes = self.max_bytes.min(self.pool.limit_bytes(others));
        let wanted_bytes = held.of(&self.tenant).saturating_add(more_bytes);
        if more_bytes > 0 && wanted_bytes > limit_bytes {
            return Err(self.refusal(wanted_bytes, limit_bytes, others.bytes));
        }
        held.replace(&self.tenant, 0, more_bytes);
        self.used_bytes.fetch_add(more_bytes, Ordering::Relaxed);
        Ok(())
    }

    fn refusal(&self, wanted_bytes: usize, limit_bytes: usize, others_bytes: usize) -> ApiError {
        let (things, remedy) = match self.pool.kind {
            Kind::Rules => (
                "rules and the notification configuration",
                "store fewer rules, delete some first",
            ),
            Kind::Silences => ("silences and overrides", "expire some silences first"),
            Kind::Dashboards => ("dashboards, their versions and annotations", "delete some first"),
            Kind::Alerts | Kind::Notifications | Kind::History => ("alerts", "resolve some first"),
        };
        let what = format!(
            "the {things} of tenant {} would take {} KiB of memory, and may take {} KiB, because all tenants share {} KiB \
             for them and the others hold {} KiB; {remedy}, or ask the operator to raise memory.budget_bytes",
            self.tenant,
            wanted_bytes.div_ceil(1 << 10),
            limit_bytes >> 10,
            self.pool.total_bytes >> 10,
            others_bytes >> 10
        );
        ApiError::new(ErrorCode::TooLarge, what)
    }

    /// Returns an empty reservation, for work that runs outside the tenant's worker, such as an evaluation.
    pub(crate) fn reservation(self: &Arc<Account>) -> Reservation {
        Reservation {
            account: self.clone(),
            bytes: 0,
        }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.set_used(0);
    }
}

/// Bytes that are charged to a tenant until the reservation is dropped.
pub(crate) struct Reservation {
    account: Arc<Account>,
    bytes: usize,
}

impl Reservation {
    /// Grows to at least `bytes`. Returns `false` if that exceeds the tenant's limit.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let max_bytes = self.account.max_bytes;
        self.grow_within(bytes, |pool, others| max_bytes.min(pool.limit_bytes(others)))
    }

    /// Like `grow_to`, but may exceed the tenant's limit, including the configured one. It is for small reservations,
    /// which the tenant's large reservations must not block.
    ///
    /// The tenant's total usage is still bounded. The bound is the greater of the tenant's share of the pool and
    /// `allowed_bytes`, plus the tenant's assured amount (see `pools/mod.rs`).
    pub(crate) fn grow_beyond_limit_to(&mut self, bytes: usize) -> bool {
        self.grow_beyond_share(bytes, usize::MAX)
    }

    /// Like `grow_beyond_limit_to`, but the configured limit still applies. It lets a rule's alerts grow slightly, even
    /// if other tenants have since taken more of the pool.
    pub(crate) fn grow_beyond_share_to(&mut self, bytes: usize) -> bool {
        self.grow_beyond_share(bytes, self.account.max_bytes)
    }

    fn grow_beyond_share(&mut self, bytes: usize, max_bytes: usize) -> bool {
        let allowed_bytes = self.account.allowed_bytes.load(Ordering::Relaxed);
        let allowed_bytes = allowed_bytes.min(self.account.used_bytes());
        self.grow_within(bytes, |pool, others| {
            let share_bytes = pool.limit_bytes(others).max(allowed_bytes);
            max_bytes.min(share_bytes + pool.assured_bytes(others))
        })
    }

    fn grow_within(&mut self, bytes: usize, limit_beside: impl FnOnce(&Pool, Sum) -> usize) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        let Account { pool, tenant, .. } = &*self.account;
        let mut held = pool.held.lock();
        let wanted_bytes = (held.of(tenant) - self.bytes).saturating_add(bytes);
        if wanted_bytes > limit_beside(pool, held.of_others(tenant)) {
            return false;
        }
        held.replace(tenant, self.bytes, bytes);
        self.bytes = bytes;
        true
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let Account { pool, tenant, .. } = &*self.account;
        pool.held.lock().replace(tenant, self.bytes, 0);
    }
}
