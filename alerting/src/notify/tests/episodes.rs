//! Tests what happens to acknowledgements and escalation waits across failovers, outages and edits (ALR-7, ALR-8).

use super::escalation::{A, B, CONFIG, NOTHING};
use super::*;

impl Bench {
    /// Posts alert A as a client would. A time of 0 means that the client leaves it out.
    fn post(&mut self, starts_at_ms: i64, ends_at_ms: i64) {
        self.with(|state, context| state.post(alert(A, starts_at_ms, ends_at_ms), context));
    }

    /// Returns a bench in which alert A was posted and its first notification has just been delivered. The alert times
    /// out after five minutes.
    fn posted(starts_at_ms: i64) -> Bench {
        let mut bench = Bench::new(CONFIG);
        bench.post(starts_at_ms, 0);
        assert_eq!(bench.run(10), ["10s team a"]);
        bench
    }

    /// Simulates a period without a leader.
    fn outage(&mut self, seconds: i64) {
        self.now_ms += seconds * SECOND;
        self.state.take_over(self.now_ms);
        self.fail_over();
    }
}

#[test]
fn an_escalation_that_only_may_have_arrived_is_never_listed_as_firing() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    bench.put(B, false);
    bench.run(309);
    assert_eq!(bench.decided(1), notified("lead", 2, 0));
    bench.fail_over();
    bench.ack(A);
    bench.ack(B);
    assert_eq!(bench.run(120), NOTHING);
    bench.put(A, true);
    let without_times = |sent: Vec<String>| {
        let mut sent = Vec::from_iter(sent.iter().map(|sent| sent.split_once(' ').unwrap().1.to_owned()));
        sent.sort();
        sent
    };
    assert_eq!(without_times(bench.run(120)), ["lead -a", "team -a b"]);
    bench.put(B, true);
    assert_eq!(without_times(bench.run(120)), ["lead -b", "team -b"]);
    assert!(bench.state.episodes.is_empty() && bench.state.bytes() == 0);
}

#[test]
fn a_posted_alert_that_times_out_in_an_outage_keeps_its_acknowledgement_and_its_wait() {
    for starts_at_ms in [START, 0] {
        for (is_acknowledged, expected) in
            [(true, &["31s team a"][..]), (false, &["1s lead a", "31s team a"])]
        {
            let mut bench = Bench::posted(starts_at_ms);
            if is_acknowledged {
                bench.ack(A);
            }
            bench.outage(400);
            assert_eq!(bench.run(30), ["1s team -a"]);
            bench.outage(0);
            bench.post(starts_at_ms, i64::MAX);
            assert_eq!(bench.run(400), expected);
        }
    }
}

#[test]
fn a_posted_alert_is_forgotten_if_it_stays_away_after_an_outage() {
    let mut bench = Bench::posted(START);
    bench.ack(A);
    bench.outage(400);
    assert_eq!(bench.run(301), ["1s team -a"]);
    assert!(bench.state.alerts.is_empty() && bench.state.episodes.is_empty());
}

#[test]
fn a_posted_alert_that_has_ended_or_begins_later_is_not_acknowledged() {
    let stories: [fn(&mut Bench) -> i64; 4] = [
        // The post that resolved the alert was lost.
        |bench| bench.now_ms,
        |bench| {
            bench.outage(400);
            bench.now_ms
        },
        |bench| {
            bench.post(START, bench.now_ms);
            START
        },
        |bench| {
            bench.outage(400);
            bench.post(0, bench.now_ms);
            0
        },
    ];
    for story in stories {
        let mut bench = Bench::posted(START);
        bench.ack(A);
        bench.run(20);
        let starts_at_ms = story(&mut bench);
        bench.post(starts_at_ms, i64::MAX);
        let sent = bench.run(400);
        assert!(
            matches!(&sent[..], [first, second] if first.ends_with("team a") && second.ends_with("lead a")),
            "{sent:?}"
        );
    }
}

#[test]
fn a_later_start_ends_neither_a_wait_nor_an_acknowledgement_that_came_after_it() {
    let mut bench = Bench::posted(START);
    bench.run(100);
    bench.post(bench.now_ms, i64::MAX);
    assert_eq!(bench.run(200), ["200s lead a"]);
    bench.ack(A);
    bench.post(bench.now_ms, i64::MAX);
    assert_eq!(bench.run(1_000), NOTHING);
}

#[test]
fn after_an_outage_steps_wait_for_the_rules() {
    for (has_ended, expected) in [(true, &["51s team -a"][..]), (false, &["1s boss a", "1s lead a"])] {
        let mut bench = Bench::notified_of_a();
        bench.outage(1_000);
        assert_eq!(bench.run(10), NOTHING);
        bench.put(A, has_ended);
        bench.with(Notifications::rules_caught_up);
        assert_eq!(bench.run(60), expected);
    }
}

#[test]
fn a_receiver_without_send_resolved_hears_of_the_next_episode_before_its_escalation() {
    let mut bench = Bench::new(&CONFIG.replace(":1'}", ":1', send_resolved: false}"));
    bench.put(A, false);
    bench.put(B, false);
    bench.run(10);
    bench.ack(A);
    bench.ack(B);
    bench.put(A, true);
    assert_eq!(bench.run(120), NOTHING);
    bench.put(A, false);
    assert_eq!(bench.run(360), ["60s team a b", "360s lead a"]);
}

#[test]
fn an_alert_takes_its_wait_to_another_group() {
    let mut bench = Bench::notified_of_a();
    bench.run(200);
    let renamed = CONFIG.replace("team", "crew");
    bench.configure(&renamed);
    assert_eq!(bench.run(120), ["1s crew a", "100s lead a"]);
    bench.configure(&renamed.replace("[alertname]", "[host]"));
    assert_eq!(bench.run(59), ["1s crew a", "1s lead a"]);
    bench.put(A, true);
    assert_eq!(bench.run(60), ["2s crew -a", "2s lead -a"]);
}

#[test]
fn episodes_count_as_bytes_of_alerts() {
    let mut bench = Bench::new(CONFIG);
    bench.put(A, false);
    let alone = bench.state.bytes();
    bench.run(310);
    let escalated = bench.state.bytes();
    bench.ack(A);
    bench.fail_over();
    assert!(escalated > alone);
    assert_eq!(bench.state.bytes(), escalated + "ana".len() + "on it".len());
}
