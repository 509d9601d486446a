//! `POST /api/v1/read`: Prometheus remote read, as samples or as a stream of chunks. Both forms return native
//! histograms as float histograms, because they are stored that way.

#[cfg(test)]
mod histogram_tests;
mod messages;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::stream;
use http::HeaderValue;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use messages::{
    Chunk, ChunkedReadResponse, ChunkedSeries, FLOAT_HISTOGRAM, Label, LabelMatcher, Query, QueryResult,
    ReadRequest, ReadResponse, SAMPLES, STREAMED_XOR_CHUNKS, Sample, TimeSeries, XOR,
};
use prost::Message as _;
use quorate_api::histogram_message::message;
use quorate_api::{ApiError, RawParams, RawScope, RawSeries, parsing};
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::query_call::{self, QueryCall};
use quorate_http_server::response::refused;
use quorate_ingest::decompress_snappy;
use quorate_promql::parse::MAX_REGEX_BYTES;
use quorate_proto::ErrorCode;
use quorate_series::{MatchOp, Matcher, SampleColumns};
use quorate_tsdb_chunks::encode::{histogram, xor};

/// The maximum number of queries in a request.
const MAX_QUERIES: usize = 100;
/// A frame of the stream is closed once its chunks have this many bytes.
const FRAME_BYTES: usize = 1 << 20;

pub(super) async fn read(State(app): State<App>, request: Request) -> Response {
    match respond(&app, request).await {
        Ok(response) => response,
        Err(error) => refused(&error),
    }
}

async fn respond(app: &App, request: Request) -> Result<Response, ApiError> {
    let (mut parts, body) = request.into_parts();
    let limits = app.limits.query_body;
    let budget = app.metrics.read_bytes_in_flight();
    let (bytes, _charge) = body::read_charged(&parts.headers, body, limits, budget).await?;
    let request = decode(&bytes, limits.max_bytes)?;
    // The body is not a form, so only the parameters of the URL are read.
    parts.method = http::Method::GET;
    let (call, _) = query_call::read_call(app, Request::from_parts(parts, Body::empty())).await?;
    let mut results = Vec::with_capacity(request.queries.len());
    let matchers = matchers(&call.caller.tenant, &request.queries).await?;
    for (query, matchers) in request.queries.iter().zip(matchers) {
        results.push(select(&call, query, matchers).await?);
    }
    let accepted = &request.accepted_response_types;
    let wanted = accepted
        .iter()
        .find(|kind| [SAMPLES, STREAMED_XOR_CHUNKS].contains(kind));
    match wanted {
        Some(&STREAMED_XOR_CHUNKS) => Ok(streamed(results)),
        Some(_) => samples(results),
        None if accepted.is_empty() => samples(results),
        None => Err(ApiError::new(
            ErrorCode::BadData,
            format!(
                "expected SAMPLES or STREAMED_XOR_CHUNKS among the accepted response types, found {accepted:?}"
            ),
        )),
    }
}

fn decode(bytes: &[u8], max_bytes: u64) -> Result<ReadRequest, ApiError> {
    let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
    let mut plain = Vec::new();
    decompress_snappy(bytes, max_bytes as usize, &mut plain)?;
    let request = ReadRequest::decode(plain.as_slice())
        .map_err(|e| bad(format!("the body is no prometheus.ReadRequest: {e}")))?;
    if request.queries.len() > MAX_QUERIES {
        return Err(bad(format!(
            "expected at most {MAX_QUERIES} queries, found {}",
            request.queries.len()
        )));
    }
    Ok(request)
}

/// Compiles the matchers of each query. If there are regular expressions, this runs on a thread that may block.
async fn matchers(tenant: &str, queries: &[Query]) -> Result<Vec<Vec<Matcher>>, ApiError> {
    let sets: Vec<Vec<LabelMatcher>> = queries.iter().map(|query| query.matchers.clone()).collect();
    let is_quick = sets.iter().flatten().all(|matcher| matcher.op < 2);
    parsing::parse(tenant, is_quick, move || {
        let mut regex_bytes = 0;
        let mut compile = |sent: &LabelMatcher| {
            let matcher = matcher(sent)?;
            regex_bytes += matcher.regex_bytes();
            if regex_bytes <= MAX_REGEX_BYTES {
                Ok(matcher)
            } else {
                Err(ApiError::new(
                    ErrorCode::BadData,
                    format!(
                        "the regular expressions need more than the {MAX_REGEX_BYTES} bytes of memory allowed"
                    ),
                ))
            }
        };
        sets.iter()
            .map(|set| set.iter().map(&mut compile).collect())
            .collect()
    })
    .await
}

