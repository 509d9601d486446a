//! Merges many small requests into one batch, because a write costs about the same for one sample as for thousands.

use super::Batch;

/// The limits of a merged batch, in items (series, samples, exemplars and metadata) and in bytes. Larger batches
/// wouldn't be any cheaper per sample.
const GATHERED_ITEMS: usize = 50_000;
const GATHERED_BYTES: usize = 4 << 20;

impl Batch {
    /// Appends the content of `other`, and returns whether it did. Nothing is appended if the merged batch would be too
    /// large. An empty batch accepts `other` whatever its size.
    #[must_use]
    pub fn append(&mut self, other: &Batch) -> bool {
        self.forget_stale_bytes();
        let items = |batch: &Batch| batch.len() + batch.samples() + batch.exemplars() + batch.metadata.len();
        let bytes = |batch: &Batch| batch.bytes.len() + batch.histograms.buckets() * size_of::<f64>();
        if items(self) > 0
            && (items(self) + items(other) > GATHERED_ITEMS || bytes(self) + bytes(other) > GATHERED_BYTES)
        {
            return false;
        }
        for series in (0..).zip(other.iter()) {
            self.push_copy(series, series.1.raw_labels(), |_| true);
        }
        self.copy_rest(other);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DecodeLimits;
    use crate::push::{Context, Format, Naming};

    fn decoded(format: Format, body: &str) -> Batch {
        let context = Context {
            now_ms: 1,
            limits: &DecodeLimits::DEFAULT,
            naming: &Naming::default(),
            parameters: &[],
        };
        let mut batch = Batch::new();
        format.decode(body.as_bytes(), &context, &mut batch).unwrap();
        batch
    }

    #[test]
    fn appended_requests_are_as_one_request() {
        let point = r#""timeUnixNano":9000000,"startTimeUnixNano":2000000,"exemplars":[{"timeUnixNano":8000000,"asInt":3,"spanId":"0102030405060708"}]"#;
        let metrics = [("sum", 2), ("exponentialHistogram", 1), ("sum", 1), ("exponentialHistogram", 2)].map(|(kind, temporality)| {
            format!(r#"{{"name":"{kind}{temporality}","{kind}":{{"aggregationTemporality":{temporality},"isMonotonic":true,"dataPoints":[{{{point},"asInt":7,"count":2,"positive":{{"bucketCounts":[2]}}}}]}}}}"#)
        });
        let request = |metrics: &str| {
            decoded(
                Format::OtlpJson,
                &format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{metrics}]}}]}}]}}"#),
            )
        };
        let shown = |batch: &Batch| {
            let series = batch.iter().map(|it| {
                (
                    it.raw_labels(),
                    it.timestamps(),
                    it.values(),
                    Vec::from_iter(it.exemplars()),
                    Vec::from_iter(it.histograms()),
                )
            });
            format!(
                "{:?}",
                (
                    Vec::from_iter(series),
                    Vec::from_iter(batch.metadata()),
                    &batch.starts,
                    &batch.deltas
                )
            )
        };
        let mut all = Batch::new();
        assert!(metrics.iter().all(|metric| all.append(&request(metric))));
        assert_eq!((all.samples(), all.exemplars(), all.deltas.len()), (4, 4, 2));
        assert_eq!(shown(&all), shown(&request(&metrics.join(","))));
    }

    #[test]
    fn a_large_request_stays_alone() {
        let large = decoded(Format::Graphite, &"a 1\nwrong\n".repeat(GATHERED_ITEMS));
        let mut all = Batch::new();
        assert!(all.append(&large) && !all.append(&decoded(Format::Graphite, "b 1")));
        assert_eq!((all.len(), all.refused()), (large.len(), large.refused()));
    }
}
