//! Tests the receivers against a transport that records their requests. The expected values come from the source of
//! Alertmanager 0.34 and from the services' manuals.

mod bodies;
mod configuration;
mod responses;
mod texts;

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use quorate_http_config::HttpConfig;
use quorate_series::Labels;
use serde_json::Value as Json;

use crate::notify::{Alert, Notification, NotifyConfig, Reason};
use crate::notify::{Mail, Outcome, Pending, Request, ServiceResponse, Transport, Verdict};

const START: i64 = 1_700_000_000_000;

/// The minimal configuration of each kind of receiver.
const KINDS: &[(&str, &str)] = &[
    ("webhook", "url: 'http://h/hush-hush'"),
    ("slack", "api_url: 'http://h/hush-hush'"),
    ("pagerduty", "routing_key: hush-hush"),
    ("opsgenie", "api_key: hush-hush"),
    ("telegram", "bot_token: '1:hush-hush', chat_id: -5"),
    ("discord", "webhook_url: 'http://h/hush-hush'"),
    ("msteams", "webhook_url: 'http://h/hush-hush'"),
    ("msteamsv2", "webhook_url: 'http://h/hush-hush'"),
    ("wechat", "api_secret: hush-hush, corp_id: c"),
    ("victorops", "api_key: hush-hush, routing_key: r"),
    ("pushover", "user_key: hush-hush, token: hush-hush"),
    (
        "webex",
        "room_id: r, http_config: {authorization: {credentials: hush-hush}}",
    ),
    ("rocketchat", "token: hush-hush, token_id: hush-hush"),
    ("mattermost", "webhook_url: 'http://h/hush-hush'"),
    ("alertmanager", "url: 'http://h/hush-hush'"),
    ("wecom_robot", "webhook_url: 'http://h/hush-hush'"),
    (
        "dingtalk",
        "webhook_url: 'http://h/send?access_token=hush-hush', secret: hush-hush",
    ),
    ("feishu", "webhook_url: 'http://h/hush-hush', secret: hush-hush"),
    (
        "twilio",
        "account_sid: a, auth_token: hush-hush, to: '+1', from: '+2'",
    ),
    (
        "aliyun_sms",
        "access_key_id: a, access_key_secret: hush-hush, to: '1', sign_name: s, template_code: t",
    ),
];

/// A fake service. It returns the responses that a test has queued. When none is left, it returns a response that every
/// receiver treats as a success.
#[derive(Default)]
struct Service {
    answers: Mutex<VecDeque<ServiceResponse>>,
    requests: Mutex<Vec<Request>>,
    tokens: Mutex<BTreeMap<String, String>>,
    is_out_of_time: bool,
}

impl Service {
    fn responding(answers: &[(u16, &str)]) -> Service {
        let service = Service::default();
        service.line_up(answers);
        service
    }

    fn line_up(&self, answers: &[(u16, &str)]) {
        let answers = answers.iter().map(|(status, body)| response_of(*status, body));
        self.answers.lock().unwrap().extend(answers);
    }

    fn attempt_at(&self, config: &NotifyConfig, notification: &Notification, now_ms: i64) -> Sent {
        let sending = pin!(config.send(&config.receivers["r"][0], notification, now_ms, self));
        let Poll::Ready(outcome) = sending.poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("this transport never waits")
        };
        let requests = std::mem::take(&mut *self.requests.lock().unwrap());
        Sent { outcome, requests }
    }

    fn attempt(&self, config: &NotifyConfig, notification: &Notification) -> Sent {
        self.attempt_at(config, notification, START)
    }
}

fn response_of(status: u16, body: &str) -> ServiceResponse {
    ServiceResponse {
        status,
        body: body.to_owned(),
        ..ServiceResponse::default()
    }
}

