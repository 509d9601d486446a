//! Runs a search on one source of spans, and merges the results of several.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::iter::successors;

use quorate_attribute::{Attribute, Comparison, Test, Window, find};
use quorate_sorting::Order as _;
use quorate_span::{Field, Filter, Span, TraceId};

use crate::evaluate::{Set, Trace};
use crate::limits::{
    MAX_LONG_TRACES, MAX_OUTSIDE_TRACES, MAX_RESULT_BYTES, MAX_SEARCHED_TRACES, MAX_SPAN_SETS,
    MAX_TRACE_RESULT_BYTES, MAX_TRACES_AT_ONCE, TRACE_REACH_NS,
};
use crate::overview::summarize;
use crate::plan::Plan;
use crate::request::{Query, Search};
use crate::source::{Source, within_reach};
use crate::summary::{Found, MatchedSpan, SearchResult, ServiceSummary, SpanSet, TraceSummary};

/// The factor by which the next batch of traces grows, each time that a batch has not filled the result.
const GROWTH: usize = 8;

/// Finds the newest traces that match. `plan` must be the plan of `search.query`.
///
/// After a timeout, or at [`MAX_RESULT_BYTES`] or [`MAX_SEARCHED_TRACES`], it returns what it has and sets
/// [`SearchResult::searched_back_to_ns`]. Every trace that was not inspected began at or before that time. So a
/// follow-up search whose window ends at that time misses nothing.
pub fn run<S: Source>(search: &Search, plan: &Plan, source: &S) -> Result<SearchResult, S::Error> {
    run_from(search, plan, source, Start::Whole)
}

/// Like [`run`], for one page of a search. `after` is the last trace that the earlier pages have considered: the start
/// of the span by which it was found, and its id. Traces are found only by spans inside the window, because spans
/// outside it have no order in which a next page could continue.
pub fn run_page<S: Source>(
    search: &Search,
    plan: &Plan,
    source: &S,
    after: Option<(u64, TraceId)>,
) -> Result<SearchResult, S::Error> {
    run_from(search, plan, source, Start::Page(after))
}

#[derive(Clone, Copy, PartialEq)]
enum Start {
    Whole,
    Page(Option<(u64, TraceId)>),
}

fn run_from<S: Source>(
    search: &Search,
    plan: &Plan,
    source: &S,
    start: Start,
) -> Result<SearchResult, S::Error> {
    let mut run = Run {
        start,
        search,
        plan,
        source,
        only: plan.attribute_keys(search),
        result: SearchResult::default(),
        result_bytes: 0,
        found: HashSet::new(),
        reached_ns: search.window.end_ns,
        read_at_once: search.limit.min(MAX_TRACES_AT_ONCE),
    };
    match run.search() {
        Ok(()) | Err(End::Full) => {}
        Err(End::Failed(error)) if !source.is_timeout(&error) => return Err(error),
        Err(End::Failed(_) | End::Limited) => run.result.searched_back_to_ns = Some(run.reached_ns),
    }
    let traces = &mut run.result.traces;
    traces.order_by_key(|found| Reverse((found.time_ns, found.summary.trace_id)));
    Ok(run.result)
}

/// Why a search ends before it has looked at all traces.
enum End<E> {
    Full,
    Limited,
    Failed(E),
}

/// The progress of a candidate's inspection. A *candidate* is a trace that the source has found by a filter, and that
/// may match the query.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Unread,
    Inspected,
    Truncated,
    /// The candidate is not part of the result, and doesn't count as inspected.
    Skipped,
}

/// Candidates that are inspected together, newest first.
struct Chunk {
    /// For each candidate, the start of the span by which it was found, and its trace id.
    candidates: Vec<(u64, TraceId)>,
    states: Vec<State>,
    /// The matching traces, by the index of their candidate.
    found: BTreeMap<usize, Found>,
    around: Window,
    /// Whether the candidates were found by the plan's filter, and not by another filter.
    is_by_filter: bool,
}

struct Run<'a, S> {
    start: Start,
    search: &'a Search,
    plan: &'a Plan,
    source: &'a S,
    only: Option<Vec<&'a str>>,
    result: SearchResult,
    result_bytes: usize,
    found: HashSet<TraceId>,
    reached_ns: u64,
    read_at_once: usize,
}

