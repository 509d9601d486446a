//! Encodes parts and their responses as gRPC messages, and decodes them.

use std::sync::Arc;

use quorate_api::ParsedQuery;
use quorate_proto::internal::{
    EvaluatePartRequest, EvaluatePartResponse, PartAnnotation, PartSeries as Sent,
};
use quorate_query::Features;
use quorate_query::part::{PartEnd, PartSeries, PartSpec};
use quorate_query::value::{Annotation, EvalStats};
use quorate_series::Labels;

use super::{VERSION, VERSION_WITH_EXTENSIONS, VERSION_WITH_JOINS_AND_ABSENCE};
use crate::columns::{Packer, Unpacker, pack_histogram, unpack_histogram};

/// A message is full once it holds this many numbers.
const NUMBERS_PER_MESSAGE: usize = 64 * 1024;
/// One native histogram takes about as much memory as this many numbers.
const NUMBERS_PER_HISTOGRAM: usize = 10;
/// A message is full once it holds this many series.
const SERIES_PER_MESSAGE: usize = 4 * 1024;

/// Returns a request with the fields that identify the part. The other fields have their defaults.
pub(crate) fn request(query: &ParsedQuery, spec: &PartSpec, version: u32) -> EvaluatePartRequest {
    let (query_start_ms, query_end_ms, query_step_ms) = spec.query_times;
    EvaluatePartRequest {
        version,
        query: query.text.clone(),
        features: query.features.names().into_iter().map(str::to_owned).collect(),
        expression: spec.expression,
        may_prune: spec.may_prune,
        query_start_ms,
        query_end_ms,
        query_step_ms,
        start_ms: spec.start_ms,
        step_ms: spec.step_ms,
        steps: spec.steps,
        lookback_ms: spec.lookback_ms,
        default_subquery_step_ms: spec.default_subquery_step_ms,
        max_samples: spec.max_samples,
        max_memory_bytes: spec.max_memory_bytes,
        max_steps: spec.max_steps,
        ..EvaluatePartRequest::default()
    }
}

/// Returns the features of a request, or `None` if this node doesn't know its version or one of its features.
pub(crate) fn known_features(request: &EvaluatePartRequest) -> Option<Features> {
    let is_known = matches!(
        request.version,
        VERSION | VERSION_WITH_EXTENSIONS | VERSION_WITH_JOINS_AND_ABSENCE
    );
    let names: Vec<&str> = request.features.iter().map(String::as_str).collect();
    Features::from_names(&names).ok().filter(|_| is_known)
}

/// Returns the response that tells the peer to read the series instead.
pub(crate) fn gather() -> EvaluatePartResponse {
    EvaluatePartResponse {
        last: true,
        gather: true,
        ..EvaluatePartResponse::default()
    }
}

/// Returns the part that a request asks for.
pub(crate) fn spec(request: &EvaluatePartRequest, features: Features) -> PartSpec {
    PartSpec {
        expression: request.expression,
        may_prune: request.may_prune,
        query_times: (
            request.query_start_ms,
            request.query_end_ms,
            request.query_step_ms,
        ),
        start_ms: request.start_ms,
        step_ms: request.step_ms,
        steps: request.steps,
        lookback_ms: request.lookback_ms,
        default_subquery_step_ms: request.default_subquery_step_ms,
        delayed_name_removal: features.delayed_name_removal,
        use_start_timestamps: features.use_start_timestamps,
        max_samples: request.max_samples,
        max_memory_bytes: request.max_memory_bytes,
        max_steps: request.max_steps,
    }
}

/// Gathers series into messages of bounded size.
#[derive(Default)]
pub(crate) struct Writer {
    packer: Packer,
    message: EvaluatePartResponse,
    numbers: usize,
}

