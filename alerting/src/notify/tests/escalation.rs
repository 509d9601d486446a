//! Tests acknowledgements and escalations (ALR-7, ALR-8), and the link for silencing an alert.

use super::*;

pub(super) const CONFIG: &str = "
route:
  receiver: team
  group_by: [alertname]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 1h
  escalations: [{after: 5m, receiver: lead}, {after: 15m, receiver: boss}]
  routes:
  - {matchers: [kind=same], group_wait: 0s}
  - {matchers: [kind=chat], receiver: chat}
  - {matchers: [kind=off], escalations: []}
  - {matchers: [kind=paused], mute_time_intervals: [pause]}
receivers:
- {name: team, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: lead, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: boss, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: chat}
inhibit_rules: [{source_matchers: [kind=chat], target_matchers: [host=a]}]
# The tests begin at 22:13:20.
time_intervals: [{name: pause, time_intervals: [{times: [{start_time: '22:15', end_time: '22:45'}]}]}]
";
pub(super) const A: &[(&str, &str)] = &[("alertname", "Disk"), ("host", "a")];
pub(super) const B: &[(&str, &str)] = &[("alertname", "Disk"), ("host", "b")];
pub(super) const NOTHING: [&str; 0] = [];

impl Bench {
    /// Returns a bench in which alert A has fired and its first notification has just been delivered.
    pub(super) fn notified_of_a() -> Bench {
        let mut bench = Bench::new(CONFIG);
        bench.put(A, false);
        assert_eq!(bench.run(10), ["10s team a"]);
        bench
    }

    pub(super) fn ack(&mut self, pairs: &[(&str, &str)]) -> usize {
        self.with(|state, context| state.acknowledge(&[labels(pairs)], "ana", "on it", None, context))
    }

    fn unack(&mut self, pairs: &[(&str, &str)]) -> usize {
        self.with(|state, context| state.unacknowledge(&[labels(pairs)], "ana", context))
    }

    /// Advances the clock by `seconds` and delivers all notifications. Returns who was notified of which hosts, and
    /// when. A host whose alert is resolved is marked with a minus.
    pub(super) fn run(&mut self, seconds: i64) -> Vec<String> {
        let mut sent = Vec::new();
        for second in 1..=seconds {
            self.decided(1);
            let mut now = self.with(|state, context| {
                let open = state.open_intents();
                let deliver = |id: String| {
                    let notification = state.claim(&id, context)?;
                    state.delivered(&id, 1, DeliveryDetails::default(), context);
                    let hosts = notification.alerts.iter().map(|alert| {
                        let sign = if alert.is_resolved(context.now_ms) {
                            "-"
                        } else {
                            ""
                        };
                        format!(" {sign}{}", alert.labels.get("host").unwrap())
                    });
                    Some(format!(
                        "{second}s {}{}",
                        notification.receiver,
                        hosts.collect::<String>()
                    ))
                };
                open.into_iter().filter_map(deliver).collect::<Vec<_>>()
            });
            now.sort();
            sent.extend(now);
        }
        sent
    }

    /// Returns in how many seconds the first alert will be escalated, and to whom.
    fn next(&mut self) -> Option<(i64, String)> {
        let next = self.with(|state, context| state.statuses(context).next()?.next_escalation)?;
        Some(((next.at_ms - self.now_ms) / SECOND, next.receiver))
    }
}

#[test]
fn an_alert_is_escalated_step_by_step_and_everybody_hears_of_its_end() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    assert_eq!(bench.next(), Some((310, "lead".into())));
    assert_eq!(bench.run(400), ["10s team a", "310s lead a"]);
    assert_eq!(bench.next(), Some((510, "boss".into())));
    assert_eq!(bench.run(600), ["510s boss a"]);
    assert_eq!(
        (bench.next(), bench.deliveries()),
        (None, vec!["delivered".to_owned(); 3])
    );
    bench.put(A, true);
    bench.fail_over();
    assert_eq!(bench.run(60), ["30s boss -a", "30s lead -a", "30s team -a"]);
    assert!(bench.state.alerts.is_empty() && bench.state.episodes.is_empty());
    assert_eq!(bench.state.next_flush_ms(), None);
}

#[test]
fn an_acknowledgement_stops_repeats_and_steps_but_not_other_alerts_or_the_end() {
    let mut bench = Bench::notified_of_a();
    assert_eq!(bench.run(300), ["300s lead a"]);
    assert_eq!((bench.ack(A), bench.ack(A), bench.next()), (1, 0, None));
    bench.fail_over();
    assert_eq!(bench.run(7_200), NOTHING);
    // An alert that joins the existing group waits for its escalation separately. The boss is never notified of the
    // alert that was acknowledged.
    bench.put(B, false);
    assert_eq!(bench.run(960), ["60s team a b", "360s lead a b", "960s boss b"]);
    bench.put(A, true);
    assert_eq!(bench.run(60), ["60s lead -a b", "60s team -a b"]);
}

