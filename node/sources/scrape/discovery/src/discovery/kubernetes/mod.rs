//! `kubernetes_sd_configs`: follows the objects of a role, and the objects from which the role's targets take labels.
//!
//! The public items of this module are for callers that follow objects themselves, and give their targets to a
//! [`TargetFeed`](crate::TargetFeed).

mod api;
mod cache;
mod kubeconfig;
mod objects;
mod reflector;
mod server;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_outgoing::HttpConfig;
use quorate_yaml::Fields;
use tokio::time::{Instant, timeout_at};

pub use self::api::{Api, ApiError, Collection, Event, MAX_OBJECT_BYTES, Selector};
use self::cache::{Cache, Reflectors};
use self::kubeconfig::Kubeconfig;
pub use self::objects::{Objects, Resource, related, trim};
pub use self::reflector::{Reflector, Update};
pub use self::server::{ACCOUNT, ApiServer, SetupError};
pub use self::targets::targets_of;
use super::discoverer::{Discoverer, RETRY};
pub use super::json::JsonError;
pub use super::meta::sanitized;
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Keys as _, Reading, named};

/// Changes are collected for `COLLECT_FACTOR` times as long as the last computation of the targets took, because a
/// rollout changes many objects at once.
const COLLECT_FACTOR: u32 = 20;
const MIN_COLLECT: Duration = Duration::from_millis(250);
/// The maximum time for which changes are collected. Prometheus always collects them for this long.
const MAX_COLLECT: Duration = Duration::from_secs(5);

const ROLES: [(&str, Resource); 6] = [
    ("node", Resource::Node),
    ("pod", Resource::Pod),
    ("service", Resource::Service),
    ("endpoints", Resource::Endpoints),
    ("endpointslice", Resource::EndpointSlice),
    ("ingress", Resource::Ingress),
];

pub(super) struct Kubernetes {
    server: ApiServer,
    role: Resource,
    /// The kind of the role itself, and the kinds from which its targets take labels.
    resources: Vec<Resource>,
    namespaces: Vec<String>,
    own_namespace: bool,
    selectors: BTreeMap<Resource, Selector>,
    /// Warnings about keys that have no effect.
    pub warnings: Vec<String>,
}

fn read_role(fields: &mut Fields<'_>) -> Resource {
    let role = named(&ROLES, &fields.text("role"));
    role.map_err(|what| fields.error(format!("`role`: {what}")))
        .map_or(Resource::Pod, |(_, role)| role)
}

impl Kubernetes {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Kubernetes {
        let diagnostics = fields.diagnostics();
        let role = read_role(fields);
        let kubeconfig_file = fields
            .scalar("kubeconfig_file")
            .filter(|(_, name)| !name.is_empty());
        let mut new = Kubernetes {
            server: ApiServer {
                address: fields.text("api_server"),
                kubeconfig: kubeconfig_file
                    .and_then(|(node, name)| reading.file(node, name, diagnostics))
                    .map(|path| Kubeconfig::new(path, reading)),
                client: HttpClient::read(fields, reading),
            },
            role,
            resources: vec![role],
            namespaces: Vec::new(),
            own_namespace: false,
            selectors: BTreeMap::new(),
            warnings: Vec::new(),
        };
        if matches!(role, Resource::Endpoints | Resource::EndpointSlice) {
            new.resources.extend([Resource::Pod, Resource::Service]);
        }
        if let Some(node) = fields.take("attach_metadata") {
            let mut attach = Fields::of(node, diagnostics);
            if attach.switch("node") == Some(true) && new.resources.contains(&Resource::Pod) {
                new.resources.push(Resource::Node);
            }
            if attach.switch("namespace") == Some(true) && role != Resource::Node {
                new.resources.push(Resource::Namespace);
            }
            for key in ["deployment", "job", "cronjob"] {
                attach.unsupported(key, "use __meta_kubernetes_pod_controller_name");
            }
            attach.finish();
        }
        if let Some(node) = fields.take("namespaces") {
            let mut namespaces = Fields::of(node, diagnostics);
            new.namespaces = namespaces.strings("names");
            new.own_namespace = namespaces.switch("own_namespace") == Some(true);
            namespaces.finish();
        }
        for node in fields.list("selectors") {
            new.read_selector(Fields::of(node, diagnostics));
        }
        if kubeconfig_file.is_some() {
            if !new.server.address.is_empty()
                || new.own_namespace
                || new.server.client.config != HttpConfig::default()
            {
                fields.error("`kubeconfig_file` takes no `api_server`, `own_namespace` or keys of HTTP");
            }
        } else if new.server.address.is_empty() {
            new.use_service_account(fields, reading);
        } else if new.own_namespace {
            fields.error("`own_namespace` and `api_server` are both given; keep one");
        }
        new
    }

    fn read_selector(&mut self, mut fields: Fields<'_>) {
        let of = read_role(&mut fields);
        let label = fields.text("label");
        let field = fields.text("field");
        let terms = field.replace("\\,", "");
        if let Some(term) = terms
            .split(',')
            .find(|term| !term.is_empty() && !term.contains('='))
        {
            fields.error(format!(
                "`field`: expected name=value or name!=value, found {term:?}"
            ));
        }
        let selector = vec![("labelSelector", label), ("fieldSelector", field)];
        if self.selectors.insert(of, selector).is_some() {
            fields.error("there is a selector for this role already");
        }
        match (self.role, of) {
            _ if self.resources.contains(&of) => {}
            (Resource::Pod, Resource::Node) => {
                let what = "the selector for nodes is ignored: it needs `attach_metadata: {node: true}`";
                self.warnings.push(what.to_owned());
            }
            _ => {
                let roles = ROLES.iter().filter(|(_, role)| self.resources.contains(role));
                let names: Vec<&str> = roles.map(|(name, _)| *name).collect();
                fields.error(format!(
                    "expected a selector for one of these roles: {}",
                    names.join(", ")
                ));
            }
        }
        fields.finish();
    }

