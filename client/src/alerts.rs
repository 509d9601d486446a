//! Rules, alerts and notifications.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use crate::query::ReadLevel;
use quorate_proto::v1;
use std::collections::HashMap;

/// The metadata key in the response of `SearchRules` that says why alerting has stopped, if it has.
const STOPPAGE_HEADER: &str = "quorate-alerting-stoppage";

/// Defines methods that send one request and return its response.
macro_rules! calls {
    ($($name:ident($message:ident) -> $response:ident;)*) => {
        $(
            async fn $name(&self, message: v1::$message) -> Result<v1::$response, ClientError> {
                let send = async |at: Attempt, request| at.alerts().$name(request).await;
                self.unary(AttemptLimit::WholeCall, message, send).await
            }
        )*
    };
}

impl Client {
    calls! {
        list_rules(ListRulesRequest) -> ListRulesResponse;
        apply_rules(ApplyRulesRequest) -> ApplyRulesResponse;
        list_alerts(ListAlertsRequest) -> ListAlertsResponse;
        list_silences(ListSilencesRequest) -> ListSilencesResponse;
        put_silence(PutSilenceRequest) -> PutSilenceResponse;
        expire_silence(ExpireSilenceRequest) -> ExpireSilenceResponse;
        get_config(GetConfigRequest) -> GetConfigResponse;
        list_config_fragments(ListConfigFragmentsRequest) -> ListConfigFragmentsResponse;
        apply_config(ApplyConfigRequest) -> ApplyConfigResponse;
        list_alert_events(ListAlertEventsRequest) -> ListAlertEventsResponse;
        test_receiver(TestReceiverRequest) -> TestReceiverResponse;
        apply_rule_files(ApplyRuleFilesRequest) -> ApplyRuleFilesResponse;
        apply_config_files(ApplyConfigFilesRequest) -> ApplyConfigResponse;
        find_routes(FindRoutesRequest) -> FindRoutesResponse;
        render_template(RenderTemplateRequest) -> RenderTemplateResponse;
        acknowledge_alerts(AcknowledgeAlertsRequest) -> AcknowledgeAlertsResponse;
        change_rules(ChangeRulesRequest) -> ChangeRulesResponse;
        apply_config_at_revision(ApplyConfigAtRevisionRequest) -> ApplyConfigResponse;
        compare_config(ApplyConfigFilesRequest) -> CompareConfigResponse;
        put_silence_at_revision(PutSilenceAtRevisionRequest) -> PutSilenceResponse;
        restore_silences(RestoreSilencesRequest) -> RestoreSilencesResponse;
        unacknowledge_alerts(UnacknowledgeAlertsRequest) -> AcknowledgeAlertsResponse;
        acknowledge_alerts_for(AcknowledgeAlertsForRequest) -> AcknowledgeAlertsResponse;
        get_on_call(GetOnCallRequest) -> GetOnCallResponse;
        add_override(AddOverrideRequest) -> AddOverrideResponse;
        end_override(EndOverrideRequest) -> EndOverrideResponse;
    }

