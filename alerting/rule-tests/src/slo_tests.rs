//! Tests the rules that are generated from SLOs, by comparing the rule engine's results with values that are computed
//! directly from the events.

use std::ops::Range;

use quorate_alerting::rules::{Reading, read_rule_file};
use quorate_query::Features;

use crate::TestFile;

/// An hour. All times in this file are in minutes.
const HOUR: usize = 60;
const DAY: usize = 24 * HOUR;
const BUDGET: f64 = 0.001;

const OWN: &str = "slos: [{name: shop, errors: failed_total, total: all_total, target: 99.9}]";
const SLOTH: &str = "
version: prometheus/v1
service: web
slos:
  - name: shop
    objective: 99.9
    sli: {events: {error_query: 'sum(rate(failed_total[{{.window}}]))', total_query: 'sum(rate(all_total[{{.window}}]))'}}
    alerting: {name: ErrorBudgetBurn}
";

/// An alert from the table in the SRE workbook: its severity, and the long range, the short range and the burn rate of
/// each of its two conditions.
type Alert = (&'static str, [(usize, usize, f64); 2]);
const PAGE: Alert = ("page", [(HOUR, 5, 14.4), (6 * HOUR, 30, 6.0)]);
const TICKET: Alert = ("ticket", [(DAY, 2 * HOUR, 3.0), (3 * DAY, 6 * HOUR, 1.0)]);

/// Runs a test with a sample for each minute, and rules that are evaluated every `tick` minutes.
fn run(slos: &str, tick: usize, series: &[(&str, &str)], cases: &str) {
    let reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    let documents = read_rule_file(slos, reading).unwrap().documents.into_iter();
    let groups: Vec<_> = documents.flat_map(|document| document.groups).collect();
    let mut text = format!("evaluation_interval: {tick}m\ntests:\n- interval: 1m\n  input_series:\n");
    for (series, values) in series {
        text.push_str(&format!("  - {{series: '{series}', values: '{values}'}}\n"));
    }
    text.push_str(cases);
    let failures = TestFile::read(&text).unwrap().run(&groups, reading.features);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the YAML of test cases. Each case is an expression, a minute, a value and a tolerance. At that minute, the
/// expression must return exactly one sample, within the tolerance of the value.
fn near(cases: &[(String, usize, f64, f64)]) -> String {
    let mut text = "  promql_expr_test:\n".to_owned();
    for (expr, minute, value, tolerance) in cases {
        // The expression is built so that a failing test shows the actual value. If there isn't exactly one sample, it
        // shows no result.
        let single = format!("(sum({expr}) and count({expr}) == 1)");
        let checked =
            format!("({single} unless abs({single} - {value}) <= {tolerance}) or 0 * {single} + {value}");
        text.push_str(&format!(
            "  - {{expr: '{checked}', eval_time: {minute}m, exp_samples: [{{value: {value}}}]}}\n"
        ));
    }
    text
}

/// The counters of a service at each minute.
struct Traffic {
    failed: Vec<u64>,
    all: Vec<u64>,
}

impl Traffic {
    /// Builds traffic of 10,000 events a minute, of which 2 fail. Each of `phases` overrides these rates for some time.
    /// A phase is (start, length, events per minute, failures per minute).
    fn of(minutes: usize, phases: &[(usize, usize, u64, u64)]) -> Traffic {
        // Both counters start far above zero, so that `rate` extrapolates them in the same way.
        let mut failed = vec![100_000];
        let mut all = vec![100_000];
        for minute in 0..minutes {
            let phase = phases
                .iter()
                .find(|(start, length, ..)| (*start..start + length).contains(&minute));
            let (_, _, events, failures) = phase.copied().unwrap_or((0, 0, 10_000, 2));
            failed.push(failed[minute] + failures);
            all.push(all[minute] + events);
        }
        Traffic { failed, all }
    }

    fn end(&self) -> usize {
        self.all.len() - 1
    }

    /// The burn rate in the `range` minutes before `minute`.
    fn burn_rate(&self, minute: usize, range: usize) -> f64 {
        let increase = |counter: &[u64]| (counter[minute] - counter[minute.saturating_sub(range)]) as f64;
        increase(&self.failed) / increase(&self.all).max(1.0) / BUDGET
    }

    /// Returns the periods, in minutes, in which an alert must fire if each of its ranges is shortened by `lost`
    /// minutes.
    fn episodes(&self, (_, conditions): Alert, lost: usize) -> Vec<Range<usize>> {
        let mut episodes: Vec<Range<usize>> = Vec::new();
        for minute in 0..=self.end() {
            let exceeds = |range: usize, rate| self.burn_rate(minute, range - lost) > rate;
            if conditions
                .iter()
                .any(|(long, short, rate)| exceeds(*long, *rate) && exceeds(*short, *rate))
            {
                match episodes.last_mut() {
                    Some(last) if last.end == minute => last.end += 1,
                    _ => episodes.push(minute..minute + 1),
                }
            }
        }
        episodes
    }

    /// Checks both alerts at every evaluation, which happens every `tick` minutes. If `budget_tolerance` is given, also
    /// checks the remaining budget at the end of each day.
    fn check(&self, slos: &str, tick: usize, budget_tolerance: Option<f64>) {
        let mut cases = Vec::new();
        for alert in [PAGE, TICKET] {
            let firing = format!("ALERTS{{alertstate=\"firing\", sloth_severity=\"{}\"}}", alert.0);
            let mut expect = |minutes: Range<usize>, ticks: usize| {
                let count = format!("sum(count_over_time({firing}[{}m])) or vector(0)", minutes.len());
                cases.push((count, minutes.end - 1, ticks as f64, 0.0));
            };
            let mut all_ticks = 0;
            // A range excludes the sample at its start, so it covers one minute of events less than its length.
            for episode in self.episodes(alert, 1) {
                let ticks = episode
                    .clone()
                    .filter(|minute| minute.is_multiple_of(tick))
                    .count();
                all_ticks += ticks;
                expect(episode, ticks);
            }
            expect(0..self.end() + 1, all_ticks);
        }
        if let Some(tolerance) = budget_tolerance {
            for minute in (1..=self.end() / DAY).map(|day| day * DAY) {
                let left = 1.0 - self.burn_rate(minute, 30 * DAY);
                cases.push((
                    "slo:period_error_budget_remaining:ratio".to_owned(),
                    minute,
                    left,
                    tolerance,
                ));
            }
        }
        let values = |counter: &[u64]| Vec::from_iter(counter.iter().map(u64::to_string)).join(" ");
        let failed = values(&self.failed);
        let all = values(&self.all);
        run(
            slos,
            tick,
            &[("failed_total", &failed), ("all_total", &all)],
            &near(&cases),
        );
    }
}

const SPIKE: usize = 3 * DAY + 30;
const FAST: usize = 7 * DAY + HOUR;
const MEDIUM: usize = 12 * DAY + HOUR;
const SLOW: usize = 17 * DAY + HOUR;

fn month() -> Traffic {
    let phases = [
        (SPIKE, 3, 10_000, 1_000),
        (FAST, 40, 10_000, 2_000),
        (MEDIUM, 8 * HOUR, 10_000, 100),
        (SLOW, 3 * DAY, 10_000, 25),
        (24 * DAY + HOUR, 6 * HOUR, 0, 0),
        // A phase with little traffic. Its 180 errors are 0.04 % of the budget, but averaging the error ratios would
        // count them as 4 %.
        (26 * DAY + HOUR, 3 * HOUR, 100, 1),
    ];
    Traffic::of(30 * DAY, &phases)
}

/// Checks the expected alerts, which `Traffic::episodes` computes, against figures computed by hand.
///
/// Take an incident with a burn rate `b` above the usual 0.2. The burn rate over a range `r` exceeds the threshold `t`
/// after `r × (t − 0.2) / (b − 0.2)`. It falls below `t` again `r × (b − t) / (b − 0.2)` after the incident ends.
#[test]
fn the_arithmetic_of_the_month() {
    let pages = [
        // 60 × 14.2 / 199.8 = 4.3, and 30 × 194 / 199.8 = 29.1
        FAST + 5..FAST + 40 + 30,
        // 360 × 5.8 / 9.8 = 213.1, and 30 × 4 / 9.8 = 12.2
        MEDIUM + 214..MEDIUM + 8 * HOUR + 13,
    ];
    let tickets = [
        // 4320 × 0.8 / 199.8 = 17.3, and 360 × 199 / 199.8 = 358.6
        FAST + 18..FAST + 40 + 359,
        // 4320 × 0.8 / 9.8 = 352.7, and 360 × 9 / 9.8 = 330.6
        MEDIUM + 353..MEDIUM + 8 * HOUR + 331,
        // 4320 × 0.8 / 2.3 = 1502.6, and 360 × 1.5 / 2.3 = 234.8
        SLOW + 1_503..SLOW + 3 * DAY + 235,
    ];
    assert_eq!(month().episodes(PAGE, 0), pages);
    assert_eq!(month().episodes(TICKET, 0), tickets);
}

/// Each evaluation records a rate over five minutes, which covers four minutes of events. So with an evaluation every
/// 40 minutes, the budget is computed from only 4 of every 40 minutes, and misses the spike.
#[test]
fn a_month_in_ticks_of_forty_minutes() {
    month().check(OWN, 40, Some(0.06));
}

#[test]
#[ignore = "long: make test-long"]
fn a_month_minute_by_minute() {
    month().check(OWN, 1, Some(0.001));
}

#[test]
fn a_spike_and_a_fast_burn_minute_by_minute() {
    let traffic = Traffic::of(
        5 * HOUR,
        &[(2 * HOUR, 3, 10_000, 1_000), (4 * HOUR, 20, 10_000, 2_000)],
    );
    assert_eq!(
        traffic.episodes(PAGE, 0).first().map(|page| page.start),
        Some(4 * HOUR + 5)
    );
    for slos in [OWN, SLOTH] {
        traffic.check(slos, 1, None);
    }
}

/// Checks each region's error ratio over five minutes and its remaining budget, at minute 20.
fn check_regions(events: &str, series: &[(&str, &str)], expected: &[(&str, f64, f64)]) {
    let slos = format!("slos: [{{name: shop, {events}, target: 99}}]");
    let mut cases = vec![(
        "count(slo:current_burn_rate:ratio)".to_owned(),
        20,
        expected.len() as f64,
        0.0,
    )];
    for (region, ratio, left) in expected {
        let of = |metric| format!("{metric}{{region=\"{region}\"}}");
        cases.push((of("slo:sli_error:ratio_rate5m"), 20, *ratio, 1e-9));
        cases.push((of("slo:period_error_budget_remaining:ratio"), 20, *left, 0.01));
    }
    run(&slos, 1, series, &near(&cases));
}

#[test]
fn missing_errors_and_missing_traffic_spend_no_budget() {
    let series = [
        (r#"all{region="flawless"}"#, "900+100x20"),
        (r#"all{region="idle"}"#, "900x20"),
        (r#"failed{region="idle"}"#, "900x20"),
        (r#"all{region="paused", pod="a"}"#, "900+100x9 1800x10"),
        (r#"all{region="paused", pod="b"}"#, "900+100x9 1800x10"),
        (r#"failed{region="paused"}"#, "900+1x9 909x10"),
        (r#"all{region="excess"}"#, "900+100x20"),
        (r#"failed{region="excess"}"#, "900+200x20"),
    ];
    let expected = [
        ("flawless", 0.0, 1.0),
        ("idle", 0.0, 1.0),
        ("paused", 0.0, 0.5),
        ("excess", 1.0, -99.0),
    ];
    check_regions("errors: failed, total: all, by: region", &series, &expected);
    let rates = "errors: 'sum(rate(failed[{{.window}}]))', total: 'sum by (region) (rate(all[{{.window}}]))'";
    check_regions(rates, &series, &expected);
}

#[test]
fn good_events_count_up_to_the_total() {
    let series = [
        (r#"all{region="excess"}"#, "900+100x20"),
        (r#"good{region="excess"}"#, "900+101x20"),
        (r#"all{region="none"}"#, "900+100x20"),
        (r#"all{region="idle"}"#, "900x20"),
        (r#"all{region="most"}"#, "900+100x20"),
        (r#"good{region="most"}"#, "900+98x20"),
    ];
    let expected = [
        ("excess", 0.0, 1.0),
        ("none", 1.0, -99.0),
        ("idle", 0.0, 1.0),
        ("most", 0.02, -1.0),
    ];
    check_regions("good: good, total: all, by: [region]", &series, &expected);
}

#[test]
fn an_idle_instance_of_a_native_histogram_is_no_outage() {
    let busy = "{{schema:0 count:900 sum:1 buckets:[900]}}+{{schema:0 count:10 sum:1 buckets:[10]}}x20";
    let series = [
        (r#"seconds{pod="a"}"#, busy),
        (r#"seconds{pod="b"}"#, "{{schema:0 count:1 sum:1 buckets:[1]}}x20"),
    ];
    let rate = "rate(seconds[{{.window}}])";
    let events = format!(
        "good: 'sum(histogram_fraction(0, 2, {rate}) * histogram_count({rate}))', total: 'histogram_count({rate})'"
    );
    check_regions(&events, &series, &[("", 0.0, 1.0)]);
}

#[test]
fn the_budget_is_weighted_by_events() {
    // At the start, 10 of 20 events fail. Later, none of 10,000 events fails. Averaging the error ratios would wrongly
    // give 20 times the budget.
    let series = [
        ("all", "900x4 900+4x5 920+2000x5 10920x3"),
        ("failed", "900x4 900+2x5 910x9"),
    ];
    check_regions("errors: failed, total: all", &series, &[("", 0.0, 0.9)]);
}

#[test]
fn an_alert_names_its_slo_and_its_part() {
    let slos = "slos: [{name: shop, errors: failed, total: all, target: 99.9, by: region, labels: {team: web}, \
                annotations: {runbook_url: here}, ticket: false}]";
    let series = [
        (r#"all{region="eu"}"#, "900+100x9"),
        (r#"failed{region="eu"}"#, "900+5x9"),
    ];
    let cases = "  alert_rule_test:
  - eval_time: 9m
    alertname: ErrorBudgetBurn
    exp_alerts:
    - exp_labels: {sloth_id: shop, sloth_service: shop, sloth_slo: shop, sloth_severity: page, severity: critical, team: web, region: eu}
      exp_annotations:
        summary: shop eu is burning its error budget fast
        description: 5% of the recent events have failed. The target is 99.9% in 30d.
        runbook_url: here
";
    run(slos, 1, &series, cases);
}
