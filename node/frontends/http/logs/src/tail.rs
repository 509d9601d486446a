//! `tail`: a WebSocket that sends the newest lines, and then each line that arrives.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{FromRequestParts as _, Request};
use axum::response::Response;
use futures_util::{Sink, SinkExt as _, StreamExt as _};
use http::request::Parts;
use quorate_api::{ApiError, Caller, ReadOptions, ResponseBudget, ResponseCharge};
use quorate_attribute::Window;
use quorate_http_server::admission::{admit_again, check_websocket_origin};
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_http_server::query_call::within;
use quorate_http_server::response::to_json;
use quorate_http_server::routes::route::READ;
use quorate_line::{Direction, Entry};
use quorate_proto::ErrorCode;
use quorate_records_api::{LineApi, LinePage, LineSearch, MAX_PAGE_BYTES};
use quorate_runtime::{Bound, FairQueue, QueueOptions};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use crate::call::{Call, failure};
use crate::streams::{self, Stream};
use crate::times;

/// The label of tail requests in metrics and during a shutdown.
pub(crate) const LABEL: &str = "loki_tail";
const MAX_TAILS: usize = 100;
const MAX_TAILS_PER_TENANT: usize = 20;
/// How long a request waits for a permit. Another tail may be about to end, such as the tail that this request
/// replaces.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a ping is sent, because proxies close a connection that is silent for long.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// How long a client may take to receive a message.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// For how long a tail keeps retrying while all its reads fail.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A message is complete once its lines take this much memory.
const MESSAGE_BYTES: usize = 64 << 10;
/// The maximum size of a message from a client. It is small, because clients need to send only control frames.
const MAX_RECEIVED_BYTES: usize = 1 << 10;
/// The longest reason that fits into a close frame, by RFC 6455.
const MAX_REASON_BYTES: usize = 123;

/// A message of a tail.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiTailMessage", rename_all = "camelCase")]
pub(crate) struct TailMessage<'a> {
    streams: Vec<Stream<'a>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    encoding_flags: &'a [&'a str],
}

/// The position of a tail in the lines that match its query.
struct Tail {
    lines: Arc<dyn LineApi>,
    tenant: Arc<str>,
    query: String,
    read: ReadOptions,
    /// The timeout of each read.
    timeout: Duration,
    is_categorized: bool,
    budget: ResponseBudget,
    position: String,
}

/// Lines that are to be sent, ordered by time.
struct Batch {
    entries: Vec<Entry>,
    has_more: bool,
    _charge: ResponseCharge,
}

/// Returns the permits that limit the number of concurrent tails on a node.
pub(crate) fn permits() -> FairQueue {
    FairQueue::new(QueueOptions {
        max_running: Bound::fixed(MAX_TAILS),
        max_running_per_tenant: Bound::fixed(MAX_TAILS_PER_TENANT),
        ..QueueOptions::new("tails", "tails")
    })
}

/// Handles a request for a tail. The first lines are read before the connection is upgraded to a WebSocket, so that an
/// invalid query gets an HTTP error, which all clients show.
pub(crate) async fn tail(app: App, permits: FairQueue, request: Request) -> Response {
    let opened = async {
        let (mut head, _) = request.into_parts();
        check_websocket_origin(&app, &head)?;
        let upgrade = WebSocketUpgrade::from_request_parts(&mut head, &())
            .await
            .map_err(|why| {
                let message =
                    format!("this route needs a WebSocket, as `logcli query --tail` opens one: {why}");
                ApiError::new(ErrorCode::BadData, message)
            })?;
        let call = Call::read(&app, Request::from_parts(head.clone(), Body::empty())).await?;
        let permit = permits
            .acquire(&call.caller.tenant, Some(Instant::now() + PERMIT_TIMEOUT))
            .await?;
        let (tail, first) = within(call.caller.deadline, call.timeout, Tail::open(&call)).await?;
        let running = app.backend.running(LABEL);
        let upgrade = upgrade
            .read_buffer_size(MAX_RECEIVED_BYTES)
            .max_frame_size(MAX_RECEIVED_BYTES)
            .max_message_size(MAX_RECEIVED_BYTES);
        Ok(upgrade.on_upgrade(async move |socket| {
            serve(&app, head, socket, tail, first).await;
            drop((permit, running));
        }))
    };
    opened.await.unwrap_or_else(|error: ApiError| failure(&error))
}

