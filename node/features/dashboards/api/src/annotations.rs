//! Notes about a time or a time range, such as a deploy, which dashboards show. They are stored and sent serialised by position.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};

/// A stored annotation. Times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    /// Greater than 0, and than every earlier id in the cluster. The leader sets it.
    pub id: u64,
    /// The uid of the dashboard that it belongs to. It is empty for one that dashboards find by its tags.
    pub dashboard: String,
    /// The id of the only panel that shows it, or 0.
    pub panel: u64,
    /// When it began. For 0, the leader sets its own time.
    pub time_ms: i64,
    /// When it ended. For 0, the leader sets `time_ms`.
    pub end_ms: i64,
    /// What happened. Like the tags, it may have control characters.
    pub text: String,
    /// Its tags.
    pub tags: Vec<String>,
    /// Who created it.
    pub created_by: String,
    /// When it was created. The leader sets it.
    pub created_at_ms: i64,
    /// When it was last changed. The leader sets it.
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
    /// Adds it.
    Add(Annotation),
    /// Changes the one with this id.
    Update(u64, AnnotationPatch),
    /// Deletes the one with this id.
    Delete(u64),
}

/// Selects annotations. What is absent or empty selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnotationFilter {
    /// Its id.
    pub id: Option<u64>,
    /// It must not end before this time.
    pub from_ms: Option<i64>,
    /// It must not begin after this time.
    pub to_ms: Option<i64>,
    /// The uid of its dashboard.
    pub dashboard: Option<String>,
    /// The id of its panel.
    pub panel: Option<u64>,
    /// It must have all of these.
    pub tags: Vec<String>,
    /// Whether one of the tags is enough.
    pub matches_any: bool,
    /// The most annotations to return.
    pub limit: usize,
}

/// As in Grafana, a tag is a key and perhaps a value after a colon, and a key alone finds every value.
fn tag_matches(wanted: &str, tag: &str) -> bool {
    fn parts(tag: &str) -> (&str, &str) {
        let (key, value) = tag.split_once(':').unwrap_or((tag, ""));
        (key.trim(), value.trim())
    }
    let ((key, value), found) = (parts(wanted), parts(tag));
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

    /// Whether it selects an annotation.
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
