//! Cuts links between nodes in one direction, either by dropping packets or by refusing connections.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::{Options, Report, Shape, measure};
use crate::history::{FaultKind, Impairment, Link};
use crate::nemesis::random_cuts;
use crate::testbed::Wire;

/// Links that are cut at the same time. The text form is like `lost:1-2,3-1`, where `refused` or `closed` may replace
/// `lost`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    impairments: Vec<Impairment>,
    nodes: usize,
}

impl Cut {
    /// Returns all ways to cut the six links of three nodes, as lost packets and as refused dials, in a random order.
    /// This includes the empty cut.
    pub fn all_of_three(rng: &mut StdRng) -> Vec<Cut> {
        let links = Link::among(&[1, 2, 3]);
        let mut all = Vec::new();
        for bits in 0..1 << links.len() {
            for sort in [Impairment::Lost, Impairment::Refused] {
                let cut = links.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
                let impairments = cut.map(|(_, link)| sort(*link)).collect();
                all.push(Cut {
                    impairments,
                    nodes: 3,
                });
            }
        }
        all.dedup();
        all.shuffle(rng);
        all
    }

    /// A random cut of five nodes.
    pub fn of_five(rng: &mut StdRng) -> Cut {
        Cut {
            impairments: random_cuts(&[1, 2, 3, 4, 5], rng),
            nodes: 5,
        }
    }

    /// Returns the number of nodes in the cut's cluster.
    pub fn nodes(&self) -> usize {
        self.nodes
    }
}

impl FromStr for Cut {
    type Err = anyhow::Error;

    /// Parses a cut. If it names node 4 or 5, it is for a cluster of five nodes.
    fn from_str(text: &str) -> Result<Cut> {
        let (sort, links) = text.split_once(':').context("expected a cut like lost:1-2,3-1")?;
        let sort = match sort {
            "lost" => Impairment::Lost,
            "refused" => Impairment::Refused,
            "closed" => Impairment::Closed,
            _ => bail!("expected lost, refused or closed, found {sort:?}"),
        };
        let known = Link::among(&[1, 2, 3, 4, 5]);
        let mut impairments = Vec::new();
        let mut nodes = 3;
        for name in links.split(',') {
            let link = known.iter().find(|link| link.to_string() == name);
            let link = link
                .with_context(|| format!("expected a link between nodes 1 to 5 like 1-2, found {name:?}"))?;
            if link.from.max(link.to) > 3 {
                nodes = 5;
            }
            impairments.push(sort(*link));
        }
        Ok(Cut { impairments, nodes })
    }
}

/// Applies the cuts to one cluster in turn, each for the time `hold`. All cuts must be for the same number of nodes.
pub fn cuts(options: &Options, cuts: &[Cut], hold: Duration) -> Result<Report> {
    let nodes = cuts.first().context("there is no cut")?.nodes;
    let has_one_size = cuts.iter().all(|cut| cut.nodes == nodes);
    ensure!(has_one_size, "the cuts are of clusters of different sizes");
    measure(
        options,
        &format!("cuts-{nodes}"),
        Shape::all_voting(nodes, Wire::Bridge),
        |experiment| {
            let mut cuts = cuts.iter().map(|cut| cut.impairments.clone());
            cuts.try_for_each(|cut| experiment.impair(FaultKind::DirectedCuts, cut, hold))
        },
        |(), _| Vec::new(),
    )
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn every_cut_of_three_nodes_comes_once_in_each_sort() {
        let all = Cut::all_of_three(&mut StdRng::seed_from_u64(1));
        assert_eq!(all.len(), 1 + 2 * 63);
        for text in ["lost:1-2", "refused:1-2,1-3,2-1,2-3,3-1,3-2"] {
            let cut: Cut = text.parse().unwrap();
            assert_eq!(all.iter().filter(|other| **other == cut).count(), 1, "{text}");
        }
    }

    #[test]
    fn a_cut_is_read_or_refused() {
        assert_eq!("closed:1-2,5-1".parse::<Cut>().unwrap().nodes(), 5);
        for text in ["1-2", "slow:1-2", "lost:", "lost:1-1", "lost:1-6"] {
            assert!(text.parse::<Cut>().is_err(), "{text}");
        }
    }
}
