//! Who is on call for one schedule, at any time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use quorate_sorting::Order as _;

use super::Schedule;
use super::layer::Layer;
use super::overrides::{Override, Overrides};

/// The reason why somebody is on call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShiftSource<'a> {
    /// The layer with this name.
    Layer(&'a str),
    /// The override with this id.
    Override(&'a str),
    /// Nobody is on call.
    Fallback,
}

/// A period in which one person is on call, or the fallback is notified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shift<'a> {
    /// When the shift begins, in Unix milliseconds.
    pub start_ms: i64,
    /// When the shift ends, in Unix milliseconds, exclusive.
    pub end_ms: i64,
    /// The person on call, or `None` if nobody is.
    pub person: Option<&'a str>,
    /// The person's receiver, or the fallback.
    pub receiver: &'a str,
    /// The layer or override that the shift comes from.
    pub source: ShiftSource<'a>,
}

/// A schedule with its overrides.
#[derive(Clone, Debug)]
pub struct Timeline<'a> {
    schedule: &'a Schedule,
    people: &'a BTreeMap<String, String>,
    /// The overrides with their ids, the newest first.
    overrides: Vec<(&'a String, &'a Override)>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(
        name: &str,
        schedule: &'a Schedule,
        people: &'a BTreeMap<String, String>,
        overrides: &'a Overrides,
    ) -> Timeline<'a> {
        let own = overrides
            .iter()
            .filter(|(_, one)| one.schedule == name && people.contains_key(&one.person));
        let mut overrides: Vec<_> = own.collect();
        overrides.order_by_key(|(_, one)| Reverse(one.number));
        Timeline {
            schedule,
            people,
            overrides,
        }
    }

    /// Returns the shift that lasts from `time_ms` until the next moment at which the person on call may change.
    pub fn at(&self, time_ms: i64) -> Shift<'a> {
        let overrides = self.overrides.iter().map(|&(id, one)| {
            let (person, until_ms) = match time_ms {
                _ if time_ms < one.starts_at_ms => (None, one.starts_at_ms),
                _ if time_ms < one.ends_at_ms => (Some(one.person.as_str()), one.ends_at_ms),
                _ => (None, i64::MAX),
            };
            (person, until_ms, ShiftSource::Override(id))
        });
        let layers = self.schedule.layers.iter().rev().map(|layer| {
            let (person, until_ms) = layer.at(time_ms, &self.schedule.location);
            (person, until_ms, ShiftSource::Layer(&layer.name))
        });
        let mut shift = Shift {
            start_ms: time_ms,
            end_ms: i64::MAX,
            person: None,
            receiver: &self.schedule.fallback,
            source: ShiftSource::Fallback,
        };
        for (person, until_ms, source) in overrides.chain(layers) {
            shift.end_ms = shift.end_ms.min(until_ms);
            if let Some(receiver) = person.and_then(|person| self.people.get(person)) {
                shift.person = person;
                shift.receiver = receiver;
                shift.source = source;
                break;
            }
        }
        shift
    }

    /// Returns the consecutive shifts of a period. The list ends before the period does if computing it takes more than
    /// `max_work` evaluations of layers and time intervals.
    pub(super) fn shifts(&self, period_ms: Range<i64>, max_work: usize) -> Vec<Shift<'a>> {
        // Each step costs the work of all layers, one unit for every 100 overrides, and 4 units for the caller's work
        // of writing out the resulting shift.
        let layers: usize = self.schedule.layers.iter().map(Layer::work).sum();
        let max_steps = max_work / (4 + layers + self.overrides.len() / 100);
        let mut shifts = Vec::<Shift<'a>>::new();
        let mut time_ms = period_ms.start;
        for _ in 0..max_steps {
            if time_ms >= period_ms.end {
                break;
            }
            let shift = self.at(time_ms);
            time_ms = shift.end_ms.min(period_ms.end);
            match shifts.last_mut() {
                Some(last) if (last.person, last.source) == (shift.person, shift.source) => {
                    last.end_ms = time_ms
                }
                _ => shifts.push(Shift {
                    end_ms: time_ms,
                    ..shift
                }),
            }
        }
        shifts
    }
}
