//! Exemplars and metadata of replicas on other nodes.

use prost::Message as _;
use quorate_api::{ApiError, matcher_from_proto, matcher_to_proto};
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::read_extras_request::Wanted;
use quorate_proto::internal::{
    ExemplarSelection, FamilyMetadata, MatcherSet, MetadataSelection, ReadExtrasRequest, ReadExtrasResponse,
    ShardExemplar, ShardExemplars,
};
use quorate_routing::Target;
use quorate_series::{Exemplar, Labels, Metadata, MetricType, SeriesExemplars};

use super::extras::{ExtrasQuery, ShardExtras};
use super::replica_request::{Head, request_replica};
use super::session::Session;

/// The maximum bytes of texts and labels in a message, unless a single item is larger.
const MESSAGE_BYTES: usize = 256 << 10;

/// Asks `target` for the exemplars or metadata of its replica.
pub(super) async fn read(
    peers: &Peers,
    session: &Session,
    shard: u32,
    query: &ExtrasQuery,
    target: Target,
) -> Result<ShardExtras, ApiError> {
    let node = target.node;
    let request = |head: Head| ReadExtrasRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        wanted: Some(wanted(query)),
    };
    let call = |mut client: PeerClient<_>, request| async move { client.read_extras(request).await };
    let (replica, mut response) = request_replica(peers, session, (shard, target), request, call).await?;
    let mut found = ShardExtras::default();
    loop {
        let message = replica.next(&mut response).await?;
        session.count_received(message.encoded_len());
        let applied = (message.applied_before, message.applied_after);
        let last = message.last;
        let staleness_ms = message.staleness_ms;
        take(message, &mut found).map_err(|what| {
            let message = format!("exemplars or metadata from node {node}: {what}");
            ApiError::new(ErrorCode::Internal, message)
        })?;
        if last {
            replica.note(applied, staleness_ms);
            return Ok(found);
        }
    }
}

fn wanted(query: &ExtrasQuery) -> Wanted {
    match query {
        ExtrasQuery::Exemplars {
            matcher_sets,
            start_ms,
            end_ms,
        } => Wanted::Exemplars(ExemplarSelection {
            matcher_sets: matcher_sets
                .iter()
                .map(|set| MatcherSet {
                    matchers: set.iter().map(matcher_to_proto).collect(),
                })
                .collect(),
            start_ms: *start_ms,
            end_ms: *end_ms,
        }),
        ExtrasQuery::Metadata { family, limit } => Wanted::Metadata(MetadataSelection {
            family: family.clone(),
            limit: Some(*limit as u64),
        }),
    }
}

