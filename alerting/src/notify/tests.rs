mod episodes;
mod escalation;
mod on_call;
mod routing_limits;

use std::collections::BTreeMap;

use quorate_series::Labels;

use super::*;

const CONFIG: &str = r#"
global: {slack_api_url: 'http://127.0.0.1:1/slack'}
route:
  receiver: all
  group_by: [alertname]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 1h
  routes:
  - matchers: ['severity="page"']
    receiver: pager
    group_wait: 0s
  - matchers: [team="night"]
    receiver: all
    mute_time_intervals: [always]
receivers:
- name: all
  webhook_configs: [{url: 'http://127.0.0.1:1/hook'}]
- name: pager
  slack_configs: [{channel: '#a', text: '{{ .CommonAnnotations.text }}'}]
inhibit_rules:
- source_matchers: [alertname="Down"]
  target_matchers: [severity="info"]
  equal: [host]
time_intervals:
- name: always
  time_intervals: [{years: ['1970:2999']}]
"#;

const SECOND: i64 = 1_000;
const START: i64 = 1_700_000_000_000;

fn labels(pairs: &[(&str, &str)]) -> Labels {
    Labels::from_pairs(pairs.iter().copied()).unwrap()
}

fn alert(pairs: &[(&str, &str)], starts_at_ms: i64, ends_at_ms: i64) -> Alert {
    Alert {
        labels: labels(pairs),
        annotations: BTreeMap::from([("text".to_owned(), "disk full".to_owned())]).into(),
        starts_at_ms,
        ends_at_ms,
        updated_at_ms: starts_at_ms,
        generator_url: "".into(),
    }
}

/// A tenant's alerts, with a clock of its own.
struct Bench {
    config: NotifyConfig,
    state: Notifications,
    now_ms: i64,
    ids: u32,
}

impl Bench {
    fn new(config: &str) -> Bench {
        Bench {
            config: NotifyConfig::read(config, &[]).unwrap(),
            state: Notifications::default(),
            now_ms: START,
            ids: 0,
        }
    }

