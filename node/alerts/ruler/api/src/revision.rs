//! Revisions, and the preconditions that changes put on them (RFC 9110, section 13).
//!
//! The revision of a rule group, a namespace or a silence is a hash of its content. So revisions needn't be stored, and
//! they stay correct even if a leader of an earlier release, which has no revisions, makes a change.

use quorate_alerting::notify::{Silence, TemplateFile, mask_secrets};
use quorate_alerting::rules::RuleGroup;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The value of `If-Match` or `If-None-Match`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Revisions {
    /// Every revision of an object that exists.
    Any,
    /// Only the listed revisions.
    OneOf(Vec<u64>),
}

impl Revisions {
    fn contains(&self, revision: u64) -> bool {
        match self {
            Revisions::Any => true,
            Revisions::OneOf(revisions) => revisions.contains(&revision),
        }
    }
}

/// What a change requires of the stored object. The default requires nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Precondition {
    /// The object must exist, with one of these revisions.
    pub if_match: Option<Revisions>,
    /// The object must either not exist, or have none of these revisions.
    pub if_none_match: Option<Revisions>,
}

impl Precondition {
    /// Returns the precondition that the object has this revision. For 0, the object must not exist.
    pub fn revision(revision: u64) -> Precondition {
        Precondition {
            if_match: (revision > 0).then(|| Revisions::OneOf(vec![revision])),
            if_none_match: (revision == 0).then_some(Revisions::Any),
        }
    }

    /// Whether the precondition requires nothing.
    pub fn is_empty(&self) -> bool {
        *self == Precondition::default()
    }

    /// Fails with [`ErrorCode::Conflict`] unless the precondition holds for `object`. `stored` is the object's
    /// revision, or `None` if the object doesn't exist.
    pub fn check(&self, object: impl std::fmt::Display, stored: Option<u64>) -> Result<(), ApiError> {
        let what = match (stored, &self.if_match, &self.if_none_match) {
            (None, Some(_), _) => "doesn't exist; it may have been deleted since it was read",
            (Some(stored), Some(wanted), _) if !wanted.contains(stored) => {
                "has changed since it was read; read it again, and repeat the change"
            }
            (Some(stored), _, Some(unwanted)) if unwanted.contains(stored) => {
                "exists already; read it, and change it at its revision"
            }
            _ => return Ok(()),
        };
        Err(ApiError::new(ErrorCode::Conflict, format!("{object} {what}")))
    }
}

/// Hashes content into a revision. The result is never 0, which stands for an object that doesn't exist.
fn hash(content: &impl Serialize) -> u64 {
    // Serialising can't fail, because these types are stored with postcard.
    xxh3_64(&postcard::to_vec(content).unwrap_or_default()).max(1)
}

/// The revision of a rule group.
pub fn group_revision(group: &RuleGroup) -> u64 {
    hash(group)
}

/// Returns the revision of a namespace with these groups, which must be sorted by name. Returns `None` if there are no
/// groups, because the namespace then doesn't exist.
pub fn namespace_revision<'a>(groups: impl IntoIterator<Item = &'a RuleGroup>) -> Option<u64> {
    let revisions: Vec<u64> = groups.into_iter().map(group_revision).collect();
    (!revisions.is_empty()).then(|| hash(&revisions))
}

/// The revision of a silence. The time of its last update is left out, so that a restored silence has its old revision.
pub fn silence_revision(silence: &Silence) -> u64 {
    let times_ms = (silence.starts_at_ms, silence.ends_at_ms);
    hash(&(&silence.matchers, times_ms, &silence.created_by, &silence.comment))
}

/// Returns the revision of a notification configuration. The text is hashed with its secrets masked, because a hash of
/// the secrets would let readers of the revision guess them. The hash includes `nonce`, a random number that every
/// change replaces, so that changing only a secret still changes the revision.
pub fn config_revision(text: &str, templates: &[TemplateFile], nonce: Option<u64>) -> u64 {
    hash(&(mask_secrets(text), templates, nonce))
}
