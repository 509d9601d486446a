//! The series, label names or label values of a replica, for another node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, matcher_from_proto};
use quorate_proto::internal::{ListShardRequest, ListShardResponse, list_shard_request};
use quorate_proto::{ErrorCode, status};
use tokio::sync::mpsc;
use tonic::Status;

use crate::listing::{LISTED_BYTES, Listed, Listing, Subject};
use crate::memory::Purpose;
use crate::reader::Reader;
use crate::replica_request::level_asked;

/// A message is full once its items take this many bytes.
const MESSAGE_BYTES: usize = 256 << 10;

/// Serves a peer's request for a list, in messages of bounded size.
pub fn serve_listing(
    reader: Arc<Reader>,
    request: ListShardRequest,
    out: mpsc::Sender<Result<ListShardResponse, Status>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if let Err(error) = serve(reader, request, &out).await {
            // A failure to send is ignored, because it only means that the peer has disconnected.
            let _ = out.send(Err(status(error.code, error.message))).await;
        }
    })
}

async fn serve(
    reader: Arc<Reader>,
    request: ListShardRequest,
    out: &mpsc::Sender<Result<ListShardResponse, Status>>,
) -> Result<(), ApiError> {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let subject = match request.subject {
        Some(list_shard_request::Subject::Series(_)) => Subject::Series,
        Some(list_shard_request::Subject::LabelNames(_)) => Subject::LabelNames,
        Some(list_shard_request::Subject::LabelValues(name)) => Subject::LabelValues(name),
        None => {
            return Err(ApiError::new(
                ErrorCode::BadData,
                "the request doesn't say what to list",
            ));
        }
    };
    let matchers = request.matchers.iter().map(matcher_from_proto);
    let matchers = matchers.collect::<Result<Vec<_>, _>>()?;
    let level = level_asked(request.max_staleness_ms, request.min_applied);
    let replica = reader
        .fresh_replica(request.shard, level, request.min_applied, deadline)
        .await?;
    let out = out.clone();
    let work = tokio::task::spawn_blocking(move || {
        let listing = Listing {
            subject: &subject,
            matchers: &matchers,
            window_ms: (request.start_ms, request.end_ms),
            limit: usize::try_from(request.limit).unwrap_or(usize::MAX),
        };
        let (listed, read) = reader.list_here(&replica, level, &request.tenant, listing)?;
        let memory = reader.memory().lease(Purpose::Part, &request.tenant, deadline);
        memory.grow_to(listed.memory_bytes() as u64)?;
        let mut messages = messages(listed);
        if let Some(last) = messages.last_mut() {
            last.last = true;
            last.applied_before = read.applied_before;
            last.applied_after = read.applied_after;
            last.staleness_ms = read.staleness_ms;
        }
        // A peer that has disconnected needs no more messages.
        let _ = messages
            .into_iter()
            .try_for_each(|message| out.blocking_send(Ok(message)).ok());
        Ok(())
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}

/// Splits a list into one or more messages. The caller still has to mark the last message as the end of the response.
fn messages(listed: Listed) -> Vec<ListShardResponse> {
    let mut messages = Vec::new();
    let mut message = ListShardResponse::default();
    let mut bytes = 0;
    let mut close_if_full = |message: &mut ListShardResponse, item_bytes: usize| {
        bytes += item_bytes + LISTED_BYTES;
        if bytes >= MESSAGE_BYTES {
            messages.push(std::mem::take(message));
            bytes = 0;
        }
    };
    for labels in listed.series {
        message.series.push(labels.as_bytes().to_vec().into());
        close_if_full(&mut message, labels.as_bytes().len());
    }
    for text in listed.texts {
        let text_bytes = text.len();
        message.texts.push(text);
        close_if_full(&mut message, text_bytes);
    }
    messages.push(message);
    messages
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    #[test]
    fn a_long_list_takes_several_messages_and_an_empty_one_takes_one() {
        let texts: Vec<String> = (0..10_000).map(|number| format!("{number:0100}")).collect();
        let sent = messages(Listed {
            series: Vec::new(),
            texts: texts.clone(),
        });
        assert!(sent.iter().all(|message| message.encoded_len() <= MESSAGE_BYTES));
        assert_eq!(
            Vec::from_iter(sent.into_iter().flat_map(|message| message.texts)),
            texts
        );
        assert_eq!(messages(Listed::default()).len(), 1);
    }
}
