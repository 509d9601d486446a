//! Checks that every cycle of every scraped target is stored once (SCR-1), and that a series ends only if the target no
//! longer exposes it (SCR-2).
//!
//! A page is one response of a target. It has two series: `page`, and one of several `turn` series. The value of both
//! is the page's number.
//!
//! For half of the targets, consecutive pages have different `turn` series. If such a target is scraped twice in one
//! cycle, two `turn` series get a sample, although `page` keeps only its first value.
//!
//! The other targets are steady: they keep their `turn` series for many pages, so that each cycle is stored in one
//! write. If a cycle of such a target mixes two pages, its two series have different values.

use std::collections::BTreeMap;

/// The time between two cycles.
pub const INTERVAL_MS: i64 = 5_000;
/// How many different `turn` series a target has.
const TURNS: u64 = 16;
/// For how many pages a steady target keeps its series.
const STEADY_PAGES: u64 = 8;

/// What is stored of a target, by time and series. `None` is a stale marker.
pub type History = BTreeMap<i64, BTreeMap<String, Option<u64>>>;
/// A time range, given by its first and last millisecond.
pub type Span = (i64, i64);

/// Whether a target keeps its series for many pages.
pub fn is_steady(target: u64) -> bool {
    target % 2 == 1
}

/// Returns the name of the `turn` series on a page of a target.
pub fn turn_of(target: u64, page: u64) -> String {
    let pages = if is_steady(target) { STEADY_PAGES } else { 1 };
    // The offset by the target's number keeps the steady targets from all changing their series at once.
    format!("turn{}", (page + target / 2) / pages % TURNS)
}

/// Returns the rules that a target's history breaks, each with the timestamp at which it is broken.
pub fn check(target: u64, history: &History, (from_ms, to_ms): Span) -> Vec<(&'static str, i64)> {
    let first_ms = history.keys().next().copied().unwrap_or(from_ms);
    let off_cycles = history
        .keys()
        .filter(|time_ms| (*time_ms - first_ms) % INTERVAL_MS != 0);
    let mut broken: Vec<_> = off_cycles.map(|time_ms| ("between_slots", *time_ms)).collect();
    let value = |time_ms, series: &str| history.get(&time_ms)?.get(series).copied();
    let turn = |page: u64| turn_of(target, page);
    for cycle_ms in (first_ms..=to_ms)
        .step_by(INTERVAL_MS as usize)
        .filter(|ms| *ms >= from_ms)
    {
        let before = value(cycle_ms - INTERVAL_MS, "page").flatten();
        let all = history.get(&cycle_ms).into_iter().flatten();
        let turns = all
            .filter(|(series, value)| series.starts_with("turn") && value.is_some())
            .count();
        let rule = match (value(cycle_ms, "up"), value(cycle_ms, "page")) {
            (Some(None), _) | (Some(Some(1)), Some(None)) => "stale",
            (None | Some(Some(0)), _) => "gap",
            (_, Some(Some(page))) if turns > 1 || before >= Some(page) => "double",
            (_, Some(Some(page))) if value(cycle_ms, &turn(page)) == Some(Some(page)) => match before {
                Some(before) if value(cycle_ms, &turn(before)).is_none() => "unmarked",
                _ => continue,
            },
            _ => "torn",
        };
        broken.push((rule, cycle_ms));
    }
    broken
}

/// Whether two nodes were killed during a cycle. Such a cycle may stay empty, because the nodes may have been the
/// target's owner and the owner's successor.
pub fn has_two_kills(cycle_ms: i64, kills_ms: &[i64]) -> bool {
    let cycle = cycle_ms..cycle_ms + INTERVAL_MS;
    kills_ms.iter().filter(|kill_ms| cycle.contains(kill_ms)).count() >= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kills_within_the_cycle_count() {
        assert!(has_two_kills(0, &[0, INTERVAL_MS - 1]));
        assert!(!has_two_kills(0, &[-1, 1, INTERVAL_MS]));
    }

    #[test]
    fn the_checker_distinguishes_right_from_wrong() {
        for (target, second, rules) in [
            (0, "up=1 page=2 turn2=2 turn1=", &[][..]),
            (0, "", &["gap"]),
            (0, "up=0 page= turn1=", &["gap"]),
            (0, "up= page= turn1=", &["stale"]),
            (0, "up=1 page=2 turn2=2 turn3=3 turn1=", &["double"]),
            (0, "up=1 page=2 turn1=", &["torn"]),
            (0, "up=1 page=2 turn2=2", &["unmarked"]),
            (1, "up=1 page=2 turn0=2", &[]),
            (1, "up=1 page=2 turn0=3", &["torn"]),
            (1, "up=1 page=2 turn0=", &["torn"]),
            (1, "up=1 page=8 turn1=8 turn0=", &[]),
            (1, "up=1 page=8 turn1=8", &["unmarked"]),
        ] {
            let cycle = |text: &str| {
                text.split(' ')
                    .filter_map(|word| word.split_once('='))
                    .map(|(series, value)| (series.into(), value.parse().ok()))
                    .collect()
            };
            let first = format!("up=1 page=1 {}=1", turn_of(target, 1));
            let history = [(0, cycle(&first)), (INTERVAL_MS, cycle(second))].into();
            let found: Vec<_> = check(target, &history, (0, INTERVAL_MS))
                .into_iter()
                .map(|(rule, _)| rule)
                .collect();
            assert_eq!(found, rules, "{second}");
        }
    }
}
