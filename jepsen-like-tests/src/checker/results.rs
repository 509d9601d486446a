//! Checks the content of results. The result of a raw read or a PromQL query must be derivable from the model's
//! samples. It must reflect every sample that the read must see, and no sample that the read must not see.

use std::collections::BTreeMap;

use super::Violation;
use super::expected::{Candidate, Model, STALE_BITS, Seen, Why};
use super::freshness::Drifts;
use super::placement::Placement;
use crate::history::{
    Action, BatchOutcome, Form, Operation, Outcomes, QueryResult, Read, SeriesPoints, State,
};
use crate::values::{Entry, Kind, SeriesId};

/// Samples that some read has returned although their batch wasn't acknowledged yet. They must remain stored.
#[derive(Debug, Default)]
pub struct SeenSamples(Vec<Entry>);

impl SeenSamples {
    /// The samples, sorted.
    pub fn entries(&self) -> &[Entry] {
        &self.0
    }
}

/// Checks all responses of a history.
pub fn check_results(
    history: &[Operation],
    outcomes: &Outcomes,
    placement: &Placement,
) -> (Vec<Violation>, SeenSamples) {
    let drifts = Drifts::of(history);
    let mut model = Model::new(outcomes, placement, &drifts);
    let mut violations = Vec::new();
    model.seen = collect_seen(history, outcomes, &mut violations);
    for operation in history {
        let Action::Read(read) = &operation.action else {
            continue;
        };
        let Some(response) = &read.response else { continue };
        let mut check = Check {
            model: &mut model,
            read,
            ended_us: operation.time_us,
            violations: &mut violations,
        };
        check.check_result(response);
    }
    let entry = |((series, timestamp_ms), (bits, _)): ((SeriesId, i64), (u64, u64))| Entry {
        series,
        timestamp_ms,
        bits,
    };
    let mut seen: Vec<Entry> = model.seen.into_iter().map(entry).collect();
    seen.sort_unstable();
    (violations, SeenSamples(seen))
}

/// Collects the samples that raw reads returned before their batch was acknowledged, and all returned samples of
/// writers that overwrite. Reports a violation if a later read returns a different value for such a sample.
fn collect_seen(history: &[Operation], outcomes: &Outcomes, violations: &mut Vec<Violation>) -> Seen {
    let mut seen = Seen::new();
    for operation in history {
        let Action::Read(read) = &operation.action else {
            continue;
        };
        if !matches!(read.query.form, Form::Raw) {
            continue;
        }
        for series in read.response.iter().flat_map(|response| &response.series) {
            let id = id_of(series);
            for (timestamp_ms, bits) in &series.points {
                let Some(known) = find(outcomes, id, *timestamp_ms, *bits) else {
                    continue;
                };
                let was_known = known
                    .acked_us
                    .is_some_and(|acked_us| acked_us < operation.time_us);
                if was_known && Kind::of(id.writer) != Kind::Overwrite {
                    continue;
                }
                let first = *seen
                    .entry((id, *timestamp_ms))
                    .or_insert((*bits, operation.time_us));
                if first.0 != *bits {
                    let found = entry(id, *timestamp_ms, *bits);
                    violations.push(Violation::Altered { found, sent: first.0 });
                }
            }
        }
    }
    seen
}

fn id_of(series: &SeriesPoints) -> SeriesId {
    SeriesId {
        writer: series.writer,
        number: series.number,
    }
}

fn entry(series: SeriesId, timestamp_ms: i64, bits: u64) -> Entry {
    Entry {
        series,
        timestamp_ms,
        bits,
    }
}

/// Returns the batch that wrote these bits to the series at this timestamp, if any.
pub(super) fn find(
    outcomes: &Outcomes,
    series: SeriesId,
    timestamp_ms: i64,
    bits: u64,
) -> Option<&BatchOutcome> {
    let writer = outcomes.writer(series.writer)?;
    let mut same_time = writer.between(timestamp_ms.checked_sub(1)?, timestamp_ms);
    same_time.find(|known| known.batch.bits_of(series.number) == Some(bits))
}

/// The range of values that is allowed for a number in a result.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Bounds {
    min: f64,
    max: f64,
    /// Whether there may be no number at all.
    may_be_absent: bool,
}

impl Bounds {
    fn allow(self, found: Option<f64>) -> bool {
        match found {
            None => self.may_be_absent,
            Some(number) => number >= self.min && number <= self.max && self.max > 0.0,
        }
    }
}

struct Check<'c, 'm> {
    model: &'c mut Model<'m>,
    read: &'c Read,
    ended_us: u64,
    violations: &'c mut Vec<Violation>,
}

