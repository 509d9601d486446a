//! All APIs of a running node in one value, which frontends call.
//!
//! Only frontends and the server import this crate. A feature with large dependencies declares its trait in a crate of
//! its own, as the ruler does, so that a change to the feature doesn't rebuild everything that imports `quorate_api`.

mod deletions;

use std::sync::Arc;
use std::time::Instant;

use quorate_analysis_api::AnalysisApi;
use quorate_api::{
    AccessApi, AdminApi, ApiError, BackupApi, Caller, CleaningApi, ClusterApi, Grant, MembershipApi,
    PushgatewayApi, QueryApi, RecoveryApi, ScrapeApi, WriteApi,
};
use quorate_dashboards_api::DashboardApi;
use quorate_proto::v1::ArchiveStatus;
use quorate_records_api::{Deletion, LineApi, LineSelection, TraceApi, parse_query};
use quorate_ruler_api::RulerApi;

/// What the node offers to frontends.
#[derive(Clone)]
pub struct Apis {
    /// Stores samples.
    pub write: Arc<dyn WriteApi>,
    /// Configures how pushed samples are cleaned.
    pub cleaning: Arc<dyn CleaningApi>,
    /// Stores the groups of metrics that are pushed through the Pushgateway's API.
    pub pushgateway: Arc<dyn PushgatewayApi>,
    /// Serves queries.
    pub query: Arc<dyn QueryApi>,
    /// Administration of what is stored.
    pub admin: Arc<dyn AdminApi>,
    /// Administration of the cluster.
    pub cluster: Arc<dyn ClusterApi>,
    /// Drains and removes nodes, and shows the moves of replicas.
    pub membership: Arc<dyn MembershipApi>,
    /// Makes backups, and resumes a restored cluster.
    pub backups: Arc<dyn BackupApi>,
    /// Recovers the cluster after a lost majority.
    pub recovery: Arc<dyn RecoveryApi>,
    /// Administration of credentials.
    pub access: Arc<dyn AccessApi>,
    /// Rules, alerts and notifications.
    pub ruler: Arc<dyn RulerApi>,
    /// Stores dashboards.
    pub dashboards: Arc<dyn DashboardApi>,
    /// Scrape jobs and their targets.
    pub scrape: Arc<dyn ScrapeApi>,
    /// Stores and finds spans.
    pub traces: Arc<dyn TraceApi>,
    /// Stores and finds log lines.
    pub lines: Arc<dyn LineApi>,
    /// Explains unusual values, diagnoses alerts, and advises on which data could be reduced.
    pub analysis: Arc<dyn AnalysisApi>,
    /// Returns the reasons why the node is not ready. The list is empty if the node is ready.
    pub pending: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl Apis {
    /// Deletes spans if the admin API is enabled, with a record in the audit log. A backup is made first, unless
    /// `no_backup` is set.
    pub async fn delete_spans(
        &self,
        mut caller: Caller,
        grant: &Grant,
        deletion: Deletion,
        no_backup: bool,
    ) -> Result<(), ApiError> {
        self.admin.check()?;
        let what = deletions::spans_in_words(&deletion, &caller.tenant)?;
        if !no_backup {
            self.back_up_before(&what, &mut caller).await?;
        }
        self.traces.delete(&caller, deletion, grant.asks(what)).await
    }

    /// Like [`Apis::delete_spans`], for log lines.
    pub async fn delete_lines(
        &self,
        mut caller: Caller,
        grant: &Grant,
        selection: LineSelection,
        no_backup: bool,
    ) -> Result<(), ApiError> {
        self.admin.check()?;
        let tenant = caller.tenant.clone();
        let window = selection.window;
        let in_words = move |query: &str| deletions::lines_in_words(query, window, &tenant);
        let what = parse_query(&caller.tenant, &selection.query, in_words).await?;
        if !no_backup {
            self.back_up_before(&what, &mut caller).await?;
        }
        self.lines.delete(&caller, selection, grant.asks(what)).await
    }

    /// Returns the status of the archive, with the read statistics of all nodes that respond.
    pub async fn archive_status(&self) -> Result<ArchiveStatus, ApiError> {
        let mut status = self.backups.archive_status().await?;
        if status.is_used {
            let overview = self.cluster.overview().await?;
            let reports = overview.reports.values().flatten();
            status.reads = reports.filter_map(|report| report.archive_reads).collect();
        }
        Ok(status)
    }

    /// Makes a backup before a deletion. The backup has its own time limit, so its time doesn't count against the
    /// caller's deadline.
    async fn back_up_before(&self, what: &str, caller: &mut Caller) -> Result<(), ApiError> {
        let began = Instant::now();
        self.backups.before(what.to_owned()).await?;
        caller.deadline += began.elapsed();
        Ok(())
    }
}
