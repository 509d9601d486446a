//! `quorate.v1.Alerts`: rules, alerts, silences and the notification configuration.

mod acknowledge;
mod diagnose;
mod list_stream;
mod restore;
mod rules;
mod search;

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use quorate_alerting::notify::{
    Fragment, NotifyConfig, Silence, SilenceMatcher, TemplateFile, file_key, has_mask, mask_fragment,
    mask_secrets, parse_matchers, show_matcher,
};
use quorate_alerting::rules::MAX_RULE_BYTES;
use quorate_api::ApiError;
use quorate_api::parsing::parse;
use quorate_proto::ErrorCode;
use quorate_proto::v1::alerts_server::Alerts;
use quorate_proto::v1::{
    self, AlertEvent, ApplyConfigRequest, ApplyConfigResponse, ApplyRulesRequest, ApplyRulesResponse,
    ExpireSilenceRequest, ExpireSilenceResponse, GetConfigRequest, GetConfigResponse, IntegrationTest,
    ListAlertEventsRequest, ListAlertEventsResponse, ListAlertsRequest, ListAlertsResponse, ListRulesRequest,
    ListRulesResponse, ListSilencesRequest, ListSilencesResponse, PutSilenceRequest, PutSilenceResponse,
    TestReceiverRequest, TestReceiverResponse,
};
use quorate_ruler_api::on_call::{OnCallChange, OnCallState};
use quorate_ruler_api::{
    DispatchedAlert, NotifySource, Precondition, RulerRequest, RulerResponse, alert_preview, keep_secrets,
    silence_revision,
};
use quorate_runtime::{Clock as _, SystemClock, off_worker};
use quorate_sorting::Order as _;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::{caller, grant};

/// The header in the response of `SearchRules` that says why alerting has stopped, if it has.
const STOPPAGE_HEADER: &str = "quorate-alerting-stoppage";

const TIMEOUT: Duration = Duration::from_secs(30);
/// The size limit of a request. It leaves room for `MAX_RULE_BYTES` of rule files, and for the names of their
/// namespaces.
pub(super) const MAX_REQUEST_BYTES: usize = MAX_RULE_BYTES + (1 << 20);
/// The maximum number of a file's diagnostics that an error message lists.
const MAX_DIAGNOSTICS: usize = 20;
/// The size limit of an error message. It is sent in a header, for which clients accept 8 KiB, and escaping may turn
/// one byte into three.
const MAX_ERROR_BYTES: usize = 2_000;

type Stream<T> = BoxStream<'static, Result<T, Status>>;

/// The service.
pub(super) struct AlertsService(pub(super) Frontend);

impl AlertsService {
    async fn ask<T>(&self, request: &Request<T>, call: RulerRequest) -> Result<RulerResponse, ApiError> {
        let tenant = caller(request, TIMEOUT)?.tenant;
        self.0.apis()?.ruler.ask(tenant, call).await
    }

    /// Records a change in the audit log, and then makes it.
    async fn change<T>(
        &self,
        request: &Request<T>,
        what: String,
        change: RulerRequest,
    ) -> Result<RulerResponse, ApiError> {
        let grant = grant(request)?;
        let what = format!("{what} of tenant {}", grant.tenant);
        self.0.apis()?.access.record(grant, what).await?;
        self.ask(request, change).await
    }

    /// Streams a list. Its memory is charged to the tenant until the client has received the list or has stalled.
    fn stream_list<T, I: prost::Message + 'static, M: Send + 'static>(
        &self,
        request: &Request<T>,
        items: Vec<I>,
        message: fn(Vec<I>) -> M,
    ) -> Result<Stream<M>, ApiError> {
        let bytes = items.iter().map(prost::Message::encoded_len).sum();
        let budget = self.0.metrics.responses();
        let charge = budget.charge_if_large(&grant(request)?.tenant, bytes)?;
        Ok(list_stream::send(items, message, charge))
    }

