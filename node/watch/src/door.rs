//! Questions and changes, from this node and others, on their way to whoever can deal with them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, WatchAnswer, WatchApi, WatchRequest};
use quorate_cluster::level;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::Watch;
use crate::ask::{Ask, Call};
use crate::leader::requests;

/// Longest wait for an answer, elections included.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the newest state before what is there has to do: people look at alerts when much is broken.
const FRESH_WITHIN: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_millis(100);

impl WatchApi for Watch {
    fn ask(&self, tenant: Arc<str>, request: WatchRequest) -> BoxFuture<'_, Result<WatchAnswer, ApiError>> {
        async move {
            let view = self.view.known()?;
            if view.level < level::WATCHES {
                let what = "rules and alerts need the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let tenant = tenant.to_string();
            self.call(Ask::Request { tenant, request }).await
        }
        .boxed()
    }
}

impl Watch {
    /// Has somebody answer, here or elsewhere. Follows changes of the leader.
    pub(crate) async fn call(&self, ask: Ask) -> Result<WatchAnswer, ApiError> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let mut answered = self.answer(&ask).await;
            if let Err(Failure { error, leader }) = &answered
                && error.code == ErrorCode::NotLeader
            {
                answered = match leader {
                    Some(node) => self.ask_node(*node, &ask, deadline).await,
                    None => self.elsewhere(&ask, deadline).await,
                };
            }
            let error = match answered {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure.error,
            };
            let passes = matches!(
                error.code,
                ErrorCode::NoLeader | ErrorCode::NotLeader | ErrorCode::Starting | ErrorCode::ShuttingDown
            );
            if !passes || Instant::now() + RETRY >= deadline {
                return Err(error);
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Waits until no other node can be sending: each says so, or its process is gone. Once this node's lead is
    /// confirmed, none of them begins an attempt.
    pub(crate) async fn others_are_quiet(&self) {
        for node in self.neighbours.holders() {
            while self
                .ask_node(node, &Ask::IsQuiet, Instant::now() + FRESH_WITHIN)
                .await
                .is_err()
                && !self.neighbours.is_gone(node).await
            {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    /// Answers here, if this node can.
    async fn answer(&self, ask: &Ask) -> Result<WatchAnswer, Failure> {
        if matches!(ask, Ask::IsQuiet) {
            return match self.sending.lock().is_empty() {
                true => Ok(WatchAnswer::Done),
                false => Err(ApiError::new(ErrorCode::Overloaded, "notifications are on their way").into()),
            };
        }
        let here = self.replica.borrow().clone();
        let Some((table, log)) = here else {
            let error = ApiError::new(ErrorCode::NotLeader, "this node holds no rules and alerts");
            return Err(Failure { error, leader: None });
        };
        if ask.is_question() {
            let Ask::Request { tenant, request } = ask else {
                return Err(ApiError::new(ErrorCode::Internal, "a question without a tenant").into());
            };
            // Late is better than never.
            let _ = log.catch_up(FRESH_WITHIN).await;
            return Ok(requests::look(self, &table, tenant, request).await?);
        }
        if log.lead_term().is_none() {
            let error = ApiError::new(ErrorCode::NotLeader, "another node evaluates rules");
            return Err(Failure {
                error,
                leader: log.leader().filter(|node| *node != self.neighbours.own()),
            });
        }
        let (reply, answer) = oneshot::channel();
        let call = Call {
            ask: ask.clone(),
            reply,
        };
        let busy = |_| {
            ApiError::new(
                ErrorCode::Overloaded,
                "too many changes of rules and alerts wait; retry",
            )
        };
        self.calls.try_send(call).map_err(busy)?;
        let gone = |_| ApiError::new(ErrorCode::NoLeader, "the leader of the watch group has changed");
        let answered = tokio::time::timeout(ANSWER_TIMEOUT, answer).await;
        let late = |_| ApiError::new(ErrorCode::Timeout, "the leader of the watch group is busy");
        Ok(answered.map_err(late)?.map_err(gone)??)
    }

    /// Asks the nodes that hold replicas.
    async fn elsewhere(&self, ask: &Ask, deadline: Instant) -> Result<WatchAnswer, Failure> {
        let starting = "no node holds rules and alerts yet; retry";
        let mut last = ApiError::new(ErrorCode::Starting, starting);
        let mut nodes = self.neighbours.holders();
        let mut next = 0;
        while let Some(&node) = nodes.get(next) {
            next += 1;
            match self.ask_node(node, ask, deadline).await {
                Ok(answer) => return Ok(answer),
                Err(Failure { error, leader }) => {
                    if !error.code.retryable() {
                        return Err(error.into());
                    }
                    nodes.extend(leader.filter(|leader| !nodes[next..].contains(leader) && nodes.len() < 8));
                    last = error;
                }
            }
        }
        Err(last.into())
    }

    async fn ask_node(&self, node: u64, ask: &Ask, deadline: Instant) -> Result<WatchAnswer, Failure> {
        let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
        let call = postcard::to_allocvec(ask).map_err(|error| internal(error.to_string()))?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let answer = self.neighbours.call(node, call.into(), timeout).await?;
        if answer.code.is_empty() {
            let answer = postcard::from_bytes(&answer.answer);
            return answer.map_err(|error| {
                internal(format!("node {node} answers what can't be read: {error}")).into()
            });
        }
        let code = ErrorCode::from_name(&answer.code).unwrap_or(ErrorCode::Internal);
        Err(Failure {
            error: ApiError::new(code, answer.message),
            leader: answer.leader_node,
        })
    }

    /// Answers another node.
    pub fn serve(&self, request: WatchCallRequest) -> BoxFuture<'_, WatchCallResponse> {
        Box::pin(async move {
            let answered = match postcard::from_bytes::<Ask>(&request.call) {
                Ok(ask) => self.answer(&ask).await,
                Err(error) => {
                    Err(ApiError::new(ErrorCode::BadData, format!("an unreadable call: {error}")).into())
                }
            };
            match answered {
                Ok(answer) => WatchCallResponse {
                    answer: postcard::to_allocvec(&answer).unwrap_or_default().into(),
                    ..WatchCallResponse::default()
                },
                Err(Failure { error, leader }) => WatchCallResponse {
                    code: error.code.name().into(),
                    message: error.message,
                    leader_node: leader,
                    ..WatchCallResponse::default()
                },
            }
        })
    }
}

/// Why there is no answer, and who may have one.
struct Failure {
    error: ApiError,
    leader: Option<u64>,
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        Failure { error, leader: None }
    }
}
