//! Measures what it costs to watch many series with `anomaly_score`.
//!
//! Hours are simulated faster than real time: a minute of samples is written, then the rule's expression is evaluated
//! at that minute. So the node's CPU time includes every fit that is recomputed in those hours, and the effect of new
//! samples on the node's caches.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::gauges::{Gauges, UNUSUAL_ONE_IN};
use super::queries::{self, DAY_S, HOUR_S, MINUTE_S};
use super::report::{self, mebibytes, row};
use crate::measure::{self, now_ms};
use crate::servers::{Product, Running, until};
use crate::tenant::Tenant;

/// The expression under test. Noise doesn't reach its threshold, so the number of results is predictable.
const WATCHING: &str = "anomaly_score(watched) > 5";
/// A plain query for comparison. It reads the same series as `WATCHING`, and has as few results.
const PLAIN: &str = "watched > 5000";
/// The number of series for which the targets are stated. With more series, the targets grow in proportion.
const BAR_SERIES: u32 = 10_000;
const MAX_CORES: f64 = 0.01;
const MAX_MIB: f64 = 96.0;
const UNUSUAL_FOR_S: i64 = 5 * MINUTE_S;
/// After this many failed evaluations in a row, the benchmark stops evaluating, and reports that the node refuses the
/// query.
const MAX_FAILURES_IN_A_ROW: usize = 5;
/// How long to wait for a rule's first evaluation, which may take five minutes to compute its fits.
const RULE_TIMEOUT: Duration = Duration::from_secs(330);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of watched series.
    #[arg(long, default_value_t = BAR_SERIES, value_parser = clap::value_parser!(u32).range(1..))]
    series: u32,
    /// The seconds between samples. Default: 15 for each 10,000 series, up to 240, which keeps a week at 400 million
    /// samples.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..300))]
    interval: Option<i64>,
    /// The number of days of history that are written first. The default retention keeps 15 days.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(i64).range(2..=15))]
    days: i64,
    /// The number of hours that are simulated with `anomaly_score`, and again without it. A fit is valid for two hours.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(i64).range(1..=24))]
    hours: i64,
    /// How long the node must have been idle after loading, in seconds.
    #[arg(long, default_value_t = 2)]
    quiet_seconds: u64,
}

/// What the node used while an expression was evaluated each minute.
#[derive(Debug, Default)]
struct Played {
    /// The time until the first result. A query that times out before then is retried at once, and the node keeps the
    /// fits that it has already computed.
    first_s: f64,
    first_attempts: usize,
    first_cpu_s: f64,
    /// The CPU usage after the first evaluation, in cores. It includes the writes.
    cores: f64,
    slowest_s: f64,
    /// Anonymous resident memory at the end.
    memory_mib: f64,
    peak_mib: f64,
    failures: Vec<String>,
    is_refused: bool,
    /// The number of series that the last evaluation returned.
    results: usize,
}

/// Evaluates a query at the start of `span`, and then at each minute of it. The samples up to the start must already be
/// written.
fn play(node: &Running, tenant: &Tenant, gauges: &Gauges, query: &str, span: Range<i64>) -> Result<Played> {
    eprintln!("playing {query} ...");
    measure::reset_peak_memory(node.pids[0])?;
    let mut played = Played::default();
    let mut failures_in_a_row = 0;
    let before_cpu_s = node.cpu_seconds()?;
    for time_s in (span.start..=span.end).step_by(MINUTE_S as usize) {
        if time_s > span.start {
            gauges.write(tenant, time_s - MINUTE_S, time_s)?;
        }
        let began = Instant::now();
        let mut result = queries::instant(tenant, query, time_s);
        played.first_attempts += usize::from(time_s == span.start);
        while time_s == span.start && result.is_err() && played.first_attempts < MAX_FAILURES_IN_A_ROW {
            played.first_attempts += 1;
            result = queries::instant(tenant, query, time_s);
        }
        match result {
            Ok(series) => (played.results, failures_in_a_row) = (series.len(), 0),
            Err(error) => {
                played.failures.push(format!("{error:#}"));
                failures_in_a_row += 1;
            }
        }
        if time_s == span.start {
            played.first_s = began.elapsed().as_secs_f64();
            played.first_cpu_s = node.cpu_seconds()? - before_cpu_s;
        } else {
            played.slowest_s = played.slowest_s.max(began.elapsed().as_secs_f64());
            played.cores =
                (node.cpu_seconds()? - before_cpu_s - played.first_cpu_s) / (time_s - span.start) as f64;
        }
        if failures_in_a_row == MAX_FAILURES_IN_A_ROW {
            played.is_refused = true;
            break;
        }
    }
    played.memory_mib = mebibytes(node.anonymous_memory_bytes()?);
    played.peak_mib = mebibytes(measure::peak_memory_bytes(node.pids[0])?);
    Ok(played)
}

