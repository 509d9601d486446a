//! The commands that an operator sends during faults: deletions, quotas of series, retentions and other limits.

use std::collections::BTreeMap;

use quorate_storage::{Limits, Quota};

use crate::content::{Erasure, Order};
use crate::plan::Plan;
use crate::random::Random;
use crate::series::{Selector, TENANTS, labels};

/// Returns a random command of an operator.
pub fn order(random: &mut Random, plan: &Plan, now_ms: i64) -> Order {
    let limited = plan.limits.quota_epoch > 0;
    match random.below(100) {
        0..40 if limited => {
            let tenant = random.below(TENANTS.len() as u64) as usize;
            // Some grants get the next epoch instead of the plan's. Depending on the shard's current epoch, a grant may
            // thus be stale or early.
            let epoch = plan.limits.quota_epoch + u64::from(random.permille(100));
            let series = random.below(60);
            if plan.limits.active_series && random.permille(250) {
                return Order::Return(tenant, epoch);
            }
            Order::Quota(tenant, Quota { epoch, series })
        }
        40..50 => {
            let own = (0..TENANTS.len())
                .filter(|_| random.permille(400))
                .collect::<Vec<_>>();
            let own = own.into_iter().map(|tenant| {
                let retention_ms = random.between(500, 8_000) * plan.pace.unsigned_abs();
                (tenant, retention_ms)
            });
            Order::Retentions(own.collect::<BTreeMap<_, _>>())
        }
        50..66 => Order::Limits(Limits {
            retention_ms: plan.limits.retention_ms / 2 * random.pick(&[1, 2, 2, 6]),
            max_exemplars_per_shard: *random.pick(&[0, 3, 30]),
            max_metadata_per_shard: *random.pick(&[2, 20]),
            // A run that began before format level 6 may be upgraded.
            active_series: plan.limits.active_series || random.permille(300),
            ..plan.limits
        }),
        _ => Order::Delete(erasure(random, plan, now_ms)),
    }
}

fn erasure(random: &mut Random, plan: &Plan, now_ms: i64) -> Erasure {
    let mut back = |ms: u64| now_ms - random.below(ms) as i64 * plan.pace;
    let a = back(8_000);
    let b = back(8_000);
    let (start_ms, end_ms) = match random.below(6) {
        0 => (i64::MIN, i64::MAX),
        1 => (i64::MIN, a),
        2 => (a, i64::MAX),
        _ => (a.min(b), a.max(b)),
    };
    Erasure {
        selector: selector(random, plan, 500),
        start_ms,
        end_ms,
    }
}

/// Returns a random selector for some series of a tenant. Each label gets a matcher with the probability `permille`.
pub fn selector(random: &mut Random, plan: &Plan, permille: u64) -> Selector {
    let tenant = random.below(TENANTS.len() as u64) as usize;
    let (name, job, instance) = labels(random.below(u64::from(plan.series)) as u32);
    let mut matchers = Vec::new();
    for (label, value) in [("__name__", name), ("job", job), ("instance", instance)] {
        if random.permille(permille) {
            matchers.push((label, value, random.permille(800)));
        }
    }
    Selector { tenant, matchers }
}
