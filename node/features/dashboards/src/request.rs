//! The requests about dashboards that are sent to the rules group. They are serialised by position, so new variants
//! must be appended.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_cluster::groups::GroupRequest;
use quorate_dashboards_api::{Annotation, AnnotationChange, AnnotationFilter, Summary};
use serde::{Deserialize, Serialize};

use crate::rows::{self, ANNOTATION_IDS, PREFIX, Packed};

/// The prefix of a request between nodes. Its last byte is the format version. The prefix distinguishes these requests
/// from the ruler's own, which begin with a small number.
const TAG: &[u8] = b"QDSH\x01";

/// The group that holds the rows.
pub trait DashboardGroup: Send + Sync {
    /// Sends a request to the group, which handles it on this node or on another one.
    fn ask<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, ApiError>>;
}

/// A request to the rules group. The first field of each variant is the tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Lists the dashboards. Any replica may respond, however stale it is.
    List(String),
    /// Reads the dashboard with a uid. Any replica may respond, however stale it is.
    Get(String, String),
    /// Reports what a change would do, without making it. The replica must have caught up with the leader.
    DryRun(String, Change),
    /// Makes a change on the leader. The request is idempotent, so it may be retried.
    Commit(String, Change),
    /// Lists the versions of the dashboard with a uid. Any replica may respond.
    Versions(String, String),
    /// Reads the version of a dashboard that has the given uid and revision. Any replica may respond.
    Version(String, String, u64),
    /// Lists annotations. Any replica may respond.
    Annotations(String, AnnotationFilter),
    /// Changes an annotation on the leader. The `u64` is a random request id, by which a retry is recognised, so the
    /// request may be retried.
    Annotate(String, u64, AnnotationChange),
}

/// A change of one dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds or replaces the dashboard.
    Save(Draft),
    /// Deletes the dashboard with this uid. If a revision is given, it must be the stored one.
    Delete(String, Option<u64>),
    /// Like [`Change::Save`], but the replaced dashboard is kept as a version.
    Supersede(Draft),
}

/// A dashboard that is not stored yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// A random number that distinguishes a retry of this request from a conflicting request.
    pub id: u64,
    /// If set, the revision that the stored dashboard must have. 0 means that the dashboard must not exist.
    pub expected_revision: Option<u64>,
    /// The summary of the dashboard. The leader sets its revision and its time.
    pub summary: Summary,
    /// The compressed text of the dashboard.
    pub packed: Packed,
}

/// The response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The tenant's dashboards, sorted by title, or the versions of one dashboard.
    List(Vec<Summary>),
    /// One dashboard.
    Found(Summary, Packed),
    /// The save has changed the dashboard.
    Saved(Summary),
    /// The dashboard was already stored with the same text.
    Unchanged(Summary),
    /// The dashboard is gone.
    Deleted,
    /// Annotations, newest first.
    Annotations(Vec<Annotation>),
    /// The annotation with this id was added, updated or deleted.
    Annotated(u64),
}

impl Request {
    /// The prefixes of the keys of the rows that [`decide`](crate::decide) needs.
    pub fn key_prefixes(&self) -> Vec<Vec<u8>> {
        match self {
            Request::List(tenant) => vec![rows::tenant_prefix(tenant)],
            Request::Get(tenant, uid) => vec![rows::key(tenant, uid)],
            Request::DryRun(tenant, _) | Request::Commit(tenant, _) => {
                vec![PREFIX.to_vec(), rows::tenant_versions(tenant)]
            }
            Request::Versions(tenant, uid) | Request::Version(tenant, uid, _) => {
                vec![rows::key(tenant, uid), rows::dashboard_versions(tenant, uid)]
            }
            Request::Annotations(tenant, _) => vec![rows::tenant_annotations(tenant)],
            Request::Annotate(tenant, ..) => vec![ANNOTATION_IDS.to_vec(), rows::tenant_annotations(tenant)],
        }
    }

    /// Returns the tenant that the request is about.
    pub fn tenant(&self) -> &str {
        match self {
            Request::List(tenant)
            | Request::Get(tenant, _)
            | Request::DryRun(tenant, _)
            | Request::Commit(tenant, _)
            | Request::Versions(tenant, _)
            | Request::Version(tenant, ..)
            | Request::Annotations(tenant, _)
            | Request::Annotate(tenant, ..) => tenant,
        }
    }

    /// Whether the request is a change, which only the leader may handle because it commits the rows.
    pub fn is_change(&self) -> bool {
        matches!(self, Request::Commit(..) | Request::Annotate(..))
    }

    /// Reads the request of another node. `None` if it isn't about dashboards.
    pub fn decode(bytes: &[u8]) -> Option<Result<Request, String>> {
        let body = bytes.strip_prefix(TAG)?;
        Some(postcard::from_bytes(body).map_err(|error| error.to_string()))
    }
}

impl Response {
    /// Encodes the response for the node that sent the request.
    pub fn encode(&self) -> Bytes {
        // Encoding can't fail: a response holds only types that postcard supports.
        postcard::to_vec(self).unwrap_or_default().into()
    }
}

impl GroupRequest for Request {
    type Response = Response;
    type Error = String;

    fn encode(&self) -> Result<Bytes, String> {
        let body = postcard::to_vec(self).map_err(|error| error.to_string())?;
        Ok([TAG, &body].concat().into())
    }

    fn decode_response(&self, response: Bytes) -> Result<Response, String> {
        postcard::from_bytes(&response).map_err(|error| error.to_string())
    }
}
