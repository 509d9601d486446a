//! The subcommands of the program `bench`, one for each benchmark.

mod agent;
mod archive;
mod backup;
mod cost;
mod dashboard;
mod differential;
mod differential_logs;
mod differential_traces;
mod logs;
mod months;
mod nodes;
mod notify;
mod protocols;
mod queries;
mod records;
mod rules;
mod storm;
mod traces;
mod transfer;
mod turns;

use anyhow::Result;
use clap::Parser;

/// Measure Quorate, alone or beside other servers. QUORATE_BIN names another build of Quorate.
#[derive(Debug, Parser)]
#[command(name = "bench")]
enum Command {
    Agent(agent::Args),
    Analysis(crate::analysis::Args),
    Archive(archive::Args),
    Backup(backup::Args),
    Cost(cost::Args),
    Dashboard(dashboard::Args),
    Differential(differential::Args),
    DifferentialLogs(differential_logs::Args),
    DifferentialTraces(differential_traces::Args),
    Logs(logs::Args),
    Nodes(nodes::Args),
    Notify(notify::Args),
    Protocols(protocols::Args),
    /// Measure queries over 90 days of pods that live for four hours, beside VictoriaMetrics, and then a deletion.
    Quarter(months::quarter::Args),
    Queries(queries::Args),
    Rules(rules::Args),
    Storm(storm::Args),
    Traces(traces::Args),
    Transfer(transfer::Args),
    Turns(turns::Args),
    /// Measure memory and restarts after a month and after a year of one target whose series are replaced daily.
    Year(months::year::Args),
}

/// Runs the benchmark that the command line names.
pub fn run() -> Result<()> {
    match Command::parse() {
        Command::Agent(args) => agent::run(&args),
        Command::Analysis(args) => args.run(),
        Command::Archive(args) => archive::run(&args),
        Command::Backup(args) => backup::run(&args),
        Command::Cost(args) => cost::run(&args),
        Command::Dashboard(args) => dashboard::run(&args),
        Command::Differential(args) => differential::run(&args),
        Command::DifferentialLogs(args) => differential_logs::run(&args),
        Command::DifferentialTraces(args) => differential_traces::run(&args),
        Command::Logs(args) => logs::run(&args),
        Command::Nodes(args) => nodes::run(&args),
        Command::Notify(args) => notify::run(&args),
        Command::Protocols(args) => protocols::run(&args),
        Command::Quarter(args) => months::quarter::run(&args),
        Command::Queries(args) => queries::run(&args),
        Command::Rules(args) => rules::run(&args),
        Command::Storm(args) => storm::run(&args),
        Command::Traces(args) => traces::run(&args),
        Command::Transfer(args) => transfer::run(&args),
        Command::Turns(args) => turns::run(&args),
        Command::Year(args) => months::year::run(&args),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_makefile_runs_every_benchmark_and_no_other() {
        let makefile = include_str!("../../../Makefile");
        let calls = makefile
            .lines()
            .filter_map(|line| line.strip_prefix("\t$(call benchmark,"));
        let mut called = Vec::from_iter(calls.filter_map(|call| call.split(',').next()));
        called.sort_unstable();
        let command = Command::command();
        assert_eq!(
            called,
            Vec::from_iter(command.get_subcommands().map(clap::Command::get_name))
        );
        command.debug_assert();
    }
}
