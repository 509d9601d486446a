//! Tests of steps on a real store. Time is simulated by the timestamps in its log.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream};
use quorate_cluster::level;
use quorate_cluster::meta::Documents;
use quorate_ingest::spans::ZIPKIN_SHARED;
use quorate_proto::v1::SetSpanMetricsSettingsRequest;
use quorate_records::{Command, Options, Position, Store, encode_entry};
use quorate_span::{Kind, Span, SpanId, Status, TraceId};
use quorate_span_store::{SPANS, encode_part};
use tempfile::TempDir;

use super::count::{Counted, PEER, Topic};
use super::settings::tests::{choose, labels};
use super::step::{Goal, Step};

const START_MS: i64 = 1_700_000_000_000;

/// A span group of one replica, with the tenant `a`.
struct Group {
    store: Arc<Store>,
    _dir: TempDir,
    now_ms: i64,
    documents: Documents,
    level: u32,
    is_counted: bool,
    /// For each subject, the number of failed requests and of all requests.
    totals: BTreeMap<String, (u64, u64)>,
    old_spans: u64,
}

impl Group {
    fn new() -> Group {
        let dir = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        Group {
            store: Store::open(&SPANS, dir.path(), Options::default()).unwrap(),
            _dir: dir,
            now_ms: START_MS,
            documents: Documents::default(),
            level: level::HIGHEST,
            is_counted: true,
            totals: BTreeMap::new(),
            old_spans: 0,
        }
    }

    fn apply(&self, command: &Command) {
        let index = self.store.applied().map_or(1, |position| position.index + 1);
        let entry = encode_entry(&SPANS, self.now_ms, command);
        self.store.apply(Position { term: 1, index }, &entry).unwrap();
    }

    fn write(&self, spans: &[Span]) {
        self.apply(&Command::Write(vec![encode_part("a", &Vec::from_iter(spans))]));
    }

    fn begin(&self) -> Option<Step> {
        let goal = Goal {
            index: self.store.last_arrival(),
            log_ms: self.now_ms,
        };
        let checkpoint = self.store.checkpoint();
        let revision = self.documents.revision();
        Step::pending(checkpoint).or_else(|| {
            let step = Step::next(&self.store, checkpoint, goal, self.now_ms, self.level, revision)?;
            self.apply(&Command::Checkpoint(step.begun(checkpoint)));
            Some(step)
        })
    }

    fn count(&self, step: Step) -> BTreeMap<String, Counted> {
        step.count(&self.store, &self.documents, &|_| self.is_counted)
            .unwrap()
    }

    fn pass_after(&mut self, seconds: i64) {
        self.now_ms += seconds * 1_000;
        while let Some(step) = self.begin() {
            for counted in self.count(step).into_values() {
                self.old_spans += counted.old_spans;
                for (subject, counts) in counted.counts {
                    let name = match subject.topic {
                        Topic::Operation { service, .. } => service.to_string(),
                        Topic::Edge {
                            client,
                            server,
                            connection,
                        } => format!("{client}>{server} {connection:?}"),
                    };
                    let name = subject
                        .labels
                        .iter()
                        .fold(name, |name, value| format!("{name} [{value}]"));
                    let total = self.totals.entry(name).or_default();
                    *total = (total.0 + counts.failed, total.1 + counts.total);
                }
            }
            self.apply(&Command::Checkpoint(step.done()));
        }
    }

    fn shown(&self, is_edge: bool) -> Vec<String> {
        let totals = self
            .totals
            .iter()
            .filter(|(name, _)| name.contains('>') == is_edge);
        totals
            .map(|(name, (failed, total))| format!("{name} {failed}/{total}"))
            .collect()
    }

    fn edges(&self) -> Vec<String> {
        self.shown(true)
    }

    fn operations(&self) -> Vec<String> {
        self.shown(false)
    }
}

/// Returns a span that ends at [`START_MS`]. A `parent` of 0 means no parent.
fn span(service: &str, kind: Kind, (trace, id, parent): (u128, u64, u64)) -> Span {
    Span {
        stream: Arc::new(Stream {
            resource: vec![Attribute::new(SERVICE_NAME, service)],
            ..Stream::default()
        }),
        trace_id: TraceId(trace),
        span_id: SpanId(id),
        parent_id: (parent > 0).then_some(SpanId(parent)),
        kind,
        start_ns: START_MS.cast_unsigned() * 1_000_000,
        duration_ns: 1,
        ..Span::default()
    }
}

