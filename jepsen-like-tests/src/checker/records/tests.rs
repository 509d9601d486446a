use std::collections::BTreeSet;

use super::*;
use crate::checker::{CHECKERS, check_history};
use crate::lines::{PAIRED, SHARED};
use crate::spans::DELETED;

const WHOLE: &[u8] = &[0, 1, 2, 3, 4, 5];
const TRACE: TraceKey = TraceKey {
    writer: 0,
    round: 0,
    position: 0,
};
const OF_DELETED: TraceKey = TraceKey { writer: 2, ..TRACE };
const LINEARIZABLE: Moment = Moment {
    level: Level::Linearizable,
    is_settled: false,
};
const LOCAL: Moment = Moment {
    level: Level::Local,
    is_settled: false,
};
const SETTLED: Moment = Moment {
    level: Level::Local,
    is_settled: true,
};

/// Operations that follow each other, 10 µs apart.
#[derive(Clone, Default)]
struct History(Vec<Operation>, Signal);

impl History {
    /// Returns a history in which all requests of both traces' rounds are acknowledged.
    fn written() -> History {
        History::default().whole_rounds()
    }

    fn of_lines() -> History {
        History(Vec::new(), Signal::Lines)
    }

    fn whole_rounds(self) -> History {
        let requests = [TRACE, OF_DELETED].map(|trace| (0..PARTS).map(move |part| trace.request(part)));
        let write = |history: History, request| history.add(Stage::Ok, RecordCall::Write(request));
        requests.into_iter().flatten().fold(self, write)
    }

    fn add(mut self, stage: Stage, call: RecordCall) -> History {
        let index = self.0.len() as u64;
        let spans = RecordOperation {
            signal: self.1,
            node: 1,
            began_us: 10 * index,
            call,
            error: None,
        };
        self.0.push(Operation {
            index,
            time_us: 10 * index + 5,
            stage,
            action: Action::Records(Box::new(spans)),
        });
        self
    }

    /// Makes the last operation begin before all others.
    fn overlapping(mut self) -> History {
        if let Action::Records(spans) = &mut self.0.last_mut().unwrap().action {
            spans.began_us = 0;
        }
        self
    }

    fn read(self, moment: Moment, trace: TraceKey, spans: &[u8]) -> History {
        self.add(Stage::Ok, RecordCall::Read(moment, vec![found(trace, spans)]))
    }

    fn search(self, tenant: &str, found: impl IntoIterator<Item = TraceKey>) -> History {
        let search = SpanSearch {
            tenant: tenant.to_owned(),
            rounds: 0..9,
            part: Some(1),
            found: found.into_iter().collect(),
            strangers: Vec::new(),
        };
        self.add(Stage::Ok, RecordCall::Search(LINEARIZABLE, search))
    }

    #[track_caller]
    fn breaks(&self, expected: &[&str]) {
        let rules = check_history(&self.0).by_checker.into_keys();
        let rules: BTreeSet<&str> = rules.filter(|rule| *rule != "void").collect();
        assert!(rules.iter().all(|rule| CHECKERS.contains(rule)));
        assert_eq!(Vec::from_iter(rules), expected);
    }
}

fn found(trace: TraceKey, spans: &[u8]) -> FoundTrace {
    FoundTrace {
        records: spans.to_vec(),
        ..FoundTrace::empty(trace)
    }
}

#[test]
fn a_run_without_fault_passes_if_it_is_read_back() {
    let history = History::written();
    assert!(check_history(&history.0).is_void());
    let history = history.read(SETTLED, TRACE, WHOLE);
    let history = history.add(Stage::Ok, RecordCall::Calls(vec![2, 2, 2]));
    assert_eq!(check_history(&history.0).into_result().unwrap().spans, 48);
    let mut text = Vec::new();
    crate::history::write_lines(&history.0, &mut text).unwrap();
    assert_eq!(crate::history::read_lines(text.as_slice()).unwrap(), history.0);
}

#[test]
fn an_acknowledged_span_is_returned_once_by_every_read_that_promises_it() {
    let read = |moment, spans| History::written().read(moment, TRACE, spans);
    read(SETTLED, &WHOLE[1..]).breaks(&["span_lost"]);
    read(LINEARIZABLE, &[]).breaks(&["span_stale"]);
    read(LINEARIZABLE, &[]).overlapping().breaks(&[]);
    read(LOCAL, &[]).breaks(&[]);
    read(LOCAL, &[3, 3]).breaks(&["span_repeated"]);
}

#[test]
fn nothing_is_returned_that_was_not_sent() {
    let unknown = History::default().add(Stage::Info, RecordCall::Write(TRACE.request(0)));
    unknown.clone().read(SETTLED, TRACE, &[]).breaks(&[]);
    unknown.clone().read(SETTLED, TRACE, &[0, 1]).breaks(&[]);
    unknown.read(LOCAL, TRACE, &[2]).breaks(&["span_invented"]);
    let mut altered = found(TRACE, WHOLE);
    let mut strange = found(TRACE, WHOLE);
    altered.altered.push("{}".into());
    strange.strangers.push("{}".into());
    for (found, rule) in [(altered, "span_altered"), (strange, "span_invented")] {
        let read = RecordCall::Read(LOCAL, vec![found]);
        History::written().add(Stage::Ok, read).breaks(&[rule]);
    }
}

