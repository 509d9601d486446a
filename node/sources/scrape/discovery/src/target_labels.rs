//! The labels that say how a target or an Alertmanager is reached, and their errors.

use crate::discovery::AddressError;

/// The label with a target's scheme.
pub const SCHEME: &str = "__scheme__";
/// The label with a target's scrape interval.
pub const INTERVAL: &str = "__scrape_interval__";
/// The label with a target's scrape timeout.
pub const TIMEOUT: &str = "__scrape_timeout__";

/// Why the labels of a target or an Alertmanager, after relabeling, don't describe a valid endpoint.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    /// The address is malformed.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// Another label is malformed.
    #[error("{address}: {label} is {found:?}; expected {expected}")]
    Label {
        /// The target's address.
        address: String,
        /// The name of the label.
        label: &'static str,
        /// The value of the label.
        found: String,
        /// The values that the label may have.
        expected: &'static str,
    },
    /// A scrape could outlast its cycle.
    #[error("{address}: {TIMEOUT} is longer than {INTERVAL}")]
    TimeoutExceedsInterval {
        /// The target's address.
        address: String,
    },
}

impl TargetError {
    /// The error for a label whose value isn't what is `expected`.
    pub fn label(address: &str, label: &'static str, found: &str, expected: &'static str) -> TargetError {
        TargetError::Label {
            address: address.to_owned(),
            label,
            found: found.to_owned(),
            expected,
        }
    }
}

/// Returns the scheme in lower case. Fails unless it is `http` or `https`.
pub fn checked_scheme(address: &str, scheme: &str) -> Result<String, TargetError> {
    let scheme = scheme.to_ascii_lowercase();
    if scheme != "http" && scheme != "https" {
        return Err(TargetError::label(address, SCHEME, &scheme, "http or https"));
    }
    Ok(scheme)
}
