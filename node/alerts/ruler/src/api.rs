//! Requests about rules and alerts, from this node's users and from other nodes. Any voter answers a read; a change needs
//! the leader.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use quorate_alerting::notify::{FragmentProblems, level_7_feature};
use quorate_alerting::rules::RuleGroup;
use quorate_api::ApiError;
use quorate_cluster::groups::{CallError, GroupHandler, GroupRequest};
use quorate_cluster::level;
use quorate_fault::mutant;
use quorate_promql::ast::functions::FunctionSpec;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_ruler_api::on_call::OnCallState;
use quorate_ruler_api::{
    AlertCounts, EvaluationSettings, RuleChange, RuleEdit, RulerApi, RulerRequest, RulerResponse,
    WEB_UI_PREFIX,
};
use quorate_runtime::off_worker;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::group::{LEASE, RULES_TABLE};
use crate::languages::without_languages;
use crate::message::{Call, Message, is_read};
use crate::plan::may_call;
use crate::ruler::Ruler;
use crate::{counts, health, reads};

/// The longest wait for a response, including the time for elections.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a read waits for the replica to catch up before it uses the local state anyway. It is short, because people
/// look at alerts precisely when the cluster is in trouble.
pub(crate) const FRESH_WITHIN: Duration = Duration::from_millis(500);
/// How long a former leader keeps trying to report its work to the new leader.
const REPORT_WITHIN: Duration = Duration::from_secs(120);
/// The pause before a node that is still sending notifications is asked again whether it has finished.
const RETRY: Duration = Duration::from_millis(100);
/// The words with which every release begins its error for a request that it doesn't know.
const UNREADABLE_CALL: &str = "an unreadable call";

impl RulerApi for Ruler {
    fn evaluation_settings(&self, tenant: &str, group: &RuleGroup) -> EvaluationSettings {
        EvaluationSettings {
            interval_ms: self.interval_ms(group),
            query_offset_ms: self.query_offset_ms(group),
            labeling: self.external.get().and_then(|external| external.labeling(tenant)),
        }
    }

    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>> {
        async move {
            let view = self.view.known()?;
            if view.level < level::RULES {
                let what = "rules and alerts need the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let request = if view.level < level::LINES {
                without_languages(request)?
            } else {
                request
            };
            if view.level < level::OWN_FUNCTIONS {
                refuse_own_functions(&request)?;
            }
            if view.level < level::ACKNOWLEDGEMENTS && matches!(request, RulerRequest::Acknowledge(_)) {
                let what = "acknowledgements need the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            if view.level < level::REVISIONS {
                refuse_preconditions(&request)?;
            }
            if view.level < level::ON_CALL {
                refuse_on_call(&request)?;
            }
            // `PutAlerts` doesn't invalidate the cached alert counts, because its senders post all the time and don't
            // read the counts.
            let changes_counts = !is_read(&request) && !matches!(request, RulerRequest::PutAlerts(_));
            let name = tenant.clone();
            let tenant = tenant.to_string();
            let response = match request {
                RulerRequest::Counts => {
                    return self
                        .counts
                        .get(&name, self.count(&name))
                        .await
                        .map(RulerResponse::Counts);
                }
                RulerRequest::Health => return self.health(&name).await.map(RulerResponse::Health),
                RulerRequest::OnCall if view.level < level::ON_CALL => {
                    match self.ask(name.clone(), RulerRequest::Config).await? {
                        RulerResponse::Config(source) => Ok(RulerResponse::OnCall(OnCallState {
                            config: source.map(|source| source.text),
                            url: self.url_of(&tenant).to_string(),
                            ..OnCallState::default()
                        })),
                        _ => Err(unexpected()),
                    }
                }
                RulerRequest::Calendar(_) if view.level < level::ON_CALL => Ok(RulerResponse::Calendar(None)),
                RulerRequest::Fragments if view.level < level::FRAGMENTS => {
                    Ok(RulerResponse::Fragments(Vec::new(), BTreeMap::new()))
                }
                RulerRequest::ChangeFragments(changes) if view.level < level::FRAGMENTS => {
                    let why = "it needs the newest formats; run `quorate cluster finalize` first";
                    let refused = changes
                        .into_keys()
                        .map(|name| (name, FragmentProblems::refusal(why.into())));
                    Ok(RulerResponse::FragmentProblems(refused.collect()))
                }
                RulerRequest::ConfigWithRevision if view.level < level::REVISIONS => {
                    match self.ask(name.clone(), RulerRequest::Config).await? {
                        RulerResponse::Config(source) => Ok(RulerResponse::ConfigWithRevision(source, None)),
                        _ => Err(unexpected()),
                    }
                }
                RulerRequest::ChangeRules(changes) => self.change_rules(tenant, changes).await,
                request if view.level >= level::STAGED_CHANGES && is_read(&request) => {
                    self.call(Message::Packed { tenant, request }).await
                }
                RulerRequest::ApplyRules { namespaces, prune } if view.level < level::STAGED_CHANGES => {
                    self.apply_in_turn(tenant, namespaces, prune).await
                }
                // The request is sent as `Rules`, because the node that responds may run an earlier release that
                // doesn't know `RuleGroups`.
                RulerRequest::RuleGroups => {
                    let request = RulerRequest::Rules;
                    self.call(Message::Request { tenant, request }).await
                }
                request => self.call(Message::Request { tenant, request }).await,
            };
            if changes_counts {
                self.counts.forget(&name);
            }
            response
        }
        .boxed()
    }
}

