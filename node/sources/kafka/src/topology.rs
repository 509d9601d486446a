//! Merges what several brokers report about a topic. A broker that is cut off from the controller keeps reporting old
//! leaders, so the report with the highest leader epoch wins (KFK-2).

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::{HostPort, KafkaConfig};
use quorate_fault::mutant;

use crate::client::{Layout, Leader, TopicId};

/// The latest metadata of a topic from one broker that is responding.
pub(crate) struct Report<'a> {
    pub broker: &'a HostPort,
    /// Whether the broker is in `kafka.brokers`.
    pub is_bootstrap: bool,
    pub layout: &'a Layout,
}

/// A topic as this node knows it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Topic {
    pub layout: Layout,
    /// Whether all brokers have reported, so that no broker can know a higher leader epoch. In a large Kafka cluster,
    /// `MAX_DISCOVERED_BROKERS` reports are enough.
    pub is_confirmed: bool,
}

/// Where a partition is read from.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Route {
    pub cluster_id: String,
    pub topic_id: Option<TopicId>,
    pub leader: Leader,
}

impl Topic {
    pub(crate) fn route(&self, partition: i32) -> Option<Route> {
        Some(Route {
            leader: self.layout.leaders.get(&partition)?.clone(),
            cluster_id: self.layout.cluster_id.clone(),
            topic_id: self.layout.topic_id,
        })
    }

    /// Returns the topic as updated by these reports. Where reports are equally good, the first one wins.
    pub(crate) fn merged(&self, mut reports: Vec<Report<'_>>) -> Topic {
        let known = &self.layout;
        // Only the configured brokers decide which Kafka cluster is meant. Brokers that were discovered earlier may
        // belong to a former cluster that is still running.
        let bootstrap = reports.iter().filter(|report| report.is_bootstrap);
        let cluster_id = most_common(
            bootstrap.map(|report| &report.layout.cluster_id),
            Some(&known.cluster_id),
        )
        .unwrap_or(&known.cluster_id)
        .clone();
        reports.retain(|report| report.layout.cluster_id == cluster_id);
        let is_same_cluster = cluster_id == known.cluster_id;
        let known_id = known.topic_id.filter(|_| is_same_cluster);
        let topic_id = most_common(
            reports.iter().filter_map(|report| report.layout.topic_id),
            known_id,
        )
        .or(known_id);
        reports.retain(|report| report.layout.topic_id.is_none_or(|id| Some(id) == topic_id));
        if reports.is_empty() {
            return Topic {
                layout: known.clone(),
                is_confirmed: false,
            };
        }

        let brokers: BTreeSet<&HostPort> = reports.iter().flat_map(|report| &report.layout.brokers).collect();
        let reported = reports.iter().filter(|report| brokers.contains(report.broker));
        let is_confirmed = reported.count() >= brokers.len().min(KafkaConfig::MAX_DISCOVERED_BROKERS);
        let mut leaders = newest_leaders(&reports);
        // Keep a known leader whose epoch is higher than the reported one, unless the topic was recreated, which
        // restarts its epochs. Without topic ids, a recreation can be detected only once all brokers have reported.
        let is_same_topic = known_id.map_or(is_same_cluster && !is_confirmed, |id| Some(id) == topic_id);
        if is_same_topic {
            for (partition, leader) in &known.leaders {
                let is_newer = leaders
                    .get(partition)
                    .is_none_or(|reported| leader.epoch > reported.epoch);
                if is_newer && !mutant!("stale_kafka_metadata_counts") {
                    leaders.insert(*partition, leader.clone());
                }
            }
        }
        let layout = Layout {
            cluster_id,
            topic_id,
            brokers: brokers.into_iter().cloned().collect(),
            leaders,
        };
        Topic { layout, is_confirmed }
    }
}

