//! The build info of the APIs of Prometheus, Alertmanager, Loki and Tempo, which all have the same format.

use schemars::JsonSchema;
use serde::Serialize;

/// The release of Quorate, as the field `revision` shows it.
pub const REVISION: &str = concat!("quorate-", env!("CARGO_PKG_VERSION"));

/// The version of an API. Clients use it to decide which features to enable.
#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildInfo {
    /// The release of the system whose API this is.
    version: &'static str,
    /// The release of Quorate.
    revision: &'static str,
    branch: &'static str,
    build_user: &'static str,
    build_date: &'static str,
    go_version: &'static str,
}

impl BuildInfo {
    /// Returns the build info of an API that follows the release `version` of another system.
    pub fn new(version: &'static str) -> BuildInfo {
        BuildInfo {
            version,
            revision: REVISION,
            ..BuildInfo::default()
        }
    }
}
