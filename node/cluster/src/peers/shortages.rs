//! The shortages of disk space or memory that each node has reported.

use quorate_api::Shortage;

use super::Peers;

impl Peers {
    /// Records the shortage of `node`. If that is this node, its probes report the shortage to its peers.
    pub(crate) fn note_shortage(&self, node: u64, shortage: Option<Shortage>) {
        // Every write reads the map, so it is locked for writing only if it changes.
        if self.shortage(node) == shortage {
            return;
        }
        let mut shortages = self.shortages.write();
        match shortage {
            Some(shortage) => shortages.insert(node, shortage),
            None => shortages.remove(&node),
        };
    }

    /// Notes whether the release of `node` reports shortages.
    pub(crate) fn note_reports_shortages(&self, node: u64, reports: bool) {
        let mut nodes = self.without_shortages.write();
        if reports {
            nodes.remove(&node);
        } else {
            nodes.insert(node);
        }
    }

    /// Whether `node` responds, and runs a release that would propose data regardless of the other nodes' shortages.
    pub(crate) fn ignores_shortages(&self, node: u64) -> bool {
        let is_earlier = self.without_shortages.read().contains(&node);
        is_earlier && self.reachable(node)
    }

    /// The shortage that `node` has last reported.
    pub(crate) fn shortage(&self, node: u64) -> Option<Shortage> {
        self.shortages.read().get(&node).copied()
    }

    /// Whether any node has reported a shortage.
    pub(crate) fn has_shortages(&self) -> bool {
        !self.shortages.read().is_empty()
    }
}
