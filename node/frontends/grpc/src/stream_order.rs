//! Keeps the messages of a write stream in order if they share a series. Messages without a common series may be stored
//! concurrently.

use std::collections::HashMap;

use quorate_ingest::{DecodeError, grpc};

/// Tracks the last message that contained each series. Messages are numbered from 1.
#[derive(Default)]
pub(super) struct StreamOrder {
    /// For each series, the number of the last message that contained it, keyed by the hash of its labels. A hash
    /// collision is harmless, because it only makes a message wait.
    last: HashMap<u64, u64>,
    messages: u64,
    /// When `last` reaches this size, the series of messages that were already answered are removed from it.
    prune_at: usize,
}

/// The position of a message in its stream.
pub(super) struct StreamPosition {
    /// The number that the client has given the message.
    pub(super) sequence: u64,
    /// How many messages must be answered before this one is stored.
    pub(super) after: u64,
}

impl StreamOrder {
    /// Records the next message and returns its position. `answered` is the number of earlier messages that have been
    /// answered.
    pub(super) fn next(&mut self, message: &[u8], answered: u64) -> Result<StreamPosition, DecodeError> {
        let prunes = self.last.len() >= self.prune_at;
        if prunes {
            self.last.retain(|_, number| *number > answered);
        }
        self.messages += 1;
        let own = self.messages;
        let mut after = 0;
        let sequence = grpc::outline(message, |series| {
            // Ignore a malformed series here. Its message is refused when it is decoded.
            let before = series
                .hash_labels()
                .ok()
                .and_then(|hash| self.last.insert(hash, own));
            after = after.max(before.filter(|number| *number != own).unwrap_or(0));
        })?;
        if prunes {
            self.prune_at = 2 * self.last.len();
        }
        Ok(StreamPosition { sequence, after })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_proto::v1::{Label, TimeSeries, WriteRequest};

    use super::*;

    fn message(series: &[&[(&str, &str)]]) -> Vec<u8> {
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
        .encode_to_vec()
    }

    #[test]
    fn a_message_waits_for_the_last_one_that_shares_a_series() {
        let (a, b) = (&[("n", "a"), ("i", "1")][..], &[("n", "1"), ("i", "a")][..]);
        let mut order = StreamOrder::default();
        assert_eq!(order.next(&message(&[a, a]), 0).unwrap().after, 0);
        assert_eq!(order.next(&message(&[b]), 0).unwrap().after, 0);
        assert_eq!(
            order
                .next(&message(&[&[("i", "1"), ("e", ""), ("n", "a")]]), 0)
                .unwrap()
                .after,
            1
        );
        assert_eq!(order.next(&message(&[b, a]), 0).unwrap().after, 3);
    }

    #[test]
    fn the_series_of_answered_messages_are_forgotten() {
        let mut order = StreamOrder::default();
        for answered in 0..1_000 {
            order
                .next(&message(&[&[("i", &answered.to_string())]]), answered)
                .unwrap();
        }
        assert!(order.last.len() <= 4);
    }
}
