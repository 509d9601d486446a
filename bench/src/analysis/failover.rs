//! Checks whether a score depends on the node that computes it, or on that node's earlier queries.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use super::gauges::Gauges;
use super::queries::{self, HOUR_S, Labels, MINUTE_S, WEEK_S};
use super::report;
use crate::measure::now_ms;
use crate::servers::{Product, until};
use crate::tenant::Tenant;

const QUERY: &str = "anomaly_score(watched)";
const INTERVAL_S: i64 = 2 * MINUTE_S;
/// How long a node may fail to answer after another one was killed.
const FAILOVER: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of series, each with a week of samples.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    series: u32,
}

/// Returns the score of each series as raw bits. The API prints enough digits to recover them exactly.
fn scores(node: &Tenant, time_s: i64) -> Result<BTreeMap<Labels, u64>> {
    let series = until(FAILOVER, || queries::instant(node, QUERY, time_s))?;
    Ok(series
        .into_iter()
        .map(|(labels, score)| (labels, score.to_bits()))
        .collect())
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let mut cluster = Product::Quorate.start(directory)?;
    let nodes: Vec<Tenant> = cluster
        .targets
        .iter()
        .map(|target| Tenant::new("watch", vec![target.clone()]))
        .collect();
    let end_s = now_ms() / 1_000;
    let start_s = end_s - 2 * HOUR_S;
    let gauges = Gauges::new(args.series, INTERVAL_S, end_s - 10 * MINUTE_S);
    gauges.write(&nodes[0], start_s - WEEK_S, start_s)?;
    // The first node evaluates the scores while the samples arrive, as a node that evaluates a rule would. The other
    // nodes are queried only at the end.
    let mut expected = BTreeMap::new();
    for time_s in (start_s..end_s).step_by(INTERVAL_S as usize) {
        gauges.write(&nodes[0], time_s, time_s + INTERVAL_S)?;
        expected = scores(&nodes[0], time_s + INTERVAL_S)?;
    }
    let compare = |name, node: &Tenant| -> Result<_> {
        let found = scores(node, end_s)?;
        let equal = found
            .iter()
            .filter(|(labels, bits)| expected.get(*labels) == Some(bits))
            .count();
        Ok((
            name,
            equal.to_string(),
            args.series.to_string(),
            equal == args.series as usize,
        ))
    };
    let mut bars = vec![compare("scores of node 2 that equal those of node 1", &nodes[1])?];
    cluster.restart_first_node()?;
    bars.push(compare(
        "of node 1, after it was killed and restarted",
        &nodes[0],
    )?);
    cluster.kill_node(1)?;
    bars.push(compare("of node 3, while node 2 is dead", &nodes[2])?);
    report::print_bars(&bars);
    Ok(())
}
