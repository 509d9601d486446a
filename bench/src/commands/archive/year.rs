//! The samples of `bench year` in one shard, of which one day stays local.

use anyhow::{Result, bail};

use super::Setup;
use super::node::{self, ARCHIVED_BYTES, Member};
use super::proxy::Traffic;
use super::report::Report;
use super::store::Store;
use crate::churn::{Churn, Player, SERIES_PER_POD};
use crate::commands::months::mebibytes;
use crate::commands::months::year::{RETENTION_DAYS, up_to_now};
use crate::differential::compare::Answer;
use crate::large_node::DAY_MS;
use crate::measure::{median, now_ms};
use crate::servers::{Running, ask};

const LOCAL_DAYS: u32 = 1;
const QUERY: &str = "sum by (namespace) (container_memory_working_set_bytes)";
const MAX_COLD_S: f64 = 5.0;
const MAX_REQUESTS_PER_DAY: f64 = 3.0;
/// The factor by which memory and startup time may grow when there are ten times as many archived days.
const MAX_GROWTH: f64 = 1.2;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "The part year")]
pub(super) struct YearArgs {
    /// The number of series that are active at a time, rounded up to pods of 30 series. They are replaced daily. With
    /// --quick: 3000.
    #[arg(long, default_value_t = 24_000, default_value_if("quick", "true", "3000"), value_parser = clap::value_parser!(u32).range(1..))]
    series: u32,
    /// The number of days that make up the year. For comparison, a second node has a tenth as many archived days.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(20..i64::from(RETENTION_DAYS)))]
    year_days: u32,
    /// Samples of each series.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=24))]
    samples_per_day: u32,
    /// The number of graceful restarts. The median is reported, because a node's memory varies by a quarter between
    /// restarts.
    #[arg(long, default_value_t = 21, value_parser = clap::value_parser!(u32).range(1..))]
    restarts: u32,
}

/// A node with some days of samples.
struct History<'a> {
    member: Member<'a>,
    store: Store,
    churn: Churn,
}

pub(super) fn measure(args: &YearArgs, setup: &Setup<'_>, report: &mut Report) -> Result<()> {
    let mut year = History::write(args, setup, args.year_days)?;
    report.load = format!(
        "One shard has {} days of {} series that are replaced daily, and keeps {LOCAL_DAYS} day local. The query is {QUERY}.",
        args.year_days,
        year.churn.pods * SERIES_PER_POD
    );
    let churn = year.churn;
    let query = |running: &Running| {
        let [start, end, step] = [churn.time_ms(0), churn.end_ms, churn.interval_ms]
            .map(|ms| format!("{}.{:03}", ms / 1_000, ms % 1_000));
        let parameters = [
            ("query", QUERY),
            ("start", &start),
            ("end", &end),
            ("step", &step),
            ("nocache", "1"),
        ];
        ask(&running.targets[0], "query_range", &parameters)
    };
    let (before, local_s, _) = year.member.cold(&year.store, query)?;
    let days = year.archive()?;
    let (after, cold_s, traffic) = year.member.cold(&year.store, query)?;
    let named = |body: &str| anyhow::Ok([(QUERY.to_owned(), Answer::parse(body)?)]);
    report.compare("after archiving", &named(&before)?, &named(&after)?);
    report.note("archived days", days);
    report.note_bytes(
        "archived",
        year.member.of_signal(ARCHIVED_BYTES, "samples")? as u64,
    );
    report.note("one metric over all days, before and cold, s", local_s);
    report.at_most("the same after archiving, s", cold_s, MAX_COLD_S);
    let requests = traffic.as_ref().map(|traffic| traffic.requests as f64 / days);
    report.at_most("its requests for an archived day", requests, MAX_REQUESTS_PER_DAY);
    report.note_bytes("it reads", traffic.as_ref().map(Traffic::read_bytes));

    let mut tenth = History::write(args, setup, (days / 10.0).round() as u32 + LOCAL_DAYS + 1)?;
    let few_days = tenth.archive()?;
    // The nodes take turns, so that changes in the machine's speed affect both.
    let mut memories_mib = [Vec::new(), Vec::new()];
    let mut starts_ms = [Vec::new(), Vec::new()];
    for _ in 0..args.restarts {
        for (at, history) in [&mut tenth, &mut year].into_iter().enumerate() {
            starts_ms[at].push(history.member.restart()?);
            memories_mib[at].push(mebibytes(history.member.running()?.anonymous_memory_bytes()?));
        }
    }
    for (what, unit, figures) in [
        ("memory after a start", "MiB", memories_mib),
        ("a start", "ms", starts_ms),
    ] {
        let [few, all] = figures.map(median);
        report.note(&format!("{what} with {few_days} archived days, {unit}"), few);
        report.note(&format!("{what} with {days} archived days, {unit}"), all);
        report.at_most("their ratio", all / few, MAX_GROWTH);
    }
    Ok(())
}

impl<'a> History<'a> {
    fn write(args: &YearArgs, setup: &Setup<'a>, days: u32) -> Result<History<'a>> {
        eprintln!("writing {days} days ...");
        let store = setup.new_store(&format!("store-{days}"))?;
        let own = [
            "--shards=1".to_owned(),
            format!("--limits-retention={RETENTION_DAYS}d"),
        ];
        let directory = setup.directory.join(format!("node-{days}"));
        let member = Member::alone(setup.program, &directory, &node::flags(&store, "store-url", &own))?;
        let churn = up_to_now(args.series, days, args.samples_per_day);
        let mut player = Player::new(churn);
        player.play(churn.scrapes, &[&member.node.http])?;
        if let Some(refusal) = player.refusals.first {
            bail!("{refusal}");
        }
        member.await_rest()?;
        Ok(History { member, store, churn })
    }

    /// Archives the old days, and returns their number.
    fn archive(&self) -> Result<f64> {
        self.member.archive_samples(&self.store, LOCAL_DAYS)?;
        let first_local_day = now_ms() / DAY_MS - i64::from(LOCAL_DAYS);
        Ok((first_local_day - self.churn.time_ms(0) / DAY_MS) as f64)
    }
}
