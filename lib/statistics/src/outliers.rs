//! Finds the series that are unlike the others.
//!
//! As in DBSCAN, a series belongs to a cluster if enough other series are within a radius of it. The radius is not a
//! parameter. It is derived from the spread of the nearest cluster, so tight and loose clusters can exist side by side.
//! A series' score is the distance at which it has enough neighbors, in units of that radius.

use crate::correlation::Samples;
use crate::quantile::{median, nth, present};
use crate::{is_usable, scattered};

/// The number of parts into which the window of samples is divided.
const PARTS: usize = 16;
/// The maximum number of other series, called *peers*, with which each series is compared. If there are more series,
/// the peers are a sample of them, which keeps the cost linear.
pub const MAX_PEERS: usize = 256;
/// The minimum number of series that is needed to find an outlier.
pub const MIN_SERIES: usize = 3;
/// To count as a cluster, a group must have more than `1 / CLUSTER_ONE_IN` of the series.
const CLUSTER_ONE_IN: usize = 20;
/// The radius in units of a cluster's spread.
const RADIUS: f64 = 3.0;
/// The smallest radius, as a share of the magnitude of the cluster's values.
const MIN_SHARE: f64 = 0.05;

/// The means of a series in the parts of a window; NaN where it has no sample.
#[derive(Clone, Copy, Debug)]
pub struct Shape([f64; PARTS]);

impl Shape {
    /// Returns the shape of the samples in the `range_ms` before their origin, or `None` if no sample is usable.
    pub fn of(samples: Samples<'_>, range_ms: i64) -> Option<Shape> {
        let mut sums = [0.0; PARTS];
        let mut counts = [0.0; PARTS];
        let parts_per_ms = PARTS as f64 / range_ms as f64;
        for (at, value) in samples
            .values
            .iter()
            .enumerate()
            .filter(|(_, value)| is_usable(**value))
        {
            let part = ((-(samples.time_ms(at)? as f64) * parts_per_ms) as usize).min(PARTS - 1);
            sums[part] += value;
            counts[part] += 1.0;
        }
        let mut means: [f64; PARTS] = std::array::from_fn(|part| sums[part] / counts[part]);
        // Fill the gaps between parts by interpolation. Otherwise, series with few samples that are scraped at
        // different instants would have no part in common.
        let known: Vec<usize> = (0..PARTS).filter(|part| is_usable(means[*part])).collect();
        for pair in known.windows(2) {
            let first = means[pair[0]];
            let slope = (means[pair[1]] - means[pair[0]]) / (pair[1] - pair[0]) as f64;
            (pair[0] + 1..pair[1]).for_each(|part| means[part] = first + slope * (part - pair[0]) as f64);
        }
        (!known.is_empty()).then_some(Shape(means))
    }

    fn parts(&self) -> usize {
        self.0.iter().filter(|mean| !mean.is_nan()).count()
    }

    fn size(&self) -> f64 {
        median(&mut present(self.0.iter().map(|mean| mean.abs())))
    }

    /// Returns the mean absolute difference over the parts in which both shapes have a value. If there is no such part,
    /// it returns the difference between their medians.
    fn distance(&self, other: &Shape) -> f64 {
        let mut sum = 0.0;
        let mut count = 0u32;
        for (a, b) in self.0.iter().zip(&other.0) {
            let difference = (a - b).abs();
            sum += difference.max(0.0);
            count += u32::from(!difference.is_nan());
        }
        let middle = |shape: &Shape| median(&mut present(shape.0.into_iter()));
        match count {
            0 => (middle(self) - middle(other)).abs(),
            _ => sum / f64::from(count),
        }
    }
}

/// The distance at which a series has enough neighbors for a cluster.
#[derive(Clone, Copy)]
struct Reach {
    distance: f64,
    /// The peer at that distance. It is in the nearest cluster, even if some outliers are closer.
    peer: usize,
    /// The spread of the series' own cluster.
    spread: f64,
}

/// Returns a score for each shape, which is above 1 for an outlier. A shape gets no score if it covers less than half
/// as much of the window as most shapes do. If fewer than [`MIN_SERIES`] shapes remain, none of them gets a score.
pub fn scores(shapes: &[Shape]) -> Vec<Option<f64>> {
    let usual_parts = median(&mut present(shapes.iter().map(|shape| shape.parts() as f64)));
    let is_compared = |series: &usize| 2.0 * shapes[*series].parts() as f64 >= usual_parts;
    let mut peers: Vec<usize> = (0..shapes.len()).filter(is_compared).collect();
    if peers.len() < MIN_SERIES {
        return vec![None; shapes.len()];
    }
    if peers.len() > MAX_PEERS {
        // Sample the peers by a hash. Taking every nth series would be biased, because label values repeat periodically
        // in the list of series.
        peers.sort_unstable_by_key(|series| scattered(*series as u64));
        peers.truncate(MAX_PEERS);
    }
    let reach = |series: usize| is_compared(&series).then(|| reach(shapes, series, &peers));
    let reaches: Vec<Option<Reach>> = (0..shapes.len()).map(reach).collect();
    let usual = median(&mut present(reaches.iter().flatten().map(|reach| reach.distance)));
    let score = |reach: &Option<Reach>| {
        let Reach { distance, peer, .. } = (*reach)?;
        let radius = RADIUS * reaches[peer]?.spread.max(usual);
        Some(crate::score(
            distance,
            radius.max(MIN_SHARE * shapes[peer].size()),
        ))
    };
    reaches.iter().map(score).collect()
}

fn reach(shapes: &[Shape], series: usize, peers: &[usize]) -> Reach {
    let half = (peers.len() - 1) / 2;
    let neighbors = (peers.len() / CLUSTER_ONE_IN).max(if peers.len() < 6 { 1 } else { 2 });
    let wide = (peers.len() / 4).max(half.min(neighbors + 2));
    let others = peers.iter().filter(|peer| **peer != series);
    let mut others: Vec<(f64, usize)> = others
        .map(|peer| (shapes[series].distance(&shapes[*peer]), *peer))
        .collect();
    let by_distance = |a: &(f64, usize), b: &(f64, usize)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
    let (distance, peer) = *others.select_nth_unstable_by(neighbors - 1, by_distance).1;
    // `distance` alone would underestimate the spread: in a wide cluster of series that differ only in their level,
    // each series is still close to its nearest neighbors. So the spread is the distance within which a quarter of all
    // series lie. That could reach into the next cluster, so it is capped at `RADIUS` times `distance`.
    let mut distances: Vec<f64> = others.into_iter().map(|(distance, _)| distance).collect();
    let spread = nth(&mut distances, wide - 1).min(RADIUS * distance);
    Reach {
        distance,
        peer,
        spread,
    }
}
