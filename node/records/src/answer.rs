//! Answers a question from the store of one replica. All of it blocks.

use quorate_api::ApiError;
use quorate_cluster::table::Blob;
use quorate_proto::ErrorCode;
use quorate_records::{Reader, StoreError, encode_spans};
use quorate_records_api::{Listed, MAX_LISTED, MAX_SPANS_OF_TRACE, Selection};
use quorate_search::{Plan, Query, Source};
use quorate_span::{Filter, Span, TraceId, Window};

use crate::message::{Question, Response};

/// A search evaluates so many spans of one trace.
const MAX_SEARCHED_SPANS: usize = 100_000;
/// The spans that are read of one trace take at most this much memory.
const MAX_TRACE_BYTES: usize = 64 << 20;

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
                .map(|(spans, omitted)| {
                    let spans = Blob(encode_spans(&spans.iter().collect::<Vec<_>>()).into());
                    Response::Trace { spans, omitted }
                })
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

    fn trace(&self, id: TraceId) -> Result<Vec<Span>, StoreError> {
        Ok(self
            .0
            .trace_with(id, MAX_SEARCHED_SPANS, MAX_TRACE_BYTES, self.1.as_deref())?
            .0)
    }

    fn is_timeout(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Stopped)
    }
}
