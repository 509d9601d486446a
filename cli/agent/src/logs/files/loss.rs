//! Reports lines that disappeared from their file before they could be read.

use std::os::unix::ffi::OsStrExt as _;

use super::file::Followed;
use super::names;
use super::survey::Survey;

/// Logs which lines may have been lost from a file whose content is gone. Returns whether any may have been lost.
pub(super) fn report(file: &Followed, survey: &Survey) -> bool {
    let unread_bytes = file.unread_bytes().saturating_sub(file.held.len() as u64);
    let is_refused = file.refusal.is_some()
        || names::decompressed(file.checkpoint.origin.as_os_str().as_bytes()).is_some();
    if unread_bytes == 0 && (file.checkpoint.is_rotated || is_refused) {
        return false;
    }
    let outcome = if unread_bytes > 0 { "were" } else { "may have been" };
    let cause = match file.checkpoint.key {
        None => "was truncated, and no copy of it was found",
        Some(_) => "was deleted or moved away while the agent didn't have it open",
    };
    let compressed = survey
        .compressed
        .get(&file.checkpoint.origin)
        .into_iter()
        .flatten();
    let newest = compressed.max_by_key(|path| path.metadata().and_then(|metadata| metadata.modified()).ok());
    let advice = newest.map(|path| {
        format!(
            "; {path:?} may have them, but compressed files are not read, so use logrotate's `delaycompress`"
        )
    });
    tracing::warn!(
        file = ?file.checkpoint.path,
        offset = file.checkpoint.position.offset,
        "lines {outcome} lost, because the file {cause}{}",
        advice.unwrap_or_default()
    );
    true
}