fn with(key: &str, value: &str, mut span: Span) -> Span {
    span.attributes.push(Attribute::new(key, value));
    span
}

fn failed(mut span: Span) -> Span {
    span.status = Status::Error;
    span
}

/// The copy that is sent when a span starts.
fn started(mut span: Span) -> Span {
    span.duration_ns = 0;
    span
}

fn aged(age_ms: u64, mut span: Span) -> Span {
    span.start_ns -= age_ms * 1_000_000;
    span
}

fn call(trace: u128) -> Span {
    with(PEER, "pay", span("shop", Kind::Client, (trace, 2, 1)))
}

fn answer(trace: u128) -> Span {
    span("pay", Kind::Server, (trace, 3, 2))
}

#[test]
fn an_edge_counts_once_whichever_of_its_spans_arrives_first() {
    // In Zipkin's model, the client span and the server span share an id.
    for server in [answer(1), span("pay", Kind::Server, (1, 2, 1))].map(failed) {
        for spans in [[call(1), server.clone()], [server, call(1)]] {
            let mut group = Group::new();
            for span in spans {
                assert_eq!(group.edges(), [""; 0]);
                group.write(&[span]);
                group.pass_after(30);
            }
            group.write(&[span("shop", Kind::Internal, (1, 4, 1))]);
            group.pass_after(100);
            assert_eq!(group.edges(), ["shop>pay Direct 1/1"]);
        }
    }
}

#[test]
fn a_shared_span_of_zipkin_waits_for_the_client_with_its_own_id() {
    let shared = |service, ids| with(ZIPKIN_SHARED, "true", span(service, Kind::Server, ids));
    let mut group = Group::new();
    for spans in [
        vec![shared("pay", (1, 1, 0))],
        vec![span("shop", Kind::Client, (1, 1, 0)), shared("bank", (1, 2, 1))],
        vec![span("pay", Kind::Client, (1, 2, 1))],
    ] {
        group.write(&spans);
        group.pass_after(15);
    }
    assert_eq!(group.edges(), ["pay>bank Direct 0/1", "shop>pay Direct 0/1"]);
}

#[test]
fn the_value_of_a_chosen_label_is_cut() {
    let mut group = Group::new();
    choose(&mut group.documents, labels(&["env"]));
    let at_limit = "a".repeat(128);
    let beyond = "é".repeat(65);
    group.write(&[with("env", &at_limit, answer(1)), with("env", &beyond, answer(2))]);
    group.pass_after(1);
    let cut = format!("{}…[truncated]", "é".repeat(57));
    assert_eq!(
        group.operations(),
        [at_limit, cut].map(|value| format!("pay [{value}] 0/1"))
    );
}

#[test]
fn an_unanswered_call_counts_after_a_minute_though_no_more_spans_arrive() {
    let mut group = Group::new();
    let message = with(PEER, "queue", span("shop", Kind::Producer, (3, 2, 1)));
    let unnamed = span("shop", Kind::Client, (4, 2, 1));
    group.write(&[call(1), answer(1), failed(call(2)), message, unnamed]);
    group.pass_after(20);
    // A sender repeats a span in another request.
    group.write(&[failed(call(2))]);
    group.pass_after(40);
    assert_eq!(group.edges(), ["shop>pay Direct 0/1"]);
    for seconds in [1, 100] {
        group.pass_after(seconds);
        assert_eq!(
            group.edges(),
            [
                "shop>pay Direct 0/1",
                "shop>pay Virtual 1/1",
                "shop>queue Virtual 0/1"
            ]
        );
    }
    let applied = group.store.applied();
    group.pass_after(100);
    assert_eq!(group.store.applied(), applied, "an idle group writes nothing");
}