impl<S: Source> Run<'_, S> {
    /// Searches the window and its surroundings. As in Tempo, TraceQL also finds a trace that overlaps the window when
    /// its matching spans lie outside the window.
    ///
    /// The spans after the window are searched first. If this search is cut short, the follow-up search has a window
    /// that ends earlier, and so would not find the traces of those spans.
    fn search(&mut self) -> Result<(), End<S::Error>> {
        let window = self.search.window;
        let takes_overlaps = self.start == Start::Whole
            && matches!(self.search.query, Query::TraceQl(_))
            && window.start_ns <= window.end_ns;
        let mut left = MAX_OUTSIDE_TRACES;
        for (near_ns, far_ns) in
            distances().take_while(|(near_ns, _)| takes_overlaps && *near_ns < TRACE_REACH_NS)
        {
            if let Some(start_ns) = window.end_ns.checked_add(near_ns + 1) {
                let end_ns = window.end_ns.saturating_add(far_ns.min(TRACE_REACH_NS));
                left -= self.walk_outside(None, Window { start_ns, end_ns }, left)?;
            }
        }
        if self.walk(None, window, MAX_SEARCHED_TRACES)?.0 == MAX_SEARCHED_TRACES {
            return Err(End::Limited);
        }
        if !takes_overlaps {
            return Ok(());
        }
        self.reached_ns = window.start_ns;
        let before = |near_ns: u64, far_ns| {
            let end_ns = window.start_ns.checked_sub(near_ns + 1)?;
            let start_ns = window.start_ns.saturating_sub(far_ns);
            Some(Window { start_ns, end_ns })
        };
        // First look for spans that start before the window but are long enough to reach into it. This needs no limit
        // on their age, because the store can find long spans directly.
        left = MAX_OUTSIDE_TRACES;
        for (near_ns, far_ns) in distances().skip(1) {
            if let Some(starts) = before(near_ns, far_ns) {
                let is_long = Test::Compare(
                    Comparison::Greater,
                    i64::try_from(near_ns).unwrap_or(i64::MAX).into(),
                );
                left -= self.walk_outside(Some(&Filter::Test(Field::Duration, is_long)), starts, left)?;
            }
        }
        if let Some(starts) = before(0, TRACE_REACH_NS) {
            self.walk_outside(None, starts, MAX_OUTSIDE_TRACES)?;
        }
        self.walk_long_traces()
    }

    /// Finds the traces that the plan's filter misses because their matching span is further from the window than
    /// [`TRACE_REACH_NS`]. Like a metrics query, it looks in the window for spans that the query could return.
    fn walk_long_traces(&mut self) -> Result<(), End<S::Error>> {
        let window = self.search.window;
        let Some(returned) = self.plan.returned.as_ref().filter(|_| window != Window::ALL) else {
            return Ok(());
        };
        let inspected = self.result.inspected_traces;
        let truncated = self.result.truncated_traces;
        let found = self.found.len();
        let walked = self.walk(Some(returned), window, MAX_LONG_TRACES);
        // Count only the newly found traces as inspected, because most of the others were already counted when the
        // window was searched with the plan's filter.
        self.reached_ns = window.start_ns;
        self.result.inspected_traces = inspected + (self.found.len() - found) as u64;
        self.result.truncated_traces = truncated;
        match walked {
            Ok((taken, _)) if taken < MAX_LONG_TRACES => {}
            Err(End::Full) => {}
            Err(End::Failed(error)) if !self.source.is_timeout(&error) => return Err(End::Failed(error)),
            Ok(_) | Err(End::Limited | End::Failed(_)) => self.note_reach(TRACE_REACH_NS),
        }
        Ok(())
    }

    /// Records that traces may be missing if they match only by spans further than `reach_ns` from the window.
    fn note_reach(&mut self, reach_ns: u64) {
        let known = self.result.outside_reach_ns;
        self.result.outside_reach_ns = Some(known.map_or(reach_ns, |known_ns| known_ns.min(reach_ns)));
    }

    /// Like [`Run::walk`], for a time range before or after the window. If it stops at `max_traces`, it records up to
    /// which distance from the window the search is complete.
    fn walk_outside(
        &mut self,
        instead: Option<&Filter>,
        starts: Window,
        max_traces: usize,
    ) -> Result<usize, End<S::Error>> {
        if max_traces == 0 {
            return Ok(0);
        }
        let window = self.search.window;
        let (taken, oldest_ns) = self.walk(instead, starts, max_traces)?;
        if taken == max_traces {
            // Candidates come newest first. So if `starts` is after the window, the missed candidates are those nearest
            // to the window.
            let reach_ns = if starts.start_ns > window.end_ns {
                starts.start_ns - window.end_ns - 1
            } else {
                window.start_ns - oldest_ns - 1
            };
            self.note_reach(reach_ns);
        }
        Ok(taken)
    }

    /// Inspects at most `max_traces` traces that have a matching span in `starts`. If `instead` is set, it replaces the
    /// plan's filter. Returns the number of traces, and the start of the span by which the last trace was found.
    fn walk(
        &mut self,
        instead: Option<&Filter>,
        starts: Window,
        max_traces: usize,
    ) -> Result<(usize, u64), End<S::Error>> {
        self.check_limit()?;
        let start = self.start;
        let is_passed =
            move |next: &(u64, TraceId)| matches!(start, Start::Page(Some(after)) if *next >= after);
        let mut candidates = self
            .source
            .candidates(instead.unwrap_or(self.plan.filter()), starts)
            .skip_while(move |next| next.as_ref().is_ok_and(is_passed))
            .take(max_traces);
        let mut at_once = self.search.limit.min(MAX_TRACES_AT_ONCE);
        let mut taken = 0;
        let mut oldest_ns = starts.end_ns;
        loop {
            let mut chunk = Vec::new();
            let outcome = candidates
                .by_ref()
                .take(at_once)
                .try_for_each(|next| next.map(|next| chunk.push(next)));
            let count = chunk.len();
            oldest_ns = chunk.last().map_or(oldest_ns, |(start_ns, _)| *start_ns);
            self.inspect_chunk(chunk, instead.is_none())?;
            outcome.map_err(End::Failed)?;
            taken += count;
            if count < at_once {
                return Ok((taken, oldest_ns));
            }
            at_once = (at_once * GROWTH).min(MAX_TRACES_AT_ONCE);
        }
    }

    fn check_limit(&self) -> Result<(), End<S::Error>> {
        if self.result.traces.len() >= self.search.limit {
            return Err(End::Full);
        }
        Ok(())
    }

    /// The time by which a trace is ordered, if it was found by a span with this start.
    fn time_ns(&self, start_ns: u64) -> u64 {
        start_ns.clamp(self.search.window.start_ns, self.search.window.end_ns)
    }

    fn inspect_chunk(
        &mut self,
        candidates: Vec<(u64, TraceId)>,
        is_by_filter: bool,
    ) -> Result<(), End<S::Error>> {
        let (Some(&(newest_ns, _)), Some(&(oldest_ns, _))) = (candidates.first(), candidates.last()) else {
            return Ok(());
        };
        self.reached_ns = self.time_ns(newest_ns);
        let mut chunk = Chunk {
            states: vec![State::Unread; candidates.len()],
            candidates,
            found: BTreeMap::new(),
            around: within_reach(oldest_ns, newest_ns.max(self.reached_ns)),
            is_by_filter,
        };
        self.screen(&mut chunk, self.search.window.contains(newest_ns))
            .map_err(End::Failed)?;
        let mut failure = None;
        for index in 0..chunk.candidates.len() {
            self.reached_ns = self.time_ns(chunk.candidates[index].0);
            if self.result_bytes >= MAX_RESULT_BYTES {
                return Err(End::Limited);
            }
            if chunk.states[index] == State::Unread && failure.is_none() {
                failure = self.read(&mut chunk, index).err();
            }
            if let Some(error) = failure
                .take_if(|error| chunk.states[index] == State::Unread || !self.source.is_timeout(error))
            {
                return Err(End::Failed(error));
            }
            self.result.inspected_traces += u64::from(chunk.states[index] != State::Skipped);
            self.result.truncated_traces += u64::from(chunk.states[index] == State::Truncated);
            if let Some(found) = chunk.found.remove(&index) {
                self.result_bytes += found_bytes(&found);
                self.found.insert(found.summary.trace_id);
                self.result.traces.push(found);
                self.check_limit()?;
            }
        }
        failure.map_or(Ok(()), |error| Err(End::Failed(error)))
    }

    /// Sets the state of each candidate whose spans need not be read. If only ids are wanted and the query needs no
    /// evaluation, that applies to all candidates. Otherwise it applies to the candidates that were already found, and
    /// to those that are ruled out by their *outline*, a summary that the source computes from a few columns.
    fn screen(&self, chunk: &mut Chunk, is_inside: bool) -> Result<(), S::Error> {
        let screen = &self.plan.screen;
        let window = self.search.window;
        if self.search.wants_only_ids && !self.plan.needs_evaluation(self.search) {
            chunk.states.fill(State::Skipped);
            let found = chunk.candidates.iter().map(|&(time_ns, trace_id)| Found {
                time_ns,
                summary: TraceSummary {
                    trace_id,
                    ..TraceSummary::default()
                },
                span_sets: Vec::new(),
            });
            chunk.found = found.enumerate().collect();
        } else if !is_inside || !screen.passes_all() {
            let ids = Vec::from_iter(chunk.candidates.iter().map(|(_, id)| *id));
            chunk.states.fill(State::Skipped);
            self.source.outlines(
                &ids,
                chunk.around,
                &screen.filters,
                screen.counts_children,
                &mut |index, outline| {
                    if outline.times.start_ns <= window.end_ns && outline.times.end_ns >= window.start_ns {
                        chunk.states[index] = if screen.passes(outline) {
                            State::Unread
                        } else {
                            State::Inspected
                        };
                    }
                },
            )?;
        }
        for ((_, id), state) in chunk.candidates.iter().zip(&mut chunk.states) {
            if *state != State::Inspected && self.found.contains(id) {
                *state = State::Skipped;
            }
        }
        Ok(())
    }

    /// Evaluates the query on the next unread candidates, from the one at `first` on.
    fn read(&mut self, chunk: &mut Chunk, first: usize) -> Result<(), S::Error> {
        let unread = (first..chunk.states.len()).filter(|index| chunk.states[*index] == State::Unread);
        let indexes: Vec<usize> = unread.take(self.read_at_once).collect();
        let ids = Vec::from_iter(indexes.iter().map(|index| chunk.candidates[*index].1));
        if indexes.len() == self.read_at_once {
            self.read_at_once = (self.read_at_once * GROWTH).min(MAX_TRACES_AT_ONCE);
        }
        let wanted = self.search.limit - self.result.traces.len();
        let mut bytes = self.result_bytes;
        // The index of the candidate at which the search can end, because the matches before it already fill the
        // result.
        let mut end = usize::MAX;
        self.source.traces(
            &ids,
            chunk.around,
            self.only.as_deref(),
            &mut |at, spans, omitted| {
                let index = indexes[at];
                chunk.states[index] = if omitted > 0 {
                    State::Truncated
                } else {
                    State::Inspected
                };
                let time_ns = self.time_ns(chunk.candidates[index].0);
                // If an exact filter has found the trace, it is certain to match, even if the source has omitted the
                // matching span.
                let is_certain = self.plan.is_exact && omitted > 0 && chunk.is_by_filter;
                if index < end
                    && let Some(found) = inspect(self.search, self.plan, time_ns, spans, is_certain)
                {
                    bytes += found_bytes(&found);
                    chunk.found.insert(index, found);
                    while let Some((&last, found)) = chunk.found.last_key_value()
                        && let others = bytes - found_bytes(found)
                        && (chunk.found.len() > wanted || others >= MAX_RESULT_BYTES)
                    {
                        end = last;
                        bytes = others;
                        chunk.found.pop_last();
                    }
                }
                Ok(())
            },
        )?;
        for index in indexes {
            if chunk.states[index] == State::Unread {
                chunk.states[index] = State::Skipped;
            }
        }
        Ok(())
    }
}

