//! Keeps users from changing the copies of PrometheusRules and ConfigMaps: the next comparison would undo the change.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_alerting::rules::RuleGroup;
use quorate_api::{ApiError, Grant};
use quorate_config::OperatorConfig;
use quorate_dashboards_api::{
    Annotation, AnnotationChange, AnnotationFilter, DashboardApi, Report, Saved, Summary,
};
use quorate_proto::ErrorCode;
use quorate_ruler_api::{EvaluationSettings, KUBERNETES_PREFIX, RulerApi, RulerRequest, RulerResponse};

use crate::copies::config_map_of;

/// A ruler that refuses changes to the rule namespaces that are copies of PrometheusRules.
///
/// A tenant to which no Kubernetes namespace is mapped may change those rule namespaces, so that it can delete copies
/// that were left behind. When such a tenant deletes its notification configuration, the fragments that were copied
/// from its AlertmanagerConfigs are deleted too.
pub struct ReadOnlyCopies {
    ruler: Arc<dyn RulerApi>,
    tenants: BTreeSet<String>,
}

impl ReadOnlyCopies {
    /// Wraps the ruler of a node.
    pub fn new(ruler: Arc<dyn RulerApi>, config: &OperatorConfig) -> ReadOnlyCopies {
        let tenants = config.tenants().into_iter().map(str::to_owned).collect();
        ReadOnlyCopies { ruler, tenants }
    }
}

impl RulerApi for ReadOnlyCopies {
    fn ask(&self, tenant: Arc<str>, request: RulerRequest) -> BoxFuture<'_, Result<RulerResponse, ApiError>> {
        let namespaces = request.namespaces();
        let object = namespaces
            .iter()
            .find_map(|name| name.strip_prefix(KUBERNETES_PREFIX));
        if let Some(object) = object
            && self.tenants.contains(&*tenant)
        {
            let what = format!(
                "the namespace {KUBERNETES_PREFIX}{object} is read-only; change or delete the PrometheusRule {object} in Kubernetes"
            );
            return Box::pin(std::future::ready(Err(ApiError::new(ErrorCode::BadData, what))));
        }
        let deletes_config = matches!(
            &request,
            RulerRequest::PutConfig(source) | RulerRequest::PutConfigIf(source, _) if source.text.trim().is_empty()
        );
        if !deletes_config || self.tenants.contains(&*tenant) {
            return self.ruler.ask(tenant, request);
        }
        Box::pin(async move {
            let response = self.ruler.ask(tenant.clone(), request).await?;
            if let RulerResponse::Fragments(all, _) =
                self.ruler.ask(tenant.clone(), RulerRequest::Fragments).await?
                && !all.is_empty()
            {
                let deletions = all.into_iter().map(|fragment| (fragment.name, None));
                self.ruler
                    .ask(tenant, RulerRequest::ChangeFragments(deletions.collect()))
                    .await?;
            }
            Ok(response)
        })
    }

    fn evaluation_settings(&self, tenant: &str, group: &RuleGroup) -> EvaluationSettings {
        self.ruler.evaluation_settings(tenant, group)
    }
}

type Reply<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// A dashboard service that refuses changes to the copies of ConfigMaps. It does so only for tenants to which a
/// namespace is mapped, and only while `operator.dashboard_selector` is set.
pub struct ReadOnlyDashboards {
    dashboards: Arc<dyn DashboardApi>,
    tenants: BTreeSet<String>,
}

impl ReadOnlyDashboards {
    /// Wraps the dashboards of a node.
    pub fn new(dashboards: Arc<dyn DashboardApi>, config: &OperatorConfig) -> ReadOnlyDashboards {
        let tenants = config.tenants().into_iter().map(str::to_owned);
        let tenants = tenants
            .filter(|_| !config.dashboard_selector.is_empty())
            .collect();
        ReadOnlyDashboards { dashboards, tenants }
    }

    async fn refuse_copy(&self, tenant: &str, uid: &str) -> Result<(), ApiError> {
        let all = self.dashboards.list(tenant).await?;
        let Some(name) = all
            .iter()
            .find(|summary| summary.uid == uid)
            .and_then(config_map_of)
        else {
            return Ok(());
        };
        let what = format!(
            "the dashboard {uid} is read-only; change or delete it in the ConfigMap {name}, or save it under another uid"
        );
        Err(ApiError::new(ErrorCode::BadData, what))
    }
}

impl DashboardApi for ReadOnlyDashboards {
    fn list<'a>(&'a self, tenant: &'a str) -> Reply<'a, Vec<Summary>> {
        self.dashboards.list(tenant)
    }

    fn get<'a>(&'a self, tenant: &'a str, uid: &'a str) -> Reply<'a, (Summary, String)> {
        self.dashboards.get(tenant, uid)
    }

    fn versions<'a>(&'a self, tenant: &'a str, uid: &'a str) -> Reply<'a, Vec<Summary>> {
        self.dashboards.versions(tenant, uid)
    }

    fn version<'a>(&'a self, tenant: &'a str, uid: &'a str, revision: u64) -> Reply<'a, (Summary, String)> {
        self.dashboards.version(tenant, uid, revision)
    }

    fn annotations<'a>(&'a self, tenant: &'a str, filter: AnnotationFilter) -> Reply<'a, Vec<Annotation>> {
        self.dashboards.annotations(tenant, filter)
    }

    fn annotate<'a>(&'a self, by: &'a Grant, change: AnnotationChange) -> Reply<'a, u64> {
        self.dashboards.annotate(by, change)
    }

    fn check<'a>(&'a self, tenant: &'a str, json: &'a str) -> Reply<'a, Report> {
        self.dashboards.check(tenant, json)
    }

    fn save<'a>(&'a self, by: &'a Grant, json: &'a str, revision: Option<u64>) -> Reply<'a, Saved> {
        Box::pin(async move {
            if self.tenants.contains(&*by.tenant) {
                let uid = self.dashboards.check(&by.tenant, json).await?.uid;
                self.refuse_copy(&by.tenant, &uid).await?;
            }
            self.dashboards.save(by, json, revision).await
        })
    }

    fn delete<'a>(&'a self, by: &'a Grant, uid: &'a str, revision: Option<u64>) -> Reply<'a, ()> {
        Box::pin(async move {
            if self.tenants.contains(&*by.tenant) {
                self.refuse_copy(&by.tenant, uid).await?;
            }
            self.dashboards.delete(by, uid, revision).await
        })
    }
}