    async fn alerts<T>(&self, request: &Request<T>) -> Result<Vec<DispatchedAlert>, ApiError> {
        match self.ask(request, RulerRequest::Alerts).await? {
            RulerResponse::Alerts(alerts) => Ok(alerts),
            _ => Err(unexpected()),
        }
    }

    async fn on_call<T>(&self, request: &Request<T>) -> Result<OnCallState, ApiError> {
        match self.ask(request, RulerRequest::OnCall).await? {
            RulerResponse::OnCall(state) => Ok(state),
            _ => Err(unexpected()),
        }
    }

    async fn put_config<T>(
        &self,
        request: &Request<T>,
        mut source: NotifySource,
        mut precondition: Precondition,
    ) -> Result<(), ApiError> {
        if has_mask(&source.text) {
            let stored = self.stored_config(request).await?;
            precondition = off_worker(true, || keep_secrets(&mut source, precondition, stored))?;
        }
        grant(request)?.check_file_key(off_worker(true, || file_key(&source.text)))?;
        let what = "change the notification configuration".to_owned();
        let response = self
            .change(request, what, RulerRequest::put_config(source, precondition))
            .await;
        response.map(drop).map_err(shortened)
    }

    async fn stored_config<T>(
        &self,
        request: &Request<T>,
    ) -> Result<(Option<NotifySource>, Option<u64>), ApiError> {
        match self.ask(request, RulerRequest::ConfigWithRevision).await? {
            RulerResponse::ConfigWithRevision(source, revision) => Ok((source, revision)),
            _ => Err(unexpected()),
        }
    }

    async fn store_silence<T>(
        &self,
        request: &Request<T>,
        wanted: v1::Silence,
        revision: Option<u64>,
    ) -> Result<PutSilenceResponse, ApiError> {
        let silence = Silence {
            matchers: self.matchers(request, &wanted).await?,
            starts_at_ms: wanted.starts_at_ms,
            ends_at_ms: wanted.ends_at_ms,
            updated_at_ms: 0,
            created_by: wanted.created_by,
            comment: wanted.comment,
        };
        let what = format!("silence {}", wanted.matchers.join(","));
        let change = match (Some(wanted.id).filter(|id| !id.is_empty()), revision) {
            (id, None) => RulerRequest::PutSilence { id, silence },
            (Some(id), Some(revision)) => {
                RulerRequest::PutSilenceIf(id, silence, Precondition::revision(revision))
            }
            (None, Some(_)) => return Err(bad("a silence that is changed at a revision needs its id")),
        };
        match self.change(request, what, change).await? {
            RulerResponse::Silence(id) => Ok(PutSilenceResponse { id }),
            _ => Err(unexpected()),
        }
    }

    /// Returns the notification configuration that is in force.
    async fn config<T>(&self, request: &Request<T>) -> Result<NotifyConfig, ApiError> {
        let RulerResponse::Config(source) = self.ask(request, RulerRequest::Config).await? else {
            return Err(unexpected());
        };
        let RulerResponse::OnCall(state) = self.ask(request, RulerRequest::OnCall).await? else {
            return Err(unexpected());
        };
        let templates = source.map(|source| source.templates).unwrap_or_default();
        let none = "there is no notification configuration; `quorate alerts config apply FILE` adds one";
        off_worker(true, || state.read_config_with(&templates))?
            .ok_or_else(|| ApiError::new(ErrorCode::NotFound, none))
    }

    /// Returns the matchers of a silence. If a client sends back the matchers exactly as they were listed, the stored
    /// matchers are kept instead of being parsed, since the matcher syntax can't express every value.
    async fn matchers<T>(
        &self,
        request: &Request<T>,
        wanted: &v1::Silence,
    ) -> Result<Vec<SilenceMatcher>, ApiError> {
        if !wanted.id.is_empty()
            && let RulerResponse::Silences(mut silences) = self.ask(request, RulerRequest::Silences).await?
            && let Some(known) = silences.remove(&wanted.id)
            && show_matchers(&known) == wanted.matchers
        {
            return Ok(known.matchers);
        }
        let mut matchers = Vec::new();
        for text in &wanted.matchers {
            matchers.extend(
                parse_matchers(text)
                    .map_err(|error| bad(error.to_string()))?
                    .iter()
                    .map(SilenceMatcher::from),
            );
        }
        Ok(matchers)
    }
}

