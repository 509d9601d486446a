//! Decodes and stores messages with spans.
//!
//! Each message is stored by a request of its own. The store recognizes a repeated request, but not the same spans in a
//! different request. A request with several messages might differ after a retry or a takeover, and so store spans
//! twice.

use futures_util::future::join_all;
use quorate_api::{ApiError, Caller};
use quorate_ingest::spans::{DecodedSpans, SpanFormat, SpanLimits};
use quorate_intake::spans::{decode, rejections};
use quorate_records_api::TraceApi;

use crate::messages::PROTOCOL;
use crate::pending::Signal;

/// The spans of one partition.
pub(crate) struct Spans<'a> {
    pub api: &'a dyn TraceApi,
    pub format: SpanFormat,
    pub limits: SpanLimits,
    pub max_decompressed_bytes: usize,
}

impl Signal for Spans<'_> {
    type Decoded = DecodedSpans;
    /// The maximum number of messages in a batch. They are stored concurrently, so that small messages share a sync of
    /// the log.
    const MAX_MESSAGES: usize = 256;

    fn decode(&self, _: i64, _: i64, value: &[u8]) -> Result<(DecodedSpans, usize), ApiError> {
        let spans = decode(self.format, value, &self.limits, self.max_decompressed_bytes)?;
        let memory_bytes = spans.memory_bytes;
        Ok((spans, memory_bytes))
    }

    async fn store(&self, messages: Vec<DecodedSpans>, caller: &Caller) -> Result<(), (usize, ApiError)> {
        let writes = messages
            .iter()
            .map(|spans| self.api.store(PROTOCOL, caller, spans));
        let mut outcomes = join_all(writes).await.into_iter().enumerate();
        outcomes.try_for_each(|(position, outcome)| outcome.map_err(|error| (position, error)))
    }

    fn rejection(spans: &DecodedSpans) -> Option<String> {
        rejections(spans)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use futures_util::FutureExt as _;
    use quorate_api::BytesInFlight;
    use quorate_fakes::traces::FakeTraces;
    use quorate_ingest::spans::encode_protobuf;
    use quorate_proto::ErrorCode;
    use quorate_span::{Span, SpanId, TraceId};

    use super::*;
    use crate::client::RecordReader as _;
    use crate::pending::{FULL_BYTES, Pending, Stored};

    /// A request with spans of these ids.
    fn request(ids: impl IntoIterator<Item = u64>) -> Vec<u8> {
        let span = |id| Span {
            trace_id: TraceId(1),
            span_id: SpanId(id),
            ..Span::default()
        };
        encode_protobuf(&Vec::from_iter(ids.into_iter().map(span)))
    }

    fn reader<'a>(budget: &'a BytesInFlight, fake: &'a FakeTraces) -> Pending<'a, Spans<'a>> {
        let spans = Spans {
            api: fake,
            format: SpanFormat::Protobuf,
            limits: SpanLimits::DEFAULT,
            max_decompressed_bytes: 8 << 20,
        };
        Pending::new(spans, 8 << 20, budget)
    }

    /// Reads the messages from an offset on, and stores them.
    fn store(
        all: &[Vec<u8>],
        from: usize,
        budget: &BytesInFlight,
        fake: &FakeTraces,
    ) -> Result<Stored, ApiError> {
        let mut messages = reader(budget, fake);
        for (offset, value) in all.iter().enumerate().skip(from) {
            assert!(messages.message(offset as i64, 0, value)?);
        }
        let caller = Caller {
            tenant: "a".into(),
            deadline: Instant::now(),
        };
        messages.store(&caller).now_or_never().unwrap()
    }

    /// Checks KFK-1.
    #[test]
    fn reading_goes_on_at_the_first_failure_and_repeats_the_same_requests() {
        let budget = BytesInFlight::new(1 << 20);
        let fake = FakeTraces::default();
        let broken = b"\x0a\x05".to_vec();
        let all = [
            request([0]),
            broken.clone(),
            vec![],
            request([2, 3]),
            broken,
            request([4]),
        ];
        *fake.failure.lock() = Some((1, ApiError::new(ErrorCode::Overloaded, "later")));
        let first = store(&all, 0, &budget, &fake).unwrap();
        assert_eq!(first.failure.unwrap().0, 3);
        assert_eq!((first.tally.messages, first.tally.unreadable), (2, 1));
        assert!(
            first
                .first_rejection
                .unwrap()
                .starts_with("offset 0: 1 of 1 spans")
        );

        *fake.failure.lock() = None;
        let second = store(&all, 3, &budget, &fake).unwrap();
        assert!(second.failure.is_none());
        assert_eq!((second.tally.messages, second.tally.unreadable), (3, 1));
        let requests = fake.requests.lock();
        assert_eq!(requests[1..3], requests[3..]);
        assert_eq!(
            (requests[1].0, requests[1].2.spans.len(), budget.used()),
            ("kafka", 2, 0)
        );
    }

    #[test]
    fn messages_wait_while_spans_have_no_memory() {
        let budget = BytesInFlight::new(1_000);
        let fake = FakeTraces::default();
        let _others = budget.charge(990).unwrap();
        let error = store(&[request([1])], 0, &budget, &fake).err().unwrap();
        assert!(error.code.retryable() && fake.requests.lock().is_empty());
    }

    #[test]
    fn the_messages_in_flight_are_bounded_by_number_and_memory() {
        let budget = BytesInFlight::new(1 << 20);
        let fake = FakeTraces::default();
        let many = (FULL_BYTES / size_of::<Span>()) as u64 + 1;
        for (value, expected) in [(request([1]), Spans::MAX_MESSAGES), (request(1..=many), 1)] {
            let mut messages = reader(&budget, &fake);
            let taken = (0..).take_while(|offset| messages.message(*offset, 0, &value).unwrap());
            assert_eq!(taken.count(), expected);
        }
    }
}