pub(super) fn asked(wanted: Option<Wanted>) -> Result<ExtrasQuery, ApiError> {
    Ok(match wanted {
        Some(Wanted::Exemplars(selection)) => {
            let sets = selection.matcher_sets.iter();
            let matchers = |set: &MatcherSet| {
                set.matchers
                    .iter()
                    .map(matcher_from_proto)
                    .collect::<Result<Vec<_>, _>>()
            };
            ExtrasQuery::Exemplars {
                matcher_sets: sets.map(matchers).collect::<Result<_, _>>()?,
                start_ms: selection.start_ms,
                end_ms: selection.end_ms,
            }
        }
        Some(Wanted::Metadata(MetadataSelection { family, limit })) => ExtrasQuery::Metadata {
            family,
            limit: limit
                .and_then(|limit| usize::try_from(limit).ok())
                .unwrap_or(usize::MAX),
        },
        None => {
            let what = "the request wants neither exemplars nor metadata";
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
    })
}

/// Adds a message to what was found. The error says what is malformed.
fn take(message: ReadExtrasResponse, found: &mut ShardExtras) -> Result<(), String> {
    let labels = |bytes: &[u8]| Labels::from_canonical(bytes).map_err(|e| e.to_string());
    for series in message.exemplars {
        let exemplar = |sent: &ShardExemplar| {
            Ok::<_, String>(Exemplar {
                timestamp_ms: sent.timestamp_ms,
                value: f64::from_bits(sent.value_bits),
                labels: labels(&sent.labels)?,
            })
        };
        found.exemplars.push(SeriesExemplars {
            labels: labels(&series.labels)?,
            exemplars: series.exemplars.iter().map(exemplar).collect::<Result<_, _>>()?,
        });
    }
    for sent in message.metadata {
        let kind = usize::try_from(sent.kind).ok();
        let kind = kind.and_then(|kind| MetricType::ALL.get(kind)).copied();
        let metadata = Metadata {
            kind: kind.ok_or_else(|| format!("metric type {}", sent.kind))?,
            help: sent.help,
            unit: sent.unit,
        };
        found.metadata.insert(sent.family, metadata);
    }
    Ok(())
}

fn sent_series(series: SeriesExemplars) -> ShardExemplars {
    let bytes = |labels: &Labels| labels.as_bytes().to_vec().into();
    let exemplar = |exemplar: &Exemplar| ShardExemplar {
        timestamp_ms: exemplar.timestamp_ms,
        value_bits: exemplar.value.to_bits(),
        labels: bytes(&exemplar.labels),
    };
    ShardExemplars {
        labels: bytes(&series.labels),
        exemplars: series.exemplars.iter().map(exemplar).collect(),
    }
}

fn sent_family((family, metadata): (String, Metadata)) -> FamilyMetadata {
    FamilyMetadata {
        family,
        kind: metadata.kind as u32,
        help: metadata.help,
        unit: metadata.unit,
    }
}

/// Splits a shard's response into messages of bounded size. The caller still has to mark the last message as the end of
/// the response.
pub(super) fn messages(found: ShardExtras) -> Vec<ReadExtrasResponse> {
    let mut all = vec![ReadExtrasResponse::default()];
    let mut bytes = 0;
    let mut room = |all: &mut Vec<ReadExtrasResponse>, size: usize| {
        if bytes > 0 && bytes + size > MESSAGE_BYTES {
            all.push(ReadExtrasResponse::default());
            bytes = 0;
        }
        bytes += size;
    };
    for series in found.exemplars {
        let of_exemplars = series.exemplars.iter().map(|e| e.labels.as_bytes().len() + 24);
        room(
            &mut all,
            series.labels.as_bytes().len() + of_exemplars.sum::<usize>(),
        );
        if let Some(message) = all.last_mut() {
            message.exemplars.push(sent_series(series));
        }
    }
    for (family, metadata) in found.metadata {
        room(
            &mut all,
            family.len() + metadata.help.len() + metadata.unit.len() + 8,
        );
        if let Some(message) = all.last_mut() {
            message.metadata.push(sent_family((family, metadata)));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use quorate_series::{MatchOp, Matcher};

    use super::*;

    fn found(series: usize, families: usize) -> ShardExtras {
        let exemplar = |at: i64| Exemplar {
            timestamp_ms: at,
            value: -0.0,
            labels: Labels::from_pairs([("trace_id", "x".repeat(100))]).unwrap(),
        };
        let of_series = |n: usize| SeriesExemplars {
            labels: Labels::from_pairs([("__name__", format!("m{n}"))]).unwrap(),
            exemplars: (-1..3).map(exemplar).collect(),
        };
        let metadata = |n: usize| Metadata {
            kind: MetricType::ALL[n % 8],
            help: "é".repeat(n % 50),
            unit: "seconds".into(),
        };
        ShardExtras {
            exemplars: (0..series).map(of_series).collect(),
            metadata: (0..families).map(|n| (format!("f{n}"), metadata(n))).collect(),
        }
    }

    #[test]
    fn what_is_found_travels_in_messages_of_bounded_size() {
        for (series, families, least) in [(0, 0, 1), (3, 2, 1), (2_000, 10_000, 3)] {
            let sent = found(series, families);
            let messages = messages(sent.clone());
            assert!(messages.len() >= least, "{} of {least}", messages.len());
            let mut received = ShardExtras::default();
            for message in messages {
                assert!(message.encoded_len() <= 2 * MESSAGE_BYTES);
                take(message, &mut received).unwrap();
            }
            assert_eq!(received, sent);
        }
        let mut wrong = messages(found(1, 1)).remove(0);
        wrong.metadata[0].kind = 8;
        assert!(take(wrong, &mut ShardExtras::default()).is_err());
        let mut wrong = messages(found(1, 1)).remove(0);
        wrong.exemplars[0].exemplars[0].labels = vec![1, 2, 3].into();
        assert!(take(wrong, &mut ShardExtras::default()).is_err());
    }

    #[test]
    fn requests_arrive_as_they_were_sent() {
        let matcher = |op, value| Matcher::new(op, "job", value).unwrap();
        let family = |name: &str| Some(name.to_owned());
        for query in [
            ExtrasQuery::Metadata {
                family: None,
                limit: 0,
            },
            ExtrasQuery::Metadata {
                family: family("up"),
                limit: usize::MAX,
            },
            ExtrasQuery::Exemplars {
                matcher_sets: vec![vec![matcher(MatchOp::Re, "a|b")], vec![matcher(MatchOp::Ne, "")]],
                start_ms: i64::MIN,
                end_ms: i64::MAX,
            },
        ] {
            assert_eq!(asked(Some(wanted(&query))).unwrap(), query);
        }
        assert!(asked(None).is_err());
    }

    #[test]
    fn an_older_node_that_sends_no_limit_gets_all_metadata() {
        let all = ExtrasQuery::Metadata {
            family: None,
            limit: usize::MAX,
        };
        let sent = Wanted::Metadata(MetadataSelection::default());
        assert_eq!(asked(Some(sent)).unwrap(), all);
    }
}
