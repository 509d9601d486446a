use super::*;
use crate::checker::testing::{BESIDE_COMPILER, SPINNING};
use crate::checker::{CHECKERS, check_history};
use crate::history::Impairment::{Closed, Down, Flapping, Lost, NoClients, NoDiscovery, Refused};
use crate::history::{CpuSample, FaultKind, Latency, Link, ResolverFault, Stage, read_lines, write_lines};

const SECOND_US: u64 = 1_000_000;
const TASKS: [Task; 4] = [
    Task::Rule,
    Task::Notifications,
    Task::Target(7),
    Task::Partition(2),
];
const SERVICES: [Service; 5] = [
    Service::Write,
    Service::Query,
    Service::Spans,
    Service::Lines,
    Service::Command,
];
const NEVER: Range<u64> = 0..0;
const ALWAYS: Range<u64> = 0..60;

/// A made-up run. Its fault lasts from second 0 to second 30, and every node is probed once a second until second 60.
#[derive(Clone)]
struct Run {
    nodes: u64,
    impairments: Option<Vec<Impairment>>,
    unready: (Vec<u64>, Range<u64>),
    /// Requests of this service to these nodes fail if they are sent in this range of seconds.
    failing: (Vec<u64>, Service, Range<u64>),
    /// Requests to node 1 that are sent in this range of seconds succeed after the given number of seconds.
    slow: (Range<u64>, u64),
    /// The task's work that is due in this range of seconds is done only at the end of the range.
    stalled: (Task, Range<u64>),
    /// The range of seconds in which a compiler competes for the CPU. At all other times the nodes themselves keep the
    /// CPU busy. With `None`, the history has no CPU samples.
    compiling: Option<Range<u64>>,
}

fn link(from: u64, to: u64) -> Link {
    Link { from, to }
}

fn run(impairments: &[Impairment]) -> Run {
    Run {
        nodes: 3,
        impairments: Some(impairments.to_vec()),
        unready: (Vec::new(), NEVER),
        failing: (Vec::new(), Service::Write, NEVER),
        slow: (NEVER, 0),
        stalled: (Task::Rule, NEVER),
        compiling: None,
    }
}

fn isolated() -> Run {
    run(&[Lost(link(1, 2)), Lost(link(3, 1))])
}

fn without_majority() -> Run {
    run(&[Lost(link(1, 2)), Lost(link(2, 3)), Lost(link(3, 1))])
}

impl Run {
    fn unready(mut self, nodes: &[u64], seconds: Range<u64>) -> Run {
        self.unready = (nodes.to_vec(), seconds);
        self
    }

    fn failing(mut self, nodes: &[u64], service: Service, seconds: Range<u64>) -> Run {
        self.failing = (nodes.to_vec(), service, seconds);
        self
    }

    fn slow(mut self, seconds: Range<u64>, takes_s: u64) -> Run {
        self.slow = (seconds, takes_s);
        self
    }

    fn stalled(mut self, task: Task, seconds: Range<u64>) -> Run {
        self.stalled = (task, seconds);
        self
    }

    fn compiling(mut self, seconds: Range<u64>) -> Run {
        self.compiling = Some(seconds);
        self
    }

    fn cpu_sample_of(&self, second: u64) -> Option<(u64, Action)> {
        let is_compiling = self.compiling.as_ref()?.contains(&second);
        let sample = if is_compiling { BESIDE_COMPILER } else { SPINNING };
        let since_us = second * SECOND_US;
        Some((
            since_us + SECOND_US,
            Action::Cpu(CpuSample { since_us, ..sample }),
        ))
    }

    fn observations_of(&self, second: u64) -> Vec<(u64, Observation)> {
        let now_us = second * SECOND_US + 10;
        let mut all = Vec::new();
        for node in 1..=self.nodes {
            let is_unready = self.unready.0.contains(&node) && self.unready.1.contains(&second);
            let error = is_unready.then(|| "no leader".to_owned());
            all.push((now_us, Observation::Readiness { node, error }));
            for service in SERVICES {
                let (nodes, failing, seconds) = &self.failing;
                let fails = nodes.contains(&node) && *failing == service && seconds.contains(&second);
                let is_slow = node == 1 && self.slow.0.contains(&second);
                let request = Observation::Request {
                    node,
                    service,
                    began_us: now_us + 1,
                    error: fails.then(|| "503".to_owned()),
                };
                all.push((now_us + 2 + u64::from(is_slow) * self.slow.1 * SECOND_US, request));
            }
        }
        for task in TASKS {
            let is_stalled = task == self.stalled.0 && self.stalled.1.contains(&second);
            let seen_us = now_us.max(u64::from(is_stalled) * self.stalled.1.end * SECOND_US);
            let progress = Observation::Progress {
                task,
                due_us: now_us,
                seen_us,
            };
            all.push((seen_us, progress));
        }
        all
    }

