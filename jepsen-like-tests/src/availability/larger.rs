//! Measures a cluster that has more nodes than a group has replicas. The faults are a split into two sites, the failure
//! of new connections, a bad DNS resolver, and cut links.

use anyhow::Result;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::{Experiment, Figure, MIN_HOLD, Options, Report, Shape, measure};
use crate::checker::RECOVERY;
use crate::history::{FaultKind, Impairment, Latency, Link, ResolverFault};
use crate::nemesis::{count_elections, random_cuts};
use crate::testbed::Wire;

/// The nodes of the smaller site. Some groups have their majority in this site, and others don't.
const SMALL_SITE: [u64; 2] = [1, 2];
/// The round trips between the sites. The first is within the maximum that the default election timeouts support, and
/// the second is beyond it.
const SITE_ROUND_TRIPS_MS: [u64; 2] = [100, 400];

/// Measures a cluster of `nodes` nodes with three replicas of each group. Besides the fixed faults, it gets `cuts`
/// random cuts.
pub fn larger(options: &Options, nodes: usize, cuts: usize) -> Result<Report> {
    let faults = |experiment: &Experiment<'_>| {
        let ids = experiment.context.ids();
        let mut figures = Vec::new();
        for round_trip_ms in SITE_ROUND_TRIPS_MS {
            let links = between_sites(&ids, round_trip_ms);
            let elections =
                count_elections(&experiment.context, links, MIN_HOLD - RECOVERY, experiment.seed)?;
            figures.push(Figure {
                name: format!("elections once two sites have been {round_trip_ms} ms apart for {RECOVERY:?}"),
                value: elections.adapted as f64,
                max: 0.0,
            });
        }
        let closed = Link::among(&ids).into_iter().map(Impairment::Closed);
        experiment.impair(FaultKind::ClosedPort, closed.collect(), MIN_HOLD)?;
        break_resolvers(experiment, &ids)?;
        let mut rng = StdRng::seed_from_u64(experiment.seed);
        for _ in 0..cuts {
            experiment.impair(FaultKind::DirectedCuts, random_cuts(&ids, &mut rng), MIN_HOLD)?;
        }
        Ok(figures)
    };
    let shape = Shape {
        nodes,
        replicas: 3,
        network: Wire::Switch,
        has_names: true,
    };
    measure(
        options,
        &format!("larger-{nodes}"),
        shape,
        faults,
        |figures, _| figures,
    )
}

/// Applies each kind of resolver fault to all nodes. A node is restarted only while the resolver is slow, because with
/// the other resolver faults it couldn't find its peers.
fn break_resolvers(experiment: &Experiment<'_>, nodes: &[u64]) -> Result<()> {
    let faults = [
        (ResolverFault::Dead, None),
        (ResolverFault::Wrong, None),
        (ResolverFault::Slow, nodes.last().copied()),
    ];
    for (fault, restarted) in faults {
        let impairments = nodes.iter().map(|node| Impairment::Resolver(*node, fault));
        experiment.impair_and_restart(FaultKind::ClosedPort, impairments.collect(), restarted, MIN_HOLD)?;
    }
    Ok(())
}

fn between_sites(nodes: &[u64], round_trip_ms: u64) -> Vec<Impairment> {
    let latency = Latency {
        delay_ms: round_trip_ms / 2,
        ..Latency::default()
    };
    let mut links = Link::among(nodes);
    links.retain(|link| SMALL_SITE.contains(&link.from) != SMALL_SITE.contains(&link.to));
    Impairment::slow(links, latency)
}