async fn serve(app: &App, head: Parts, socket: WebSocket, tail: Tail, first: Batch) {
    let (mut sink, mut received) = socket.split();
    // Reading also responds to the client's pings, and to its close frame.
    let mut closed = Box::pin(async { while let Some(Ok(_)) = received.next().await {} });
    let admit = || admit_again(app, READ, &head);
    let error = tokio::select! {
        () = &mut closed => return,
        // Send no close frame on shutdown, because Grafana and logcli reconnect only if there is none.
        () = app.backend.stopped() => return,
        Err(error) = tail.run(first, &mut sink, admit) => error,
    };
    let close = async {
        if sink.send(Message::Close(Some(close_frame(&error)))).await.is_ok() {
            closed.await;
        }
    };
    // Ignore a timeout, because the connection is dropped either way.
    let _timed_out = timeout(CLOSE_TIMEOUT, close).await;
}

fn close_frame(error: &ApiError) -> CloseFrame {
    let code = match error.code {
        ErrorCode::Unauthenticated | ErrorCode::Forbidden => close_code::POLICY,
        code if code.retryable() => close_code::AGAIN,
        _ => close_code::ERROR,
    };
    let reason = &error.message[..error.message.floor_char_boundary(MAX_REASON_BYTES)];
    CloseFrame {
        code,
        reason: reason.into(),
    }
}

/// Returns the newest lines after the request's `start` time, with the oldest of them first.
pub(crate) async fn newest(call: &Call, limit: usize) -> Result<LinePage, ApiError> {
    // The clocks of the client and of senders may be ahead of this node's, so the current time is not an upper bound.
    let start_ns = match times::time_ns(&call.params, "start")? {
        Some(start_ns) => start_ns,
        None => call.range()?.start_ns,
    };
    let search = LineSearch {
        query: call.query()?,
        window: Window {
            start_ns,
            ..Window::ALL
        },
        direction: Direction::Backward,
        limit,
        cursor: None,
    };
    let mut page = call.apis.lines.search(&call.caller, search, call.read).await?;
    page.entries.reverse();
    Ok(page)
}

impl Tail {
    async fn open(call: &Call) -> Result<(Tail, Batch), ApiError> {
        call.refuse("end", "a tail has no end")?;
        call.refuse("regexp", "filter with |~ in the query")?;
        if call.params.count("delay_for")?.is_some_and(|seconds| seconds > 0) {
            return Err(invalid(
                "delay_for",
                "a tail sends each line when it arrives, however late it is; leave it out",
            ));
        }
        let query = call.query()?;
        let limit = call.line_limit("limit")?;
        let page = newest(call, limit).await?;
        // Fail instead of reading a second page. That page could have lines that arrived after the first page's
        // position, and the tail would send them twice.
        if page.next.is_some() && page.entries.len() < limit {
            let message = format!(
                "a tail begins with at most {} MiB of lines, which are only {} of these; lower the limit",
                MAX_PAGE_BYTES >> 20,
                page.entries.len()
            );
            return Err(ApiError::new(ErrorCode::QueryLimit, message));
        }
        let tail = Tail {
            lines: call.apis.lines.clone(),
            tenant: call.caller.tenant.clone(),
            query,
            read: call.read,
            timeout: call.timeout,
            is_categorized: call.is_categorized,
            budget: call.budget.clone(),
            position: page.position,
        };
        let first = tail.batch(page.entries, false)?;
        Ok((tail, first))
    }

    fn batch(&self, entries: Vec<Entry>, has_more: bool) -> Result<Batch, ApiError> {
        let bytes: usize = entries.iter().map(Entry::memory_bytes).sum();
        Ok(Batch {
            _charge: self.budget.charge(&self.tenant, bytes as u64)?,
            entries,
            has_more,
        })
    }

