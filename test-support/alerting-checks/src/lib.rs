//! Checks the invariants that must hold for any bytes that a tenant gives to alerting. The fuzzer and `make test` share
//! these checks.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use quorate_alerting::notify::{
    Alert, Mail, Notification, NotifyConfig, NotifyFunctions, Pending, Reason, Request, ServiceResponse,
    TemplateFile, Transport, Verdict, all_match, mask_secrets, posted, show_matcher, show_time,
};
use quorate_alerting::rules::{
    Compiled, GroupContext, QueryError, Reading, RuleFunctions, next_tick, offset_ms, read_rule_group,
    read_rules, write_rule_group,
};
use quorate_allocations::peak_of;
use quorate_go_template::{Bounds, Functions, ListKind, MapKind, Template, Templates, Value};
use quorate_http_config::HttpConfig;
use quorate_promql::Features;
use quorate_promql::value::{Value as QueryValue, VectorSample};
use quorate_series::Labels;

const NOW_MS: i64 = 1_772_600_767_089;
const VARIABLES: [&str; 2] = ["$labels", "$value"];
const LABELS: [(&str, &str); 3] = [
    ("alertname", "Cold"),
    ("instance", "oven:9100"),
    ("team", "é<&\"'+\n"),
];

/// A fuzz target: one way in which users' bytes enter alerting.
pub struct Target {
    /// The name of the target's folder of seeds.
    pub name: &'static str,
    /// Runs the target, and returns whether the input was accepted.
    run: fn(&[u8]) -> bool,
    max_bytes: usize,
}

/// All targets.
pub static TARGETS: [Target; 5] = [
    Target {
        name: "template-parser",
        run: parse_template,
        max_bytes: 16 << 20,
    },
    // Most of this target's memory limit is for the caches of regular expressions.
    Target {
        name: "template-runner",
        run: run_template,
        max_bytes: 48 << 20,
    },
    Target {
        name: "rule-file",
        run: evaluate_rules,
        max_bytes: 256 << 20,
    },
    Target {
        name: "alerting-config",
        run: route_and_send,
        max_bytes: 256 << 20,
    },
    Target {
        name: "silence-api",
        run: post,
        max_bytes: 256 << 20,
    },
];

impl Target {
    /// Runs the target on an input, and returns whether the input was accepted. Panics if an invariant is violated, or
    /// if the target takes more memory than its limit.
    pub fn check(&self, input: &[u8]) -> bool {
        let (accepted, bytes) = peak_of(|| (self.run)(input));
        assert!(bytes <= self.max_bytes, "{} took {bytes} bytes", self.name);
        accepted
    }
}

fn labels() -> Labels {
    Labels::from_pairs(LABELS).expect("the names differ")
}

fn samples(_query: &str) -> Result<Vec<VectorSample>, QueryError> {
    let sample = |labels, value| VectorSample {
        labels,
        timestamp_ms: NOW_MS,
        value,
        histogram: None,
    };
    Ok(vec![sample(labels(), 1_234.5), sample(Labels::empty(), f64::NAN)])
}

fn parse_template(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let as_rule = Template::parse("t", &text, &VARIABLES, &RuleFunctions::for_reading());
    let as_file = Templates::default().define("t", &text, &NotifyFunctions { now_ms: NOW_MS });
    as_rule.is_ok() || as_file.is_ok()
}

fn run_template(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let labels = Value::texts(MapKind::Labels, LABELS);
    let alert = |(status, time_ms): (&str, i64)| {
        Value::structure(
            &["Status", "Labels", "StartsAt"],
            [status.into(), labels.clone(), Value::time_ms(time_ms)],
        )
    };
    let alerts = [("firing", NOW_MS), ("firing", i64::MIN), ("resolved", i64::MAX)].map(alert);
    let alerts = Value::list(ListKind::Alerts, alerts.into());
    let data = Value::structure(&["Alerts", "CommonLabels"], [alerts, labels.clone()]);
    let variables = [(VARIABLES[0], labels), (VARIABLES[1], Value::Float(1_234.5))];
    // Use tight bounds, so that inputs reach them sooner, and a value that exceeds them is easier to notice.
    let bounds = Bounds {
        steps: 20_000,
        output_bytes: 64 << 10,
        value_bytes: 256 << 10,
    };
    let of_rules = RuleFunctions {
        lines: None,
        query: &samples,
        time_ms: NOW_MS,
        external_url: "http://quorate.test/a",
    };
    let mut accepted = false;
    for functions in [&of_rules as &dyn Functions, &NotifyFunctions { now_ms: NOW_MS }] {
        let Ok(template) = Template::parse("t", &text, &VARIABLES, functions) else {
            continue;
        };
        let none = Templates::default();
        let results = [
            template.text(&none, &data, &variables, functions, bounds),
            template.html(&none, &data, functions, bounds),
            template.url(&none, &data, functions, bounds),
        ];
        for written in results.into_iter().flatten() {
            assert!(written.len() <= bounds.output_bytes);
            accepted = true;
        }
    }
    accepted
}

