//! People and schedules. Who is on call is a pure function of the configuration, the overrides and the time (ALR-9).

mod calendar;
mod layer;
mod overrides;
mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::tz::TimeZone;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node};

pub use calendar::calendar;
use layer::Layer;
pub use overrides::{Override, Overrides};
pub use timeline::{Shift, ShiftSource, Timeline};

use super::alert::show_time;
use super::receivers::{Integration, Report};

const MAX_PEOPLE: usize = 1_000;
const MAX_SCHEDULES: usize = 100;
const MAX_LAYERS: usize = 10;
/// The maximum length of a name. It is limited because names are stored with overrides and written into calendars.
const MAX_NAME_BYTES: usize = 200;
/// The maximum number of evaluations of layers and time intervals for one request for shifts, in all schedules
/// together.
const MAX_WORK: usize = 1_000_000;
/// How far ahead a schedule is checked for gaps.
const GAPS_WITHIN_MS: i64 = 366 * quorate_series::DAY_MS;

/// An on-call schedule, from the `on_call` section of a receiver.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// The time zone of the hand-overs.
    pub location: TimeZone,
    /// The receiver that is notified while nobody is on call.
    pub fallback: String,
    /// The layers. A later one takes precedence.
    layers: Vec<Layer>,
    /// The line and column of the schedule in the file.
    position: (u64, u64),
}

/// The people and the schedules of a configuration.
#[derive(Clone, Debug, Default)]
pub struct OnCall {
    /// The receiver of each person.
    pub people: BTreeMap<String, String>,
    /// The schedules, keyed by the name of their receiver.
    pub schedules: BTreeMap<String, Schedule>,
    /// The integrations of all people and fallbacks. All schedules share this list. So a position always refers to the
    /// same person's integration, no matter who is on call, and the notification log stays valid across a hand-over.
    pub(super) integrations: Vec<Integration>,
    /// The positions of each receiver's integrations in `integrations`.
    pub(super) positions: BTreeMap<String, Range<u32>>,
    /// The largest number of integrations that a single person or fallback has.
    pub(super) most_integrations: usize,
}

