//! Shard pruning: finds the shards that a selector can touch.

use quorate_ring::{Ring, target_key, target_keys};
use quorate_series::{Matcher, Values};

/// If a selector names more combinations of `job`, `instance` and metric name than this, all shards are read, because
/// the combinations would be spread over most shards anyway.
const TARGETS_MAX: usize = 64;

/// Returns the shards that may hold series matching `matchers`, in ascending order. If the matchers restrict `job` and
/// `instance` to known values, the result is the shards of those scrape targets. Otherwise it is all of `shards`.
/// Matchers with `=~` count too, because dashboards use them to select one value or several.
pub(super) fn shards_of(ring: &Ring, shards: &[u32], tenant: &str, matchers: &[Matcher]) -> Vec<u32> {
    let touched = matching_shards(ring, tenant, matchers);
    touched.unwrap_or_else(|| shards.to_vec())
}

fn matching_shards(ring: &Ring, tenant: &str, matchers: &[Matcher]) -> Option<Vec<u32>> {
    let jobs = fixed_values(matchers, "job")?;
    let instances = fixed_values(matchers, "instance")?;
    let metrics = fixed_values(matchers, "__name__");
    let metrics_count = metrics.map_or(1, Values::count);
    let targets = jobs
        .count()
        .saturating_mul(instances.count())
        .saturating_mul(metrics_count);
    if targets > TARGETS_MAX {
        return None;
    }
    let mut touched = Vec::new();
    for job in jobs.iter() {
        for instance in instances.iter() {
            // A series without job and instance is placed by its whole label set, so it may be in any shard.
            if job.is_empty() && instance.is_empty() {
                return None;
            }
            match metrics {
                Some(metrics) => touched.extend(
                    metrics
                        .iter()
                        .filter_map(|metric| target_key(tenant, job, instance, metric, ring.spread()))
                        .map(|key| ring.shard_of_key(key)),
                ),
                None => touched.extend(
                    target_keys(tenant, job, instance, ring.spread()).map(|key| ring.shard_of_key(key)),
                ),
            }
        }
    }
    touched.sort_unstable();
    touched.dedup();
    Some(touched)
}

/// Returns the values to which the matchers restrict the label `name`, or `None` if no matcher lists its values. If
/// several do, the shortest list is returned.
fn fixed_values<'m>(matchers: &'m [Matcher], name: &str) -> Option<Values<'m>> {
    let values = matchers
        .iter()
        .filter(|m| m.name() == name)
        .filter_map(Matcher::values);
    values.min_by_key(|values| values.count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_ring::{ShardWeight, shard_key};
    use quorate_series::{Labels, MatchOp};

    fn eq(name: &str, value: &str) -> Matcher {
        Matcher::new(MatchOp::Eq, name, value).unwrap()
    }

    #[test]
    fn pruning_keeps_the_shard_on_which_a_series_is_placed() {
        let all: Vec<u32> = (1..=16).collect();
        let weights: Vec<_> = all
            .iter()
            .map(|&shard| ShardWeight { shard, weight: 1.0 })
            .collect();
        let ring = Ring::build(1, 8, &weights).unwrap();
        for (job, instance) in [("node", "a:9100"), ("", "b"), ("node", "")] {
            for metric in ["up", "node_load1", "x"] {
                let labels =
                    Labels::from_pairs([("__name__", metric), ("instance", instance), ("job", job)]).unwrap();
                let some = |v: &'static str| (!v.is_empty()).then_some(v);
                let key = shard_key(
                    "t",
                    some(job),
                    some(instance),
                    metric,
                    labels.as_bytes(),
                    ring.spread(),
                );
                let placed = ring.shard_of_key(key);
                let target = [eq("job", job), eq("instance", instance)];
                assert!(shards_of(&ring, &all, "t", &target).contains(&placed));
                let one = [eq("__name__", metric), eq("job", job), eq("instance", instance)];
                assert_eq!(shards_of(&ring, &all, "t", &one), [placed]);
            }
        }
        assert_eq!(shards_of(&ring, &all, "t", &[eq("job", "node")]), all);
        assert_eq!(
            shards_of(&ring, &all, "t", &[eq("job", ""), eq("instance", "")]),
            all
        );
        let re = |name: &str, value: &str| Matcher::new(MatchOp::Re, name, value).unwrap();
        let of = |matchers: &[Matcher]| shards_of(&ring, &all, "t", matchers);
        let one =
            |job: &str, instance: &str| of(&[eq("job", job), eq("instance", instance), eq("__name__", "up")]);
        let up = re("__name__", "up");
        let chosen = [up.clone(), re("job", "node"), re("instance", r"a\.b:9100|(?:c)")];
        let mut both = [one("node", "a.b:9100"), one("node", "c")].concat();
        both.sort_unstable();
        both.dedup();
        assert_eq!(of(&chosen), both);
        let narrower = [chosen.as_slice(), &[eq("instance", "c")]].concat();
        assert_eq!(of(&narrower), one("node", "c"));
        for open in ["a.b:9100", ".*", "a|b.*"] {
            assert_eq!(
                of(&[up.clone(), eq("job", "node"), re("instance", open)]),
                all,
                "{open}"
            );
        }
        assert_eq!(
            of(&[re("job", "node|"), re("instance", "a|")]),
            all,
            "some have neither"
        );
        let not = Matcher::new(MatchOp::Nre, "job", "node").unwrap();
        assert_eq!(of(&[not, eq("instance", "a")]), all);
    }
}
