//! `quorate logs`: searches and follows log lines, and exports, imports and deletes them.

mod context;
mod delete;
mod deletions;
mod elasticsearch;
mod export;
mod follow;
mod format;
mod import;
mod pages;
mod patterns;
mod search;

/// The subcommands of `quorate logs`.
#[derive(Debug, clap::Subcommand)]
pub enum LogsCommand {
    /// List the newest lines that a LogQL query finds, in chronological order.
    ///
    /// A metric query is evaluated once, at --end or now. With --since or --start, it is drawn as a chart.
    Search(search::SearchArgs),
    /// Group the lines that a LogQL query finds by their patterns, and count them.
    ///
    /// In a pattern, <_> stands for text that varies. To find the lines of a pattern, use it in the filter |>.
    Patterns(patterns::PatternsArgs),
    /// Write all lines that a LogQL query finds, the oldest first, as one JSON object each.
    ///
    /// With --elasticsearch, the command sends the lines to Elasticsearch or OpenSearch instead, either once or
    /// continuously as they arrive.
    Export(export::ExportArgs),
    /// Store the lines of an export, except those that the tenant already has.
    ///
    /// It needs the role admin. Labels that the export's query has parsed are left out. If an import is interrupted,
    /// run it again.
    Import(import::ImportArgs),
    /// Delete the lines that match a selector and filters.
    ///
    /// It needs the role admin, and enable_admin_api on the nodes. If the cluster has a store, it makes a backup first.
    /// The lines are hidden at once, and erased from the disks soon after.
    Delete(delete::DeleteArgs),
    /// Show which nodes have yet to erase the tenant's deleted lines.
    ///
    /// It needs the role admin.
    Deletions(deletions::DeletionsArgs),
}

/// Runs `quorate logs`.
pub async fn run(command: LogsCommand) -> anyhow::Result<()> {
    match command {
        LogsCommand::Search(args) => search::run(args).await,
        LogsCommand::Patterns(args) => patterns::run(args).await,
        LogsCommand::Export(args) => export::run(args).await,
        LogsCommand::Import(args) => import::run(args).await,
        LogsCommand::Delete(args) => delete::run(args).await,
        LogsCommand::Deletions(args) => deletions::run(args).await,
    }
}
