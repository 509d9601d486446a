//! The interface of the ruler: requests and responses about rules, alerts and notifications.
//!
//! It is separate from `quorate_api` so that the write path and the read path don't depend on `quorate_alerting`.

mod acknowledge;
pub mod alert_preview;
mod counts;
mod diagnoser;
pub mod entries;
mod external_alerting;
mod kubernetes;
mod requests;
mod revision;

pub use acknowledge::{AcknowledgeChange, AlertSelection, parse_fingerprint};
pub use counts::{AlertCounts, FailingReceiver, Severity, SeverityCount};
pub use diagnoser::AlertDiagnoser;
pub use external_alerting::{AlertLabeling, ExternalAlerting, NoExternalAlerting, RuleAlerts};
pub use kubernetes::{KUBERNETES_PREFIX, is_prunable};
pub use requests::{
    Definitions, DispatchedAlert, LoadedGroup, LoadedRule, NotifySource, RestoredSilence, RuleChange,
    RuleEdit, RulerApi, RulerRequest, RulerResponse, Tested,
};
pub use revision::{
    Precondition, Revisions, config_revision, group_revision, namespace_revision, silence_revision,
};
