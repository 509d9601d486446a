//! Random groups of alerts with awkward texts.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_alerting::notify::{Alert, Notification, Reason, show_time};
use quorate_series::Labels;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value as Json, json};

pub(crate) const EXTERNAL_URL: &str = "http://alerts.example.test";
const TEXTS: &[&str] = &[
    "db-1:9100",
    "free < 10% & falling",
    "<b>bold</b> <script>alert(1)</script>",
    r#"say "when" or 'now'"#,
    r"C:\temp\new",
    "*star* _under_ `tick` [link](x) #1",
    "Größe über 5 €",
    "磁盘已满",
    "сбой 🔥",
    "two\nlines",
    ".\n.dot\ttab",
    " padded ",
    "a+b=c?d&e=%20/f",
    "{{ .Status }}",
    "one,two, three",
    "007",
    "true",
];

/// Alerts that share an `alertname`, which is [`Group::name`].
pub(crate) struct Group {
    pub(crate) name: String,
    /// The name of the group's receiver, which is `defaults` or `keys`.
    pub(crate) receiver: &'static str,
    /// The alerts, in Alertmanager's order. Alerts that have an end time are already resolved in the first
    /// notification.
    alerts: Vec<Alert>,
    /// Whether all of the alerts end after the first notification.
    pub(crate) ends: bool,
}

pub(crate) fn random(seed: u64, count: usize) -> Vec<Group> {
    let mut random = StdRng::seed_from_u64(seed);
    (0..count)
        .map(|number| Group::random(number, &mut random))
        .collect()
}

fn text(random: &mut StdRng) -> String {
    (*TEXTS.choose(random).unwrap()).to_owned()
}

impl Group {
    fn random(number: usize, random: &mut StdRng) -> Group {
        let name = format!("Group{number:04}");
        let receiver = ["defaults", "keys"][number % 2];
        let team = text(random);
        let summary = text(random);
        let severity = *["critical", "warning", "info"].choose(random).unwrap();
        let mut alerts = Vec::new();
        for number in 0..random.random_range(1..=4) {
            let mut labels = BTreeMap::from([("alertname", name.clone()), ("severity", severity.to_owned())]);
            labels.insert("instance", format!("host-{number}"));
            labels.insert("team", team.clone());
            labels.insert("with", receiver.to_owned());
            if random.random_bool(0.5) {
                labels.insert("path", text(random));
            }
            let mut annotations = BTreeMap::new();
            if random.random_bool(0.8) {
                annotations.insert("summary".to_owned(), summary.clone());
            }
            // Alertmanager crashes when it truncates a text for Webex that has too many bytes but few characters. So no
            // text gets a length near that limit.
            let chars = match random.random_range(0..20) {
                0 if number == 0 => 22_000,
                1 | 2 if number == 0 => 1_100,
                _ => 0,
            };
            // A long text begins with the group's name, so that it still names its group after it is truncated.
            let mut description = if chars > 0 { name.clone() } else { text(random) };
            while description.len() < chars {
                description = format!("{description} {}", text(random));
            }
            annotations.insert("description".to_owned(), description);
            alerts.push(Alert {
                labels: Labels::from_pairs(labels).unwrap(),
                annotations: Arc::new(annotations),
                starts_at_ms: 0,
                ends_at_ms: i64::from(number > 0 && random.random_bool(0.3)),
                updated_at_ms: 0,
                generator_url: format!(
                    "http://prometheus.example.test/graph?g0.expr=up+%3D%3D+{number}&g0.tab=1"
                )
                .into(),
            });
        }
        Group {
            name,
            receiver,
            alerts,
            ends: random.random_bool(0.35),
        }
    }

    /// Sets the alerts' start to just before `now_ms`. If a group's first alert were old, Alertmanager would skip
    /// `group_wait`, and could notify before it has received the group's other alerts.
    pub(crate) fn begin(&mut self, now_ms: i64) {
        for alert in &mut self.alerts {
            alert.starts_at_ms = now_ms - 2;
            if alert.ends_at_ms != 0 {
                alert.ends_at_ms = now_ms - 1;
            }
        }
    }

    /// Removes the alerts that were already sent as resolved, and gives the remaining alerts the end time `at_ms`.
    pub(crate) fn end(&mut self, at_ms: i64) {
        self.alerts.retain(|alert| alert.ends_at_ms == 0);
        for alert in &mut self.alerts {
            alert.ends_at_ms = at_ms;
        }
    }

    pub(crate) fn key(&self) -> String {
        let route = if self.receiver == "keys" {
            r#"{}/{with="keys"}"#
        } else {
            "{}"
        };
        format!("{route}:{{alertname=\"{}\"}}", self.name)
    }

    /// The alerts as Alertmanager's API takes them.
    pub(crate) fn posted(&self) -> Json {
        let alerts = self.alerts.iter().map(|alert| {
            json!({
                "labels": alert.labels.iter().collect::<BTreeMap<_, _>>(),
                "annotations": alert.annotations,
                "startsAt": show_time(alert.starts_at_ms),
                "endsAt": show_time(alert.ends_at_ms),
                "generatorURL": alert.generator_url,
            })
        });
        alerts.collect()
    }

    pub(crate) fn notification(&self, reason: Reason, now_ms: i64) -> Notification {
        Notification {
            id: format!("{}-{now_ms}", self.name),
            receiver: self.receiver.to_owned(),
            route: usize::from(self.receiver == "keys"),
            group_key: self.key(),
            group_labels: Labels::from_pairs([("alertname", &self.name)]).unwrap(),
            alerts: self.alerts.iter().cloned().map(Arc::new).collect(),
            reason,
            external_url: EXTERNAL_URL.into(),
            decided_at_ms: now_ms,
            receipt: None,
        }
    }
}
