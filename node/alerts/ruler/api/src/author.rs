//! Determines the author of a change that is stored with a name and a comment.

use quorate_api::{ApiError, Grant};
use quorate_proto::ErrorCode;

const MAX_NAME_BYTES: usize = 200;
const MAX_COMMENT_BYTES: usize = 1_000;

/// Returns the author of a change, which is normally the name of the logged-in user. If no login is required and `name`
/// isn't blank, `name` is the author. Fails if the name or the comment is too long.
pub(crate) fn author(grant: &Grant, name: &str, comment: &str) -> Result<String, ApiError> {
    for (what, text, max) in [
        ("name", name, MAX_NAME_BYTES),
        ("comment", comment, MAX_COMMENT_BYTES),
    ] {
        if text.len() > max {
            return Err(ApiError::new(
                ErrorCode::BadData,
                format!("a {what} has at most {max} bytes"),
            ));
        }
    }
    Ok(match (&*grant.who, name.trim()) {
        (Grant::ANYBODY, name) if !name.is_empty() => name.to_owned(),
        (login, _) => login.to_owned(),
    })
}
