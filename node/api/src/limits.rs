//! The limits that can be changed while the cluster runs.

const HOUR_MS: u64 = 3_600_000;

/// A limit that can be changed: its name, and what it bounds.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    /// As in the configuration below `limits.`
    pub name: &'static str,
    /// Whether a tenant can have one of its own.
    pub by_tenant: bool,
    /// Whether the value is a time in milliseconds.
    pub is_time: bool,
    /// Its least value.
    pub least: u64,
    /// Its largest value.
    pub most: u64,
}

const fn limit(name: &'static str, by_tenant: bool, is_time: bool, least: u64, most: u64) -> Limit {
    Limit {
        name,
        by_tenant,
        is_time,
        least,
        most,
    }
}

const YEARS_MS: u64 = 100 * 365 * 24 * HOUR_MS;
const U32: u64 = u32::MAX as u64;

/// How long samples are kept. That of all tenants is the upper bound of a tenant's own.
pub const RETENTION: Limit = limit("retention", true, true, HOUR_MS, YEARS_MS);

/// Every limit that can be changed.
pub const LIMITS: &[Limit] = &[
    limit("ooo_window", false, true, 0, YEARS_MS),
    RETENTION,
    limit("max_ahead", false, true, 0, YEARS_MS),
    limit("max_series_per_shard", false, false, 1, U32),
    limit("max_exemplars_per_shard", false, false, 0, U32),
    limit("max_metadata_per_shard", false, false, 0, U32),
    limit("max_series", true, false, 0, u64::MAX),
    limit("max_samples_per_second", true, false, 0, u64::MAX),
    limit("max_labels", true, false, 1, U32),
    limit("max_label_name_bytes", true, false, 8, U32),
    limit("max_label_value_bytes", true, false, 1, U32),
];
