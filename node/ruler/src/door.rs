//! Questions and changes, from this node and others, on their way to whoever can deal with them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_alerting::rules::RuleGroup;
use quorate_api::{ApiError, RulerApi, RulerRequest, RulerResponse, off_worker};
use quorate_cluster::level;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::ask::{Ask, Call, is_question};
use crate::{Ruler, questions};

/// Longest wait for an answer, elections included.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the newest state before what is there has to do: people look at alerts when much is broken.
const FRESH_WITHIN: Duration = Duration::from_millis(500);
/// For how long a node tries to tell the leader what it has done.
const REPORT_WITHIN: Duration = Duration::from_secs(120);
const RETRY: Duration = Duration::from_millis(100);

impl RulerApi for Ruler {
    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>> {
        async move {
            let view = self.view.known()?;
            if view.level < level::RULES {
                let what = "rules and alerts need the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let tenant = tenant.to_string();
            match request {
                request if view.level >= level::STAGED_CHANGES && is_question(&request) => {
                    self.call(Ask::Packed { tenant, request }).await
                }
                RulerRequest::ApplyRules { namespaces, prune } if view.level < level::STAGED_CHANGES => {
                    self.apply_in_turn(tenant, namespaces, prune).await
                }
                // A node of an earlier release may have to answer.
                RulerRequest::RuleGroups => {
                    let request = RulerRequest::Rules;
                    self.call(Ask::Request { tenant, request }).await
                }
                request => self.call(Ask::Request { tenant, request }).await,
            }
        }
        .boxed()
    }
}

impl Ruler {
    /// During an upgrade the leader may be of a release that takes only one namespace at a time.
    async fn apply_in_turn(
        &self,
        tenant: String,
        namespaces: BTreeMap<String, Vec<RuleGroup>>,
        prune: bool,
    ) -> Result<RulerResponse, ApiError> {
        if prune {
            let what = "pruning needs the newest formats; run `quorate cluster finalize` first";
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        for (applied, (namespace, groups)) in namespaces.into_iter().enumerate() {
            let failed = format!("namespace {namespace:?} is not applied, but {applied} before it are");
            let (tenant, request) = (tenant.clone(), RulerRequest::ReplaceRules { namespace, groups });
            let answer = self.call(Ask::Request { tenant, request }).await;
            answer.map_err(|error| ApiError::new(error.code, format!("{failed}: {}", error.message)))?;
        }
        Ok(RulerResponse::Done)
    }

    /// Tells whoever leads what this node has done while it led.
    pub(crate) async fn report(&self, ask: Ask) {
        let deadline = Instant::now() + REPORT_WITHIN;
        while let Err(error) = self.call(ask.clone()).await {
            if Instant::now() >= deadline {
                return tracing::warn!(%error, "no leader was found to take a report; its work may be done again");
            }
            tokio::time::sleep(FRESH_WITHIN).await;
        }
    }

    /// Has somebody answer, here or elsewhere. Follows changes of the leader.
    pub(crate) async fn call(&self, ask: Ask) -> Result<RulerResponse, ApiError> {
        let mut deadline = Instant::now() + ANSWER_TIMEOUT;
        if let Some(RulerRequest::Test { .. }) = ask.question() {
            deadline += questions::TEST_TIMEOUT;
        }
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
    async fn answer(&self, ask: &Ask) -> Result<RulerResponse, Failure> {
        if matches!(ask, Ask::IsQuiet) {
            return match self.sending.lock().is_empty() {
                true => Ok(RulerResponse::Done),
                false => Err(ApiError::new(ErrorCode::Overloaded, "notifications are on their way").into()),
            };
        }
        let here = self.replica.borrow().clone();
        let Some((table, log)) = here else {
            let error = ApiError::new(ErrorCode::NotLeader, "this node holds no rules and alerts");
            return Err(Failure { error, leader: None });
        };
        if let Some(request) = ask.question() {
            // Late is better than never.
            let _ = log.catch_up(FRESH_WITHIN).await;
            return Ok(questions::look(self, &table, ask.tenant(), request).await?);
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
        let gone = |_| ApiError::new(ErrorCode::NoLeader, "the leader of the rules group has changed");
        let answered = async {
            // The receiver lives as long as this node.
            let _ = self.calls.send(call).await;
            answer.await
        };
        let answered = tokio::time::timeout(ANSWER_TIMEOUT, answered).await;
        let late = |_| ApiError::new(ErrorCode::Timeout, "the leader of the rules group is busy");
        Ok(answered.map_err(late)?.map_err(gone)??)
    }

    /// Asks the nodes that hold replicas.
    async fn elsewhere(&self, ask: &Ask, deadline: Instant) -> Result<RulerResponse, Failure> {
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

    async fn ask_node(&self, node: u64, ask: &Ask, deadline: Instant) -> Result<RulerResponse, Failure> {
        let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
        let call = postcard::to_allocvec(ask).map_err(|error| internal(error.to_string()))?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let answer = self.neighbours.call(node, call.into(), timeout).await?;
        if answer.code.is_empty() {
            let answer = off_worker(answer.answer.len() > 1 << 16, || {
                ask.decode_answer(&answer.answer)
            });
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
                Ok(ask) => {
                    let answer = self.answer(&ask).await;
                    answer.map(|answer| off_worker(ask.question().is_some(), || ask.encode_answer(&answer)))
                }
                Err(error) => {
                    Err(ApiError::new(ErrorCode::BadData, format!("an unreadable call: {error}")).into())
                }
            };
            match answered {
                Ok(answer) => WatchCallResponse {
                    answer: answer.into(),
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