/// Yields consecutive ranges of distances from the edge of a window, as (near, far) in nanoseconds. The first range
/// ends at 1 s, and each later one ends four times as far away as the previous one.
fn distances() -> impl Iterator<Item = (u64, u64)> {
    successors(Some((0, 1_000_000_000)), |&(_, far_ns): &(u64, u64)| {
        (far_ns < u64::MAX).then(|| (far_ns, far_ns.saturating_mul(4)))
    })
}

/// Merges results that have no trace in common, and keeps the newest `limit` traces.
///
/// An incomplete result has searched back only to a certain time. All traces older than that time are left out, because
/// traces newer than them may be missing. If at least `limit` traces are newer than that time, the merged result is
/// complete.
pub fn merge(results: Vec<SearchResult>, limit: usize) -> SearchResult {
    let inspected = results.iter().map(|result| result.inspected_traces);
    let inspected_traces = inspected.fold(0, u64::saturating_add);
    let truncated = results.iter().map(|result| result.truncated_traces);
    let truncated_traces = truncated.fold(0, u64::saturating_add);
    let mut reached_ns = results
        .iter()
        .filter_map(|result| result.searched_back_to_ns)
        .max();
    let outside_reach_ns = results.iter().filter_map(|result| result.outside_reach_ns).min();
    let mut traces: Vec<Found> = results.into_iter().flat_map(|result| result.traces).collect();
    traces.retain(|found| Some(found.time_ns) >= reached_ns);
    traces.order_by_key(|found| Reverse((found.time_ns, found.summary.trace_id)));
    traces.truncate(limit);
    if traces.len() == limit && traces.iter().all(|found| Some(found.time_ns) > reached_ns) {
        reached_ns = None;
    }
    let mut result_bytes = 0;
    let beyond = traces.iter().position(|found| {
        let is_full = result_bytes >= MAX_RESULT_BYTES;
        result_bytes += found_bytes(found);
        is_full
    });
    if let Some(beyond) = beyond {
        reached_ns = Some(traces[beyond].time_ns);
        traces.truncate(beyond);
    }
    SearchResult {
        // A result with `limit` traces isn't expected to hold all matches, so it needs no note about missing ones.
        outside_reach_ns: outside_reach_ns.filter(|_| traces.len() < limit),
        traces,
        inspected_traces,
        truncated_traces,
        searched_back_to_ns: reached_ns,
    }
}

