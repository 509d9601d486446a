//! `quorate audit`: the audit log of changes and denied requests.

use std::time::Duration;

use clap::Args;
use comfy_table::ColumnConstraint;
use quorate_client::{Change, Refusal};
use quorate_sorting::Order as _;
use serde_json::{Value, json};

use super::connect::{NodesArgs, parse_duration};
use super::print::one_line;
use super::time::{now_ms, show_second};
use super::{print, table};

/// Show the audit log: recent changes and denied requests.
#[derive(Debug, Args)]
pub struct AuditArgs {
    /// Show only entries newer than this, such as 2h.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    since: Option<Duration>,
    /// Show only entries of users and tokens whose name contains this text.
    #[arg(long, value_name = "NAME")]
    who: Option<String>,
    /// Print one line of JSON for each entry.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// Runs `quorate audit`.
pub async fn run(args: AuditArgs) -> anyhow::Result<()> {
    let since_ms = args.since.map_or(i64::MIN, |since| {
        now_ms().saturating_sub(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    });
    let client = args.nodes.client().await?;
    let changes = client.changes().await?.into_iter();
    let mut records: Vec<Record> = changes
        .map(|request| Record {
            request,
            refused: None,
        })
        .collect();
    for report in client.refusals().await? {
        if !report.error.is_empty() {
            print::note(format_args!(
                "the refusals of node {} are missing: {}",
                report.node, report.error
            ));
        }
        records.extend(
            report
                .refusals
                .into_iter()
                .map(|refusal| Record::refused(report.node, refusal)),
        );
    }
    records.retain(|Record { request, .. }| {
        request.time_ms >= since_ms && args.who.as_ref().is_none_or(|who| request.who.contains(who))
    });
    records.order_by_key(|record| record.request.time_ms);
    if args.json {
        records.iter().try_for_each(|record| print::line(as_json(record)))
    } else {
        print::text(describe(&records, table::terminal_width()))
    }
}

struct Record {
    request: Change,
    /// If the request was denied: the id of the node that denied it, and that node's record of the refusal.
    refused: Option<(u64, Refusal)>,
}

impl Record {
    fn refused(node: u64, refusal: Refusal) -> Record {
        let request = Change {
            time_ms: refusal.last_ms,
            who: refusal.who.clone(),
            from: refusal.from.clone(),
            what: refusal.what.clone(),
        };
        Record {
            request,
            refused: Some((node, refusal)),
        }
    }
}

fn describe(records: &[Record], width: usize) -> String {
    if records.is_empty() {
        return "the audit log is empty\n".to_owned();
    }
    let mut rows = table::table(["time", "who", "from", "what"], &[]);
    rows.set_width(u16::try_from(width).unwrap_or(u16::MAX));
    if let Some(time) = rows.column_mut(0) {
        time.set_constraint(ColumnConstraint::ContentWidth);
    }
    for Record { request, refused } in records {
        let mut what = one_line(&request.what);
        if let Some((node, Refusal { times, why, .. })) = refused {
            what += &format!("\nrefused {times}× by node {node}: {}", one_line(why));
        }
        rows.add_row([
            show_second(request.time_ms),
            one_line(&request.who),
            request.from.clone(),
            what,
        ]);
    }
    format!("{rows}\n")
}

fn as_json(Record { request, refused }: &Record) -> Value {
    let refused = refused.as_ref().map(|(node, refusal)| {
        json!({"node": node, "why": refusal.why, "times": refusal.times, "firstMs": refusal.first_ms})
    });
    json!({"timeMs": request.time_ms, "who": request.who, "from": request.from, "what": request.what, "refused": refused})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_fits_a_terminal() {
        let refusal = Refusal {
            who: "token grafana".into(),
            from: "2001:db8::1234:5678".into(),
            what: "POST /alertmanager/api/v2/silences".into(),
            why: "token grafana may not do this: it needs rules@team-a; ".repeat(3),
            times: 2,
            ..Refusal::default()
        };
        let records = [Record::refused(3, refusal)];
        let text = describe(&records, 80);
        assert_listing!("audit", text, as_json(&records[0]));
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }
}
