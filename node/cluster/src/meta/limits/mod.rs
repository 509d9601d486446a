//! Limits that change while the cluster runs, and the quotas that divide a tenant's series among shards.
//!
//! A tenant's series limit applies to the whole cluster, but each shard registers series without asking the other
//! shards. So each shard has a quota, and the meta group ensures that the quotas of a tenant never add up to more than
//! its limit. A shard that needs more quota asks for it. Quota is granted in steps that are small compared with the
//! limit, so that little is left unused on shards when the limit is reached.
//!
//! Every change of a series limit begins a new *epoch*. The old quotas are then void, and nothing is granted until
//! every shard has reported how many series it already has.
//!
//! From [`level::ACTIVE_SERIES`] on, shards return the quota that they don't use. Grants and returns are totals that
//! only grow. The meta group learns of a grant before the shard does, and of a return after the shard does. So the meta
//! group never counts less quota than a shard holds.

use std::collections::BTreeMap;

use quorate_api::limits::{
    MAX_CONCURRENT_QUERIES, MAX_LABEL_NAME_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_QUERY_RANGE,
    MAX_SAMPLES_PER_SECOND, MAX_SERIES,
};
use quorate_api::{INPUTS_SUFFIX, LIMITS, Limit, USAGE_TENANT};
use quorate_fault::mutant;
use quorate_raft_log::GroupId;
use quorate_series::show_duration_ms;
use quorate_storage::TenantRetentions;
use serde::{Deserialize, Serialize};

use crate::level;

/// All shards together may hold `1 / UNUSED_SHARE` of a tenant's limit as unused quota, which is 2.5 %.
const UNUSED_SHARE: u64 = 40;
/// The maximum number of tenants that may have limits or quotas.
const MAX_TENANTS: usize = 100_000;
/// The key under which `Tenants::limits` holds the cluster-wide values of the limits that [`ClusterLimits`] has no
/// field for. It can't collide with a tenant, whose name can't contain a slash.
const CLUSTER_KEY: &str = "/cluster";

/// The cluster-wide values of the eleven oldest limits. The fields are stored by position, so the struct can't grow:
/// [`Tenants`] stores the values of later limits by name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterLimits {
    /// How far behind its series' newest sample an out-of-order sample may be.
    pub ooo_window_ms: u64,
    /// Age at which samples expire.
    pub retention_ms: u64,
    /// How far ahead of the leader's clock a sample may be.
    pub max_ahead_ms: u64,
    /// The maximum number of series in a shard. Further ones are rejected.
    pub max_series_per_shard: u64,
    /// The maximum number of exemplars that a shard keeps for each tenant. The shard keeps the newest exemplars.
    pub max_exemplars_per_shard: u64,
    /// The maximum number of metric families whose metadata a shard keeps for each tenant. The shard keeps the families
    /// that arrived first.
    pub max_metadata_per_shard: u64,
    /// The maximum number of labels of one series, including `__name__`.
    pub max_labels: u32,
    /// The maximum length of a label name, in bytes.
    pub max_label_name_bytes: u32,
    /// The maximum length of a label value, in bytes.
    pub max_label_value_bytes: u32,
    /// The maximum number of series of one tenant in the whole cluster; 0 is no limit.
    pub max_series: u64,
    /// The maximum samples per second that one node accepts from one tenant; 0 is no limit.
    pub max_samples_per_second: u64,
}