fn inspect(search: &Search, plan: &Plan, time_ns: u64, spans: &[Span], is_certain: bool) -> Option<Found> {
    let summary = summarize(spans);
    let trace = Trace::new(spans, &summary);
    let mut sets = Vec::new();
    if plan.needs_evaluation(search) {
        sets = trace.evaluate(&plan.program.stage);
        let counts = |at: &usize| {
            matches!(search.query, Query::TraceQl(_)) || search.window.contains(spans[*at].start_ns)
        };
        if !is_certain && !sets.iter().flat_map(|set| &set.spans).any(counts) {
            return None;
        }
    }
    let span_sets = show(&trace, plan, sets, search.spans_per_set);
    Some(Found {
        time_ns,
        summary,
        span_sets,
    })
}

fn show(trace: &Trace<'_>, plan: &Plan, sets: Vec<Set>, spans_per_set: usize) -> Vec<SpanSet> {
    let mut shown = Vec::new();
    let mut bytes = 0;
    for set in sets.into_iter().take(MAX_SPAN_SETS) {
        bytes += attributes_bytes(&set.attributes);
        let mut spans = Vec::new();
        for &at in set.spans.iter().take(spans_per_set) {
            if bytes >= MAX_TRACE_RESULT_BYTES {
                break;
            }
            let span = matched_span(trace, plan, at);
            bytes += span_bytes(&span);
            spans.push(span);
        }
        shown.push(SpanSet {
            spans,
            matched: set.spans.len() as u64,
            attributes: set.attributes,
        });
    }
    shown
}

