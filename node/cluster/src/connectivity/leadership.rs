//! Decides whether a leader should hand its group over to another voter (AVL-2).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_fault::mutant;

use super::hold_down::HoldDown;
use super::rating::{Drawback, Rating, Voters};
use super::table::Connectivity;

/// For this long after a node's service discovery or Kafka source has recovered, the recovery doesn't make that node a
/// better leader. Nodes retry a failed source within 30 s, so after a common outage, one node recovers up to that long
/// before the others.
const SOURCE_RECOVERY: Duration = Duration::from_secs(35);

/// Returns how long a drawback has to last before it counts. There are three reasons to wait: a link that is down may
/// be about to get a relay, a leader notices a lost quorum only after a while, and nodes notice a failing source at
/// different moments.
fn min_duration(drawback: Drawback) -> Duration {
    match drawback {
        Drawback::CutOff | Drawback::SlowLinks => Duration::from_millis(900),
        Drawback::CannotCommit => Duration::from_millis(1_900),
        Drawback::FailingSources => Duration::from_millis(2_900),
    }
}

/// A node to which a leader should give its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handover {
    /// The given node is a better leader than this node, which has the given drawback. The group should be handed over
    /// at once.
    GiveWay(u64, Drawback),
    /// The preferred node would be as good a leader as this node, and has been for a while.
    Preferred(u64),
}

/// What [`LeaderChoice`] needs to know of a group that this node leads.
pub struct Candidates<'a> {
    /// The id of the group, which is used to spread groups over equally good nodes.
    pub group: u32,
    /// Whether a majority of the group responds to this node's heartbeats.
    pub has_quorum: bool,
    /// The voters that shouldn't lead unless the group depends on them, such as the voters on draining nodes.
    pub last_resorts: &'a [u64],
    /// The node that should lead if all are equally good.
    pub preferred: Option<u64>,
}

/// Another voter, compared with this node.
#[derive(Debug, Default)]
struct Rival {
    rating: Rating,
    incarnation: Option<u64>,
    has_same_rules: bool,
    hold_down: HoldDown,
    /// When one of the voter's service discovery or Kafka sources last recovered from a failure.
    source_recovered: Option<Duration>,
    /// Whether the voter has been as good as this node for long enough, and can be elected.
    is_steady: bool,
    better_since: Option<Duration>,
    /// The reason why this node should hand its groups over to the voter now, or `None` if it shouldn't.
    outdoes_by: Option<Drawback>,
}

/// Compares this node with the other voters of a group, at each call of `update`. Groups with the same voters share one
/// instance.
#[derive(Debug, Default)]
pub struct LeaderChoice {
    own: Rating,
    rivals: BTreeMap<u64, Rival>,
}

impl LeaderChoice {
    /// Rates all `voters` again. `may_lead` says whether a node responds and wants leadership.
    pub fn update(
        &mut self,
        links: &Connectivity,
        voters: &Voters,
        may_lead: impl Fn(u64) -> bool,
        now: Duration,
    ) {
        self.own = links.rating(links.own, voters, now);
        let gets_only_heartbeats = |node: u64| may_lead(node) && !links.is_usable(node);
        // `without_entries` are the voters to which this node can't send Raft entries. They include the voters that
        // don't even get heartbeats. A wrong MTU can be the cause for those voters too, because it also stops the
        // heartbeats on a link that needs a new connection.
        let without_entries = voters.nodes.iter().filter(|node| !links.is_usable(**node));
        let cannot_commit = without_entries.count() * 2 > voters.nodes.len()
            && voters.nodes.iter().copied().any(gets_only_heartbeats)
            && !mutant!("leader_stays_in_black_hole");
        for node in voters.nodes.iter().copied().filter(|node| *node != links.own) {
            let rival = self.rivals.entry(node).or_default();
            let incarnation = links.incarnation(node);
            if rival.incarnation != incarnation {
                // The voter has restarted. Its history is forgotten, because a restart is no sign of a link that flaps.
                *rival = Rival {
                    incarnation,
                    ..Rival::default()
                };
            }
            let rating = links.rating(node, voters, now);
            if rating.has_fewer_failing_sources_than(&rival.rating) {
                rival.source_recovered = Some(now);
            }
            rival.rating = rating;
            rival.has_same_rules = links.has_same_rules(node);
            let is_able = may_lead(node) && links.is_usable(node) && rival.rating.has_majority;
            let drawback = if cannot_commit {
                gets_only_heartbeats(node).then_some(Drawback::CannotCommit)
            } else {
                self.own.drawback(&rival.rating).filter(|_| is_able)
            };
            rival.observe_steadiness(&self.own, is_able, now);
            rival.observe_drawback(drawback, now);
        }
    }

