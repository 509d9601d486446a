//! Places the deltas of a request. Each delta refers to two series: the visible one, in which the shard sums the
//! deltas, and its hidden companion, which stores the deltas themselves.

use quorate_api::ApiError;
use quorate_cluster::level;
use quorate_ingest::{Batch, InvalidReason};
use quorate_proto::ErrorCode;
use quorate_storage::{DELTA_LABEL, Delta, DeltaSeries, hidden_delta_labels};

use super::extras::add_exemplars;
use super::split::PartSplitter;
use super::{BadLabels, Name, Placer, Source, companion_bytes};

/// Derives a companion's key in the series cache from the key of its series.
pub(super) const COMPANION: u128 = 0x4465_6c74_6173_206f_6e65_2062_7920_6f6e;

/// Refuses deltas until the format level says that every node can read log entries with deltas.
pub(crate) fn check_level(batch: &Batch, format_level: u32) -> Result<(), ApiError> {
    if !batch.has_deltas() || format_level >= level::DELTAS {
        return Ok(());
    }
    let what = "deltas need a newer format level; upgrade all nodes, then run `quorate cluster finalize`";
    Err(ApiError::new(ErrorCode::OutdatedNode, what))
}

impl Placer<'_> {
    /// Adds a piece of a delta series to a part. The series and its companion are identified by `ids` if they are
    /// known, and otherwise by their labels.
    pub(super) fn add_deltas(
        &self,
        source: &Source<'_>,
        ids: Option<(u64, u64)>,
        shard: u32,
        parts: &mut PartSplitter<'_>,
    ) -> Result<(), BadLabels> {
        let (part, both, names) = match ids.map(<[u64; 2]>::from) {
            Some(ids) => (
                parts.for_piece(shard, 0),
                DeltaSeries::Known(ids),
                ids.map(Name::Known),
            ),
            None => {
                let mut canonical = Vec::new();
                let labels = source.series.canonicalize(self.limits, &mut canonical)?;
                if labels.get(DELTA_LABEL.0).is_some() {
                    let detail = format!(
                        "deltas of {} have the reserved label {}",
                        labels.metric(),
                        DELTA_LABEL.0
                    );
                    return Err(BadLabels(InvalidReason::DuplicateLabelName.as_str(), detail));
                }
                source.check_labels(companion_bytes(labels.as_bytes(), DELTA_LABEL))?;
                let companion = hidden_delta_labels(labels.as_bytes());
                let both = [labels.as_bytes(), companion.as_bytes()];
                let part = parts.for_piece(shard, both[0].len() + both[1].len());
                let ordinals = both.map(|labels| part.builder.series(labels));
                (part, DeltaSeries::New(ordinals), ordinals.map(Name::New))
            }
        };
        for (timestamp_ms, value) in source.content.numbers() {
            part.builder.delta_over(
                both,
                timestamp_ms,
                self.interval_ms(source, timestamp_ms),
                Delta::Float(value),
            );
        }
        for (timestamp_ms, histogram) in &source.content.histograms {
            part.builder.delta_over(
                both,
                *timestamp_ms,
                self.interval_ms(source, *timestamp_ms),
                Delta::Histogram(histogram),
            );
        }
        add_exemplars(&source.content.exemplars, names[0], &mut part.builder);
        part.series.push(source.placed(source.key, names[0]));
        part.series.push(source.placed(source.key ^ COMPANION, names[1]));
        Ok(())
    }

    /// Returns the length of the interval that a delta covers, or 0 if `delta_starts` is off.
    ///
    /// Without a usable start time the length is 1 ms, so that a new sum begins with a zero right before the delta.
    /// Only the first start timestamp is used: a series in a request has at most one, because each OpenTelemetry point
    /// gets its own series in the request.
    fn interval_ms(&self, source: &Source<'_>, timestamp_ms: i64) -> u32 {
        if !self.delta_starts {
            return 0;
        }
        let interval_ms = source
            .starts
            .first()
            .map_or(0, |start| timestamp_ms.saturating_sub(start.start_ms));
        u32::try_from(interval_ms.max(1)).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use quorate_ingest::DecodeLimits;
    use quorate_ingest::push::{Context, Format, Naming};

    use super::*;
    use crate::place::tests::Bench;
    use crate::series_cache::KnownSeries;

    fn count(tag: &str) -> Batch {
        counts(tag, "[1,2]")
    }

    fn counts(tag: &str, points: &str) -> Batch {
        let body =
            format!(r#"{{"series":[{{"metric":"a","type":"count","points":[{points}],"tags":["{tag}"]}}]}}"#);
        decoded(&body)
    }

    fn decoded(body: &str) -> Batch {
        let context = Context {
            now_ms: 0,
            limits: &DecodeLimits::DEFAULT,
            naming: &Naming::default(),
            parameters: &[],
        };
        let mut batch = Batch::new();
        Format::DatadogJson
            .decode(body.as_bytes(), &context, &mut batch)
            .unwrap();
        batch
    }

    #[test]
    fn the_deltas_of_a_request_are_added_in_the_order_of_their_times() {
        let part = |points| {
            let placed = Bench::new().placer("t").place(&counts("b:c", points));
            placed.parts.into_iter().next().unwrap().builder.finish()
        };
        assert_eq!(part("[3,4],[1,2],[2,3]"), part("[1,2],[2,3],[3,4]"));
    }

    #[test]
    fn the_deltas_of_a_backfill_get_a_part_of_their_own() {
        // The count `a` is stored under the name `a_total`, which is also the gauge's name. So both series are in one
        // shard.
        let body = r#"{"series":[{"metric":"a","type":"count","points":[[1,2]]},
                                 {"metric":"a_total","type":"gauge","points":[[1,2]]}]}"#;
        let mut batch = decoded(body);
        let bench = Bench::new();
        let placer = bench.placer("t");
        let parts = |batch: &Batch| {
            let placed = placer.place(batch).parts;
            Vec::from_iter(placed.iter().map(|part| (part.shard, part.series.len())))
        };
        let shard = parts(&batch)[0].0;
        assert_eq!(parts(&batch), [(shard, 3)]);
        batch.set_backfill(true);
        assert_eq!(parts(&batch), [(shard, 1), (shard, 2)]);
    }

    #[test]
    fn deltas_go_by_ids_once_both_are_known_and_by_labels_when_either_is_asked_for() {
        let bench = Bench::new();
        let batch = count("b:c");
        let placer = bench.placer("t");
        let first = placer.place(&batch).parts.remove(0);
        let shard = first.shard;
        let by_labels = first.builder.finish();
        for (placed, id) in first.series.iter().zip([7, 8]) {
            assert_eq!(placer.place(&batch).parts.remove(0).builder.finish(), by_labels);
            bench.cache.insert([(placed.key, KnownSeries { shard, id })]);
        }
        let known = placer.place(&batch).parts.remove(0).series;
        assert_eq!([known[0].name, known[1].name], [7, 8].map(Name::Known));
        for asked in [&known[..], &known[..1], &known[1..]] {
            assert_eq!(
                placer
                    .with_labels(&batch, shard, asked)
                    .remove(0)
                    .builder
                    .finish(),
                by_labels
            );
        }
        assert_eq!(
            placer.place(&count("__delta__:x")).refused[0].reason,
            "duplicate_label_name"
        );
    }

    #[test]
    fn start_times_wait_for_their_format_level() {
        let bench = Bench::new();
        let batch = count("b:c");
        let version = |delta_starts| {
            let placer = Placer {
                delta_starts,
                ..bench.placer("t")
            };
            placer.place(&batch).parts.remove(0).builder.finish()[0]
        };
        assert_eq!([false, true].map(version), [4, 5]);
    }

    #[test]
    fn deltas_wait_for_their_format_level() {
        assert!(
            check_level(&count("b"), level::DELTAS - 1)
                .unwrap_err()
                .code
                .retryable()
        );
        assert!(check_level(&count("b"), level::DELTAS).is_ok());
        assert!(check_level(&Batch::new(), level::FIRST).is_ok());
    }
}
