//! The list of the commands.

use futures_util::future::LocalBoxFuture;

use crate::check::CheckData;

/// A command with its arguments.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check a node's configuration file, or print an example of one.
    #[command(subcommand)]
    Config(crate::check::ConfigCommand),
    /// Check a file, with the verb first as promtool has it.
    #[command(subcommand, hide = true)]
    Check(crate::check::CheckCommand),
    /// Run a cluster on this machine, to try things out.
    Dev(crate::dev::DevArgs),
    /// Evaluate a PromQL expression.
    Query(crate::query::QueryArgs),
    /// List the series that match selectors.
    Series(crate::series::SeriesArgs),
    /// List label names, or the values of one.
    Labels(crate::labels::LabelsArgs),
    /// Look into what is stored.
    Tsdb(crate::tsdb::TsdbArgs),
    /// Send samples in the text exposition format.
    Write(crate::write::WriteArgs),
    /// Take over what a Prometheus has stored, or OpenMetrics text.
    Import(crate::import::ImportArgs),
    /// Write samples out as OpenMetrics text, or send them on by remote write.
    Export(crate::export::ExportArgs),
    /// Have the cluster scrape targets, and see how they are.
    Scrape(crate::scrape::ScrapeArgs),
    /// Relabel, deduplicate and aggregate what is pushed.
    Cleaning(crate::cleaning::CleaningArgs),
    /// Send this machine's metrics and scraped ones to a cluster, through a buffer on disk.
    Agent(crate::agent::AgentArgs),
    /// Check and test rule files, and have the cluster evaluate them.
    #[command(alias = "rule")]
    Rules(crate::rules::RulesArgs),
    /// Show what fires, and set up who is notified.
    #[command(alias = "alert")]
    Alerts(crate::alerts::AlertsArgs),
    /// Keep alerts quiet for a while.
    #[command(alias = "silences")]
    Silence(crate::alerts::SilenceArgs),
    /// Add, list and delete the tokens and users by which clients log in.
    Access(crate::access::AccessArgs),
    /// Show who changed what, and who was refused.
    Audit(crate::audit::AuditArgs),
    /// Make the certificates by which nodes and clients know each other.
    Cert(crate::cert::CertArgs),
    /// Show the cluster, set limits, compare replicas, move leaders, end an upgrade.
    Cluster(crate::cluster::ClusterArgs),
}

impl Command {
    /// Does what the command says.
    pub fn run(self, check_data: CheckData) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        Box::pin(async move {
            match self {
                Command::Config(command) => crate::check::run_config(command, check_data),
                Command::Check(command) => crate::check::run(command, check_data),
                Command::Dev(args) => crate::dev::run(args).await,
                Command::Query(args) => crate::query::run(args).await,
                Command::Series(args) => crate::series::run(args).await,
                Command::Labels(args) => crate::labels::run(args).await,
                Command::Tsdb(args) => crate::tsdb::run(args).await,
                Command::Write(args) => crate::write::run(args).await,
                Command::Import(args) => crate::import::run(args).await,
                Command::Export(args) => crate::export::run(args).await,
                Command::Scrape(args) => crate::scrape::run(args).await,
                Command::Cleaning(args) => crate::cleaning::run(args).await,
                Command::Agent(args) => crate::agent::run(args).await,
                Command::Rules(args) => crate::rules::run(args).await,
                Command::Alerts(args) => crate::alerts::run(args).await,
                Command::Silence(args) => crate::alerts::run_silence(args).await,
                Command::Access(args) => crate::access::run(args).await,
                Command::Audit(args) => crate::audit::run(args).await,
                Command::Cert(args) => crate::cert::run(args),
                Command::Cluster(args) => crate::cluster::run(args).await,
            }
        })
    }
}
