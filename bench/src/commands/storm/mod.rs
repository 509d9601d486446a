//! Measures a storm of alerts. All alerts begin in the same evaluation (the tick), and the leader of the rules group is
//! killed while they are delivered. Meanwhile a second tenant's alerts fire repeatedly, and both tenants create
//! silences and delete rules.

mod probes;
mod report;
mod run;

use anyhow::{Result, ensure};

use crate::servers::DataArgs;

/// The default of `alerting.max_alerts`.
const MAX_ALERTS: u64 = 100_000;

/// Measure a storm of alerts on three nodes. It fails if alerts are missing, but never for being slow.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of alerts that begin in one evaluation (the tick). If it exceeds `alerting.max_alerts`, their rule
    /// must fail without affecting other rules.
    #[arg(long, default_value_t = 100_000)]
    alerts: u64,
    /// How the alerts are grouped into notifications.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "one,each")]
    grouping: Vec<Grouping>,
    /// When the leader is killed. Default: `tick` and `sending` if all alerts are in one group, and `half` if each
    /// alert has its own group.
    #[arg(long, value_enum, value_delimiter = ',')]
    kill: Vec<Kill>,
    /// The same as `--kill never`.
    #[arg(long, conflicts_with = "kill")]
    no_kill: bool,
    /// With `--kill tick`, the time from the tick until the leader is killed, in milliseconds.
    #[arg(long, default_value_t = 700)]
    kill_after_ms: u32,
    /// How often the rule of the storm is evaluated, in seconds.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(3..))]
    interval: u32,
    /// Alerts that aren't delivered within this many seconds after the tick count as missing.
    #[arg(long, default_value_t = 180)]
    timeout: u32,
    /// Override `alerting.max_alerts` on the nodes.
    #[arg(long)]
    max_alerts: Option<u64>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Grouping {
    /// All alerts are in one group.
    One,
    /// Each alert has a group of its own.
    Each,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kill {
    /// Between the tick and the delivery.
    Tick,
    /// While the first request is on its way.
    Sending,
    /// After half of the alerts were delivered.
    Half,
    /// No node is killed.
    Never,
}

impl Args {
    fn is_over_limit(&self) -> bool {
        self.alerts > self.max_alerts.unwrap_or(MAX_ALERTS)
    }

    fn cases(&self) -> Vec<(Grouping, Kill)> {
        // If the storm exceeds `alerting.max_alerts`, none of its alerts is delivered. So there is no delivery during
        // which to kill the leader, and grouping makes no difference.
        if self.is_over_limit() {
            return vec![(Grouping::One, Kill::Never)];
        }
        let kills = |grouping| match grouping {
            _ if self.no_kill => vec![Kill::Never],
            _ if !self.kill.is_empty() => self.kill.clone(),
            Grouping::One => vec![Kill::Tick, Kill::Sending],
            Grouping::Each => vec![Kill::Half],
        };
        let with_kills = |&grouping| kills(grouping).into_iter().map(move |kill| (grouping, kill));
        self.grouping.iter().flat_map(with_kills).collect()
    }
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.alerts > 0, "nothing to do");
    let mut results = Vec::new();
    for (grouping, kill) in args.cases() {
        results.push(run::measure(args, grouping, kill)?);
    }
    println!("{}", report::render(&results));
    let failures: Vec<&str> = results
        .iter()
        .flat_map(|result| &result.failures)
        .map(String::as_str)
        .collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