fn matched_span(trace: &Trace<'_>, plan: &Plan, at: usize) -> MatchedSpan {
    let mut attributes = Vec::new();
    let item = trace.matched_item(&plan.program.stage, at);
    for (key, property) in &plan.program.shown {
        if find(&attributes, key).is_none() {
            let value = trace
                .property(property, item)
                .or_else(|| trace.property(property, at));
            attributes.extend(value.map(|value| Attribute::new(key.clone(), value)));
        }
    }
    let span = &trace.spans[at];
    MatchedSpan {
        span_id: span.span_id,
        name: span.name.clone(),
        start_ns: span.start_ns,
        duration_ns: span.duration_ns,
        attributes,
    }
}

fn attributes_bytes(attributes: &[Attribute]) -> usize {
    attributes.iter().map(Attribute::memory_bytes).sum()
}

fn span_bytes(span: &MatchedSpan) -> usize {
    size_of::<MatchedSpan>() + span.name.len() + attributes_bytes(&span.attributes)
}

fn found_bytes(found: &Found) -> usize {
    let root = found
        .summary
        .root
        .iter()
        .map(|(service, name)| service.len() + name.len());
    let services = found.summary.services.iter();
    let services = services.map(|service| size_of::<ServiceSummary>() + service.name.len());
    let sets = found.span_sets.iter().map(|set| {
        size_of::<SpanSet>()
            + attributes_bytes(&set.attributes)
            + set.spans.iter().map(span_bytes).sum::<usize>()
    });
    size_of::<Found>() + root.chain(services).chain(sets).sum::<usize>()
}
