//! `quorate alerts` and `quorate silence`: what fires, who is notified, and what is kept quiet.

mod config;
mod history;
mod list;
mod matchers;
mod preview;
mod silence;

use anyhow::ensure;
use clap::{Args, Subcommand};

pub(crate) use self::config::check as check_config;
pub use self::silence::{SilenceArgs, run_silence};
use crate::connect::ConnectArgs;
use crate::print::{self, one_line};

/// How the result of a test begins if the notification arrived, though not as it was meant.
const DELIVERED_BUT: &str = "delivered, but ";

/// Flags of `quorate alerts`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AlertsArgs {
    #[command(subcommand)]
    command: Option<AlertsCommand>,
    #[command(flatten)]
    list: list::ListArgs,
}

#[derive(Debug, Subcommand)]
enum AlertsCommand {
    /// Show what fires, and how far its notifications are. This is the default.
    List(list::ListArgs),
    /// Who is notified of what: Alertmanager's configuration.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Send a harmless notification to a receiver, and say what came back.
    Test {
        /// Its name in the configuration.
        receiver: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Show what fired, who was notified, and why somebody wasn't.
    History(history::HistoryArgs),
    /// Show which routes would take an alert with these labels.
    Route(preview::RouteArgs),
    /// Show how a template renders. Nothing is sent.
    Render(preview::RenderArgs),
}

/// Runs `quorate alerts`.
pub async fn run(args: AlertsArgs) -> anyhow::Result<()> {
    match args.command.unwrap_or(AlertsCommand::List(args.list)) {
        AlertsCommand::List(args) => list::run(args).await,
        AlertsCommand::Config(command) => config::run(command).await,
        AlertsCommand::Test { receiver, connect } => test(&receiver, &connect).await,
        AlertsCommand::History(args) => history::run(args).await,
        AlertsCommand::Route(args) => preview::route(args).await,
        AlertsCommand::Render(args) => preview::render(args).await,
    }
}

async fn test(receiver: &str, connect: &ConnectArgs) -> anyhow::Result<()> {
    let tested = connect.client().await?.test_notification(receiver).await?;
    ensure!(
        !tested.is_empty(),
        "receiver {receiver} has no way to tell anybody"
    );
    let mut all_arrived = true;
    for integration in &tested {
        let (kind, error) = (&integration.kind, one_line(&integration.error));
        if error.is_empty() {
            print::line(format!("{kind}: delivered"))?;
        } else if let Some(flaw) = error.strip_prefix(DELIVERED_BUT) {
            print::line(format!("{kind}: delivered, with a warning: {flaw}"))?;
        } else {
            all_arrived = false;
            print::line(format!("{kind}: {error}"))?;
        }
    }
    ensure!(all_arrived, "not everything was delivered");
    Ok(())
}
