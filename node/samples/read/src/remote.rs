//! Reads of replicas on other nodes.

use prost::Message as _;
use quorate_api::{ApiError, matcher_to_proto};
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{ReadShardRequest, ShardSeries};
use quorate_query::source::{CURSOR_BYTES, SampleColumns, SeriesCursor, SourceError};
use quorate_routing::Target;
use quorate_series::Labels;

use super::columns::{Packer, Unpacker, pack_histogram, samples_bytes, unpack_histogram};
use super::memory::Received;
use super::replica_request::{Head, request_replica};
use super::session::{Session, ShardQuery};

/// A series that came from another node.
pub(super) struct RemoteCursor {
    /// The labels of the series.
    pub labels: Labels,
    /// The samples of the series.
    pub columns: SampleColumns,
}

impl SeriesCursor for RemoteCursor {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn samples_bytes(&self) -> usize {
        samples_bytes(&self.columns)
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        *out = std::mem::take(&mut self.columns);
        Ok(())
    }
}

/// Asks `target` for series of its replica. Fails if they have more than `max_samples` samples.
pub(super) async fn read(
    peers: &Peers,
    session: &Session,
    query: ShardQuery<'_>,
    target: Target,
    max_samples: u64,
    memory: &Received,
) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
    let node = target.node;
    let request = |head: Head| ReadShardRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        matchers: query.matchers.iter().map(matcher_to_proto).collect(),
        start_ms: query.start_ms,
        end_ms: query.end_ms,
        samples: query.samples,
        newest_only: query.needs.newest_only,
        enough_samples: query.enough_samples,
    };
    let call = |mut client: PeerClient<_>, request| async move { client.read_shard(request).await };
    let (replica, mut response) =
        request_replica(peers, session, (query.shard, target), request, call).await?;
    let mut series: Vec<Box<dyn SeriesCursor>> = Vec::new();
    let mut samples = 0u64;
    let mut unpacker = Unpacker::default();
    loop {
        let message = replica.next(&mut response).await?;
        session.count_received(message.encoded_len());
        for one in message.series {
            samples += u64::from(one.samples);
            if samples > max_samples {
                return Err(ApiError::new(
                    ErrorCode::QueryLimit,
                    format!(
                        "query processing would load too many samples into memory: the limit is read.max_samples={max_samples}"
                    ),
                ));
            }
            let cursor = cursor(&mut unpacker, one, node)?;
            memory.add((CURSOR_BYTES + cursor.labels.as_bytes().len() + cursor.samples_bytes()) as u64)?;
            series.push(Box::new(cursor));
        }
        if message.last {
            let applied = (message.applied_before, message.applied_after);
            replica.note(applied, message.staleness_ms);
            return Ok(series);
        }
    }
}

pub(super) fn cursor(
    unpacker: &mut Unpacker,
    series: ShardSeries,
    node: u64,
) -> Result<RemoteCursor, ApiError> {
    let malformed = |what: String| {
        let message = format!("a series from node {node}: {what}");
        ApiError::new(ErrorCode::Internal, message)
    };
    let labels = Labels::from_canonical(&series.labels).map_err(|e| malformed(e.to_string()))?;
    Ok(RemoteCursor {
        labels,
        columns: unpack(unpacker, &series).map_err(malformed)?,
    })
}

fn unpack(unpacker: &mut Unpacker, series: &ShardSeries) -> Result<SampleColumns, String> {
    let samples = series.samples as usize;
    if series.histogram_at.len() != series.histograms.len() {
        return Err("histograms without a position".to_owned());
    }
    let mut histograms: Vec<(usize, _)> = Vec::with_capacity(series.histograms.len());
    for (at, packed) in series.histogram_at.iter().zip(&series.histograms) {
        let at = *at as usize;
        if at >= samples || histograms.last().is_some_and(|(last, _)| *last >= at) {
            return Err("histograms out of order".to_owned());
        }
        histograms.push((at, unpack_histogram(packed)?));
    }
    let starts = if series.starts.is_empty() {
        Vec::new()
    } else {
        unpacker.ints(&series.starts, samples)?
    };
    Ok(SampleColumns {
        starts,
        timestamps: unpacker.ints(&series.timestamps, samples)?,
        values: unpacker.values(&series.values, samples)?,
        histograms,
        lead: series.lead.as_deref().map(unpack_histogram).transpose()?,
    })
}

/// Packs a series for sending to another node.
pub(super) fn shard_series(packer: &mut Packer, labels: &Labels, columns: &SampleColumns) -> ShardSeries {
    let histograms = columns.histograms.iter();
    let (at, histograms) = histograms
        .map(|(at, histogram)| (*at as u32, pack_histogram(histogram)))
        .unzip();
    ShardSeries {
        labels: labels.as_bytes().to_vec().into(),
        samples: columns.timestamps.len() as u32,
        timestamps: packer.ints(&columns.timestamps),
        values: packer.values(&columns.values),
        histogram_at: at,
        histograms,
        lead: columns.lead.as_deref().map(pack_histogram),
        starts: if columns.starts.is_empty() {
            Default::default()
        } else {
            packer.ints(&columns.starts)
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_series::Histogram;

    use super::*;

    #[test]
    fn histograms_travel_between_numbers() {
        let labels = Labels::from_pairs([("__name__", "m")]).unwrap();
        let mut columns = SampleColumns::new();
        columns.push(1, 2.0);
        columns.push_histogram(2, Arc::new(Histogram::stale()));
        columns.push(3, f64::NAN);
        let sent = shard_series(&mut Packer::default(), &labels, &columns);
        let mut out = SampleColumns::new();
        let cursor = |sent| cursor(&mut Unpacker::default(), sent, 1);
        cursor(sent.clone()).unwrap().samples(&mut out).unwrap();
        assert_eq!(out.histograms, columns.histograms);
        assert_eq!(out.timestamps, [1, 2, 3]);
        let bits = |columns: &SampleColumns| columns.values.iter().map(|v| v.to_bits()).collect::<Vec<_>>();
        assert_eq!(bits(&out), bits(&columns));
        for broken in [
            ShardSeries {
                histogram_at: vec![3],
                ..sent.clone()
            },
            ShardSeries {
                histogram_at: vec![],
                ..sent.clone()
            },
            ShardSeries {
                histograms: vec![vec![1, 2].into()],
                ..sent.clone()
            },
            ShardSeries {
                values: vec![].into(),
                ..sent.clone()
            },
        ] {
            assert!(cursor(broken).is_err());
        }
    }
}