    fn with<T>(&mut self, work: impl FnOnce(&mut Notifications, Context<'_>) -> T) -> T {
        let context = Context {
            config: &self.config,
            external_url: "http://quorate",
            now_ms: self.now_ms,
            max_events: 100,
        };
        work(&mut self.state, context)
    }

    fn put(&mut self, pairs: &[(&str, &str)], is_over: bool) {
        let ends_at_ms = if is_over { self.now_ms } else { 0 };
        let alert = alert(pairs, self.now_ms, ends_at_ms);
        self.with(|state, context| state.put(alert, context));
    }

    /// Advances the clock and returns what is sent: the receiver, and the numbers of firing and resolved alerts.
    fn after(&mut self, seconds: i64) -> Vec<(String, usize, usize)> {
        let sent = self.decided(seconds);
        let ids: Vec<String> = self.state.intents.iter().map(|(id, _)| id.clone()).collect();
        for id in ids {
            self.with(|state, context| state.delivered(&id, 1, DeliveryDetails::default(), context));
        }
        sent
    }

    /// Simulates the takeover by another leader.
    fn fail_over(&mut self) {
        self.with(|state, context| {
            let names: Vec<String> = state.intents.iter().map(|(name, _)| name.clone()).collect();
            names.iter().for_each(|name| state.unclaim(name));
            state.regroup(context);
            state
                .hold_open_intents()
                .iter()
                .for_each(|id| state.release(id, context));
        });
    }

    /// Makes a failing attempt for each open notification.
    fn fail_all(&mut self, may_have_arrived: bool) {
        self.with(|state, context| {
            for id in state.open_intents() {
                state.claim(&id, context).unwrap();
                state.failed(
                    &id,
                    IntentState::Open,
                    may_have_arrived,
                    "connection refused",
                    context,
                );
            }
        });
    }

    fn configure(&mut self, config: &str) {
        let old = std::mem::replace(&mut self.config, NotifyConfig::read(config, &[]).unwrap());
        self.with(|state, context| state.reconfigure(&old, context));
    }

    fn silence(&mut self, matchers: &str) {
        let silence = Silence {
            matchers: parse_matchers(matchers).unwrap().iter().map(Into::into).collect(),
            starts_at_ms: START,
            ends_at_ms: i64::MAX,
            updated_at_ms: START,
            created_by: "me".to_owned(),
            comment: String::new(),
        };
        self.state.silences.put("s".to_owned(), silence, START);
    }

    /// The state and the detail of each delivery of each alert.
    fn deliveries(&mut self) -> Vec<String> {
        self.with(|state, context| {
            let deliveries = state.statuses(context).flat_map(|status| status.deliveries);
            deliveries
                .map(|one| format!("{} {}", one.state.as_str(), one.detail).trim().to_owned())
                .collect()
        })
    }

    fn decided(&mut self, seconds: i64) -> Vec<(String, usize, usize)> {
        self.now_ms += seconds * SECOND;
        let mut ids = self.ids;
        let mut new_id = || {
            ids += 1;
            format!("id{ids}")
        };
        self.with(|state, context| state.flush(context, &mut new_id));
        self.ids = ids;
        let intents = self.state.intents.iter();
        intents
            .filter(|(_, intent)| intent.state == IntentState::Open)
            .map(|(_, intent)| {
                (
                    intent.group.receiver.to_string(),
                    intent.firing.len(),
                    intent.resolved.len(),
                )
            })
            .collect()
    }
}

fn notified(receiver: &str, firing: usize, resolved: usize) -> Vec<(String, usize, usize)> {
    vec![(receiver.to_owned(), firing, resolved)]
}

#[test]
fn a_group_is_notified_once_then_of_changes_then_again_after_a_long_time() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk"), ("host", "a")], false);
    assert_eq!(bench.after(9), []);
    bench.put(&[("alertname", "Disk"), ("host", "b")], false);
    assert_eq!(bench.after(1), notified("all", 2, 0));
    assert_eq!(bench.after(60), []);
    bench.put(&[("alertname", "Disk"), ("host", "c")], false);
    assert_eq!(bench.after(59), []);
    assert_eq!(bench.after(1), notified("all", 3, 0));
    bench.put(&[("alertname", "Disk"), ("host", "a")], true);
    assert_eq!(bench.after(60), notified("all", 2, 1));
    for _ in 0..59 {
        assert_eq!(bench.after(60), []);
    }
    assert_eq!(bench.after(60), notified("all", 2, 0));
    bench.put(&[("alertname", "Disk"), ("host", "b")], true);
    bench.put(&[("alertname", "Disk"), ("host", "c")], true);
    assert_eq!(bench.after(60), notified("all", 0, 2));
    assert!(bench.state.alerts.is_empty() && bench.state.groups.is_empty());
    assert_eq!(bench.after(3_600), []);
}

#[test]
fn what_can_not_be_delivered_is_decided_anew() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk"), ("severity", "page")], false);
    assert_eq!(bench.decided(0), notified("pager", 1, 0));
    // No second notification is created, because a group has only one pending notification at a time.
    assert_eq!(bench.decided(30), notified("pager", 1, 0));
    bench.with(|state, context| {
        state.failed(
            &"id1".to_owned(),
            IntentState::Failed,
            false,
            "status 500",
            context,
        )
    });
    assert_eq!(bench.decided(1), []);
    assert_eq!(bench.decided(29), notified("pager", 1, 0));
    bench.fail_all(false);
    // The alert resolves before anybody was notified, so nothing is sent.
    bench.put(&[("alertname", "Disk"), ("severity", "page")], true);
    assert_eq!(bench.after(60), []);
    assert!(bench.state.alerts.is_empty());
}

