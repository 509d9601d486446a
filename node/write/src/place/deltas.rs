//! Deltas of a request. Each names its series, in which the shard sums them, and the companion of that series.

use quorate_api::ApiError;
use quorate_cluster::level;
use quorate_ingest::{Batch, InvalidReason, SeriesError, SeriesRef};
use quorate_proto::ErrorCode;
use quorate_storage::{DELTA_LABEL, Delta, DeltaSeries, PartBuilder, delta_companion_labels};

use super::extras::{add_exemplars, exemplars_of};
use super::histogram::histograms_of;
use super::{Name, Placed, Placer};

/// Makes the key of a companion in the series cache out of that of its series.
pub(super) const COMPANION: u128 = 0x4465_6c74_6173_206f_6e65_2062_7920_6f6e;

/// Deltas wait until every node can read them in a log.
pub(crate) fn check_level(batch: &Batch, format_level: u32) -> Result<(), ApiError> {
    if !batch.has_deltas() || format_level >= level::DELTAS {
        return Ok(());
    }
    let what = "deltas need a newer format level; upgrade all nodes, then run `quorate cluster finalize`";
    Err(ApiError::new(ErrorCode::OutdatedNode, what))
}

impl Placer<'_> {
    /// Adds the deltas of a series to a part: by the `ids` of series and companion, or else by their labels.
    pub(super) fn add_deltas(
        &self,
        (position, series): (u32, &SeriesRef<'_>),
        ids: Option<(u64, u64)>,
        builder: &mut PartBuilder,
    ) -> Result<[Placed; 2], SeriesError> {
        let (both, names) = match ids.map(<[u64; 2]>::from) {
            Some(ids) => (DeltaSeries::Known(ids), ids.map(Name::Known)),
            None => {
                let mut canonical = Vec::new();
                let labels = series.canonicalize(self.limits, &mut canonical)?;
                if labels.get(DELTA_LABEL.0).is_some() {
                    return Err(SeriesError {
                        reason: InvalidReason::DuplicateLabelName,
                        detail: format!(
                            "deltas of {} have the reserved label {}",
                            labels.metric(),
                            DELTA_LABEL.0
                        ),
                    });
                }
                let companion = delta_companion_labels(labels.as_bytes());
                let ordinals = [labels.as_bytes(), companion.as_bytes()].map(|labels| builder.series(labels));
                (DeltaSeries::New(ordinals), ordinals.map(Name::New))
            }
        };
        for (timestamp_ms, value) in series.timestamps().iter().zip(series.values()) {
            builder.delta(both, *timestamp_ms, Delta::Float(*value));
        }
        // What is refused was counted when the request was placed.
        for (timestamp_ms, histogram) in histograms_of(series, &mut Vec::new()) {
            builder.delta(both, timestamp_ms, Delta::Histogram(&histogram));
        }
        add_exemplars(&exemplars_of(series, &mut 0), names[0], builder);
        let key = self.hasher.hash(series.raw_labels()) ^ self.hasher.hash(self.tenant.as_bytes());
        Ok([(key, names[0]), (key ^ COMPANION, names[1])].map(|(key, name)| Placed { position, key, name }))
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
        let body =
            format!(r#"{{"series":[{{"metric":"a","type":"count","points":[[1,2]],"tags":["{tag}"]}}]}}"#);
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
    fn deltas_go_by_ids_once_both_are_known_and_by_labels_when_either_is_asked_for() {
        let (bench, batch) = (Bench::new(), count("b:c"));
        let placer = bench.placer("t");
        let first = placer.place(&batch).parts.remove(0);
        let (shard, by_labels) = (first.shard, first.builder.finish());
        for (placed, id) in first.series.iter().zip([7, 8]) {
            assert_eq!(placer.place(&batch).parts.remove(0).builder.finish(), by_labels);
            bench.cache.insert([(placed.key, KnownSeries { shard, id })]);
        }
        let known = placer.place(&batch).parts.remove(0).series;
        assert_eq!([known[0].name, known[1].name], [7, 8].map(Name::Known));
        for asked in [&known[..], &known[..1], &known[1..]] {
            assert_eq!(
                placer.with_labels(&batch, shard, asked).builder.finish(),
                by_labels
            );
        }
        assert_eq!(
            placer.place(&count("__delta__:x")).refused[0].reason,
            "duplicate_label_name"
        );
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
