//! `quorate on-call`: who is on call, and overrides.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_client::{AddOverrideRequest, Client, ErrorCode, GetOnCallResponse, OnCallSchedule, Shift};
use serde_json::{Value, json};

use super::schedule_time::{ScheduleTime, show};
use crate::connect::{ConnectArgs, needs_newer_node, parse_duration};
use crate::print::{self, one_line};
use crate::table;
use crate::time::{millis, now_ms};

/// Flags of `quorate on-call`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct OnCallArgs {
    #[command(subcommand)]
    command: Option<OnCallCommand>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(Debug, Subcommand)]
enum OnCallCommand {
    /// List the shifts of all schedules, beginning with the current ones. This is the default.
    List(ListArgs),
    /// Put a person on call for some time, and print the id of the override.
    Override(OverrideArgs),
    /// End an override now, or remove one that hasn't begun.
    End {
        /// The id of the override, as shown by `list`.
        id: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

#[derive(Debug, Args)]
struct ListArgs {
    /// The start of the period. A time like "2027-01-05 18:00" is in the zone of the schedules. Default: now.
    #[arg(long, value_parser = ScheduleTime::parse, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<ScheduleTime>,
    /// The length of the period.
    #[arg(long, default_value = "14d", value_parser = parse_duration)]
    duration: Duration,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
struct OverrideArgs {
    /// The receiver that has the schedule.
    schedule: String,
    /// The person to put on call.
    person: String,
    /// When the override begins. A time like "2027-01-05 18:00" is in the zone of the schedule. Default: now.
    #[arg(long, value_parser = ScheduleTime::parse, value_name = "TIME")]
    start: Option<ScheduleTime>,
    /// How long the override lasts.
    #[arg(long, value_parser = parse_duration, required_unless_present = "end", conflicts_with = "end")]
    duration: Option<Duration>,
    /// When the override ends.
    #[arg(long, value_parser = ScheduleTime::parse, value_name = "TIME")]
    end: Option<ScheduleTime>,
    /// A comment for your colleagues.
    #[arg(long, default_value = "", value_name = "TEXT")]
    comment: String,
    /// The name to record if the cluster needs no login. Otherwise the login is recorded.
    #[arg(long, env = "USER", default_value = "", value_name = "NAME")]
    author: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

fn too_old(error: quorate_client::ClientError) -> anyhow::Error {
    needs_newer_node(error, "use schedules")
}

/// Runs `quorate on-call`.
pub async fn run_on_call(args: OnCallArgs) -> anyhow::Result<()> {
    match args.command.unwrap_or(OnCallCommand::List(args.list)) {
        OnCallCommand::List(args) => list(args).await,
        OnCallCommand::Override(args) => add(args).await,
        OnCallCommand::End { id, connect } => {
            connect
                .client()
                .await?
                .remove_override(&id)
                .await
                .map_err(too_old)?;
            print::line(format_args!("ended override {id}"))
        }
    }
}

/// Fetches the schedules, to learn their time zones. If the caller lacks the role `read`, this returns no schedules, or
/// fails if one of `times` has no zone.
async fn schedules(client: &Client, times: &[Option<ScheduleTime>]) -> anyhow::Result<Vec<OnCallSchedule>> {
    let needs_zone = times
        .iter()
        .any(|time| matches!(time, Some(ScheduleTime::Local(_))));
    let now_ms = now_ms();
    match client.on_call(now_ms, now_ms + 1).await {
        Ok(listed) => Ok(listed.schedules),
        Err(error) if error.code() != Some(ErrorCode::Forbidden) => Err(too_old(error)),
        Err(_) if !needs_zone => Ok(Vec::new()),
        Err(error) => Err(anyhow::Error::new(error)
            .context("can't read the schedule's time zone; give the time with its offset, as in 2027-01-05T18:00:00+01:00")),
    }
}

async fn add(args: OverrideArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let mut schedules = schedules(&client, &[args.start, args.end]).await?;
    schedules.retain(|schedule| schedule.name == args.schedule);
    let start_ms = match args.start {
        Some(start) => start.in_zone_of(&schedules)?,
        None => now_ms(),
    };
    let end_ms = match args.end {
        Some(end) => end.in_zone_of(&schedules)?,
        None => start_ms.saturating_add(args.duration.map_or(0, millis)),
    };
    let [from, to] = [start_ms.max(now_ms()), end_ms].map(|time_ms| show(time_ms, schedules.first()));
    let done = format!(
        "{} is on call for {} from {from} to {to}",
        args.person, args.schedule
    );
    let request = AddOverrideRequest {
        schedule: args.schedule,
        person: args.person,
        start_ms,
        end_ms,
        by: args.author,
        comment: args.comment,
    };
    let id = client.set_override(request).await.map_err(too_old)?;
    print::note(one_line(&done));
    print::line(id)
}

async fn list(args: ListArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let start_ms = match args.start {
        Some(start) => start.in_zone_of(&schedules(&client, &[args.start]).await?)?,
        None => now_ms(),
    };
    let end_ms = start_ms.saturating_add(millis(args.duration));
    let listed = client.on_call(start_ms, end_ms).await.map_err(too_old)?;
    print::warnings(&listed.warnings);
    if args.json {
        return print::line(as_json(&listed));
    }
    print::line(describe(&listed, end_ms))
}

/// Describes who is on call in a shift: the person and their receiver, or else the fallback receiver.
pub(super) fn who(shift: &Shift) -> String {
    match &shift.person {
        Some(person) => format!("{person} ({})", shift.receiver),
        None => format!("nobody; {} is notified", shift.receiver),
    }
}

fn describe(listed: &GetOnCallResponse, end_ms: i64) -> String {
    if listed.schedules.is_empty() && listed.overrides.is_empty() {
        return "there is no schedule; add `on_call` to a receiver of the notification configuration"
            .to_owned();
    }
    let mut rows = table::table(["schedule", "from", "until", "on call", "by"], &[]);
    for schedule in &listed.schedules {
        for shift in &schedule.shifts {
            let by = shift.override_id.as_ref().map(|id| format!("override {id}"));
            rows.add_row([
                one_line(&schedule.name),
                show(shift.start_ms, Some(schedule)),
                if shift.end_ms < end_ms {
                    show(shift.end_ms, Some(schedule))
                } else {
                    "later".to_owned()
                },
                one_line(&who(shift)),
                one_line(&by.or(shift.layer.clone()).unwrap_or_default()),
            ]);
        }
    }
    let mut out = rows.to_string();
    for one in &listed.overrides {
        let schedule = listed
            .schedules
            .iter()
            .find(|schedule| schedule.name == one.schedule);
        let from = show(one.start_ms, schedule);
        let to = show(one.end_ms, schedule);
        let mut line = format!(
            "override {}: {} for {} from {from} to {to}, by {}",
            one.id, one.person, one.schedule, one.created_by
        );
        if !one.comment.is_empty() {
            line += &format!(" ({})", one.comment);
        }
        if let Some(why) = &one.unused {
            line += &format!("; it has no effect, because {why}");
        }
        out += &format!("\n{}", one_line(&line));
    }
    out
}

fn as_json(listed: &GetOnCallResponse) -> Value {
    let shift = |shift: &Shift| {
        json!({
            "startMs": shift.start_ms,
            "endMs": shift.end_ms,
            "person": shift.person,
            "receiver": shift.receiver,
            "layer": shift.layer,
            "override": shift.override_id,
        })
    };
    let schedules = listed.schedules.iter().map(|schedule| {
        json!({
            "name": schedule.name,
            "location": schedule.location,
            "fallback": schedule.fallback,
            "shifts": schedule.shifts.iter().map(shift).collect::<Value>(),
        })
    });
    let overrides = listed.overrides.iter().map(|one| {
        json!({
            "id": one.id,
            "schedule": one.schedule,
            "person": one.person,
            "startMs": one.start_ms,
            "endMs": one.end_ms,
            "createdBy": one.created_by,
            "comment": one.comment,
            "unused": one.unused,
        })
    });
    json!({"schedules": schedules.collect::<Value>(), "overrides": overrides.collect::<Value>()})
}

#[cfg(test)]
mod tests {
    use quorate_client::Override;

    use super::*;

    #[test]
    fn shifts_are_listed_with_gaps_and_overrides() {
        let shift = |hour: i64, person: Option<&str>| Shift {
            start_ms: hour * 3_600_000,
            end_ms: (hour + 1) * 3_600_000,
            person: person.map(str::to_owned),
            receiver: person.map_or("team", |_| "phone").to_owned(),
            layer: person.map(|_| "weekly".to_owned()),
            override_id: None,
        };
        let listed = GetOnCallResponse {
            schedules: vec![OnCallSchedule {
                name: "db".into(),
                location: "Europe/Berlin".into(),
                shifts: vec![shift(0, Some("ann")), shift(1, None)],
                ..OnCallSchedule::default()
            }],
            overrides: vec![Override {
                id: "7".into(),
                schedule: "db".into(),
                person: "bob".into(),
                created_by: "ann".into(),
                unused: Some("there is no person \"bob\"".into()),
                ..Override::default()
            }],
            ..GetOnCallResponse::default()
        };
        assert_listing!("shifts", describe(&listed, 7_200_000), as_json(&listed));
    }
}
