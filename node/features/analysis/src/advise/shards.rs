//! Finds shards that hold far more series than the others. The series of all tenants are counted, but only the caller's
//! own targets are named.

use std::collections::BTreeMap;

use quorate_analysis_api::advise::{Advice, Kind};
use quorate_api::{ApiError, Cardinality, Overview};
use quorate_sorting::Order as _;

use super::run::{AdviceRun, HOUR_MS, selector};

/// The minimum number of series that a shard must have to be reported. A smaller shard burdens no node, however uneven
/// the shards are.
const MIN_SERIES: u64 = 10_000;
/// The maximum number of instances that are examined, starting with the largest. It is also the maximum number of jobs
/// that are examined for each instance.
const MAX_INSTANCES: usize = 5;

pub(super) async fn check(
    run: &mut AdviceRun<'_>,
    overview: &Overview,
    statistics: &Cardinality,
) -> Result<(), ApiError> {
    let mut series: BTreeMap<u32, u64> = overview.slots.keys().map(|shard| (*shard, 0)).collect();
    for replica in overview
        .reports
        .values()
        .flatten()
        .flat_map(|report| &report.replicas)
    {
        series
            .entry(replica.group)
            .and_modify(|count| *count = replica.series.max(*count));
    }
    for (shard, count, mean) in hot(&series).into_iter().take(run.params.limit) {
        let mut evidence =
            format!("It holds {count} series of all tenants, and the other shards {mean} on average.");
        let action = match largest_target(run, statistics, shard, count).await? {
            Some((target, of_target)) => {
                evidence += &format!(" The target {target} has {of_target} series.");
                format!(
                    "# A target's series stay together. Split it into targets with different `instance` labels, or drop \
                     its largest metrics:\n{}",
                    run.query_command(&format!("topk(10, count by (__name__) ({target}))"))
                )
            }
            None => format!(
                "# No large target of this tenant explains it. Look for a large `instance` in each tenant, by --tenant:\n{}",
                run.command("tsdb analyze")
            ),
        };
        run.add(Advice {
            kind: Kind::HotShard,
            subject: format!("shard {shard}"),
            evidence,
            saving: format!("up to {} series on this shard", count - mean),
            amount: count - mean,
            action,
        });
    }
    Ok(())
}

/// Returns the shards that have more than twice the mean number of series of the other shards, largest first. Each item
/// is the shard, its number of series, and that mean.
fn hot(series: &BTreeMap<u32, u64>) -> Vec<(u32, u64, u64)> {
    let all = series.values().sum::<u64>();
    let others = series.len().saturating_sub(1) as u64;
    let hot = series.iter().filter_map(|(&shard, &count)| {
        let mean = (all - count).checked_div(others)?;
        (count >= MIN_SERIES && count > 2 * mean).then_some((shard, count, mean))
    });
    let mut hot: Vec<_> = hot.collect();
    hot.order_by_key(|(_, count, _)| std::cmp::Reverse(*count));
    hot
}

/// Finds a target of the tenant that has at least a tenth of the shard's series. Returns its selector and its number of
/// series.
async fn largest_target(
    run: &AdviceRun<'_>,
    statistics: &Cardinality,
    shard: u32,
    of_shard: u64,
) -> Result<Option<(String, usize)>, ApiError> {
    let pairs = statistics.head.series_by_pair.iter();
    let instances = pairs.filter_map(|(pair, count)| Some((pair.strip_prefix("instance=")?, *count)));
    let large: Vec<_> = instances.filter(|(_, count)| *count >= of_shard / 10).collect();
    let start_ms = run.now_ms - HOUR_MS;
    for (instance, _) in large.into_iter().take(MAX_INSTANCES) {
        let of_instance = vec![selector(&[("instance", instance)])];
        for job in run
            .values("job", of_instance, start_ms)
            .await?
            .into_iter()
            .take(MAX_INSTANCES)
        {
            let target = selector(&[("job", &job), ("instance", instance)]);
            // A selector with both labels reads only the shards of its target.
            let (count, shards) = run.count(&target).await?;
            if count as u64 >= of_shard / 10 && shards.contains(&shard) {
                return Ok(Some((target, count)));
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_hot_if_it_is_large_and_has_twice_the_others() {
        let hot = |counts: &[u64]| hot(&(1..).zip(counts.iter().copied()).collect());
        assert_eq!(hot(&[4_000, 10_001, 6_000]), [(2, 10_001, 5_000)]);
        for even in [&[4_000, 10_000, 6_000][..], &[0, 9_999], &[1_000_000], &[]] {
            assert_eq!(hot(even), []);
        }
    }
}
