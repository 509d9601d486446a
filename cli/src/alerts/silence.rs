//! `quorate silence`: manages silences.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use quorate_client::{Client, ErrorCode, SearchAlertsRequest, Silence};
use serde_json::{Value, json};

use super::matchers;
use crate::connect::{ConnectArgs, parse_duration};
use crate::print::counted;
use crate::print::{self, one_line};
use crate::table;
use crate::time::{millis, now_ms, parse_time, show_second};

/// The timeout for counting the alerts that a new silence matches. It is short, because the silence is already active.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// Flags of `quorate silence`.
#[derive(Debug, Args)]
pub struct SilenceArgs {
    #[command(subcommand)]
    command: SilenceCommand,
}

#[derive(Debug, Subcommand)]
enum SilenceCommand {
    /// Create a silence and print its id.
    #[command(alias = "create")]
    Add(AddArgs),
    /// Extend a silence.
    Extend {
        /// The silence's id, as shown by `list`.
        id: String,
        /// How much time to add.
        #[arg(long, value_parser = parse_duration, default_value = "1h", value_name = "DURATION")]
        duration: Duration,
        /// The new end time, instead of --duration.
        #[arg(long, value_parser = parse_time, value_name = "TIME", conflicts_with = "duration")]
        end: Option<i64>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// List silences.
    List {
        /// Include expired silences.
        #[arg(long)]
        all: bool,
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Expire silences now. `list --all` still shows them.
    #[command(aliases = ["expire", "remove"])]
    Delete {
        /// The ids of the silences, as shown by `list`.
        #[arg(required = true)]
        ids: Vec<String>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

#[derive(Debug, Args)]
struct AddArgs {
    /// Matchers for the alerts to silence, such as DiskFull, severity=page or instance=~"db.*".
    #[arg(required = true)]
    matchers: Vec<String>,
    /// The start time: RFC 3339, Unix seconds, or relative, such as +2h. Default: now.
    #[arg(long, value_parser = parse_time, value_name = "TIME")]
    start: Option<i64>,
    /// How long the silence lasts.
    #[arg(long, value_parser = parse_duration, default_value = "1h", value_name = "DURATION")]
    duration: Duration,
    /// The end time, instead of --duration.
    #[arg(long, value_parser = parse_time, value_name = "TIME", conflicts_with = "duration")]
    end: Option<i64>,
    /// The reason for the silence.
    #[arg(long, default_value = "", value_name = "TEXT")]
    comment: String,
    /// The name to record as the creator.
    #[arg(long, env = "USER", default_value = "", value_name = "NAME")]
    author: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate silence`.
pub async fn run_silence(args: SilenceArgs) -> anyhow::Result<()> {
    match args.command {
        SilenceCommand::Add(args) => add(args).await,
        SilenceCommand::Extend {
            id,
            duration,
            end,
            connect,
        } => extend(&connect.client().await?, &id, duration, end).await,
        SilenceCommand::List { all, json, connect } => {
            let client = connect.client().await?;
            let mut silences = client.silences().await?;
            crate::ruler_health::warn(&client).await;
            silences.retain(|silence| all || silence.state != "expired");
            if json {
                return print::line(silences.iter().map(as_json).collect::<Value>());
            }
            print::line(describe(&silences))
        }
        SilenceCommand::Delete { ids, connect } => {
            let client = connect.client().await?;
            for id in ids {
                client.end_silence(&id).await?;
            }
            Ok(())
        }
    }
}

/// Returns the latest end of a silence that a cluster can store, which is in the year 9999.
fn last_ms() -> i64 {
    jiff::Timestamp::MAX.as_second() * 1_000
}

async fn add(args: AddArgs) -> anyhow::Result<()> {
    matchers::parse(&args.matchers)?;
    let matchers = matchers::expand(&args.matchers);
    let starts_at_ms = args.start.unwrap_or_else(now_ms);
    let ends_at_ms = args
        .end
        .unwrap_or(starts_at_ms.saturating_add(millis(args.duration)))
        .min(last_ms());
    let silence = Silence {
        matchers: matchers.clone(),
        starts_at_ms,
        ends_at_ms,
        created_by: args.author,
        comment: args.comment,
        ..Silence::default()
    };
    let client = args.connect.client().await?;
    print::line(client.set_silence(silence).await?)?;
    let wanted = SearchAlertsRequest {
        matchers,
        limit: Some(0),
        ..SearchAlertsRequest::default()
    };
    // A failure to count is not an error, because a token may be allowed to create silences but not to read alerts.
    let matches = match client.with_timeout(COUNT_TIMEOUT).search_alerts(&wanted).await {
        Ok((_, counts)) => format!("it matches {} now", counted(counts.total.into(), "firing alert")),
        Err(_) => "the alerts that it matches could not be counted".to_owned(),
    };
    let from = show_second(starts_at_ms.max(now_ms()));
    let until = show_second(ends_at_ms);
    print::note(format_args!("silenced from {from} until {until}; {matches}"));
    Ok(())
}

async fn extend(client: &Client, id: &str, duration: Duration, end_ms: Option<i64>) -> anyhow::Result<()> {
    let silence = client
        .silences()
        .await?
        .into_iter()
        .find(|silence| silence.id == id);
    let mut silence =
        silence.with_context(|| format!("there is no silence {id}; `quorate silence list` shows all"))?;
    let old_end = show_second(silence.ends_at_ms);
    ensure!(
        silence.state != "expired",
        "the silence ended at {old_end}; it can't be extended, so add a new one"
    );
    let ends_at_ms = end_ms
        .unwrap_or(silence.ends_at_ms.saturating_add(millis(duration)))
        .min(last_ms());
    ensure!(
        ends_at_ms >= silence.ends_at_ms,
        "the silence already ends later, at {old_end}"
    );
    silence.ends_at_ms = ends_at_ms;
    print::line(update(client, silence).await?)?;
    print::note(format_args!("silenced until {}", show_second(ends_at_ms)));
    Ok(())
}

/// Stores a silence, unless somebody else has changed or expired it since it was listed.
async fn update(client: &Client, silence: Silence) -> anyhow::Result<String> {
    if silence.revision > 0 {
        match client.set_silence_at(silence.revision, silence.clone()).await {
            // A cluster has no revisions until its upgrade is finalized, so fall back to an unconditional update.
            Err(error) if error.is_unknown_method() || error.code() == Some(ErrorCode::Disabled) => {}
            updated => return Ok(updated?),
        }
    }
    Ok(client.set_silence(silence).await?)
}

fn describe(silences: &[Silence]) -> String {
    if silences.is_empty() {
        return "no silences".to_owned();
    }
    let mut rows = table::table(["id", "matchers", "state", "ends", "created by", "comment"], &[]);
    for silence in silences {
        let state = match silence.state.as_str() {
            "pending" => format!("begins {}", show_second(silence.starts_at_ms)),
            state => state.to_owned(),
        };
        let matchers = silence.matchers.join(" ");
        let ends = show_second(silence.ends_at_ms);
        let cells = [
            &silence.id,
            &matchers,
            &state,
            &ends,
            &silence.created_by,
            &silence.comment,
        ];
        rows.add_row(cells.map(|cell| one_line(cell)));
    }
    rows.to_string()
}

fn as_json(silence: &Silence) -> Value {
    json!({
        "id": silence.id,
        "matchers": silence.matchers,
        "startsAtMs": silence.starts_at_ms,
        "endsAtMs": silence.ends_at_ms,
        "createdBy": silence.created_by,
        "comment": silence.comment,
        "state": silence.state,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_silence_is_listed_with_its_start() {
        let silences = [Silence {
            id: "7".into(),
            matchers: vec![r#"job="db""#.into()],
            starts_at_ms: 60_000,
            ends_at_ms: 3_600_000,
            created_by: "ann".into(),
            comment: "new\ndisk".into(),
            state: "pending".into(),
            revision: 1,
        }];
        assert_listing!("silences", describe(&silences), as_json(&silences[0]));
    }
}
