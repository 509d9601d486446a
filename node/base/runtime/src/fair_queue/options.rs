//! The limits of a queue, and the errors that name them.

use std::fmt;

/// A maximum number of requests, with the setting that changes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    pub(super) max: usize,
    setting: Option<&'static str>,
}

impl Bound {
    /// No maximum.
    pub const NONE: Bound = Bound::fixed(usize::MAX);

    /// A maximum that users can't change.
    pub const fn fixed(max: usize) -> Bound {
        Bound { max, setting: None }
    }

    /// A maximum that comes from a configuration key or a limit.
    pub const fn set_by(setting: &'static str, max: usize) -> Bound {
        Bound {
            max,
            setting: Some(setting),
        }
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the limit is {}", self.max)?;
        self.setting
            .map_or(Ok(()), |setting| write!(f, ", from {setting}"))
    }
}

/// The permits that a queue reserves for tenants with no running request, so that those tenants needn't wait at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reserve {
    /// Reserves this many of the `max_running` permits. The number must be less than `max_running`.
    Permits(usize),
    /// One permit for each tenant, in addition to `max_running`.
    OnePerTenant,
}

/// The name and the limits of a queue.
#[derive(Debug, Clone, Copy)]
pub struct QueueOptions {
    /// The value of the label `queue` in metrics.
    pub name: &'static str,
    /// The plural noun that error messages use for the queue's requests.
    pub requests: &'static str,
    /// The maximum number of running requests of all tenants together.
    pub max_running: Bound,
    /// The maximum number of running requests of one tenant.
    pub max_running_per_tenant: Bound,
    /// The maximum number of waiting requests of one tenant. Further requests are refused at once.
    pub max_waiting_per_tenant: Bound,
    /// The permits that are reserved for tenants without a running request.
    pub reserve: Reserve,
}

impl QueueOptions {
    /// The options of a queue without any limit.
    pub const fn new(name: &'static str, requests: &'static str) -> QueueOptions {
        QueueOptions {
            name,
            requests,
            max_running: Bound::NONE,
            max_running_per_tenant: Bound::NONE,
            max_waiting_per_tenant: Bound::NONE,
            reserve: Reserve::Permits(0),
        }
    }
}

/// Why a request got no permit. Each variant holds the noun for the queue's requests, and the limit that was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The tenant's queue is full.
    #[error("too many {0} of this tenant are waiting on this node ({1}); retry later")]
    Full(&'static str, Bound),
    /// The deadline passed while the tenant was at its limit of running requests.
    #[error("the request timed out while it waited for other {0} of this tenant ({1}); retry later")]
    TenantBusy(&'static str, Bound),
    /// The deadline passed while all permits were in use.
    #[error("the request timed out while it waited for other {0} on this node ({1}); retry later")]
    NodeBusy(&'static str, Bound),
}
