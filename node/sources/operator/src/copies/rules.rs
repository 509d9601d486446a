//! Copies each PrometheusRule into a namespace of the ruler.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_alerting::rules::{Language, Reading, RuleGroup, read_rule_file};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{KUBERNETES_PREFIX, RulerApi, RulerRequest, RulerResponse};
use serde_json::{Value, json};

use super::{Contents, Destination, Differences, Problems, differences, refusal};
use crate::entries::{Inputs, Parsed};
use crate::object::{Kind, Name, text, to_yaml};
use crate::report::Findings;

/// The critical alerts of kube-prometheus that fire falsely while the scrape job that they depend on is missing.
///
/// The monitors of those jobs send the pod's token, so they are refused in an untrusted namespace. That happens, for
/// example, when somebody tries Quorate beside kube-prometheus.
const NEED_TRUSTED_MONITORS: [&str; 5] = [
    "KubeControllerManagerDown",
    "KubePersistentVolumeFillingUp",
    "KubePersistentVolumeInodesFillingUp",
    "KubeProxyDown",
    "KubeSchedulerDown",
];

pub(crate) struct Rules(pub Arc<dyn RulerApi>);

impl Destination for Rules {
    const KIND: Kind = Kind::PrometheusRule;
    type Content = Vec<RuleGroup>;

    fn read(name: &Name, mut spec: Value, inputs: &Inputs<'_>) -> Parsed<Vec<RuleGroup>> {
        drop_empty_durations(&mut spec);
        if !inputs.config.operator.trusts(&name.namespace) {
            require_scraped_jobs(&mut spec);
        }
        let manifest =
            to_yaml(&json!({"kind": Self::KIND.to_string(), "metadata": {"name": name.name}, "spec": spec}));
        let read = |ignores_unknown_keys| {
            let reading = Reading {
                features: inputs.config.query_features(),
                ignores_unknown_keys,
                language: Some(Language::PromQl),
            };
            read_rule_file(&manifest, reading)
        };
        // Unknown keys are only warnings, because a newer version of the CRD may give every object a new field.
        let file = read(false).or_else(|unknown| {
            read(true).map(|mut file| {
                file.warnings.extend(unknown);
                file
            })
        });
        let mut groups = Vec::new();
        let mut findings = Findings::default();
        // The messages leave out line and column numbers, because users never see the generated manifest.
        match file {
            Ok(file) => {
                groups.extend(file.documents.into_iter().flat_map(|document| document.groups));
                findings
                    .warnings
                    .extend(file.warnings.into_iter().map(|warning| warning.what));
            }
            Err(errors) => findings.errors.extend(errors.into_iter().map(|error| error.what)),
        }
        Parsed::new(groups, findings)
    }

    async fn compare(
        &self,
        tenant: &str,
        wanted: &Contents<Vec<RuleGroup>>,
    ) -> Result<(Differences<Vec<RuleGroup>>, Problems), ApiError> {
        let RulerResponse::Rules(loaded) = self.0.ask(tenant.into(), RulerRequest::RuleGroups).await? else {
            return Err(ApiError::new(ErrorCode::Internal, "the ruler listed no rules"));
        };
        let mut copies: BTreeMap<Name, BTreeMap<&str, &RuleGroup>> = BTreeMap::new();
        for copy in &loaded {
            if let Some(name) = copy
                .namespace
                .strip_prefix(KUBERNETES_PREFIX)
                .and_then(Name::parse)
            {
                copies
                    .entry(name)
                    .or_default()
                    .insert(&copy.group.name, &copy.group);
            }
        }
        let changes = differences(wanted, &copies, |groups, copy| {
            let is_copied =
                |group: &RuleGroup| copy.and_then(|copy| copy.get(group.name.as_str())) == Some(&group);
            groups.len() == copy.map_or(0, BTreeMap::len) && groups.iter().all(is_copied)
        });
        Ok((changes, Problems::new()))
    }

    async fn apply(&self, tenant: &str, changes: Differences<Vec<RuleGroup>>) -> Result<Problems, ApiError> {
        let mut refused = Problems::new();
        if self.apply_all(tenant, &changes).await?.is_some() {
            // The changes were refused together, so try each one alone. An object that exceeds a limit must not block
            // the other objects.
            for change in &changes {
                let why = self.apply_all(tenant, std::slice::from_ref(change)).await?;
                refused.extend(why.map(|why| (change.0.clone(), Findings::refusal(vec![why]))));
            }
        }
        Ok(refused)
    }
}

impl Rules {
    /// Makes all of these changes or none. Returns the reason if the ruler refuses them.
    async fn apply_all(
        &self,
        tenant: &str,
        changes: &[(Name, Option<Arc<Vec<RuleGroup>>>)],
    ) -> Result<Option<String>, ApiError> {
        let namespaces = changes.iter().map(|(name, groups)| {
            let groups = groups.as_deref().cloned().unwrap_or_default();
            (format!("{KUBERNETES_PREFIX}{name}"), groups)
        });
        let request = RulerRequest::ApplyRules {
            namespaces: namespaces.collect(),
            prune: false,
        };
        refusal(self.0.ask(tenant.into(), request).await)
    }
}

/// The items of a list in an object.
fn each<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    let items = parent.get_mut(key).and_then(Value::as_array_mut);
    items.into_iter().flatten()
}

/// Rewrites each alert in [`NEED_TRUSTED_MONITORS`] so that it fires only if the series that it needs were scraped in
/// the last day.
fn require_scraped_jobs(spec: &mut Value) {
    for rule in each(spec, "groups").flat_map(|group| each(group, "rules")) {
        if !NEED_TRUSTED_MONITORS.contains(&text(&rule["alert"])) {
            continue;
        }
        let expr = text(&rule["expr"]).trim();
        if let Some(selector) = needed_series(expr) {
            rule["expr"] = format!("({expr}\n) and on () last_over_time({selector}[1d])").into();
        }
    }
}

/// Returns a selector for the series without which an alert would fire falsely. For an alert about an absent job, that
/// is the job's `up` series. For an alert about volume claims, it is the metric by which the alert exempts some claims.
fn needed_series(expr: &str) -> Option<&str> {
    const ACCESS_MODES: &str = "kube_persistentvolumeclaim_access_mode";
    match expr.strip_prefix("absent(") {
        Some(rest) if rest.starts_with("up{") => rest.split_inclusive('}').next(),
        _ => expr.contains(ACCESS_MODES).then_some(ACCESS_MODES),
    }
}

/// Removes an empty `interval` or `for`. The CRD allows them, and the Prometheus operator leaves them out.
fn drop_empty_durations(spec: &mut Value) {
    let drop_empty = |parent: &mut Value, key: &str| {
        if let Some(value) = parent.get_mut(key).filter(|value| **value == "") {
            *value = Value::Null;
        }
    };
    for group in each(spec, "groups") {
        drop_empty(group, "interval");
        each(group, "rules").for_each(|rule| drop_empty(rule, "for"));
    }
}