/// Returns the leader of each partition: the leader with the highest epoch or, if there are no epochs, the leader that
/// most brokers name.
fn newest_leaders(reports: &[Report<'_>]) -> BTreeMap<i32, Leader> {
    let mut named = BTreeMap::<i32, Vec<&Leader>>::new();
    for (partition, leader) in reports.iter().flat_map(|report| &report.layout.leaders) {
        named.entry(*partition).or_default().push(leader);
    }
    let newest = named.into_iter().map(|(partition, leaders)| {
        let epoch = leaders.iter().filter_map(|leader| leader.epoch).max();
        let of_epoch = leaders.iter().filter(|leader| leader.epoch == epoch);
        let address = most_common(of_epoch.filter_map(|leader| leader.address.as_ref()), None).cloned();
        (partition, Leader { epoch, address })
    });
    newest.collect()
}

/// Returns the most frequent value. A tie goes to `preferred`, or else to the first value.
fn most_common<T: Copy + PartialEq>(values: impl Iterator<Item = T>, preferred: Option<T>) -> Option<T> {
    let values: Vec<T> = values.collect();
    let rank = |value: &T| {
        (
            values.iter().filter(|other| *other == value).count(),
            Some(*value) == preferred,
        )
    };
    values.iter().copied().rev().max_by_key(rank)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(port: u16) -> HostPort {
        HostPort {
            host: "broker.invalid".into(),
            port,
        }
    }

    /// A cluster of three brokers, with one partition.
    fn layout(leader: u16, epoch: Option<i32>) -> Layout {
        let address = Some(broker(leader));
        Layout {
            cluster_id: "c".into(),
            topic_id: None,
            brokers: (1..=3).map(broker).collect(),
            leaders: [(0, Leader { epoch, address })].into(),
        }
    }

    /// Merges the reports of the brokers 1, 2 and so on, of which only the first is configured. Returns the leader.
    fn merge(topic: &mut Topic, layouts: &[Layout]) -> (u16, Option<i32>) {
        let brokers = [1, 2, 3].map(broker);
        let reports = brokers.iter().zip(layouts).map(|(broker, layout)| Report {
            broker,
            is_bootstrap: broker.port == 1,
            layout,
        });
        *topic = topic.merged(reports.collect());
        let leader = topic.route(0).unwrap().leader;
        (leader.address.unwrap().port, leader.epoch)
    }

    #[test]
    fn stale_metadata_never_moves_a_reader_back() {
        let topic = &mut Topic::default();
        let old = layout(1, Some(4));
        let new = layout(3, Some(5));
        assert_eq!(merge(topic, &[old.clone(), old.clone(), new]), (3, Some(5)));
        assert_eq!(merge(topic, &[old.clone(), old]), (3, Some(5)));
        assert_eq!(merge(topic, &[]), (3, Some(5)));
    }

    #[test]
    fn without_epochs_most_brokers_are_right() {
        let topic = &mut Topic::default();
        let old = layout(1, None);
        let new = layout(2, None);
        assert_eq!(merge(topic, &[old, new.clone(), new]), (2, None));
    }

    #[test]
    fn epochs_begin_again_in_a_recreated_topic_and_in_another_cluster() {
        let old = layout(1, Some(9));
        let new = layout(2, Some(0));
        let with_id = |layout: &Layout, id| Layout {
            topic_id: Some([id; 16]),
            ..layout.clone()
        };
        let topic = &mut Topic::default();
        merge(topic, std::slice::from_ref(&old));
        assert_eq!(
            merge(topic, &[new.clone(), new.clone(), new.clone()]),
            (2, Some(0))
        );

        merge(topic, &[with_id(&old, 1)]);
        assert_eq!(merge(topic, &[with_id(&new, 2)]), (2, Some(0)));
        assert_eq!(merge(topic, &[with_id(&old, 1), with_id(&new, 2)]), (2, Some(0)));

        let other = Layout {
            cluster_id: "d".into(),
            ..layout(3, Some(0))
        };
        assert_eq!(merge(topic, &[other, old.clone(), old]), (3, Some(0)));
    }
}
