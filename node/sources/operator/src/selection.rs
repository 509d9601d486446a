//! Which pods, Services or Ingresses a monitor selects.

use std::collections::BTreeSet;

use quorate_config::OperatorConfig;
use quorate_scrape_discovery::kubernetes::Resource;

use crate::object::ObjectLabels;

/// What a monitor selects. Monitors with equal selections have the same targets before relabelling.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selection {
    /// Pods, Endpoints, EndpointSlices or Ingresses.
    pub role: Resource,
    pub namespaces: Namespaces,
    pub requirements: Vec<Requirement>,
    /// Whether the selector is matched against the labels of the object of kind `role` itself, instead of the labels of
    /// its Service.
    pub matches_own_labels: bool,
    /// Whether targets get the labels of their nodes.
    pub attaches_nodes: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Namespaces {
    All,
    OfTenant(String),
    Named(BTreeSet<String>),
}

/// One term of a label selector.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Requirement {
    pub key: String,
    /// The values that match. With `None`, any value does.
    pub values: Option<BTreeSet<String>>,
    /// Whether the term is negated, so that it selects the objects that lack a matching label.
    pub is_negated: bool,
}

impl Selection {
    pub(crate) fn covers(&self, namespace: &str, config: &OperatorConfig) -> bool {
        match &self.namespaces {
            Namespaces::All => true,
            Namespaces::OfTenant(tenant) => config.tenant_of(namespace) == Some(tenant.as_str()),
            Namespaces::Named(names) => names.contains(namespace),
        }
    }

    /// Whether an object matches, given its own labels and, if it has a Service, the labels of that Service.
    pub(crate) fn matches(&self, own: &ObjectLabels, of_service: Option<&ObjectLabels>) -> bool {
        let labels = if self.matches_own_labels {
            Some(own)
        } else {
            of_service
        };
        self.requirements.iter().all(|term| {
            let value = labels.and_then(|labels| labels.get(&term.key));
            let has =
                value.is_some_and(|value| term.values.as_ref().is_none_or(|values| values.contains(value)));
            has != term.is_negated
        })
    }
}