#[test]
fn an_answer_that_was_on_its_way_when_the_wait_ended_adds_no_edge() {
    let mut group = Group::new();
    group.write(&[call(1)]);
    group.now_ms += 59_000;
    // By the leader's clock, the minute of waiting is over. But the next entry has a time within that minute.
    let goal = Goal {
        index: 1,
        log_ms: START_MS + 61_000,
    };
    let checkpoint = group.store.checkpoint();
    let step = Step::next(&group.store, checkpoint, goal, group.now_ms, group.level, 0).unwrap();
    group.apply(&Command::Checkpoint(step.begun(checkpoint)));
    group.write(&[answer(1)]);
    group.pass_after(100);
    assert_eq!(group.edges(), ["shop>pay Virtual 0/1"]);
}

fn graph_of_all_kinds(level: u32) -> Group {
    let mut group = Group::new();
    group.level = level;
    group.write(&[
        span("shop", Kind::Server, (1, 1, 0)),
        with(
            PEER,
            "db",
            with("db.system", "mysql", span("shop", Kind::Client, (1, 2, 1))),
        ),
        span("db", Kind::Server, (1, 3, 2)),
        with("db.name", "carts", span("shop", Kind::Client, (1, 4, 1))),
        with(PEER, "queue", span("mail", Kind::Consumer, (2, 1, 0))),
        span("mail", Kind::Consumer, (3, 1, 0)),
        with(PEER, "app", aged(3_600_000, span("old", Kind::Server, (4, 1, 0)))),
        call(5),
    ]);
    group.pass_after(100);
    group
}

#[test]
fn users_queues_and_databases_have_one_edge_each() {
    let expected = [
        "queue>mail Virtual 0/1",
        "shop>carts Database 0/1",
        "shop>db Database 0/1",
        "shop>pay Virtual 0/1",
        "user>mail Virtual 0/1",
        "user>shop Virtual 0/1",
    ];
    assert_eq!(graph_of_all_kinds(level::HIGHEST).edges(), expected);
}

#[test]
fn steps_count_as_the_last_release_does_until_the_upgrade_is_finalized() {
    let mut group = graph_of_all_kinds(level::SPAN_METRIC_SETTINGS - 1);
    assert_eq!(group.store.checkpoint().extension, None);
    // A step that began at the old level is finished by the old rules, and its calls still find their answers.
    group.write(&[call(6), span("mail", Kind::Consumer, (7, 1, 0))]);
    group.begin().unwrap();
    group.level = level::HIGHEST;
    group.write(&[answer(6)]);
    group.pass_after(100);
    let expected = [
        "shop>db Database 0/1",
        "shop>db Direct 0/1",
        "shop>pay Direct 0/1",
        "user>old Virtual 0/1",
        "user>shop Virtual 0/1",
    ];
    assert_eq!(group.edges(), expected);
}

#[test]
fn age_is_judged_at_arrival_however_late_the_spans_are_counted() {
    let mut group = Group::new();
    let at_limit = |span| aged(300_000, span);
    let beyond = |span| aged(300_001, span);
    group.write(&[
        at_limit(call(1)),
        beyond(answer(1)),
        beyond(call(2)),
        beyond(answer(2)),
        beyond(call(3)),
    ]);
    group.pass_after(3_600);
    assert_eq!(group.operations(), ["shop 0/1"]);
    assert_eq!(group.edges(), ["shop>pay Direct 0/1"]);
    assert_eq!(group.old_spans, 4);

    let request = SetSpanMetricsSettingsRequest {
        max_age_ms: Some(0),
        ..Default::default()
    };
    choose(&mut group.documents, request);
    group.write(&[call(4)]);
    group.pass_after(1);
    assert_eq!(group.operations(), ["shop 0/2"]);
}

#[test]
fn spans_count_while_the_time_of_the_log_is_ahead_and_after_it_is_set_back() {
    let mut group = Group::new();
    group.now_ms += 86_400_000;
    group.apply(&Command::SetBack);
    group.now_ms = START_MS;
    group.write(&[call(1)]);
    group.pass_after(1);
    assert_eq!(group.operations(), ["shop 0/1"]);
    group.apply(&Command::SetBack);
    group.pass_after(1);
    assert_eq!(group.edges(), ["shop>pay Virtual 0/1"]);
}

