//! The interface between frontends and the stored dashboards and annotations.

mod annotations;

pub use annotations::{Annotation, AnnotationChange, AnnotationFilter, AnnotationPatch};
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Grant};
pub use quorate_dashboard_format::{MAX_BYTES, Report};
use quorate_proto::{ErrorCode, v1};
use serde::{Deserialize, Serialize};

/// The prefix of the editor's name for a dashboard that was copied from a ConfigMap. `NAMESPACE/NAME` follows it.
pub const CONFIG_MAP_EDITOR: &str = "ConfigMap ";

/// Stores Grafana's dashboard files, unchanged and by tenant.
///
/// A read includes every change that was acknowledged before it. If there is no quorum, a read returns the state of one
/// replica, which may be stale.
pub trait DashboardApi: Send + Sync {
    /// Returns the dashboards of a tenant, sorted by title.
    fn list<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, Result<Vec<Summary>, ApiError>>;

    /// Returns a dashboard with its text. Fails with [`ErrorCode::NotFound`] if it doesn't exist.
    fn get<'a>(&'a self, tenant: &'a str, uid: &'a str)
    -> BoxFuture<'a, Result<(Summary, String), ApiError>>;

    /// Returns the current version of a dashboard and the earlier ones that are kept, newest first. Fails with
    /// [`ErrorCode::NotFound`] if the dashboard doesn't exist.
    fn versions<'a>(&'a self, tenant: &'a str, uid: &'a str)
    -> BoxFuture<'a, Result<Vec<Summary>, ApiError>>;

    /// Returns one version of a dashboard with its text. Fails with [`ErrorCode::NotFound`] if that version doesn't
    /// exist.
    fn version<'a>(
        &'a self,
        tenant: &'a str,
        uid: &'a str,
        revision: u64,
    ) -> BoxFuture<'a, Result<(Summary, String), ApiError>>;

    /// The annotations that pass a filter, newest first.
    fn annotations<'a>(
        &'a self,
        tenant: &'a str,
        filter: AnnotationFilter,
    ) -> BoxFuture<'a, Result<Vec<Annotation>, ApiError>>;

    /// Applies `change`, and returns the annotation's id. Fails with [`ErrorCode::NotFound`] if `change` names an
    /// annotation that doesn't exist.
    fn annotate<'a>(
        &'a self,
        by: &'a Grant,
        change: AnnotationChange,
    ) -> BoxFuture<'a, Result<u64, ApiError>>;

    /// Says which panels of a file the web UI shows. Nothing is stored.
    fn check<'a>(&'a self, tenant: &'a str, json: &'a str) -> BoxFuture<'a, Result<Report, ApiError>>;

    /// Stores a file under its uid, with a record in the audit log. If `revision` is given, it must be the revision of
    /// the stored dashboard, or 0 if there is none. Otherwise the call fails with [`ErrorCode::Conflict`].
    fn save<'a>(
        &'a self,
        by: &'a Grant,
        json: &'a str,
        revision: Option<u64>,
    ) -> BoxFuture<'a, Result<Saved, ApiError>>;

    /// Deletes a dashboard and its versions, with a record in the audit log. Fails with [`ErrorCode::NotFound`] if the
    /// dashboard doesn't exist, or with [`ErrorCode::Conflict`] if `revision` is given and isn't the stored one.
    fn delete<'a>(
        &'a self,
        by: &'a Grant,
        uid: &'a str,
        revision: Option<u64>,
    ) -> BoxFuture<'a, Result<(), ApiError>>;
}

/// A dashboard without its text, as listings show it. Nodes exchange it without field names, so the order of the fields
/// is part of the wire format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The name of the dashboard within the tenant.
    pub uid: String,
    /// The dashboard's title. Like the tags, it may have control characters.
    pub title: String,
    /// The dashboard's tags.
    pub tags: Vec<String>,
    /// The revision. It is at least 1, and greater than every earlier revision of this uid.
    pub revision: u64,
    /// When the dashboard was last changed, in Unix milliseconds.
    pub updated_at_ms: i64,
    /// Who last changed the dashboard.
    pub updated_by: String,
    /// The length of the dashboard's text.
    pub bytes: u64,
}

/// The outcome of a save.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Saved {
    /// The dashboard as it is stored now.
    pub summary: Summary,
    /// Which of the dashboard's panels the web UI shows.
    pub report: Report,
    /// Whether the dashboard has changed. It is `false` if the same text was stored already.
    pub is_changed: bool,
}

/// Returns the bytes of a file as text. Other encodings than UTF-8 are refused instead of converted, because a
/// dashboard is stored unchanged.
pub fn as_text(file: &[u8]) -> Result<&str, ApiError> {
    let refuse = |what: &str| ApiError::new(ErrorCode::BadData, format!("{what}; save it as UTF-8"));
    // UTF-16 without a byte order mark is recognized by a zero byte in its first character, which JSON never has.
    if matches!(
        file,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..]
    ) {
        return Err(refuse("the dashboard is in UTF-16"));
    }
    std::str::from_utf8(file).map_err(|error| {
        let line = file[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        refuse(&format!("line {line} of the dashboard is not valid UTF-8"))
    })
}

/// Converts a report to its gRPC message.
pub fn report_message(report: Report) -> v1::DashboardReport {
    let problems = report.problems.into_iter().map(|problem| v1::PanelProblem {
        path: problem.path,
        title: problem.title,
        missing: problem.missing,
    });
    v1::DashboardReport {
        uid: report.uid,
        title: report.title,
        panels: report.panels as u64,
        shown: report.shown as u64,
        problems: problems.collect(),
        warnings: report.warnings,
    }
}
