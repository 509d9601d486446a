//! The limits of routing: `alerting.max_routed`, and the tenant's share of the memory.

use super::*;

/// The memory for an alert that goes to one integration, in a group with a short key.
const PAIR_BYTES: usize = 512;

#[test]
fn alerts_past_the_limit_of_routing_wait_visibly() {
    let mut bench = Bench::new(CONFIG);
    bench.state.limits.max_routed.pairs = 2;
    for name in ["A", "B", "C"] {
        bench.put(&[("alertname", name)], false);
    }
    assert_eq!((bench.after(10).len(), bench.state.take_not_routed()), (2, 1));
    assert!(bench.deliveries()[2].contains("alerting.max_routed"));
    bench.put(&[("alertname", "A")], true);
    assert_eq!(bench.after(60), notified("all", 0, 1));
    assert_eq!(bench.after(0), notified("all", 1, 0));
}

#[test]
fn near_the_limits_those_that_were_notified_hear_of_the_end() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.state.limits.max_routed.pairs = 1;
    bench.put(&[("alertname", "Z")], false);
    assert_eq!(bench.after(1), notified("r", 1, 0));
    bench.put(&[("alertname", "A")], false);
    assert!(
        bench.deliveries()[0].contains("alerting.max_routed"),
        "although its group exists"
    );
    bench.fail_over();
    bench.put(&[("alertname", "Z")], true);
    assert_eq!(bench.after(3_600), notified("r", 0, 1));
}

#[test]
fn long_labels_of_a_group_count_towards_the_memory_but_not_towards_max_routed() {
    let mut bench =
        Bench::new(&with_integrations(HOOK).replace("group_wait", "group_by: ['...'], group_wait"));
    bench.state.limits.max_routed = Load {
        pairs: 2,
        bytes: 15 * PAIR_BYTES,
    };
    let [first, second] = ["x", "y"].map(|letter| letter.repeat(1_000));
    bench.put(&[("text", &first)], false);
    assert_eq!(
        bench.state.routed(),
        Load {
            pairs: 1,
            bytes: 8 * PAIR_BYTES
        }
    );
    bench.put(&[("text", &second)], false);
    assert_eq!(bench.after(1), notified("r", 1, 0));
    assert!(bench.deliveries().concat().contains("memory.budget_bytes"));

    for text in [&first, &second] {
        bench.put(&[("text", text)], true);
    }
    bench.after(3_600);
    assert_eq!(bench.state.routed(), Load::default());
}

#[test]
fn the_memory_that_a_new_leader_takes_suffices_for_labels_that_need_quoting() {
    for letter in ["x", "\"", "\n", "\u{1}", "\u{80}", "\u{200b}", "\u{e0001}"] {
        let mut bench =
            Bench::new(&with_integrations(HOOK).replace("group_wait", "group_by: ['...'], group_wait"));
        bench.put(&[("text", &letter.repeat(1_000))], false);
        let taken_bytes = bench.with(|state, context| state.bytes_to_route(usize::MAX, context));
        assert!(taken_bytes >= bench.state.routed().bytes, "{letter:?}");
    }
}

#[test]
fn a_critical_alert_is_sent_in_a_storm_of_warnings_up_to_its_own_limit() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    bench.state.limits.max_routed.bytes = 2 * PAIR_BYTES;
    bench.state.limits.max_critical_bytes = 3 * PAIR_BYTES;
    for name in ["A", "B", "C"] {
        bench.put(&[("alertname", name), ("severity", "warning")], false);
    }
    assert_eq!(bench.after(1), notified("r", 2, 0));
    for name in ["Y", "Z"] {
        bench.put(&[("alertname", name), ("severity", "critical")], false);
    }
    assert_eq!(bench.after(60), notified("r", 3, 0));
}