/// Applies the expression as a real rule, and returns that rule's state after its first evaluation.
fn evaluate_as_rule(tenant: &Tenant) -> Result<Value> {
    // The interval is short so that the first evaluation comes soon.
    let group =
        json!({"name": "watch", "interval": "15s", "rules": [{"alert": "Unusual", "expr": WATCHING}]});
    tenant.put_rules("bench", &group)?;
    until(RULE_TIMEOUT, || {
        std::thread::sleep(Duration::from_millis(200));
        let rule = tenant.get::<Value>("rules", &[])?["groups"][0]["rules"][0].take();
        ensure!(
            rule["health"] == "ok" || rule["health"] == "err",
            "the rule has not been evaluated"
        );
        Ok(rule)
    })
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let interval_s = args
        .interval
        .unwrap_or((15 * i64::from(args.series.div_ceil(BAR_SERIES))).min(240));
    // Align the end with the two-hour periods of fits, so that the number of fits doesn't depend on the time of day.
    let end_s = now_ms() / 1_000 / (2 * HOUR_S) * (2 * HOUR_S);
    let plain_s = end_s - 2 * args.hours * HOUR_S;
    let watching_s = end_s - args.hours * HOUR_S;
    let gauges = Gauges::new(args.series, interval_s, end_s - UNUSUAL_FOR_S);

    eprintln!(
        "writing {} days of {} series, with a sample every {interval_s} s ...",
        args.days, args.series
    );
    let began = Instant::now();
    let start = || {
        Product::QuorateServer.start_with(directory, |command| {
            // Allow a long shutdown, because it flushes days of samples.
            command.env("QUORATE_SHUTDOWN_TIMEOUT", "5m");
        })
    };
    // The node compacts at full speed, so that it soon looks like a node that received those days in real time.
    let node = Product::QuorateServer.start_with(directory, |command| {
        command.env("QUORATE_FLUSH_COMPACTION_RATE", "1GiB");
        command.env("QUORATE_SHUTDOWN_TIMEOUT", "5m");
    })?;
    gauges.write(
        &Tenant::new("watch", node.targets.clone()),
        // Keep the first samples within the retention. It counts back from now, which is up to two hours after `end_s`.
        end_s + 2 * HOUR_S + 5 * MINUTE_S - args.days * DAY_S,
        plain_s,
    )?;
    node.await_quiet(Duration::from_secs(args.quiet_seconds))?;
    let loading_cpu_s = node.cpu_seconds()?;
    // Restart the node. Otherwise `anomaly_score` could reuse memory that the writes have freed, and its own memory use
    // wouldn't show in the measurement.
    node.stop()?;
    let mut node = start()?;
    node.await_quiet(Duration::from_secs(args.quiet_seconds))?;
    eprintln!(
        "written in {:.0?}, with {loading_cpu_s:.0} s of the node's CPU",
        began.elapsed()
    );

    let tenant = Tenant::new("watch", node.targets.clone());
    let plain = play(&node, &tenant, &gauges, PLAIN, plain_s..watching_s)?;
    ensure!(
        plain.failures.is_empty(),
        "{PLAIN} failed: {:?}",
        plain.failures.first()
    );
    let watching = play(&node, &tenant, &gauges, WATCHING, watching_s..end_s)?;
    report::print(&compare(
        &format!("{} series, a sample every {interval_s} s", args.series),
        &plain,
        &watching,
    ));
    if let Some(failure) = watching.failures.last() {
        let outcome = if watching.is_refused {
            "refused"
        } else {
            "last failure"
        };
        report::print(&[row![format!("{outcome}: {failure}")]]);
    }
    if !watching.is_refused {
        let scored = queries::instant(&tenant, "count(anomaly_score(watched))", end_s)?;
        let scored = scored.first().map_or(0.0, |(_, count)| *count);
        gauges.write(&tenant, end_s, now_ms() / 1_000 + MINUTE_S)?;
        // Restart the node, so that the rule begins without cached fits, as it does after a failover.
        node.stop()?;
        node = start()?;
        let rule = evaluate_as_rule(&Tenant::new("watch", node.targets.clone())).context("the real rule")?;
        let took_s = rule["evaluationTime"].as_f64().unwrap_or(f64::NAN);
        report::print(&[row![
            "first evaluation of a real rule after a restart, s",
            format!("{took_s:.1}")
        ]]);
        print_bars(args, &plain, &watching, scored, &rule);
    }
    node.stop()?;
    Ok(())
}

