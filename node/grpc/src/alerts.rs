//! `quorate.v1.Alerts`: rules, alerts, silences, and who is told.

use std::time::Duration;

use quorate_alerting::notify::{Silence, TemplateFile, file_key, mask_secrets, parse_matchers, show_matcher};
use quorate_alerting::rules::{AlertState, Reading, RuleKind, read_rules, write_rule_group};
use quorate_api::{ApiError, Clock as _, NotifySource, SystemClock, WatchAnswer, WatchRequest, WatchedGroup};
use quorate_proto::ErrorCode;
use quorate_proto::v1::alerts_server::Alerts;
use quorate_proto::v1::{
    self, AlertEvent, ApplyConfigRequest, ApplyConfigResponse, ApplyRulesRequest, ApplyRulesResponse,
    ExpireSilenceRequest, ExpireSilenceResponse, GetConfigRequest, GetConfigResponse, IntegrationTest,
    ListAlertEventsRequest, ListAlertEventsResponse, ListAlertsRequest, ListAlertsResponse, ListRulesRequest,
    ListRulesResponse, ListSilencesRequest, ListSilencesResponse, PutSilenceRequest, PutSilenceResponse,
    RuleGroupStatus, RuleStatus, TestReceiverRequest, TestReceiverResponse, ToldAlert,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::{caller, grant};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The service.
pub(super) struct AlertsService(pub(super) Frontend);

impl AlertsService {
    async fn ask<T>(&self, request: &Request<T>, question: WatchRequest) -> Result<WatchAnswer, ApiError> {
        let tenant = caller(request, TIMEOUT)?.tenant;
        self.0.apis()?.watch.ask(tenant, question).await
    }

    /// A change is noted before it is made.
    async fn change<T>(
        &self,
        request: &Request<T>,
        what: String,
        change: WatchRequest,
    ) -> Result<WatchAnswer, ApiError> {
        let grant = grant(request)?;
        let what = format!("{what} of tenant {}", grant.tenant);
        self.0.apis()?.access.record(grant, what).await?;
        self.ask(request, change).await
    }
}

fn bad(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

fn unexpected() -> Status {
    ApiError::new(ErrorCode::Internal, "an unexpected answer about alerts").into()
}

#[tonic::async_trait]
impl Alerts for AlertsService {
    async fn list_rules(
        &self,
        request: Request<ListRulesRequest>,
    ) -> Result<Response<ListRulesResponse>, Status> {
        let WatchAnswer::Rules(groups) = self.ask(&request, WatchRequest::Rules).await? else {
            return Err(unexpected());
        };
        Ok(Response::new(ListRulesResponse {
            groups: groups.into_iter().map(group_status).collect(),
        }))
    }

    async fn apply_rules(
        &self,
        request: Request<ApplyRulesRequest>,
    ) -> Result<Response<ApplyRulesResponse>, Status> {
        let ApplyRulesRequest { namespace, yaml } = request.get_ref().clone();
        let reading = Reading {
            features: self.0.features,
            ignores_unknown_keys: false,
        };
        let groups = read_rules(&yaml, reading).map_err(|mistakes| {
            let told: Vec<String> = mistakes.iter().take(20).map(ToString::to_string).collect();
            bad(told.join("\n"))
        })?;
        let answer = ApplyRulesResponse {
            groups: count(groups.len()),
            rules: count(groups.iter().map(|group| group.rules.len()).sum()),
        };
        let what = format!(
            "replace the rules of namespace {namespace:?} by {} groups",
            answer.groups
        );
        let change = WatchRequest::ReplaceRules { namespace, groups };
        self.change(&request, what, change).await?;
        Ok(Response::new(answer))
    }

    async fn list_alerts(
        &self,
        request: Request<ListAlertsRequest>,
    ) -> Result<Response<ListAlertsResponse>, Status> {
        let WatchAnswer::Alerts(alerts) = self.ask(&request, WatchRequest::Alerts).await? else {
            return Err(unexpected());
        };
        let alerts = alerts.into_iter().map(|told| ToldAlert {
            labels: {
                let labels = told.alert.labels.iter();
                labels
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .collect()
            },
            annotations: (*told.alert.annotations).clone().into_iter().collect(),
            starts_at_ms: told.alert.starts_at_ms,
            receivers: told.receivers.into_iter().map(|(name, _)| name).collect(),
            silenced_by: told.silenced_by,
            is_inhibited: told.inhibited_by.is_some(),
        });
        Ok(Response::new(ListAlertsResponse {
            alerts: alerts.collect(),
        }))
    }

    async fn list_silences(
        &self,
        request: Request<ListSilencesRequest>,
    ) -> Result<Response<ListSilencesResponse>, Status> {
        let WatchAnswer::Silences(silences) = self.ask(&request, WatchRequest::Silences).await? else {
            return Err(unexpected());
        };
        let now_ms = SystemClock.now_ms();
        let silences = silences.into_iter().map(|(id, silence)| v1::Silence {
            id,
            state: silence.state(now_ms).as_str().to_owned(),
            matchers: {
                let matchers = silence
                    .matchers
                    .iter()
                    .filter_map(|matcher| matcher.compile().ok());
                matchers.map(|matcher| show_matcher(&matcher)).collect()
            },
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
        let mut matchers = Vec::new();
        for text in &wanted.matchers {
            matchers.extend(parse_matchers(text).map_err(bad)?);
        }
        let silence = Silence {
            matchers: matchers.iter().map(Into::into).collect(),
            starts_at_ms: wanted.starts_at_ms,
            ends_at_ms: wanted.ends_at_ms,
            updated_at_ms: 0,
            created_by: wanted.created_by,
            comment: wanted.comment,
        };
        let what = format!("silence {}", wanted.matchers.join(","));
        let id = Some(wanted.id).filter(|id| !id.is_empty());
        let change = WatchRequest::PutSilence { id, silence };
        match self.change(&request, what, change).await? {
            WatchAnswer::Silence(id) => Ok(Response::new(PutSilenceResponse { id })),
            _ => Err(unexpected()),
        }
    }

    async fn expire_silence(
        &self,
        request: Request<ExpireSilenceRequest>,
    ) -> Result<Response<ExpireSilenceResponse>, Status> {
        let id = request.get_ref().id.clone();
        let what = format!("end silence {id}");
        self.change(&request, what, WatchRequest::ExpireSilence(id))
            .await?;
        Ok(Response::new(ExpireSilenceResponse {}))
    }

    async fn get_config(
        &self,
        request: Request<GetConfigRequest>,
    ) -> Result<Response<GetConfigResponse>, Status> {
        let WatchAnswer::Config(source) = self.ask(&request, WatchRequest::Config).await? else {
            return Err(unexpected());
        };
        let source = source.unwrap_or_default();
        let templates = source.templates.into_iter();
        Ok(Response::new(GetConfigResponse {
            text: mask_secrets(&source.text),
            templates: templates.map(|file| (file.name, file.text)).collect(),
        }))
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
        // Of two templates with one name, the later file's counts: always the same one.
        templates.sort_by(|a, b| a.name.cmp(&b.name));
        grant(&request)?.check_file_key(file_key(&text))?;
        let source = NotifySource { text, templates };
        let what = "change the notification configuration".to_owned();
        self.change(&request, what, WatchRequest::PutConfig(source))
            .await?;
        Ok(Response::new(ApplyConfigResponse {}))
    }

    async fn list_alert_events(
        &self,
        request: Request<ListAlertEventsRequest>,
    ) -> Result<Response<ListAlertEventsResponse>, Status> {
        let WatchAnswer::Events(events) = self.ask(&request, WatchRequest::Events).await? else {
            return Err(unexpected());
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
            .change(&request, what, WatchRequest::Test { receiver })
            .await?
        {
            WatchAnswer::Tested(tested) => {
                let tested = tested.into_iter().map(|tested| IntegrationTest {
                    kind: tested.integration,
                    error: tested.error.unwrap_or_default(),
                });
                Ok(Response::new(TestReceiverResponse {
                    integrations: tested.collect(),
                }))
            }
            _ => Err(unexpected()),
        }
    }
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

fn group_status(group: WatchedGroup) -> RuleGroupStatus {
    let rules = group.group.rules.iter().zip(&group.rules).map(|(rule, state)| {
        let in_state = |wanted| state.alerts.iter().filter(|alert| alert.state == wanted).count();
        RuleStatus {
            name: rule.name.clone(),
            is_alert: rule.kind == RuleKind::Alerting,
            last_error: state.last_error.clone(),
            evaluation_us: state.evaluation_us,
            pending: count(in_state(AlertState::Pending)),
            firing: count(in_state(AlertState::Firing)),
        }
    });
    RuleGroupStatus {
        yaml: write_rule_group(&group.group, 0),
        rules: rules.collect(),
        namespace: group.namespace,
        name: group.group.name,
        interval_ms: group.interval_ms,
        last_evaluation_ms: group.last_tick_ms,
    }
}
