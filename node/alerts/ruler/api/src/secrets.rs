//! Keeps the stored secrets when a user applies a notification configuration in which they are masked.

use quorate_alerting::notify::{is_of_web_ui, restore_secrets};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;

use crate::requests::NotifySource;
use crate::revision::Precondition;

/// Replaces the masks in `source` by the secrets of the stored configuration. Returns the precondition for the change.
pub fn keep_secrets(
    source: &mut NotifySource,
    precondition: Precondition,
    (stored, revision): (Option<NotifySource>, Option<u64>),
) -> Result<Precondition, ApiError> {
    let stored = stored.unwrap_or_default().text;
    source.text = restore_secrets(&source.text, &stored, revision.unwrap_or_default())
        .map_err(|diagnostic| ApiError::new(ErrorCode::BadData, diagnostic.to_string()))?;
    // Unless the client has given a precondition, require the revision that was read, so that this change can't bring
    // back an old secret that somebody has replaced in the meantime. The exception is a stored configuration that was
    // made in the web UI. The leader replaces such a configuration only if the request names a revision, so adding a
    // revision here would bypass that protection.
    let revision = revision.filter(|_| precondition.is_empty() && !is_of_web_ui(&stored));
    Ok(revision.map_or(precondition, Precondition::revision))
}