impl Writer {
    /// Adds a series. Returns the current message if it has become full.
    pub(crate) fn push(&mut self, series: PartSeries) -> Option<EvaluatePartResponse> {
        self.numbers += series.steps.len() * series.columns.len().max(1);
        self.numbers += series.histograms.len() * NUMBERS_PER_HISTOGRAM;
        self.message.series.push(pack(&mut self.packer, series));
        if self.numbers < NUMBERS_PER_MESSAGE && self.message.series.len() < SERIES_PER_MESSAGE {
            return None;
        }
        self.numbers = 0;
        Some(std::mem::take(&mut self.message))
    }

    /// Returns the last message. The caller still has to fill in the replica's applied indexes and staleness.
    pub(crate) fn end(mut self, end: PartEnd) -> EvaluatePartResponse {
        let annotations = |all: Vec<Annotation>| {
            let one = |annotation: Annotation| PartAnnotation {
                message: annotation.message().to_owned(),
                start: annotation.start(),
                occurrences: annotation.occurrences(),
            };
            all.into_iter().map(one).collect()
        };
        self.message.last = true;
        self.message.metadata = end.metadata.map(|labels| labels.as_bytes().to_vec().into());
        self.message.warnings = annotations(end.warnings);
        self.message.infos = annotations(end.infos);
        self.message.samples_read = end.stats.samples_read;
        self.message.series_read = end.stats.series_read;
        self.message.read_histograms = end.stats.read_histograms;
        self.message
    }
}

fn pack(packer: &mut Packer, series: PartSeries) -> Sent {
    let steps: Vec<i64> = series.steps.iter().map(|step| i64::from(*step)).collect();
    let mut sent = Sent {
        labels: series.labels.as_bytes().to_vec().into(),
        loses_metadata: series.loses_metadata,
        samples: steps.len() as u32,
        steps: packer.ints(&steps),
        columns: series
            .columns
            .iter()
            .map(|column| packer.values(column))
            .collect(),
        ..Sent::default()
    };
    let mut before = None;
    for (at, histogram) in &series.histograms {
        sent.histogram_at.push(*at);
        // A histogram that is the latest sample at several consecutive steps is sent only for the first of them.
        sent.histograms.push(match before {
            Some(before) if Arc::ptr_eq(before, histogram) => bytes::Bytes::new(),
            _ => pack_histogram(histogram),
        });
        before = Some(histogram);
    }
    sent
}

/// Counts the numbers in a received series without unpacking it.
pub(super) fn numbers(sent: &Sent) -> u64 {
    u64::from(sent.samples) * sent.columns.len().max(1) as u64
}

/// Unpacks a received series. Errors say what is malformed.
pub(crate) fn unpack(unpacker: &mut Unpacker, sent: &Sent) -> Result<PartSeries, String> {
    let samples = sent.samples as usize;
    let steps = unpacker.ints(&sent.steps, samples)?;
    let steps = steps.into_iter().map(u32::try_from).collect::<Result<_, _>>();
    if sent.histogram_at.len() != sent.histograms.len() {
        return Err("histograms without a position".to_owned());
    }
    let mut histograms = Vec::with_capacity(sent.histograms.len());
    for (at, packed) in sent.histogram_at.iter().zip(&sent.histograms) {
        let histogram = match (packed.is_empty(), histograms.last()) {
            (true, Some((_, before))) => Arc::clone(before),
            _ => unpack_histogram(packed)?,
        };
        histograms.push((*at, histogram));
    }
    Ok(PartSeries {
        labels: Labels::from_canonical(&sent.labels).map_err(|e| e.to_string())?,
        loses_metadata: sent.loses_metadata,
        steps: steps.map_err(|_| "a step out of range".to_owned())?,
        columns: sent
            .columns
            .iter()
            .map(|column| unpacker.values(column, samples))
            .collect::<Result<_, _>>()?,
        histograms,
    })
}