fn bad(what: impl Into<String>) -> ApiError {
    shortened(ApiError::new(ErrorCode::BadData, what))
}

fn shortened(mut error: ApiError) -> ApiError {
    if error.message.len() > MAX_ERROR_BYTES {
        let end = (0..=MAX_ERROR_BYTES).rfind(|at| error.message.is_char_boundary(*at));
        error.message.truncate(end.unwrap_or_default());
        error.message.push('…');
    }
    error
}

fn notify_source(
    v1::ApplyConfigFilesRequest { text, templates }: v1::ApplyConfigFilesRequest,
) -> NotifySource {
    let templates = templates
        .into_iter()
        .map(|v1::TemplateFile { name, text }| TemplateFile { name, text })
        .collect();
    NotifySource { text, templates }
}

fn show_matchers(silence: &Silence) -> Vec<String> {
    let matchers = silence
        .matchers
        .iter()
        .filter_map(|matcher| matcher.compile().ok());
    matchers.map(|matcher| show_matcher(&matcher)).collect()
}

fn unexpected() -> ApiError {
    ApiError::new(ErrorCode::Internal, "an unexpected answer about alerts")
}

#[tonic::async_trait]
impl Alerts for AlertsService {
    async fn diagnose(
        &self,
        request: Request<v1::DiagnoseRequest>,
    ) -> Result<Response<v1::DiagnoseResponse>, Status> {
        diagnose::diagnose(&self.0, request).await.map(Response::new)
    }

    type SearchRulesStream = Stream<v1::SearchRulesResponse>;
    type SearchAlertsStream = Stream<v1::SearchAlertsResponse>;

    async fn list_rules(
        &self,
        request: Request<ListRulesRequest>,
    ) -> Result<Response<ListRulesResponse>, Status> {
        let groups = self.groups(&request, RulerRequest::Rules).await?;
        let all = v1::SearchRulesRequest {
            with_yaml: true,
            ..v1::SearchRulesRequest::default()
        };
        Ok(Response::new(ListRulesResponse {
            groups: off_worker(true, || rules::search(groups, &all)),
        }))
    }

    async fn search_rules(
        &self,
        request: Request<v1::SearchRulesRequest>,
    ) -> Result<Response<Self::SearchRulesStream>, Status> {
        let groups = self.groups(&request, RulerRequest::Rules).await?;
        let groups = off_worker(true, || rules::search(groups, request.get_ref()));
        let messages = self.stream_list(&request, groups, |groups| v1::SearchRulesResponse { groups })?;
        let health = self.ask(&request, RulerRequest::Health).await?;
        let mut response = Response::new(messages);
        if let RulerResponse::Health(Some(why)) = health
            && let Ok(why) = AsciiMetadataValue::try_from(why.as_str())
        {
            response.metadata_mut().insert(STOPPAGE_HEADER, why);
        }
        Ok(response)
    }

    async fn apply_rule_files(
        &self,
        request: Request<v1::ApplyRuleFilesRequest>,
    ) -> Result<Response<v1::ApplyRuleFilesResponse>, Status> {
        Ok(Response::new(self.apply_files(&request).await?))
    }

    async fn apply_rules(
        &self,
        request: Request<ApplyRulesRequest>,
    ) -> Result<Response<ApplyRulesResponse>, Status> {
        let ApplyRulesRequest { namespace, yaml } = request.get_ref().clone();
        let groups = self.read("", &yaml)?;
        let response = ApplyRulesResponse {
            groups: count(groups.len()),
            rules: count(groups.iter().map(|group| group.rules.len()).sum()),
        };
        let what = format!(
            "replace the rules of namespace {namespace:?} by {} groups",
            response.groups
        );
        let languages = rules::replaced_languages(&[], &groups)?;
        let change = RulerRequest::ReplaceRules { namespace, groups }.in_languages(&languages);
        self.change(&request, what, change).await?;
        Ok(Response::new(response))
    }

