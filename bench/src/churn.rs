//! Generates the samples of pods that are replaced again and again. The samples are sent by remote write, oldest first
//! and faster than real time.

use std::ops::Range;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::load::{REQUEST_TIMEOUT, Refused, post};
use crate::random::Random;
use crate::wire::{encode_labels, put_series};

/// The number of series of a pod: the metrics of its container and of its HTTP server, and `kube_pod_info`.
pub const SERIES_PER_POD: usize = 30;
/// The number of pods in a service. A pod's name ends in its index within the service, from 0.
pub const REPLICAS: usize = 5;
const NAMESPACES: usize = 10;
const NODES: u64 = 12;
/// The number of services that have far more errors than the rest. They make sure that the top five services are the
/// same no matter how a server extrapolates rates.
const FAILING_SERVICES: usize = 5;
/// The number of pods in a request, which gives 7,500 series. For comparison, Prometheus sends 2,000 series at a time,
/// and VictoriaMetrics's agent 10,000.
const PODS_PER_REQUEST: usize = 250;
const BOUNDS: [&str; 10] = [
    "0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "2.5", "+Inf",
];

/// Which targets the series belong to.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Targets {
    /// One kubelet has the series of all pods, and all pods are replaced at the same time.
    One,
    /// Each pod is a target, and the pods are replaced one after another.
    EachPod,
}

/// The parameters of the generated samples. Equal parameters produce equal samples.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Churn {
    /// The number of pods that are alive at any time.
    pub pods: usize,
    /// Which targets the series belong to.
    pub targets: Targets,
    /// Scrapes in the life of a pod.
    pub life_scrapes: u32,
    /// The total number of scrapes.
    pub scrapes: u32,
    /// How many samples of each series a request has.
    pub scrapes_per_request: u32,
    /// The scrape interval, in milliseconds.
    pub interval_ms: i64,
    /// Time of the last scrape, milliseconds since the Unix epoch.
    pub end_ms: i64,
}

/// The requests that the servers did not accept at the first attempt.
#[derive(Debug, Default, Clone)]
pub struct Refusals {
    /// Requests that were refused permanently, in whole or in part.
    pub refused: u64,
    /// How often a request was retried.
    pub retries: u64,
    /// The message of the first permanent refusal.
    pub first: Option<String>,
}

/// Sends the generated samples. The caller can send them in several stages.
#[derive(Debug)]
pub struct Player {
    churn: Churn,
    shapes: Vec<Shape>,
    pods: Vec<Pod>,
    next_scrape: u32,
    /// The refusals of all stages so far.
    pub refusals: Refusals,
}

#[derive(Debug, Clone, Copy)]
enum Values {
    One,
    /// A gauge of whole numbers between this value and 9/8 of it.
    Gauge(u64),
    /// A counter whose increase in each scrape is between this value and 9/8 of it.
    Counter(u64),
    /// Like `Counter`, but in hundredths.
    Seconds(u64),
    Errors,
}

/// A series that every pod has. Its labels are encoded in pieces, and the pod's own labels are inserted after each
/// piece.
#[derive(Debug)]
struct Shape {
    before_instance: Vec<u8>,
    before_namespace: Vec<u8>,
    values: Values,
}

#[derive(Debug)]
struct Pod {
    /// How many earlier pods have occupied this pod's slot. A slot is a position in `Player::pods`, which a new pod
    /// takes over from the pod that it replaces.
    generation: u32,
    errors_per_scrape: u64,
    labels: Vec<Vec<u8>>,
    totals: [u64; SERIES_PER_POD],
    random: Random,
}

impl Churn {
    /// Returns the time of a scrape, in Unix milliseconds.
    pub fn time_ms(&self, scrape: u32) -> i64 {
        self.end_ms - i64::from(self.scrapes - 1 - scrape) * self.interval_ms
    }

    /// Returns how many scrapes of its life the first pod in this slot has already had at the start. This staggers the
    /// replacement of pods.
    fn lead(&self, slot: usize) -> u32 {
        match self.targets {
            Targets::One => 0,
            Targets::EachPod => (slot * self.life_scrapes as usize / self.pods) as u32,
        }
    }
}

