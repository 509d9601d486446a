//! Finds the unanswered calls for the service graph, which are client and producer spans without a matching server or
//! consumer span. Calls and answers are paired by reading single columns, so only unanswered calls are decoded into
//! spans.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use quorate_attribute::Text;
use quorate_records::select::selected;
use quorate_records::{Arrival, Dictionary, Extent, Result, RunKeys, StoreError, Table};
use quorate_span::{Kind, Span};

use crate::arrivals::{SpanProjection, decoder};
use crate::fields::{PARENT_IDS, SPAN_IDS, property};
use crate::store::Spans;

/// Selects the calls that [`Spans::visit_unanswered`] examines. A call is a client or producer span. Its answer is a
/// server or consumer span that is a child of the call, or has the same id.
#[derive(Debug, Clone, Copy)]
pub struct Calls<'a> {
    /// The calls are in the entries after this index.
    pub after_index: u64,
    /// The index of the last entry that is searched for calls.
    pub through_index: u64,
    /// Only calls that have an attribute with one of these keys are considered.
    pub keys: &'a [&'a str],
    /// The index of the last entry that is searched for answers.
    pub answers_through_index: u64,
    /// A span counts as an answer only if it arrives at most this long before or after the call.
    pub pairing_ms: i64,
    /// A call that arrives again within this time counts as a copy of the first one. This time must not be less than
    /// `pairing_ms`.
    pub copies_ms: i64,
}

/// The calls of a tenant for which no answer was found so far.
#[derive(Default)]
struct Open {
    /// The trace ids of the calls. This set lets rows of other traces, which are most rows, be skipped without a lookup
    /// in `calls`.
    traces: HashSet<u128>,
    /// The arrival of each call, keyed by trace id and span id.
    calls: HashMap<(u128, u64), Arrival>,
}

impl Spans<'_> {
    /// Visits each call without an answer, with its tenant. A call that arrived twice within `copies_ms` appears only
    /// once, with the arrival of its first copy. Calls that a restore has added are left out. `wanted_of` returns for
    /// each tenant which fields to read.
    pub fn visit_unanswered<'a>(
        &self,
        calls: Calls<'_>,
        wanted_of: &dyn Fn(&str) -> SpanProjection<'a>,
        visit: &mut dyn FnMut(&str, Arrival, &Span),
    ) -> Result<(), StoreError> {
        let scanner = self.store.scanner();
        let mut tenants = BTreeMap::<Text, Open>::new();
        let has_calls = |extent: &Extent| {
            extent.index.max.min(calls.through_index) >= extent.index.min.max(calls.after_index + 1)
        };
        scanner.each_source(has_calls, |source| {
            if matches!(wanted_of(source.tenant()), SpanProjection::Nothing) {
                return Ok(());
            }
            let open = tenants.entry(source.tenant().clone()).or_default();
            open.add_calls(&*scanner.table(&source)?, calls)
        })?;
        let arrivals = tenants.values().flat_map(|open| open.calls.values());
        let Some(first_ms) = arrivals.map(|arrival| arrival.time_ms).min() else {
            return Ok(());
        };
        let has_answers = |extent: &Extent| {
            extent.index.min <= calls.answers_through_index
                && extent.arrival_ms.max >= first_ms.saturating_sub(calls.copies_ms)
        };
        let ids = RunKeys::new(tenants.values().flat_map(|open| &open.traces).copied());
        scanner.each_source(has_answers, |source| match tenants.get_mut(source.tenant()) {
            Some(open) if !open.calls.is_empty() && ids.may_be_in(&source) => {
                open.remove_answered(&*scanner.table(&source)?, calls)
            }
            _ => Ok(()),
        })?;
        scanner.each_source(has_calls, |source| {
            let Some(open) = tenants
                .get_mut(source.tenant())
                .filter(|open| !open.calls.is_empty())
            else {
                return Ok(());
            };
            let table = scanner.table(&source)?;
            let tenant = source.tenant();
            let mut selection = open.take_rows(&table, calls)?;
            if selection.contains(&true)
                && let Some(mut decoder) =
                    decoder(&scanner, &source, &table, wanted_of(tenant), &mut selection)?
            {
                for row in selected(&selection) {
                    visit(tenant, table.arrivals()?[row], &decoder.span(row)?);
                }
            }
            Ok(())
        })
    }
}