    /// Sends lines until an error occurs. `admit` checks the credential before each read.
    async fn run<A: Future<Output = Result<(), ApiError>>>(
        mut self,
        first: Batch,
        sink: &mut (impl Sink<Message> + Unpin),
        admit: impl Fn() -> A,
    ) -> Result<!, ApiError> {
        let mut read = Ok(first);
        let mut next_ping = Instant::now();
        let mut failing_since = None;
        loop {
            let has_more = match read {
                Ok(batch) => {
                    failing_since = None;
                    self.send_lines(sink, &batch.entries).await?;
                    batch.has_more
                }
                Err::<_, ApiError>(error) => {
                    let since = failing_since.get_or_insert_with(Instant::now);
                    if !error.code.retryable() || since.elapsed() >= RETRY_TIMEOUT {
                        return Err(error);
                    }
                    false
                }
            };
            if Instant::now() >= next_ping {
                send(sink, Message::Ping(Default::default())).await?;
                next_ping = Instant::now() + PING_INTERVAL;
            }
            if !has_more {
                sleep(POLL_INTERVAL).await;
            }
            read = match admit().await {
                Ok(()) => self.next().await,
                Err(error) => Err(error),
            };
        }
    }

    /// Returns the lines that have arrived since the previous call. After an error, the position is unchanged.
    async fn next(&mut self) -> Result<Batch, ApiError> {
        let caller = Caller {
            tenant: self.tenant.clone(),
            deadline: std::time::Instant::now() + self.timeout,
        };
        let arrived = self
            .lines
            .follow(&caller, self.query.clone(), self.position.clone(), self.read)
            .await?;
        let batch = self.batch(arrived.entries, arrived.has_more)?;
        self.position = arrived.position;
        Ok(batch)
    }

    async fn send_lines(
        &self,
        sink: &mut (impl Sink<Message> + Unpin),
        mut entries: &[Entry],
    ) -> Result<(), ApiError> {
        while !entries.is_empty() {
            let mut bytes = 0;
            let last = entries.iter().position(|entry| {
                bytes += entry.memory_bytes();
                bytes >= MESSAGE_BYTES
            });
            let (now, later) = entries.split_at(last.map_or(entries.len(), |last| last + 1));
            let text = to_json(&TailMessage {
                streams: streams::in_order(now, self.is_categorized),
                encoding_flags: streams::encoding_flags(self.is_categorized),
            })?;
            send(sink, Message::text(text)).await?;
            entries = later;
        }
        Ok(())
    }
}

async fn send(sink: &mut (impl Sink<Message> + Unpin), message: Message) -> Result<(), ApiError> {
    match timeout(SEND_TIMEOUT, sink.send(message)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(ApiError::new(ErrorCode::Canceled, "the connection is closed")),
        Err(_) => {
            let message = format!(
                "the client has not read a message within {} s",
                SEND_TIMEOUT.as_secs()
            );
            Err(ApiError::new(ErrorCode::RequestTimeout, message))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::sink;
    use quorate_records_api::NoLines;

    use super::*;

    fn open() -> (Tail, Batch) {
        let tail = Tail {
            lines: Arc::new(NoLines),
            tenant: "a".into(),
            query: String::new(),
            read: ReadOptions::default(),
            timeout: Duration::from_secs(1),
            is_categorized: false,
            budget: ResponseBudget::new(0),
            position: String::new(),
        };
        let first = tail.batch(vec![Entry::default()], false).unwrap();
        (tail, first)
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_reads_nothing_is_cut_off() {
        let (tail, first) = open();
        let began = Instant::now();
        let mut stalled = Box::pin(sink::unfold((), |(), _: Message| pending::<Result<(), ()>>()));
        let Err(error) = tail.run(first, &mut stalled, || ready(Ok(()))).await;
        assert_eq!(
            (error.code, began.elapsed()),
            (ErrorCode::RequestTimeout, SEND_TIMEOUT)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_tail_pings_while_it_retries_and_ends_with_the_reason() {
        let (tail, first) = open();
        let began = Instant::now();
        let mut sent = Vec::new();
        let failure = ApiError::new(ErrorCode::NoQuorum, "ü".repeat(100));
        let Err(error) = tail.run(first, &mut sent, || ready(Err(failure.clone()))).await;
        assert_eq!(began.elapsed(), POLL_INTERVAL + RETRY_TIMEOUT);
        let pings = sent.iter().filter(|message| matches!(message, Message::Ping(_)));
        assert_eq!((pings.count(), sent.len()), (31, 32));
        let frame = close_frame(&error);
        assert_eq!(
            (frame.code, frame.reason.as_str()),
            (close_code::AGAIN, &*"ü".repeat(61))
        );
    }
}