fn unexpected() -> ApiError {
    ApiError::new(ErrorCode::Internal, "an unexpected answer about alerts")
}

/// Fails if a request needs revisions, because it has preconditions or restores silences. This is used during an
/// upgrade, when the leader may run a release that has no revisions.
pub(crate) fn refuse_preconditions(request: &RulerRequest) -> Result<(), ApiError> {
    use RulerRequest::{ChangeRules, PutConfigIf, PutSilenceIf, RestoreSilences};
    match request {
        ChangeRules(changes) if changes.iter().all(|change| change.precondition.is_empty()) => Ok(()),
        ChangeRules(_) | PutConfigIf(..) | PutSilenceIf(..) | RestoreSilences(_) => Err(needs_revisions()),
        _ => Ok(()),
    }
}

/// Fails if a request uses on-call features or rules of the web UI, which need format level 7. This is used during an
/// upgrade, when the leader may run a release that has no schedules, and that would prune the rules of the web UI.
fn refuse_on_call(request: &RulerRequest) -> Result<(), ApiError> {
    let feature = match request {
        RulerRequest::AcknowledgeFor(..) => Some("an acknowledgement that expires"),
        RulerRequest::ChangeOnCall(_) => Some("a schedule"),
        RulerRequest::PutConfig(source) => {
            off_worker(true, || level_7_feature(&source.text, &source.templates))
        }
        _ if request
            .namespaces()
            .iter()
            .any(|name| name.starts_with(WEB_UI_PREFIX)) =>
        {
            Some("a rule of the web UI")
        }
        _ => None,
    };
    feature.map_or(Ok(()), |feature| {
        let what = format!("{feature} needs the newest formats; run `quorate cluster finalize` first");
        Err(ApiError::new(ErrorCode::Disabled, what))
    })
}

fn needs_revisions() -> ApiError {
    let what = "this change needs revisions, which the cluster has after an upgrade of all nodes; run \
                `quorate cluster finalize` first";
    ApiError::new(ErrorCode::Disabled, what)
}