fn evaluate_rules(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    let groups =
        read_rules(&text, reading).or_else(|_| read_rule_group(&text, reading).map(|group| vec![group]));
    let external_labels = BTreeMap::from([("site".to_owned(), "north".to_owned())]);
    let context = GroupContext {
        lines: None,
        external_labels: Some(&external_labels),
        external_url: "http://quorate.test",
    };
    for group in groups.iter().flatten() {
        let written = write_rule_group(group, 0);
        // Expanding YAML aliases can make a group larger than the size limit of a file. Such a group can't be read
        // back, so skip the round trip.
        if written.len() < 1 << 20 {
            assert_eq!(
                read_rule_group(&written, reading).as_ref(),
                Ok(group),
                "{written}"
            );
        }
        let interval_ms = group.interval_ms.max(1);
        let tick_ms = next_tick(NOW_MS, interval_ms, offset_ms(&group.name, interval_ms));
        for rule in group.rules.iter().take(4) {
            let compiled = Compiled::new(group, rule);
            let mut alerts = Vec::new();
            for (time_ms, result) in [(NOW_MS, samples("").unwrap_or_default()), (tick_ms, Vec::new())] {
                let evaluated =
                    compiled.evaluate(time_ms, QueryValue::Vector(result), &alerts, &samples, context);
                alerts = evaluated.map(|evaluated| evaluated.alerts).unwrap_or_default();
            }
        }
    }
    groups.is_ok()
}

/// A transport that accepts every request and opens no connection.
struct Nowhere;

impl Transport for Nowhere {
    fn http<'a>(&'a self, _: &'a HttpConfig, _: Request) -> Pending<'a, Result<ServiceResponse, Verdict>> {
        let body = r#"{"ok":true,"access_token":"t","issues":[]}"#.to_owned();
        Box::pin(async {
            Ok(ServiceResponse {
                status: 200,
                body,
                is_cut: false,
                retry_after: String::new(),
            })
        })
    }

    fn mail(&self, _: Mail) -> Pending<'_, Verdict> {
        Box::pin(async { Verdict::Never("no mail is sent".to_owned()) })
    }

    fn read_file<'a>(&'a self, _: &'a str) -> Pending<'a, Result<String, Verdict>> {
        Box::pin(async { Ok("https://file.test/secret".to_owned()) })
    }

    fn cached_token(&self, _: &str) -> Option<String> {
        None
    }

    fn cache_token(&self, _: &str, _: &str) {}

    fn may_render(&self) -> bool {
        true
    }
}

/// Reads a configuration, and routes and sends alerts with it. The input after a zero byte is a template file.
fn route_and_send(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let (text, file) = text.split_once('\0').unwrap_or((&text, ""));
    let files = [TemplateFile {
        name: "a.tmpl".to_owned(),
        text: file.to_owned(),
    }];
    mask_secrets(text);
    // `read_stored` is the most lenient way to read a configuration.
    let Ok(config) = NotifyConfig::read_stored(text, &files) else {
        return false;
    };
    for interval in config.intervals.values().flatten() {
        for time_ms in [0, NOW_MS] {
            interval.contains(time_ms);
        }
    }
    let alerts = [0, NOW_MS - 1].map(|ends_at_ms| {
        Arc::new(Alert {
            labels: labels(),
            annotations: Arc::new([("summary".to_owned(), "free < 10%".to_owned())].into()),
            starts_at_ms: NOW_MS - 60_000,
            ends_at_ms,
            updated_at_ms: NOW_MS,
            generator_url: "http://quorate.test/graph".into(),
        })
    });
    for at in config.routes.of(&labels()).into_iter().take(2) {
        let route = config.routes.get(at).expect("it was just found");
        let notification = Notification {
            id: "1".to_owned(),
            receiver: route.receiver.clone(),
            route: at,
            group_key: route.key.clone(),
            group_labels: route.group_labels(&labels()),
            alerts: alerts.to_vec(),
            reason: Reason::First,
            external_url: "http://quorate.test".into(),
            decided_at_ms: NOW_MS,
            receipt: None,
        };
        let _ = config.render(
            r#"{{ template "__subject" . }}{{ .RouteLabels }}"#,
            true,
            &notification,
        );
        for integration in config
            .receivers
            .get(&route.receiver)
            .into_iter()
            .flatten()
            .take(4)
        {
            let sending = std::pin::pin!(config.send(integration, &notification, NOW_MS, &Nowhere));
            let sent = sending.poll(&mut Context::from_waker(Waker::noop()));
            assert!(
                matches!(sent, Poll::Ready(_)),
                "a receiver waits for nothing but its transport"
            );
        }
    }
    NotifyConfig::read(text, &files).is_ok()
}

fn post(body: &[u8]) -> bool {
    let alerts = posted::read_alerts(body, NOW_MS).map(|posted| posted.alerts);
    for alert in alerts.iter().flatten() {
        assert!(!alert.labels.is_empty());
        alert.fingerprint();
        show_time(alert.starts_at_ms);
        show_time(alert.ends_at_ms);
    }
    let Ok(posted::PostedSilence { silence, .. }) = posted::read_silence(body) else {
        return alerts.is_ok();
    };
    silence.state(NOW_MS);
    show_time(silence.ends_at_ms);
    let Ok(matchers) = silence.check() else {
        return false;
    };
    for matcher in &matchers {
        show_matcher(matcher);
    }
    all_match(&matchers, &labels());
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seeds include every input that once crashed or stalled a node.
    #[test]
    fn the_seeds_of_the_fuzzer_pass_its_checks() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../alerting/fuzz/seeds");
        for target in &TARGETS {
            let seeds = std::fs::read_dir(folder.join(target.name)).unwrap();
            let accepted =
                seeds.filter(|seed| target.check(&std::fs::read(seed.as_ref().unwrap().path()).unwrap()));
            assert!(accepted.count() > 0, "no seed of {} is accepted", target.name);
        }
    }
}
