//! `quorate rules list` and `show`: the active rules and their health.

use anyhow::bail;
use clap::Args;
use quorate_alerting::rules::Language;
use quorate_client::{RuleGroupStatus, SearchRulesRequest};
use quorate_proto::RULE_SUSPENDED;
use quorate_sorting::Order as _;
use serde_json::{Value, json};

use crate::connect::ConnectArgs;
use crate::print::counted;
use crate::print::{self, one_line};
use crate::table;
use crate::time::show_second;

const NO_RULES: &str = "there are no rules; `quorate rules apply FILE` adds some";

/// Flags of `quorate rules list`.
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Show only the rules of this namespace.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Show only rules that are failing or suspended. With --json, their whole groups are shown.
    #[arg(long)]
    failed: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let wanted = SearchRulesRequest {
        namespace: args.namespace.clone().unwrap_or_default(),
        only_failed: args.failed,
        with_yaml: args.json,
    };
    let groups = match client.search_rules(&wanted).await {
        Err(error) if error.is_unknown_method() => {
            let mut groups = client.rules().await?;
            groups.retain(|group| {
                args.namespace
                    .as_ref()
                    .is_none_or(|name| *name == group.namespace)
            });
            groups.retain(|group| !args.failed || group.rules.iter().any(|rule| !rule.last_error.is_empty()));
            groups
        }
        groups => groups?,
    };
    crate::ruler_health::warn(&client).await;
    if args.json {
        return print::line(groups.iter().map(as_json).collect::<Value>());
    }
    match (groups.as_slice(), &args.namespace) {
        ([], _) if args.failed => print::line("no rule has failed"),
        ([], Some(name)) => print::line(format!("there are no rules in namespace {name}")),
        ([], None) => print::line(NO_RULES),
        _ => print::line(describe(&groups, args.failed)),
    }
}

pub(super) async fn show(namespace: Option<&str>, connect: &ConnectArgs) -> anyhow::Result<()> {
    let mut groups = connect.client().await?.rules().await?;
    groups.retain(|group| namespace.is_none_or(|name| name == group.namespace));
    groups.order_by(|a, b| a.namespace.cmp(&b.namespace));
    match (groups.as_slice(), namespace) {
        ([], Some(name)) => bail!("there are no rules in namespace {name}; `quorate rules list` shows all"),
        ([], None) => bail!(NO_RULES),
        _ => {}
    }
    let files: Vec<String> = groups
        .chunk_by(|a, b| a.namespace == b.namespace)
        .map(as_file)
        .collect();
    print::text(files.join("---\n"))
}

/// Formats the groups of one namespace as a rule file.
fn as_file(groups: &[RuleGroupStatus]) -> String {
    let namespace = groups.first().map_or("", |group| &group.namespace);
    let mut text = format!("# namespace {}\ngroups:\n", one_line(namespace));
    for group in groups {
        text.push_str(&format!(
            "- {}\n",
            group.yaml.trim_end_matches('\n').replace('\n', "\n  ")
        ));
    }
    text
}

/// Returns the language of a group, or the default if the node is too old to send one.
fn language_of(group: &RuleGroupStatus) -> Language {
    group.language.parse().unwrap_or_default()
}

fn describe(groups: &[RuleGroupStatus], only_failed: bool) -> String {
    let mut rows = table::table(["namespace", "group", "rule", "state", "last evaluation"], &[]);
    let mut all = 0;
    let mut failed = 0;
    for group in groups {
        let name = match language_of(group) {
            Language::PromQl => group.name.clone(),
            other => format!("{} ({other})", group.name),
        };
        for rule in group
            .rules
            .iter()
            .filter(|rule| !only_failed || !rule.last_error.is_empty())
        {
            all += 1;
            failed += u64::from(!rule.last_error.is_empty());
            let state = match (rule.last_error.as_str(), rule.firing, rule.pending) {
                ("", 0, 0) if group.last_evaluation_ms == 0 => "new".to_owned(),
                ("", 0, 0) if rule.is_alert => "inactive".to_owned(),
                ("", 0, 0) => "recording".to_owned(),
                ("", 0, pending) => format!("{pending} pending"),
                ("", firing, 0) => format!("{firing} firing"),
                ("", firing, pending) => format!("{firing} firing, {pending} pending"),
                (error, ..) if error.starts_with(RULE_SUSPENDED) => error.to_owned(),
                (error, 0, _) => format!("failed: {error}"),
                (error, firing, _) => format!("{firing} firing, failed: {error}"),
            };
            let last = match group.last_evaluation_ms {
                0 => "not yet".to_owned(),
                at_ms => show_second(at_ms),
            };
            rows.add_row([&group.namespace, &name, &rule.name, &state, &last].map(|cell| one_line(cell)));
        }
    }
    let all = format!(
        "{} in {}",
        counted(all, "rule"),
        counted(groups.len() as u64, "group")
    );
    match failed {
        failed if failed == 0 || only_failed => format!("{rows}\n{all}"),
        failed => format!("{rows}\n{all}; {failed} failed or suspended; use --failed to show only those"),
    }
}

fn as_json(group: &RuleGroupStatus) -> Value {
    let rules = group.rules.iter().map(|rule| {
        json!({
            "name": rule.name,
            "alert": rule.is_alert,
            "lastError": rule.last_error,
            "evaluationUs": rule.evaluation_us,
            "pending": rule.pending,
            "firing": rule.firing,
        })
    });
    json!({
        "namespace": group.namespace,
        "name": group.name,
        "language": language_of(group).as_str(),
        "intervalMs": group.interval_ms,
        "lastEvaluationMs": group.last_evaluation_ms,
        "rules": rules.collect::<Vec<_>>(),
        "yaml": group.yaml,
    })
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::RuleStatus;

    use super::*;

    #[test]
    fn each_rule_is_listed_with_its_state() {
        let rule = |name: &str, firing, error: &str| RuleStatus {
            name: name.into(),
            is_alert: !name.contains(':'),
            last_error: error.into(),
            firing,
            ..RuleStatus::default()
        };
        let groups = [RuleGroupStatus {
            namespace: "hosts".into(),
            name: "disks".into(),
            last_evaluation_ms: 60_000,
            rules: vec![
                rule("disk:free", 0, ""),
                rule("DiskFull", 2, ""),
                rule("DiskSlow", 0, "too many samples"),
            ],
            ..RuleGroupStatus::default()
        }];
        assert_listing!("rules", describe(&groups, false), as_json(&groups[0]));
        insta::assert_snapshot!("failed", describe(&groups, true));
    }
}
