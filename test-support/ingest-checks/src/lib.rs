//! Checks the invariants that must hold for any request body: decoding doesn't panic, its memory is bounded, and two
//! different ways of reading the body give the same samples.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::hint::black_box;

use quorate_allocations::peak_of;
use quorate_ingest::lines::syslog::{Framer, MAX_FRAME_BYTES};
use quorate_ingest::lines::{LineContext, LineFormat, LineLimits, decode_bulk};
use quorate_ingest::push::otlp::Translation;
use quorate_ingest::push::{Context, Format, Naming, statsd};
use quorate_ingest::spans::{SpanFormat, SpanLimits, decode_protobuf, encode_protobuf};
use quorate_ingest::{
    Batch, DecodeLimits, ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample,
    ExpositionValue, TextDescription, decode_snappy_write_request, decode_snappy_write_request_2,
    decode_write_request, parse_openmetrics_line, parse_text, read_exposition,
};

use self::Decoder::*;

/// Limits that are so low that small inputs reach them.
const LIMITS: DecodeLimits = DecodeLimits {
    max_decompressed_bytes: 16 << 10,
    max_series_per_request: 40,
    max_samples_per_request: 200,
    ..DecodeLimits::DEFAULT
};
/// The memory that a decoder may take for content within [`LIMITS`]. In addition, it may take [`MAX_GROWTH`] bytes for
/// each byte of its body.
const BASE_BYTES: usize = 256 << 10;
/// The memory that a decoder may take for each byte of its body. It is this high because a histogram bucket that is
/// encoded in one byte becomes several numbers of eight bytes, in vectors that double their capacity.
const MAX_GROWTH: usize = 64;
const NOW_MS: i64 = 1_700_000_000_000;

/// A decoder of request bodies.
#[derive(Clone, Copy)]
#[allow(missing_docs, reason = "the variants are named after their formats")]
pub enum Decoder {
    Push(Format),
    Spans(SpanFormat),
    Lines(LineFormat),
    SyslogFrames,
    Statsd,
    Snappy,
    RemoteWrite,
    RemoteWrite2,
    Exposition(ExpositionFormat),
}

/// The decoders, each with the folder of its seeds.
pub const DECODERS: &[(&str, Decoder)] = &[
    ("otlp", Push(Format::Otlp)),
    ("otlp_json", Push(Format::OtlpJson)),
    ("otlp_spans", Spans(SpanFormat::Protobuf)),
    ("otlp_spans_json", Spans(SpanFormat::Json)),
    ("zipkin", Spans(SpanFormat::Zipkin)),
    ("loki", Lines(LineFormat::Loki)),
    ("loki_json", Lines(LineFormat::LokiJson)),
    ("otlp_logs", Lines(LineFormat::Otlp)),
    ("otlp_logs_json", Lines(LineFormat::OtlpJson)),
    ("log_lines", Lines(LineFormat::JsonLines)),
    ("bulk", Lines(LineFormat::Bulk)),
    ("log_text", Lines(LineFormat::Text)),
    ("syslog", Lines(LineFormat::Syslog)),
    ("syslog_frames", SyslogFrames),
    ("influx", Push(Format::Influx)),
    ("graphite", Push(Format::Graphite)),
    ("graphite_pickle", Push(Format::GraphitePickle)),
    ("opentsdb", Push(Format::OpenTsdb)),
    ("opentsdb_json", Push(Format::OpenTsdbJson)),
    ("json_lines", Push(Format::JsonLines)),
    ("text", Push(Format::Text)),
    ("csv", Push(Format::Csv)),
    ("events", Push(Format::Events)),
    ("xml", Push(Format::Xml)),
    ("collectd", Push(Format::Collectd)),
    ("datadog_json", Push(Format::DatadogJson)),
    ("datadog", Push(Format::Datadog)),
    ("zabbix", Push(Format::Zabbix)),
    ("zabbix_connector", Push(Format::ZabbixConnector)),
    ("statsd", Statsd),
    ("snappy", Snappy),
    ("remote_write", RemoteWrite),
    ("remote_write_2", RemoteWrite2),
    ("exposition_text", Exposition(ExpositionFormat::Text)),
    (
        "exposition_openmetrics",
        Exposition(ExpositionFormat::OpenMetrics),
    ),
    (
        "exposition_protobuf",
        Exposition(ExpositionFormat::Protobuf {
            native_histograms: true,
            classic_too: true,
        }),
    ),
];

