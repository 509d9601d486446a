//! Builds the requests that acknowledge alerts, in the same way for HTTP and gRPC.

use std::collections::BTreeSet;
use std::fmt;

use quorate_alerting::notify::{SilenceMatcher, parse_matchers, show_matcher};
use quorate_api::{ApiError, Grant};
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::author::author;

const MAX_FINGERPRINTS: usize = 10_000;
/// The maximum number of matchers in a selection. It is limited because each matcher is tried on every alert of the
/// tenant.
const MAX_MATCHERS: usize = 100;
/// How many fingerprints the audit log names.
const NAMED_FINGERPRINTS: usize = 10;

fn bad(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

/// Some of a tenant's firing alerts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertSelection {
    /// An alert must have one of these fingerprints, unless the set is empty.
    pub fingerprints: BTreeSet<u64>,
    /// An alert must match all of these matchers.
    pub matchers: Vec<SilenceMatcher>,
}

impl AlertSelection {
    /// Parses hexadecimal fingerprints, and matchers in Alertmanager's syntax. At least one fingerprint or matcher is
    /// required.
    pub fn parse(fingerprints: &[String], filters: &[String]) -> Result<AlertSelection, ApiError> {
        if fingerprints.len() > MAX_FINGERPRINTS {
            return Err(bad(format!(
                "a request names at most {MAX_FINGERPRINTS} fingerprints; select more alerts by matchers"
            )));
        }
        let mut matchers = Vec::new();
        for text in filters {
            let parsed = parse_matchers(text).map_err(|error| bad(error.to_string()))?;
            matchers.extend(parsed.iter().map(SilenceMatcher::from));
            if matchers.len() > MAX_MATCHERS {
                return Err(bad(format!("a request has at most {MAX_MATCHERS} matchers")));
            }
        }
        if fingerprints.is_empty() && matchers.is_empty() {
            return Err(bad("name the alerts by at least one fingerprint or matcher"));
        }
        let fingerprints = fingerprints.iter().map(|text| parse_fingerprint(text));
        Ok(AlertSelection {
            fingerprints: fingerprints.collect::<Result<_, _>>()?,
            matchers,
        })
    }
}

/// Reads the fingerprint of an alert.
pub fn parse_fingerprint(text: &str) -> Result<u64, ApiError> {
    let print = u64::from_str_radix(text, 16).ok();
    print
        .filter(|_| text.len() == 16 && !text.starts_with('+'))
        .ok_or_else(|| {
            let found: String = text.chars().take(40).collect();
            bad(format!(
                "a fingerprint has 16 hexadecimal digits, found {found:?}"
            ))
        })
}

impl fmt::Display for AlertSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let matchers = self.matchers.iter().filter_map(|matcher| matcher.compile().ok());
        let named = self.fingerprints.iter().take(NAMED_FINGERPRINTS);
        let parts: Vec<String> = matchers
            .map(|matcher| show_matcher(&matcher))
            .chain(named.map(|print| format!("{print:016x}")))
            .collect();
        f.write_str(&parts.join(","))?;
        match self.fingerprints.len().saturating_sub(NAMED_FINGERPRINTS) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// A change that acknowledges alerts, or removes their acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcknowledgeChange {
    /// The alerts to change.
    pub alerts: AlertSelection,
    /// Who makes the change.
    pub by: String,
    /// The comment of the acknowledgement, which may be empty. `None` removes the acknowledgement.
    pub comment: Option<String>,
    /// Whether to skip alerts that are already acknowledged.
    pub if_unacknowledged: bool,
}

impl AcknowledgeChange {
    /// Creates a change whose author is the logged-in user. `name` is used as the author only if no login is required.
    pub fn new(
        alerts: AlertSelection,
        grant: &Grant,
        name: &str,
        comment: Option<String>,
    ) -> Result<AcknowledgeChange, ApiError> {
        Ok(AcknowledgeChange {
            alerts,
            by: author(grant, name, comment.as_deref().unwrap_or_default())?,
            comment,
            if_unacknowledged: false,
        })
    }

    /// Describes the change for the audit log.
    pub fn words(&self) -> String {
        let verb = if self.comment.is_some() {
            "acknowledge"
        } else {
            "unacknowledge"
        };
        format!("{verb} the alerts {}", self.alerts)
    }
}