#[test]
fn what_may_have_arrived_keeps_its_id_and_has_an_end() {
    let mut bench = Bench::new(CONFIG);
    let pairs = [("alertname", "Disk"), ("host", "a")];
    bench.put(&pairs, false);
    assert_eq!(bench.decided(10), notified("all", 1, 0));
    let id = |bench: &Bench| bench.state.intents.iter().next().map(|(id, _)| id.clone());
    let first = id(&bench);
    // The leader fails before it has recorded the outcome of the notification.
    bench.fail_over();
    assert_eq!(bench.decided(60), notified("all", 1, 0));
    assert_eq!(id(&bench), first);
    bench.fail_all(false);
    bench.put(&pairs, true);
    assert_eq!(bench.decided(60), notified("all", 0, 1));
    assert_ne!(id(&bench), first);
    bench.with(|state, context| {
        state.failed(
            &"id2".to_owned(),
            IntentState::Failed,
            false,
            "status 403",
            context,
        )
    });
    assert_eq!(
        bench.decided(60),
        notified("all", 0, 1),
        "the end is repeated until it arrives"
    );
}

#[test]
fn the_resolution_is_sent_only_to_those_who_want_it() {
    let mut bench = Bench::new(CONFIG);
    let pairs = [("alertname", "Disk"), ("severity", "page")];
    bench.put(&pairs, false);
    assert_eq!(bench.after(0), notified("pager", 1, 0));
    bench.put(&pairs, true);
    assert_eq!(bench.after(60), [], "slack is notified only with send_resolved");
    bench.put(&pairs, false);
    assert_eq!(
        bench.after(0),
        notified("pager", 1, 0),
        "it fires again, which is news"
    );
}

#[test]
fn silences_inhibition_and_intervals_keep_alerts_quiet() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Down"), ("host", "a")], false);
    bench.put(
        &[("alertname", "Slow"), ("host", "a"), ("severity", "info")],
        false,
    );
    bench.put(
        &[("alertname", "Slow"), ("host", "b"), ("severity", "info")],
        false,
    );
    bench.put(&[("alertname", "Night"), ("team", "night")], false);
    let silence = Silence {
        matchers: parse_matchers("alertname=~\"Do.*\"")
            .unwrap()
            .iter()
            .map(Into::into)
            .collect(),
        starts_at_ms: START,
        ends_at_ms: START + 60 * SECOND,
        updated_at_ms: START,
        created_by: "me".to_owned(),
        comment: String::new(),
    };
    silence.check().unwrap();
    bench.state.silences.put("s".to_owned(), silence, START);
    assert_eq!(bench.after(10), notified("all", 1, 0));
    let quiet: Vec<String> = bench
        .state
        .events
        .iter()
        .filter(|(_, event)| event.kind == EventKind::Quiet)
        .map(|(_, event)| format!("{} {}", event.subject, event.detail))
        .collect();
    assert_eq!(
        quiet,
        [
            "Night{team=\"night\"} muted by the time interval always",
            "Down{host=\"a\"} silenced by s",
            "Slow{host=\"a\", severity=\"info\"} inhibited by Down{host=\"a\"}",
        ]
    );
    assert_eq!(bench.after(60), notified("all", 1, 0), "the silence is over");
}

#[test]
fn another_configuration_notifies_nobody_twice() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk")], false);
    assert_eq!(bench.after(10), notified("all", 1, 0));
    bench.configure(&CONFIG.replace("#a", "#b"));
    assert_eq!(bench.after(60), []);
    bench.configure(&CONFIG.replace("receiver: all", "receiver: pager"));
    assert_eq!(bench.after(0), notified("pager", 1, 0));
}

fn with_integrations(integrations: &str) -> String {
    format!(
        "route: {{receiver: r, group_wait: 0s, group_interval: 1m}}\nreceivers: [{{name: r, {integrations}}}]"
    )
}

const HOOK: &str = "webhook_configs: [{url: 'http://127.0.0.1:1/'}]";
const SLACK: &str = "slack_configs: [{api_url: 'http://127.0.0.1:1/'}]";

