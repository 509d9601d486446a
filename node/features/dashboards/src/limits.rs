//! What a tenant may store, and how it is counted.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;

/// The minimum size that is charged for a dashboard. It bounds the number of rows, which matters because every flush
/// and every new leader copies all rows.
pub(crate) const MIN_BYTES: usize = 4 << 10;

/// The limits on what a tenant may store. Sizes refer to the stored rows, so they are measured after compression.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum number of dashboards of a tenant.
    pub tenant_dashboards: usize,
    /// The maximum total size of a tenant's dashboards. The same limit applies separately to their earlier versions,
    /// and to the tenant's annotations.
    pub tenant_bytes: usize,
    /// The maximum number of earlier versions of a dashboard.
    pub versions: usize,
    /// The maximum number of annotations of a tenant.
    pub annotations: usize,
    /// The maximum number of tenants with dashboards, and separately of tenants with annotations. Every replica of the
    /// rules group holds all their rows in memory.
    pub tenants: usize,
    /// The number of bytes by which the tenant's [memory](crate::held_bytes) may still grow. Beyond that, the tenant's
    /// oldest versions or annotations are removed to make room for new ones.
    pub room_bytes: usize,
}

impl Limits {
    /// The limits that every cluster uses.
    pub const STANDARD: Limits = Limits {
        tenant_dashboards: 1_000,
        tenant_bytes: 8 << 20,
        versions: 20,
        annotations: 10_000,
        tenants: 1_000,
        room_bytes: usize::MAX,
    };

    pub(crate) fn too_many_tenants(self, things: &str) -> ApiError {
        let what = format!(
            "{} tenants may have {things}, and that many have them; ask the cluster's operator",
            self.tenants
        );
        ApiError::new(ErrorCode::TooLarge, what)
    }
}

pub(crate) fn counted_bytes(key: &[u8], value: &[u8]) -> usize {
    MIN_BYTES.max(key.len() + value.len())
}