/// Why a change of limits, or a request for quota, is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum LimitError {
    #[error("there is no limit {0}, expected one of {names}", names = limit_names())]
    Unknown(String),
    #[error("{0} is the same for all tenants")]
    NotByTenant(&'static str),
    #[error("{0} of all tenants has no default to go back to")]
    NoDefault(&'static str),
    #[error("expected {name} from {min} to {max}, found {found}")]
    OutOfRange {
        name: &'static str,
        min: String,
        max: String,
        found: String,
    },
    #[error("{0} can't be set before the upgrade is finished; run `quorate cluster finalize` first")]
    NeedsLevel(&'static str),
    #[error("{MAX_TENANTS} tenants have limits of their own already")]
    TooManyOverrides,
    #[error("{MAX_TENANTS} tenants have series already")]
    TooManyQuotas,
    #[error("the limits have changed (epoch {current}, not {requested}); retry")]
    OtherEpoch { current: u64, requested: u64 },
    #[error("there is no shard {0}")]
    NoShard(GroupId),
}

fn limit_names() -> String {
    let names: Vec<&str> = LIMITS.iter().map(|limit| limit.name).collect();
    names.join(", ")
}

/// The response to a [`LeaseRequest`].
pub(super) enum Lease {
    /// The total that the shard was granted in this epoch, or `u64::MAX` if the tenant has no limit.
    Granted(u64),
    /// Nothing is granted until the listed shards have reported their series.
    Awaits(Vec<GroupId>),
}

/// The limits that tenants override, and the quotas of their series.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenants {
    /// The overrides, keyed by tenant and by the name of the limit. The entry [`CLUSTER_KEY`] holds cluster-wide
    /// values.
    limits: BTreeMap<String, BTreeMap<String, u64>>,
    /// The total quota that was granted to each shard that has reported its series, keyed by tenant and shard.
    leases: Totals,
    /// The number of times that a series limit has changed.
    changes: u64,
    /// How much of `leases` the shards have returned. It is stored after the other fields, because earlier releases
    /// lack it.
    #[serde(skip)]
    pub(super) returned: Totals,
}

/// Amounts of quota in series, summed since the epoch began, and keyed by tenant and shard.
type Totals = BTreeMap<String, BTreeMap<GroupId, u64>>;

fn total(totals: &Totals, tenant: &str, shard: GroupId) -> u64 {
    let of_shard = totals.get(tenant).and_then(|of_tenant| of_tenant.get(&shard));
    of_shard.copied().unwrap_or(0)
}

/// Returns the value of a limit for [`USAGE_TENANT`], given the cluster's value. Some limits are lifted, because nobody
/// can raise a limit for that tenant, and the nodes themselves bound what they write to it.
///
/// The tenant doesn't exist before [`level::USAGE`], so replicas of earlier releases never grant it a different quota.
fn of_usage(limit: &Limit, of_cluster: u64) -> u64 {
    let is_any = |limits: &[Limit]| limits.iter().any(|one| one.name == limit.name);
    if is_any(&[
        MAX_SERIES,
        MAX_SAMPLES_PER_SECOND,
        MAX_CONCURRENT_QUERIES,
        MAX_QUERY_RANGE,
    ]) {
        0
    } else if is_any(&[MAX_LABELS, MAX_LABEL_NAME_BYTES, MAX_LABEL_VALUE_BYTES]) {
        of_cluster.max(limit.default)
    } else {
        of_cluster
    }
}

/// A shard asks for a larger share of a tenant's series.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The tenant.
    pub tenant: String,
    /// The shard.
    pub shard: GroupId,
    /// The epoch that the shard is in.
    pub epoch: u64,
    /// The total that the shard was granted in the epoch, according to its own log.
    pub held: u64,
    /// How many more series the shard needs. With 0, the request only reports `held`.
    pub wanted: u64,
}

/// A shard reports how much of a tenant's quota it has returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaReturn {
    /// The tenant.
    pub tenant: String,
    /// The shard.
    pub shard: GroupId,
    /// The epoch that the shard is in.
    pub epoch: u64,
    /// The total that the shard has returned in the epoch, according to its own log.
    pub returned: u64,
}

impl Tenants {
    /// Returns the state of a new cluster. `value` supplies the cluster-wide value of each limit that [`ClusterLimits`]
    /// has no field for.
    pub fn new(all: &ClusterLimits, value: impl Fn(&Limit) -> u64) -> Tenants {
        let mut tenants = Tenants::default();
        for limit in LIMITS.iter().filter(|limit| all.value(limit).is_none()) {
            tenants.set_for_cluster(limit, value(limit));
        }
        tenants
    }

