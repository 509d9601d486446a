//! The interface of the ruler: requests and responses about rules, alerts and notifications.
//!
//! It is separate from `quorate_api` so that the write path and the read path don't depend on `quorate_alerting`.

mod acknowledge;
pub mod alert_preview;
mod author;
mod counts;
mod diagnoser;
pub mod entries;
mod external_alerting;
pub mod on_call;
mod origin;
mod requests;
mod revision;
mod secrets;

pub use acknowledge::{AcknowledgeChange, AlertSelection, parse_fingerprint};
pub use counts::{AlertCounts, FailingReceiver, SeverityCount};
pub use diagnoser::AlertDiagnoser;
pub use external_alerting::{AlertLabeling, ExternalAlerting, NoExternalAlerting, RuleAlerts};
pub use origin::{KUBERNETES_PREFIX, WEB_UI_PREFIX, is_prunable};
pub use quorate_alerting::notify::Severity;
pub use requests::{
    Definitions, DispatchedAlert, EvaluationSettings, LoadedGroup, LoadedRule, NotifySource, RestoredSilence,
    RuleChange, RuleEdit, RulerApi, RulerRequest, RulerResponse, Tested,
};
pub use revision::{
    Precondition, Revisions, config_revision, group_revision, namespace_revision, silence_revision,
};
pub use secrets::keep_secrets;
