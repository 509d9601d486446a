//! Whether a leader should give its group to another voter (AVL-2).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_fault::mutant;

use super::link::HoldDown;
use super::rating::{Drawback, Rating};
use super::table::Connectivity;

/// How long another node has to be the better one. Links that are down are confirmed by several probes already. When
/// sources fail or packets are lost for all nodes, they notice it at different moments.
fn min_lead_time(drawback: Drawback) -> Duration {
    match drawback {
        Drawback::CutOff => Duration::ZERO,
        Drawback::BlackHole => BLACK_HOLE_AFTER,
        Drawback::TooFar | Drawback::SlowLinks => Duration::from_millis(900),
        Drawback::FailingSources | Drawback::BrokenLinks => Duration::from_millis(2_900),
    }
}

/// How long a node has to get nothing but heartbeats.
const BLACK_HOLE_AFTER: Duration = Duration::from_millis(1_900);
/// A source that has failed for two nodes alike for this long is down for all.
const OUTAGE_AFTER: Duration = Duration::from_secs(5);
/// After such an outage, nodes back off for different times, of up to 30 s.
const RECOVERY_SPREAD: Duration = Duration::from_secs(35);

/// A time in which the sources of two nodes have failed alike.
#[derive(Debug, Clone, Copy)]
struct SharedFailure {
    weight: u32,
    began: Duration,
    last_seen: Duration,
}

/// A node to which a leader should give its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handover {
    /// This node is a worse leader than that one, so all of its groups should go at once.
    GiveWay(u64, Drawback),
    /// The preferred node is as good as this one, and has been for a while.
    Preferred(u64),
}

/// What [`LeaderChoice`] needs to know of a group.
pub struct Candidates<'a> {
    /// Spreads the groups over equally good nodes.
    pub group: u32,
    /// The nodes of all voters, this one included.
    pub voters: &'a [u64],
    /// The voters that shouldn't lead unless the group depends on it, such as those that drain.
    pub last_resorts: &'a [u64],
    /// The node that should lead if all are equally good.
    pub preferred: Option<u64>,
    /// The longest round trip across which the group can elect a leader.
    pub max_round_trip: Duration,
}

/// Another node, compared with this one.
#[derive(Debug, Default)]
struct Rival {
    rating: Rating,
    incarnation: Option<u64>,
    hold_down: HoldDown,
    /// The same for its distance alone, because a narrow link may be long only while the node leads.
    nearness: HoldDown,
    /// Whether it has been as good as this node for long enough.
    is_steady: bool,
    better_since: Option<Duration>,
    /// Why this node should give way to it now.
    outdoes_by: Option<Drawback>,
    has_more_cut_links: bool,
    /// When it was first and last seen to respond to Raft, but to no probe.
    in_black_hole: Option<(Duration, Duration)>,
    shared_failure: Option<SharedFailure>,
}

impl Rival {
    fn note_black_hole(&mut self, gets_only_heartbeats: bool, now: Duration) {
        let since = self.in_black_hole.map_or(now, |(since, _)| since);
        self.in_black_hole = gets_only_heartbeats.then_some((since, now));
    }

    fn is_in_black_hole(&self) -> bool {
        let lasts = |(since, now): (Duration, Duration)| now.saturating_sub(since) >= BLACK_HOLE_AFTER;
        self.in_black_hole.is_some_and(lasts) && !mutant!("leader_stays_in_black_hole")
    }

    /// Whether it has only recovered sooner than this node from an outage that both had.
    fn has_just_recovered(&mut self, own: &Rating, now: Duration) -> bool {
        let weight = own.failing_sources.unwrap_or(0);
        let shared = (self.shared_failure.take()).filter(|shared| {
            weight > 0 && weight <= shared.weight && now < shared.last_seen + RECOVERY_SPREAD
        });
        let is_alike = weight > 0 && self.rating.failing_sources == Some(weight);
        self.shared_failure = if is_alike {
            Some(SharedFailure {
                weight,
                began: shared.map_or(now, |shared| shared.began),
                last_seen: now,
            })
        } else {
            shared.filter(|shared| shared.last_seen >= shared.began + OUTAGE_AFTER)
        };
        self.shared_failure.is_some()
    }
}

/// Compares this node with the others, tick by tick.
#[derive(Debug, Default)]
pub struct LeaderChoice {
    rivals: BTreeMap<u64, Rival>,
}

