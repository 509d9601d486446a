//! The earlier versions of dashboards. They have room of their own, in which the oldest make way, so no save fails for them.

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_cluster::table::Row;
use quorate_dashboards_api::Summary;
use quorate_sorting::Order as _;

use crate::limits::{Limits, counted_bytes};
use crate::rows::{self, Rows, Stored};

/// The rows that keep the value of a dashboard that is being replaced, and that remove the versions beyond the limits.
pub(crate) fn keep(tenant: &str, value: &Bytes, stored: &Rows, limits: Limits) -> Result<Vec<Row>, ApiError> {
    let Summary { uid, revision, .. } = Stored::decode(value)?.summary;
    let (key, own) = (
        rows::version_key(tenant, &uid, revision),
        rows::dashboard_versions(tenant, &uid),
    );
    let mut others = rows::below(stored, &rows::tenant_versions(tenant));
    // A key ends with its revision, which counts through all dashboards.
    others.order_by_key(|(key, _)| std::cmp::Reverse(key.last_chunk::<8>().copied()));
    let (mut count, mut bytes) = (1, counted_bytes(&key, value));
    let mut changed = vec![Row::new(key, Some(value.clone()))];
    for (key, value) in others {
        let is_own = key.starts_with(&own);
        count += usize::from(is_own);
        let is_surplus = is_own && count > limits.versions;
        if !is_surplus {
            bytes += counted_bytes(key, value);
        }
        if is_surplus || bytes > limits.tenant_bytes {
            changed.push(Row::new(key.clone(), None));
        }
    }
    Ok(changed)
}

/// The rows that remove all versions of a dashboard.
pub(crate) fn remove(tenant: &str, uid: &str, stored: &Rows) -> Vec<Row> {
    let versions = rows::below(stored, &rows::dashboard_versions(tenant, uid));
    versions
        .into_iter()
        .map(|(key, _)| Row::new(key.clone(), None))
        .collect()
}

/// The stored version and the earlier ones, newest first.
pub(crate) fn all(tenant: &str, uid: &str, current: &Bytes, stored: &Rows) -> Result<Vec<Stored>, ApiError> {
    let earlier = rows::below(stored, &rows::dashboard_versions(tenant, uid));
    let values = [current]
        .into_iter()
        .chain(earlier.into_iter().rev().map(|(_, value)| value));
    values.map(Stored::decode).collect()
}