#[test]
fn a_new_leader_with_less_room_keeps_routing_the_alerts_that_were_notified() {
    let mut bench = Bench::new(&with_integrations(HOOK));
    for name in ["A", "B", "C"] {
        bench.put(&[("alertname", name)], false);
    }
    assert_eq!(bench.after(1), notified("r", 3, 0));
    bench.put(&[("alertname", "New")], false);
    let room =
        [1, 4].map(|pairs| bench.with(|state, context| state.bytes_to_route(pairs * PAIR_BYTES, context)));
    assert_eq!(room, [3 * PAIR_BYTES, 4 * PAIR_BYTES]);

    bench.state.limits.max_routed.bytes = room[0];
    bench.fail_over();
    assert_eq!(bench.state.routed().pairs, 3);
    for name in ["New", "A", "B", "C"] {
        bench.put(&[("alertname", name)], true);
    }
    assert_eq!(bench.after(3_600), notified("r", 0, 3));
}

#[test]
fn at_the_limit_a_critical_alert_gets_the_next_room_and_is_sent_at_once() {
    let mut bench = Bench::new(&format!(
        "route: {{receiver: one, group_wait: 0s, routes: [{{matchers: [size=2], receiver: two, group_interval: 1h}}, \
         {{matchers: [size=9], receiver: nine}}]}}\n\
         receivers: [{{name: one, {HOOK}}}, {{name: two, webhook_configs: [{0}, {0}]}}, {{name: nine, webhook_configs: [{1}]}}]",
        "{url: 'http://127.0.0.1:1'}",
        ["{url: 'http://127.0.0.1:1'}"; 9].join(", ")
    ));
    bench.state.limits.max_routed.pairs = 4;
    bench.put(&[("alertname", "Old"), ("size", "2")], false);
    for name in ["A", "B", "C", "D"] {
        bench.put(&[("alertname", name)], false);
    }
    bench.after(1);
    bench.put(
        &[("alertname", "Huge"), ("severity", "critical"), ("size", "9")],
        false,
    );
    bench.put(
        &[("alertname", "Z"), ("severity", "critical"), ("size", "2")],
        false,
    );
    bench.fail_over();
    bench.put(&[("alertname", "A")], true);
    assert_eq!(bench.after(300), notified("one", 1, 1));
    bench.put(&[("alertname", "E")], false);
    assert_eq!(
        bench.after(1),
        [],
        "the room is too small for Z, and is kept for it"
    );
    bench.put(&[("alertname", "B")], true);
    assert_eq!(bench.after(300), notified("one", 0, 1));
    assert_eq!(
        bench.after(0),
        [notified("two", 2, 0), notified("two", 2, 0)].concat()
    );
}

#[test]
fn a_critical_alert_does_not_wait_for_the_interval_of_a_resolved_alert() {
    let old = &[("alertname", "Old")][..];
    let critical = &[("alertname", "Z"), ("severity", "critical")][..];
    for steps in [[(old, true), (critical, false)], [(critical, false), (old, true)]] {
        let mut bench = Bench::new(&format!(
            "route: {{receiver: one, group_by: [alertname], group_wait: 0s, group_interval: 1h}}\n\
             receivers: [{{name: one, {HOOK}}}]"
        ));
        bench.state.limits.max_routed.pairs = 1;
        bench.put(old, false);
        bench.after(1);
        for (labels, is_resolved) in steps {
            bench.put(labels, is_resolved);
        }
        assert_eq!(bench.after(1), notified("one", 0, 1));
        assert_eq!(bench.after(1), notified("one", 1, 0));
    }
}

#[test]
fn a_critical_alert_that_a_new_configuration_makes_room_for_is_sent_at_once() {
    let config = |hooks: usize| {
        let hooks = vec!["{url: 'http://127.0.0.1:1'}"; hooks].join(", ");
        format!(
            "route: {{receiver: one, group_wait: 0s, group_interval: 1h}}\n\
             receivers: [{{name: one, webhook_configs: [{hooks}]}}]"
        )
    };
    let mut bench = Bench::new(&config(2));
    bench.state.limits.max_routed.pairs = 2;
    bench.put(&[("alertname", "Old")], false);
    assert_eq!(bench.after(1).len(), 2);
    bench.put(&[("alertname", "Z"), ("severity", "critical")], false);
    assert_eq!(bench.after(1), []);
    bench.configure(&config(1));
    assert_eq!(bench.after(1), notified("one", 2, 0));
}
