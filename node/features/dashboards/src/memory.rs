//! The memory that the dashboards, versions and annotations of a tenant take.

use std::collections::HashMap;

use bytes::Bytes;
use quorate_cluster::table::Row;

use crate::rows::{self, Rows};

/// The approximate memory overhead of a row, in addition to its key and its value, on a replica that has flushed the
/// row.
const ROW_BYTES: usize = 256;

pub(crate) fn row_bytes(key: &[u8], value: &[u8]) -> usize {
    ROW_BYTES + key.len() + value.len()
}

/// Returns how much memory each tenant's dashboards, versions and annotations take among the `stored` rows of the rules
/// group.
pub fn held_bytes<'a>(stored: impl IntoIterator<Item = (&'a Bytes, &'a Bytes)>) -> HashMap<&'a str, usize> {
    let mut held = HashMap::new();
    for (key, value) in stored {
        if let Some(tenant) = rows::holder_of(key) {
            *held.entry(tenant).or_default() += row_bytes(key, value);
        }
    }
    held
}

/// Returns the memory of the `stored` rows that `changed` replaces or deletes, and the memory of the rows that
/// `changed` writes.
pub fn replaced_bytes(changed: &[Row], stored: &Rows) -> (usize, usize) {
    let stored: HashMap<&[u8], &[u8]> = stored.iter().map(|(key, value)| (&key[..], &value[..])).collect();
    let mut before_bytes = 0;
    let mut after_bytes = 0;
    for row in changed {
        let key = &row.key.0[..];
        if rows::holder_of(key).is_some() {
            before_bytes += stored.get(key).map_or(0, |value| row_bytes(key, value));
            after_bytes += row.value.as_ref().map_or(0, |value| row_bytes(key, &value.0));
        }
    }
    (before_bytes, after_bytes)
}
