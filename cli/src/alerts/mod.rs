//! `quorate alerts`, `quorate silence` and `quorate on-call`: alerts, notifications, silences and schedules.

mod acknowledge;
mod compare;
mod config;
mod history;
mod implied;
mod list;
mod matchers;
mod on_call;
mod preview;
mod schedule_time;
mod silence;

use anyhow::ensure;
use clap::{Args, Subcommand};

pub(crate) use self::config::check as check_config;
pub use self::on_call::{OnCallArgs, run_on_call};
pub use self::silence::{SilenceArgs, run_silence};
use crate::connect::ConnectArgs;
use crate::print::{self, one_line};

/// The prefix of a test result whose notification was delivered with a warning.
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
    /// List firing alerts and the state of their notifications. This is the default.
    List(list::ListArgs),
    /// Acknowledge firing alerts. This stops their repeated notifications and their escalation until they resolve.
    #[command(alias = "acknowledge")]
    Ack(acknowledge::AckArgs),
    /// Take acknowledgements back. The alerts notify again, and their escalation continues.
    #[command(alias = "unacknowledge")]
    Unack(acknowledge::SelectionArgs),
    /// Manage routes and receivers, in Alertmanager's configuration format.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Send a test notification to a receiver, and print the result.
    Test {
        /// The receiver's name in the configuration.
        receiver: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Show past alerts and notifications, including those that failed or were suppressed.
    History(history::HistoryArgs),
    /// Show which routes match an alert with these labels.
    Route(preview::RouteArgs),
    /// Compare where a running Alertmanager and the cluster route alerts. Fails if an alert would no longer reach
    /// anybody. Needs the role rules.
    Compare(compare::CompareArgs),
    /// Render a notification template without sending anything.
    Render(preview::RenderArgs),
}

/// Runs `quorate alerts`.
pub async fn run(args: AlertsArgs) -> anyhow::Result<()> {
    let Some(command) = args.command else {
        let parent = AlertsCommand::augment_subcommands(clap::Command::new("alerts"));
        return list::run(args.list, Some(&parent)).await;
    };
    match command {
        AlertsCommand::List(args) => list::run(args, None).await,
        AlertsCommand::Ack(args) => acknowledge::ack(args).await,
        AlertsCommand::Unack(args) => acknowledge::unack(args).await,
        AlertsCommand::Config(command) => config::run(command).await,
        AlertsCommand::Test { receiver, connect } => test(&receiver, &connect).await,
        AlertsCommand::History(args) => history::run(args).await,
        AlertsCommand::Route(args) => preview::route(args).await,
        AlertsCommand::Compare(args) => compare::run(args).await,
        AlertsCommand::Render(args) => preview::render(args).await,
    }
}

async fn test(receiver: &str, connect: &ConnectArgs) -> anyhow::Result<()> {
    let tested = connect.client().await?.test_notification(receiver).await?;
    ensure!(!tested.is_empty(), "receiver {receiver} has no integrations");
    let mut all_arrived = true;
    for integration in &tested {
        let kind = &integration.kind;
        let error = one_line(&integration.error);
        if error.is_empty() {
            print::line(format!("{kind}: delivered"))?;
        } else if let Some(warning) = error.strip_prefix(DELIVERED_BUT) {
            print::line(format!("{kind}: delivered, with a warning: {warning}"))?;
        } else {
            all_arrived = false;
            print::line(format!("{kind}: {error}"))?;
        }
    }
    ensure!(all_arrived, "some notifications were not delivered");
    Ok(())
}