impl Check<'_, '_> {
    fn check_result(&mut self, response: &QueryResult) {
        let query = &self.read.query;
        for stranger in &response.strangers {
            self.violations.push(Violation::UnknownSeries(stranger.clone()));
        }
        for series in &response.series {
            let id = id_of(series);
            if !self.model.takes(query, id) {
                self.wrong(
                    format!("{:?}", id.labels()),
                    "no series that doesn't match".to_owned(),
                );
            }
        }
        let after_ms = match query.form {
            Form::Steps => query
                .steps()
                .next()
                .map_or(query.after_ms, |(after_ms, _)| after_ms),
            _ => query.after_ms,
        };
        let window = (after_ms, query.until_ms);
        let mut candidates = self.model.candidates(self.read, self.ended_us, window);
        if !matches!(query.form, Form::Raw | Form::Steps) {
            for of_series in candidates.values_mut() {
                of_series.retain(|candidate| candidate.bits != STALE_BITS);
            }
        }
        match query.form {
            Form::Raw | Form::Samples => self.samples(response, candidates),
            Form::Count => self.each(response, &candidates, |found, own| {
                let bounds = count(own);
                let found = found.map(|points| points.first().map_or(0.0, |(_, bits)| f64::from_bits(*bits)));
                (!bounds.allow(found)).then(|| (format!("{found:?}"), format!("{bounds:?}")))
            }),
            Form::TotalCount => {
                let bounds = add(candidates.values().map(|own| count(own)));
                self.number(response, bounds);
            }
            Form::Newest => self.each(response, &candidates, |found, own| {
                let bits = found.and_then(|points| points.first()).map(|(_, bits)| *bits);
                newest_differs(bits, own)
            }),
            Form::Sum => {
                let bounds = add(candidates.values().map(|own| last_value(own)));
                self.number(response, bounds);
            }
            Form::Steps => {
                let steps: Vec<(i64, i64)> = query.steps().collect();
                self.each(response, &candidates, |found, own| {
                    steps.iter().find_map(|(after_ms, until_ms)| {
                        let point = found
                            .unwrap_or_default()
                            .iter()
                            .find(|(time_ms, _)| time_ms == until_ms);
                        let from = own.partition_point(|candidate| candidate.timestamp_ms <= *after_ms);
                        let to = own.partition_point(|candidate| candidate.timestamp_ms <= *until_ms);
                        let within = own.get(from..to).unwrap_or_default();
                        newest_differs(point.map(|(_, bits)| *bits), within)
                    })
                });
            }
        }
    }

    fn wrong(&mut self, found: String, expected: String) {
        self.violations.push(Violation::WrongResult {
            node: self.read.node,
            level: self.read.level,
            query: self.read.query.clone(),
            found,
            expected,
        });
    }

    fn number(&mut self, response: &QueryResult, bounds: Bounds) {
        if !bounds.allow(response.number) {
            self.wrong(format!("{:?}", response.number), format!("{bounds:?}"));
        }
    }

    /// Calls `differs` for every series that is in the response or has candidates, and reports each difference as a
    /// wrong result.
    fn each(
        &mut self,
        response: &QueryResult,
        candidates: &BTreeMap<SeriesId, Vec<Candidate>>,
        differs: impl Fn(Option<&[(i64, u64)]>, &[Candidate]) -> Option<(String, String)>,
    ) {
        let mut found: BTreeMap<SeriesId, &[(i64, u64)]> = BTreeMap::new();
        for series in &response.series {
            found.insert(id_of(series), &series.points);
        }
        for (id, own) in candidates {
            if let Some((found, expected)) = differs(found.remove(id), own) {
                self.wrong(format!("{id:?}: {found}"), expected);
            }
        }
        for (id, points) in found {
            if let Some((found, expected)) = differs(Some(points), &[]) {
                self.wrong(format!("{id:?}: {found}"), expected);
            }
        }
    }

    /// Compares the samples of a response one by one with the candidates.
    fn samples(&mut self, response: &QueryResult, mut candidates: BTreeMap<SeriesId, Vec<Candidate>>) {
        for series in &response.series {
            let id = id_of(series);
            let own = candidates.remove(&id).unwrap_or_default();
            self.points(id, &series.points, &own);
        }
        for (id, own) in candidates {
            self.points(id, &[], &own);
        }
    }

