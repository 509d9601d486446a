//! The ids in named masks, which have the form `<secret>#ID`. An id stands for the secrets of one integration, and
//! reveals nothing about them.
//!
//! A new id is a hash of the configuration's revision and of the integration's `Location`. If a user saves the
//! configuration again and leaves the integration's masks unchanged, a comment in the stored text maps the
//! integration's new location to its old id. An id that this comment doesn't list is invalid in the next revision. So
//! an id always refers to the secrets that it was created for.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The start of the comment that lists the ids carried over from earlier revisions, as `LOCATION=ID` pairs. The comment
/// is the last line of a stored text.
const COMMENT: &str = "# secret-ids:";

/// Where an integration is in a configuration.
#[derive(Clone, Copy)]
pub(super) struct Location<'a> {
    pub(super) receiver: &'a str,
    pub(super) kind: &'a str,
    /// The index among the receiver's integrations of this kind.
    pub(super) index: usize,
}

impl Location<'_> {
    fn key(self) -> String {
        let path = format!("{}/{}/{}", self.kind, self.index, self.receiver);
        format!("{:016x}", xxh3_64(path.as_bytes()))
    }
}

/// The ids of a stored configuration.
pub(super) struct SecretIds<'a> {
    revision: u64,
    /// The ids that were carried over from earlier revisions, by `Location::key`.
    handed_on: BTreeMap<&'a str, &'a str>,
}

impl<'a> SecretIds<'a> {
    pub(super) fn of(stored: &'a str, revision: u64) -> SecretIds<'a> {
        let comment = stored
            .lines()
            .next_back()
            .and_then(|line| line.strip_prefix(COMMENT));
        let pairs = comment.unwrap_or_default().split_whitespace();
        let is_id = |id: &str| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let handed_on = pairs.filter_map(|pair| pair.split_once('='));
        SecretIds {
            revision,
            handed_on: handed_on.filter(|(_, id)| is_id(id)).collect(),
        }
    }

    pub(super) fn at(&self, location: Location<'_>) -> String {
        let key = location.key();
        match self.handed_on.get(key.as_str()) {
            Some(id) => (*id).to_owned(),
            None => format!("{:016x}", xxh3_64_with_seed(key.as_bytes(), self.revision)),
        }
    }
}

/// Returns the comment that is appended to a stored text so that the integrations at these locations keep their ids.
/// Returns an empty string if `ids` is empty.
pub(super) fn comment_of<'a>(ids: impl Iterator<Item = (Location<'a>, &'a str)>) -> String {
    let pairs = String::from_iter(ids.map(|(location, id)| format!(" {}={id}", location.key())));
    if pairs.is_empty() {
        return pairs;
    }
    format!("{COMMENT}{pairs}\n")
}