    fn history(&self) -> Vec<Operation> {
        let began = Observation::Began {
            at_ms: 0,
            voters: vec![Vec::from_iter(1..=self.nodes)],
            tasks: TASKS.to_vec(),
        };
        let impaired = Observation::Impaired {
            fault: 1,
            impairments: self.impairments.clone(),
        };
        let mut observations = vec![(0, began), (2, impaired), (60 * SECOND_US, Observation::Ended)];
        observations.extend(ALWAYS.flat_map(|second| self.observations_of(second)));
        let fault = |phase| Action::Fault {
            id: 1,
            kind: FaultKind::DirectedCuts,
            phase,
            victims: Vec::new(),
            detail: String::new(),
            orphaned: Vec::new(),
        };
        let mut lines = vec![(1, fault(Phase::Begin)), (30 * SECOND_US, fault(Phase::End))];
        let line = |(time_us, observation)| (time_us, Action::Availability { observation });
        lines.extend(observations.into_iter().map(line));
        lines.extend(ALWAYS.filter_map(|second| self.cpu_sample_of(second)));
        lines.sort_by_key(|(time_us, _)| *time_us);
        let operation = |(index, (time_us, action))| Operation {
            index,
            time_us,
            stage: Stage::Info,
            action,
        };
        (0..).zip(lines).map(operation).collect()
    }

    fn broken(&self) -> Vec<&'static str> {
        let violations = check_availability(&self.history()).violations;
        let rules = Vec::from_iter(violations.iter().map(Violation::checker));
        assert!(rules.iter().all(|rule| CHECKERS.contains(rule)));
        rules
    }
}

#[test]
fn a_cluster_that_recovers_within_ten_seconds_passes() {
    let recovers = isolated()
        .unready(&[1, 2, 3], 0..10)
        .failing(&[1, 2, 3], Service::Write, 0..10)
        .stalled(Task::Rule, 0..10);
    let result = check_availability(&recovers.history());
    assert_eq!(result.violations, []);
    assert_eq!((result.periods, result.with_majority), (1, 1));
}

#[test]
fn a_ready_node_has_to_serve_every_kind_of_request() {
    for service in SERVICES {
        // The failures are in the first second that is checked, later during the fault, and after the fault is healed.
        for seconds in [0..11, 25..26, 45..46] {
            let run = isolated().failing(&[1], service, seconds.clone());
            assert_eq!(run.broken(), ["ready_but_failing"], "{service:?} {seconds:?}");
        }
        let honest = isolated().failing(&[1], service, 0..40).unready(&[1], 5..40);
        assert!(honest.broken().is_empty(), "{service:?}");
    }
}

#[test]
fn a_request_that_hangs_until_the_healing_has_failed() {
    assert_eq!(isolated().slow(22..23, 9).broken(), ["ready_but_failing"; 5]);
    assert!(isolated().slow(22..23, 4).broken().is_empty());
    assert!(isolated().slow(27..28, 9).broken().is_empty());
    let distant = run(&Impairment::distant(1, &[1, 2, 3], 2_000));
    assert!(distant.clone().slow(12..13, 9).broken().is_empty());
    assert_eq!(distant.slow(12..13, 11).broken(), ["ready_but_failing"; 5]);
}

#[test]
fn a_connected_majority_needs_a_ready_node() {
    assert_eq!(isolated().unready(&[2, 3], 0..20).broken(), ["nobody_ready"]);
    assert!(isolated().unready(&[1, 2], 0..30).broken().is_empty());
    let undialled = run(&[Refused(link(2, 1)), Refused(link(3, 1))]);
    assert_eq!(undialled.unready(&[2, 3], 0..30).broken(), ["nobody_ready"]);
}

#[test]
fn a_node_that_serves_over_open_connections_has_to_be_ready() {
    let closed: Vec<_> = Link::among(&[1, 2, 3]).into_iter().map(Closed).collect();
    let unready = run(&closed).unready(&[2], 0..30);
    assert_eq!(unready.clone().broken(), ["serving_but_unready"]);
    assert!(unready.failing(&[2], Service::Write, 20..21).broken().is_empty());
}

#[test]
fn without_a_majority_only_readiness_has_to_be_true() {
    let down = without_majority().stalled(Task::Rule, 0..35);
    let down = down.failing(&[1, 2, 3], Service::Query, 0..35);
    assert!(down.clone().unready(&[1, 2, 3], 5..35).broken().is_empty());
    assert_eq!(down.unready(&[1, 2], 5..35).broken(), ["ready_but_failing"]);
}

