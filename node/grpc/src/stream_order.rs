//! Keeps the messages of a write stream in order where they share a series, and lets the others overlap.

use std::collections::HashMap;

use quorate_proto::v1::{TimeSeries, WriteRequest};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Which message had each series last. Messages are numbered from 1.
#[derive(Default)]
pub(super) struct StreamOrder {
    /// By a hash of the labels. A collision only makes a message wait.
    last: HashMap<u64, u64>,
    messages: u64,
    /// At this size, the series of answered messages are forgotten.
    prune_at: usize,
}

impl StreamOrder {
    /// Takes note of the next message. Returns how many messages must be answered before it is stored; `answered` are.
    pub(super) fn next(&mut self, message: &WriteRequest, answered: u64) -> u64 {
        if self.last.len() >= self.prune_at {
            self.last.retain(|_, number| *number > answered);
            self.prune_at = 2 * (self.last.len() + message.timeseries.len());
        }
        self.messages += 1;
        let own = self.messages;
        let before = message
            .timeseries
            .iter()
            .filter_map(|series| self.last.insert(hash(series), own));
        before.filter(|number| *number != own).max().unwrap_or(0)
    }
}

/// Labels may come in any order, and one without a value is none.
fn hash(series: &TimeSeries) -> u64 {
    let labels = series.labels.iter().filter(|label| !label.value.is_empty());
    let hashes =
        labels.map(|label| xxh3_64_with_seed(label.value.as_bytes(), xxh3_64(label.name.as_bytes())));
    hashes.fold(0, u64::wrapping_add)
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::Label;

    use super::*;

    fn message(series: &[&[(&str, &str)]]) -> WriteRequest {
        let label = |(name, value): &(&str, &str)| Label {
            name: (*name).into(),
            value: (*value).into(),
        };
        let one = |labels: &&[(&str, &str)]| TimeSeries {
            labels: labels.iter().map(label).collect(),
            ..TimeSeries::default()
        };
        WriteRequest {
            timeseries: series.iter().map(one).collect(),
            ..WriteRequest::default()
        }
    }

    #[test]
    fn a_message_waits_for_the_last_one_that_shares_a_series() {
        let (a, b) = (&[("n", "a"), ("i", "1")][..], &[("n", "1"), ("i", "a")][..]);
        let mut order = StreamOrder::default();
        assert_eq!(order.next(&message(&[a, a]), 0), 0);
        assert_eq!(order.next(&message(&[b]), 0), 0);
        assert_eq!(
            order.next(&message(&[&[("i", "1"), ("e", ""), ("n", "a")]]), 0),
            1
        );
        assert_eq!(order.next(&message(&[b, a]), 0), 3);
    }

    #[test]
    fn the_series_of_answered_messages_are_forgotten() {
        let mut order = StreamOrder::default();
        for answered in 0..1_000 {
            order.next(&message(&[&[("i", &answered.to_string())]]), answered);
        }
        assert!(order.last.len() <= 4);
    }
}