impl OnCall {
    /// Reads `people`, and the `on_call` of each of the named receivers.
    pub(super) fn read(
        people: &[Node],
        schedules: &BTreeMap<String, &Node>,
        receivers: &BTreeMap<String, Vec<Integration>>,
        report: &Report,
    ) -> OnCall {
        let diagnostics = &report.diagnostics;
        let mut on_call = OnCall::default();
        let plain_receiver = |fields: &mut Fields<'_>, key: &str| {
            let Some((node, name)) = fields.scalar(key) else {
                fields.error(format!("`{key}` is missing; it names a receiver"));
                return String::new();
            };
            match receivers.get(name) {
                None => diagnostics.at(node, format!("undefined receiver {name:?} used in `{key}`")),
                Some(_) if schedules.contains_key(name) => diagnostics.at(
                    node,
                    format!("receiver {name:?} has a schedule itself; `{key}` needs one with integrations"),
                ),
                Some(integrations) if integrations.is_empty() => report.warnings.at(
                    node,
                    format!("receiver {name:?} has no integration, so nobody is notified through it"),
                ),
                Some(_) => {}
            }
            check_name(node, name, "the receiver of a person or a fallback", diagnostics);
            name.to_owned()
        };
        if let Some(node) = people.get(MAX_PEOPLE) {
            diagnostics.at(node, format!("there can be at most {MAX_PEOPLE} people"));
        }
        for node in people.iter().take(MAX_PEOPLE) {
            let mut fields = Fields::of(node, diagnostics);
            let name = fields.text("name");
            let receiver = plain_receiver(&mut fields, "receiver");
            fields.finish();
            check_name(node, &name, "a person", diagnostics);
            if on_call.people.insert(name.clone(), receiver).is_some() {
                diagnostics.at(node, format!("person {name:?} is not unique"));
            }
        }
        if let Some(node) = schedules.values().nth(MAX_SCHEDULES) {
            diagnostics.at(node, format!("there can be at most {MAX_SCHEDULES} schedules"));
        }
        for (name, node) in schedules.iter().take(MAX_SCHEDULES) {
            check_name(node, name, "a receiver with a schedule", diagnostics);
            let mut fields = Fields::of(node, diagnostics);
            let location = fields.read("location", TimeZone::get).unwrap_or(TimeZone::UTC);
            let layers = fields.list("layers");
            if let Some(node) = layers.get(MAX_LAYERS) {
                diagnostics.at(node, format!("a schedule has at most {MAX_LAYERS} layers"));
            }
            let layers = layers.iter().take(MAX_LAYERS).zip(1..);
            let layers = layers.filter_map(|(node, number)| {
                Layer::read(node, number, &location, &on_call.people, diagnostics)
            });
            let schedule = Schedule {
                layers: layers.collect(),
                fallback: plain_receiver(&mut fields, "fallback"),
                position: (node.line, node.column),
                location,
            };
            fields.finish();
            on_call.schedules.insert(name.clone(), schedule);
        }
        on_call.number_integrations(receivers);
        on_call
    }

    fn number_integrations(&mut self, receivers: &BTreeMap<String, Vec<Integration>>) {
        let fallbacks = self.schedules.values().map(|schedule| &schedule.fallback);
        for name in self.people.values().chain(fallbacks) {
            if let Some(own) = receivers.get(name).filter(|_| !self.positions.contains_key(name)) {
                let first = self.integrations.len() as u32;
                self.integrations.extend_from_slice(own);
                self.positions
                    .insert(name.clone(), first..self.integrations.len() as u32);
                self.most_integrations = self.most_integrations.max(own.len());
            }
        }
    }

    /// Returns the name of the receiver that owns the integration at this position of `integrations`.
    pub fn owner(&self, position: u32) -> Option<&str> {
        let mut all = self.positions.iter();
        Some(all.find(|(_, positions)| positions.contains(&position))?.0)
    }

    /// The timeline of a receiver, if it has a schedule.
    pub fn timeline<'a>(&'a self, receiver: &str, overrides: &'a Overrides) -> Option<Timeline<'a>> {
        let (name, schedule) = self.schedules.get_key_value(receiver)?;
        Some(Timeline::new(name, schedule, &self.people, overrides))
    }

    /// Returns the shifts of each schedule in a period. If a schedule has too many hand-overs to compute, its shifts
    /// end before the period does.
    pub fn shifts<'a>(
        &'a self,
        overrides: &'a Overrides,
        period_ms: Range<i64>,
    ) -> impl Iterator<Item = (&'a str, &'a Schedule, Vec<Shift<'a>>)> {
        let max_work = self.max_work();
        self.schedules.iter().map(move |(name, schedule)| {
            let timeline = Timeline::new(name, schedule, &self.people, overrides);
            (
                name.as_str(),
                schedule,
                timeline.shifts(period_ms.clone(), max_work),
            )
        })
    }

    /// Returns each schedule's share of `MAX_WORK`.
    fn max_work(&self) -> usize {
        MAX_WORK / self.schedules.len().max(1)
    }

    /// Returns a warning for each schedule in which nobody is on call at some time of the next year, or which changes
    /// too often to be checked for the whole year.
    pub(super) fn gaps(&self, now_ms: i64) -> Vec<Diagnostic> {
        let none = Overrides::default();
        let end_ms = now_ms.saturating_add(GAPS_WITHIN_MS);
        let warnings = self.shifts(&none, now_ms..end_ms).filter_map(|(name, schedule, shifts)| {
            let checked_until_ms = shifts.last()?.end_ms;
            let mut gaps = shifts.iter().filter(|shift| shift.person.is_none());
            let what = match gaps.next() {
                Some(gap) => {
                    let until = match gap.end_ms {
                        until_ms if until_ms < checked_until_ms => format!("to {}", schedule.show_time(until_ms)),
                        _ => "on".to_owned(),
                    };
                    let more = match gaps.count() {
                        0 => String::new(),
                        _ if checked_until_ms < end_ms => ", and too often to count".to_owned(),
                        1 => ", and once more within a year".to_owned(),
                        more => format!(", and {more} more times within a year"),
                    };
                    format!(
                        "nobody is on call for {name:?} from {} {until}{more}; its fallback {:?} is notified then",
                        schedule.show_time(gap.start_ms),
                        schedule.fallback
                    )
                }
                None if checked_until_ms < end_ms => format!(
                    "the schedule of {name:?} changes so often that it was checked for gaps only until {}",
                    schedule.show_time(checked_until_ms)
                ),
                None => return None,
            };
            let (line, column) = schedule.position;
            Some(Diagnostic { line, column, what })
        });
        warnings.collect()
    }

    /// Returns a warning for each schedule in which a member of a layer has no shift within the next year. A layer
    /// counts only if it is in force for a full rotation in that time.
    pub(super) fn people_without_shifts(&self, now_ms: i64) -> Vec<Diagnostic> {
        let none = Overrides::default();
        let end_ms = now_ms.saturating_add(GAPS_WITHIN_MS);
        let warnings = self.shifts(&none, now_ms..end_ms).filter_map(|(name, schedule, shifts)| {
            let checked_ms = now_ms..shifts.last()?.end_ms;
            let layers = schedule.layers.iter();
            let mut idle = BTreeSet::from_iter(layers.flat_map(|layer| layer.people_with_turns_in(&checked_ms)));
            for person in shifts.iter().filter_map(|shift| shift.person) {
                idle.remove(person);
            }
            if idle.is_empty() {
                return None;
            }
            let what = format!(
                "in the schedule of {name:?}, these people are never on call until {}: {}. Their turns fall outside of \
                 the layer's time_intervals, or a later layer covers them; change `shift` or the number of people",
                schedule.show_time(checked_ms.end),
                Vec::from_iter(idle).join(", ")
            );
            let (line, column) = schedule.position;
            Some(Diagnostic { line, column, what })
        });
        warnings.collect()
    }
}

impl Schedule {
    /// Returns the name of the schedule's time zone.
    pub fn location_name(&self) -> &str {
        self.location.iana_name().unwrap_or("UTC")
    }

    fn show_time(&self, time_ms: i64) -> String {
        match jiff::Timestamp::from_millisecond(time_ms) {
            Ok(time) => {
                let local = time.to_zoned_datetime(self.location.clone());
                local.strftime("%a %Y-%m-%d %H:%M %Z").to_string()
            }
            Err(_) => show_time(time_ms),
        }
    }
}

fn check_name(node: &Node, name: &str, of: &str, diagnostics: &Diagnostics) {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        diagnostics.at(
            node,
            format!("{of} needs a `name` of 1 to {MAX_NAME_BYTES} bytes on one line"),
        );
    }
}

#[cfg(test)]
mod tests;
