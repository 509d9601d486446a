//! `quorate rules backfill`: writes what recording rules would have recorded.

use std::collections::{BTreeSet, HashMap, HashSet};

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_alerting::rules::{Compiled, GroupContext, Rule, RuleGroup, RuleKind, RuleResult, STALE};
use quorate_api::histogram_message;
use quorate_client::{Client, RangeWindow};
use quorate_query::value::Value;
use quorate_series::Labels;
use quorate_terminal::progress::Progress;
use quorate_transfer::Sender;

use super::order::by_dependency;
use super::past::{PastArgs, Pieces};
use crate::print::counted;
use crate::print::{self, one_line};

/// Flags of `quorate rules backfill`.
#[derive(Debug, Args)]
pub(super) struct BackfillArgs {
    #[command(flatten)]
    past: PastArgs,
}

pub(super) async fn run(BackfillArgs { past }: BackfillArgs) -> anyhow::Result<()> {
    let groups = past.groups(RuleKind::Recording)?;
    let mut windows = HashMap::new();
    for (group, window) in groups.iter().zip(past.windows(&groups)?) {
        windows.insert(group.interval_ms, window);
    }
    let rules = groups
        .iter()
        .flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
    let (rules, circular) = by_dependency(&rules.collect::<Vec<_>>());
    for name in circular {
        print::note(format_args!(
            "warning: {name} may depend on its own results, which a backfill can't take into account"
        ));
    }
    let client = past.connect.client().await?;
    let mut incomplete = 0;
    let mut advice = BTreeSet::new();
    for (group, rule) in rules {
        let mut sender = Sender::new(&client);
        let window = *windows.get(&group.interval_ms).context("a group has no ticks")?;
        let failed = backfill(&client, (group, rule), window, &mut sender).await?;
        let totals = sender.totals;
        let failure = failed
            .as_ref()
            .map(|what| format!("; {what}"))
            .unwrap_or_default();
        print::line(one_line(&format!(
            "{}: {}{failure}",
            rule.name,
            totals.describe()
        )))?;
        incomplete += u64::from(failed.is_some() || totals.refused() > 0);
        advice.extend(totals.advice());
    }
    advice.into_iter().for_each(print::note);
    ensure!(
        incomplete == 0,
        "samples of {} are missing; the others are stored",
        counted(incomplete, "rule")
    );
    Ok(())
}

/// Writes the samples of one rule. Returns which evaluations failed, if any did.
async fn backfill(
    client: &Client,
    (group, rule): (&RuleGroup, &Rule),
    window: RangeWindow,
    sender: &mut Sender,
) -> anyhow::Result<Option<String>> {
    let compiled = Compiled::new(group, rule);
    let mut pieces = Pieces::new(client, rule, window);
    let mut progress = Progress::default();
    let mut written: HashSet<Labels> = HashSet::new();
    while let Some(piece) = pieces.next().await? {
        let mut series: HashMap<Labels, Vec<(i64, RuleResult)>> = HashMap::new();
        for (time_ms, result) in piece {
            let query = |_: &str| Err("a recording rule has no templates".into());
            let samples = match compiled.evaluate(
                time_ms,
                Value::Vector(result),
                &[],
                &query,
                GroupContext::default(),
            ) {
                Ok(evaluation) => evaluation.samples,
                Err(error) => {
                    pieces.failures.add(time_ms, error);
                    continue;
                }
            };
            let present: HashSet<Labels> = samples.iter().map(|sample| sample.labels.clone()).collect();
            // Write a stale marker for each series that has ended. Otherwise queries would see it for five more
            // minutes.
            let ended = written.difference(&present).map(|labels| RuleResult {
                labels: labels.clone(),
                value: STALE,
                histogram: None,
            });
            for sample in samples.into_iter().chain(ended) {
                series
                    .entry(sample.labels.clone())
                    .or_default()
                    .push((time_ms, sample));
            }
            written = present;
        }
        for (labels, samples) in series {
            send(sender, &labels, &samples).await?;
        }
        progress.show(sender.totals.acknowledged());
    }
    sender.drain().await?;
    progress.end();
    Ok(pieces.failures.describe())
}

async fn send(sender: &mut Sender, labels: &Labels, samples: &[(i64, RuleResult)]) -> anyhow::Result<()> {
    let labels: Vec<_> = labels
        .iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    for run in samples.chunk_by(|(_, one), (_, next)| one.histogram.is_some() == next.histogram.is_some()) {
        let histograms = run.iter().filter_map(|(time_ms, sample)| {
            Some(histogram_message::message(*time_ms, sample.histogram.as_ref()?))
        });
        let histograms: Vec<_> = histograms.collect();
        if histograms.is_empty() {
            let numbers: Vec<_> = run
                .iter()
                .map(|(time_ms, sample)| (*time_ms, sample.value.to_bits()))
                .collect();
            sender.add(&labels, &numbers).await?;
        } else {
            sender.add_histograms(&labels, &histograms).await?;
        }
    }
    Ok(())
}
