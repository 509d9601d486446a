//! Compares the settings and files that must be equal on all nodes, and that the cluster doesn't replicate. A node that
//! lacks such a setting or file still runs, but its share of scraping, Kafka or notifications stops.

use std::collections::BTreeMap;

use quorate_sorting::Order as _;

use super::Peers;

/// A hash of each setting or file that must be equal on all nodes. The key is the name that warnings use, such as "the
/// section kafka".
pub type LocalSetup = BTreeMap<String, u64>;

impl Peers {
    /// Notes the setup of `node`, which may be this one.
    pub fn note_setup(&self, node: u64, setup: LocalSetup) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.setup = setup;
        }
    }

    /// The setup of this node.
    pub(crate) fn own_setup(&self) -> LocalSetup {
        let table = self.table.read();
        table
            .get(&self.own)
            .map(|own| own.setup.clone())
            .unwrap_or_default()
    }

    /// Returns a warning if every member that can sign certificates is leaving.
    pub fn authority_warning(&self, is_leaving: impl Fn(u64) -> bool) -> Option<String> {
        let table = self.table.read();
        let signing = table
            .iter()
            .filter(|(_, peer)| peer.is_member && peer.has_authority);
        let nodes: Vec<u64> = signing.map(|(node, _)| *node).collect();
        (!nodes.is_empty() && nodes.iter().all(|node| is_leaving(*node))).then(|| {
            format!(
                "Only the leaving nodes {nodes:?} have authority_dir. Move that directory and the key to a node that stays, or \
                 no node can join with a token, and no certificate is renewed."
            )
        })
    }

    /// Returns a warning for each setting or file in which members differ.
    pub fn setup_warnings(&self) -> Vec<String> {
        let table = self.table.read();
        let mut parts: BTreeMap<&str, BTreeMap<u64, Vec<u64>>> = BTreeMap::new();
        for (node, peer) in table.iter().filter(|(_, peer)| peer.is_member) {
            for (name, hash) in &peer.setup {
                parts
                    .entry(name)
                    .or_default()
                    .entry(*hash)
                    .or_default()
                    .push(*node);
            }
        }
        let differing = parts.into_iter().filter(|(_, variants)| variants.len() > 1);
        let warnings = differing.map(|(name, variants)| {
            let mut alike: Vec<Vec<u64>> = variants.into_values().collect();
            alike.order();
            let alike: Vec<String> = alike.iter().map(|nodes| format!("{nodes:?}")).collect();
            format!(
                "Nodes {} differ in {name}. Make them equal, or work that needs it stops when it moves to another node.",
                alike.join(" and ")
            )
        });
        warnings.collect()
    }
}
