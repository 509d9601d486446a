//! `quorate traces`: searches for traces, shows one, and exports, imports and deletes them.

mod delete;
mod export;
mod import;
mod metrics;
mod search;
mod show;
mod span_file;
mod span_metrics;
mod tree;
mod waterfall;

/// The subcommands of `quorate traces`.
#[derive(Debug, clap::Subcommand)]
pub enum TracesCommand {
    /// List the newest traces that match a TraceQL query, or that have a span which meets all given conditions.
    Search(search::SearchArgs),
    /// Run a TraceQL metrics query, and draw a chart.
    Metrics(metrics::MetricsArgs),
    /// Draw a trace as a waterfall.
    ///
    /// Solid bars are on the critical path: the spans that the root span has waited for. If five or more sibling spans
    /// have the same service and name, the longest gets its own row and the others share one.
    Show(show::ShowArgs),
    /// Delete whole traces, or the spans that match a query.
    ///
    /// It needs the role admin, and enable_admin_api on the nodes. If the cluster has a store, it makes a backup first.
    Delete(delete::DeleteArgs),
    /// Write whole traces of any size as lines of OTLP's JSON, as the file exporter of the OpenTelemetry Collector does.
    Export(export::ExportArgs),
    /// Store the spans in files, except those that the tenant already has.
    ///
    /// It needs the role admin. Imported spans aren't counted in the metrics from spans. If an import is interrupted,
    /// run it again.
    Import(import::ImportArgs),
    /// Show or choose the labels and buckets of the tenant's metrics from spans.
    SpanMetrics(span_metrics::SpanMetricsArgs),
}

/// Runs `quorate traces`.
pub async fn run(command: TracesCommand) -> anyhow::Result<()> {
    match command {
        TracesCommand::Search(args) => search::run(args).await,
        TracesCommand::Metrics(args) => metrics::run(args).await,
        TracesCommand::Show(args) => show::run(args).await,
        TracesCommand::Delete(args) => delete::run(args).await,
        TracesCommand::Export(args) => export::run(args).await,
        TracesCommand::Import(args) => import::run(args).await,
        TracesCommand::SpanMetrics(args) => span_metrics::run(args).await,
    }
}
