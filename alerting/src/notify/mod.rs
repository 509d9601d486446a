//! Who is told of which alert: Alertmanager's configuration and what it decides.

mod alert;
mod config;
mod delivery;
mod functions;
mod group;
mod inhibit;
mod intervals;
mod mask;
mod matchers;
mod message;
mod notification;
pub mod posted;
mod receivers;
mod render;
mod route;
mod silence;
mod state;

pub use alert::{Alert, fingerprint, show_time};
pub use config::{NotifyConfig, TemplateFile};
pub use delivery::{Delivery, DeliveryState};
pub use functions::NotifyFunctions;
pub use group::{Group, GroupId, Told};
pub use mask::{file_key, mask_secrets};
pub use matchers::{all_match, parse_matchers, show_matcher};
pub use notification::{Notification, Reason};
pub use receivers::{
    AddressError, Answer, Integration, Mail, MailEncryption, MailLogin, Mailbox, Method, Outcome, Pending,
    Request, Transport, Verdict,
};
pub use silence::{Silence, SilenceMatcher, SilenceState};
pub use state::{Context, Event, EventKind, Fate, Intent, Notifications};

#[cfg(test)]
mod tests;
