//! A layer of a schedule: people who take turns.
//!
//! Hand-overs follow the wall clock. If a clock change repeats the time of a hand-over, the first occurrence counts. If
//! it skips that time, the hand-over happens at the moment of the change.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use quorate_promql::parse::parse_duration;
use quorate_yaml::{Diagnostics, Fields, Node};

use crate::notify::intervals::Interval;

const MIN_SHIFT_MS: i64 = quorate_series::HOUR_MS;
const MAX_INTERVALS: usize = 10;
/// The maximum total number of ranges (of times, days, months and years) in the time intervals of a layer.
const MAX_RANGES: usize = 100;

/// A local wall-clock time, in milliseconds since the local start of 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WallMs(i64);

impl WallMs {
    fn parse(text: &str) -> Result<WallMs, String> {
        let spaced = text.replacen('T', " ", 1);
        let formats = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S"].into_iter();
        let mut times = formats.filter_map(|format| DateTime::strptime(format, &spaced).ok());
        let time = times.find_map(|time| Offset::UTC.to_timestamp(time).ok());
        time.map(|time| WallMs(time.as_millisecond()))
            .filter(|time| time.0 >= 0)
            .ok_or_else(|| {
                format!(
                    "expected a time in the schedule's `location`, such as 2027-01-04 09:00, found {text:?}"
                )
            })
    }

    fn at(time_ms: i64, zone: &TimeZone) -> Option<WallMs> {
        let offset = zone.to_offset(Timestamp::from_millisecond(time_ms).ok()?);
        Some(WallMs(time_ms + i64::from(offset.seconds()) * 1_000))
    }

    /// Returns the first moment at which the clock shows this time or a later one.
    fn first_ms(self, zone: &TimeZone) -> i64 {
        let Ok(time) = Timestamp::from_millisecond(self.0) else {
            return i64::MAX;
        };
        let at = |offset: Offset| self.0 - i64::from(offset.seconds()) * 1_000;
        match zone
            .to_ambiguous_timestamp(Offset::UTC.to_datetime(time))
            .offset()
        {
            AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
                at(offset)
            }
            AmbiguousOffset::Gap { before, after } => {
                let earlier = Timestamp::from_millisecond(at(after)).ok();
                let change = earlier.and_then(|earlier| zone.following(earlier).next());
                change.map_or(at(before), |change| change.timestamp().as_millisecond())
            }
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Layer {
    pub(super) name: String,
    /// The people in the order of their turns. There is at least one.
    people: Vec<String>,
    start: WallMs,
    shift_ms: i64,
    /// When the layer is in force, in Unix milliseconds.
    period_ms: std::ops::Range<i64>,
    /// If there are any intervals, the layer applies only within them. The rotation continues outside of them.
    intervals: Vec<Interval>,
}

impl Layer {
    /// Reads a layer. Returns `None` if an error makes the layer unusable.
    pub(super) fn read(
        node: &Node,
        number: usize,
        zone: &TimeZone,
        known: &BTreeMap<String, String>,
        diagnostics: &Diagnostics,
    ) -> Option<Layer> {
        let mut fields = Fields::of(node, diagnostics);
        let name = fields.text_or("name", &format!("layer {number}"));
        super::check_name(node, &name, "a layer", diagnostics);
        let people = fields.texts("people");
        let unknown = people.iter().filter(|(_, person)| !known.contains_key(*person));
        let unknown = unknown.inspect(|(at, person)| {
            diagnostics.at(at, format!("undefined person {person:?}; add them to `people`"));
        });
        let are_known = unknown.count() == 0;
        let [start, end] = ["start", "end"].map(|key| fields.read(key, WallMs::parse));
        let shift_ms = fields.read("shift", parse_duration);
        let intervals = fields.list("time_intervals").iter();
        let intervals: Vec<Interval> = intervals
            .filter_map(|node| {
                if node.text().is_some() {
                    diagnostics.at(node, "a layer takes the interval itself and not its name, such as {weekdays: ['monday:friday']}");
                    return None;
                }
                Some(Interval::read(node, diagnostics).or_in(zone))
            })
            .collect();
        fields.finish();
        let is_missing = |key| node.get(key).and_then(Node::text).is_none();
        let wrong = if people.is_empty() || is_missing("start") || is_missing("shift") {
            "a layer needs `people`, `start` and `shift`, such as {people: [ann, bob], start: 2027-01-04 09:00, shift: 1w}"
                .to_owned()
        } else if shift_ms? < MIN_SHIFT_MS {
            "a `shift` lasts at least 1h".to_owned()
        } else if end.is_some() && end <= start {
            "the `end` of a layer must be after its `start`".to_owned()
        } else if intervals.len() > MAX_INTERVALS
            || intervals.iter().map(Interval::ranges).sum::<usize>() > MAX_RANGES
        {
            format!("a layer has at most {MAX_INTERVALS} time intervals, with {MAX_RANGES} ranges in all")
        } else {
            let layer = Layer {
                name,
                people: people.into_iter().map(|(_, person)| person.to_owned()).collect(),
                start: start?,
                shift_ms: shift_ms?,
                period_ms: start?.first_ms(zone)..end.map_or(i64::MAX, |end| end.first_ms(zone)),
                intervals,
            };
            return are_known.then_some(layer);
        };
        diagnostics.at(node, wrong);
        None
    }

    /// Returns the layer's people if the layer is in force for at least one full rotation within the period. Otherwise
    /// the iterator is empty.
    pub(super) fn people_with_turns_in(
        &self,
        period_ms: &std::ops::Range<i64>,
    ) -> impl Iterator<Item = &str> + use<'_> {
        let start_ms = self.period_ms.start.max(period_ms.start);
        let end_ms = self.period_ms.end.min(period_ms.end);
        let round_ms = self.shift_ms.saturating_mul(self.people.len() as i64);
        let has_round = end_ms.saturating_sub(start_ms) >= round_ms;
        self.people.iter().filter(move |_| has_round).map(String::as_str)
    }

    /// Returns the cost of one call of [`Layer::at`]: one for the layer, and one for each of its intervals.
    pub(super) fn work(&self) -> usize {
        1 + self.intervals.len()
    }

    /// Returns who is on call in this layer, and the next time at which that may change.
    pub(super) fn at(&self, time_ms: i64, zone: &TimeZone) -> (Option<&str>, i64) {
        if time_ms < self.period_ms.start {
            return (None, self.period_ms.start);
        }
        let Some(wall) = WallMs::at(time_ms, zone).filter(|_| time_ms < self.period_ms.end) else {
            return (None, i64::MAX);
        };
        let begins_ms = |turn: i64| {
            WallMs(self.start.0.saturating_add(turn.saturating_mul(self.shift_ms))).first_ms(zone)
        };
        let mut turn = (wall.0 - self.start.0).max(0) / self.shift_ms;
        // Advance to the turn that has really begun. After the clocks were set back, the wall clock may show a time
        // before the last hand-over.
        while begins_ms(turn + 1) <= time_ms {
            turn += 1;
        }
        let changes = self
            .intervals
            .iter()
            .map(|interval| interval.next_change_ms(time_ms));
        let until_ms = changes.fold(begins_ms(turn + 1).min(self.period_ms.end), i64::min);
        let applies =
            self.intervals.is_empty() || self.intervals.iter().any(|interval| interval.contains(time_ms));
        let person = &self.people[turn as usize % self.people.len()];
        (applies.then_some(person.as_str()), until_ms)
    }
}
