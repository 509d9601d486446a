//! The services that get notifications. Each has a file with a struct for its keys and an implementation of
//! [`Receiver`].
//!
//! A receiver renders its texts and makes its requests anew in each attempt. It reaches the network and files only
//! through a [`Transport`], so this crate needs no runtime.

mod exchange;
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

pub use email::{AddressError, Mail, MailEncryption, MailLogin, Mailbox};
pub use exchange::{Answer, Method, Outcome, Pending, Request, Transport, Verdict};
pub(super) use globals::Globals;
pub(super) use keys::Findings;
use keys::Keys;
use sending::Sending;

use super::{Notification, NotifyConfig};

/// One kind of service, with the keys of one item of its `KIND_configs`.
trait Receiver: Sized + Send + Sync + 'static {
    /// `slack` in `slack_configs`.
    const KIND: &'static str;
    /// The default of `send_resolved`.
    const SEND_RESOLVED: bool;

    /// Takes its keys, and notes what is wrong with them. A key that it doesn't take is an error.
    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self;

    /// Renders the notification and delivers it, in as many requests as that takes.
    fn send(&self, sending: &mut Sending<'_>) -> impl Future<Output = Result<(), Verdict>> + Send;

    /// How long an attempt may take, if the file says so.
    fn timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether a notification that may have arrived is better lost than sent again.
    fn drops_on_doubt(&self) -> bool {
        false
    }
}

type ReadKind = fn(&mut Fields<'_>, &Globals, &Findings) -> Vec<Integration>;

/// Stored state names an integration by its place in the receiver, so new kinds go to the end.
const KINDS: &[ReadKind] = &[
    read_kind::<webhook::Webhook>,
    read_kind::<email::Email>,
    read_kind::<slack::Slack>,
    read_kind::<pagerduty::PagerDuty>,
    read_kind::<opsgenie::OpsGenie>,
    read_kind::<telegram::Telegram>,
    read_kind::<discord::Discord>,
    read_kind::<msteams::Teams>,
    read_kind::<msteamsv2::TeamsV2>,
    read_kind::<wechat::WeChat>,
    read_kind::<victorops::VictorOps>,
    read_kind::<pushover::Pushover>,
    read_kind::<webex::Webex>,
    read_kind::<rocketchat::RocketChat>,
    read_kind::<mattermost::Mattermost>,
    read_kind::<sns::Sns>,
    read_kind::<jira::Jira>,
    read_kind::<incidentio::IncidentIo>,
    read_kind::<alertmanager::Alertmanager>,
    read_kind::<wecom_robot::WeComRobot>,
    read_kind::<dingtalk::DingTalk>,
    read_kind::<feishu::Feishu>,
    read_kind::<twilio::Twilio>,
    read_kind::<aliyun_sms::AliyunSms>,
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
    /// Whether it is notified of resolved alerts.
    pub send_resolved: bool,
    kind: &'static str,
    timeout: Option<Duration>,
    drops_on_doubt: bool,
    /// A stored configuration may hold an integration with an error, which is the error here.
    receiver: Result<Arc<dyn AnyReceiver>, Arc<str>>,
}

/// Shows no settings, because they hold secrets.
impl fmt::Debug for Integration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Integration({})", self.kind)
    }
}

impl Integration {
    /// Reads all `KIND_configs` of a receiver.
    pub(super) fn read_all(
        fields: &mut Fields<'_>,
        globals: &Globals,
        findings: &Findings,
    ) -> Vec<Integration> {
        let kinds = KINDS.iter();
        kinds.flat_map(|read| read(fields, globals, findings)).collect()
    }

    /// The name of its kind, such as `slack`.
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// How long one attempt may take, if the file says so. `timeout: 0s` says nothing.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Whether a notification that may have arrived is better lost than sent again.
    pub fn drops_on_doubt(&self) -> bool {
        self.drops_on_doubt
    }

    /// Renders a notification and tries once to deliver it. `now_ms` is Unix milliseconds, for signatures.
    pub async fn send(
        &self,
        config: &NotifyConfig,
        notification: &Notification,
        now_ms: i64,
        transport: &dyn Transport,
    ) -> Outcome {
        let mut sending = Sending::new(config, notification, now_ms, transport);
        let sent = match &self.receiver {
            Ok(receiver) => receiver.send_boxed(&mut sending).await,
            Err(diagnostic) => Err(Verdict::Never(format!(
                "the configuration has an error; correct it and apply it again: {diagnostic}"
            ))),
        };
        sending.finish(sent).await
    }
}

fn read_kind<R: Receiver>(fields: &mut Fields<'_>, globals: &Globals, all: &Findings) -> Vec<Integration> {
    let section = format!("{}_configs", R::KIND);
    let read = |node: &Node| {
        let own = Findings::default();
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