impl LeaderChoice {
    /// Rates all `nodes` anew. `may_lead` says whether a node responds and wants leadership.
    pub fn update(
        &mut self,
        connectivity: &Connectivity,
        nodes: &[u64],
        may_lead: impl Fn(u64) -> bool,
        now: Duration,
    ) {
        let own = connectivity.rating(connectivity.own, nodes, now);
        self.rivals.retain(|node, _| nodes.contains(node));
        for node in nodes.iter().copied().filter(|node| *node != connectivity.own) {
            let rival = self.rivals.entry(node).or_default();
            let incarnation = connectivity.incarnation(node);
            if std::mem::replace(&mut rival.incarnation, incarnation) != incarnation {
                // A restart is no sign of a link that flaps.
                (rival.hold_down, rival.nearness) = Default::default();
            }
            rival.rating = connectivity.rating(node, nodes, now);
            rival.note_black_hole(may_lead(node) && connectivity.loses_probes(node, now), now);
            let is_able = may_lead(node) && connectivity.is_usable(node);
            let is_as_good = rival.rating.is_as_good_as(&own) || mutant!("leadership_swings_back");
            // A round trip that is unknown after an outage may turn out to be long.
            let is_measured = rival.rating.round_trip.is_some() || own.round_trip.is_none();
            rival.is_steady = rival.hold_down.observe(is_able && is_as_good, now) && is_measured;
            let drawback = own.drawback(&rival.rating).filter(|_| is_able);
            rival.better_since = drawback.map(|_| rival.better_since.unwrap_or(now));
            let better_for = now.saturating_sub(rival.better_since.unwrap_or(now));
            rival.has_more_cut_links = rival.rating.cut_links > own.cut_links;
            let has_just_recovered = rival.has_just_recovered(&own, now);
            let stays_near = rival.nearness.observe(!rival.rating.is_too_far, now);
            let is_trusted = |drawback| match drawback {
                Drawback::BlackHole | Drawback::CutOff => true,
                // A release that reports no links would give the groups back at once.
                _ if incarnation.is_none() => false,
                // Work is left undone meanwhile, so earlier broken links of the rival don't count.
                Drawback::TooFar => rival.rating.round_trip.is_some(),
                Drawback::FailingSources => stays_near && !has_just_recovered,
                // Relays keep the group working, and two nodes may be blamed in turn for a narrow link to a third.
                Drawback::BrokenLinks => rival.is_steady,
                Drawback::SlowLinks => rival.hold_down.has_worked_lately(now),
            };
            rival.outdoes_by =
                drawback.filter(|drawback| better_for >= min_lead_time(*drawback) && is_trusted(*drawback));
        }
    }

    /// Whether [`choose`](Self::choose) may give a group to a node other than its preferred one.
    pub fn is_outdone(&self) -> bool {
        self.rivals
            .values()
            .any(|rival| rival.outdoes_by.is_some() || rival.is_in_black_hole())
    }

    /// Whether `node` would give a group back at once, because more nodes are cut off from it than from this one.
    pub fn would_give_back(&self, node: u64) -> bool {
        self.rivals
            .get(&node)
            .is_some_and(|rival| rival.has_more_cut_links)
    }

    /// Whether `node` gets this node's heartbeats, and nothing larger.
    fn is_in_black_hole(&self, node: u64) -> bool {
        self.rivals.get(&node).is_some_and(Rival::is_in_black_hole)
    }

    /// Whether a leader with this drawback may step down for `node`, after a transfer has failed because no follower
    /// catches up. The longest log is likely to be on the leader's side of a black hole, where it is of no use.
    pub fn may_step_down_for(&self, node: u64, drawback: Drawback) -> bool {
        match drawback {
            Drawback::FailingSources => false,
            Drawback::BlackHole => self.is_in_black_hole(node),
            _ => true,
        }
    }

    /// Of these nodes, those that no other of them is clearly better than.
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

    /// Where a group that this node leads should go, if anywhere.
    pub fn choose(&self, group: &Candidates<'_>) -> Option<Handover> {
        // No reports arrive then, but a majority of others is the only one that can commit.
        let is_beyond = |node: &&u64| self.is_in_black_hole(**node);
        let beyond: Vec<u64> = group.voters.iter().filter(is_beyond).copied().collect();
        if beyond.len() * 2 > group.voters.len() {
            let node = beyond[group.group as usize % beyond.len()];
            return Some(Handover::GiveWay(node, Drawback::BlackHole));
        }
        let with_quorum = |node: &u64| {
            let rival = self.rivals.get(node)?;
            let voters = group.voters.iter();
            let reached = voters.filter(|voter| !rival.rating.cut_off_from.contains(voter));
            (reached.count() * 2 > group.voters.len()).then_some(rival)
        };
        // A leader keeps working across links that are too long for an election. A handover would leave the group without one.
        let can_be_elected = |rival: &Rival| rival.rating.round_trip <= Some(group.max_round_trip);
        let is_better = |node: &&u64| {
            with_quorum(node).is_some_and(|rival| match rival.outdoes_by {
                Some(Drawback::CutOff) => true,
                Some(Drawback::FailingSources) if !can_be_elected(rival) => false,
                Some(_) => !group.last_resorts.contains(node),
                None => false,
            })
        };
        let better: Vec<u64> = group.voters.iter().filter(is_better).copied().collect();
        let best = self.best_of(&better);
        let spread = || best.get((group.group as usize).checked_rem(best.len())?).copied();
        if let Some(node) = group.preferred.filter(|node| best.contains(node)).or_else(spread) {
            return Some(Handover::GiveWay(node, self.rivals.get(&node)?.outdoes_by?));
        }
        let preferred = group.preferred.filter(|node| group.voters.contains(node))?;
        let rival = with_quorum(&preferred)?;
        (rival.is_steady && can_be_elected(rival)).then_some(Handover::Preferred(preferred))
    }
}
