//! Handles a request on the node that receives it. That node parses and compresses the dashboard and writes the audit
//! record. It leaves the rest to the rules group.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Grant};
use quorate_cluster::{Audit, Gate, level};
use quorate_dashboard_format::{Dashboard, Error};
use quorate_dashboards_api::{
    Annotation, AnnotationChange, AnnotationFilter, DashboardApi, Report, Saved, Summary,
};
use quorate_proto::ErrorCode;
use quorate_runtime::{Bound, FairQueue, Permit, QueueOptions, off_worker};
use tokio::time::Instant;

use crate::request::{Change, DashboardGroup, Draft, Request, Response};
use crate::rows::Packed;

/// The queue for the texts that a node parses, compresses or decompresses.
const TEXTS: QueueOptions = QueueOptions {
    max_running: Bound::fixed(2),
    max_running_per_tenant: Bound::fixed(1),
    max_waiting_per_tenant: Bound::fixed(64),
    ..QueueOptions::new("dashboard_texts", "requests for dashboards")
};
/// The queue for changes. They have their own queue because they wait for a long time when there is no quorum.
const CHANGES: QueueOptions = QueueOptions {
    name: "dashboard_changes",
    max_running: Bound::NONE,
    ..TEXTS
};
/// The queue for searches of annotations. A search reads all annotations of its tenant, and each refresh of a dashboard
/// can send twenty searches.
const SEARCHES: QueueOptions = QueueOptions {
    max_running: Bound::NONE,
    max_running_per_tenant: Bound::fixed(2),
    max_waiting_per_tenant: Bound::fixed(256),
    ..QueueOptions::new("annotation_searches", "searches for annotations")
};
/// The longest wait for a permit.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The dashboards of all tenants, as one node offers them.
pub struct Dashboards {
    group: Arc<dyn DashboardGroup>,
    audit: Audit,
    gate: Arc<Gate>,
    texts: FairQueue,
    changes: FairQueue,
    searches: FairQueue,
}

impl Dashboards {
    /// Creates the service. `gate` says whether the node's disk has room.
    pub fn new(group: Arc<dyn DashboardGroup>, audit: Audit, gate: Arc<Gate>) -> Dashboards {
        Dashboards {
            group,
            audit,
            gate,
            texts: FairQueue::new(TEXTS),
            changes: FairQueue::new(CHANGES),
            searches: FairQueue::new(SEARCHES),
        }
    }

    /// Returns the service's queues, for metrics.
    pub fn queues(&self) -> [&FairQueue; 3] {
        [&self.texts, &self.changes, &self.searches]
    }

    fn level(&self) -> Result<u32, ApiError> {
        Ok(self.audit.view.known()?.level)
    }

