//! Decodes and stores messages with log lines.
//!
//! A message often has only one line, so a write request holds many messages. After a retry or a takeover, the messages
//! may be grouped into requests differently, so the store can't recognize a repeated request. Instead, a message always
//! decodes to the same lines, and no other message decodes to those lines. If a message may be stored already, only its
//! missing lines are added (KFK-4).

use std::collections::HashSet;

use quorate_api::{ApiError, Caller};
use quorate_config::KafkaTopic;
use quorate_fault::mutant;
use quorate_ingest::lines::{Additions, DecodedLines, LineContext, LineFormat, LineLimits};
use quorate_intake::records;
use quorate_records_api::LineApi;

use crate::messages::PROTOCOL;
use crate::pending::Signal;

/// The lines of one partition.
pub(crate) struct Lines<'a> {
    pub api: &'a dyn LineApi,
    pub format: LineFormat,
    pub parameters: &'a [(String, String)],
    /// The labels of all lines, from [`labels`].
    pub labels: Vec<(String, String)>,
    pub partition: String,
    pub limits: LineLimits,
    pub max_decompressed_bytes: usize,
    pub now_ms: i64,
    /// Whether some of the messages may be stored already.
    pub only_missing: bool,
}

/// The labels that all lines of a topic get.
pub(crate) fn labels(topic: &KafkaTopic) -> Vec<(String, String)> {
    let own = [("kafka_topic".into(), topic.name.clone())];
    [&topic.options.extra_labels[..], &own].concat()
}

impl Signal for Lines<'_> {
    type Decoded = DecodedLines;
    const MAX_MESSAGES: usize = 8_192;

    fn decode(&self, offset: i64, time_ms: i64, value: &[u8]) -> Result<(DecodedLines, usize), ApiError> {
        // Use the node's clock only if the message has no valid time. With the node's clock, a message that is read
        // again gives lines with new timestamps, which are stored a second time. The upper bound keeps the time in
        // nanoseconds within an `i64`.
        let is_valid = (1..9_000_000_000_000).contains(&time_ms);
        let now_ms = if is_valid { time_ms } else { self.now_ms };
        let offset = offset.to_string();
        let position = [("kafka_partition", &*self.partition), ("kafka_offset", &*offset)];
        let additions = Additions {
            labels: &self.labels,
            fields: if mutant!("equal_kafka_messages_merged") {
                &[]
            } else {
                &position
            },
        };
        let decoded = records::decode(value, self.max_decompressed_bytes, |value, max_memory_bytes| {
            let context = LineContext {
                limits: self.limits,
                max_memory_bytes,
                now_ns: u64::try_from(now_ms).unwrap_or(0).saturating_mul(1_000_000),
                parameters: self.parameters,
            };
            self.format.decode_with(value, &context, additions)
        })?;
        let memory_bytes = decoded.memory_bytes;
        Ok((decoded, memory_bytes))
    }

    async fn store(&self, messages: Vec<DecodedLines>, caller: &Caller) -> Result<(), (usize, ApiError)> {
        let mut request = DecodedLines {
            only_missing: self.only_missing && !mutant!("kafka_lines_doubled"),
            ..DecodedLines::default()
        };
        // Make lines with equal streams share one allocation, because they then take less room in a write.
        let mut streams = HashSet::new();
        for message in messages {
            request.truncated += message.truncated;
            request.retimed += message.retimed;
            request.memory_bytes += message.memory_bytes;
            for mut line in message.lines {
                match streams.get(&line.stream) {
                    Some(known) => line.stream.clone_from(known),
                    None => drop(streams.insert(line.stream.clone())),
                }
                request.lines.push(line);
            }
        }
        let stored = self.api.store(PROTOCOL, caller, &request).await;
        stored.map_err(|error| (0, error))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use futures_util::FutureExt as _;
    use quorate_api::BytesInFlight;
    use quorate_fakes::stored_lines::StoredLines;
    use quorate_proto::ErrorCode;

    use super::*;
    use crate::client::RecordReader as _;
    use crate::pending::{Pending, Stored};

    /// Reads the messages from an offset on, and stores them. The node's clock is set to that offset.
    fn store(format: LineFormat, all: &[&str], from: usize, fake: &StoredLines) -> Stored {
        let lines = Lines {
            api: fake,
            format,
            parameters: &[],
            labels: vec![("kafka_topic".into(), "shop".into())],
            partition: "3".into(),
            limits: LineLimits::DEFAULT,
            max_decompressed_bytes: 1 << 20,
            now_ms: from as i64,
            only_missing: from > 0,
        };
        let budget = BytesInFlight::new(1 << 20);
        let mut pending = Pending::new(lines, 1 << 20, &budget);
        for (offset, value) in all.iter().enumerate().skip(from) {
            assert!(pending.message(offset as i64, 5_000, value.as_bytes()).unwrap());
        }
        let caller = Caller {
            tenant: "a".into(),
            deadline: Instant::now(),
        };
        pending.store(&caller).now_or_never().unwrap().unwrap()
    }

    /// Checks KFK-4.
    #[test]
    fn a_message_gives_the_same_lines_in_any_batch_and_no_other_message_gives_them() {
        let otlp = r#"{"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"stringValue": "a"}}]}]}]}"#;
        for (format, message, time_ns) in [
            (LineFormat::Text, "a\n  at b\n", 5_000_000_000),
            (
                LineFormat::JsonLines,
                r#"{"time": 1700000000}"#,
                1_700_000_000_000_000_000,
            ),
            (LineFormat::OtlpJson, otlp, 5_000_000_000),
            (LineFormat::Syslog, "<13>Jan  1 00:00:04 h a: b", 4_000_000_000),
        ] {
            let fake = StoredLines::default();
            for from in [0, 1] {
                assert!(store(format, &[message; 3], from, &fake).failure.is_none());
            }
            let requests = fake.requests.lock();
            let first = &requests[0].2;
            let again = &requests[1].2;
            assert_eq!(first.lines[1..], again.lines[..]);
            assert_eq!(first.lines.iter().collect::<HashSet<_>>().len(), 3, "{format:?}");
            assert_eq!((first.only_missing, again.only_missing), (false, true));
            assert_eq!((first.fingerprint, first.lines[2].time_ns), (None, time_ns));
            assert!(
                first.lines[0]
                    .stream
                    .labels()
                    .contains(&("kafka_topic".into(), "shop".into()))
            );
        }
    }

    #[test]
    fn an_unreadable_message_is_skipped_and_a_failure_repeats_all_others() {
        let fake = StoredLines::default();
        let all = ["{", "{}", "[", "{}"];
        *fake.failure.lock() = Some(ApiError::new(ErrorCode::Timeout, "later"));
        let first = store(LineFormat::OtlpJson, &all, 0, &fake);
        assert_eq!((first.failure.unwrap().0, first.tally.unreadable), (1, 1));
        *fake.failure.lock() = None;
        let second = store(LineFormat::OtlpJson, &all, 1, &fake);
        assert_eq!((second.tally.messages, second.tally.unreadable), (3, 1));
    }
}