fn kind_of(kinds: &Dictionary, row: usize) -> Option<Kind> {
    Kind::from_number((*kinds.of_row(row).first()?).into())
}

/// Visits the row, the ids and the arrival of each call in a table. A call is visited once for each of the attribute
/// keys in `Calls::keys` that it has.
fn each_call(
    table: &Table,
    calls: Calls<'_>,
    mut visit: impl FnMut(usize, (u128, u64), Arrival),
) -> Result<()> {
    for attribute in calls.keys.iter().filter_map(|key| table.find_attribute(key)) {
        let runs = table.runs()?;
        let ids = table.ids(SPAN_IDS)?;
        let kinds = table.property(property::KIND)?;
        let arrivals = table.arrivals()?;
        for row in table.rows_with(attribute)? {
            let is_in_range = (calls.after_index + 1..=calls.through_index).contains(&arrivals[row].index);
            if is_in_range && matches!(kind_of(kinds, row), Some(Kind::Client | Kind::Producer)) {
                let run = &runs[runs.partition_point(|run| run.rows.end <= row)];
                visit(row, (run.key, ids[row]), arrivals[row]);
            }
        }
    }
    Ok(())
}

impl Open {
    fn add_calls(&mut self, table: &Table, calls: Calls<'_>) -> Result<()> {
        each_call(table, calls, |_, ids, arrival| {
            self.traces.insert(ids.0);
            let first = self.calls.entry(ids).or_insert(arrival);
            if arrival.index < first.index {
                *first = arrival;
            }
        })
    }

    /// Removes each call for which `table` has an answer or an earlier copy. A deleted answer still counts as an
    /// answer.
    fn remove_answered(&mut self, table: &Table, calls: Calls<'_>) -> Result<()> {
        for run in table.runs()?.iter().filter(|run| self.traces.contains(&run.key)) {
            let ids = table.ids(SPAN_IDS)?;
            let parents = table.ids(PARENT_IDS)?;
            let kinds = table.property(property::KIND)?;
            let arrivals = table.arrivals()?;
            for row in run.rows.clone() {
                let arrival = arrivals[row];
                let mut remove = |id: u64, within_ms: i64, is_in_time: &dyn Fn(&Arrival) -> bool| {
                    let is_paired = |call: &Arrival| {
                        call.time_ms.abs_diff(arrival.time_ms) <= within_ms.unsigned_abs() && is_in_time(call)
                    };
                    if self.calls.get(&(run.key, id)).is_some_and(is_paired) {
                        self.calls.remove(&(run.key, id));
                    }
                };
                match kind_of(kinds, row) {
                    Some(Kind::Client | Kind::Producer) => {
                        remove(ids[row], calls.copies_ms, &|call| arrival.index < call.index)
                    }
                    Some(Kind::Server | Kind::Consumer) => {
                        for id in [ids[row], parents[row]] {
                            remove(id, calls.pairing_ms, &|_| {
                                arrival.index <= calls.answers_through_index
                            });
                        }
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Selects one row for each open call that the table has, and removes those calls from the open ones.
    fn take_rows(&mut self, table: &Table, calls: Calls<'_>) -> Result<Vec<bool>> {
        let mut selection = vec![false; table.rows];
        each_call(table, calls, |row, ids, arrival| {
            if self.calls.get(&ids) == Some(&arrival) {
                self.calls.remove(&ids);
                selection[row] = true;
            }
        })?;
        Ok(selection)
    }
}