async fn select(call: &QueryCall, query: &Query, matchers: Vec<Matcher>) -> Result<Vec<RawSeries>, ApiError> {
    if matchers.iter().all(Matcher::matches_empty) {
        let message = "expected at least one matcher that does not match the empty string";
        return Err(ApiError::new(ErrorCode::BadData, message));
    }
    let params = RawParams {
        matchers: vec![matchers],
        start_ms: query.start_ms,
        end_ms: query.end_ms,
        scope: RawScope::All,
        read: call.params.read_options()?,
    };
    Ok(call.apis.query.raw(call.caller.clone(), params).await?.value)
}

fn matcher(matcher: &LabelMatcher) -> Result<Matcher, ApiError> {
    let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
    let op = match matcher.op {
        0 => MatchOp::Eq,
        1 => MatchOp::Ne,
        2 => MatchOp::Re,
        3 => MatchOp::Nre,
        other => return Err(bad(format!("expected a matcher type from 0 to 3, found {other}"))),
    };
    Matcher::new(op, &matcher.name, &matcher.value).map_err(|e| bad(e.to_string()))
}

fn labels(series: &RawSeries) -> Vec<Label> {
    let label = |(name, value): (&str, &str)| Label {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    series.labels.iter().map(label).collect()
}

/// Responds with all samples in one message.
fn samples(results: Vec<Vec<RawSeries>>) -> Result<Response, ApiError> {
    let series = |mut series: RawSeries| {
        let histograms = series.samples.take_histograms();
        TimeSeries {
            labels: labels(&series),
            samples: series
                .samples
                .iter()
                .map(|(timestamp_ms, value)| Sample { value, timestamp_ms })
                .collect(),
            histograms: histograms
                .iter()
                .map(|(t, histogram)| message(*t, histogram))
                .collect(),
        }
    };
    let result = |all: Vec<RawSeries>| QueryResult {
        timeseries: all.into_iter().map(series).collect(),
    };
    let message = ReadResponse {
        results: results.into_iter().map(result).collect(),
    };
    let compressed = snap::raw::Encoder::new()
        .compress_vec(&message.encode_to_vec())
        .map_err(|e| ApiError::new(ErrorCode::Internal, format!("can't compress the response: {e}")))?;
    let mut response = Response::new(Body::from(compressed));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    Ok(response)
}

/// Responds with a stream of frames. Each frame holds chunks of one series, and is built only when the client has
/// received the previous frame.
fn streamed(results: Vec<Vec<RawSeries>>) -> Response {
    let frames = results.into_iter().enumerate().flat_map(|(index, all)| {
        all.into_iter()
            .flat_map(move |series| frames(series, index as i64))
    });
    let frames = frames.map(|frame| Ok::<_, std::io::Error>(bytes::Bytes::from(frame)));
    let mut response = Response::new(Body::from_stream(stream::iter(frames)));
    let media = "application/x-streamed-protobuf; proto=prometheus.ChunkedReadResponse";
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(media));
    response
}

fn frames(series: RawSeries, query_index: i64) -> impl Iterator<Item = Vec<u8>> {
    let labels = labels(&series);
    let mut at = 0;
    let mut histograms = 0;
    std::iter::from_fn(move || {
        let mut chunks = Vec::new();
        let mut size = 0;
        while at < series.samples.len() && size < FRAME_BYTES {
            let chunk = next_chunk(&series.samples, &mut at, &mut histograms);
            size += chunk.data.len();
            chunks.push(chunk);
        }
        let message = ChunkedReadResponse {
            chunked_series: vec![ChunkedSeries {
                labels: labels.clone(),
                chunks,
            }],
            query_index,
        };
        (size > 0).then(|| frame(&message))
    })
}

/// Encodes the chunk that begins with the sample `at`. `histograms` is the number of histograms before that sample.
/// Both counters are advanced past the chunk.
fn next_chunk(samples: &SampleColumns, at: &mut usize, histograms: &mut usize) -> Chunk {
    let left = samples.histograms.get(*histograms..).unwrap_or_default();
    let next_histogram = left.first().map_or(samples.len(), |(index, _)| *index);
    let (end, encoding, data) = if *at < next_histogram {
        let end = (*at + xor::SAMPLES_PER_CHUNK).min(next_histogram);
        let data = xor::encode(&samples.timestamps[*at..end], &samples.values[*at..end]);
        (end, XOR, data)
    } else {
        let adjacent = left.iter().zip(*at..).take_while(|((index, _), at)| index == at);
        let count = histogram::chunk_length(adjacent.map(|((_, one), _)| one));
        let times = &samples.timestamps[*at..*at + count];
        let chunk: Vec<_> = times
            .iter()
            .copied()
            .zip(left.iter().map(|(_, one)| one))
            .collect();
        *histograms += count;
        (*at + count, FLOAT_HISTOGRAM, histogram::encode(&chunk))
    };
    let times = &samples.timestamps[*at..end];
    *at = end;
    Chunk {
        min_time_ms: times.first().copied().unwrap_or_default(),
        max_time_ms: times.last().copied().unwrap_or_default(),
        encoding,
        data,
    }
}

