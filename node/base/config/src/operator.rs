//! The keys for the objects of the Prometheus operator.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::check_tenant;

use super::push::{List, Listed, Names};
use super::setting::{leaf, section, wrong};

/// The maximum length of the name of a namespace or a Service.
const MAX_NAME_BYTES: usize = 63;

section! {
    /// What is read from a Kubernetes cluster: the objects of the Prometheus operator, dashboards and events.
    pub struct OperatorConfig {
        /// The namespaces whose objects are used, as `NAMESPACE=TENANT`. `*=TENANT` stands for all others. If
        /// empty, no objects are read. Give a list, or separate the values by commas.
        pub namespaces: List<NamespaceTenant> = List(Vec::new()),
        /// The namespaces whose monitors are trusted. Such a monitor may select targets in other tenants' namespaces,
        /// and may refer to the files of the service account and to the files in `scrape.folders`. A monitor can send
        /// these files anywhere.
        pub trusted_namespaces: Names = Names::default(),
        /// Watches only these namespaces, so that Roles in them suffice. If empty, the whole Kubernetes cluster
        /// is watched.
        pub watched_namespaces: Names = Names::default(),
        /// A label selector that the objects have to match, such as `release=prod`.
        pub selector: String = String::new(),
        /// A label selector for ConfigMaps, such as `grafana_dashboard=1`. Their entries `*.json` become dashboards.
        /// If empty, no ConfigMap is listed.
        pub dashboard_selector: String = String::new(),
        /// The namespaces whose AlertmanagerConfigs match all alerts of their tenant, or `*` for all namespaces. An
        /// AlertmanagerConfig in any other namespace matches only the alerts whose label `namespace` names that
        /// namespace.
        pub global_route_namespaces: Names = Names::default(),
        /// A YAML file with ServiceMonitors, PodMonitors, Probes and ScrapeConfigs, which is read at the start. They
        /// need no CustomResourceDefinition, belong to the tenant `default`, and are trusted.
        pub objects_file: Option<PathBuf> = None,
        /// Whether the events of Kubernetes are stored as log lines of the tenant `default`.
        pub store_events: bool = false,
        /// Whether the reason why an object is refused is written to Kubernetes, as an Event and into its `status`.
        pub write_status: bool = false,
        /// The scrape interval of endpoints that have none.
        pub scrape_interval: Duration = Duration::from_secs(30),
        /// The scrape timeout of endpoints that have none. It is reduced to an endpoint's interval if that is shorter.
        pub scrape_timeout: Duration = Duration::from_secs(10),
        /// Whether ServiceMonitors without `serviceDiscoveryRole` use EndpointSlices instead of Endpoints.
        pub endpoint_slices: bool = false,
        /// The Service, as `NAMESPACE/NAME`, under which ServiceMonitors find the kubelets. Quorate derives it from the
        /// Nodes, in place of the Service that the Prometheus operator would create. If empty, no Service is derived.
        pub kubelet_service: String = "kube-system/kubelet".into(),
        /// How often the Secrets and ConfigMaps that monitors refer to are read again.
        pub secret_refresh_interval: Duration = Duration::from_secs(30),
        /// Maximum number of endpoints in all monitors of a tenant. Beyond it, the newest monitors are refused.
        pub max_jobs_per_tenant: u32 = 5_000,
        /// The kubeconfig whose current context names the API server. If empty, the pod's service account is used.
        pub kubeconfig_file: Option<PathBuf> = None,
    }
}

impl OperatorConfig {
    /// Whether anything is read from Kubernetes.
    pub fn is_on(&self) -> bool {
        self.maps_namespaces() || self.objects_file.is_some() || self.store_events
    }

    /// Whether the operator's objects of any namespace are used.
    pub fn maps_namespaces(&self) -> bool {
        !self.namespaces.0.is_empty()
    }

    /// The tenant that gets the objects of a namespace, if any does.
    pub fn tenant_of(&self, namespace: &str) -> Option<&str> {
        let find = |name: &str| self.namespaces.0.iter().find(|entry| entry.namespace == name);
        find(namespace)
            .or_else(|| find("*"))
            .map(|entry| entry.tenant.as_str())
    }

    /// The tenants that namespaces are mapped to.
    pub fn tenants(&self) -> BTreeSet<&str> {
        self.namespaces
            .0
            .iter()
            .map(|entry| entry.tenant.as_str())
            .collect()
    }

    /// Whether a namespace is one of `global_route_namespaces`.
    pub fn has_global_routes(&self, namespace: &str) -> bool {
        let mut names = self.global_route_namespaces.0.iter();
        names.any(|name| name == namespace || name == "*")
    }

    /// Whether a namespace is one of `trusted_namespaces`.
    pub fn trusts(&self, namespace: &str) -> bool {
        self.trusted_namespaces.0.iter().any(|name| name == namespace)
    }
}

/// An entry of `operator.namespaces`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamespaceTenant {
    /// A namespace of Kubernetes, or `*`.
    pub namespace: String,
    /// The tenant that gets the namespace's objects.
    pub tenant: String,
}

leaf!(List<NamespaceTenant>);

/// Whether a text can be the name of a namespace or a Service.
pub(crate) fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=MAX_NAME_BYTES).contains(&text.len()) && text.bytes().all(is_allowed)
}

impl Listed for NamespaceTenant {
    const EXPECTED: &'static str = "namespaces with their tenants, like shop=team-a or *=default";

    fn read(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((namespace, tenant))
                if (namespace == "*" || is_name(namespace)) && check_tenant(tenant).is_ok() =>
            {
                Ok(NamespaceTenant {
                    namespace: namespace.into(),
                    tenant: tenant.into(),
                })
            }
            _ => Err(wrong(Self::EXPECTED, text)),
        }
    }
}

impl std::fmt::Display for NamespaceTenant {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}={}", self.namespace, self.tenant)
    }
}