#[test]
fn an_alert_that_fires_again_is_new_even_if_nobody_heard_of_its_end() {
    let mut bench = Bench::notified_of_a();
    assert_eq!(bench.run(300), ["300s lead a"]);
    bench.ack(A);
    bench.now_ms += SECOND;
    bench.put(A, true);
    bench.put(A, false);
    assert_eq!(bench.run(359), ["59s team a", "359s lead a"]);
}

#[test]
fn taking_an_acknowledgement_back_notifies_again_and_continues_the_wait() {
    let mut bench = Bench::notified_of_a();
    bench.run(200);
    bench.ack(A);
    assert_eq!(bench.run(1_000), NOTHING);
    assert_eq!((bench.unack(A), bench.unack(A)), (1, 0));
    assert_eq!(bench.run(120), ["60s team a", "101s lead a"]);
}

#[test]
fn a_failed_escalation_is_not_retried_after_an_acknowledgement() {
    for (may_have_arrived, ends) in [(false, &["team -a"][..]), (true, &["lead -a", "team -a"])] {
        let mut bench = Bench::notified_of_a();
        bench.run(299);
        assert_eq!(bench.decided(1), notified("lead", 1, 0));
        bench.fail_all(may_have_arrived);
        bench.ack(A);
        assert_eq!(bench.deliveries(), ["delivered", "muted acknowledged by ana"]);
        assert_eq!(bench.run(1_200), NOTHING);
        bench.put(A, true);
        let sent = bench.run(60);
        let mut sent: Vec<&str> = sent.iter().map(|sent| sent.split_once(' ').unwrap().1).collect();
        sent.sort_unstable();
        assert_eq!(sent, ends);
        assert!(bench.state.alerts.is_empty() && bench.state.intents.is_empty());
    }
}

#[test]
fn a_failed_escalation_goes_on_for_the_alerts_that_are_not_acknowledged() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    bench.put(B, false);
    bench.run(309);
    assert_eq!(bench.decided(1), notified("lead", 2, 0));
    bench.fail_all(false);
    bench.ack(A);
    assert_eq!(bench.run(60), ["2s lead b"]);
}

#[test]
fn the_first_notification_is_retried_after_an_acknowledgement_but_a_repeat_is_not() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    bench.decided(10);
    bench.fail_all(false);
    bench.ack(A);
    assert_eq!(bench.run(60), ["1s team a"]);
    bench.unack(A);
    assert_eq!(bench.decided(60), notified("team", 1, 0));
    bench.fail_all(false);
    bench.ack(A);
    assert_eq!(bench.run(600), NOTHING);
}

#[test]
fn steps_that_were_missed_during_a_downtime_are_all_taken() {
    let mut bench = Bench::notified_of_a();
    bench.now_ms += 1_000 * SECOND;
    bench.fail_over();
    assert_eq!(bench.run(60), ["1s boss a", "1s lead a"]);
}

#[test]
fn time_in_which_an_alert_is_muted_does_not_count() {
    let source = &[("kind", "chat"), ("host", "x")];
    for is_silence in [true, false] {
        let mut bench = Bench::notified_of_a();
        bench.run(100);
        if is_silence {
            bench.silence("host=a")
        } else {
            bench.put(source, false)
        }
        assert_eq!((bench.run(1_160), bench.next()), (Vec::new(), None));
        if is_silence {
            bench.state.silences.remove(&"s".to_owned())
        } else {
            bench.put(source, true)
        }
        // The wait was paused by the flush at 120 s, and resumed by the flush at 1,320 s.
        assert_eq!(bench.run(300), ["240s lead a"]);
    }
    let mut bench = Bench::new(CONFIG);
    bench.put(&[("kind", "paused"), ("host", "p")], false);
    assert_eq!(bench.run(2_400), ["10s team p", "2110s lead p"]);
}

#[test]
fn a_new_configuration_applies_to_alerts_that_wait() {
    let mut bench = Bench::notified_of_a();
    bench.run(100);
    bench.configure(&CONFIG.replace("after: 5m", "after: 2m"));
    assert_eq!(bench.run(80), ["20s lead a"]);
    bench.configure(&CONFIG.replace("escalations: [{", "#"));
    assert_eq!(bench.run(1_200), NOTHING);
    assert!(bench.state.episodes.is_empty());
    // Alerts that have fired for long don't escalate at once when a route gets escalations.
    bench.configure(CONFIG);
    assert_eq!(bench.run(400), ["360s lead a"]);
}

