//! Reads and changes limits. They are changed in the meta group, and take effect once every shard's log has them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::{
    ApiError, BackupApi, Change, LIMITS, Limit, LimitChanges, LimitValue, LimitsInForce, RETENTION,
    Readiness, check_tenant,
};
use quorate_cluster::meta::{Command, Reply};
use quorate_cluster::{Audit, CurrentView, View};
use quorate_config::local_retention::{self, LocalRetention};
use quorate_config::{LimitsConfig, Origin, duration, show_limit};
use quorate_proto::ErrorCode;
use quorate_runtime::next_tick;
use quorate_write::ShardCommands;

/// How long a node waits for its own view to show a change that its replica of the meta group has applied.
const LEARNED_WITHIN: Duration = Duration::from_secs(2);

/// Returns the limits in force for all tenants, or for one.
pub(super) fn in_force(view: &View, tenant: Option<&str>) -> LimitsInForce {
    let mut own = tenant.map(|tenant| view.tenants.own(tenant)).unwrap_or_default();
    own.retain(|name, value| name != RETENTION.name || *value <= view.limits.retention_ms);
    let value = |limit: &'static Limit| LimitValue {
        limit,
        value: own
            .get(limit.name)
            .copied()
            .unwrap_or_else(|| view.tenants.limit(limit, None, &view.limits)),
        own: own.contains_key(limit.name),
    };
    LimitsInForce {
        limits: LIMITS.iter().map(value).collect(),
        tenants: view.tenants.with_limits().map(str::to_owned).collect(),
    }
}

/// Refuses a local retention that can't work. The meta group can't make this check, because the result depends on the
/// node's configuration.
pub(super) fn check_local_retentions(wanted: &LimitChanges, backups: &dyn BackupApi) -> Result<(), ApiError> {
    // The changes for a single tenant aren't checked here, because the meta group refuses a tenant's local retention.
    for (name, value) in wanted.changes.iter().filter(|_| wanted.tenant.is_none()) {
        let (Some(local), Some(value_ms)) = (LocalRetention::named(name), *value) else {
            continue;
        };
        let status = backups.status(0)?;
        if let Some(why) = local.refusal(value_ms, !status.store.is_empty(), status.interval_ms > 0) {
            return Err(ApiError::new(ErrorCode::BadData, format!("{name}: {why}")));
        }
    }
    Ok(())
}

/// Changes limits, and waits until every shard has applied them.
pub(super) async fn set(
    view: &CurrentView,
    audit: &Audit,
    commands: &ShardCommands,
    timeout: Duration,
    wanted: LimitChanges,
    record: Change,
) -> Result<LimitsInForce, ApiError> {
    if let Some(tenant) = &wanted.tenant {
        check_tenant(tenant)?;
    }
    let before_ms = retention_ms(&*view.known()?, wanted.tenant.as_deref());
    let command = Command::SetLimits {
        tenant: wanted.tenant.clone(),
        changes: wanted.changes.clone(),
    };
    let command = audit.recorded(record, command).await?;
    if let Reply::Refused(why) = commands.set_limits(&command).await? {
        return Err(ApiError::new(ErrorCode::BadData, why));
    }
    // The limits are set even if a later step fails. A shard without a leader gets them when it has elected one.
    let unconfirmed = |error: ApiError| {
        let what = format!("the limits are set, but not in force everywhere yet: {error}");
        ApiError::new(error.code, what)
    };
    // Wait until this node has applied the change. `spread_limits` asks the shards only for limits as new as those that
    // this node knows, so they could otherwise keep the old limits.
    audit.meta.catch_up(timeout).await.map_err(unconfirmed)?;
    let is_up_to_date = |view: &View| audit.meta.has_limits_in(view);
    view.learn(LEARNED_WITHIN, is_up_to_date).await;
    let tenant = wanted.tenant.as_deref();
    warn_of_retention(&*view.known()?, &wanted, before_ms);
    warn_of_local_retentions(&*view.known()?, &wanted);
    let shards: Vec<u32> = view.get().map(|v| v.shards().collect()).unwrap_or_default();
    let deadline = Instant::now() + timeout;
    let spread = commands.spread_limits(shards.into_iter(), deadline);
    spread.await.map_err(unconfirmed)?;
    Ok(in_force(&*view.known()?, tenant))
}

fn retention_ms(view: &View, tenant: Option<&str>) -> u64 {
    let own = tenant.and_then(|tenant| view.retentions.get(tenant));
    own.copied().unwrap_or(view.limits.retention_ms)
}

/// Logs the warning about a changed retention. The command line prints the same warning, but callers that use gRPC
/// directly wouldn't see it otherwise.
fn warn_of_retention(view: &View, wanted: &LimitChanges, before_ms: u64) {
    let Some((_, Some(wanted_ms))) = wanted.changes.iter().rfind(|(name, _)| name == RETENTION.name) else {
        return;
    };
    let tenant = wanted.tenant.as_deref();
    let in_force_ms = retention_ms(view, tenant);
    let [before, in_force] = [before_ms, in_force_ms].map(duration::format_ms);
    if in_force_ms < before_ms {
        tracing::warn!(
            tenant,
            "the retention was shortened from {before} to {in_force}; older samples go"
        );
    } else if in_force_ms < *wanted_ms {
        tracing::warn!(
            tenant,
            "a tenant's retention is longer than that of all, so it keeps samples for {in_force}"
        );
    }
}

/// Logs the warnings about the local retentions that a change affects. The command line prints the same warnings, but
/// callers that use gRPC directly wouldn't see them otherwise.
fn warn_of_local_retentions(view: &View, wanted: &LimitChanges) {
    for local in local_retention::ALL {
        if wanted.tenant.is_none() && wanted.changes.iter().any(|(name, _)| local.depends_on(name)) {
            for warning in local.warnings(|limit| view.tenants.limit(limit, None, &view.limits)) {
                tracing::warn!("{}: {warning}", local.limit.name);
            }
        }
    }
}

/// Warns once about every limit whose value in the configuration differs from the cluster's.
pub async fn warn_of_unused_limits(
    view: Arc<CurrentView>,
    readiness: Arc<Readiness>,
    configured: LimitsConfig,
    origins: BTreeMap<String, Origin>,
) {
    // Wait until this node is ready, because its view may lack a change of limits until then.
    while !readiness.pending().is_empty() {
        next_tick(Duration::from_millis(200)).await;
    }
    let view = view.until(|_| true).await;
    for limit in LIMITS {
        let name = limit.name;
        let given = configured.get(limit);
        let in_force = view.tenants.limit(limit, None, &view.limits);
        if let Some(origin) = origins.get(&format!("limits.{name}"))
            && given != in_force
        {
            let given = show_limit(limit, given);
            let in_force = show_limit(limit, in_force);
            tracing::warn!(
                "{origin}: limits.{name} is {given}, but the cluster has {in_force}: the configuration gives limits only to \
                 a new cluster. Remove the key, or change the limit: quorate cluster limits set {name}={given}"
            );
        }
    }
}