    fn points(&mut self, id: SeriesId, points: &[(i64, u64)], own: &[Candidate]) {
        // Except in raw reads, treat all NaNs as equal, because PromQL may change the payload of a NaN.
        let is_raw = self.read.query.form == Form::Raw;
        let same = |left: u64, right: u64| {
            left == right || (!is_raw && f64::from_bits(left).is_nan() && f64::from_bits(right).is_nan())
        };
        let mut rest = points.iter().peekable();
        let mut last_ms = None;
        for at_time in own.chunk_by(|left, right| left.timestamp_ms == right.timestamp_ms) {
            let Some(timestamp_ms) = at_time.first().map(|candidate| candidate.timestamp_ms) else {
                continue;
            };
            while let Some((early_ms, bits)) = rest.next_if(|(early_ms, _)| *early_ms < timestamp_ms) {
                self.unexpected(id, *early_ms, *bits, &[], last_ms);
                last_ms = Some(*early_ms);
            }
            let must = at_time.iter().find(|candidate| candidate.must.is_some());
            let Some((_, bits)) = rest.next_if(|(own_ms, _)| *own_ms == timestamp_ms) else {
                if let Some(must) = must {
                    self.missing(id, must);
                }
                continue;
            };
            last_ms = Some(timestamp_ms);
            match must {
                Some(must) if !same(*bits, must.bits) => self.violations.push(Violation::Altered {
                    found: entry(id, timestamp_ms, *bits),
                    sent: must.bits,
                }),
                None if !at_time.iter().any(|candidate| same(*bits, candidate.bits)) => {
                    self.unexpected(id, timestamp_ms, *bits, at_time, None);
                }
                _ => {}
            }
        }
        for (late_ms, bits) in rest {
            self.unexpected(id, *late_ms, *bits, &[], last_ms);
            last_ms = Some(*late_ms);
        }
    }

    fn missing(&mut self, id: SeriesId, candidate: &Candidate) {
        let node = self.read.node;
        let level = self.read.level;
        let query = self.read.query.clone();
        let entry = entry(id, candidate.timestamp_ms, candidate.bits);
        self.violations.push(match candidate.must {
            Some(Why::Prefix) => Violation::Prefix {
                node,
                entry,
                present: false,
                query,
            },
            _ => Violation::Missing {
                node,
                level,
                entry,
                query,
            },
        });
    }

    /// Reports a sample that the read must not see.
    fn unexpected(
        &mut self,
        id: SeriesId,
        timestamp_ms: i64,
        bits: u64,
        at_time: &[Candidate],
        last_ms: Option<i64>,
    ) {
        let found = entry(id, timestamp_ms, bits);
        if last_ms == Some(timestamp_ms) {
            return self.violations.push(Violation::Repeated(found));
        }
        if let Some(candidate) = at_time.first() {
            let sent = candidate.bits;
            return self.violations.push(Violation::Altered { found, sent });
        }
        let known = find(self.model.outcomes, id, timestamp_ms, bits);
        let is_early = known.is_some_and(|known| {
            let view = self.model.view(self.read, id);
            known.state != State::Refused && known.sent_us < self.ended_us && view.hides(known)
        });
        self.violations.push(if is_early {
            Violation::Prefix {
                node: self.read.node,
                entry: found,
                present: true,
                query: self.read.query.clone(),
            }
        } else {
            Violation::Invented(found)
        });
    }
}

/// Returns the bounds on the number of samples that a series may have in a window.
fn count(own: &[Candidate]) -> Bounds {
    let mut bounds = Bounds {
        min: 0.0,
        max: 0.0,
        may_be_absent: true,
    };
    for at_time in own.chunk_by(|left, right| left.timestamp_ms == right.timestamp_ms) {
        bounds.max += 1.0;
        if at_time.iter().any(|candidate| candidate.must.is_some()) {
            bounds.min += 1.0;
            bounds.may_be_absent = false;
        }
    }
    bounds
}

/// Returns the bounds of the newest value of a series whose values grow with time.
fn last_value(own: &[Candidate]) -> Bounds {
    let must = own.iter().rev().find(|candidate| candidate.must.is_some());
    let value = |candidate: &Candidate| f64::from_bits(candidate.bits);
    Bounds {
        min: must.map_or(0.0, value),
        max: own.last().map_or(0.0, value),
        may_be_absent: must.is_none(),
    }
}

fn add(all: impl Iterator<Item = Bounds>) -> Bounds {
    let nothing = Bounds {
        min: 0.0,
        max: 0.0,
        may_be_absent: true,
    };
    all.fold(nothing, |sum, one| Bounds {
        min: sum.min + one.min,
        max: sum.max + one.max,
        may_be_absent: sum.may_be_absent && one.may_be_absent,
    })
}

/// Checks whether `found` can be the newest value of a series, and describes the found and the expected value if it
/// can't. A stale marker hides all older values.
fn newest_differs(found: Option<u64>, own: &[Candidate]) -> Option<(String, String)> {
    let must = own.iter().rposition(|candidate| candidate.must.is_some());
    let newest = own.get(must.unwrap_or(0)..).unwrap_or_default();
    let may_be_absent = must.is_none() || newest.iter().any(|candidate| candidate.bits == STALE_BITS);
    let is_allowed = match found {
        None => may_be_absent,
        Some(bits) => newest.iter().any(|candidate| {
            let both_nan = f64::from_bits(bits).is_nan() && f64::from_bits(candidate.bits).is_nan();
            candidate.bits != STALE_BITS && (candidate.bits == bits || both_nan)
        }),
    };
    (!is_allowed).then(|| {
        let shown = newest.get(..newest.len().min(5)).unwrap_or_default();
        (format!("{found:x?}"), format!("one of {shown:x?}"))
    })
}
