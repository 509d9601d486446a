//! Series in memory behind the query API, with the real engine.

use std::collections::BTreeMap;

use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream};
use quorate_api::{
    ApiError, Caller, ExemplarParams, InstantParams, MetaParams, MetadataParams, QueryApi, QueryResponse,
    RangeParams, RawParams, RawPart, RawSeries, ReadLevel, ReadReport,
};
use quorate_query::{
    EvalOptions, SelectRequest, SeriesCursor, Source, SourceError, Value, eval_instant, eval_range, parse,
};
use quorate_series::{Labels, Matcher, Metadata, SampleColumns, SeriesExemplars};

#[derive(Clone, Default)]
pub(super) struct Store {
    pub(super) series: Vec<RawSeries>,
    pub(super) metadata: BTreeMap<String, Metadata>,
    /// Whether reading never ends.
    pub(super) hangs: bool,
}

impl Store {
    fn matching(&self, matchers: &[Matcher], start_ms: i64, end_ms: i64) -> Vec<RawSeries> {
        let selects = |series: &&RawSeries| {
            matchers
                .iter()
                .all(|matcher| matcher.matches(series.labels.get(matcher.name()).unwrap_or_default()))
        };
        let cut = |series: &RawSeries| {
            let mut samples = SampleColumns::new();
            for (at, (time_ms, value)) in series.samples.iter().enumerate() {
                match series.samples.histogram(at) {
                    _ if time_ms < start_ms || time_ms > end_ms => {}
                    Some(histogram) => samples.push_histogram(time_ms, histogram.clone()),
                    None => samples.push(time_ms, value),
                }
            }
            let labels = series.labels.clone();
            RawSeries { labels, samples }
        };
        let mut found: Vec<RawSeries> = self.series.iter().filter(selects).map(cut).collect();
        found.sort_by(|a, b| a.labels.cmp(&b.labels));
        found
    }

    pub(super) fn evaluate(&self, query: &str, times_ms: (i64, i64, i64), lookback_ms: Option<i64>) -> Value {
        let mut options = EvalOptions::default();
        options.lookback_ms = lookback_ms.unwrap_or(options.lookback_ms);
        let expr = parse(query).unwrap_or_else(|error| panic!("{query}: {error}"));
        eval_range(&expr, self, times_ms, &options).unwrap().value
    }
}

struct Cursor(RawSeries);

impl SeriesCursor for Cursor {
    fn labels(&self) -> &Labels {
        &self.0.labels
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        *out = self.0.samples.clone();
        Ok(())
    }
}

impl Source for Store {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let found = self.matching(request.matchers, request.start_ms, request.end_ms);
        Ok(found
            .into_iter()
            .map(|series| Box::new(Cursor(series)) as _)
            .collect())
    }
}

type Answered<'a, T> = BoxFuture<'a, Result<QueryResponse<T>, ApiError>>;

fn answer<T: Send + 'static>(value: T) -> Answered<'static, T> {
    Box::pin(ready(Ok(QueryResponse {
        value,
        warnings: Vec::new(),
        infos: Vec::new(),
        report: ReadReport {
            level: ReadLevel::Local,
            shards: Vec::new(),
        },
        cost: Default::default(),
        memory: Default::default(),
    })))
}

impl QueryApi for Store {
    fn range(&self, _: Caller, params: RangeParams) -> Answered<'_, Value> {
        answer(self.evaluate(
            &params.query,
            (params.start_ms, params.end_ms, params.step_ms),
            params.lookback_ms,
        ))
    }

    fn raw_stream(&self, _: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        if self.hangs {
            return Box::pin(stream::pending());
        }
        let found = params
            .matchers
            .iter()
            .flat_map(|set| self.matching(set, params.start_ms, params.end_ms));
        let found: Vec<RawSeries> = found.collect();
        let part = |series: &[RawSeries]| {
            Ok(RawPart {
                series: series.to_vec(),
                report: None,
            })
        };
        Box::pin(stream::iter(found.chunks(50).map(part).collect::<Vec<_>>()))
    }

    fn metadata(&self, _: Caller, _: MetadataParams) -> Answered<'_, BTreeMap<String, Metadata>> {
        answer(self.metadata.clone())
    }

    fn instant(&self, _: Caller, params: InstantParams) -> Answered<'_, Value> {
        let expr = parse(&params.query).unwrap();
        let evaluated = eval_instant(&expr, self, params.time_ms, &EvalOptions::default());
        answer(evaluated.unwrap().value)
    }

    fn raw(&self, _: Caller, _: RawParams) -> Answered<'_, Vec<RawSeries>> {
        unreachable!()
    }

    fn exemplars(&self, _: Caller, _: ExemplarParams) -> Answered<'_, Vec<SeriesExemplars>> {
        unreachable!()
    }

    fn series(&self, _: Caller, _: MetaParams) -> Answered<'_, Vec<Labels>> {
        unreachable!()
    }

    fn label_names(&self, _: Caller, _: MetaParams) -> Answered<'_, Vec<String>> {
        unreachable!()
    }

    fn label_values(&self, _: Caller, _: String, _: MetaParams) -> Answered<'_, Vec<String>> {
        unreachable!()
    }
}
