//! `quorate alerts config`: Alertmanager's configuration.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_client::TemplateFile;
use quorate_ruler_api::on_call::{MAX_PERIOD_MS, side_effects};
use quorate_ruler_files::read_notify_file;

use crate::connect::ConnectArgs;
use crate::print::{self, counted};
use crate::time::now_ms;

#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Check a configuration file and its templates, and report every error with its line.
    Check {
        /// The Alertmanager configuration file.
        file: PathBuf,
    },
    /// Apply a configuration file, together with the templates that it references.
    Apply {
        /// The Alertmanager configuration file.
        file: PathBuf,
        /// Also replace a configuration that is maintained in the web UI.
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the active configuration, without secrets. AlertmanagerConfigs of Kubernetes follow as comments.
    Show {
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete the configuration. No more notifications are sent.
    Delete {
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

pub(super) async fn run(command: ConfigCommand) -> anyhow::Result<()> {
    match command {
        ConfigCommand::Check { file } => check(&file),
        ConfigCommand::Apply {
            file,
            replace,
            connect,
        } => apply(&file, replace, &connect).await,
        ConfigCommand::Show { connect } => show(&connect).await,
        ConfigCommand::Delete { connect } => {
            let client = connect.client().await?;
            client.set_notify_config("", HashMap::new()).await?;
            print::line("deleted the configuration; its receivers get no more notifications")
        }
    }
}

async fn show(connect: &ConnectArgs) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let config = client.notify_config().await?;
    let fragments = match client.notify_fragments().await {
        Err(error) if error.is_unknown_method() => {
            print::note("this node is too old to show the AlertmanagerConfigs of Kubernetes");
            Vec::new()
        }
        listed => listed?,
    };
    if config.text.is_empty() && fragments.is_empty() {
        print::note("no receivers are configured; add them with `quorate alerts config apply FILE`");
    }
    print::text(config.text)?;
    // The fragments are printed as comments, so that the output is still a file that can be applied.
    for fragment in fragments {
        print::line(format!("\n# From the AlertmanagerConfig {}:", fragment.name))?;
        for line in fragment.text.lines() {
            print::line(format!("#   {line}"))?;
        }
    }
    Ok(())
}

/// Runs `quorate alerts config check`.
pub(crate) fn check(path: &Path) -> anyhow::Result<()> {
    let file = read_notify_file(path)?;
    print::warnings(&file.warnings);
    let (steps, routes): (Vec<_>, Vec<_>) = file.config.routes.iter().partition(|route| route.is_escalation);
    let steps = match steps.len() {
        0 => String::new(),
        count => format!(" with {}", counted(count as u64, "escalation")),
    };
    print::line(format!(
        "{}: {}, {}{steps}, {}, {}",
        path.display(),
        counted(file.config.receivers.len() as u64, "receiver"),
        counted(routes.len() as u64, "route"),
        counted(file.config.inhibit_rules.len() as u64, "inhibition rule"),
        counted(file.source.templates.len() as u64, "template file")
    ))
}

async fn apply(path: &Path, replace: bool, connect: &ConnectArgs) -> anyhow::Result<()> {
    let file = read_notify_file(path)?;
    print::warnings(&file.warnings);
    let text = &file.source.text;
    let templates = file.source.templates.into_iter();
    let templates: Vec<_> = templates
        .map(|file| TemplateFile {
            name: file.name,
            text: file.text,
        })
        .collect();
    let client = connect.client().await?;
    let now_ms = now_ms();
    let before = match client.on_call(now_ms, now_ms + MAX_PERIOD_MS).await {
        Ok(before) => before,
        // Older nodes don't support schedules, so treat them as having none.
        Err(error) if error.is_unknown_method() => Default::default(),
        Err(error) => {
            print::warnings(&[format!("can't tell whether this changes who is on call: {error}")]);
            Default::default()
        }
    };
    let revision = if replace {
        client.notify_config().await?.revision
    } else {
        None
    };
    let applied = match revision {
        Some(revision) => {
            client
                .set_notify_files_at(revision, text, templates.clone())
                .await
        }
        None => client.set_notify_files(text, templates.clone()).await,
    };
    match applied {
        Err(error) if error.is_unknown_method() => {
            let by_name = templates.into_iter().map(|file| (file.name, file.text));
            client.set_notify_config(text, by_name.collect()).await?;
        }
        applied => applied?,
    }
    print::warnings(&side_effects(&before, &file.config.on_call, now_ms));
    print::line(format!(
        "applied the configuration with {}",
        counted(file.config.receivers.len() as u64, "receiver")
    ))
}