#[test]
fn an_added_or_exchanged_integration_is_notified_and_the_others_are_not() {
    let mut bench = Bench::new(&with_integrations(SLACK));
    bench.put(&[("alertname", "Disk")], false);
    assert_eq!(bench.after(0), notified("r", 1, 0));
    bench.configure(&with_integrations(&format!("{HOOK}, {SLACK}")));
    assert_eq!(bench.deliveries(), ["pending", "delivered"]);
    assert_eq!(bench.after(60), notified("r", 1, 0));
    bench.configure(&with_integrations("pagerduty_configs: [{routing_key: k}]"));
    assert_eq!(bench.after(60), notified("r", 1, 0));
}

#[test]
fn of_twin_routes_the_one_that_is_not_muted_notifies_once() {
    let shift = |name| format!("{{matchers: [team=a], active_time_intervals: [{name}], continue: true}}");
    for (shifts, expected) in [
        (["past", "now"], 1),
        (["now", "past"], 1),
        (["now", "now"], 1),
        (["past", "past"], 0),
    ] {
        let mut bench = Bench::new(&format!(
            "route: {{receiver: r, routes: [{}]}}\nreceivers: [{{name: r, {HOOK}}}]\ntime_intervals:\n\
             - {{name: past, time_intervals: [{{years: ['2001']}}]}}\n- {{name: now, time_intervals: [{{years: ['2002:2099']}}]}}",
            shifts.map(shift).join(", ")
        ));
        bench.put(&[("alertname", "Disk"), ("team", "a")], false);
        assert_eq!(bench.after(30).len(), expected, "{shifts:?}");
        let state = ["muted outside of the route's active time intervals", "delivered"][expected];
        assert_eq!(bench.deliveries(), [state]);
    }
}

#[test]
fn a_delivery_is_pending_then_retried_then_delivered_then_muted() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.put(&[("alertname", "Disk")], false);
    bench.decided(0);
    assert_eq!(bench.deliveries(), ["pending"]);
    (0..3).for_each(|_| bench.fail_all(false));
    assert_eq!(bench.deliveries(), ["retrying connection refused"]);
    let failures = bench
        .state
        .events
        .iter()
        .filter(|(_, event)| event.kind == EventKind::Failed);
    assert_eq!(failures.count(), 1);
    bench.after(1);
    assert_eq!(bench.deliveries(), ["delivered"]);
    bench.silence("alertname=Disk");
    assert_eq!(bench.deliveries(), ["muted silenced by s"]);
}

#[test]
fn a_silence_ends_notifications_that_wait_for_their_turn() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.put(&[("alertname", "Disk")], false);
    assert_eq!(bench.decided(0), notified("r", 1, 0));
    bench.silence("alertname=Disk");
    assert!(
        bench
            .with(|state, context| state.claim(&"id1".to_owned(), context))
            .is_none()
    );
    assert!(bench.state.intents.is_empty());
}

#[test]
fn an_end_that_comes_during_a_slow_attempt_follows_it_at_once() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.put(&[("alertname", "Disk")], false);
    bench.decided(0);
    bench
        .with(|state, context| state.claim(&"id1".to_owned(), context))
        .unwrap();
    bench.put(&[("alertname", "Disk")], true);
    assert_eq!(bench.after(60), notified("r", 1, 0));
    assert_eq!(bench.after(0), notified("r", 0, 1));
    assert!(bench.state.alerts.is_empty());
}

#[test]
fn a_text_message_that_may_have_arrived_is_not_repeated() {
    let sms = with_integrations("twilio_configs: [{account_sid: a, auth_token: t, from: '+1', to: '+2'}]");
    let decided = || {
        let mut bench = Bench::new(&sms);
        bench.put(&[("alertname", "Disk")], false);
        bench.decided(0);
        bench
    };
    let mut bench = decided();
    bench.fail_over();
    bench.fail_all(false);
    assert_eq!(
        bench.decided(1),
        notified("r", 1, 0),
        "it is known not to have arrived"
    );
    bench.fail_all(true);
    assert_eq!(bench.decided(60), []);
    assert!(bench.deliveries()[0].contains("may not have arrived"));
    let mut bench = decided();
    bench
        .with(|state, context| state.claim(&"id1".to_owned(), context))
        .unwrap();
    bench.fail_over();
    assert_eq!(bench.decided(60), []);
}