    /// Finds the series that changed together with an alert or an expression, or at a given time. Returns JSON, the
    /// same as in the field `data` of the HTTP API's response.
    pub async fn diagnose(
        &self,
        request: &v1::DiagnoseRequest,
        read: ReadLevel,
    ) -> Result<String, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::DiagnoseRequest {
                read: Some(read.to_proto(attempt.timeout)),
                ..request.clone()
            };
            let reply = attempt
                .alerts()
                .diagnose(self.request(message, Some(attempt.timeout)))
                .await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner().json)
        })
        .await
    }

    /// Atomically replaces the rule groups of several namespaces.
    pub async fn set_rule_files(
        &self,
        request: &v1::ApplyRuleFilesRequest,
    ) -> Result<v1::ApplyRuleFilesResponse, ClientError> {
        self.apply_rule_files(request.clone()).await
    }

    /// Sets or deletes rule groups and namespaces atomically.
    ///
    /// Like every change that names an expected revision, this fails with [`Conflict`](crate::ErrorCode::Conflict) if
    /// the stored revision differs. That can also happen when the call is retried after a lost response. Revision 0
    /// means that the object must not exist.
    pub async fn edit_rules(&self, changes: Vec<v1::RuleChange>) -> Result<(), ClientError> {
        self.change_rules(v1::ChangeRulesRequest { changes })
            .await
            .map(drop)
    }

    /// Like [`Client::set_notify_files`], but only if the stored configuration has this revision.
    pub async fn set_notify_files_at(
        &self,
        revision: u64,
        text: &str,
        templates: Vec<v1::TemplateFile>,
    ) -> Result<(), ClientError> {
        let text = text.to_owned();
        let config = Some(v1::ApplyConfigFilesRequest { text, templates });
        let message = v1::ApplyConfigAtRevisionRequest { config, revision };
        self.apply_config_at_revision(message).await.map(drop)
    }

    /// Returns whether the given notification configuration equals the stored configuration, secrets included. Also
    /// returns the revision of the stored configuration. Requires the role `admin`.
    pub async fn compare_notify_files(
        &self,
        text: &str,
        templates: Vec<v1::TemplateFile>,
    ) -> Result<v1::CompareConfigResponse, ClientError> {
        let text = text.to_owned();
        self.compare_config(v1::ApplyConfigFilesRequest { text, templates })
            .await
    }

    /// Updates a silence, if the stored one has this revision. Returns its id.
    pub async fn set_silence_at(&self, revision: u64, silence: v1::Silence) -> Result<String, ClientError> {
        let silence = Some(silence);
        let message = v1::PutSilenceAtRevisionRequest { silence, revision };
        Ok(self.put_silence_at_revision(message).await?.id)
    }

    /// Stores silences with their ids and times. Requires the role `admin`.
    pub async fn set_restored_silences(&self, silences: Vec<v1::RestoredSilence>) -> Result<(), ClientError> {
        self.restore_silences(v1::RestoreSilencesRequest { silences })
            .await
            .map(drop)
    }

    /// The rule groups that match. Unlike [`Client::rules`], this streams them, so they need not fit into one message.
    pub async fn search_rules(
        &self,
        wanted: &v1::SearchRulesRequest,
    ) -> Result<Vec<v1::RuleGroupStatus>, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(wanted.clone(), Some(attempt.timeout));
            let failed = |status| attempt.error(&status);
            let mut stream = attempt
                .alerts()
                .search_rules(request)
                .await
                .map_err(failed)?
                .into_inner();
            let mut groups = Vec::new();
            while let Some(message) = stream.message().await.map_err(failed)? {
                groups.extend(message.groups);
            }
            Ok(groups)
        })
        .await
    }

    /// Returns why no rules are evaluated or no notifications are sent, or `None` if alerting works. While alerting has
    /// stopped, alerts may be out of date.
    pub async fn alerting_stoppage(&self) -> Result<Option<String>, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let few = v1::SearchRulesRequest {
                only_failed: true,
                ..v1::SearchRulesRequest::default()
            };
            let request = self.request(few, Some(attempt.timeout));
            let reply = attempt.alerts().search_rules(request).await;
            let reply = reply.map_err(|status| attempt.error(&status))?;
            let why = reply.metadata().get(STOPPAGE_HEADER);
            Ok(why.and_then(|why| why.to_str().ok()).map(str::to_owned))
        })
        .await
    }

    /// Returns the matching alerts with the state of their notifications, and how many alerts match.
    pub async fn search_alerts(
        &self,
        wanted: &v1::SearchAlertsRequest,
    ) -> Result<(Vec<v1::AlertStatus>, v1::AlertCounts), ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(wanted.clone(), Some(attempt.timeout));
            let failed = |status| attempt.error(&status);
            let mut stream = attempt
                .alerts()
                .search_alerts(request)
                .await
                .map_err(failed)?
                .into_inner();
            let mut alerts = Vec::new();
            let mut counts = None;
            while let Some(message) = stream.message().await.map_err(failed)? {
                alerts.extend(message.alerts);
                counts = counts.or(message.counts);
            }
            Ok((alerts, counts.unwrap_or_default()))
        })
        .await
    }

    /// Like [`Client::set_notify_config`], but the template files are ordered. If two files define the same template,
    /// the later file wins.
    pub async fn set_notify_files(
        &self,
        text: &str,
        templates: Vec<v1::TemplateFile>,
    ) -> Result<(), ClientError> {
        let message = v1::ApplyConfigFilesRequest {
            text: text.to_owned(),
            templates,
        };
        self.apply_config_files(message).await.map(drop)
    }

    /// The routes that match an alert.
    pub async fn routes(&self, request: &v1::FindRoutesRequest) -> Result<Vec<v1::FoundRoute>, ClientError> {
        Ok(self.find_routes(request.clone()).await?.routes)
    }

    /// Renders a text with the active templates. Nothing is sent.
    pub async fn render(&self, request: &v1::RenderTemplateRequest) -> Result<String, ClientError> {
        Ok(self.render_template(request.clone()).await?.text)
    }

    /// All rule groups of the tenant, with their health.
    pub async fn rules(&self) -> Result<Vec<v1::RuleGroupStatus>, ClientError> {
        Ok(self.list_rules(v1::ListRulesRequest {}).await?.groups)
    }

    /// Replaces the rule groups of a namespace with those of a rule file. An empty file deletes the namespace.
    pub async fn set_rules(
        &self,
        namespace: &str,
        yaml: &str,
    ) -> Result<v1::ApplyRulesResponse, ClientError> {
        let message = v1::ApplyRulesRequest {
            namespace: namespace.to_owned(),
            yaml: yaml.to_owned(),
        };
        self.apply_rules(message).await
    }

    /// The firing alerts and their receivers.
    pub async fn alerts(&self) -> Result<Vec<v1::ToldAlert>, ClientError> {
        Ok(self.list_alerts(v1::ListAlertsRequest {}).await?.alerts)
    }

    /// Acknowledges firing alerts, which stops their repeated notifications and their escalation. `by` names the person
    /// who acknowledges them, and is recorded only if the cluster doesn't require a login.
    pub async fn acknowledge(
        &self,
        alerts: v1::AlertSelection,
        by: &str,
        comment: &str,
    ) -> Result<v1::AcknowledgeAlertsResponse, ClientError> {
        let message = v1::AcknowledgeAlertsRequest {
            alerts: Some(alerts),
            by: by.to_owned(),
            comment: comment.to_owned(),
        };
        self.acknowledge_alerts(message).await
    }

    /// Like [`Client::acknowledge`], but the acknowledgement expires after `duration_ms` milliseconds.
    pub async fn acknowledge_for(
        &self,
        alerts: v1::AlertSelection,
        by: &str,
        comment: &str,
        duration_ms: i64,
    ) -> Result<v1::AcknowledgeAlertsResponse, ClientError> {
        let request = Some(v1::AcknowledgeAlertsRequest {
            alerts: Some(alerts),
            by: by.to_owned(),
            comment: comment.to_owned(),
        });
        self.acknowledge_alerts_for(v1::AcknowledgeAlertsForRequest { request, duration_ms })
            .await
    }

    /// Returns the people, shifts and overrides of the on-call schedules between two times in Unix milliseconds.
    pub async fn on_call(&self, start_ms: i64, end_ms: i64) -> Result<v1::GetOnCallResponse, ClientError> {
        self.get_on_call(v1::GetOnCallRequest { start_ms, end_ms }).await
    }

    /// Adds an override, which puts a person on call for some time. Returns the id of the override.
    pub async fn set_override(&self, request: v1::AddOverrideRequest) -> Result<String, ClientError> {
        Ok(self.add_override(request).await?.id)
    }

    /// Ends an override now, or removes one that hasn't begun.
    pub async fn remove_override(&self, id: &str) -> Result<(), ClientError> {
        self.end_override(v1::EndOverrideRequest { id: id.to_owned() })
            .await
            .map(drop)
    }

    /// Withdraws the acknowledgements of firing alerts.
    pub async fn unacknowledge(
        &self,
        alerts: v1::AlertSelection,
        by: &str,
    ) -> Result<v1::AcknowledgeAlertsResponse, ClientError> {
        let message = v1::UnacknowledgeAlertsRequest {
            alerts: Some(alerts),
            by: by.to_owned(),
        };
        self.unacknowledge_alerts(message).await
    }

    /// All silences, including those that expired in the last few days.
    pub async fn silences(&self) -> Result<Vec<v1::Silence>, ClientError> {
        Ok(self.list_silences(v1::ListSilencesRequest {}).await?.silences)
    }

    /// Creates or updates a silence. Returns its id.
    pub async fn set_silence(&self, silence: v1::Silence) -> Result<String, ClientError> {
        let message = v1::PutSilenceRequest {
            silence: Some(silence),
        };
        Ok(self.put_silence(message).await?.id)
    }

    /// Expires a silence.
    pub async fn end_silence(&self, id: &str) -> Result<(), ClientError> {
        let message = v1::ExpireSilenceRequest { id: id.to_owned() };
        self.expire_silence(message).await.map(drop)
    }

    /// The tenant's Alertmanager configuration, without secrets, and its templates.
    pub async fn notify_config(&self) -> Result<v1::GetConfigResponse, ClientError> {
        self.get_config(v1::GetConfigRequest {}).await
    }

    /// Returns what the AlertmanagerConfigs of Kubernetes add to the tenant's Alertmanager configuration, without
    /// secrets.
    pub async fn notify_fragments(&self) -> Result<Vec<v1::ConfigFragment>, ClientError> {
        let listed = self.list_config_fragments(v1::ListConfigFragmentsRequest {});
        Ok(listed.await?.fragments)
    }

    /// Replaces the tenant's Alertmanager configuration. An empty text turns notifications off.
    pub async fn set_notify_config(
        &self,
        text: &str,
        templates: HashMap<String, String>,
    ) -> Result<(), ClientError> {
        let message = v1::ApplyConfigRequest {
            text: text.to_owned(),
            templates,
        };
        self.apply_config(message).await.map(drop)
    }

    /// The history of alerts and notifications, oldest first.
    pub async fn alert_events(&self) -> Result<Vec<v1::AlertEvent>, ClientError> {
        Ok(self
            .list_alert_events(v1::ListAlertEventsRequest {})
            .await?
            .events)
    }

    /// Sends a test notification to a receiver.
    pub async fn test_notification(&self, receiver: &str) -> Result<Vec<v1::IntegrationTest>, ClientError> {
        let message = v1::TestReceiverRequest {
            receiver: receiver.to_owned(),
        };
        Ok(self.test_receiver(message).await?.integrations)
    }
}
