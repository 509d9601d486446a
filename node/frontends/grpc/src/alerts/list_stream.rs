//! Sends a long list as a stream of messages.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream;
use quorate_api::{ApiError, ResponseCharge};
use quorate_proto::ErrorCode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::Stream;

/// A message is sent once it has this many bytes. The size is small because the connection buffers a few messages,
/// whose memory isn't charged to the tenant.
const BATCH_BYTES: usize = 64 << 10;
/// If a client accepts no message for this long, the stream ends without the rest of the list.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Streams `items` in batches, and holds `charge` until all are sent or the client has stalled. A separate task feeds
/// the stream, because the connection doesn't poll the stream of a stalled client, so the stream itself couldn't time
/// out.
pub(super) fn send<I: prost::Message + 'static, M: Send + 'static>(
    items: Vec<I>,
    message: fn(Vec<I>) -> M,
    charge: Option<ResponseCharge>,
) -> Stream<M> {
    let (sender, receiver) = mpsc::channel(1);
    let feeder = tokio::spawn(async move {
        for batch in batches(items) {
            sender.send_timeout(message(batch), STALL_TIMEOUT).await.ok()?;
        }
        drop(charge);
        Some(())
    });
    let failure = stream::once(feeder).filter_map(async |outcome| match outcome {
        Ok(Some(())) => None,
        _ => Some(Err(stalled().into())),
    });
    ReceiverStream::new(receiver).map(Ok).chain(failure).boxed()
}

fn stalled() -> ApiError {
    let what = format!(
        "the list is incomplete, because the client read nothing for {} s; ask again, and read without a pause",
        STALL_TIMEOUT.as_secs()
    );
    ApiError::new(ErrorCode::Timeout, what)
}

fn batches<I: prost::Message>(items: Vec<I>) -> impl Iterator<Item = Vec<I>> {
    let mut items = items.into_iter();
    std::iter::from_fn(move || {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(item) = items.next()
        {
            bytes += item.encoded_len();
            batch.push(item);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

#[cfg(test)]
mod tests {
    use quorate_api::ResponseBudget;

    use super::*;

    fn texts() -> Vec<String> {
        vec!["x".repeat(100); 100_000]
    }

    #[tokio::test]
    async fn a_long_list_comes_whole_in_small_messages() {
        let stream = send(texts(), |batch| batch, None);
        let batches: Vec<_> = stream.map(Result::unwrap).collect().await;
        assert!(batches.iter().all(|batch| batch.len() * 100 < 2 * BATCH_BYTES));
        assert_eq!(batches.concat(), texts());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stalls_loses_its_charge_and_gets_an_error() {
        let budget = ResponseBudget::new(256 << 20);
        let charge = || budget.charge("a", 10 << 20);
        let stream = send(texts(), |batch| batch, Some(charge().unwrap()));
        tokio::time::sleep(STALL_TIMEOUT - Duration::from_secs(1)).await;
        assert!(charge().is_err());
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(charge().is_ok());
        let last = stream.collect::<Vec<_>>().await.pop().unwrap();
        assert!(last.unwrap_err().message().contains("incomplete"));
    }
}
