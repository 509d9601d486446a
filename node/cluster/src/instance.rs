//! The instances of a cluster, and which of two instances has to stop serving when they find each other.
//!
//! If all nodes start without their volumes, they can't know that they had data, and they bootstrap a second cluster.
//! As soon as a member of the first cluster appears, the second cluster has to stop serving, so that clients don't
//! mistake it for the first (IDS-9).

use std::fmt;

use quorate_fault::mutant;
use quorate_proto::internal::HelloResponse;

/// How long after its bootstrap a cluster is suspected of having been created by accident. During this time it may have
/// to *yield*, which means to stop serving in favour of an earlier cluster. After this time, a node with an old disk
/// must not be able to stop the cluster.
const YOUNG_MS: u64 = 24 * 60 * 60 * 1_000;

/// A cluster since its bootstrap, its restore or its last recovery.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterInstance {
    /// The id that the certificates name, or a random one.
    pub cluster_id: String,
    /// Distinguishes instances that have the same id. It is empty if an older version took part in the bootstrap.
    pub origin: String,
}

impl ClusterInstance {
    /// Returns the instance of a cluster that begins without data at `now_ms`.
    pub fn empty(cluster_id: String, nonce: u64, now_ms: i64) -> ClusterInstance {
        let origin = format!("{nonce:016x}-{now_ms}");
        ClusterInstance { cluster_id, origin }
    }

    /// Returns the instance of a cluster that is restored from a backup.
    pub fn restored(cluster_id: String, nonce: u64) -> ClusterInstance {
        let origin = format!("{nonce:016x}");
        ClusterInstance { cluster_id, origin }
    }

    /// The cluster instance that a peer belongs to, if any.
    pub fn of_peer(response: &HelloResponse) -> Option<ClusterInstance> {
        (!response.cluster_id.is_empty()).then(|| ClusterInstance {
            cluster_id: response.cluster_id.clone(),
            origin: response.origin.clone(),
        })
    }

    /// Whether one of the two instances descends from the other through recoveries.
    pub fn differs_by_recovery(&self, other: &ClusterInstance) -> bool {
        let own = self.to_string();
        let other = other.to_string();
        is_recovered_from(&own, &other) || is_recovered_from(&other, &own)
    }

    /// Whether this cluster has to stop serving while a member of `other` looks for its nodes. That is the case if this
    /// cluster began empty, began later than `other`, and either is less than a day old or has yielded before. An
    /// `other` whose origin has no time counts as earlier. Instances that differ only by recoveries never yield to each
    /// other.
    pub fn yields_to(&self, other: &ClusterInstance, has_yielded: bool, now_ms: i64) -> bool {
        let Some(began_ms) = self
            .began_empty_ms()
            .filter(|_| !mutant!("second_cluster_serves"))
        else {
            return false;
        };
        (began_ms.abs_diff(now_ms) < YOUNG_MS || has_yielded)
            && other.began_empty_ms().is_none_or(|other_ms| other_ms < began_ms)
            && !self.differs_by_recovery(other)
    }

    /// Returns when the cluster was bootstrapped, or `None` if it didn't begin empty or its origin has no time. It also
    /// returns `None` after a recovery, because an operator has then chosen this cluster. A recovery shows as a suffix
    /// of the origin.
    pub(crate) fn began_empty_ms(&self) -> Option<i64> {
        self.origin.split_once('-')?.1.parse().ok()
    }
}

impl fmt::Display for ClusterInstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&instance_name(&self.cluster_id, &self.origin))
    }
}

/// Returns the name of one instance of a cluster. The name includes the origin, so an older version, which compares
/// whole names, also refuses another origin.
pub fn instance_name(cluster_id: &str, origin: &str) -> String {
    match origin {
        "" => cluster_id.to_owned(),
        origin => format!("{cluster_id}/{origin}"),
    }
}

/// Whether the [instance](instance_name) `later` descends from `earlier` through recoveries. Each recovery appends a
/// dot and a random number to the origin.
pub fn is_recovered_from(later: &str, earlier: &str) -> bool {
    let rest = later.strip_prefix(earlier);
    rest.is_some_and(|rest| rest.starts_with('.') || rest.starts_with("/."))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;

    fn recovered(instance: &ClusterInstance) -> ClusterInstance {
        ClusterInstance {
            origin: format!("{}.0000000000000001", instance.origin),
            ..instance.clone()
        }
    }

    #[test]
    fn only_a_young_empty_cluster_yields_and_only_to_an_earlier_one() {
        let young = ClusterInstance::empty("c".into(), 1, NOW_MS);
        let earlier = ClusterInstance::empty("c".into(), 2, NOW_MS - 1);
        let restored = ClusterInstance::restored("c".into(), 3);
        for other in [
            &earlier,
            &restored,
            &recovered(&earlier),
            &ClusterInstance::default(),
        ] {
            assert!(young.yields_to(other, false, NOW_MS), "{other}");
            assert!(!other.yields_to(&young, false, NOW_MS), "{other}");
            assert!(!young.yields_to(other, false, NOW_MS + YOUNG_MS.cast_signed()));
            assert!(young.yields_to(other, true, 2 * NOW_MS));
        }
        assert!(
            !young.yields_to(&young, false, NOW_MS) && !young.yields_to(&recovered(&young), false, NOW_MS)
        );
    }
}
