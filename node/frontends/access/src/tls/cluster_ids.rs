//! Decides which cluster a certificate or a CA stands for, and whether it may open a data directory.

use std::fmt;

use quorate_fault::mutant;

/// The ids of the clusters that a certificate or a CA stands for.
///
/// A node's certificate names one id. A CA with which pods sign their own certificates has several ids, because release
/// 0.6.0 derived the id from the bytes of the CA's subject, and different programs encode the same subject differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterIds {
    /// The id that a new cluster gets.
    preferred: String,
    former: Vec<String>,
}

/// The data belongs to a cluster that the certificates don't stand for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignCluster {
    /// The cluster of the certificates.
    pub certified: String,
    /// The cluster of the data.
    pub stored: String,
}

impl ClusterIds {
    /// Returns the ids for a certificate that names this cluster, and so has no other id.
    pub fn named(cluster: &str) -> ClusterIds {
        ClusterIds::new(cluster.to_owned(), Vec::new())
    }

    pub(super) fn new(preferred: String, mut former: Vec<String>) -> ClusterIds {
        former.retain(|id| *id != preferred);
        ClusterIds { preferred, former }
    }

    /// Checks that a data directory that belongs to the cluster `stored` may be opened, and returns that id.
    ///
    /// # Errors
    /// If `stored` isn't one of these ids.
    pub fn open<'a>(&self, stored: &'a str) -> Result<&'a str, ForeignCluster> {
        let is_own = self.preferred == stored || self.former.iter().any(|id| id == stored);
        if is_own || mutant!("any_ca_opens_data") {
            return Ok(stored);
        }
        Err(ForeignCluster {
            certified: self.preferred.clone(),
            stored: stored.to_owned(),
        })
    }

    /// Chooses the id for a node without data, given the cluster ids that other nodes have `reported`. If one of the
    /// former ids (those of release 0.6.0) is reported, it is chosen, because the reporting node can only have got it
    /// from existing data. Otherwise the preferred id is chosen. Ids of other clusters are ignored.
    pub fn choose(&self, reported: &[String]) -> &str {
        let former = self.former.iter().find(|id| reported.contains(id));
        former
            .filter(|_| !mutant!("empty_pod_ignores_former_id"))
            .unwrap_or(&self.preferred)
    }
}

impl ForeignCluster {
    /// The message for a node that has its certificate in `certificates_dir`.
    pub fn for_machines(&self) -> String {
        let stored = &self.stored;
        format!(
            "{self}. If the data is the right one, restore its certificates, or move the cluster to a new CA: run \
             `quorate cert init --cluster-id {stored} --hosts ID=HOST --out DIR` with all nodes, and give each its directory \
             as certificates_dir"
        )
    }

    /// The message for a pod that mounts its CA from the Secret `secret`.
    pub fn for_pods(&self, secret: &str) -> String {
        let stored = &self.stored;
        format!(
            "{self}. If the volume is the right one, restore the Secret {secret}, or move the cluster to a new CA: run \
             `quorate cert init --cluster-id {stored} --secret {secret} | kubectl apply --filename -` in this namespace"
        )
    }
}

impl fmt::Display for ForeignCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ForeignCluster { certified, stored } = self;
        write!(
            f,
            "the certificates are for cluster {certified}, and the data belongs to another cluster, {stored}"
        )
    }
}

impl std::error::Error for ForeignCluster {}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids() -> ClusterIds {
        ClusterIds::new("new".into(), vec!["new".into(), "old".into()])
    }

    #[test]
    fn only_the_data_of_its_own_clusters_opens() {
        assert_eq!(["new", "old"].map(|id| ids().open(id)), [Ok("new"), Ok("old")]);
        for ids in [ids(), ClusterIds::named("new")] {
            let foreign = ids.open("other").unwrap_err();
            assert_eq!((&*foreign.certified, &*foreign.stored), ("new", "other"));
        }
    }

    #[test]
    fn an_empty_node_takes_the_id_of_those_with_data() {
        for (reported, chosen) in [
            (&[][..], "new"),
            (&["other"], "new"),
            (&["new", "other", "old"], "old"),
        ] {
            let reported: Vec<String> = reported.iter().map(ToString::to_string).collect();
            assert_eq!(ids().choose(&reported), chosen, "{reported:?}");
        }
    }
}
