//! Sending on by remote write 1.0, with the exact bits of every value.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use quorate_client::{Histogram, SeriesData};
use quorate_outgoing::{Client, Error, HttpConfig, MaskedUrl, Request};

/// Samples in one request.
const REQUEST_SAMPLES: usize = 5_000;
/// Bytes after which a request is sent however few samples it has.
const REQUEST_BYTES: usize = 1 << 20;
/// Native histograms of a series in one entry of a request.
const SERIES_HISTOGRAMS: usize = 50;
/// Tries of a request before the export fails.
const TRIES: u32 = 8;
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// More than any error says.
const MAX_ANSWER_BYTES: usize = 1 << 20;

/// Gathers series into requests. One is under way at a time, so that a series stays in order.
pub(super) struct Sender {
    client: Client,
    url: MaskedUrl,
    body: Vec<u8>,
    samples: usize,
    /// Something was taken. From then on a receiver that is away is waited for.
    known: bool,
}

impl Sender {
    /// To this URL, as a file in the form of Prometheus's `http_config` says.
    pub(super) fn new(url: &str, config: Option<&Path>) -> anyhow::Result<Sender> {
        let (config, folder) = match config {
            None => (HttpConfig::default(), Path::new("")),
            Some(path) => {
                let place = || path.display().to_string();
                let text = quorate_config::read_file(path)?;
                let config = HttpConfig::from_yaml(&text)
                    .map_err(anyhow::Error::msg)
                    .with_context(place)?;
                (config, path.parent().unwrap_or(Path::new("")))
            }
        };
        Ok(Sender {
            client: Client::new(&config, folder)?,
            url: MaskedUrl::new(url),
            body: Vec::new(),
            samples: 0,
            known: false,
        })
    }