/// Fails if a rule calls one of Quorate's own functions. This is used during an upgrade, when the leader may run a
/// release that can't evaluate them.
pub(crate) fn refuse_own_functions(request: &RulerRequest) -> Result<(), ApiError> {
    let calls =
        |text: &str| quorate_promql::parse(text).is_ok_and(|expr| expr.calls(FunctionSpec::is_extension));
    for group in request.groups() {
        for rule in &group.rules {
            if may_call(&rule.expr, FunctionSpec::is_extension) && off_worker(true, || calls(&rule.expr)) {
                let what = format!(
                    "rule {:?} of group {:?} calls one of Quorate's own functions, which needs the newest formats; run \
                     `quorate cluster finalize` first",
                    rule.name, group.name
                );
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
        }
    }
    Ok(())
}

impl Ruler {
    async fn count(&self, tenant: &Arc<str>) -> Result<AlertCounts, ApiError> {
        let ask = |request| self.ask(tenant.clone(), request);
        let (alerts, groups) = tokio::join!(ask(RulerRequest::Alerts), ask(RulerRequest::RuleGroups));
        let (RulerResponse::Alerts(alerts), RulerResponse::Rules(groups)) = (alerts?, groups?) else {
            return Err(unexpected());
        };
        // This check has to come after the reads above, because they wait until a new cluster has its rules group. If
        // it came first, a cluster that is still starting would be reported as an outage.
        let stopped = health::of_cluster(self).await;
        let now_ms = self.clock.now_ms();
        Ok(off_worker(!alerts.is_empty(), move || AlertCounts {
            stoppage: stopped.or_else(|| health::of_rules(&groups)),
            ..counts::count(&alerts, &groups, now_ms)
        }))
    }

    async fn health(&self, tenant: &Arc<str>) -> Result<Option<String>, ApiError> {
        if let Some(why) = health::of_cluster(self).await {
            return Ok(Some(why));
        }
        match self.ask(tenant.clone(), RulerRequest::RuleGroups).await? {
            RulerResponse::Rules(groups) => Ok(health::of_rules(&groups)),
            _ => Err(unexpected()),
        }
    }

    /// Sends changes of rules to the leader. A leader of an earlier release doesn't know `ChangeRules`. With such a
    /// leader, the unconditional deletion of a single group is done as that release does it: the namespace is replaced
    /// by its remaining groups. Any other change fails.
    pub(crate) async fn change_rules(
        &self,
        tenant: String,
        changes: Vec<RuleChange>,
    ) -> Result<RulerResponse, ApiError> {
        let deletion = match changes.as_slice() {
            [
                RuleChange {
                    namespace,
                    edit: RuleEdit::Delete(name),
                    precondition,
                },
            ] if precondition.is_empty() => Some((namespace.clone(), name.clone())),
            _ => None,
        };
        let call = |request| {
            let tenant = tenant.clone();
            self.call(Message::Request { tenant, request })
        };
        if deletion.is_none() || !mutant!("group_deleted_outside_leader") {
            match call(RulerRequest::ChangeRules(changes)).await {
                Err(error) if error.message.starts_with(UNREADABLE_CALL) => {}
                response => return response,
            }
        }
        let (namespace, name) = deletion.ok_or_else(needs_revisions)?;
        let RulerResponse::Rules(loaded) = call(RulerRequest::Rules).await? else {
            return Err(unexpected());
        };
        let kept = loaded
            .into_iter()
            .filter(|other| other.namespace == namespace && other.group.name != name);
        let groups = kept.map(|other| other.group).collect();
        call(RulerRequest::ReplaceRules { namespace, groups }).await
    }

    /// Applies the namespaces one after another. This is used during an upgrade, when the leader may run a release that
    /// accepts only one namespace per request.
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
            let tenant = tenant.clone();
            let request = RulerRequest::ReplaceRules { namespace, groups };
            let response = self.call(Message::Request { tenant, request }).await;
            response.map_err(|error| ApiError::new(error.code, format!("{failed}: {}", error.message)))?;
        }
        Ok(RulerResponse::Done)
    }

    /// Reports to the current leader what this node did while it was the leader.
    pub(crate) async fn report(&self, message: Message) {
        let deadline = Instant::now() + REPORT_WITHIN;
        // A call to a failed leader may hang. The timeout is short so that the retry reaches the next leader while that
        // leader is still waiting for this node's report.
        while let Err(error) = self.call_within(&message, LEASE / 2).await {
            if Instant::now() >= deadline {
                return tracing::warn!(%error, "no leader was found to take a report; its work may be done again");
            }
            tokio::time::sleep(FRESH_WITHIN).await;
        }
    }

    /// Handles a request, on this node or on another one.
    pub(crate) async fn call(&self, message: Message) -> Result<RulerResponse, ApiError> {
        let mut timeout = RESPONSE_TIMEOUT;
        if let Some(RulerRequest::Test { .. }) = message.as_read() {
            timeout += reads::TEST_TIMEOUT;
        }
        let response = self.call_within(&message, timeout).await?;
        let is_remote_read = message.as_read().is_some() && self.replica.lock().is_none();
        if is_remote_read {
            let bytes = off_worker(true, || postcard::serialized_size(&response));
            reads::note_list(self, bytes.unwrap_or(0));
        }
        Ok(response)
    }

    async fn call_within(&self, message: &Message, timeout: Duration) -> Result<RulerResponse, ApiError> {
        let deadline = Instant::now() + timeout;
        self.client.call(message, deadline, || self.serve(message)).await
    }

    /// Waits, for at most [`LEASE`], until no other node is sending a notification or reporting a delivery. Waiting
    /// once is enough, because no other node begins an attempt after this node's leadership has been confirmed.
    pub(crate) async fn others_are_quiet(&self, lease_end: impl Fn(u64) -> Instant) {
        let nodes = self.client.network().holders().into_iter();
        join_all(nodes.map(|node| self.node_is_quiet(node, lease_end(node)))).await;
    }

    /// Waits until one of these holds:
    /// * The node says that it is neither sending notifications nor reporting deliveries.
    /// * The node's process is gone.
    /// * The node's lease has ended and the node hasn't responded. The *lease* is the time for which a former leader
    ///   may go on sending.
    ///
    /// If the node says that it is still busy, the wait lasts up to `LEASE`.
    async fn node_is_quiet(&self, node: u64, lease_end: Instant) {
        let began = Instant::now();
        // A node stops sending notifications when its lease ends, but may still be reporting earlier deliveries. So it
        // is asked even if its lease is over.
        let mut deadline = lease_end.max(began + FRESH_WITHIN);
        while Instant::now() < deadline {
            let respond_by = deadline.min(Instant::now() + FRESH_WITHIN);
            let Err(failure) = self.client.call_node(node, &Message::IsQuiet, respond_by).await else {
                return;
            };
            if failure.error.code == ErrorCode::Overloaded {
                deadline = began + LEASE;
            } else if timeout_at(deadline, self.client.network().is_gone(node)).await == Ok(true) {
                return;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Handles the request here, if this node can.
    async fn serve(&self, message: &Message) -> Result<RulerResponse, CallError> {
        if matches!(message, Message::IsQuiet) {
            return if self.sending.lock().is_empty() {
                Ok(RulerResponse::Done)
            } else {
                Err(ApiError::new(ErrorCode::Overloaded, "notifications are being sent").into())
            };
        }
        let here = self.replica.lock().clone();
        let Some((table, log)) = here.filter(|(_, log)| log.serves_stale_reads()) else {
            let error = ApiError::new(ErrorCode::NotLeader, "this node holds no rules and alerts");
            return Err(CallError { error, leader: None });
        };
        if let Some(request) = message.as_read() {
            // If the replica can't catch up, respond anyway, because a stale response is better than none.
            let _ = log.catch_up(FRESH_WITHIN).await;
            return Ok(reads::look(self, &table, message.tenant(), request).await?);
        }
        if log.lead_term().is_none() {
            let error = ApiError::new(ErrorCode::NotLeader, "another node evaluates rules");
            return Err(CallError {
                error,
                leader: log.leader().filter(|node| *node != self.client.network().own()),
            });
        }
        let (reply, response) = oneshot::channel();
        let call = Call {
            message: message.clone(),
            reply,
        };
        let gone = |_| ApiError::new(ErrorCode::NoLeader, "the leader of the rules group has changed");
        let answered = async {
            // The error is ignored, because the channel's receiver lives as long as this node.
            let _ = self.calls.send(call).await;
            response.await
        };
        let answered = tokio::time::timeout(RESPONSE_TIMEOUT, answered).await;
        let late = |_| ApiError::new(ErrorCode::Timeout, "the leader of the rules group is busy");
        Ok(answered.map_err(late)?.map_err(gone)??)
    }
}

impl GroupHandler for Ruler {
    fn groups(&self) -> RangeInclusive<GroupId> {
        RULES_TABLE.group..=RULES_TABLE.group
    }

    fn handle(&self, _: GroupId, request: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move {
            if let Some(response) = self.handle_dashboards(&request).await {
                return response;
            }
            let unreadable = |error| ApiError::new(ErrorCode::BadData, format!("{UNREADABLE_CALL}: {error}"));
            let message: Message = postcard::from_bytes(&request).map_err(unreadable)?;
            let reply = self.serve(&message).await?;
            Ok(off_worker(message.as_read().is_some(), || message.encode_response(&reply)).into())
        })
    }
}

impl GroupRequest for Message {
    type Response = RulerResponse;
    type Error = String;

    fn encode(&self) -> Result<Bytes, String> {
        let bytes = postcard::to_vec(self).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }

    fn decode_response(&self, response: Bytes) -> Result<RulerResponse, String> {
        off_worker(response.len() > 1 << 16, || self.decode_response(&response))
            .map_err(|error| error.to_string())
    }
}