/// Reads the totals in the last message.
pub(crate) fn end(message: EvaluatePartResponse) -> Result<PartEnd, String> {
    let annotations = |all: Vec<PartAnnotation>| {
        let one = |sent: PartAnnotation| {
            let span = sent
                .start
                .map(|start| quorate_query::ast::Span::new(start, start));
            Annotation::new(sent.message, span).counted(sent.occurrences)
        };
        all.into_iter().map(one).collect()
    };
    let metadata = message.metadata.as_deref().map(Labels::from_canonical);
    Ok(PartEnd {
        metadata: metadata.transpose().map_err(|e| e.to_string())?,
        warnings: annotations(message.warnings),
        infos: annotations(message.infos),
        stats: EvalStats {
            samples_read: message.samples_read,
            series_read: message.series_read,
            read_histograms: message.read_histograms,
            ..EvalStats::default()
        },
    })
}

#[cfg(test)]
mod tests {
    use quorate_query::ast::Span;
    use quorate_series::Histogram;

    use super::*;

    fn series() -> PartSeries {
        let one = Arc::new(Histogram::stale());
        let other = Arc::new(Histogram::default());
        PartSeries {
            labels: Labels::from_pairs([("a", "b")]).unwrap(),
            loses_metadata: true,
            steps: vec![1, 2, 5, 6],
            columns: vec![vec![0.1, 0.0, 0.0, 0.0], vec![f64::INFINITY, -0.0, 1e-300, 3.0]],
            histograms: vec![(1, Arc::clone(&one)), (2, one), (3, other)],
        }
    }

    #[test]
    fn an_answer_comes_back() {
        let mut writer = Writer::default();
        assert!(writer.push(series()).is_none());
        let known = PartEnd {
            metadata: Some(Labels::from_pairs([("__name__", "m")]).unwrap()),
            warnings: vec![Annotation::new("w", Some(Span::new(3, 3))).counted(4)],
            infos: vec![Annotation::new("i", None)],
            stats: EvalStats {
                samples_read: 7,
                series_read: 1,
                read_histograms: true,
                ..EvalStats::default()
            },
        };
        let message = writer.end(known.clone());
        assert!(message.last);
        let back = unpack(&mut Unpacker::default(), &message.series[0]).unwrap();
        // The histograms are compared in packed form, because a stale histogram has the sum NaN, and so isn't equal to
        // itself.
        let bits = |series: &PartSeries| {
            let histograms = series.histograms.iter().map(|(at, h)| (*at, pack_histogram(h)));
            histograms.collect::<Vec<_>>()
        };
        assert_eq!(bits(&back), bits(&series()));
        assert_eq!((&back.labels, &back.steps), (&series().labels, &series().steps));
        assert!(back.loses_metadata);
        assert_eq!(back.columns, series().columns);
        assert_eq!(end(message).unwrap(), known);
    }

    #[test]
    fn full_messages_are_given_out() {
        let mut writer = Writer::default();
        let small = || PartSeries {
            histograms: Vec::new(),
            ..series()
        };
        let full = (0..=SERIES_PER_MESSAGE).find_map(|_| writer.push(small()));
        assert_eq!(full.unwrap().series.len(), SERIES_PER_MESSAGE);
        let large = PartSeries {
            steps: (0..NUMBERS_PER_MESSAGE as u32).collect(),
            columns: vec![vec![1.5; NUMBERS_PER_MESSAGE]],
            ..small()
        };
        assert_eq!(writer.push(large).unwrap().series.len(), 1);
        assert!(writer.end(PartEnd::default()).series.is_empty());
    }

    #[test]
    fn malformed_series_are_refused() {
        let sent = pack(&mut Packer::default(), series());
        let unpack = |sent: &Sent| unpack(&mut Unpacker::default(), sent);
        assert!(unpack(&sent).is_ok());
        for broken in [
            Sent {
                samples: 4_000,
                ..sent.clone()
            },
            Sent {
                histograms: Vec::new(),
                ..sent.clone()
            },
            Sent {
                labels: vec![9].into(),
                ..sent.clone()
            },
            Sent {
                columns: vec![vec![1].into()],
                ..sent.clone()
            },
        ] {
            assert!(unpack(&broken).is_err());
        }
    }
}