impl Decoder {
    /// Decodes `body`, and returns how many samples, spans or lines were read. Panics if an invariant is violated.
    pub fn check(self, body: &[u8]) -> usize {
        // The bits of the body's length select the settings, so that a seed needs no bytes for them and can be a plain
        // request body.
        let is_on = |bit: u32| body.len() >> bit & 1 == 1;
        let naming = Naming {
            otlp: Translation {
                keep_utf8: is_on(0),
                without_suffixes: is_on(1),
                promote_all: is_on(2),
                promote_scope: is_on(2),
                custom_buckets: is_on(3),
                ..Translation::default()
            },
            escape_names: is_on(0),
            ..Naming::default()
        };
        let parameters = [
            (
                "format",
                "1:label:city,2:metric:celsius,3:time:custom:02.01.2006 15:04",
            ),
            ("extra_label", "a=b"),
            ("db", "d"),
            ("precision", "h"),
            ("labels", "host"),
            ("groups", "1"),
            ("message", "msg"),
            ("time_zone", "Europe/Berlin"),
        ];
        let parameters = parameters.map(|(name, value)| (name.into(), value.into()));
        let context = Context {
            now_ms: NOW_MS,
            limits: &LIMITS,
            naming: &naming,
            parameters: if is_on(4) { &parameters } else { &parameters[..1] },
        };
        let (samples, peak_bytes) = peak_of(|| self.read(body, &context));
        let tree_bytes = if let Push(format) = self {
            format.tree_bytes(body.len())
        } else {
            0
        };
        let max_bytes = BASE_BYTES + tree_bytes.max(MAX_GROWTH * body.len());
        assert!(peak_bytes <= max_bytes, "{} bytes took {peak_bytes}", body.len());
        match self {
            Push(format @ (Format::Graphite | Format::OpenTsdb | Format::Text)) => {
                lines_stand_alone(format, body, &context)
            }
            Exposition(ExpositionFormat::Text) => a_scrape_reads_as_a_file(body),
            Exposition(ExpositionFormat::OpenMetrics) => String::from_utf8_lossy(body)
                .lines()
                .for_each(|line| _ = black_box(parse_openmetrics_line(line, 1))),
            _ => {}
        }
        samples
    }

    fn read(self, body: &[u8], context: &Context<'_>) -> usize {
        let mut batch = Batch::new();
        let outcome = match self {
            Push(format) => format.decode(body, context, &mut batch).map(drop),
            Spans(format) => return spans(format, body),
            Lines(format) => return lines(format, body, context.parameters),
            SyslogFrames => return syslog_frames(body),
            Statsd => {
                let mut gathered = statsd::Gathered::new(2 * LIMITS.max_decompressed_bytes);
                _ = gathered.add(body, context, &mut batch);
                statsd::fill(&gathered.flush(0), context, &mut batch).map(drop)
            }
            Snappy => decode_snappy_write_request(body, &LIMITS, &mut batch),
            RemoteWrite => decode_write_request(body, &LIMITS, &mut batch),
            RemoteWrite2 => {
                let packed = snap::raw::Encoder::new().compress_vec(body).unwrap();
                decode_snappy_write_request_2(&packed, &LIMITS, &mut batch)
            }
            Exposition(format) => return exposition(body, format).map_or(0, |samples| samples.len()),
        };
        assert!(outcome.is_ok() || (batch.is_empty() && batch.samples() == 0));
        assert!(batch.len() <= LIMITS.max_series_per_request);
        assert!(batch.timestamps().len() <= LIMITS.max_samples_per_request);
        let mut samples = 0;
        let mut canonical = Vec::new();
        for series in batch.iter() {
            if let Ok(labels) = series.canonicalize(&LIMITS, &mut canonical) {
                assert!(labels.iter().is_sorted_by(|one, next| one.0 < next.0));
            }
            black_box(
                series
                    .exemplars()
                    .map(|exemplar| exemplar.labels().count())
                    .sum::<usize>(),
            );
            samples += series.values().len() + series.histograms().map(black_box).count();
        }
        batch.metadata().for_each(|said| _ = black_box(said));
        assert_eq!(samples, batch.samples(), "each sample has one series");
        samples
    }
}

