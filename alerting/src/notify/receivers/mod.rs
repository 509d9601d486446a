//! The services that receive notifications. To add one, write a file with a struct for its keys and an implementation
//! of [`Receiver`], and add it to [`KINDS`].
//!
//! A receiver renders its texts and makes its requests anew in each attempt. It reaches the network and files only
//! through a [`Transport`], so this crate needs no runtime.

mod globals;
mod json;
mod keys;
mod logins;

mod sending;
mod signature;

mod alertmanager;
mod aliyun_sms;
mod dingtalk;
mod discord;
mod email;
mod feishu;
mod incidentio;
mod jira;
mod mattermost;
mod msteams;
mod msteamsv2;
mod opsgenie;
mod pagerduty;
mod pushover;
mod rocketchat;
mod slack;
mod sns;
mod telegram;
mod twilio;
mod victorops;
mod webex;
mod webhook;
mod wechat;
mod wecom_robot;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_yaml::{Fields, Node};

pub use email::{AddressError, Mailbox};

pub(super) use globals::Globals;
use keys::Keys;
pub(super) use keys::{MASK, Report, without_exponent};

use sending::Sending;

use super::exchange::{Method, Outcome, Pending, Request, Transport, Verdict};
use super::notification::Notification;
use super::render::RouteTemplates;

/// One kind of notification service. A value holds the settings from one item of the kind's `KIND_configs` list.
trait Receiver: Sized + Send + Sync + 'static {
    /// The name of the kind, such as `slack` for `slack_configs`.
    const KIND: &'static str;
    /// The default of `send_resolved`.
    const SEND_RESOLVED: bool;
    /// The keys whose values are masked when the configuration is shown. `url`, `api_url` and the secrets of
    /// `http_config` are always masked.
    const SECRET_KEYS: &'static [&'static str];

    /// Reads the integration's keys and reports their errors. A key in the configuration that this method doesn't read
    /// is reported as unknown.
    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self;

    /// Renders the notification and delivers it, in as many requests as that takes.
    fn send(&self, sending: &mut Sending<'_>) -> impl Future<Output = Result<(), Verdict>> + Send;

    /// The timeout of one attempt, if the configuration sets one.
    fn timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether to drop a notification that may already have arrived, instead of sending it again.
    fn drops_on_doubt(&self) -> bool {
        false
    }
}

/// A [`Receiver`] implementation with its type erased.
struct Kind {
    read: fn(&mut Fields<'_>, &Globals, &Report) -> Vec<Integration>,
    secret_keys: &'static [&'static str],
}

impl Kind {
    const fn of<R: Receiver>() -> Kind {
        Kind {
            read: read_kind::<R>,
            secret_keys: R::SECRET_KEYS,
        }
    }
}

/// Whether any kind of receiver keeps a secret under this key.
pub(super) fn is_secret_key(key: &str) -> bool {
    KINDS.iter().any(|kind| kind.secret_keys.contains(&key))
}

/// All kinds of receivers. Stored state identifies an integration by its position in the receiver, so add new kinds at
/// the end.
const KINDS: &[Kind] = &[
    Kind::of::<webhook::Webhook>(),
    Kind::of::<email::Email>(),
    Kind::of::<slack::Slack>(),
    Kind::of::<pagerduty::PagerDuty>(),
    Kind::of::<opsgenie::OpsGenie>(),
    Kind::of::<telegram::Telegram>(),
    Kind::of::<discord::Discord>(),
    Kind::of::<msteams::Teams>(),
    Kind::of::<msteamsv2::TeamsV2>(),
    Kind::of::<wechat::WeChat>(),
    Kind::of::<victorops::VictorOps>(),
    Kind::of::<pushover::Pushover>(),
    Kind::of::<webex::Webex>(),
    Kind::of::<rocketchat::RocketChat>(),
    Kind::of::<mattermost::Mattermost>(),
    Kind::of::<sns::Sns>(),
    Kind::of::<jira::Jira>(),
    Kind::of::<incidentio::IncidentIo>(),
    Kind::of::<alertmanager::Alertmanager>(),
    Kind::of::<wecom_robot::WeComRobot>(),
    Kind::of::<dingtalk::DingTalk>(),
    Kind::of::<feishu::Feishu>(),
    Kind::of::<twilio::Twilio>(),
    Kind::of::<aliyun_sms::AliyunSms>(),
];

