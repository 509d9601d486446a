//! Backups, and the recovery after a lost majority.

use futures_util::future::BoxFuture;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{
    ArchiveReads, ArchiveStatus, BackupStatus, PlanRecoveryRequest, RecoveryPlan, StartBackupRequest,
    SurveyResponse,
};

use crate::{ApiError, Change};

/// The backups that the cluster makes.
pub trait BackupApi: Send + Sync {
    /// Returns the status as this node sees it. Unless `request` is 0, the status includes the outcome of the backup
    /// request with that number.
    fn status(&self, request: u64) -> Result<BackupStatus, ApiError>;

    /// Stores a request for a backup with its audit record.
    fn start(&self, request: StartBackupRequest, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Makes the cluster the owner of the given store, or of `store.url` if `store` is empty.
    fn take_over(&self, store: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Stores a request for a backup to `store.url`, even though that store lacks the cluster's backups or archived
    /// data.
    fn accept_store(&self, request: u64, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Makes a backup before a change that deletes samples, if the cluster has a store. `change` describes the change.
    /// If this fails, the change must not be made.
    fn before(&self, change: String) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Turns off the report that the cluster's backups have stopped. Returns whether that report was active.
    fn disable(&self, record: Change) -> BoxFuture<'_, Result<bool, ApiError>>;

    /// Ends the quiet state of a restored cluster, in which it evaluates no rules and sends no notifications. Returns
    /// whether it was quiet.
    fn resume(&self, record: Change) -> BoxFuture<'_, Result<bool, ApiError>>;

    /// Whether the cluster has archived data.
    fn has_archive(&self) -> Result<bool, ApiError>;

    /// Returns the status of the archive, which is collected from one replica of each group. The field `reads` isn't
    /// filled in.
    fn archive_status(&self) -> BoxFuture<'_, Result<ArchiveStatus, ApiError>>;

    /// Returns statistics on this node's reads from the archive, or `None` if the cluster doesn't use the archive.
    fn archive_reads(&self) -> Option<ArchiveReads>;

    /// Discards the archived items that the archive's status listed as lost, and returns their number. `lost_hash` is
    /// the hash of that list, from the same status.
    fn discard_lost(&self, lost_hash: u64, record: Change) -> BoxFuture<'_, Result<u64, ApiError>>;
}

/// The steps of `quorate cluster recover`. None of them needs a quorum.
pub trait RecoveryApi: Send + Sync {
    /// Reports what this node has stored.
    fn survey(&self) -> Result<SurveyResponse, ApiError>;

    /// Chooses the replicas that the cluster continues with. The audit record `record` is included in the plan, and
    /// reaches the audit log that way.
    fn plan(
        &self,
        request: PlanRecoveryRequest,
        record: Change,
    ) -> BoxFuture<'_, Result<RecoveryPlan, ApiError>>;

    /// Stores a plan. The node restarts a moment later.
    fn apply(&self, plan: Vec<u8>) -> BoxFuture<'_, Result<(), ApiError>>;
}

/// A node without a store and without a cluster, for tests of frontends.
#[derive(Debug, Clone, Copy)]
pub struct NoBackups;

fn disabled<T>() -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::Disabled, "this node has no backups"))
}

impl BackupApi for NoBackups {
    fn status(&self, _: u64) -> Result<BackupStatus, ApiError> {
        Ok(BackupStatus::default())
    }

    fn start(&self, _: StartBackupRequest, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { disabled() })
    }

    fn take_over(&self, _: String, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { disabled() })
    }

    fn accept_store(&self, _: u64, _: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { disabled() })
    }

    fn before(&self, _: String) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }

    fn disable(&self, _: Change) -> BoxFuture<'_, Result<bool, ApiError>> {
        Box::pin(async { Ok(false) })
    }

    fn resume(&self, _: Change) -> BoxFuture<'_, Result<bool, ApiError>> {
        Box::pin(async { Ok(false) })
    }

    fn has_archive(&self) -> Result<bool, ApiError> {
        Ok(false)
    }

    fn archive_status(&self) -> BoxFuture<'_, Result<ArchiveStatus, ApiError>> {
        Box::pin(async { Ok(ArchiveStatus::default()) })
    }

    fn archive_reads(&self) -> Option<ArchiveReads> {
        None
    }

    fn discard_lost(&self, _: u64, _: Change) -> BoxFuture<'_, Result<u64, ApiError>> {
        Box::pin(async { Ok(0) })
    }
}

impl RecoveryApi for NoBackups {
    fn survey(&self) -> Result<SurveyResponse, ApiError> {
        disabled()
    }

    fn plan(&self, _: PlanRecoveryRequest, _: Change) -> BoxFuture<'_, Result<RecoveryPlan, ApiError>> {
        Box::pin(async { disabled() })
    }

    fn apply(&self, _: Vec<u8>) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { disabled() })
    }
}