    /// Returns the value of a limit for a tenant. Without a tenant, returns the value for all tenants that don't
    /// override it.
    pub fn limit(&self, limit: &Limit, tenant: Option<&str>, all: &ClusterLimits) -> u64 {
        let stored = |key: &str| self.limits.get(key)?.get(limit.name).copied();
        let value = tenant
            .and_then(|tenant| stored(tenant.strip_suffix(INPUTS_SUFFIX).unwrap_or(tenant)))
            .or_else(|| all.value(limit))
            .or_else(|| stored(CLUSTER_KEY))
            .unwrap_or(limit.default);
        match tenant {
            Some(USAGE_TENANT) => of_usage(limit, value),
            _ => value,
        }
    }

    fn set_for_cluster(&mut self, limit: &Limit, value: u64) {
        let values = self.limits.entry(CLUSTER_KEY.to_owned()).or_default();
        values.insert(limit.name.to_owned(), value);
    }

    /// The limits that a tenant has of its own, by name.
    pub fn own(&self, tenant: &str) -> BTreeMap<String, u64> {
        self.limits.get(tenant).cloned().unwrap_or_default()
    }

    /// The tenants that have limits of their own.
    pub fn with_limits(&self) -> impl Iterator<Item = &str> {
        self.limits
            .keys()
            .map(String::as_str)
            .filter(|tenant| !tenant.ends_with(INPUTS_SUFFIX) && *tenant != CLUSTER_KEY)
    }

    /// Returns the current epoch of quotas, which every shard has to adopt. It is 0 while no tenant has a series limit.
    pub fn quota_epoch(&self, all: &ClusterLimits) -> u64 {
        let own = |limits: &BTreeMap<String, u64>| limits.get("max_series").is_some_and(|max| *max > 0);
        if all.max_series > 0 || self.limits.values().any(own) {
            self.changes + 1
        } else {
            0
        }
    }

    /// Returns the retentions of the tenants that keep samples for less time than the cluster's retention, which is the
    /// upper bound.
    pub fn retentions(&self, all: &ClusterLimits) -> TenantRetentions {
        let own = self.limits.iter();
        let own = own.filter_map(|(tenant, own)| Some((tenant.clone(), *own.get("retention")?)));
        own.filter(|(_, ms)| *ms < all.retention_ms).collect()
    }

    /// Whether `other` has the same limits, in the same epoch of quotas. The quotas themselves may differ.
    pub(crate) fn has_limits_of(&self, other: &Tenants) -> bool {
        self.limits == other.limits && self.changes == other.changes
    }

    /// Whether `epoch` is later than the epoch of this state, which means that this state's limits are out of date.
    pub fn is_before(&self, epoch: u64) -> bool {
        self.changes + 1 < epoch
    }

    /// Returns the quota that all shards hold for a tenant: what they were granted, minus what they have returned.
    pub fn leased(&self, tenant: &str) -> u64 {
        let leases = self.leases.get(tenant).into_iter().flatten();
        leases.fold(0, |sum, (shard, granted)| {
            sum.saturating_add(granted.saturating_sub(self.returned(tenant, *shard)))
        })
    }

    /// Returns the total quota that was granted to a shard in this epoch.
    pub fn granted(&self, tenant: &str, shard: GroupId) -> u64 {
        total(&self.leases, tenant, shard)
    }

    /// Returns the total quota that a shard is known to have returned in this epoch.
    pub fn returned(&self, tenant: &str, shard: GroupId) -> u64 {
        total(&self.returned, tenant, shard)
    }

    /// Returns the tenants for which some shard has a quota in this epoch.
    pub fn with_quotas(&self) -> impl Iterator<Item = &str> {
        self.leases.keys().map(String::as_str)
    }

    /// Voids all quotas by skipping many epochs. This also voids the quotas of shards whose epoch is later than this
    /// state's, which can happen after a restore.
    pub(super) fn begin_distant_epoch(&mut self) {
        self.changes += 1 << 20;
        self.begin_epoch();
    }

    /// Makes all quotas void.
    pub(super) fn begin_epoch(&mut self) {
        self.changes += 1;
        self.leases.clear();
        self.returned.clear();
    }
}