impl Player {
    /// Creates a player that has sent no scrape yet.
    pub fn new(churn: Churn) -> Player {
        let shapes = shapes();
        let pods = (0..churn.pods).map(|slot| Pod::new(&churn, &shapes, slot, 0));
        Player {
            churn,
            pods: pods.collect(),
            shapes,
            next_scrape: 0,
            refusals: Refusals::default(),
        }
    }

    /// Sends the scrapes before `until` that haven't been sent yet. They go to each of `servers`, which are given as
    /// `host:port`.
    pub fn play(&mut self, until: u32, servers: &[&str]) -> Result<()> {
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(REQUEST_TIMEOUT))
            .http_status_as_error(false);
        let agent: ureq::Agent = config.build().into();
        let mut encoder = snap::raw::Encoder::new();
        let mut body = Vec::new();
        while self.next_scrape < until {
            let scrapes = self.next_scrape..until.min(self.next_scrape + self.churn.scrapes_per_request);
            for first in (0..self.churn.pods).step_by(PODS_PER_REQUEST) {
                body.clear();
                for slot in first..self.churn.pods.min(first + PODS_PER_REQUEST) {
                    self.put_slot(slot, scrapes.clone(), &mut body);
                }
                let request = encoder.compress_vec(&body)?;
                for server in servers {
                    self.refusals
                        .count(post(&agent, &format!("http://{server}/api/v1/write"), &request))?;
                }
            }
            self.next_scrape = scrapes.end;
        }
        Ok(())
    }

    /// Appends the samples of the pods that occupy this slot during these scrapes.
    fn put_slot(&mut self, slot: usize, mut scrapes: Range<u32>, body: &mut Vec<u8>) {
        let churn = &self.churn;
        let pod = &mut self.pods[slot];
        while !scrapes.is_empty() {
            let generation = (scrapes.start + churn.lead(slot)) / churn.life_scrapes;
            if generation != pod.generation {
                *pod = Pod::new(churn, &self.shapes, slot, generation);
            }
            let end = scrapes
                .end
                .min((generation + 1) * churn.life_scrapes - churn.lead(slot));
            for ((shape, labels), total) in self.shapes.iter().zip(&pod.labels).zip(&mut pod.totals) {
                let samples = (scrapes.start..end).map(|scrape| {
                    let value = shape.values.next(total, pod.errors_per_scrape, &mut pod.random);
                    (churn.time_ms(scrape), value)
                });
                put_series(body, labels, samples);
            }
            scrapes.start = end;
        }
    }
}

impl Refusals {
    /// Counts the retries or the refusal of a request. An error that isn't a refusal is returned.
    fn count(&mut self, answer: Result<u32>) -> Result<()> {
        match answer {
            Ok(retries) => self.retries += u64::from(retries),
            Err(error) => {
                let Refused(text) = error.downcast()?;
                self.refused += 1;
                self.first.get_or_insert(text);
            }
        }
        Ok(())
    }
}

impl Values {
    fn next(self, total: &mut u64, errors_per_scrape: u64, random: &mut Random) -> f64 {
        let mut about = |least: u64| least + random.below(least / 8 + 1);
        let mut grow = |least: u64| {
            *total += about(least);
            *total as f64
        };
        match self {
            Values::One => 1.0,
            Values::Counter(least) => grow(least),
            Values::Seconds(least) => grow(least) / 100.0,
            Values::Errors => grow(errors_per_scrape),
            Values::Gauge(least) => about(least) as f64,
        }
    }
}

