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

    /// Moves the clock and answers what is sent: receiver, firing, resolved.
    fn after(&mut self, seconds: i64) -> Vec<(String, usize, usize)> {
        let sent = self.decided(seconds);
        let ids: Vec<String> = self.state.intents.iter().map(|(id, _)| id.clone()).collect();
        for id in ids {
            self.with(|state, context| state.delivered(&id, 1, context));
        }
        sent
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
            .filter(|(_, intent)| intent.fate == Fate::Open)
            .map(|(_, intent)| {
                (
                    intent.group.receiver.clone(),
                    intent.firing.len(),
                    intent.resolved.len(),
                )
            })
            .collect()
    }
}

fn told(receiver: &str, firing: usize, resolved: usize) -> Vec<(String, usize, usize)> {
    vec![(receiver.to_owned(), firing, resolved)]
}

#[test]
fn a_group_is_told_once_then_of_changes_then_again_after_a_long_time() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk"), ("host", "a")], false);
    assert_eq!(bench.after(9), []);
    bench.put(&[("alertname", "Disk"), ("host", "b")], false);
    assert_eq!(bench.after(1), told("all", 2, 0));
    assert_eq!(bench.after(60), []);
    bench.put(&[("alertname", "Disk"), ("host", "c")], false);
    assert_eq!(bench.after(59), []);
    assert_eq!(bench.after(1), told("all", 3, 0));
    bench.put(&[("alertname", "Disk"), ("host", "a")], true);
    assert_eq!(bench.after(60), told("all", 2, 1));
    for _ in 0..59 {
        assert_eq!(bench.after(60), []);
    }
    assert_eq!(bench.after(60), told("all", 2, 0));
    bench.put(&[("alertname", "Disk"), ("host", "b")], true);
    bench.put(&[("alertname", "Disk"), ("host", "c")], true);
    assert_eq!(bench.after(60), told("all", 0, 2));
    assert!(bench.state.alerts.is_empty() && bench.state.groups.is_empty());
    assert_eq!(bench.after(3_600), []);
}

#[test]
fn what_can_not_be_delivered_is_decided_anew() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk"), ("severity", "page")], false);
    assert_eq!(bench.decided(0), told("pager", 1, 0));
    let texts = bench.state.intents.iter().next().unwrap().1.texts.clone();
    assert!(
        texts.contains("disk full") && !texts.contains("127.0.0.1"),
        "{texts}"
    );
    // One message of a group at a time.
    assert_eq!(bench.decided(30), told("pager", 1, 0));
    bench.with(|state, context| state.failed("id1", Fate::Failed, "status 500", context));
    assert_eq!(bench.decided(1), []);
    assert_eq!(bench.decided(29), told("pager", 1, 0));
    // It resolves before anybody was told: nobody is.
    bench.put(&[("alertname", "Disk"), ("severity", "page")], true);
    assert_eq!(bench.after(60), []);
    assert!(bench.state.alerts.is_empty());
}

#[test]
fn what_may_have_arrived_keeps_its_id_and_has_an_end() {
    let mut bench = Bench::new(CONFIG);
    let pairs = [("alertname", "Disk"), ("host", "a")];
    bench.put(&pairs, false);
    assert_eq!(bench.decided(10), told("all", 1, 0));
    let id = |bench: &Bench| bench.state.intents.iter().next().map(|(id, _)| id.clone());
    let first = id(&bench);
    // The sender is never heard of again.
    assert_eq!(bench.decided(60), told("all", 1, 0));
    assert_eq!(id(&bench), first);
    bench.put(&pairs, true);
    assert_eq!(bench.decided(60), told("all", 0, 1));
    assert_ne!(id(&bench), first);
}

#[test]
fn the_end_is_told_only_to_those_who_want_it() {
    let mut bench = Bench::new(CONFIG);
    let pairs = [("alertname", "Disk"), ("severity", "page")];
    bench.put(&pairs, false);
    assert_eq!(bench.after(0), told("pager", 1, 0));
    bench.put(&pairs, true);
    assert_eq!(bench.after(60), [], "slack isn't told unless it is asked for");
    bench.put(&pairs, false);
    assert_eq!(
        bench.after(0),
        told("pager", 1, 0),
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
    bench.state.silences.put("s".to_owned(), silence);
    assert_eq!(bench.after(10), told("all", 1, 0));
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
    assert_eq!(bench.after(60), told("all", 1, 0), "the silence is over");
}

#[test]
fn another_configuration_tells_nobody_twice() {
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("alertname", "Disk")], false);
    assert_eq!(bench.after(10), told("all", 1, 0));
    bench.config = NotifyConfig::read(&CONFIG.replace("#a", "#b"), &[]).unwrap();
    bench.with(|state, context| state.regroup(context));
    assert_eq!(bench.after(60), []);
    bench.config = NotifyConfig::read(&CONFIG.replace("receiver: all", "receiver: pager"), &[]).unwrap();
    bench.with(|state, context| state.regroup(context));
    assert_eq!(bench.after(0), told("pager", 1, 0));
}