    /// Whether this node should hand its leadership over to `node`.
    pub fn is_outdone_by(&self, node: u64) -> bool {
        self.rivals
            .get(&node)
            .is_some_and(|rival| rival.outdoes_by.is_some())
    }

    /// Whether `node` would give the leadership of a group back at once, because more nodes are cut off from `node`
    /// than from this node.
    pub fn would_give_back(&self, node: u64) -> bool {
        let rival = self.rivals.get(&node);
        rival.is_some_and(|rival| rival.rating.cut_links > self.own.cut_links)
    }

    /// Returns those of `nodes` for which no other node in `nodes` is clearly better.
    pub fn best_of(&self, nodes: &[u64]) -> Vec<u64> {
        let rating = |node: &u64| self.rivals.get(node).map(|rival| &rival.rating);
        let is_outdone = |own: &Rating| {
            nodes
                .iter()
                .filter_map(rating)
                .any(|other| own.drawback(other).is_some())
        };
        let best = nodes.iter().filter(|node| !rating(node).is_some_and(is_outdone));
        best.copied().collect()
    }

    /// Returns the node to which this node should hand over a group that it leads, if any.
    pub fn choose(&self, group: &Candidates<'_>) -> Option<Handover> {
        let is_better = |node: &u64| match self.rivals[node].outdoes_by {
            Some(Drawback::CannotCommit) => group.has_quorum,
            Some(Drawback::CutOff) => true,
            Some(Drawback::FailingSources | Drawback::SlowLinks) => !group.last_resorts.contains(node),
            None => false,
        };
        let better: Vec<u64> = self.rivals.keys().copied().filter(is_better).collect();
        let best = self.best_of(&better);
        let spread = || best.get((group.group as usize).checked_rem(best.len())?).copied();
        if let Some(node) = group.preferred.filter(|node| best.contains(node)).or_else(spread) {
            return Some(Handover::GiveWay(node, self.rivals[&node].outdoes_by?));
        }
        let preferred = group.preferred?;
        let rival = self.rivals.get(&preferred)?;
        (rival.is_steady && rival.has_same_rules).then_some(Handover::Preferred(preferred))
    }
}

impl Rival {
    fn observe_steadiness(&mut self, own: &Rating, is_able: bool, now: Duration) {
        let is_as_good = self.rating.is_as_good_as(own) && !self.rating.is_too_far;
        let is_trusted = self
            .hold_down
            .observe(is_able && (is_as_good || mutant!("leadership_swings_back")), now);
        // The voter isn't steady while its round trip is still unknown after an outage, because that round trip may
        // turn out to be long.
        let is_measured = self.rating.round_trip.is_some() || own.round_trip.is_none();
        self.is_steady = is_trusted && is_measured;
    }

    fn observe_drawback(&mut self, drawback: Option<Drawback>, now: Duration) {
        self.better_since = drawback.map(|_| self.better_since.unwrap_or(now));
        let better_for = now.saturating_sub(self.better_since.unwrap_or(now));
        let has_just_recovered = self.source_recovered.is_some_and(|at| now < at + SOURCE_RECOVERY);
        let counts = |drawback: Drawback| match drawback {
            Drawback::CannotCommit | Drawback::CutOff => true,
            Drawback::FailingSources => self.is_steady && !has_just_recovered,
            Drawback::SlowLinks => self.has_same_rules,
        };
        self.outdoes_by =
            drawback.filter(|drawback| better_for >= min_duration(*drawback) && counts(*drawback));
    }
}