impl ClusterLimits {
    /// Creates the limits, calling `value` for each.
    pub fn new(value: impl Fn(&Limit) -> u64) -> ClusterLimits {
        let mut all = ClusterLimits::default();
        for limit in LIMITS {
            all.set(limit, value(limit));
        }
        all
    }

    /// Returns the value of a limit, or `None` if this struct has no field for the limit.
    fn value(&self, limit: &Limit) -> Option<u64> {
        Some(match limit.name {
            "ooo_window" => self.ooo_window_ms,
            "retention" => self.retention_ms,
            "max_ahead" => self.max_ahead_ms,
            "max_series_per_shard" => self.max_series_per_shard,
            "max_exemplars_per_shard" => self.max_exemplars_per_shard,
            "max_metadata_per_shard" => self.max_metadata_per_shard,
            "max_series" => self.max_series,
            "max_samples_per_second" => self.max_samples_per_second,
            "max_labels" => self.max_labels.into(),
            "max_label_name_bytes" => self.max_label_name_bytes.into(),
            "max_label_value_bytes" => self.max_label_value_bytes.into(),
            _ => return None,
        })
    }

    /// Sets a limit to a value that was already checked. Returns whether this struct has a field for the limit.
    fn set(&mut self, limit: &Limit, value: u64) -> bool {
        let small = u32::try_from(value).unwrap_or(u32::MAX);
        match limit.name {
            "ooo_window" => self.ooo_window_ms = value,
            "retention" => self.retention_ms = value,
            "max_ahead" => self.max_ahead_ms = value,
            "max_series_per_shard" => self.max_series_per_shard = value,
            "max_exemplars_per_shard" => self.max_exemplars_per_shard = value,
            "max_metadata_per_shard" => self.max_metadata_per_shard = value,
            "max_series" => self.max_series = value,
            "max_samples_per_second" => self.max_samples_per_second = value,
            "max_labels" => self.max_labels = small,
            "max_label_name_bytes" => self.max_label_name_bytes = small,
            "max_label_value_bytes" => self.max_label_value_bytes = small,
            _ => return false,
        }
        true
    }
}

/// Changes limits of a cluster at format `level`. Either all changes are applied or none.
pub(super) fn set_limits(
    (all, tenants): (&mut ClusterLimits, &mut Tenants),
    level: u32,
    tenant: Option<&str>,
    changes: &[(String, Option<u64>)],
) -> Result<(), LimitError> {
    let mut checked = Vec::new();
    for (name, value) in changes {
        let limit = LIMITS.iter().find(|limit| limit.name == name);
        let limit = limit.ok_or_else(|| LimitError::Unknown(name.clone()))?;
        check(limit, level, tenant, *value)?;
        checked.push((limit, *value));
    }
    let before = (all.max_series, own_series(tenants));
    store((all, tenants), tenant, &checked)?;
    if before != (all.max_series, own_series(tenants)) {
        tenants.begin_epoch();
    }
    Ok(())
}

fn store(
    (all, tenants): (&mut ClusterLimits, &mut Tenants),
    tenant: Option<&str>,
    changes: &[(&Limit, Option<u64>)],
) -> Result<(), LimitError> {
    let Some(tenant) = tenant else {
        for (limit, value) in changes {
            if let Some(value) = *value
                && !all.set(limit, value)
            {
                tenants.set_for_cluster(limit, value);
            }
        }
        return Ok(());
    };
    let limits = &mut tenants.limits;
    if limits.len() >= MAX_TENANTS && !limits.contains_key(tenant) {
        return Err(LimitError::TooManyOverrides);
    }
    let own = limits.entry(tenant.to_owned()).or_default();
    for (limit, value) in changes {
        match value {
            Some(value) => own.insert(limit.name.to_owned(), *value),
            None => own.remove(limit.name),
        };
    }
    if own.is_empty() {
        limits.remove(tenant);
    }
    Ok(())
}

fn own_series(tenants: &Tenants) -> BTreeMap<String, u64> {
    let limits = &tenants.limits;
    let own =
        |(tenant, own): (&String, &BTreeMap<String, u64>)| Some((tenant.clone(), *own.get("max_series")?));
    limits.iter().filter_map(own).collect()
}