#[test]
fn room_for_escalations_is_reserved_when_an_alert_is_routed() {
    let mut bench = Bench::new(CONFIG);
    bench.state.limits.max_routed.pairs = 5;
    bench.put(A, false);
    bench.put(B, false);
    assert_eq!(bench.run(910), ["10s team a", "310s lead a", "910s boss a"]);
    bench.put(A, true);
    assert!(bench.run(180).last().unwrap().ends_with("team b"));
}

#[test]
fn escalations_are_inherited_with_the_receiver() {
    let config = NotifyConfig::read(CONFIG, &[]).unwrap();
    let steps = ["same", "chat", "off"].map(|kind| {
        let at = config.routes.of(&labels(&[("kind", kind)]))[0];
        config.routes.get(at).unwrap().escalations.len()
    });
    assert_eq!(steps, [2, 0, 0]);
    assert!(
        newer_feature(CONFIG, &[])
            .unwrap()
            .starts_with("`escalations` of a route")
    );
    assert!(
        mask_secrets(CONFIG).contains("escalations") && !mask_for_amtool(CONFIG, &[]).contains("escalations")
    );
    let label = "route: {routes: [{match: {escalations: a}}, {escalations: []}]}";
    assert_eq!(
        mask_for_amtool(label, &[]),
        mask_secrets(&label.replace("escalations: []", ""))
    );
}

#[test]
fn wrong_escalations_are_refused() {
    let errors = |steps: &str| {
        let receivers: Vec<String> = (0..12).map(|at| format!("{{name: r{at}}}")).collect();
        let text = format!(
            "route: {{receiver: r0, escalations: {steps}}}\nreceivers: [{}]",
            receivers.join(",")
        );
        let errors = NotifyConfig::read(&text, &[]).err().unwrap_or_default();
        errors.iter().map(ToString::to_string).collect::<String>()
    };
    let many = |count| {
        format!(
            "[{}]",
            Vec::from_iter((1..=count).map(|at| format!("{{after: 1m, receiver: r{at}}}"))).join(",")
        )
    };
    assert_eq!(errors(&many(10)), "");
    for (steps, expected) in [
        (many(11).as_str(), "at most 10 escalations"),
        ("r1", "takes a list"),
        ("[{receiver: r1}]", "needs `after`"),
        ("[{after: 0s, receiver: r1}]", "above zero"),
        ("[{after: 1m, receiver: x}]", "undefined receiver \"x\""),
        ("[{after: 1m, receiver: r0}]", "already"),
        ("[{after: 1m, receiver: r1, repeat: 1}]", "repeat"),
        (
            "[{after: 2m, receiver: r1}, {after: 1m, receiver: r2}]",
            "the step before",
        ),
    ] {
        assert!(errors(steps).contains(expected), "{steps}: {}", errors(steps));
    }
}

#[test]
fn the_history_of_an_alert_has_its_groups_only_while_it_was_in_them() {
    let mut bench = Bench::notified_of_a();
    bench.run(300);
    bench.put(B, false);
    bench.run(60);
    bench.ack(B);
    bench.put(B, true);
    bench.run(7_200);
    let mut events: Vec<Event> = bench
        .state
        .events
        .iter()
        .map(|(_, event)| event.clone())
        .collect();
    keep_history_of(&mut events, &labels(B), Some(&bench.config));
    let shown = events
        .iter()
        .map(|event| (event.kind.as_str(), event.receiver.as_str()));
    let notified = ("notified", "team");
    assert_eq!(
        Vec::from_iter(shown),
        [
            ("fired", ""),
            notified,
            ("acknowledged", ""),
            ("resolved", ""),
            notified
        ]
    );
    assert_eq!(events[2].detail, "by ana: on it");
}

#[test]
fn the_link_that_silences_has_the_common_labels_as_matchers() {
    let pairs = [("alertname", "Disk"), ("path", "C:\\a \"b\", c)&#<ü>$1")];
    let mut bench = Bench::new(CONFIG);
    let notification =
        bench.with(|_, context| Notifications::single("i".into(), "team", alert(&pairs, 1, 0), context));
    for (name, is_html, end) in [
        ("email.default.text", false, '\n'),
        ("email.default.html", true, '"'),
        ("__chat_markdown", false, ')'),
    ] {
        let text = bench
            .config
            .render(&format!("{{{{ template `{name}` . }}}}"), is_html, &notification)
            .unwrap();
        let (_, link) = text.split_once("http://quorate/#/silences/new?filter=").unwrap();
        let filter = link
            .split_once(end)
            .unwrap()
            .0
            .replace("&#43;", " ")
            .replace('+', " ");
        let matchers =
            parse_matchers(&percent_encoding::percent_decode_str(&filter).decode_utf8_lossy()).unwrap();
        assert!(
            matchers
                .iter()
                .map(|matcher| (matcher.name(), matcher.value()))
                .eq(pairs),
            "{name}: {filter}"
        );
    }
}
