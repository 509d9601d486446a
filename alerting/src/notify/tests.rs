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
        annotations: BTreeMap::from([("text".to_owned(), "disk full".to_owned())]),
        starts_at_ms,
        ends_at_ms,
        updated_at_ms: starts_at_ms,
        generator_url: String::new(),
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

#[test]
fn a_broken_template_still_wakes_somebody() {
    let config = CONFIG.replace("{{ .CommonAnnotations.text }}", "{{ template \"none\" . }}");
    let mut bench = Bench::new(&config);
    bench.put(&[("alertname", "Disk"), ("severity", "page")], false);
    assert_eq!(bench.decided(0), told("pager", 1, 0));
    let texts = &bench.state.intents.iter().next().unwrap().1.texts;
    assert!(
        texts.contains("[FIRING:1] alertname=Disk severity=page (the template"),
        "{texts}"
    );
}

#[test]
fn requests_hold_what_receivers_expect() {
    let config = "route: {receiver: r}\nreceivers:\n- name: r\n  \
                  pagerduty_configs: [{routing_key: KEY}]\n  \
                  telegram_configs: [{bot_token: TOKEN, chat_id: -5}]\n  \
                  opsgenie_configs: [{api_key: KEY, tags: 'a, b'}]\n  \
                  dingtalk_configs: [{webhook_url: 'http://h/send?access_token=T', secret: SEC}]\n  \
                  email_configs: [{to: a@b, from: q@c, smarthost: 'm:25', headers: {subject: S}}]\n";
    let mut bench = Bench::new(config);
    bench.put(&[("alertname", "Disk"), ("host", "<b>")], false);
    bench.decided(30);
    let mut seen = Vec::new();
    for (id, intent) in bench.state.intents.iter() {
        let integration = &bench.config.receivers["r"][intent.integration as usize];
        assert!(
            !["KEY", "TOKEN", "SEC"]
                .iter()
                .any(|secret| intent.texts.contains(secret))
        );
        let texts = serde_json::from_str(&intent.texts).unwrap();
        let request = integration
            .request(&texts, id, START, &|_| Err("no files".to_owned()))
            .unwrap();
        seen.push(match request {
            Request::Http { url, body, .. } => format!("{url} {}", String::from_utf8(body).unwrap()),
            Request::Mail(mail) => format!("{} {:?} {}", mail.smarthost, mail.headers, mail.html),
        });
    }
    let all = seen.join("\n");
    for part in [
        "https://events.pagerduty.com/v2/enqueue",
        "\"event_action\":\"trigger\"",
        "https://api.telegram.org/botTOKEN/sendMessage",
        "\"chat_id\":-5",
        "https://api.opsgenie.com/v2/alerts",
        "\"tags\":[\"a\",\"b\"]",
        "[FIRING:1]  (Disk <b>)",
        "http://h/send?access_token=T&timestamp=1700000000000&sign=",
        "m:25 {\"Subject\": \"S\"}",
        "host=&lt;b&gt;",
    ] {
        assert!(all.contains(part), "{part}\n{all}");
    }
}

#[test]
fn all_mistakes_of_a_configuration_are_told() {
    let text = "global: {slack_api_url: ftp://x, nonsense: 1}\nroute: {receiver: a, routes: [{receiver: b, \
                match_re: {x: }}]}\nreceivers:\n- name: a\n  slack_configs: [{text: '{{ .x'}]\n  \
                wechat_configs: [{}]\n- name: a\n";
    let mistakes = NotifyConfig::read(text, &[]).unwrap_err();
    let told: Vec<String> = mistakes.iter().map(ToString::to_string).collect();
    let told = told.join("\n");
    for part in [
        "`slack_api_url` takes an address",
        "unknown key `nonsense`",
        "undefined receiver \"b\"",
        "`x` needs a regular expression",
        "unclosed action",
        "missing api_secret, and no wechat_api_secret in `global`",
        "\"a\" is not unique",
    ] {
        assert!(told.contains(part), "{part}\n{told}");
    }
}

#[test]
fn retry_after_is_seconds_or_a_date() {
    let later = || Verdict::Later("busy".into());
    let after = |seconds| Verdict::RetryAfter("busy".into(), std::time::Duration::from_secs(seconds));
    assert_eq!(later().retry_after("7", START), after(7));
    assert_eq!(
        later().retry_after("Tue, 14 Nov 2023 22:14:00 GMT", START),
        after(40)
    );
    for useless in ["", "-1", "NaN", "1e99", "soon", "Tue, 14 Nov 2023 22:00:00 GMT"] {
        assert_eq!(later().retry_after(useless, START), later(), "{useless}");
    }
    assert_eq!(Verdict::Delivered.retry_after("7", START), Verdict::Delivered);
}
