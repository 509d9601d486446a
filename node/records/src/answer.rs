//! Answers a question from the store of one replica. All of it blocks.

use quorate_api::ApiError;
use quorate_cluster::table::Blob;
use quorate_proto::ErrorCode;
use quorate_records::{Reader, StoreError, encode_spans};
use quorate_records_api::{Listed, MAX_LISTED, MAX_SPANS_OF_TRACE, Selection};
use quorate_search::{MAX_SEARCHED_SPANS, MAX_TRACE_BYTES, Plan, Query, Source};
use quorate_span::{Filter, Span, TraceId, Window};

use crate::message::{Question, Response};

pub(crate) fn plan(query: &Query) -> Result<Plan, ApiError> {
    Plan::new(query).map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string()))
}

pub(crate) fn filter_of(selection: &Selection) -> Result<Filter, ApiError> {
    match &selection.query {
        Some(query) => Ok(plan(&Query::TraceQl(query.clone()))?.filter().clone()),
        None => Ok(Filter::EVERY_SPAN),
    }
}

pub(crate) fn answer(reader: &Reader, question: &Question) -> Result<Response, ApiError> {
    let answered = match question {
        Question::Trace(id) => {
            reader
                .trace(*id, MAX_SPANS_OF_TRACE, MAX_TRACE_BYTES)
                .map(|(spans, omitted)| Response::Trace {
                    spans: encode(&spans),
                    omitted,
                })
        }
        Question::SmallTraces(ids, max_bytes) => {
            small_traces(reader, ids, *max_bytes).map(Response::SmallTraces)
        }
        Question::Search(search) => {
            let plan = plan(&search.query)?;
            quorate_search::run(search, &plan, &Searched(reader, plan.attribute_keys(search)))
                .map(Response::Search)
        }
        Question::Keys(spans) => reader
            .keys(&filter_of(spans)?, spans.window, MAX_LISTED)
            .map(listed)
            .map(Response::Keys),
        Question::Values(fields, spans) => reader
            .values(fields, &filter_of(spans)?, spans.window, MAX_LISTED)
            .map(listed)
            .map(Response::Values),
        Question::Operations(service, window) => reader
            .operations(service, *window, MAX_LISTED)
            .map(listed)
            .map(Response::Operations),
    };
    answered.map_err(|error| match error {
        StoreError::Stopped => {
            ApiError::new(ErrorCode::Timeout, "the spans were not read within read.timeout")
        }
        error => {
            tracing::error!(%error, "spans can't be read");
            ApiError::new(ErrorCode::Internal, error.to_string())
        }
    })
}

fn encode(spans: &[Span]) -> Blob {
    Blob(encode_spans(&spans.iter().collect::<Vec<_>>()).into())
}

/// One reader reads them all, so that a slab with several of them is decoded once.
fn small_traces(
    reader: &Reader,
    ids: &[TraceId],
    mut left_bytes: usize,
) -> Result<Vec<(TraceId, Blob)>, StoreError> {
    let mut traces = Vec::new();
    for id in ids {
        let (spans, omitted) = reader.trace(*id, MAX_SPANS_OF_TRACE, left_bytes)?;
        let bytes = spans
            .iter()
            .map(|span| span.memory_bytes() + span.stream.memory_bytes());
        match left_bytes.checked_sub(bytes.sum()) {
            Some(left) if omitted == 0 => left_bytes = left,
            _ => break,
        }
        traces.push((*id, encode(&spans)));
    }
    Ok(traces)
}

fn listed<T>((entries, is_incomplete): (Vec<T>, bool)) -> Listed<T> {
    Listed {
        entries,
        is_incomplete,
    }
}

/// A reader, and the keys of the only attributes that it has to read.
struct Searched<'a>(&'a Reader, Option<Vec<&'a str>>);

impl Source for Searched<'_> {
    type Error = StoreError;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), StoreError>> + 'a> {
        Box::new(self.0.candidates(filter, window))
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), StoreError> {
        self.0
            .trace_with(id, MAX_SEARCHED_SPANS, MAX_TRACE_BYTES, self.1.as_deref())
    }

    fn is_timeout(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Stopped)
    }
}