#[test]
fn every_task_has_to_go_on_and_catching_up_is_no_excuse() {
    for task in TASKS {
        let run = || run(&[NoDiscovery(1)]);
        assert_eq!(run().stalled(task, 0..30).broken(), ["work_stalled"], "{task:?}");
        assert_eq!(run().stalled(task, 15..22).broken(), ["work_stalled"], "{task:?}");
        assert!(run().stalled(task, 15..18).broken().is_empty(), "{task:?}");
    }
}

/// On a busy machine, a rule can need until 7 s after the recovery period to evaluate the ticks that it missed during
/// an MTU black hole. That must not count as a stall, although all those ticks were due before the recovery period
/// ended.
#[test]
fn the_backlog_of_the_recovery_has_to_shrink() {
    let stalled_s = |seen_ms: &[u64]| {
        let ticks = seen_ms.iter().zip(31..);
        let progress = Vec::from_iter(ticks.map(|(seen_ms, due_s)| (seen_ms * 1_000, due_s * SECOND_US)));
        stalled_since(&progress, &(42_180_000..70 * SECOND_US), MAX_DELAY_US).map(|us| us / SECOND_US)
    };
    let mut seen_ms = vec![
        31_590, 40_170, 40_750, 41_610, 42_830, 43_680, 44_620, 44_900, 45_160, 45_590, 46_030, 47_110,
        47_990, 48_470, 48_700, 48_920, 49_150, 49_440,
    ];
    assert_eq!(stalled_s(&seen_ms), Some(49), "it stops after catching up");
    assert_eq!(stalled_s(&seen_ms[..5]), Some(42), "it stops before");
    seen_ms.extend((49..70).map(|due_s| due_s * 1_000 + 700));
    assert_eq!(stalled_s(&seen_ms), None);
    let always_late = Vec::from_iter((31..70).map(|due_s| (due_s + 8) * 1_000));
    assert_eq!(stalled_s(&always_late), Some(46));
}

#[test]
fn a_breach_is_excused_only_if_its_own_window_was_starved_from_outside() {
    let breaches = [
        ("work_stalled", isolated().stalled(Task::Rule, 15..22)),
        (
            "ready_but_failing",
            isolated().failing(&[2], Service::Write, 20..21),
        ),
        ("nobody_ready", isolated().unready(&[2, 3], 18..22)),
    ];
    for (rule, run) in breaches {
        assert_eq!(run.clone().compiling(13..22).broken(), ["starved"], "{rule}");
        for seconds in [NEVER, 0..8, 23..60, 17..18] {
            assert_eq!(
                run.clone().compiling(seconds.clone()).broken(),
                [rule],
                "{seconds:?}"
            );
        }
    }
    assert!(isolated().compiling(ALWAYS).broken().is_empty());
}

#[test]
fn a_starved_breach_hides_no_later_one() {
    let run = || isolated().compiling(5..16);
    assert_eq!(run().stalled(Task::Rule, 10..17).broken(), ["starved"]);
    assert_eq!(run().stalled(Task::Rule, 10..30).broken(), ["work_stalled"]);
    assert_eq!(run().failing(&[2], Service::Write, 10..15).broken(), ["starved"]);
    assert_eq!(
        run().failing(&[2], Service::Write, 10..25).broken(),
        ["ready_but_failing"]
    );
}

#[test]
fn a_breach_states_the_starvation_also_from_a_file() {
    for (seconds, percent) in [(NEVER, 1), (ALWAYS, 50)] {
        let mut text = Vec::new();
        let run = isolated()
            .failing(&[2], Service::Query, 12..13)
            .compiling(seconds);
        write_lines(&run.history(), &mut text).unwrap();
        let verdict = check_history(&read_lines(text.as_slice()).unwrap());
        assert_eq!(verdict.is_void(), percent == 50);
        let shown = format!("{:?}", verdict.shown);
        assert!(shown.contains(&format!("lost {percent} % of")), "{shown}");
        assert!(verdict.into_result().is_err());
    }
}

#[test]
fn a_command_that_is_under_way_ends_soon_after_the_recovery() {
    assert!(isolated().slow(3..4, 11).broken().is_empty());
    assert_eq!(isolated().slow(3..4, 13).broken(), ["command_hangs"]);
    assert!(isolated().slow(3..4, 13).unready(&[1], 2..30).broken().is_empty());
}

#[test]
fn a_hanging_command_may_have_been_sent_before_the_change() {
    let mut history = isolated().slow(0..1, 16).history();
    for operation in &mut history {
        if let Action::Availability {
            observation: Observation::Request { began_us, .. },
        } = &mut operation.action
            && *began_us < SECOND_US
        {
            *began_us = 0;
        }
    }
    let shown = format!("{:?}", check_availability(&history).violations);
    assert!(shown.contains("s before the change"), "{shown}");
}