impl Transport for Service {
    fn http<'a>(
        &'a self,
        _: &'a HttpConfig,
        request: Request,
    ) -> Pending<'a, Result<ServiceResponse, Verdict>> {
        self.requests.lock().unwrap().push(request);
        let next = self.answers.lock().unwrap().pop_front();
        Box::pin(async {
            Ok(next.unwrap_or_else(|| response_of(200, r#"{"success":true,"access_token":"T"}"#)))
        })
    }

    fn mail(&self, _: Mail) -> Pending<'_, Verdict> {
        panic!("these tests send no mail")
    }

    /// Returns the name of the file as its content.
    fn read_file<'a>(&'a self, path: &'a str) -> Pending<'a, Result<String, Verdict>> {
        Box::pin(async move { Ok(format!("{path}\n")) })
    }

    fn cached_token(&self, key: &str) -> Option<String> {
        self.tokens.lock().unwrap().get(key).cloned()
    }

    fn cache_token(&self, key: &str, token: &str) {
        self.tokens
            .lock()
            .unwrap()
            .insert(key.to_owned(), token.to_owned());
    }

    fn may_render(&self) -> bool {
        !self.is_out_of_time
    }
}

struct Sent {
    outcome: Outcome,
    requests: Vec<Request>,
}

impl Sent {
    fn last(&self) -> &Request {
        self.requests
            .last()
            .unwrap_or_else(|| panic!("no request: {:?}", self.outcome))
    }

    fn json(&self) -> Json {
        serde_json::from_slice(&self.last().body).unwrap()
    }

    fn text(&self, pointer: &str) -> String {
        self.json().pointer(pointer).unwrap().as_str().unwrap().to_owned()
    }

    fn header(&self, name: &str) -> &str {
        &self.last().headers.iter().find(|(own, _)| own == name).unwrap().1
    }

    fn urls(&self) -> Vec<&str> {
        self.requests.iter().map(|request| request.url.as_str()).collect()
    }

    fn warning(&self) -> &str {
        self.outcome.warning.as_deref().unwrap_or_default()
    }
}

fn file(kind: &str, keys: &str) -> String {
    format!("route: {{receiver: r}}\nreceivers:\n- name: r\n  {kind}_configs: [{{{keys}}}]\n")
}

/// Returns a configuration with the kind's keys from [`KINDS`], plus those in `more`.
fn usual_file(kind: &str, more: &str) -> String {
    let (_, minimal) = KINDS.iter().find(|(name, _)| *name == kind).unwrap();
    file(kind, &format!("{minimal}, {more}"))
}

fn read(text: &str) -> NotifyConfig {
    NotifyConfig::read(text, &[]).unwrap()
}

fn send(text: &str, notification: &Notification) -> Sent {
    Service::default().attempt(&read(text), notification)
}

fn alert(labels: &[(&str, &str)], summary: &str, is_resolved: bool) -> Arc<Alert> {
    Arc::new(Alert {
        labels: Labels::from_pairs(labels.iter().copied()).unwrap(),
        annotations: Arc::new([("summary".to_owned(), summary.to_owned())].into()),
        starts_at_ms: START - 60_500,
        ends_at_ms: if is_resolved {
            START - 1_000
        } else {
            START + 60_000
        },
        updated_at_ms: START,
        generator_url: "http://q/graph".into(),
    })
}

fn notification(alerts: Vec<Arc<Alert>>) -> Notification {
    Notification {
        id: "n1".to_owned(),
        receiver: "r".to_owned(),
        route: 0,
        group_key: "{}:{}".to_owned(),
        group_labels: Labels::from_pairs([("alertname", "Disk")]).unwrap(),
        alerts,
        reason: Reason::First,
        external_url: "http://q".into(),
        decided_at_ms: START,
        receipt: None,
    }
}

/// One firing alert with this value of the label `team`.
fn of_team(team: &str) -> Notification {
    notification(vec![alert(
        &[("alertname", "Disk"), ("team", team)],
        "free < 10%",
        false,
    )])
}

fn resolved() -> Notification {
    notification(vec![alert(
        &[("alertname", "Disk"), ("team", "db")],
        "free < 10%",
        true,
    )])
}

fn storm(count: usize, summary: &str) -> Notification {
    let one = |at| {
        alert(
            &[("alertname", "Disk"), ("pod", &format!("pod-{at}"))],
            summary,
            false,
        )
    };
    notification((0..count).map(one).collect())
}
