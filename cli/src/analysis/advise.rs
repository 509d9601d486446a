//! `quorate advise`: what a tenant could drop, aggregate or scrape less often.

use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use quorate_analysis_api::advise::{AdviseParams, Report};

use crate::connect::{ConnectArgs, parse_duration};
use crate::print::{self, one_line};

/// Flags of `quorate advise`.
#[derive(Debug, Args)]
pub struct AdviseArgs {
    /// The period that the advice is based on. A metric must have been unread for this long, and an alert must have
    /// fired always or never.
    #[arg(long, default_value = "7d", value_parser = parse_duration, value_name = "DURATION")]
    history: Duration,
    /// The maximum number of lines of each kind.
    #[arg(long, default_value_t = AdviseParams::DEFAULT_LIMIT as u32, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate advise`.
pub async fn run(args: AdviseArgs) -> anyhow::Result<()> {
    let json = args
        .connect
        .client()
        .await?
        .advise(args.limit, args.history)
        .await?;
    if args.json {
        return print::line(json);
    }
    let report: Report = serde_json::from_str(&json)
        .context("can't read the advice; the node may be newer than this program")?;
    print::text(describe(&report))?;
    print::warnings(&report.warnings);
    Ok(())
}

/// Formats the report. Actions are not indented, so that they can be copied as they are.
fn describe(report: &Report) -> String {
    if report.advice.is_empty() {
        return "no advice\n".to_owned();
    }
    let mut sections = Vec::new();
    for lines in report.advice.chunk_by(|one, next| one.kind == next.kind) {
        let title = lines[0].kind.title();
        let mut text = format!("{title}\n{}\n", "─".repeat(title.len()));
        for line in lines {
            let [subject, saving, evidence] =
                [&line.subject, &line.saving, &line.evidence].map(|text| one_line(text));
            text += &format!("\n{subject}: saves {saving}\n{evidence}\n{}\n", line.action);
        }
        sections.push(text);
    }
    sections.join("\n")
}

#[cfg(test)]
mod tests {
    use quorate_analysis_api::advise::{Advice, Kind};

    use super::*;

    #[test]
    fn lines_are_grouped_by_kind_and_a_name_adds_no_line() {
        let line = |kind, subject: &str| Advice {
            kind,
            subject: subject.to_owned(),
            evidence: "Why.".to_owned(),
            saving: "2 series".to_owned(),
            amount: 2,
            action: "# Where.\nkey: value".to_owned(),
        };
        let report = Report {
            advice: vec![
                line(Kind::Churn, "a\nb"),
                line(Kind::Churn, "c"),
                line(Kind::HotShard, "d"),
            ],
            warnings: Vec::new(),
        };
        insta::assert_snapshot!("advice", describe(&report));
        assert_eq!(describe(&Report::default()), "no advice\n");
    }
}