    async fn ask(&self, request: Request) -> Result<Response, ApiError> {
        let (needed, things) = match request {
            Request::Versions(..) | Request::Version(..) => {
                (level::DASHBOARD_VERSIONS, "versions of dashboards")
            }
            Request::Annotations(..) | Request::Annotate(..) => (level::ANNOTATIONS, "annotations"),
            _ => (level::DASHBOARDS, "dashboards"),
        };
        if self.level()? < needed {
            let what = format!("{things} need the newest formats; run `quorate cluster finalize` first");
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        self.group.ask(&request).await
    }

    async fn summaries(&self, request: Request) -> Result<Vec<Summary>, ApiError> {
        match self.ask(request).await? {
            Response::List(summaries) => Ok(summaries),
            _ => Err(unexpected()),
        }
    }

    async fn text(&self, tenant: &str, request: Request) -> Result<(Summary, String), ApiError> {
        let Response::Found(summary, packed) = self.ask(request).await? else {
            return Err(unexpected());
        };
        let text = self.compute(tenant, || packed.text(summary.bytes)).await?;
        Ok((summary, text))
    }

    /// Fails if the disk's free space is below its reserve. The rules group could still write to the reserve, but that
    /// space is meant for alerts.
    fn check_disk(&self) -> Result<(), ApiError> {
        if self.gate.room().disk().is_below_reserve() {
            let what = "the disk of this node is down to its reserve; free some space";
            return Err(ApiError::new(ErrorCode::DiskReserve, what));
        }
        Ok(())
    }

    /// Runs CPU-heavy work on a dashboard's text, off the async workers.
    async fn compute<T>(
        &self,
        tenant: &str,
        work: impl FnOnce() -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let _permit = acquire(&self.texts, tenant).await?;
        off_worker(true, work)
    }

    /// The revision of a stored dashboard, or 0 if there is none.
    async fn revision_of(&self, tenant: &str, uid: &str) -> Result<u64, ApiError> {
        match self.ask(Request::Get(tenant.to_owned(), uid.to_owned())).await {
            Ok(Response::Found(summary, _)) => Ok(summary.revision),
            Ok(_) => Err(unexpected()),
            Err(error) if error.code == ErrorCode::NotFound => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// Describes the change of an annotation for the audit log. Returns `None` for an addition, and for an update by
    /// the annotation's own author, because deploy tools make these too often to record them.
    async fn audit_words(&self, by: &Grant, change: &AnnotationChange) -> Result<Option<String>, ApiError> {
        let (id, is_deleted) = match change {
            AnnotationChange::Add(_) => return Ok(None),
            AnnotationChange::Update(id, _) => (*id, false),
            AnnotationChange::Delete(id) => (*id, true),
        };
        let mut found = self.annotations(&by.tenant, AnnotationFilter::of_id(id)).await?;
        let author = found.pop().ok_or_else(|| Annotation::not_found(id))?.created_by;
        if is_deleted {
            return Ok(Some(format!("delete annotation {id}")));
        }
        Ok((*author != *by.who).then(|| format!("change annotation {id} by {author}")))
    }

    /// Makes a change, and records it in the audit log. A change that is refused or has no effect leaves no record: the
    /// audit log is short, and scripts apply the same files again and again.
    async fn change(&self, by: &Grant, mut change: Change, what: String) -> Result<Response, ApiError> {
        let tenant = &*by.tenant;
        let _permit = acquire(&self.changes, tenant).await?;
        let expected = self
            .ask(Request::DryRun(tenant.to_owned(), change.clone()))
            .await?;
        match expected {
            Response::Unchanged(_) => return Ok(expected),
            Response::Saved(_) => self.check_disk()?,
            _ => {}
        }
        // Always make the commit conditional on a revision. The commit is retried after a failover, and must not
        // overwrite what somebody else has saved by then.
        let (uid, expected_revision) = match &mut change {
            Change::Save(draft) | Change::Supersede(draft) => {
                (&draft.summary.uid, &mut draft.expected_revision)
            }
            Change::Delete(uid, revision) => (&*uid, revision),
        };
        if expected_revision.is_none() {
            *expected_revision = Some(self.revision_of(tenant, uid).await?);
        }
        self.audit
            .record(by.asks(format!("{what} of tenant {tenant}")))
            .await?;
        self.ask(Request::Commit(tenant.to_owned(), change)).await
    }
}

impl DashboardApi for Dashboards {
    fn list<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, Result<Vec<Summary>, ApiError>> {
        self.summaries(Request::List(tenant.to_owned())).boxed()
    }

    fn get<'a>(
        &'a self,
        tenant: &'a str,
        uid: &'a str,
    ) -> BoxFuture<'a, Result<(Summary, String), ApiError>> {
        self.text(tenant, Request::Get(tenant.to_owned(), uid.to_owned()))
            .boxed()
    }

    fn versions<'a>(
        &'a self,
        tenant: &'a str,
        uid: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Summary>, ApiError>> {
        self.summaries(Request::Versions(tenant.to_owned(), uid.to_owned()))
            .boxed()
    }

    fn version<'a>(
        &'a self,
        tenant: &'a str,
        uid: &'a str,
        revision: u64,
    ) -> BoxFuture<'a, Result<(Summary, String), ApiError>> {
        self.text(
            tenant,
            Request::Version(tenant.to_owned(), uid.to_owned(), revision),
        )
        .boxed()
    }

    fn annotations<'a>(
        &'a self,
        tenant: &'a str,
        filter: AnnotationFilter,
    ) -> BoxFuture<'a, Result<Vec<Annotation>, ApiError>> {
        async move {
            let _permit = acquire(&self.searches, tenant).await?;
            match self.ask(Request::Annotations(tenant.to_owned(), filter)).await? {
                Response::Annotations(found) => Ok(found),
                _ => Err(unexpected()),
            }
        }
        .boxed()
    }

    fn annotate<'a>(
        &'a self,
        by: &'a Grant,
        change: AnnotationChange,
    ) -> BoxFuture<'a, Result<u64, ApiError>> {
        async move {
            let tenant = &*by.tenant;
            let _permit = acquire(&self.changes, tenant).await?;
            if !matches!(change, AnnotationChange::Delete(_)) {
                self.check_disk()?;
            }
            if let Some(what) = self.audit_words(by, &change).await? {
                let record = by.asks(format!("{what} of tenant {tenant}"));
                self.audit.record(record).await?;
            }
            match self
                .ask(Request::Annotate(tenant.to_owned(), rand::random(), change))
                .await?
            {
                Response::Annotated(id) => Ok(id),
                _ => Err(unexpected()),
            }
        }
        .boxed()
    }

    fn check<'a>(&'a self, tenant: &'a str, json: &'a str) -> BoxFuture<'a, Result<Report, ApiError>> {
        self.compute(tenant, move || Ok(parse(json)?.report())).boxed()
    }

    fn save<'a>(
        &'a self,
        by: &'a Grant,
        json: &'a str,
        revision: Option<u64>,
    ) -> BoxFuture<'a, Result<Saved, ApiError>> {
        async move {
            let (draft, report) = self.compute(&by.tenant, || draft(by, json, revision)).await?;
            let what = format!("save dashboard {} ({:?})", report.uid, report.title);
            let change = if self.level()? < level::DASHBOARD_VERSIONS {
                Change::Save(draft)
            } else {
                Change::Supersede(draft)
            };
            let (summary, is_changed) = match self.change(by, change, what).await? {
                Response::Saved(summary) => (summary, true),
                Response::Unchanged(summary) => (summary, false),
                _ => return Err(unexpected()),
            };
            Ok(Saved {
                summary,
                report,
                is_changed,
            })
        }
        .boxed()
    }

    fn delete<'a>(
        &'a self,
        by: &'a Grant,
        uid: &'a str,
        revision: Option<u64>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        let deleted = self.change(
            by,
            Change::Delete(uid.to_owned(), revision),
            format!("delete dashboard {uid}"),
        );
        deleted.map(|response| response.map(drop)).boxed()
    }
}

