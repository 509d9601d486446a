//! How much each node should hold, and when it is worth moving something from one node to another.

use std::collections::BTreeSet;

use quorate_sorting::Order as _;

/// The value of `Usage::fill` for a node that holds exactly its share.
const FULL: u128 = 1 << 32;

/// The amount of bytes or load that a node holds, and the amount that it should hold.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub held: u128,
    pub share: u128,
}

impl Usage {
    /// Returns the ratio of what the node holds to its share, scaled so that `FULL` means 1.
    pub(super) fn fill(self) -> u128 {
        self.fill_with(0)
    }

    /// Returns what `fill` would be if the node held `more` in addition.
    pub(super) fn fill_with(self, more: u128) -> u128 {
        (self.held + more) * FULL / self.share.max(1)
    }

    /// Whether this node holds too much, or `to` too little, by more than `percent` of its share.
    pub(super) fn is_uneven_with(self, to: Usage, percent: u128) -> bool {
        self.held * 100 > self.share * (100 + percent) || to.held * 100 < to.share * (100 - percent)
    }

    /// Whether moving `size` from this node to `to` improves the balance between the two.
    ///
    /// The test compares the values of `fill` as if 60 % of `size` had moved. With 50 %, it would pass exactly when the
    /// move lowers the sum of held² / share, which guarantees that a series of such moves terminates. The extra 10 % is
    /// hysteresis: it keeps a small change of sizes from making the opposite move worthwhile.
    pub(super) fn gains_by_giving(self, to: Usage, size: u128) -> bool {
        let margin = size * 6 / 10;
        let held = self.held.saturating_sub(margin);
        to.fill_with(margin) < Usage { held, ..self }.fill()
    }
}

/// Records which nodes give and which nodes take in one plan. No node may do both.
///
/// Only a part of a plan is carried out before the next plan is made. If a move improved the balance only together with
/// a later move, the next plan would undo it, again and again. When no node both gives and takes, there are no such
/// moves, so every part of a plan is an improvement.
#[derive(Debug, Default)]
pub(super) struct Directions {
    givers: BTreeSet<usize>,
    takers: BTreeSet<usize>,
}

impl Directions {
    pub(super) fn allow(&self, from: usize, to: usize) -> bool {
        !self.takers.contains(&from) && !self.givers.contains(&to)
    }

    pub(super) fn note(&mut self, from: usize, to: usize) {
        self.givers.insert(from);
        self.takers.insert(to);
    }
}

/// A node that gets a share.
#[derive(Debug, Clone, Copy)]
pub(super) struct Holder {
    /// The node's weight.
    pub units: u64,
    pub zone: usize,
}

/// Divides `copies` copies of the data among the holders by weight, and returns the share of each holder. `one_copy` is
/// the size of one copy. No node gets more than one copy, and no zone more than `zone_limit` copies.
pub(super) fn divide(holders: &[Holder], one_copy: u128, copies: usize, zone_limit: usize) -> Vec<u128> {
    let mut shares = vec![0; holders.len()];
    let mut open: Vec<usize> = (0..holders.len()).collect();
    open.order_by_key(|&index| std::cmp::Reverse(holders[index].units));
    let zones = holders.iter().map(|holder| holder.zone + 1).max().unwrap_or(0);
    let mut rest = one_copy * copies as u128;
    let zone_cap = one_copy * zone_limit as u128;
    loop {
        divide_among(holders, &open, rest, one_copy, &mut shares);
        let mut of_zone = vec![0; zones];
        for &index in &open {
            of_zone[holders[index].zone] += shares[index];
        }
        let Some(full) = of_zone.iter().position(|&sum| sum > zone_cap) else {
            return shares;
        };
        let (inside, outside): (Vec<usize>, _) = open.iter().partition(|&&index| holders[index].zone == full);
        divide_among(holders, &inside, zone_cap, one_copy, &mut shares);
        open = outside;
        rest = rest.saturating_sub(zone_cap);
    }
}

/// Divides `total` by weight among the holders in `among`, giving none more than `cap`. `among` must list the heaviest
/// holder first, because the amount above a holder's cap is passed on to the holders after it.
fn divide_among(holders: &[Holder], among: &[usize], mut total: u128, cap: u128, shares: &mut [u128]) {
    let mut units: u128 = among.iter().map(|&index| u128::from(holders[index].units)).sum();
    for &index in among {
        let own = u128::from(holders[index].units);
        shares[index] = (total * own / units).min(cap);
        total -= shares[index];
        units -= own;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_or_a_zone_cannot_take_goes_to_the_others() {
        let shares = |nodes: &[(u64, usize)], limit| {
            let holders: Vec<_> = nodes
                .iter()
                .map(|&(units, zone)| Holder { units, zone })
                .collect();
            divide(&holders, 600, 3, limit)
        };
        assert_eq!(shares(&[(1, 0); 4], 3), [450; 4]);
        assert_eq!(shares(&[(1, 0), (9, 0), (1, 0), (1, 0)], 3), [400, 600, 400, 400]);
        assert_eq!(shares(&[(1, 0), (2, 0), (1, 1), (1, 2)], 1), [200, 400, 600, 600]);
    }
}