impl Pod {
    fn new(churn: &Churn, shapes: &[Shape], slot: usize, generation: u32) -> Pod {
        let number = u64::from(generation) * churn.pods as u64 + slot as u64;
        let mut random = Random::new(number);
        let service = slot / REPLICAS;
        let name = format!(
            "service-{service}-{:010x}-{}",
            random.bits() >> 24,
            slot % REPLICAS
        );
        let (instance, job) = match churn.targets {
            Targets::One => ("node-0:10250".to_owned(), "kubelet".to_owned()),
            Targets::EachPod => {
                let [.., a, b, c] = number.to_be_bytes();
                (format!("10.{a}.{b}.{c}:8080"), format!("service-{service}"))
            }
        };
        let target = encode_labels([("instance", instance.as_str()), ("job", &job)]);
        let namespace = encode_labels([("namespace", format!("team-{}", service % NAMESPACES).as_str())]);
        let node = encode_labels([("node", format!("node-{}", random.below(NODES)).as_str())]);
        let pod = encode_labels([("pod", name.as_str())]);
        let labels = shapes.iter().enumerate().map(|(at, shape)| {
            // Only the first series, `kube_pod_info`, has the label `node`.
            let node: &[u8] = if at == 0 { &node } else { &[] };
            [
                &shape.before_instance,
                &target,
                &shape.before_namespace,
                &namespace,
                node,
                &pod,
            ]
            .concat()
        });
        Pod {
            generation,
            errors_per_scrape: if service < FAILING_SERVICES { 40 } else { 1 },
            labels: labels.collect(),
            totals: [0; SERIES_PER_POD],
            random,
        }
    }
}

fn shapes() -> Vec<Shape> {
    let shape = |name: &str, labels: &[(&str, &str)], values| Shape {
        before_instance: encode_labels([&[("__name__", name)], labels].concat()),
        before_namespace: Vec::new(),
        values,
    };
    let plain = [
        ("kube_pod_info", Values::One),
        ("up", Values::One),
        ("container_cpu_usage_seconds_total", Values::Seconds(3_000)),
        ("container_cpu_cfs_throttled_seconds_total", Values::Seconds(40)),
        ("container_memory_working_set_bytes", Values::Gauge(200 << 20)),
        ("container_network_receive_bytes_total", Values::Counter(900_000)),
        (
            "container_network_transmit_bytes_total",
            Values::Counter(2_500_000),
        ),
        ("go_goroutines", Values::Gauge(80)),
        ("go_threads", Values::Gauge(12)),
        ("process_open_fds", Values::Gauge(30)),
        ("http_request_duration_seconds_count", Values::Counter(1_000)),
        ("http_request_duration_seconds_sum", Values::Seconds(9_000)),
    ];
    let mut all = Vec::from(plain.map(|(name, values)| shape(name, &[], values)));
    for handler in ["/cart", "/search"] {
        let codes = [
            ("200", Values::Counter(400)),
            ("404", Values::Counter(16)),
            ("500", Values::Errors),
            ("503", Values::Errors),
        ];
        all.extend(codes.map(|(code, values)| {
            shape(
                "http_requests_total",
                &[("code", code), ("handler", handler)],
                values,
            )
        }));
    }
    // The buckets stay cumulative despite their random increments: each bucket's increment is more than an eighth
    // larger than that of the bucket below it, and the random part is at most an eighth.
    all.extend(BOUNDS.into_iter().zip(1..).map(|(bound, rank)| Shape {
        before_namespace: encode_labels([("le", bound)]),
        ..shape(
            "http_request_duration_seconds_bucket",
            &[],
            Values::Counter(10 * rank * rank),
        )
    }));
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn pods_are_replaced_by_pods_with_new_series() {
        for (targets, pods_in_all) in [(Targets::One, 30), (Targets::EachPod, 39)] {
            let mut player = Player::new(Churn {
                pods: 10,
                targets,
                life_scrapes: 20,
                scrapes: 60,
                scrapes_per_request: 1,
                interval_ms: 1_000,
                end_ms: 60_000,
            });
            let mut series = BTreeSet::new();
            for scrape in 0..60 {
                for slot in 0..10 {
                    player.put_slot(slot, scrape..scrape + 1, &mut Vec::new());
                    series.extend(player.pods[slot].labels.iter().cloned());
                }
            }
            assert_eq!(series.len(), pods_in_all * SERIES_PER_POD, "{targets:?}");
        }
    }
}