#[test]
fn a_deleted_trace_stays_gone_unless_a_write_may_have_come_later() {
    let delete = |history: History, stage| history.add(stage, RecordCall::Delete(OF_DELETED));
    let deleted = delete(History::written(), Stage::Ok);
    deleted.clone().read(SETTLED, OF_DELETED, &[]).breaks(&[]);
    let back = deleted.clone().read(LINEARIZABLE, OF_DELETED, &[4]);
    back.breaks(&["span_undeleted"]);
    back.overlapping().breaks(&[]);
    let all = OF_DELETED.request(0).traces();
    deleted.search(DELETED, all).breaks(&["span_undeleted"]);
    let unknown = delete(History::written(), Stage::Info);
    unknown.clone().read(SETTLED, OF_DELETED, &[]).breaks(&[]);
    unknown.read(SETTLED, OF_DELETED, WHOLE).breaks(&[]);
    let late = History::written().add(Stage::Info, RecordCall::Write(OF_DELETED.request(2)));
    let late = delete(late, Stage::Ok);
    late.clone().read(SETTLED, OF_DELETED, &[4, 5]).breaks(&[]);
    late.read(SETTLED, OF_DELETED, &[3]).breaks(&["span_undeleted"]);
}

#[test]
fn settled_nodes_agree_even_where_either_answer_is_allowed() {
    let unknown = History::default().add(Stage::Info, RecordCall::Write(TRACE.request(0)));
    let history = unknown.read(SETTLED, TRACE, &[0, 1]).read(SETTLED, TRACE, &[]);
    history.breaks(&["span_diverged"]);
}

#[test]
fn a_search_finds_exactly_the_traces_that_match() {
    let all = || TRACE.request(0).traces();
    let search = |found: Vec<TraceKey>| History::written().search(COUNTED, found);
    search(all().collect()).breaks(&[]);
    search(all().skip(1).collect()).breaks(&["span_unfound"]);
    search([TRACE].into_iter().chain(all()).collect()).breaks(&["span_repeated"]);
    for other in [TraceKey { round: 1, ..TRACE }, OF_DELETED] {
        search(all().chain([other]).collect()).breaks(&["span_invented"]);
    }
}

#[test]
fn span_metrics_count_each_stored_span_once() {
    for calls in [vec![2, 4, 2], vec![2, 2, 1]] {
        let history = History::written().read(SETTLED, TRACE, WHOLE);
        let history = history.add(Stage::Ok, RecordCall::Calls(calls));
        history.breaks(&["span_miscounted"]);
    }
}

#[test]
fn no_valid_request_is_refused_for_good() {
    let history = History::default().add(Stage::Fail, RecordCall::Write(TRACE.request(0)));
    history.breaks(&["span_refused"]);
}

#[test]
fn equal_lines_are_returned_as_often_as_they_were_sent() {
    let [paired, shared] = [PAIRED, SHARED].map(|position| TraceKey { position, ..TRACE });
    let read = |trace, lines: &[u8]| History::of_lines().whole_rounds().read(SETTLED, trace, lines);
    assert_eq!(
        check_history(&read(shared, &[0; 6]).0)
            .into_result()
            .unwrap()
            .lines,
        48
    );
    read(paired, &[0, 0, 2, 2, 4, 4]).breaks(&[]);
    read(paired, &[0, 0, 2, 4, 4]).breaks(&["line_lost"]);
    read(shared, &[0; 4]).breaks(&["line_lost"]);
    read(shared, &[0; 7]).breaks(&["line_repeated"]);
    let write = |part| RecordCall::Write(shared.request(part));
    let one_unknown = History::of_lines()
        .add(Stage::Ok, write(0))
        .add(Stage::Info, write(1));
    for (times, rules) in [
        (1, &["line_stale"][..]),
        (2, &[]),
        (4, &[]),
        (5, &["line_repeated"]),
    ] {
        one_unknown
            .clone()
            .read(LINEARIZABLE, shared, &vec![0; times])
            .breaks(rules);
    }
    let deleted = History::of_lines()
        .whole_rounds()
        .add(Stage::Ok, RecordCall::Delete(shared));
    deleted.read(SETTLED, shared, &[0]).breaks(&["line_undeleted"]);
}

#[test]
fn not_even_a_deletion_between_two_attempts_may_double_a_line() {
    let doubled = |history: History, trace: TraceKey| {
        let resent = history.add(Stage::Ok, RecordCall::Write(trace.request(0)));
        resent.read(SETTLED, trace, &[0, 0, 1, 1, 2, 3, 4, 5])
    };
    let delete = |history: History| {
        history.add(
            Stage::Ok,
            RecordCall::Delete(TraceKey {
                round: 1,
                ..OF_DELETED
            }),
        )
    };
    let between = delete(History::of_lines().whole_rounds());
    doubled(between.clone(), OF_DELETED).breaks(&["line_repeated"]);
    doubled(between, TRACE).breaks(&["line_repeated"]);
    doubled(delete(History::of_lines()).whole_rounds(), OF_DELETED).breaks(&["line_repeated"]);
    doubled(delete(History::written()), OF_DELETED).breaks(&["span_repeated"]);
}

#[test]
fn pages_and_a_follower_lose_and_repeat_no_line() {
    let pages: fn(_) -> _ = |found| RecordCall::Pages(LINEARIZABLE, found);
    for (call, missing) in [(pages, "line_unfound"), (RecordCall::Followed, "line_unfollowed")] {
        let read = |lines: &[u8]| {
            History::of_lines()
                .whole_rounds()
                .add(Stage::Ok, call(vec![found(TRACE, lines)]))
        };
        read(WHOLE).breaks(&[]);
        read(&WHOLE[1..]).breaks(&[missing]);
        read(&[0, 1, 2, 3, 4, 5, 5]).breaks(&["line_repeated"]);
    }
}

#[test]
fn a_write_of_one_signal_says_nothing_of_the_other() {
    let lines = History(History::written().0, Signal::Lines);
    lines.read(LOCAL, TRACE, &[0]).breaks(&["line_invented"]);
}