fn check(limit: &Limit, level: u32, tenant: Option<&str>, value: Option<u64>) -> Result<(), LimitError> {
    let name = limit.name;
    // Refuse a limit that is newer than the format level. Nodes of an earlier release would refuse its name, and all
    // replicas must reach the same state.
    if level < limit.level {
        return Err(LimitError::NeedsLevel(name));
    }
    if tenant.is_some() && !limit.by_tenant {
        return Err(LimitError::NotByTenant(name));
    }
    match value {
        None if tenant.is_none() => Err(LimitError::NoDefault(name)),
        Some(value) if !(limit.min..=limit.max).contains(&value) => {
            let show = |value: u64| {
                if limit.is_time {
                    show_duration_ms(value)
                } else {
                    value.to_string()
                }
            };
            let [min, max, found] = [limit.min, limit.max, value].map(show);
            Err(LimitError::OutOfRange {
                name,
                min,
                max,
                found,
            })
        }
        _ => Ok(()),
    }
}

/// Refuses a request that belongs to another epoch.
fn check_epoch(all: &ClusterLimits, tenants: &Tenants, requested: u64) -> Result<(), LimitError> {
    let current = tenants.quota_epoch(all);
    if requested != current {
        return Err(LimitError::OtherEpoch { current, requested });
    }
    Ok(())
}

/// Records the quota that a shard has returned, so that other shards can get it.
pub(super) fn take_back(
    all: &ClusterLimits,
    tenants: &mut Tenants,
    report: QuotaReturn,
) -> Result<(), LimitError> {
    check_epoch(all, tenants, report.epoch)?;
    let returned = report.returned.min(tenants.granted(&report.tenant, report.shard));
    if returned > tenants.returned(&report.tenant, report.shard) {
        tenants
            .returned
            .entry(report.tenant)
            .or_default()
            .insert(report.shard, returned);
    }
    Ok(())
}

/// Records the quota that one of the `shards` holds, and grants it more while the tenant's limit allows. Nothing more
/// is granted until all `shards` have reported their quota in this epoch.
pub(super) fn lease(
    (all, tenants): (&ClusterLimits, &mut Tenants),
    level: u32,
    shards: &[GroupId],
    request: LeaseRequest,
) -> Result<Lease, LimitError> {
    let LeaseRequest {
        tenant,
        shard,
        epoch,
        held,
        wanted,
    } = request;
    check_epoch(all, tenants, epoch)?;
    let limit = tenants.limit(&MAX_SERIES, Some(&tenant), all);
    if limit == 0 {
        return Ok(Lease::Granted(u64::MAX));
    }
    if !shards.contains(&shard) {
        return Err(LimitError::NoShard(shard));
    }
    let leases = &mut tenants.leases;
    if leases.len() >= MAX_TENANTS && !leases.contains_key(&tenant) {
        return Err(LimitError::TooManyQuotas);
    }
    let of_tenant = leases.entry(tenant.clone()).or_default();
    let lease = of_tenant.entry(shard).or_insert(held);
    *lease = held.max(*lease);
    let mut series = *lease;
    if wanted == 0 || series > held {
        return Ok(Lease::Granted(series));
    }
    let missing: Vec<GroupId> = shards
        .iter()
        .copied()
        .filter(|s| !of_tenant.contains_key(s))
        .collect();
    if !missing.is_empty() {
        return Ok(Lease::Awaits(missing));
    }
    let left = limit.saturating_sub(tenants.leased(&tenant));
    let mut step = limit / (UNUSED_SHARE * shards.len() as u64);
    if level >= level::ACTIVE_SERIES {
        // The step shrinks near the limit. Otherwise one shard would hold all of the remaining quota, which would have
        // to move between shards for every new series.
        step = step.min(left / (2 * shards.len() as u64));
    }
    series = series.saturating_add(wanted.max(step).min(left));
    if let Some(lease) = tenants
        .leases
        .get_mut(&tenant)
        .and_then(|of| of.get_mut(&shard))
        .filter(|_| !mutant!("quota_given_twice"))
    {
        *lease = series;
    }
    Ok(Lease::Granted(series))
}

#[cfg(test)]
mod tests;
