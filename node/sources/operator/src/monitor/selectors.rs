//! Reads which objects a monitor selects, limited to the objects that the monitor's namespace may see.

use std::collections::BTreeSet;

use quorate_scrape_discovery::kubernetes::Resource;
use serde_json::Value;

use super::{Context, Owner};
use crate::kubelet;
use crate::object::Kind;
use crate::selection::{Namespaces, Requirement, Selection};
use crate::spec::Fields;

/// Reads which Ingresses a Probe selects.
pub(super) fn of_ingresses(ingress: &mut Fields<'_>, context: &Context<'_>) -> Selection {
    Selection {
        role: Resource::Ingress,
        namespaces: namespaces(ingress, None, context),
        requirements: ingress.section("selector").map(requirements).unwrap_or_default(),
        matches_own_labels: true,
        attaches_nodes: false,
    }
}

/// Reads which Services a ServiceMonitor selects, or which pods a PodMonitor selects.
pub(super) fn of_endpoints(spec: &mut Fields<'_>, kind: Kind, context: &Context<'_>) -> Selection {
    let mut role = Resource::Pod;
    let config = context.config;
    if kind == Kind::ServiceMonitor {
        let uses_slices = choice(spec, "serviceDiscoveryRole", ["Endpoints", "EndpointSlice"]);
        role = if uses_slices.unwrap_or(config.endpoint_slices) {
            Resource::EndpointSlice
        } else {
            Resource::Endpoints
        };
    }
    let selects_role = choice(spec, "selectorMechanism", ["RelabelConfig", "RoleSelector"]) == Some(true);
    let mut attaches_nodes = false;
    if let Some(mut attach) = spec.section("attachMetadata") {
        attaches_nodes = attach.flag("node") == Some(true);
        attach.finish();
    }
    let mut selection = Selection {
        role,
        namespaces: Namespaces::Named(BTreeSet::new()),
        requirements: spec.section("selector").map(requirements).unwrap_or_default(),
        matches_own_labels: selects_role || role == Resource::Pod,
        attaches_nodes,
    };
    // The kubelets' Service is derived from the Nodes, so its namespace needs no watch.
    let labels = kubelet::labels();
    let is_for_kubelets = role != Resource::Pod
        && !selection.requirements.is_empty()
        && selection.matches(&labels, Some(&labels));
    let kubelets = config.kubelet_service.split_once('/').filter(|_| is_for_kubelets);
    selection.namespaces = namespaces(spec, kubelets.map(|(namespace, _)| namespace), context);
    selection
}

/// Reads a field that must be `first` or `second`, and returns whether it is `second`.
fn choice(fields: &mut Fields<'_>, key: &str, [first, second]: [&str; 2]) -> Option<bool> {
    let value = fields.text(key)?;
    if value != first && value != second {
        fields.error(key, &format!("expected {first} or {second}, found {value:?}"));
    }
    Some(value == second)
}

fn namespaces(spec: &mut Fields<'_>, needs_no_watch: Option<&str>, context: &Context<'_>) -> Namespaces {
    let Owner { tenant, is_trusted } = context.owner;
    let config = context.config;
    let mut names = Vec::new();
    let mut is_any = false;
    if let Some(mut selector) = spec.section("namespaceSelector") {
        names = selector.texts("matchNames");
        is_any = selector.flag("any") == Some(true);
        selector.finish();
    }
    match (is_any, is_trusted) {
        (true, true) => return Namespaces::All,
        (true, false) => return Namespaces::OfTenant(tenant.to_owned()),
        _ if names.is_empty() => names.push(context.name.namespace.clone()),
        _ => {}
    }
    let key = "namespaceSelector.matchNames";
    let watched = &config.watched_namespaces.0;
    for name in &names {
        if !is_trusted && config.tenant_of(name) != Some(tenant) {
            spec.error(key, &format!("{name:?} is no namespace of this tenant; only monitors in operator.trusted_namespaces may select it"));
        } else if !watched.is_empty() && !watched.contains(name) && needs_no_watch != Some(name.as_str()) {
            spec.warn(
                key,
                &format!("nothing is found in {name:?}, because it is not in operator.watched_namespaces"),
            );
        }
    }
    Namespaces::Named(names.into_iter().collect())
}

fn requirements(mut selector: Fields<'_>) -> Vec<Requirement> {
    let mut all = Vec::new();
    if let Some(mut labels) = selector.section("matchLabels") {
        for key in labels.keys() {
            match labels.take_exactly(&key) {
                Some(Value::String(value)) => all.push(Requirement {
                    key,
                    values: Some([value].into()),
                    is_negated: false,
                }),
                _ => labels.error(&key, "expected a text"),
            }
        }
    }
    for mut term in selector.sections("matchExpressions") {
        let key = term.text("key").unwrap_or_default();
        let operator = term.text("operator").unwrap_or_default();
        let values: BTreeSet<String> = term.texts("values").into_iter().collect();
        match (operator.as_str(), values.is_empty()) {
            _ if key.is_empty() => term.error("key", "expected the name of a label"),
            ("In" | "NotIn", false) | ("Exists" | "DoesNotExist", true) => {}
            ("In" | "NotIn", true) => term.error("values", &format!("{operator} needs at least one")),
            ("Exists" | "DoesNotExist", false) => term.error("values", &format!("{operator} takes none")),
            _ => term.error(
                "operator",
                &format!("expected In, NotIn, Exists or DoesNotExist, found {operator:?}"),
            ),
        }
        term.finish();
        all.push(Requirement {
            key,
            values: Some(values).filter(|values| !values.is_empty()),
            is_negated: operator.contains("Not"),
        });
    }
    selector.finish();
    all
}