/// Checks that spans which are decoded within the limits are valid, and can be written and read again without a loss.
fn spans(format: SpanFormat, body: &[u8]) -> usize {
    let limits = SpanLimits {
        attribute_bytes: body.len() % 64,
        attributes: body.len() % 40,
    };
    let decoded = format
        .decode(body, &limits, 2 * LIMITS.max_decompressed_bytes)
        .unwrap_or_default();
    let bytes = encode_protobuf(&decoded.spans);
    let again = decode_protobuf(&bytes, &SpanLimits::DEFAULT, usize::MAX).unwrap();
    assert_eq!((again.spans.len(), again.truncated), (decoded.spans.len(), 0));
    assert_eq!(encode_protobuf(&again.spans), bytes);
    decoded.spans.len()
}

/// Checks that every line is within the limits, and has a service and valid label names. Also checks that decoding the
/// same bytes twice gives the same lines.
fn lines(format: LineFormat, body: &[u8], parameters: &[(String, String)]) -> usize {
    let limits = LineLimits {
        line_bytes: body.len() % 300,
        fields: 1 + body.len() % 20,
    };
    let context = LineContext {
        limits,
        max_memory_bytes: 2 * LIMITS.max_decompressed_bytes,
        now_ns: 1,
        parameters,
    };
    let decoded = format.decode(body, &context);
    assert_eq!(decoded, format.decode(body, &context));
    let decoded = decoded.unwrap_or_default();
    if format == LineFormat::Bulk {
        let items = decode_bulk(body, &context).unwrap_or_default().items;
        let stored = items.iter().filter(|item| item.action.is_stored());
        // Only items with the same id may share a line.
        let mut ids = std::collections::HashSet::new();
        let distinct = stored
            .clone()
            .filter(|item| item.id.as_deref().is_none_or(|id| ids.insert(id)));
        assert!(
            (distinct.count()..=stored.count()).contains(&decoded.lines.len()),
            "an acknowledged item has a line"
        );
    }
    for line in &decoded.lines {
        let stream = &line.stream;
        assert!(line.text.len() <= limits.line_bytes && i64::try_from(line.time_ns).unwrap() > 0);
        assert!(line.metadata.len().max(stream.metadata().len()) <= limits.fields);
        assert!(line.memory_bytes() + stream.memory_bytes() <= LineLimits::MEMORY_BYTES);
        assert!(stream.labels().iter().any(|(name, _)| &**name == "service_name"));
        for list in [stream.labels(), stream.metadata(), &line.metadata] {
            for (at, (name, _)) in list.iter().enumerate() {
                assert!(
                    name.starts_with(|first: char| !first.is_ascii_digit()),
                    "{name:?}"
                );
                assert!(
                    name.chars().all(|it| it.is_alphanumeric() || it == '_'),
                    "{name:?}"
                );
                assert!(list[..at].iter().all(|(other, _)| other != name), "{name:?}");
            }
        }
    }
    decoded.lines.len()
}

