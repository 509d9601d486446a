//! Notifications around hand-overs and overrides (ALR-9), and acknowledgements that expire.

use super::escalation::{A, B, NOTHING};
use super::*;

/// The tests begin at 22:13:20, so Ann hands over to Bob after 100 s, and Bob hands back to Ann an hour later.
const CONFIG: &str = "
route: {receiver: db, group_by: [alertname], group_wait: 10s, group_interval: 5m, repeat_interval: 4h}
people: [{name: ann, receiver: ann}, {name: bob, receiver: bob}, {name: cy, receiver: cy}]
receivers:
- {name: team, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: ann, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: bob, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- {name: cy, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
- name: db
  on_call:
    fallback: team
    layers: [{people: [ann, bob], start: 2023-11-14 21:15, shift: 1h, end: 2023-11-15 00:15}]
";

impl Bench {
    /// Like [`Bench::run`], but the result names the person on call instead of the schedule.
    fn pages(&mut self, seconds: i64) -> Vec<String> {
        let mut pages = Vec::new();
        for second in 1..=seconds {
            self.decided(1);
            let mut now = self.with(|state, context| {
                let open = state.open_intents();
                let deliver = |id: String| {
                    let position = state.intents.get(&id)?.integration;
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
                    let owner = context
                        .config
                        .on_call
                        .owner(position)
                        .filter(|_| notification.receiver == "db");
                    let who = owner.unwrap_or(&notification.receiver);
                    Some(format!("{second}s {who}{}", hosts.collect::<String>()))
                };
                open.into_iter().filter_map(deliver).collect::<Vec<_>>()
            });
            now.sort();
            pages.extend(now);
        }
        pages
    }

    fn ann_knows_a(config: &str) -> Bench {
        let mut bench = Bench::new(config);
        bench.put(A, false);
        assert_eq!(bench.pages(10), ["10s ann a"]);
        bench
    }
}

#[test]
fn the_next_person_is_notified_at_the_hand_over_and_the_last_hears_only_of_the_end() {
    let mut bench = Bench::ann_knows_a(CONFIG);
    assert_eq!(bench.state.next_flush_ms(), Some(START + 100 * SECOND));
    assert_eq!(bench.pages(90), ["90s bob a"]);
    bench.put(B, false);
    assert_eq!(bench.pages(300), ["300s bob a b"]);
    bench.put(A, true);
    assert_eq!(bench.pages(300), ["300s ann -a", "300s bob -a b"]);
    bench.put(B, true);
    assert_eq!(bench.pages(300), ["300s bob -b"]);
    assert!(bench.state.groups.is_empty() && bench.state.alerts.is_empty());
}

#[test]
fn the_last_person_is_never_sent_a_firing_alert_and_each_has_a_key_of_their_own() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    bench.put(B, false);
    assert_eq!(bench.pages(100), ["10s ann a b", "100s bob a b"]);
    bench.put(A, true);
    assert_eq!(bench.pages(300), ["300s ann -a", "300s bob -a b"]);
    bench.put(B, true);
    bench.decided(300);
    let keys = bench.with(|state, context| {
        let open = state.open_intents();
        Vec::from_iter(open.iter().map(|id| state.claim(id, context).unwrap().group_key))
    });
    assert_eq!(
        keys,
        [r#"{}:{alertname="Disk"}/ann"#, r#"{}:{alertname="Disk"}/bob"#]
    );
}

#[test]
fn somebody_who_returns_is_notified_again_and_a_gap_goes_to_the_fallback() {
    let mut bench = Bench::ann_knows_a(CONFIG);
    assert_eq!(
        bench.pages(5 * 3_600),
        ["90s bob a", "3690s ann a", "7290s team a"]
    );
    let receivers = bench
        .with(|state, context| Vec::from_iter(state.statuses(context).flat_map(|status| status.deliveries)));
    assert_eq!((receivers.len(), receivers[0].receiver.as_str()), (1, "team"));
}

#[test]
fn a_hand_over_wakes_nobody_for_an_acknowledged_alert_until_that_expires() {
    let mut bench = Bench::ann_knows_a(&CONFIG.replace("4h}", "4h, acknowledgement_timeout: 20m}"));
    bench.ack(A);
    assert_eq!(bench.pages(1_000), NOTHING);
    assert_eq!(bench.deliveries(), ["muted acknowledged by ana"]);
    bench.fail_over();
    assert_eq!(bench.pages(300), ["200s bob a"]);
    bench.with(|state, context| state.acknowledge(&[labels(A)], "bob", "", Some(60_000), context));
    assert_eq!(bench.pages(300), ["60s bob a"]);
}

#[test]
fn an_escalation_goes_on_when_the_acknowledgement_expires() {
    let mut bench = Bench::notified_of_a();
    bench.with(|state, context| state.acknowledge(&[labels(A)], "ana", "", Some(600_000), context));
    assert_eq!(bench.run(900), ["600s team a", "900s lead a"]);
    let steps = bench.with(|state, context| state.statuses(context).next().unwrap().escalations);
    assert_eq!(Vec::from_iter(steps.iter().map(|step| &step.receiver)), ["lead"]);
}

#[test]
fn a_notification_that_still_fails_at_the_hand_over_goes_to_the_next_person() {
    for (may_have_arrived, end) in [
        (false, &["300s bob -a"][..]),
        (true, &["300s ann -a", "300s bob -a"]),
    ] {
        let mut bench = Bench::new(CONFIG);
        bench.put(A, false);
        bench.decided(10);
        bench.fail_all(may_have_arrived);
        bench.now_ms += 89 * SECOND;
        assert_eq!(bench.pages(1), ["1s bob a"]);
        bench.put(A, true);
        assert_eq!(bench.pages(400), end);
        assert!(bench.state.intents.is_empty() && bench.state.alerts.is_empty());
    }
}

#[test]
fn a_new_leader_follows_a_hand_over_that_nobody_saw() {
    let mut bench = Bench::ann_knows_a(CONFIG);
    let rows = &bench.state;
    let alerts = Vec::from_iter(rows.alerts.iter().map(|(key, row)| (key.clone(), row.clone())));
    let groups = Vec::from_iter(rows.groups.iter().map(|(key, row)| (key.clone(), row.clone())));
    bench.state = Notifications::stored(alerts, vec![], groups, Silences::default(), vec![], vec![]);
    bench.now_ms += 100 * SECOND;
    bench.fail_over();
    assert_eq!(bench.pages(600), ["1s bob a"]);
}

#[test]
fn an_override_takes_effect_at_once_and_ends_by_itself() {
    let mut bench = Bench::ann_knows_a(CONFIG);
    let tonight = Override {
        schedule: "db".into(),
        person: "cy".into(),
        starts_at_ms: bench.now_ms,
        ends_at_ms: bench.now_ms + 1_000 * SECOND,
        number: 1,
        created_by: "cy".into(),
        created_at_ms: bench.now_ms,
        comment: String::new(),
    };
    bench.with(|state, context| state.set_override("1".into(), Some(tonight), context));
    assert_eq!(bench.pages(2_000), ["1s cy a", "1000s bob a"]);
}

#[test]
fn a_new_configuration_keeps_what_each_person_has_heard() {
    let mut bench = Bench::ann_knows_a(CONFIG);
    bench.configure(&CONFIG.replace("people: [{", "people: [{name: al, receiver: team}, {"));
    assert_eq!(bench.pages(30), NOTHING);
    bench.configure(&CONFIG.replace("[ann, bob]", "[cy]"));
    assert_eq!(bench.pages(1), ["1s cy a"]);
    bench.put(A, true);
    assert_eq!(bench.pages(300), ["300s ann -a", "300s cy -a"]);
}

#[test]
fn an_escalation_can_name_a_schedule() {
    let config = CONFIG.replace(
        "receiver: db,",
        "receiver: cy, escalations: [{after: 1m, receiver: db}],",
    );
    let mut bench = Bench::new(&config);
    bench.put(A, false);
    assert_eq!(bench.pages(200), ["10s cy a", "70s ann a", "100s bob a"]);
    bench.ack(A);
    assert_eq!(bench.pages(3 * 3_600), NOTHING);
}

#[test]
fn a_preview_names_who_would_have_been_notified() {
    let config = CONFIG.replace(
        "receiver: db,",
        "receiver: db, escalations: [{after: 5m, receiver: cy}],",
    );
    let config = NotifyConfig::read(&config, &[]).unwrap();
    let firing = Firing {
        labels: labels(A),
        start_ms: START,
        end_ms: Some(START + 600 * SECOND),
    };
    let mut preview = Preview::new(
        &config,
        Overrides::default(),
        vec![firing],
        START + 3_600 * SECOND,
    );
    while preview.step() {}
    let notified = preview.notified.iter().map(|(to, notified)| {
        let who = to.person.as_ref().unwrap_or(&to.receiver);
        (
            who.as_str(),
            to.is_escalation,
            notified.count,
            (notified.first_ms - START) / SECOND,
        )
    });
    assert_eq!(
        Vec::from_iter(notified),
        [
            ("ann", false, 1, 10),
            ("bob", false, 1, 100),
            ("cy", true, 1, 310)
        ]
    );
}

#[test]
fn texts_ask_for_an_acknowledgement_only_where_one_is_wanted() {
    let render = |config: &str, receiver: &str, count: usize| {
        let mut bench = Bench::new(config);
        let mut notification = bench
            .with(|_, context| Notifications::single(String::new(), receiver, alert(A, START, 0), context));
        notification.alerts = vec![notification.alerts[0].clone(); count];
        notification.group_labels = labels(&[("a.b", "x\"&)")]);
        bench
            .config
            .render(r#"{{ template "slack.default.text" . }}"#, false, &notification)
            .unwrap()
    };
    let print = fingerprint(&labels(A));
    assert_eq!(
        render(CONFIG, "db", 1),
        format!("Acknowledge: http://quorate/acknowledge?fingerprint={print:016x}\n")
    );
    assert_eq!(
        render(CONFIG, "db", 11),
        "Acknowledge: http://quorate/acknowledge?receiver=db&filter=%22a%2Eb%22%3D%22x%5C%22%26%29%22\n"
    );
    assert_eq!(render(super::CONFIG, "all", 1), "");
}

#[test]
fn other_readers_of_a_configuration_get_no_key_that_they_refuse() {
    let config = format!(
        "# managed-by: web-ui{}",
        CONFIG.replace("4h}", "4h, routes: [{acknowledgement_timeout: 1h}]}")
    );
    let exported = NotifyConfig::read(&mask_for_amtool(&config, &[]), &[]).unwrap();
    assert!(exported.on_call.schedules.is_empty() && exported.receivers["db"].len() == 1);
    assert_eq!(level_7_feature(&mask_for_amtool(&config, &[]), &[]), None);
    assert_eq!(level_7_feature(&config, &[]), Some("a schedule"));
    assert_eq!(
        level_7_feature("a: '{{ .Annotations.acknowledgeURL }}'", &[]),
        None
    );
    assert_eq!(
        level_7_feature("a: '{{acknowledgeURL}}'", &[]),
        Some("acknowledgeURL")
    );
    assert!(
        is_of_web_ui(&restore_secrets(&mask_secrets(&config), &config, 1).unwrap()) && !is_of_web_ui(CONFIG)
    );
}

#[test]
fn people_whose_turns_all_fall_outside_of_the_intervals_are_named() {
    let warnings = |people: &str| {
        let layer = format!(
            "{{people: [{people}], start: 2023-11-13 00:00, shift: 1d, time_intervals: [{{weekdays: ['monday:friday']}}]}}"
        );
        let (before, _) = CONFIG.split_once("layers: ").unwrap();
        let config = NotifyConfig::read(&format!("{before}layers: [{layer}]"), &[]).unwrap();
        format!("{:?}", config.warnings_at(START))
    };
    let of_seven = warnings("ann, ann, ann, ann, ann, bob, cy");
    assert!(
        of_seven.contains("never on call") && of_seven.contains(": bob, cy."),
        "{of_seven}"
    );
    assert!(!warnings("ann, bob, cy").contains("never on call"));
}
