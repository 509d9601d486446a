//! The hit rates and the cost of the analyzer, measured through the HTTP API of real nodes.

mod advise;
mod alerts;
mod diagnose;
mod failover;
mod faults;
mod forecast;
mod gauges;
mod labelled;
mod nab;
mod petshop;
mod queries;
mod ranking;
mod report;
mod watch;
mod weekly;

use anyhow::Result;

use crate::servers::DataArgs;

/// Measure the analyzer.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    data: DataArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Count the labelled anomalies of NAB that alerts find, and the false alerts, compared with plain PromQL.
    Nab(nab::Args),
    /// Count the outages, drops and rises that alerts find in seasonal series, and the false alerts, compared with
    /// plain PromQL.
    Weekly(weekly::Args),
    /// Measure the error of `forecast`, compared with `predict_linear`, "same as yesterday" and "same as last week".
    Forecast(forecast::Args),
    /// Measure how often a diagnosis lists the culprit of a fault in the PetShop data set.
    Petshop(petshop::Args),
    /// Measure how often a diagnosis lists the culprit of ten faults that are injected into a running application.
    Faults(faults::Args),
    /// Measure how often a diagnosis lists the log line that names the cause of an injected fault.
    LogFaults(faults::logs::Args),
    /// The CPU time and memory that `anomaly_score` adds to a rule.
    Watch(watch::Args),
    /// The time and memory of a diagnosis over many series, on three nodes.
    Diagnose(diagnose::Args),
    /// Measure the time and memory of advice over many series, while another tenant sends queries.
    Advise(advise::Args),
    /// Whether all nodes give the same scores, also after a restart and a failover.
    Failover(failover::Args),
    /// Run one service of the test application. `faults` starts the services with this command.
    #[command(hide = true)]
    Service(faults::service::Args),
}

impl Args {
    /// Runs the subcommand and prints its figures. A figure that misses its target is reported, but is not an error.
    pub fn run(&self) -> Result<()> {
        let directory = || self.data.directory();
        match &self.command {
            Command::Nab(args) => nab::run(args, directory()?.path()),
            Command::Weekly(args) => weekly::run(args, directory()?.path()),
            Command::Forecast(args) => forecast::run(args, directory()?.path()),
            Command::Petshop(args) => petshop::run(args, directory()?.path()),
            Command::Faults(args) => faults::run(args, directory()?.path()),
            Command::LogFaults(args) => faults::logs::run(args, directory()?.path()),
            Command::Watch(args) => watch::run(args, directory()?.path()),
            Command::Diagnose(args) => diagnose::run(args, directory()?.path()),
            Command::Advise(args) => advise::run(args, directory()?.path()),
            Command::Failover(args) => failover::run(args, directory()?.path()),
            Command::Service(args) => faults::service::run(args),
        }
    }
}