    pub(super) async fn series(&mut self, series: &SeriesData) -> anyhow::Result<()> {
        for run in runs(series) {
            match run {
                Run::Numbers(run) => {
                    for part in run.chunks(REQUEST_SAMPLES) {
                        push_series(&mut self.body, series.labels.iter(), part);
                        self.added(part.len()).await?;
                    }
                }
                Run::Histograms(run) => {
                    // One may hold thousands of buckets.
                    for part in run.chunks(SERIES_HISTOGRAMS) {
                        push_histograms(&mut self.body, series.labels.iter(), part);
                        self.added(part.len()).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn added(&mut self, samples: usize) -> anyhow::Result<()> {
        self.samples += samples;
        if self.samples >= REQUEST_SAMPLES || self.body.len() >= REQUEST_BYTES {
            self.end().await?;
        }
        Ok(())
    }

    /// Sends what is gathered.
    pub(super) async fn end(&mut self) -> anyhow::Result<()> {
        if self.samples == 0 {
            return Ok(());
        }
        self.samples = 0;
        let body = snap::raw::Encoder::new().compress_vec(&std::mem::take(&mut self.body))?;
        let body = Bytes::from(body);
        let mut pause = FIRST_PAUSE;
        let mut tries = 1;
        loop {
            let failure = match self.post(body.clone()).await {
                Ok(()) => {
                    self.known = true;
                    return Ok(());
                }
                Err(Failure::Absent(error)) if !self.known => return Err(error),
                Err(Failure::Final(error)) => return Err(error),
                Err(Failure::Absent(error)) => error,
                Err(Failure::Passing(error)) => error,
            };
            if tries == TRIES {
                return Err(failure).with_context(|| format!("{TRIES} tries"));
            }
            tries += 1;
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
    }

    async fn post(&self, body: Bytes) -> Result<(), Failure> {
        let headers = [
            ("content-type", "application/x-protobuf"),
            ("content-encoding", "snappy"),
            ("x-prometheus-remote-write-version", "0.1.0"),
        ];
        let header = |(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        let request = Request {
            method: Method::POST,
            url: self.url.reveal().to_owned(),
            headers: headers.into_iter().map(header).collect::<HeaderMap>(),
            body,
            timeout: REQUEST_TIMEOUT,
            max_answer_bytes: MAX_ANSWER_BYTES,
        };
        let response = self.client.send(request).await.map_err(|error| match &error {
            Error::Connect { .. } => Failure::Absent(error.into()),
            _ if error.is_passing() => Failure::Passing(error.into()),
            _ => Failure::Final(error.into()),
        })?;
        if response.status.is_success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&response.body);
        let error = anyhow::anyhow!("{} answered {}: {}", self.url, response.status, said.trim());
        match response.status.as_u16() {
            429 | 500.. => Err(Failure::Passing(error)),
            _ => Err(Failure::Final(error)),
        }
    }
}

/// Samples of one kind that follow each other in time.
#[derive(Debug, PartialEq)]
enum Run<'a> {
    Numbers(Vec<(i64, f64)>),
    Histograms(&'a [Histogram]),
}

/// The samples in time order: a receiver takes the numbers of an entry before its histograms, so a series that has
/// both goes in several entries.
fn runs(series: &SeriesData) -> Vec<Run<'_>> {
    let mut runs = Vec::new();
    let mut numbers = series.samples().map(|s| (s.timestamp_ms, s.value)).peekable();
    let mut histograms = series.histograms.as_slice();
    loop {
        let until_ms = histograms.first().map_or(i64::MAX, |first| first.timestamp);
        let run: Vec<_> = std::iter::from_fn(|| numbers.next_if(|(t, _)| *t <= until_ms)).collect();
        if !run.is_empty() {
            runs.push(Run::Numbers(run));
        }
        let until_ms = numbers.peek().map_or(i64::MAX, |(t, _)| *t);
        let (run, rest) = histograms.split_at(histograms.partition_point(|h| h.timestamp <= until_ms));
        if run.is_empty() {
            return runs;
        }
        runs.push(Run::Histograms(run));
        histograms = rest;
    }
}

enum Failure {
    /// Nobody is there.
    Absent(anyhow::Error),
    /// Sending it again may help.
    Passing(anyhow::Error),
    Final(anyhow::Error),
}

/// The labels of a `prometheus.TimeSeries`.
fn begin_series<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut series = Vec::with_capacity(256);
    for (name, value) in labels {
        let mut label = Vec::with_capacity(name.len() + value.len() + 8);
        push_bytes(&mut label, 1, name.as_bytes());
        push_bytes(&mut label, 2, value.as_bytes());
        push_bytes(&mut series, 1, &label);
    }
    series
}

/// Appends field 1 of a `prometheus.WriteRequest`.
fn push_histograms<'a>(
    body: &mut Vec<u8>,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
    histograms: &[Histogram],
) {
    let mut series = begin_series(labels);
    for histogram in histograms {
        push_bytes(&mut series, 4, &histogram.encode_to_vec());
    }
    push_bytes(body, 1, &series);
}

/// Appends field 1 of a `prometheus.WriteRequest`.
fn push_series<'a>(
    body: &mut Vec<u8>,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
    samples: &[(i64, f64)],
) {
    let mut series = begin_series(labels);
    for (timestamp_ms, value) in samples {
        let mut sample = Vec::with_capacity(20);
        encode_key(1, WireType::SixtyFourBit, &mut sample);
        sample.extend(value.to_bits().to_le_bytes());
        encode_key(2, WireType::Varint, &mut sample);
        encode_varint(*timestamp_ms as u64, &mut sample);
        push_bytes(&mut series, 2, &sample);
    }
    push_bytes(body, 1, &series);
}

fn push_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_by_our_own_decoder_bit_for_bit() {
        let mut body = Vec::new();
        let odd = f64::from_bits(0x7ff0_0000_0000_0002);
        let labels = [("__name__", "up"), ("job", "ü")];
        push_series(
            &mut body,
            labels.into_iter(),
            &[(-5, 1.5), (1_700_000_000_000, odd)],
        );
        let body = snap::raw::Encoder::new().compress_vec(&body).unwrap();
        let mut batch = quorate_ingest::Batch::default();
        let limits = quorate_ingest::DecodeLimits::DEFAULT;
        quorate_ingest::decode_snappy_write_request(&body, &limits, &mut batch).unwrap();
        let series = batch.get(0).unwrap();
        assert_eq!(series.timestamps(), [-5, 1_700_000_000_000]);
        let bits: Vec<u64> = series.values().iter().map(|value| value.to_bits()).collect();
        assert_eq!(bits, [1.5f64.to_bits(), odd.to_bits()]);
    }

    #[test]
    fn numbers_and_histograms_of_a_series_go_out_in_time_order() {
        let histogram = |timestamp| Histogram {
            timestamp,
            ..Histogram::default()
        };
        let series = |numbers: &[i64], histograms: &[i64]| SeriesData {
            timestamps_ms: numbers.to_vec(),
            values: vec![0.5; numbers.len()],
            histograms: histograms.iter().copied().map(histogram).collect(),
            ..SeriesData::default()
        };
        let shape = |series: &SeriesData| -> Vec<(char, Vec<i64>)> {
            let run = |run: &Run<'_>| match run {
                Run::Numbers(run) => ('n', run.iter().map(|(t, _)| *t).collect()),
                Run::Histograms(run) => ('h', run.iter().map(|h| h.timestamp).collect()),
            };
            runs(series).iter().map(run).collect()
        };
        assert_eq!(
            shape(&series(&[1, 4, 5, 9], &[2, 3, 7])),
            [
                ('n', vec![1]),
                ('h', vec![2, 3]),
                ('n', vec![4, 5]),
                ('h', vec![7]),
                ('n', vec![9])
            ]
        );
        assert_eq!(shape(&series(&[], &[2])), [('h', vec![2])]);
        assert_eq!(shape(&series(&[2], &[])), [('n', vec![2])]);
        assert_eq!(shape(&series(&[], &[])), []);
    }

    #[test]
    fn histograms_are_read_by_our_own_decoder() {
        let sent = Histogram {
            count: Some(quorate_client::histogram::Count::CountFloat(4.5)),
            sum: Some(-0.0),
            schema: 2,
            positive_spans: vec![quorate_client::BucketSpan {
                offset: -3,
                length: 2,
            }],
            positive_counts: vec![1.5, 3.0],
            reset_hint: 3,
            timestamp: 1_700_000_000_000,
            ..Histogram::default()
        };
        let mut body = Vec::new();
        push_histograms(&mut body, [("__name__", "up")].into_iter(), &[sent]);
        let body = snap::raw::Encoder::new().compress_vec(&body).unwrap();
        let mut batch = quorate_ingest::Batch::default();
        let limits = quorate_ingest::DecodeLimits::DEFAULT;
        quorate_ingest::decode_snappy_write_request(&body, &limits, &mut batch).unwrap();
        let series = batch.get(0).unwrap();
        let read = series.histograms().next().unwrap();
        assert_eq!((read.timestamp_ms, read.schema), (1_700_000_000_000, 2));
        assert_eq!(read.count, quorate_ingest::WireCount::Float(4.5));
        assert_eq!((read.reset_hint, read.sum.to_bits()), (3, (-0.0f64).to_bits()));
        assert_eq!(read.positive_counts, [1.5, 3.0]);
    }
}