async fn acquire(queue: &FairQueue, tenant: &str) -> Result<Permit, ApiError> {
    Ok(queue
        .acquire(tenant, Some(Instant::now() + QUEUE_TIMEOUT))
        .await?)
}

fn parse(json: &str) -> Result<Dashboard, ApiError> {
    Dashboard::parse(json).map_err(|error| {
        let code = match error {
            Error::TooLarge(_) => ErrorCode::TooLarge,
            _ => ErrorCode::BadData,
        };
        ApiError::new(code, error.to_string())
    })
}

fn draft(by: &Grant, json: &str, expected_revision: Option<u64>) -> Result<(Draft, Report), ApiError> {
    let dashboard = parse(json)?;
    let draft = Draft {
        id: rand::random(),
        expected_revision,
        summary: Summary {
            uid: dashboard.uid().to_owned(),
            title: dashboard.title().to_owned(),
            tags: dashboard.tags().to_vec(),
            updated_by: by.who.to_string(),
            bytes: json.len() as u64,
            ..Summary::default()
        },
        packed: Packed::new(json)?,
    };
    Ok((draft, dashboard.report()))
}

/// The error for a response of the wrong kind, which is a bug.
fn unexpected() -> ApiError {
    ApiError::new(ErrorCode::Internal, "an unexpected response about dashboards")
}