/// Checks that the bytes of a connection give the same messages however they are divided among reads, and that each
/// short message that isn't blank gives a line.
fn syslog_frames(body: &[u8]) -> usize {
    let split = |piece_bytes| {
        let mut framer = Framer::default();
        let mut messages = Vec::new();
        let mut found = |message: &[u8], cut_bytes| messages.push((message.to_vec(), cut_bytes));
        for mut rest in body.chunks(piece_bytes) {
            while !rest.is_empty() {
                rest = framer.read(rest, &mut found);
            }
        }
        framer.finish(&mut found);
        messages.shrink_to_fit();
        messages
    };
    let messages = split(usize::MAX);
    assert_eq!(messages, split(1 + body.len() % 7));
    for (message, _) in &messages {
        assert!(message.len() <= MAX_FRAME_BYTES);
        // Require a line only for short messages, because a longer message may exceed the memory limit of this check.
        let needs_a_line = message.len() < 256 && message.iter().any(u8::is_ascii_graphic);
        assert!(lines(LineFormat::Syslog, message, &[]) == 1 || !needs_a_line);
    }
    messages.len()
}

/// Checks that no line changes how another one is read, even in a batch that was used before.
fn lines_stand_alone(format: Format, body: &[u8], context: &Context<'_>) {
    let mut batch = Batch::new();
    let mut read = |part: &[u8]| {
        format.decode(part, context, &mut batch).ok()?;
        let series = batch.iter().map(|it| {
            (
                it.raw_labels().to_vec(),
                it.timestamps()[0],
                it.values()[0].to_bits(),
            )
        });
        Some(series.collect::<Vec<_>>())
    };
    if let Some(at) = body.iter().position(|byte| *byte == b'\n')
        && let Some(whole) = read(body)
    {
        let parts = [&body[..=at], &body[at..]].map(|part| read(part).unwrap());
        assert_eq!(whole, parts.concat());
    }
}

/// Checks that a scrape and an import read the same samples. A scraper finds the end of a series by a shortcut, and an
/// import doesn't.
fn a_scrape_reads_as_a_file(body: &[u8]) {
    if let Ok(scraped) = exposition(body, ExpositionFormat::Text) {
        let text = std::str::from_utf8(body).unwrap().trim_start_matches('\u{feff}');
        let imported = parse_text(text, NOW_MS).unwrap().into_iter();
        assert!(
            imported
                .map(|it| (it.labels.len(), it.timestamp_ms, it.value.to_bits()))
                .eq(scraped)
        );
    }
}

/// For each sample: the number of labels, the time, and the bits of the value.
type Samples = Vec<(usize, i64, u64)>;

fn exposition(body: &[u8], format: ExpositionFormat) -> Result<Samples, ExpositionError> {
    let mut scraper = Scraper(Vec::new());
    read_exposition(body, format, &mut scraper).map(|()| scraper.0)
}

struct Scraper(Samples);

impl ExpositionReader for Scraper {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        if self.0.len() == LIMITS.max_samples_per_request {
            return Err(ExpositionError::Refused("too many samples".into()));
        }
        let value = match sample.value {
            ExpositionValue::Float(value) => value,
            ExpositionValue::Histogram(histogram) => histogram.sum,
        };
        self.0.push((
            sample.labels()?.len(),
            sample.timestamp_ms.unwrap_or(NOW_MS),
            value.to_bits(),
        ));
        Ok(())
    }

    fn description(&mut self, _: TextDescription<'_>) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_of_the_fuzzer_pass_its_checks() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ingest/fuzz/seeds");
        for (name, decoder) in DECODERS {
            let seeds = std::fs::read_dir(folder.join(name)).unwrap();
            let samples = seeds.map(|seed| decoder.check(&std::fs::read(seed.unwrap().path()).unwrap()));
            assert!(samples.sum::<usize>() > 0, "no seed of {name} gives a sample");
        }
    }
}