    async fn list_alerts(
        &self,
        request: Request<ListAlertsRequest>,
    ) -> Result<Response<ListAlertsResponse>, Status> {
        let alerts = self.alerts(&request).await?.into_iter();
        Ok(Response::new(ListAlertsResponse {
            alerts: off_worker(true, || alerts.map(search::message).collect()),
        }))
    }

    async fn search_alerts(
        &self,
        request: Request<v1::SearchAlertsRequest>,
    ) -> Result<Response<Self::SearchAlertsStream>, Status> {
        let alerts = self.alerts(&request).await?;
        let (found, counts) = off_worker(true, || search::search(alerts, request.get_ref()))?;
        let first = v1::SearchAlertsResponse {
            alerts: Vec::new(),
            counts: Some(counts),
        };
        let found = off_worker(true, || found.into_iter().map(search::status).collect());
        let rest = self.stream_list(&request, found, |alerts| v1::SearchAlertsResponse {
            alerts,
            counts: None,
        })?;
        Ok(Response::new(stream::iter([Ok(first)]).chain(rest).boxed()))
    }

    async fn acknowledge_alerts(
        &self,
        request: Request<v1::AcknowledgeAlertsRequest>,
    ) -> Result<Response<v1::AcknowledgeAlertsResponse>, Status> {
        let v1::AcknowledgeAlertsRequest { alerts, by, comment } = request.get_ref();
        let response = self.acknowledge(&request, alerts.as_ref(), by, Some(comment.clone()), None);
        Ok(Response::new(response.await?))
    }

    async fn acknowledge_alerts_for(
        &self,
        request: Request<v1::AcknowledgeAlertsForRequest>,
    ) -> Result<Response<v1::AcknowledgeAlertsResponse>, Status> {
        let wanted = request.get_ref().clone();
        let v1::AcknowledgeAlertsRequest { alerts, by, comment } = wanted.request.unwrap_or_default();
        let response = self.acknowledge(
            &request,
            alerts.as_ref(),
            &by,
            Some(comment),
            Some(wanted.duration_ms),
        );
        Ok(Response::new(response.await?))
    }

    async fn get_on_call(
        &self,
        request: Request<v1::GetOnCallRequest>,
    ) -> Result<Response<v1::GetOnCallResponse>, Status> {
        let state = self.on_call(&request).await?;
        let wanted = *request.get_ref();
        let listed = parse(&grant(&request)?.tenant, false, move || {
            state.list(wanted.start_ms..wanted.end_ms)
        });
        Ok(Response::new(listed.await?))
    }

    async fn add_override(
        &self,
        request: Request<v1::AddOverrideRequest>,
    ) -> Result<Response<v1::AddOverrideResponse>, Status> {
        let (id, change) = OnCallChange::add_override(request.get_ref(), grant(&request)?)?;
        self.change(&request, change.words(), RulerRequest::ChangeOnCall(change))
            .await?;
        Ok(Response::new(v1::AddOverrideResponse { id }))
    }

    async fn end_override(
        &self,
        request: Request<v1::EndOverrideRequest>,
    ) -> Result<Response<v1::EndOverrideResponse>, Status> {
        let change = OnCallChange::EndOverride(request.get_ref().id.clone());
        self.change(&request, change.words(), RulerRequest::ChangeOnCall(change))
            .await?;
        Ok(Response::new(v1::EndOverrideResponse {}))
    }

    async fn unacknowledge_alerts(
        &self,
        request: Request<v1::UnacknowledgeAlertsRequest>,
    ) -> Result<Response<v1::AcknowledgeAlertsResponse>, Status> {
        let v1::UnacknowledgeAlertsRequest { alerts, by } = request.get_ref();
        Ok(Response::new(
            self.acknowledge(&request, alerts.as_ref(), by, None, None)
                .await?,
        ))
    }