/// [`Receiver::send`] for a receiver of any kind.
trait AnyReceiver: Send + Sync {
    fn send_boxed<'a>(&'a self, sending: &'a mut Sending<'_>) -> Pending<'a, Result<(), Verdict>>;
}

impl<R: Receiver> AnyReceiver for R {
    fn send_boxed<'a>(&'a self, sending: &'a mut Sending<'_>) -> Pending<'a, Result<(), Verdict>> {
        Box::pin(self.send(sending))
    }
}

/// One way to notify a receiver, such as an item of `slack_configs`.
#[derive(Clone)]
pub struct Integration {
    /// Whether the integration is notified of resolved alerts.
    pub send_resolved: bool,
    kind: &'static str,
    timeout: Option<Duration>,
    drops_on_doubt: bool,
    /// The integration's settings, or the error message if they are invalid. A stored configuration may contain invalid
    /// integrations.
    receiver: Result<Arc<dyn AnyReceiver>, Arc<str>>,
}

/// Prints only the kind of the integration, because its settings hold secrets.
impl fmt::Debug for Integration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Integration({})", self.kind)
    }
}

impl Integration {
    /// Reads all `KIND_configs` of a receiver.
    pub(super) fn read_all(fields: &mut Fields<'_>, globals: &Globals, report: &Report) -> Vec<Integration> {
        let kinds = KINDS.iter();
        kinds
            .flat_map(|kind| (kind.read)(fields, globals, report))
            .collect()
    }

    /// Returns the name of the integration's kind, such as `slack`.
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// Returns the timeout of one attempt, if the configuration sets one. `timeout: 0s` counts as not set.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Whether to drop a notification that may already have arrived, instead of sending it again.
    pub fn drops_on_doubt(&self) -> bool {
        self.drops_on_doubt
    }

    /// Renders a notification and tries once to deliver it. `now_ms` is Unix milliseconds, for signatures.
    pub(super) async fn send(
        &self,
        templates: RouteTemplates<'_>,
        notification: &Notification,
        now_ms: i64,
        transport: &dyn Transport,
    ) -> Outcome {
        let mut sending = Sending::new(templates, notification, now_ms, transport);
        let sent = match &self.receiver {
            Ok(receiver) => receiver.send_boxed(&mut sending).await,
            Err(diagnostic) => Err(Verdict::Never(format!(
                "the configuration has an error; correct it and apply it again: {diagnostic}"
            ))),
        };
        sending.finish(sent).await
    }
}

fn read_kind<R: Receiver>(fields: &mut Fields<'_>, globals: &Globals, all: &Report) -> Vec<Integration> {
    let section = format!("{}_configs", R::KIND);
    let read = |node: &Node| {
        let own = Report::default();
        let mut keys = Keys::of(node, &section, &own);
        let send_resolved = keys.flag("send_resolved").unwrap_or(R::SEND_RESOLVED);
        let receiver = R::read(&mut keys, globals);
        keys.finish();
        Integration {
            send_resolved,
            kind: R::KIND,
            timeout: receiver.timeout(),
            drops_on_doubt: receiver.drops_on_doubt(),
            receiver: match all.add(own) {
                None => Ok(Arc::new(receiver)),
                Some(diagnostic) => Err(diagnostic.to_string().into()),
            },
        }
    };
    let nodes = fields.list(&section).iter();
    nodes
        .filter(|node| globals.admits(node, &all.diagnostics))
        .map(read)
        .collect()
}

#[cfg(test)]
mod tests;