/// Encodes a frame: the length, the checksum and the message.
fn frame(message: &ChunkedReadResponse) -> Vec<u8> {
    let body = message.encode_to_vec();
    let mut out = Vec::with_capacity(body.len() + 9);
    prost::encoding::encode_varint(body.len() as u64, &mut out);
    out.extend(crc32c::crc32c(&body).to_be_bytes());
    out.extend(body);
    out
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use quorate_series::{Histogram, Labels};

    use super::*;
    use quorate_tsdb_chunks::decode::xor::decode as decode_xor_chunk;

    fn series(name: &str, count: i64) -> RawSeries {
        let mut samples = SampleColumns::new();
        (0..count).for_each(|index| samples.push(index * 1_000, index as f64 / 3.0));
        RawSeries {
            labels: Labels::from_pairs([("__name__", name)]).unwrap(),
            samples,
        }
    }

    #[tokio::test]
    async fn a_stream_of_chunks_holds_every_sample() {
        let response = streamed(vec![
            vec![series("a", 300), series("b", 1)],
            vec![series("c", 120)],
        ]);
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let mut rest = bytes.as_ref();
        let mut found = Vec::new();
        while !rest.is_empty() {
            let length = prost::encoding::decode_varint(&mut rest).unwrap() as usize;
            let (crc, tail) = rest.split_first_chunk::<4>().unwrap();
            let (body, tail) = tail.split_at(length);
            assert_eq!(crc32c::crc32c(body), u32::from_be_bytes(*crc));
            let message = ChunkedReadResponse::decode(body).unwrap();
            let only = &message.chunked_series[0];
            let mut samples = Vec::new();
            for chunk in &only.chunks {
                let first = samples.len();
                decode_xor_chunk(&chunk.data, &mut samples).unwrap();
                assert_eq!(chunk.min_time_ms, samples[first].0);
                assert_eq!(chunk.max_time_ms, samples[samples.len() - 1].0);
            }
            found.push((
                message.query_index,
                only.labels[0].value.clone(),
                only.chunks.len(),
                samples.len(),
            ));
            rest = tail;
        }
        let expected = [(0, "a", 3, 300), (0, "b", 1, 1), (1, "c", 1, 120)];
        assert_eq!(
            found,
            expected.map(|(query, name, chunks, samples)| (query, name.to_owned(), chunks, samples))
        );
    }

    #[test]
    fn numbers_and_histograms_of_a_series_are_in_chunks_of_their_own() {
        let one = |count: f64| {
            std::sync::Arc::new(Histogram {
                count,
                ..Histogram::default()
            })
        };
        let mut mixed = series("m", 0);
        for at in 0..10 {
            match at {
                2..=4 | 9 => mixed.samples.push_histogram(at, one(at as f64)),
                _ => mixed.samples.push(at, at as f64),
            }
        }
        let mut at = 0;
        let mut histograms = 0;
        let mut found = Vec::new();
        while at < mixed.samples.len() {
            let chunk = next_chunk(&mixed.samples, &mut at, &mut histograms);
            found.push((chunk.encoding, chunk.min_time_ms, chunk.max_time_ms));
        }
        let expected = [
            (XOR, 0, 1),
            (FLOAT_HISTOGRAM, 2, 4),
            (XOR, 5, 8),
            (FLOAT_HISTOGRAM, 9, 9),
        ];
        assert_eq!(found, expected);
        assert_eq!(frames(mixed, 0).count(), 1);
    }

    #[tokio::test]
    async fn samples_come_in_one_message() {
        let mut with_histogram = series("a", 3);
        with_histogram
            .samples
            .push_histogram(9_000, Histogram::stale().into());
        let response = samples(vec![vec![with_histogram], Vec::new()]).unwrap();
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let plain = snap::raw::Decoder::new().decompress_vec(&bytes).unwrap();
        let message = ReadResponse::decode(plain.as_slice()).unwrap();
        assert_eq!(message.results.len(), 2);
        let only = &message.results[0].timeseries[0];
        assert_eq!((only.samples.len(), only.samples[2].timestamp_ms), (3, 2_000));
        assert_eq!((only.histograms.len(), only.histograms[0].timestamp), (1, 9_000));
    }
}
