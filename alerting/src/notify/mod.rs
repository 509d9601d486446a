//! Who is told of which alert: Alertmanager's configuration and what it decides.

mod alert;
mod config;
mod delivery;
mod functions;
mod group;
mod inhibit;
mod intervals;
mod matchers;
mod message;
mod notification;
pub mod posted;
mod receivers;
mod route;
mod silence;
mod state;

pub use alert::{Alert, fingerprint, show_time};
pub use config::{NotifyConfig, TemplateFile, file_key, mask_secrets};
pub use delivery::{Delivery, DeliveryState};
pub use group::{Group, GroupId, Told};
pub use matchers::{all_match, parse_matchers, show_matcher};
pub use message::Message;
pub use notification::{Notification, Reason};
pub use receivers::{Integration, Mail, Request, Secrets, TextWriter, TokenFrom, Verdict};
pub use silence::{Silence, SilenceMatcher, SilenceState};
pub use state::{Context, Event, EventKind, Fate, Intent, Notifications};

#[cfg(test)]
mod tests;