#[test]
fn any_source_inhibits_until_the_last_one_ends() {
    let mut bench = Bench::new(CONFIG);
    let is_inhibited = |bench: &mut Bench| {
        bench.with(|state, context| {
            state
                .statuses(context)
                .any(|status| status.inhibited_by.is_some())
        })
    };
    bench.put(
        &[("alertname", "Down"), ("host", "a"), ("severity", "info")],
        false,
    );
    assert!(!is_inhibited(&mut bench), "an alert doesn't inhibit itself");
    let posted = alert(
        &[("alertname", "Down"), ("host", "a"), ("by", "1")],
        START,
        START + 100 * SECOND,
    );
    bench.with(|state, context| state.put(posted, context));
    bench.put(&[("alertname", "Down"), ("host", "a"), ("by", "2")], false);
    assert_eq!(bench.after(10), notified("all", 2, 0));
    bench.put(&[("alertname", "Down"), ("host", "a"), ("by", "2")], true);
    assert_eq!(bench.after(60), notified("all", 1, 1));
    assert!(is_inhibited(&mut bench));
    assert_eq!(
        bench.after(60),
        notified("all", 1, 1),
        "the posted source has timed out"
    );
    assert!(!is_inhibited(&mut bench));
}

#[test]
fn a_flush_without_news_stores_nothing() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk")], false);
    bench.after(10);
    bench.state.groups.take_changes();
    bench.after(60);
    assert!(bench.state.groups.take_changes().is_empty());
    bench.put(&[("alertname", "Disk"), ("host", "b")], false);
    assert!(
        !bench.state.groups.take_changes().is_empty(),
        "a new leader must keep to group_interval"
    );
}

#[test]
fn a_silence_may_have_only_negative_matchers() {
    let mut bench = Bench::new(CONFIG);
    bench.silence("env!=prod");
    bench
        .state
        .silences
        .rows()
        .get(&"s".to_owned())
        .unwrap()
        .check()
        .unwrap();
    bench.put(&[("alertname", "Disk")], false);
    bench.put(&[("alertname", "Disk"), ("env", "prod")], false);
    assert_eq!(bench.after(10), notified("all", 1, 0));
}

#[test]
fn a_repaired_configuration_is_tried_at_once() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.put(&[("alertname", "Disk")], false);
    bench.decided(0);
    bench.with(|state, context| {
        state.failed(
            &"id1".to_owned(),
            IntentState::Failed,
            false,
            "status 403",
            context,
        )
    });
    bench.configure(&with_integrations(HOOK).replace(":1/", ":2/"));
    assert_eq!(bench.after(0), notified("r", 1, 0));
    bench.put(&[("alertname", "Load")], false);
    bench.configure(&with_integrations(HOOK).replace("1m", "1s"));
    assert_eq!(bench.after(1), notified("r", 2, 0));
}

#[test]
fn an_alert_that_fires_again_after_an_end_in_doubt_is_news() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.put(&[("alertname", "Disk")], false);
    bench.after(0);
    bench.put(&[("alertname", "Disk")], true);
    bench.decided(60);
    bench.fail_all(true);
    bench.put(&[("alertname", "Disk")], false);
    assert_eq!(bench.after(60), notified("r", 1, 0));
}

#[test]
fn a_new_leader_does_not_repeat_an_end_that_another_group_still_holds() {
    let mut bench = Bench::new(&format!(
        "route: {{receiver: a, group_wait: 0s, routes: [{{group_interval: 1s, continue: true}}, {{receiver: b}}]}}\n\
         receivers: [{{name: a, {HOOK}}}, {{name: b, {HOOK}}}]"
    ));
    bench.put(&[("alertname", "X")], false);
    bench.after(0);
    bench.put(&[("alertname", "X")], true);
    assert_eq!(bench.after(1), notified("a", 0, 1));
    bench.put(&[("alertname", "Y")], false);
    assert_eq!(bench.after(1), notified("a", 1, 0));
    bench.fail_over();
    assert_eq!(bench.after(1), []);
    assert_eq!(bench.after(300), notified("b", 1, 1));
}
