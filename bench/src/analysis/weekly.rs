//! Compares alerts from `anomaly_score` with alerts from plain PromQL, on real seasonal series into which incidents are
//! injected.

use std::path::Path;

use anyhow::{Result, ensure};

use super::alerts::{Count, FOR_S, firing};
use super::labelled::{self, Folder, Labelled};
use super::queries::{self, DAY_S, HOUR_S, MINUTE_S, WEEK_S};
use super::report::{self, percent, row};
use crate::measure::median;
use crate::tenant::Tenant;

const STEP_S: i64 = 5 * MINUTE_S;
/// The history that every method has before it is evaluated. It equals the default retention.
const WARM_UP_S: i64 = 15 * DAY_S;
const INCIDENT_S: i64 = 2 * HOUR_S;

/// A kind of incident. It multiplies the series by `factor`. If `earlier_s` is set, the same incident also happened
/// that many seconds earlier.
struct Kind {
    name: &'static str,
    factor: f64,
    earlier_s: Option<i64>,
}

const KINDS: [Kind; 5] = [
    Kind {
        name: "zero",
        factor: 0.0,
        earlier_s: None,
    },
    Kind {
        name: "half",
        factor: 0.5,
        earlier_s: None,
    },
    Kind {
        name: "double",
        factor: 2.0,
        earlier_s: None,
    },
    Kind {
        name: "zero, also a day earlier",
        factor: 0.0,
        earlier_s: Some(DAY_S),
    },
    Kind {
        name: "zero, also a week earlier",
        factor: 0.0,
        earlier_s: Some(WEEK_S),
    },
];

/// A function that returns the expression of a series at an offset in seconds.
type AtOffset<'a> = &'a dyn Fn(i64) -> String;
/// A function that builds a rule's expression from the expression of a series.
type Rule = fn(AtOffset<'_>) -> String;

/// The alerting rules that are compared. The third is the best of 24 forms of plain PromQL on the series that
/// `anomaly_score` was tuned on. Its threshold is chosen so that it raises about as many false alerts on those series
/// as `anomaly_score` does.
const METHODS: [(&str, Rule); 3] = [
    ("anomaly_score", |x| format!("abs(anomaly_score({})) > 1", x(0))),
    ("three standard deviations", |x| {
        let x = x(0);
        format!("abs({x} - avg_over_time({x}[1w:5m])) > 3 * stddev_over_time({x}[1w:5m])")
    }),
    ("the last two weeks", |x| {
        let [now, one, two] = [0, 1, 2].map(|weeks| format!("sqrt({})", x(weeks * WEEK_S)));
        format!("abs({now} - ({one} + {two}) / 2) > 3.5 * stddev_over_time(({now} - {one})[1w:5m])")
    }),
];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    folder: Folder,
    /// The minimum number of hours between two incidents. With the default, the incidents cycle through all hours of
    /// the week.
    #[arg(long, default_value_t = 31, value_parser = clap::value_parser!(i64).range(1..=1_000))]
    every_hours: i64,
}

/// What a method achieved.
#[derive(Default)]
struct Results {
    incidents: usize,
    found: [usize; KINDS.len()],
    unchanged: Count,
    /// The alerts after the series' daily pattern has shifted by an hour, as when clocks change.
    shifted: Count,
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let mut all = args.folder.read()?;
    all.retain(|series| series.span.end() - series.span.start() > WARM_UP_S + DAY_S);
    ensure!(!all.is_empty(), "no series is longer than 16 days");
    let (node, tenant) = labelled::start(&all, directory)?;
    let heads = KINDS.iter().map(|kind| kind.name.to_owned());
    let mut rows = vec![
        [
            row![format!("{} series", all.len()), "incidents"],
            heads.collect(),
            row!["false alerts a week", "after a change of the clock"],
        ]
        .concat(),
    ];
    for (name, rule) in METHODS {
        eprintln!("{name} ...");
        let mut results = Results::default();
        for series in &all {
            measure(series, &tenant, rule, args.every_hours * HOUR_S, &mut results)?;
        }
        let found = results
            .found
            .map(|found| percent(found as f64 / results.incidents as f64));
        let rates = [results.unchanged, results.shifted].map(|count| format!("{:.2}", count.false_rate()));
        rows.push([row![name, results.incidents], found.to_vec(), rates.to_vec()].concat());
    }
    report::print(&rows);
    node.stop()?;
    Ok(())
}

