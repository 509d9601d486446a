//! The earlier versions of dashboards. They have their own space limit, and the oldest are removed to stay within it.

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_cluster::table::Row;
use quorate_dashboards_api::Summary;
use quorate_sorting::Order as _;

use crate::limits::{Limits, counted_bytes};
use crate::memory::row_bytes;
use crate::rows::{self, Rows, Stored};

/// Returns the rows that keep the `replaced` dashboard as a version, and that remove the versions beyond the limits.
/// `new_bytes` is the memory of the dashboard that is being saved.
pub(crate) fn keep(
    tenant: &str,
    replaced: Option<&Bytes>,
    new_bytes: usize,
    stored: &Rows,
    limits: Limits,
) -> Result<Vec<Row>, ApiError> {
    let mut others = rows::below(stored, &rows::tenant_versions(tenant));
    // Sort the newest first. A key ends with its revision, and the revisions of all dashboards come from one counter.
    others.order_by_key(|(key, _)| std::cmp::Reverse(key.last_chunk::<8>().copied()));
    let held_bytes: usize = others.iter().map(|(key, value)| row_bytes(key, value)).sum();
    let max_memory_bytes = limits.room_bytes.saturating_add(held_bytes);
    let mut memory_bytes = new_bytes;
    let mut bytes = 0;
    let mut own_prefix = None;
    let mut changed = Vec::new();
    if let Some(value) = replaced {
        let Summary { uid, revision, .. } = Stored::decode(value)?.summary;
        let key = rows::version_key(tenant, &uid, revision);
        own_prefix = Some(rows::dashboard_versions(tenant, &uid));
        bytes += counted_bytes(&key, value);
        // Only the new key is counted, because the replaced dashboard's value is in memory already.
        memory_bytes += key.len();
        // If there is no room for the version, drop it instead of refusing the save. A tenant at its limit can then
        // still change and shrink its dashboards.
        if memory_bytes <= max_memory_bytes {
            changed.push(Row::new(key, Some(value.clone())));
        }
    }
    let mut own_count = 1;
    for (key, value) in others {
        let is_own = own_prefix.as_ref().is_some_and(|prefix| key.starts_with(prefix));
        own_count += usize::from(is_own);
        let is_surplus = is_own && own_count > limits.versions;
        if !is_surplus {
            bytes += counted_bytes(key, value);
            memory_bytes += row_bytes(key, value);
        }
        if is_surplus || bytes > limits.tenant_bytes || memory_bytes > max_memory_bytes {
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
