//! Power cuts, which lose unsynced data. A kill never causes such a loss, because the kernel keeps what a dead process
//! wrote. If only one node loses power, the other nodes mask its loss, so there is also a power cut of all voters at
//! once.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::{Fault, processes};

/// A power cut of one node, or of all at once.
pub(super) struct PowerCut {
    ids: Vec<u64>,
    claims: Vec<Claim>,
}

impl PowerCut {
    /// Cuts the power of one node.
    pub(super) fn one(context: &FaultContext<'_>, rng: &mut StdRng) -> PowerCut {
        let ids = vec![context.some_node(rng)];
        let claims = processes(&ids, rng);
        PowerCut { ids, claims }
    }

    /// Cuts the power of all nodes.
    pub(super) fn all(context: &FaultContext<'_>, rng: &mut StdRng) -> PowerCut {
        let mut ids = context.ids();
        ids.shuffle(rng);
        let claims = ids.iter().map(|id| Claim::Process(*id)).collect();
        PowerCut { ids, claims }
    }
}

impl Fault for PowerCut {
    fn victims(&self) -> Vec<u64> {
        self.ids.clone()
    }

    fn claims(&self) -> Vec<Claim> {
        // The fault claims the disks too, because a disk that hangs can't be unmounted.
        let disks = self.ids.iter().map(|id| Claim::Disk(*id));
        self.claims.iter().copied().chain(disks).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&self.ids);
        context.testbed.power_cut(&self.ids)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.start_all_sound(&self.ids)
    }
}
