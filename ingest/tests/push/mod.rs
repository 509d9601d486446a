//! Tests the formats that agents push: the series that they produce, and the handling of damaged input.

mod csv;
pub(crate) mod damage;
mod formats;
mod otlp;
mod statsd;

use quorate_ingest::push::{Context, Decoded, Format, Naming};
use quorate_ingest::{Batch, BucketSpan, DecodeLimits};

const NOW_MS: i64 = 99;

fn context(naming: &Naming) -> Context<'_> {
    Context {
        now_ms: NOW_MS,
        limits: &DecodeLimits::DEFAULT,
        naming,
        parameters: &[],
    }
}

fn read(format: Format, body: impl AsRef<[u8]>) -> Vec<String> {
    read_with(format, body, "", &Naming::default())
}

/// Decodes a body with the parameters in `query`, and returns its series or its error as text.
fn read_with(format: Format, body: impl AsRef<[u8]>, query: &str, naming: &Naming) -> Vec<String> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let parameters: Vec<_> = pairs.map(|(name, value)| (name.into(), value.into())).collect();
    let mut batch = Batch::new();
    match format.decode(
        body.as_ref(),
        &Context {
            parameters: &parameters,
            ..context(naming)
        },
        &mut batch,
    ) {
        Ok(decoded) => show(&batch, decoded),
        Err(error) => vec![format!("error: {error}")],
    }
}

/// Formats a batch with one line for each series, as `name{a=b} value@time`. Deltas are preceded by `+=`. Further lines
/// say what was refused and skipped.
fn show(batch: &Batch, decoded: Decoded) -> Vec<String> {
    let mut lines = Vec::new();
    let mut canonical = Vec::new();
    for (position, series) in (0..).zip(batch.iter()) {
        let mut line = match series.canonicalize(&DecodeLimits::DEFAULT, &mut canonical) {
            Ok(labels) => {
                let others = labels.iter().filter(|(name, _)| *name != "__name__");
                let others: Vec<_> = others.map(|(name, value)| format!("{name}={value}")).collect();
                format!("{}{{{}}}", labels.metric(), others.join(" "))
            }
            Err(error) => error.reason.as_str().into(),
        };
        line += if batch.is_delta(position) { " +=" } else { "" };
        for (time, value) in series.timestamps().iter().zip(series.values()) {
            line += &match value.to_bits() {
                0x7ff0_0000_0000_0002 => format!(" stale@{time}"),
                _ => format!(" {value}@{time}"),
            };
        }
        for one in series.histograms() {
            let negative = buckets(one.negative_spans, one.negative_deltas, one.negative_counts);
            let positive = buckets(one.positive_spans, one.positive_deltas, one.positive_counts);
            line += &format!(
                " {:?} sum {} schema {} {negative:?} {:?} within {:?} {positive:?}@{}",
                one.count, one.sum, one.schema, one.zero_count, one.zero_threshold, one.timestamp_ms
            );
        }
        line.extend(
            batch
                .starts_of(position)
                .iter()
                .map(|start| format!(" since {}", start.start_ms)),
        );
        for exemplar in series.exemplars() {
            line += &format!(" # {}@{}", exemplar.value, exemplar.timestamp_ms);
            line.extend(
                exemplar
                    .labels()
                    .map(|(name, value)| format!(" {}={}", name.escape_ascii(), value.escape_ascii())),
            );
        }
        lines.push(line);
    }
    lines.extend(
        batch
            .refused()
            .iter()
            .map(|refused| format!("{} refused: {}", refused.samples, refused.first.detail)),
    );
    lines.extend((decoded.skipped > 0).then(|| format!("{} skipped", decoded.skipped)));
    lines
}

/// Index and count of each bucket.
fn buckets(spans: &[BucketSpan], differences: &[i64], counts: &[f64]) -> Vec<(i64, f64)> {
    let mut end = 0;
    let mut count = 0;
    let indexes = spans.iter().flat_map(|span| {
        end += i64::from(span.offset) + i64::from(span.length);
        end - i64::from(span.length)..end
    });
    let whole = differences.iter().map(|difference| {
        count += difference;
        count as f64
    });
    indexes.zip(whole.chain(counts.iter().copied())).collect()
}
