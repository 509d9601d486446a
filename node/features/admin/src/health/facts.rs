//! What the health of the cluster is derived from.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_access::Expiring;
use quorate_api::{NoReport, NodeReport, Overview};
use quorate_cluster::groups::KindSpec;
use quorate_cluster::{LinkState, LinkStatus};
use quorate_fault::mutant;
use quorate_proto::v1::{BackupStatus, MembershipStatus};

/// How long a link has to be down before it is certain that the link has failed, rather than the node at its end. Until
/// then the node may be dead, because a peer's report of its links stays valid for 6 s even if the peer has died.
const STALE_LINKS: Duration = Duration::from_secs(7);

/// What one node knows at one moment.
pub(crate) struct Facts<'a> {
    /// The id of this node.
    pub own: u64,
    /// Milliseconds since the Unix epoch.
    pub now_ms: i64,
    pub overview: &'a Overview,
    /// The nodes that hold the voters of each group, including the groups that the overview doesn't list.
    pub voters: BTreeMap<u32, Vec<u64>>,
    /// The kinds of groups that this node knows.
    pub kinds: Vec<KindSpec>,
    /// The links of this node, and those that its peers have lately reported.
    pub links: Vec<LinkStatus>,
    /// For each node, a weighted count of the discovery and Kafka sources that it can't read. Nodes that don't report
    /// this count have no entry.
    pub failing_sources: BTreeMap<u64, u32>,
    /// The membership status, or `None` if the format level doesn't support membership changes yet.
    pub membership: Option<Result<MembershipStatus, String>>,
    pub backups: Result<BackupStatus, String>,
    /// How far the removal of expired data is behind the clock.
    pub removal_delay_ms: i64,
    /// The credentials that expire soon or have expired: tokens, and the certificates of this node and its clients.
    pub expiring: Vec<Expiring>,
}

impl Facts<'_> {
    /// Returns the nodes that are running. A node without a report still counts as up if a link to or from it works.
    /// The exception is a node whose first failed link went down less than `STALE_LINKS` ago: it may have just died,
    /// and the reports of its working links may be out of date.
    pub(super) fn up_nodes(&self) -> BTreeSet<u64> {
        let working = self.links.iter().filter(|link| link.state != LinkState::Down);
        let connected: BTreeSet<u64> = working.flat_map(|link| [link.from, link.to]).collect();
        let may_have_died = |node: u64| {
            let failed = self
                .links
                .iter()
                .filter(|link| link.to == node && link.state == LinkState::Down);
            failed
                .map(|link| link.age)
                .max()
                .is_some_and(|age| age < STALE_LINKS)
        };
        let is_up = |node: &u64| match self.overview.reports.get(node) {
            Some(Ok(_) | Err(NoReport::OlderVersion)) => true,
            _ => {
                connected.contains(node)
                    && !may_have_died(*node)
                    && !mutant!("broken_link_taken_for_dead_node")
            }
        };
        let nodes = self.overview.status.nodes.iter();
        nodes.map(|node| node.id).filter(is_up).collect()
    }

    pub(super) fn report(&self, node: u64) -> Option<&NodeReport> {
        self.overview.reports.get(&node)?.as_ref().ok()
    }

    /// Returns the name that messages use for the kind of `group`.
    pub(super) fn kind_of(&self, group: u32) -> &'static str {
        let kind = self.kinds.iter().find(|kind| kind.ids.contains(&group));
        kind.map_or("group", |kind| kind.name)
    }

    pub(super) fn known_membership(&self) -> Option<&MembershipStatus> {
        self.membership.as_ref()?.as_ref().ok()
    }

    /// The time that lies `age` before now, in milliseconds since the Unix epoch.
    pub(super) fn before_now_ms(&self, age: Duration) -> i64 {
        let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        self.now_ms.saturating_sub(age_ms)
    }
}