    async fn list_silences(
        &self,
        request: Request<ListSilencesRequest>,
    ) -> Result<Response<ListSilencesResponse>, Status> {
        let RulerResponse::Silences(silences) = self.ask(&request, RulerRequest::Silences).await? else {
            return Err(unexpected().into());
        };
        let now_ms = SystemClock.now_ms();
        let silences = silences.into_iter().map(|(id, silence)| v1::Silence {
            id,
            state: silence.state(now_ms).as_str().to_owned(),
            matchers: show_matchers(&silence),
            revision: silence_revision(&silence),
            starts_at_ms: silence.starts_at_ms,
            ends_at_ms: silence.ends_at_ms,
            created_by: silence.created_by,
            comment: silence.comment,
        });
        Ok(Response::new(ListSilencesResponse {
            silences: silences.collect(),
        }))
    }

    async fn put_silence(
        &self,
        request: Request<PutSilenceRequest>,
    ) -> Result<Response<PutSilenceResponse>, Status> {
        let wanted = request.get_ref().silence.clone().unwrap_or_default();
        Ok(Response::new(self.store_silence(&request, wanted, None).await?))
    }

    async fn put_silence_at_revision(
        &self,
        request: Request<v1::PutSilenceAtRevisionRequest>,
    ) -> Result<Response<PutSilenceResponse>, Status> {
        let v1::PutSilenceAtRevisionRequest { silence, revision } = request.get_ref().clone();
        let stored = self.store_silence(&request, silence.unwrap_or_default(), Some(revision));
        Ok(Response::new(stored.await?))
    }

    async fn restore_silences(
        &self,
        request: Request<v1::RestoreSilencesRequest>,
    ) -> Result<Response<v1::RestoreSilencesResponse>, Status> {
        Ok(Response::new(restore::silences(self, &request).await?))
    }

    async fn compare_config(
        &self,
        request: Request<v1::ApplyConfigFilesRequest>,
    ) -> Result<Response<v1::CompareConfigResponse>, Status> {
        let (stored, revision) = self.stored_config(&request).await?;
        let what = "revisions need the newest formats; run `quorate cluster finalize` first";
        Ok(Response::new(v1::CompareConfigResponse {
            revision: revision.ok_or_else(|| ApiError::new(ErrorCode::Disabled, what))?,
            is_equal: stored.unwrap_or_default() == notify_source(request.into_inner()),
        }))
    }

    async fn change_rules(
        &self,
        request: Request<v1::ChangeRulesRequest>,
    ) -> Result<Response<v1::ChangeRulesResponse>, Status> {
        self.apply_changes(&request).await.map_err(shortened)?;
        Ok(Response::new(v1::ChangeRulesResponse {}))
    }

    async fn expire_silence(
        &self,
        request: Request<ExpireSilenceRequest>,
    ) -> Result<Response<ExpireSilenceResponse>, Status> {
        let id = request.get_ref().id.clone();
        let what = format!("end silence {id}");
        self.change(&request, what, RulerRequest::ExpireSilence(id))
            .await?;
        Ok(Response::new(ExpireSilenceResponse {}))
    }

    async fn get_config(
        &self,
        request: Request<GetConfigRequest>,
    ) -> Result<Response<GetConfigResponse>, Status> {
        let (source, revision) = self.stored_config(&request).await?;
        let source = source.unwrap_or_default();
        let templates = source.templates.into_iter();
        Ok(Response::new(GetConfigResponse {
            text: off_worker(true, || mask_secrets(&source.text)),
            templates: templates.map(|file| (file.name, file.text)).collect(),
            revision,
        }))
    }

    async fn list_config_fragments(
        &self,
        request: Request<v1::ListConfigFragmentsRequest>,
    ) -> Result<Response<v1::ListConfigFragmentsResponse>, Status> {
        let stored = self.on_call(&request).await?.fragments;
        let masked = stored.iter().map(mask_fragment);
        let masked = masked.map(|Fragment { name, text }| v1::ConfigFragment { name, text });
        let fragments = off_worker(true, || masked.collect());
        Ok(Response::new(v1::ListConfigFragmentsResponse { fragments }))
    }