fn measure(
    series: &Labelled,
    tenant: &Tenant,
    rule: Rule,
    every_s: i64,
    results: &mut Results,
) -> Result<()> {
    let fires = |x: AtOffset<'_>, start_s, end_s| -> Result<Vec<i64>> {
        let held = queries::range(tenant, &rule(x), start_s, end_s, STEP_S)?;
        Ok(firing(held.into_keys(), STEP_S, FOR_S))
    };
    let start_s = (series.span.start() + WARM_UP_S) / STEP_S * STEP_S;
    let end_s = *series.span.end();
    let firing = fires(&|offset_s| series.expression_at(offset_s), start_s, end_s)?;
    results.unchanged += Count::of(&firing, &series.windows, STEP_S, end_s - start_s);

    // Delay the series by an hour from the first evaluation on, and count the alerts of the following week.
    let shifted = |offset_s: i64| {
        let [on_time, late] = [0, HOUR_S].map(|late_s| series.expression_at(offset_s + late_s));
        format!(
            "({on_time} and on () vector(time()) < {} or {late})",
            start_s + offset_s
        )
    };
    let week_end_s = end_s.min(start_s + WEEK_S);
    let later = series
        .windows
        .iter()
        .map(|window| window.start() + HOUR_S..=window.end() + HOUR_S);
    let firing = fires(&shifted, start_s, week_end_s)?;
    results.shifted += Count::of(&firing, &Vec::from_iter(later), STEP_S, week_end_s - start_s);

    for time_s in incident_times(series, start_s, every_s) {
        results.incidents += 1;
        for (kind, found) in KINDS.iter().zip(&mut results.found) {
            let changed = |offset_s| with_incident(&series.expression_at(offset_s), kind, time_s + offset_s);
            *found += usize::from(!fires(&changed, time_s, time_s + INCIDENT_S - STEP_S)?.is_empty());
        }
    }
    Ok(())
}

/// Chooses times for incidents at which the series is on average above its median. Quiet times are avoided, because no
/// method can distinguish an outage from a night without load.
fn incident_times(series: &Labelled, start_s: i64, every_s: i64) -> Vec<i64> {
    let usual = median(series.samples.values().copied().collect());
    let mut times = Vec::new();
    let mut time_s = start_s;
    while time_s + INCIDENT_S <= *series.span.end() {
        let during = series.samples.range(time_s..time_s + INCIDENT_S);
        if during.map(|(_, value)| value - usual).sum::<f64>() > 0.0 {
            times.push(time_s);
            time_s += every_s;
        } else {
            time_s += 5 * HOUR_S;
        }
    }
    times
}

/// Returns the expression `x` with an incident that begins at `time_s`.
fn with_incident(x: &str, kind: &Kind, time_s: i64) -> String {
    let starts = [Some(time_s), kind.earlier_s.map(|earlier_s| time_s - earlier_s)];
    let during = |start_s: i64| {
        format!(
            "(time() >= bool {start_s}) * (time() < bool {})",
            start_s + INCIDENT_S
        )
    };
    let during = Vec::from_iter(starts.into_iter().flatten().map(during)).join(" + ");
    format!("({x} * (1 + {} * ({during})))", kind.factor - 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incident_multiplies_the_series_for_two_hours() {
        assert_eq!(
            with_incident("x", &KINDS[3], DAY_S),
            "(x * (1 + -1 * ((time() >= bool 86400) * (time() < bool 93600) + (time() >= bool 0) * (time() < bool 7200))))"
        );
    }
}