fn compare(title: &str, plain: &Played, watching: &Played) -> Vec<Vec<String>> {
    let figures = |name: &str, digits: usize, of: fn(&Played) -> f64| {
        let cells = [of(plain), of(watching), of(watching) - of(plain)];
        [
            row![name],
            cells.map(|figure| format!("{figure:.digits$}")).to_vec(),
        ]
        .concat()
    };
    vec![
        row![title, PLAIN, WATCHING, "extra"],
        figures("first evaluation, s", 2, |played| played.first_s),
        figures("first evaluation, attempts", 0, |played| {
            played.first_attempts as f64
        }),
        figures("first evaluation, s of CPU", 2, |played| played.first_cpu_s),
        figures("slowest later evaluation, s", 2, |played| played.slowest_s),
        figures("later CPU with writes, % of a core", 3, |played| {
            played.cores * 100.0
        }),
        figures("memory at the end, MiB", 0, |played| played.memory_mib),
        figures("peak memory, MiB", 0, |played| played.peak_mib),
        figures("failed later evaluations", 0, |played| {
            played.failures.len() as f64
        }),
    ]
}

fn print_bars(args: &Args, plain: &Played, watching: &Played, scored: f64, rule: &Value) {
    let size = (f64::from(args.series) / f64::from(BAR_SERIES)).max(1.0);
    let cores = watching.cores - plain.cores;
    let mib = watching.memory_mib - plain.memory_mib;
    let unusual = (args.series as usize).div_ceil(UNUSUAL_ONE_IN);
    let alerts = rule["alerts"].as_array().map_or(0, Vec::len);
    if let Some(error) = rule["lastError"].as_str().filter(|error| !error.is_empty()) {
        report::print(&[row![format!("the real rule failed: {error}")]]);
    }
    let exactly = |name, found: usize, expected: usize| {
        (name, found.to_string(), expected.to_string(), found == expected)
    };
    report::print_bars(&[
        (
            "extra CPU, % of a core",
            format!("{:.3}", cores * 100.0),
            format!("at most {:.1}", MAX_CORES * size * 100.0),
            cores <= MAX_CORES * size,
        ),
        (
            "extra memory, MiB",
            format!("{mib:.0}"),
            format!("at most {:.0}", MAX_MIB * size),
            mib <= MAX_MIB * size,
        ),
        exactly("failed later evaluations", watching.failures.len(), 0),
        exactly("series with a score", scored as usize, args.series as usize),
        exactly("unusual series", watching.results, unusual),
        exactly("alerts of a real rule", alerts, unusual),
    ]);
}
