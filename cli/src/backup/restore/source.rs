//! The interface through which a restore reads a backup. The `quorate` binary implements it, because this crate doesn't
//! know how groups are stored.

use std::path::PathBuf;

use quorate_api::ApiError;
use quorate_backup_store::{BackupStore, Manifest};
use quorate_line::Line;
use quorate_ruler_api::Definitions;
use quorate_span::Span;

/// One tenant of a backup.
#[derive(Clone)]
pub struct TenantSelection {
    /// Where the backup is.
    pub store: BackupStore,
    /// The backup.
    pub manifest: Manifest,
    /// The tenant.
    pub tenant: String,
    /// The directory into which a Raft group's spans or lines are unpacked. The reader creates it. An interrupted run
    /// may have left it behind.
    pub scratch_dir: PathBuf,
}

/// A tenant's data in the Raft group that stores rules, alerts and dashboards.
#[derive(Default)]
pub struct TenantRows {
    /// The tenant's rules, silences and notification configuration.
    pub definitions: Definitions,
    /// The tenant's dashboards.
    pub dashboards: Vec<StoredDashboard>,
}

/// A dashboard in a backup.
pub struct StoredDashboard {
    /// The uid of the dashboard.
    pub uid: String,
    /// Who changed the dashboard last.
    pub updated_by: String,
    /// Decompresses the dashboard's text. This is done on demand, because all texts together could take gigabytes.
    pub text: Box<dyn Fn() -> Result<String, ApiError> + Send>,
}

/// The numbers of a tenant's spans or lines that were not read.
#[derive(Debug, Clone, Copy, Default)]
pub struct OmittedRecords {
    /// The number of records that had been deleted or had expired when the backup was made.
    pub deleted: u64,
    /// The number of records that arrived before the requested time.
    pub too_old: u64,
}

/// A callback that receives an item that was read, and returns whether to continue.
type Visit<'a, T> = dyn FnMut(T) -> bool + 'a;

/// The functions that read a tenant from a backup. They block.
#[derive(Clone, Copy)]
pub struct TenantReader {
    /// Reads the rules group.
    pub rows: fn(&TenantSelection) -> anyhow::Result<TenantRows>,
    /// Visits the spans that arrived at or after a time in Unix milliseconds.
    pub spans: fn(&TenantSelection, i64, &mut Visit<'_, Span>) -> anyhow::Result<OmittedRecords>,
    /// Like `spans`, but visits lines. All lines with the same stream and time are passed in one call.
    pub lines: fn(&TenantSelection, i64, &mut Visit<'_, Vec<Line>>) -> anyhow::Result<OmittedRecords>,
}
