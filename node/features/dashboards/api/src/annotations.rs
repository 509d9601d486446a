//! Notes about a time or a time range, such as a deploy, which dashboards show. They are stored and sent without field
//! names, so the order of the fields is part of the format.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};

/// A stored annotation. Times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    /// The id, which the leader assigns. It is at least 1, and greater than every earlier id in the cluster.
    pub id: u64,
    /// The uid of the dashboard that the annotation belongs to. It is empty if the annotation belongs to no dashboard,
    /// in which case dashboards find it by its tags.
    pub dashboard: String,
    /// The id of the only panel that shows the annotation, or 0 if it isn't limited to one panel.
    pub panel: u64,
    /// When the event began. If this is 0, the leader sets its own time.
    pub time_ms: i64,
    /// When the event ended. If this is 0, the leader sets it to `time_ms`.
    pub end_ms: i64,
    /// What happened. Like the tags, it may have control characters.
    pub text: String,
    /// The tags by which dashboards and filters find the annotation.
    pub tags: Vec<String>,
    /// Who created the annotation.
    pub created_by: String,
    /// When the annotation was created. The leader sets this.
    pub created_at_ms: i64,
    /// When the annotation was last changed. The leader sets this.
    pub updated_at_ms: i64,
}

impl Annotation {
    /// The error for an id that no annotation has.
    pub fn not_found(id: u64) -> ApiError {
        ApiError::new(
            ErrorCode::NotFound,
            format!("there is no annotation with the id {id}"),
        )
    }
}

/// The fields of an annotation that are to change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnotationPatch {
    /// See [`Annotation::time_ms`].
    pub time_ms: Option<i64>,
    /// See [`Annotation::end_ms`].
    pub end_ms: Option<i64>,
    /// See [`Annotation::text`].
    pub text: Option<String>,
    /// See [`Annotation::tags`].
    pub tags: Option<Vec<String>>,
}

/// A change of one annotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnnotationChange {
    /// Adds this annotation.
    Add(Annotation),
    /// Changes the annotation with this id.
    Update(u64, AnnotationPatch),
    /// Deletes the annotation with this id.
    Delete(u64),
}

/// Selects annotations. A field that is absent or empty matches all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnotationFilter {
    /// The id of the annotation.
    pub id: Option<u64>,
    /// The annotation must not end before this time.
    pub from_ms: Option<i64>,
    /// The annotation must not begin after this time.
    pub to_ms: Option<i64>,
    /// The uid of the annotation's dashboard.
    pub dashboard: Option<String>,
    /// The id of the annotation's panel.
    pub panel: Option<u64>,
    /// The tags that the annotation must have. It needs all of them, unless `matches_any` is set.
    pub tags: Vec<String>,
    /// Whether one of the tags is enough.
    pub matches_any: bool,
    /// The maximum number of annotations to return.
    pub limit: usize,
}

/// Whether `tag` matches `wanted`. As in Grafana, a tag is a key with an optional value after a colon, and a key alone
/// matches every value.
fn tag_matches(wanted: &str, tag: &str) -> bool {
    fn parts(tag: &str) -> (&str, &str) {
        let (key, value) = tag.split_once(':').unwrap_or((tag, ""));
        (key.trim(), value.trim())
    }
    let (key, value) = parts(wanted);
    let found = parts(tag);
    key == found.0 && (value.is_empty() || value == found.1)
}

impl AnnotationFilter {
    /// The filter for one id.
    pub fn of_id(id: u64) -> AnnotationFilter {
        AnnotationFilter {
            id: Some(id),
            limit: 1,
            ..AnnotationFilter::default()
        }
    }

    /// Whether the filter selects an annotation.
    pub fn matches(&self, annotation: &Annotation) -> bool {
        let has = |wanted: &String| annotation.tags.iter().any(|tag| tag_matches(wanted, tag));
        let mut found = self.tags.iter().map(has);
        self.id.is_none_or(|id| id == annotation.id)
            && self.from_ms.is_none_or(|from_ms| annotation.end_ms >= from_ms)
            && self.to_ms.is_none_or(|to_ms| annotation.time_ms <= to_ms)
            && self
                .dashboard
                .as_ref()
                .is_none_or(|uid| *uid == annotation.dashboard)
            && self.panel.is_none_or(|id| id == annotation.panel)
            && if self.matches_any && !self.tags.is_empty() {
                found.any(|has| has)
            } else {
                found.all(|has| has)
            }
    }
}