#[test]
fn a_repeated_step_keeps_the_settings_with_which_it_began() {
    let mut group = Group::new();
    group.write(&[with("env", "test", call(1)), answer(1)]);
    let first = group.count(group.begin().unwrap());
    choose(&mut group.documents, labels(&["env"]));
    group.write(&[
        with("env", "test", call(2)),
        with("env", "live", answer(2)),
        answer(3),
    ]);
    assert_eq!(group.count(group.begin().unwrap()), first);
    group.pass_after(1);
    assert_eq!(
        group.operations(),
        [
            "pay 0/1",
            "pay [] 0/1",
            "pay [live] 0/1",
            "shop 0/1",
            "shop [test] 0/1"
        ]
    );
    assert_eq!(
        group.edges(),
        ["shop>pay Direct 0/1", "shop>pay Direct [test] 0/1"]
    );
}

#[test]
fn spans_from_while_metrics_were_off_are_not_counted_later() {
    let mut group = Group::new();
    group.is_counted = false;
    group.write(&[call(1)]);
    group.pass_after(100);
    group.is_counted = true;
    group.write(&[call(2)]);
    group.pass_after(100);
    assert_eq!(group.operations(), ["shop 0/1"]);
    assert_eq!(group.edges(), ["shop>pay Virtual 0/1"]);
}

#[test]
fn a_span_that_is_sent_at_its_start_counts_once_and_as_it_has_ended() {
    let root = span("shop", Kind::Server, (1, 1, 0));
    let spans = [root, call(1), answer(1), call(2)];
    let mut group = Group::new();
    group.write(&spans.clone().map(started));
    group.pass_after(9);
    assert_eq!(group.totals, BTreeMap::new());
    group.write(&spans.map(failed));
    group.pass_after(1);
    assert_eq!(group.operations(), ["pay 1/1", "shop 3/3"]);
    group.pass_after(100);
    assert_eq!(group.operations(), ["pay 1/1", "shop 3/3"]);
    let edges = [
        "shop>pay Direct 1/1",
        "shop>pay Virtual 1/1",
        "user>shop Virtual 1/1",
    ];
    assert_eq!(group.edges(), edges);
}

#[test]
fn a_span_without_a_duration_counts_after_a_minute_and_again_if_it_ends_later() {
    let mut group = Group::new();
    group.write(&[started(answer(1))]);
    group.pass_after(60);
    assert_eq!(group.operations(), [""; 0]);
    group.pass_after(1);
    assert_eq!(group.operations(), ["pay 0/1"]);
    group.write(&[failed(answer(1))]);
    group.pass_after(100);
    assert_eq!(group.operations(), ["pay 1/2"]);
}

#[test]
fn a_call_of_over_a_minute_counts_a_second_time_when_both_of_its_spans_have_ended() {
    let mut group = Group::new();
    group.write(&[call(1), answer(1), call(2), call(3)].map(started));
    group.write(&[answer(3)]);
    group.pass_after(80);
    assert_eq!(group.edges(), ["shop>pay Direct 0/2", "shop>pay Virtual 0/1"]);
    group.write(&[failed(answer(1))]);
    group.pass_after(10);
    group.write(&[call(1), call(2), call(3)].map(failed));
    group.pass_after(1);
    group.pass_after(200);
    assert_eq!(group.edges(), ["shop>pay Direct 2/4", "shop>pay Virtual 1/2"]);
}

#[test]
fn a_call_that_is_resent_within_three_minutes_counts_once() {
    let mut group = Group::new();
    group.write(&[call(1), answer(1), call(2)]);
    group.pass_after(180);
    group.write(&[call(1), call(2)]);
    group.pass_after(100);
    assert_eq!(group.operations(), ["pay 0/1", "shop 0/2"]);
    assert_eq!(group.edges(), ["shop>pay Direct 0/1", "shop>pay Virtual 0/1"]);
}

#[test]
fn an_unanswered_call_has_the_peer_and_the_status_of_its_finished_copy() {
    let mut group = Group::new();
    let unnamed = span("shop", Kind::Client, (2, 2, 1));
    group.write(&[started(call(1)), failed(call(1)), started(unnamed)]);
    group.pass_after(10);
    group.write(&[failed(call(2))]);
    group.pass_after(51);
    group.pass_after(100);
    assert_eq!(group.edges(), ["shop>pay Virtual 2/2"]);
}

