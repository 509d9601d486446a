//! Backups, and the recovery after a lost majority.

use quorate_proto::v1;

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;

/// Backups, the archive and recovery. All changes require the role `admin@*`.
impl Client {
    /// Asks for a backup that begins after this call. [`backup_status`](Self::backup_status) shows its outcome.
    pub async fn start_backup(&self, params: &v1::StartBackupRequest) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.backups().start_backup(request).await;
        self.unary(AttemptLimit::Attempt, params.clone(), send)
            .await
            .map(drop)
    }

    /// Returns the state of backups as one node sees it. If `request` isn't 0, the result includes the outcome of the
    /// backup request with that number.
    pub async fn backup_status(&self, request: u64) -> Result<v1::BackupStatus, ClientError> {
        let send = async |at: Attempt, request| at.backups().get_backup_status(request).await;
        self.unary(
            AttemptLimit::Attempt,
            v1::GetBackupStatusRequest { request },
            send,
        )
        .await
    }

    /// Makes the cluster the owner of the store at the URL `store`, or at `store.url` if `store` is empty. The former
    /// owner can't write to that store any more.
    pub async fn take_over_store(&self, store: &str) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.backups().take_over_store(request).await;
        let request = v1::TakeOverStoreRequest {
            store: store.to_owned(),
        };
        self.unary(AttemptLimit::WholeCall, request, send).await.map(drop)
    }

    /// Asks for a backup to `store.url` even though that store lacks the cluster's backups or archived data. An empty
    /// location becomes a new store. `request` is a random number that identifies this backup request. Pass it to
    /// [`backup_status`](Self::backup_status) to see the outcome.
    pub async fn accept_store(&self, request: u64) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.backups().accept_store(request).await;
        let request = v1::AcceptStoreRequest { request };
        self.unary(AttemptLimit::WholeCall, request, send).await.map(drop)
    }

    /// Confirms that backups have stopped on purpose. Returns whether the cluster was reporting them as stopped.
    pub async fn disable_backups(&self) -> Result<bool, ClientError> {
        let send = async |at: Attempt, request| at.backups().disable_backups(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::DisableBackupsRequest {}, send)
            .await?
            .was_stopped)
    }

    /// Lets a restored cluster start to scrape, consume, evaluate rules, notify and make backups. Returns whether these
    /// activities were paused before the call.
    pub async fn resume(&self) -> Result<bool, ClientError> {
        let send = async |at: Attempt, request| at.backups().resume_cluster(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::ResumeClusterRequest {}, send)
            .await?
            .was_quiet)
    }

    /// How much data is local and how much is archived, and what the nodes read from the archive.
    pub async fn archive_status(&self) -> Result<v1::ArchiveStatus, ClientError> {
        let send = async |at: Attempt, request| at.backups().get_archive_status(request).await;
        self.unary(AttemptLimit::WholeCall, v1::GetArchiveStatusRequest {}, send)
            .await
    }

    /// Whether the cluster has archived data. Requires no role.
    pub async fn has_archive(&self) -> Result<bool, ClientError> {
        let send = async |at: Attempt, request| at.backups().has_archive(request).await;
        let response = self.unary(AttemptLimit::Attempt, v1::HasArchiveRequest {}, send);
        Ok(response.await?.has_archive)
    }

    /// Discards the lost items of the archive, and returns their number. `lost_hash` comes from the
    /// [status](Self::archive_status) that listed them.
    pub async fn discard_lost_items(&self, lost_hash: u64) -> Result<u64, ClientError> {
        let send = async |at: Attempt, request| at.backups().discard_lost_items(request).await;
        let request = v1::DiscardLostItemsRequest { lost_hash };
        Ok(self.unary(AttemptLimit::WholeCall, request, send).await?.items)
    }

    /// Returns which of the cluster's data the responding node holds. The result is the input for
    /// [`plan_recovery`](Self::plan_recovery).
    pub async fn survey(&self) -> Result<v1::SurveyResponse, ClientError> {
        let send = async |at: Attempt, request| at.recovery().survey(request).await;
        self.unary(AttemptLimit::Attempt, v1::SurveyRequest {}, send)
            .await
    }

    /// Plans how the cluster continues without its lost nodes. Nothing is changed.
    pub async fn plan_recovery(
        &self,
        params: &v1::PlanRecoveryRequest,
    ) -> Result<v1::RecoveryPlan, ClientError> {
        let send = async |at: Attempt, request| at.recovery().plan_recovery(request).await;
        self.unary(AttemptLimit::WholeCall, params.clone(), send).await
    }

    /// Makes the responding node store a plan and restart. Use a client with one endpoint.
    pub async fn apply_recovery(&self, plan: &[u8]) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.recovery().apply_recovery(request).await;
        self.unary(
            AttemptLimit::WholeCall,
            v1::ApplyRecoveryRequest { plan: plan.to_vec() },
            send,
        )
        .await
        .map(drop)
    }
}