#[test]
fn a_node_that_serves_is_ready_although_its_look_ups_fail() {
    for fault in [ResolverFault::Dead, ResolverFault::Wrong] {
        let unready = run(&[Impairment::Resolver(1, fault)]).unready(&[1], 0..30);
        assert_eq!(unready.broken(), ["serving_but_unready"], "{fault:?}");
    }
}

#[test]
fn a_node_with_slow_look_ups_has_to_be_ready_even_if_it_serves_nothing() {
    let slow = run(&[Impairment::Resolver(1, ResolverFault::Slow)]);
    let kept_out = slow.unready(&[1], 0..30).failing(&[1], Service::Write, 0..30);
    assert_eq!(kept_out.broken(), ["not_relayed"]);
}

#[test]
fn a_node_with_a_route_through_a_third_one_has_to_be_ready() {
    let cycle = run(&[Refused(link(1, 2)), Refused(link(2, 3)), Refused(link(3, 1))]);
    assert_eq!(cycle.unready(&[3], 0..30).broken(), ["not_relayed"]);
    let bridged = run(&[Lost(link(1, 2))]);
    assert_eq!(bridged.unready(&[1], 0..30).broken(), ["not_relayed"]);
    let mute = run(&[Refused(link(1, 2)), Refused(link(1, 3))]);
    assert!(mute.unready(&[1], 0..30).broken().is_empty());
}

#[test]
fn a_node_on_a_flapping_link_may_notice_an_outage_late() {
    let failing = |run: Run| run.failing(&[1], Service::Write, 15..16);
    let flapping = || failing(run(&[Flapping(link(1, 2))]));
    assert!(flapping().unready(&[1], 16..17).broken().is_empty());
    assert_eq!(flapping().broken(), ["ready_but_failing"]);
    let steady = failing(isolated()).unready(&[1], 16..17);
    assert_eq!(steady.broken(), ["ready_but_failing"]);
}

#[test]
fn nothing_is_demanded_of_what_is_unknown_or_out_of_reach() {
    let mut unknown = run(&[]).failing(&[1, 2, 3], Service::Write, 0..40);
    unknown.impairments = None;
    assert!(unknown.broken().is_empty());
    assert_eq!(check_availability(&unknown.history()).periods, 0);
    for impairment in [NoClients(1), Down(1)] {
        let run = |node| run(&[impairment]).failing(&[node], Service::Write, 0..30);
        assert!(run(1).broken().is_empty());
        assert_eq!(run(2).broken(), ["ready_but_failing"]);
    }
}

#[test]
fn majorities_talk_both_ways_within_the_supported_round_trip() {
    let majority = |impairments: &[Impairment], nodes: &[u64]| {
        Vec::from_iter(Links(impairments).connected_majority(nodes))
    };
    let three = [1, 2, 3];
    let five = [1, 2, 3, 4, 5];
    assert_eq!(majority(&[Refused(link(2, 1)), Lost(link(1, 3))], &three), [2, 3]);
    assert_eq!(majority(&Impairment::distant(1, &three, 200), &three), three);
    assert_eq!(majority(&Impairment::distant(1, &three, 202), &three), [2, 3]);
    for (loss_percent, connected) in [(1, 3), (2, 0)] {
        let latency = Latency {
            loss_percent,
            ..Latency::default()
        };
        let lossy = Impairment::slow(Link::among(&three), latency);
        assert_eq!(majority(&lossy, &three).len(), connected);
    }
    // The old leader, node 1, reaches only node 2.
    let cuts = [Down(5), Lost(link(1, 3)), Lost(link(1, 4))];
    assert_eq!(majority(&cuts, &five), [2, 3, 4]);
    // In a ring, no three nodes all reach each other.
    let ring = [(1, 3), (1, 4), (2, 4), (2, 5), (3, 5)].map(|(from, to)| Lost(link(from, to)));
    assert!(majority(&ring, &five).is_empty());
}

#[test]
fn a_period_without_polls_proves_nothing() {
    let mut history = isolated().history();
    history.retain(|operation| {
        !matches!(
            operation.action,
            Action::Availability {
                observation: Observation::Readiness { node: 2, .. }
            }
        )
    });
    assert!(check_history(&history).is_void());
}

#[test]
fn a_violation_names_the_cut_the_node_and_the_time_also_from_a_file() {
    let mut text = Vec::new();
    let run = isolated().failing(&[2], Service::Query, 12..14);
    write_lines(&run.history(), &mut text).unwrap();
    let verdict = check_history(&read_lines(text.as_slice()).unwrap());
    let detail = "[1-2 lost; 3-1 lost] at 1970-01-01T00:00:12Z, 12.0 s after the change: node 2 was ready, but 2 of 20 \
                  requests of the kind Query failed or hung; this one ended after 0.0 s: 503";
    let rule = "ready_but_failing";
    let detail = detail.to_owned();
    assert_eq!(verdict.shown, [Violation::Unavailable { rule, detail }]);
}