#[test]
fn a_peer_is_known_by_each_of_its_attributes() {
    let client = |trace| span("shop", Kind::Client, (trace, 2, 1));
    let root = |trace| span("shop", Kind::Server, (trace, 1, 0));
    let mut group = Group::new();
    group.write(&[
        with("service.peer.name", "a", client(1)),
        with("server.service.name", "b", client(2)),
        with("server.service.name", "c", with("db.system", "mysql", client(3))),
        with("server.service.name", "pay", client(4)),
        answer(4),
        with("client.service.name", "d", root(5)),
        // These attributes name the span's own service.
        with("server.service.name", "shop", root(6)),
        with("client.service.name", "shop", client(7)),
    ]);
    group.pass_after(100);
    let expected = [
        "d>shop Virtual 0/1",
        "shop>a Virtual 0/1",
        "shop>b Virtual 0/1",
        "shop>c Database 0/1",
        "shop>pay Direct 0/1",
        "user>shop Virtual 0/1",
    ];
    assert_eq!(group.edges(), expected);
}

#[test]
fn spans_from_before_format_level_8_keep_the_rules_of_their_level() {
    let named = |trace| {
        with(
            "server.service.name",
            "bank",
            span("shop", Kind::Client, (trace, 2, 1)),
        )
    };
    let mut group = Group::new();
    group.level = level::FINAL_SPAN_STATES - 1;
    group.write(&[started(answer(1)), named(2)]);
    group.pass_after(1);
    assert_eq!(
        group.store.checkpoint().extension.unwrap().level_8_after_index,
        None
    );
    assert_eq!(group.operations(), ["pay 0/1", "shop 0/1"]);
    group.level = level::FINAL_SPAN_STATES;
    group.write(&[failed(answer(1)), named(3)]);
    group.pass_after(1);
    // The next leader doesn't know of the new format level yet.
    group.level = level::FINAL_SPAN_STATES - 1;
    group.pass_after(100);
    assert_eq!(group.operations(), ["pay 0/1", "shop 0/2"]);
    assert_eq!(group.edges(), ["shop>bank Virtual 0/1"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Checks TRC-5.
    #[test]
    fn each_call_counts_once_wherever_steps_and_flushes_fall(
        calls in prop::collection::vec((0..20i64, prop::option::of(0..20i64)), 1..12),
        events in prop::collection::vec(0..6u8, 26),
        // For each span, the number of ticks after which it is sent again as finished. 0 means that it is finished at
        // once, and 7 that it is never finished.
        lengths in prop::collection::vec([0..=7i64, 0..=7i64], 12),
    ) {
        let mut group = Group::new();
        for (tick, event) in (0..).zip(events) {
            for (trace, (called, answered)) in (1..).zip(&calls) {
                let spans = [(call(trace), Some(*called)), (answer(trace), *answered)];
                for ((span, first_tick), length) in spans.into_iter().zip(lengths[trace as usize]) {
                    if length < 7 && first_tick == Some(tick - length) {
                        group.write(&[span]);
                    } else if first_tick == Some(tick) {
                        group.write(&[started(span)]);
                    }
                }
            }
            match event {
                0 | 1 => group.pass_after(0),
                // The leader dies within a step.
                2 => _ = group.begin(),
                3 => _ = group.store.flush().unwrap(),
                _ => {}
            }
            group.now_ms += 10_000;
        }
        group.pass_after(100);
        let is_paired = |((called, answered), [_, length]): (&(i64, Option<i64>), &[i64; 2])| {
            let mut copies = answered.iter().flat_map(|at| [*at, at + length % 7]);
            copies.any(|at| at.abs_diff(*called) <= 6)
        };
        let paired = calls.iter().zip(&lengths[1..]).filter(|call| is_paired(*call)).count();
        let total = |name: &str| group.totals.get(name).map_or(0, |(_, total)| *total as usize);
        prop_assert_eq!(
            ["shop", "shop>pay Direct", "shop>pay Virtual"].map(total),
            [calls.len(), paired, calls.len() - paired]
        );
    }
}
