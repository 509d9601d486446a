//! Who is told of which alert: Alertmanager's configuration and what it decides.

mod alert;
mod config;
mod functions;
mod group;
mod inhibit;
mod intervals;
mod matchers;
mod receivers;
mod route;
mod silence;
mod state;

pub use alert::{Alert, Message, fingerprint, show_time};
pub use config::{NotifyConfig, TemplateFile, file_key, mask_secrets};
pub use group::{Group, GroupId, Told};
pub use matchers::{all_match, parse_matchers, show_matcher};
pub use receivers::{Integration, Mail, Request, Secrets, TokenFrom, Verdict};
pub use silence::{Silence, SilenceMatcher, SilenceState};
pub use state::{Context, Event, EventKind, Fate, Intent, Notifications};

#[cfg(test)]
mod tests;
