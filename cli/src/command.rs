//! The top-level commands.

use futures_util::future::LocalBoxFuture;

use crate::check::CheckData;
use crate::logs::LogsCommand;

/// A command with its arguments.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check a node's configuration file, or print an example.
    #[command(subcommand)]
    Config(crate::check::ConfigCommand),
    /// Check a file, in promtool's word order.
    #[command(subcommand, hide = true)]
    Check(crate::check::CheckCommand),
    /// Run a development cluster on this machine.
    ///
    /// Stop it with Ctrl-C. It keeps its data and ports for the next start.
    Dev(crate::dev::DevArgs),
    /// Run a PromQL query.
    Query(crate::query::QueryArgs),
    /// List the series that match selectors.
    Series(crate::series::SeriesArgs),
    /// List label names, or the values of a label.
    Labels(crate::labels::LabelsArgs),
    /// Analyze the cardinality, churn and size of stored series, or delete series.
    #[command(subcommand)]
    Tsdb(crate::tsdb::TsdbCommand),
    /// Say why the values of an expression are usual or unusual.
    Explain(crate::analysis::explain::ExplainArgs),
    /// Rank the series that changed with an alert, with an expression, or at a time.
    Diagnose(crate::analysis::diagnose::DiagnoseArgs),
    /// List unused metrics, costly labels, hot shards and useless alerts, with advice.
    Advise(crate::analysis::advise::AdviseArgs),
    /// Search for traces, and show, export, import or delete them.
    #[command(subcommand, alias = "trace")]
    Traces(crate::traces::TracesCommand),
    /// Search and follow log lines, and export, import or delete them.
    #[command(subcommand)]
    Logs(LogsCommand),
    /// Write samples in the Prometheus text format.
    ///
    /// Reads stdin. Each line has a metric name, labels, a value, and an optional timestamp in milliseconds.
    Write(crate::write::WriteArgs),
    /// Import Prometheus TSDB blocks or OpenMetrics text.
    ///
    /// Samples keep their timestamps and exact values. They can backfill series that are being written, and never
    /// overwrite a stored sample. Samples older than the retention are rejected and make the command fail: raise the
    /// retention first, with `quorate cluster limits set retention=90d`, or skip them with --start.
    ///
    /// An interrupted import resumes when you run the same command again. Importing the same data twice is harmless.
    Import(crate::import::ImportArgs),
    /// Export samples as OpenMetrics text or by remote write.
    ///
    /// Data is read in batches of bounded size, and --timeout applies to each batch. The export is not a snapshot:
    /// samples that are written meanwhile may be missing. An interrupted export to a file or by remote write resumes
    /// when you run the same command again.
    Export(crate::export::ExportArgs),
    /// Make, list, verify, copy and delete backups, and restore data from them.
    ///
    /// To restore a whole backup, start empty nodes with `quorate server --restore-from STORE`.
    #[command(subcommand)]
    Backup(crate::backup::BackupCommand),
    /// Show how much data is in the archive, or give up archived data that is lost.
    ///
    /// Backups move data that is older than its local retention to the archive, which is in the same store as the
    /// backups.
    #[command(subcommand)]
    Archive(crate::archive::ArchiveCommand),
    /// Manage scrape configurations, and list targets.
    Scrape(crate::scrape::ScrapeArgs),
    /// Change pushed samples and log lines before they are stored.
    Cleaning(crate::cleaning::CleaningArgs),
    /// Send host metrics, scraped targets and logs through an on-disk buffer.
    Agent(crate::agent::AgentArgs),
    /// Check, test and apply recording and alerting rules.
    #[command(alias = "rule")]
    Rules(crate::rules::RulesArgs),
    /// List SLOs with their error budgets, and print their rules.
    ///
    /// `quorate rules apply` applies the files of SLOs.
    #[command(subcommand, alias = "slo")]
    Slos(crate::slos::SlosCommand),
    /// List alerts, and configure notifications.
    #[command(alias = "alert")]
    Alerts(crate::alerts::AlertsArgs),
    /// Manage silences.
    #[command(alias = "silences")]
    Silence(crate::alerts::SilenceArgs),
    /// Show who is on call, and override schedules.
    #[command(alias = "oncall")]
    OnCall(crate::alerts::OnCallArgs),
    /// Check, store and list Grafana dashboards, which the web UI shows.
    #[command(alias = "dashboard")]
    Dashboards(crate::dashboards::DashboardsArgs),
    /// Manage tokens, users and sessions.
    Access(crate::access::AccessArgs),
    /// Show the audit log: recent changes and denied requests.
    Audit(crate::audit::AuditArgs),
    /// Create and revoke TLS certificates for nodes and clients.
    Cert(crate::cert::CertArgs),
    /// Show the cluster's status, change its nodes and limits, repair or upgrade it.
    Cluster(crate::cluster::ClusterArgs),
}

impl Command {
    /// Runs the command.
    pub fn run(
        self,
        check_data: CheckData,
        read_shard: crate::ReadShard,
        read_tenant: crate::TenantReader,
    ) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        let only_reads = matches!(
            self,
            Command::Query(_)
                | Command::Series(_)
                | Command::Labels(_)
                | Command::Export(_)
                | Command::Audit(_)
                | Command::Explain(_)
                | Command::Diagnose(_)
                | Command::Advise(_)
                | Command::Slos(_)
                | Command::Logs(LogsCommand::Search(_) | LogsCommand::Export(_))
        );
        Box::pin(async move {
            let outcome = match self {
                Command::Config(command) => crate::check::run_config(command, check_data),
                Command::Check(command) => crate::check::run(command, check_data),
                Command::Dev(args) => crate::dev::run(args).await,
                Command::Query(args) => crate::query::run(args).await,
                Command::Series(args) => crate::series::run(args).await,
                Command::Labels(args) => crate::labels::run(args).await,
                Command::Tsdb(command) => crate::tsdb::run(command).await,
                Command::Explain(args) => crate::analysis::explain::run(args).await,
                Command::Diagnose(args) => crate::analysis::diagnose::run(args).await,
                Command::Advise(args) => crate::analysis::advise::run(args).await,
                Command::Traces(command) => crate::traces::run(command).await,
                Command::Logs(command) => crate::logs::run(command).await,
                Command::Write(args) => crate::write::run(args).await,
                Command::Import(args) => crate::import::run(args).await,
                Command::Export(args) => crate::export::run(args).await,
                Command::Backup(command) => crate::backup::run(command, read_shard, read_tenant).await,
                Command::Archive(command) => crate::archive::run(command).await,
                Command::Scrape(args) => crate::scrape::run(args).await,
                Command::Cleaning(args) => crate::cleaning::run(args).await,
                Command::Agent(args) => crate::agent::run(args).await,
                Command::Rules(args) => crate::rules::run(args).await,
                Command::Slos(command) => crate::slos::run(command).await,
                Command::Alerts(args) => crate::alerts::run(args).await,
                Command::Silence(args) => crate::alerts::run_silence(args).await,
                Command::OnCall(args) => crate::alerts::run_on_call(args).await,
                Command::Dashboards(args) => crate::dashboards::run(args).await,
                Command::Access(args) => crate::access::run(args).await,
                Command::Audit(args) => crate::audit::run(args).await,
                Command::Cert(args) => crate::cert::run(args),
                Command::Cluster(args) => crate::cluster::run(args).await,
            };
            outcome.map_err(|error| {
                if only_reads {
                    error
                } else {
                    crate::connect::with_unknown_outcome(error)
                }
            })
        })
    }
}
