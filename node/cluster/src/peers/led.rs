//! Tracks which groups each node says that it leads, and which of those groups are *stalled*: their leader commits
//! nothing. From this, a node knows whether a group works even if it has no replica of that group.

use std::time::{Duration, Instant};

use quorate_raft_log::GroupId;

use super::Peers;

/// How long a report is valid. While one peer doesn't answer, the others are polled only every three seconds, so this
/// must be longer.
const VALID_FOR: Duration = Duration::from_millis(3_500);

impl Peers {
    /// Notes the groups that `node` leads with a quorum.
    pub(crate) fn note_led(&self, node: u64, groups: Vec<GroupId>) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.led = Some((groups, Instant::now()));
        }
    }

    /// Sets the groups that this node leads with a quorum.
    pub(crate) fn set_led(&self, groups: Vec<GroupId>) {
        self.note_led(self.own, groups);
    }

    /// The groups that this node leads with a quorum, as it reports them to its peers.
    pub(crate) fn own_led(&self) -> Vec<GroupId> {
        let table = self.table.read();
        let led = table.get(&self.own).and_then(|own| own.led.as_ref());
        led.map(|(groups, _)| groups.clone()).unwrap_or_default()
    }

    /// Notes the groups that `node` leads without committing their entries.
    pub(crate) fn note_stalled(&self, node: u64, groups: &[GroupId]) {
        // Every write reads the map, so it is locked for writing only if it may change.
        if groups.is_empty() && self.stalls.read().is_empty() {
            return;
        }
        let mut stalls = self.stalls.write();
        stalls.retain(|_, (leader, at)| *leader != node && at.elapsed() < VALID_FOR);
        stalls.extend(groups.iter().map(|group| (*group, (node, Instant::now()))));
    }

    /// The stalled groups that this node reports to its peers.
    pub(crate) fn own_stalled(&self) -> Vec<GroupId> {
        let stalls = self.stalls.read();
        let own = stalls.iter().filter(|(_, (leader, _))| *leader == self.own);
        own.map(|(group, _)| *group).collect()
    }

    /// Returns the leader of `group`, if that leader has recently reported that the group is stalled.
    pub(crate) fn stalled_leader(&self, group: GroupId) -> Option<u64> {
        let (leader, at) = *self.stalls.read().get(&group)?;
        (at.elapsed() < VALID_FOR).then_some(leader)
    }

    /// Returns the reachable peer that most recently claimed to lead `group`, and the age of that claim.
    pub(crate) fn claimed_leader(&self, group: GroupId) -> Option<(u64, Duration)> {
        let table = self.table.read();
        let claims = table.iter().filter_map(|(node, peer)| {
            let (groups, at) = peer.led.as_ref()?;
            (*node != self.own && groups.contains(&group)).then_some((*node, *at))
        });
        let valid = claims.filter(|(node, at)| at.elapsed() < VALID_FOR && self.is_usable(*node));
        let (node, at) = valid.max_by_key(|(_, at)| *at)?;
        Some((node, at.elapsed()))
    }
}