    async fn apply_config(
        &self,
        request: Request<ApplyConfigRequest>,
    ) -> Result<Response<ApplyConfigResponse>, Status> {
        let ApplyConfigRequest { text, templates } = request.get_ref().clone();
        let mut templates: Vec<TemplateFile> = templates
            .into_iter()
            .map(|(name, text)| TemplateFile { name, text })
            .collect();
        // If two templates have the same name, the template in the later file wins. Sorting the files makes that choice
        // deterministic.
        templates.order_by(|a, b| a.name.cmp(&b.name));
        self.put_config(
            &request,
            NotifySource { text, templates },
            Precondition::default(),
        )
        .await?;
        Ok(Response::new(ApplyConfigResponse {}))
    }

    async fn apply_config_files(
        &self,
        request: Request<v1::ApplyConfigFilesRequest>,
    ) -> Result<Response<ApplyConfigResponse>, Status> {
        let source = notify_source(request.get_ref().clone());
        self.put_config(&request, source, Precondition::default()).await?;
        Ok(Response::new(ApplyConfigResponse {}))
    }

    async fn apply_config_at_revision(
        &self,
        request: Request<v1::ApplyConfigAtRevisionRequest>,
    ) -> Result<Response<ApplyConfigResponse>, Status> {
        let v1::ApplyConfigAtRevisionRequest { config, revision } = request.get_ref().clone();
        let source = notify_source(config.unwrap_or_default());
        self.put_config(&request, source, Precondition::revision(revision))
            .await?;
        Ok(Response::new(ApplyConfigResponse {}))
    }

    async fn find_routes(
        &self,
        request: Request<v1::FindRoutesRequest>,
    ) -> Result<Response<v1::FindRoutesResponse>, Status> {
        let config = self.config(&request).await?;
        let overrides = self.on_call(&request).await?.overrides();
        let routes = alert_preview::routes(&config, &overrides, request.get_ref(), SystemClock.now_ms());
        Ok(Response::new(v1::FindRoutesResponse {
            routes: routes.map_err(shortened)?,
        }))
    }

    async fn render_template(
        &self,
        request: Request<v1::RenderTemplateRequest>,
    ) -> Result<Response<v1::RenderTemplateResponse>, Status> {
        let config = self.config(&request).await?;
        let text = off_worker(true, || {
            alert_preview::render(&config, request.get_ref(), SystemClock.now_ms())
        });
        Ok(Response::new(v1::RenderTemplateResponse {
            text: text.map_err(shortened)?,
        }))
    }

    async fn list_alert_events(
        &self,
        request: Request<ListAlertEventsRequest>,
    ) -> Result<Response<ListAlertEventsResponse>, Status> {
        let RulerResponse::Events(events) = self.ask(&request, RulerRequest::Events).await? else {
            return Err(unexpected().into());
        };
        let events = events.into_iter().map(|event| AlertEvent {
            time_ms: event.at_ms,
            kind: event.kind.as_str().to_owned(),
            subject: event.subject,
            receiver: event.receiver,
            detail: event.detail,
        });
        Ok(Response::new(ListAlertEventsResponse {
            events: events.collect(),
        }))
    }

    async fn test_receiver(
        &self,
        request: Request<TestReceiverRequest>,
    ) -> Result<Response<TestReceiverResponse>, Status> {
        let receiver = request.get_ref().receiver.clone();
        let what = format!("send a test to receiver {receiver:?}");
        match self
            .change(&request, what, RulerRequest::Test { receiver })
            .await?
        {
            RulerResponse::Tested(tested) => {
                let tested = tested.into_iter().map(|tested| IntegrationTest {
                    kind: tested.integration,
                    error: tested.error.unwrap_or_default(),
                });
                Ok(Response::new(TestReceiverResponse {
                    integrations: tested.collect(),
                }))
            }
            _ => Err(unexpected().into()),
        }
    }
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}