    fn use_service_account(&mut self, fields: &Fields<'_>, reading: &Reading) {
        if self.server.client.config != HttpConfig::default() {
            fields.error("logins and certificates need an `api_server`");
        }
        if let Some(account) = reading.file(fields.node, ACCOUNT, fields.diagnostics()) {
            self.server.client.config = server::account_login(&account);
        }
    }

    pub(super) async fn follow(&self, discoverer: &Discoverer) {
        let mut caches = match self.caches(discoverer).await {
            Ok(caches) => caches,
            Err(error) => {
                discoverer.publish(Vec::new(), Some(error));
                // Keep the task alive, because the provider counts as unread only as long as the task lives.
                return std::future::pending().await;
            }
        };
        let mut api = None;
        while let Err(error) = self.server.renew(&mut api).await {
            discoverer.publish_and_wait(Vec::new(), Some(error), RETRY).await;
        }
        let max_bytes = discoverer.options.max_body_bytes;
        let start = |caches: &[Cache], api: &Option<_>| {
            let api = api.as_ref().expect("a renewal that succeeds leaves an API");
            Reflectors::start(caches, api, max_bytes)
        };
        let mut reflectors = start(&caches, &api);
        let mut renew_at = Instant::now() + RETRY;
        let mut found = Vec::new();
        let mut collect_for = MIN_COLLECT;
        let mut setup_error = None;
        let mut has_changed = false;
        let mut shown = None;
        loop {
            has_changed |= collect(&mut reflectors, &mut caches, discoverer, renew_at, collect_for).await;
            if Instant::now() >= renew_at {
                // While the kubeconfig is broken, the last valid one stays in use.
                let renewed = self.server.renew(&mut api).await;
                if matches!(renewed, Ok(true)) {
                    reflectors = start(&caches, &api);
                }
                setup_error = renewed.err().map(|error| error.to_string());
                discoverer.failures.inc_by(u64::from(setup_error.is_some()));
                renew_at = Instant::now() + RETRY;
            }
            // Publish nothing until every cache has had a response. After a change of the configuration, an incomplete
            // list would remove targets that the job still has.
            if caches.iter().any(Cache::is_pending) {
                continue;
            }
            let problem = setup_error.clone().or_else(|| cache::problems(&caches));
            if std::mem::take(&mut has_changed) {
                let began = Instant::now();
                let role = self.role;
                let objects = cache::usable(&caches, self.role);
                let selects_nodes =
                    self.resources.contains(&Resource::Node) && self.selectors.contains_key(&Resource::Node);
                found = blocking(move || targets_of(role, &objects, selects_nodes)).await;
                collect_for = (began.elapsed() * COLLECT_FACTOR).clamp(MIN_COLLECT, MAX_COLLECT);
            } else if shown.as_ref() == Some(&problem) {
                continue;
            }
            discoverer.show(found.clone(), problem.as_ref());
            shown = Some(problem);
        }
    }

    /// Creates the caches. Each cache is a provider of its own, so that a path that fails on all nodes doesn't hide a
    /// path that fails only on this node.
    async fn caches(&self, discoverer: &Discoverer) -> Result<Vec<Cache>, SetupError> {
        let mut namespaces = self.namespaces.clone();
        if self.own_namespace {
            let own = tokio::fs::read_to_string(format!("{ACCOUNT}/namespace")).await;
            namespaces.push(
                own.map_err(|source| SetupError::OwnNamespace { source })?
                    .trim()
                    .to_owned(),
            );
        }
        if namespaces.is_empty() {
            namespaces.push(String::new());
        }
        let mut scopes = BTreeSet::new();
        for &resource in &self.resources {
            match resource {
                Resource::Node | Resource::Namespace => _ = scopes.insert(("", resource)),
                _ => scopes.extend(namespaces.iter().map(|namespace| (namespace.as_str(), resource))),
            }
        }
        let caches = scopes.into_iter().map(|(namespace, resource)| {
            let selector = self.selectors.get(&resource).cloned().unwrap_or_default();
            Cache::new(resource, namespace, selector, discoverer.health.add_provider())
        });
        Ok(caches.collect())
    }
}

/// Waits until `deadline` for an update. If one arrives, applies it and all updates that follow within `collect_for`.
/// Returns whether any object has changed.
async fn collect(
    reflectors: &mut Reflectors,
    caches: &mut [Cache],
    discoverer: &Discoverer,
    mut deadline: Instant,
    collect_for: Duration,
) -> bool {
    let mut has_changed = false;
    let mut is_first = true;
    while let Ok((at, update)) = timeout_at(deadline, reflectors.next()).await {
        if std::mem::take(&mut is_first) {
            deadline = Instant::now() + collect_for;
        }
        discoverer
            .failures
            .inc_by(u64::from(matches!(update, Update::Failed(_))));
        has_changed |= caches[at].apply(update);
        // Check the deadline here too, because `timeout_at` never times out while updates are waiting.
        if Instant::now() >= deadline {
            break;
        }
    }
    has_changed
}

/// Returns a JSON string, or an empty text if the value is something else.
pub fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a JSON list, or an empty slice if the value is something else.
pub fn items(value: &serde_json::Value) -> &[serde_json::Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
