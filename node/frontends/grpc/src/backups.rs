//! `quorate.v1.Backups` and `quorate.v1.Recovery`.

use quorate_proto::v1::backups_server::Backups;
use quorate_proto::v1::recovery_server::Recovery;
use quorate_proto::v1::{
    AcceptStoreRequest, AcceptStoreResponse, ApplyRecoveryRequest, ApplyRecoveryResponse, ArchiveStatus,
    BackupStatus, DisableBackupsRequest, DisableBackupsResponse, DiscardLostItemsRequest,
    DiscardLostItemsResponse, GetArchiveStatusRequest, GetBackupStatusRequest, HasArchiveRequest,
    HasArchiveResponse, PlanRecoveryRequest, RecoveryPlan, ResumeClusterRequest, ResumeClusterResponse,
    StartBackupRequest, StartBackupResponse, SurveyRequest, SurveyResponse, TakeOverStoreRequest,
    TakeOverStoreResponse,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::grant;

/// The size limit of a recovery request. A request for a plan contains a survey of each node.
pub(super) const MAX_RECOVERY_BYTES: usize = 32 << 20;

/// Implements the services `Backups` and `Recovery`.
pub(super) struct BackupService(pub(super) Frontend);

#[tonic::async_trait]
impl Backups for BackupService {
    async fn start_backup(
        &self,
        request: Request<StartBackupRequest>,
    ) -> Result<Response<StartBackupResponse>, Status> {
        let params = request.get_ref();
        let what = [
            (true, "make a backup".to_owned()),
            (!params.store.is_empty(), format!(" in {}", params.store)),
            (params.take_over, ", taking the store over".to_owned()),
        ];
        let what = what
            .into_iter()
            .filter_map(|(applies, words)| applies.then_some(words));
        let record = grant(&request)?.asks(what.collect());
        self.0.apis()?.backups.start(request.into_inner(), record).await?;
        Ok(Response::new(StartBackupResponse {}))
    }

    async fn get_backup_status(
        &self,
        request: Request<GetBackupStatusRequest>,
    ) -> Result<Response<BackupStatus>, Status> {
        Ok(Response::new(
            self.0.apis()?.backups.status(request.get_ref().request)?,
        ))
    }

    async fn take_over_store(
        &self,
        request: Request<TakeOverStoreRequest>,
    ) -> Result<Response<TakeOverStoreResponse>, Status> {
        let store = request.get_ref().store.clone();
        let record = grant(&request)?.asks(match store.as_str() {
            "" => "take the store over".to_owned(),
            store => format!("take {store} over"),
        });
        self.0.apis()?.backups.take_over(store, record).await?;
        Ok(Response::new(TakeOverStoreResponse {}))
    }

    async fn accept_store(
        &self,
        request: Request<AcceptStoreRequest>,
    ) -> Result<Response<AcceptStoreResponse>, Status> {
        let record = grant(&request)?.asks("accept the store as it is".into());
        let number = request.get_ref().request;
        self.0.apis()?.backups.accept_store(number, record).await?;
        Ok(Response::new(AcceptStoreResponse {}))
    }

    async fn disable_backups(
        &self,
        request: Request<DisableBackupsRequest>,
    ) -> Result<Response<DisableBackupsResponse>, Status> {
        let record = grant(&request)?.asks("disable backups".into());
        let was_stopped = self.0.apis()?.backups.disable(record).await?;
        Ok(Response::new(DisableBackupsResponse { was_stopped }))
    }

    async fn resume_cluster(
        &self,
        request: Request<ResumeClusterRequest>,
    ) -> Result<Response<ResumeClusterResponse>, Status> {
        let record = grant(&request)?.asks("resume the restored cluster".into());
        let was_quiet = self.0.apis()?.backups.resume(record).await?;
        Ok(Response::new(ResumeClusterResponse { was_quiet }))
    }

    async fn get_archive_status(
        &self,
        _: Request<GetArchiveStatusRequest>,
    ) -> Result<Response<ArchiveStatus>, Status> {
        Ok(Response::new(self.0.apis()?.archive_status().await?))
    }

    async fn has_archive(
        &self,
        _: Request<HasArchiveRequest>,
    ) -> Result<Response<HasArchiveResponse>, Status> {
        let has_archive = self.0.apis()?.backups.has_archive()?;
        Ok(Response::new(HasArchiveResponse { has_archive }))
    }

    async fn discard_lost_items(
        &self,
        request: Request<DiscardLostItemsRequest>,
    ) -> Result<Response<DiscardLostItemsResponse>, Status> {
        let record = grant(&request)?.asks("give up the lost items of the archive".into());
        let lost_hash = request.get_ref().lost_hash;
        let items = self.0.apis()?.backups.discard_lost(lost_hash, record).await?;
        Ok(Response::new(DiscardLostItemsResponse { items }))
    }
}

#[tonic::async_trait]
impl Recovery for BackupService {
    async fn survey(&self, _: Request<SurveyRequest>) -> Result<Response<SurveyResponse>, Status> {
        Ok(Response::new(self.0.apis()?.recovery.survey()?))
    }

    async fn plan_recovery(
        &self,
        request: Request<PlanRecoveryRequest>,
    ) -> Result<Response<RecoveryPlan>, Status> {
        let lost: Vec<String> = request
            .get_ref()
            .lost
            .iter()
            .take(100)
            .map(u64::to_string)
            .collect();
        let record = grant(&request)?.asks(if lost.is_empty() {
            "recover the groups that have no majority".into()
        } else {
            format!("recover without the lost nodes {}", lost.join(" "))
        });
        Ok(Response::new(
            self.0.apis()?.recovery.plan(request.into_inner(), record).await?,
        ))
    }

    async fn apply_recovery(
        &self,
        request: Request<ApplyRecoveryRequest>,
    ) -> Result<Response<ApplyRecoveryResponse>, Status> {
        self.0.apis()?.recovery.apply(request.into_inner().plan).await?;
        Ok(Response::new(ApplyRecoveryResponse {}))
    }
}
