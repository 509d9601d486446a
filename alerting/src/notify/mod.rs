//! Alertmanager's configuration, and its decisions: routing, grouping, inhibition, silences and notifications.

mod alert;
mod config;
mod delivery;
mod episode;
mod event;
mod exchange;
mod functions;
mod group;
mod history;
mod inhibit;
mod intent;
mod intervals;
mod mail;
mod mask;
mod matchers;
mod message;
mod newer;
mod notification;
pub mod posted;
mod receivers;
mod render;
mod route;
mod silence;
mod silences;
mod state;
mod unmask;

pub use alert::{Alert, fingerprint, show_time};
pub use config::{NotifyConfig, TemplateFile};
pub use delivery::{Delivery, DeliveryState};
pub use episode::{Acknowledgement, Episode, Escalated, NextEscalation, Wait};
pub use event::{Event, EventKind};
pub use exchange::{Method, Outcome, Pending, Request, ServiceResponse, Transport, Verdict};
pub use functions::NotifyFunctions;
pub use group::{ByIntegration, DeliveryDetails, Group, GroupId, LogEntry};
pub use history::keep_history_of;
pub use intent::{Intent, IntentState};
pub use mail::{Mail, MailEncryption, MailLogin};
pub use mask::{file_key, has_mask, mask_for_amtool, mask_secrets};
pub use matchers::{ParseMatcherError, all_match, parse_matchers, show_matcher};
pub use newer::newer_feature;
pub use notification::{Notification, Reason};
pub use receivers::{AddressError, Integration, Mailbox};
pub use silence::{MAX_SILENCE_BYTES, Silence, SilenceError, SilenceMatcher, SilenceState};
pub use silences::Silences;
pub use state::{AlertStatus, Context, Limits, Notifications};
pub use unmask::restore_secrets;

#[cfg(test)]
mod tests;
