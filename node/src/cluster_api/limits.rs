//! Limits are changed in the meta group, and count once every shard's log has them.

use std::time::{Duration, Instant};

use quorate_api::{ApiError, Change, LIMITS, Limit, LimitChanges, LimitValue, LimitsInForce, check_tenant};
use quorate_cluster::View;
use quorate_cluster::meta::{Command, Reply};
use quorate_proto::ErrorCode;

use super::Administration;

/// How long a node may take to hear of a change of the meta group that it passed on.
const LEARNED_WITHIN: Duration = Duration::from_secs(2);

/// The limits that count for all tenants, or for one.
pub(super) fn in_force(view: &View, tenant: Option<&str>) -> LimitsInForce {
    let own = tenant.map(|tenant| view.tenants.own(tenant)).unwrap_or_default();
    let value = |limit: &'static Limit| LimitValue {
        limit,
        value: own
            .get(limit.name)
            .copied()
            .or_else(|| view.limits.value(limit.name))
            .unwrap_or_default(),
        own: own.contains_key(limit.name),
    };
    LimitsInForce {
        limits: LIMITS.iter().map(value).collect(),
        tenants: view.tenants.with_limits().map(str::to_owned).collect(),
    }
}

/// Changes limits, and has every shard apply them.
pub(super) async fn set(
    node: &Administration,
    wanted: LimitChanges,
    record: Change,
) -> Result<LimitsInForce, ApiError> {
    if let Some(tenant) = &wanted.tenant {
        check_tenant(tenant)?;
    }
    let command = Command::SetLimits {
        tenant: wanted.tenant.clone(),
        changes: wanted.changes.clone(),
    };
    let command = node.audit.recorded(record, command).await?;
    if let Reply::Refused(why) = node.commands.set_limits(&command).await? {
        return Err(ApiError::new(ErrorCode::BadData, why));
    }
    node.view.learn(LEARNED_WITHIN, |view| has(view, &wanted)).await;
    let tenant = wanted.tenant.as_deref();
    let shards: Vec<u32> = node.view.get().map(|v| v.shards().collect()).unwrap_or_default();
    let deadline = Instant::now() + node.timeout;
    let spread = node.commands.spread_limits(shards.into_iter(), tenant, deadline);
    // They are set; a shard without a leader gets them when it has one.
    spread.await.map_err(|e| {
        let what = format!("the limits are set, but not in force everywhere yet: {e}");
        ApiError::new(e.code, what)
    })?;
    Ok(in_force(&*node.view.known()?, tenant))
}

/// Whether the limits are as they were changed. They never will be if somebody else has changed them again.
fn has(view: &View, wanted: &LimitChanges) -> bool {
    let own = wanted.tenant.as_deref().map(|tenant| view.tenants.own(tenant));
    wanted.changes.iter().all(|(name, value)| match &own {
        Some(own) => own.get(name) == value.as_ref(),
        None => view.limits.value(name) == *value,
    })
}
