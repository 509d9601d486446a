//! `kubernetes_sd_configs`: follows the objects of a role, and those that its targets take labels from.
//!
//! What is public here serves callers that follow objects themselves, and give their targets to a
//! [`TargetFeed`](crate::TargetFeed).

mod api;
mod kubeconfig;
mod objects;
mod reflector;
mod server;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_outgoing::HttpConfig;
use quorate_yaml::Fields;
use tokio::time::{Instant, sleep_until};

pub use self::api::{Api, ApiError, Collection, Event, Selector, Watch};
use self::kubeconfig::Kubeconfig;
pub use self::objects::{Objects, Resource, related, trim};
use self::reflector::Reflector;
pub use self::server::{ACCOUNT, ApiServer, SetupError};
pub use self::targets::targets_of;
use super::discoverer::{Discoverer, RETRY};
pub use super::json::JsonError;
pub use super::meta::sanitized;
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Keys as _, Reading, named};

/// Shortest time between two watches, if the server ends them at once.
const PAUSE: Duration = Duration::from_secs(1);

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
    /// The role, and what its targets take labels from.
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
        let (diagnostics, role) = (fields.diagnostics(), read_role(fields));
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
        let (of, label, field) = (read_role(&mut fields), fields.text("label"), fields.text("field"));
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
        let mut reflectors = match self.reflectors().await {
            Ok(reflectors) => reflectors,
            Err(why) => return discoverer.publish(Vec::new(), Some(why)),
        };
        let (mut found, mut api) = (Vec::new(), None);
        loop {
            let began = Instant::now();
            let renewed = self.renew(&mut api, &mut reflectors).await;
            let Some(api) = &api else {
                discoverer
                    .publish_and_wait(Vec::new(), renewed.err(), RETRY)
                    .await;
                continue;
            };
            let max_bytes = discoverer.options.max_body_bytes;
            let changes = join_all(
                reflectors
                    .iter_mut()
                    .map(|reflector| reflector.refresh(api, max_bytes)),
            )
            .await;
            if changes.contains(&true) {
                let (role, objects) = (self.role, reflector::usable(&reflectors, self.role));
                let selects_nodes =
                    self.resources.contains(&Resource::Node) && self.selectors.contains_key(&Resource::Node);
                found = blocking(move || targets_of(role, &objects, selects_nodes)).await;
            }
            let problem = renewed
                .err()
                .map(|error| error.to_string())
                .or_else(|| reflector::problems(&reflectors));
            let pause = if problem.is_some() { RETRY } else { PAUSE };
            discoverer.publish(found.clone(), problem);
            sleep_until(began + pause).await;
        }
    }

    /// Reloads the kubeconfig. While it is broken, the last valid one stays in use.
    async fn renew(
        &self,
        api: &mut Option<Arc<Api>>,
        reflectors: &mut [Reflector],
    ) -> Result<(), SetupError> {
        if self.server.renew(api).await? {
            // Versions mean nothing in another cluster.
            for reflector in reflectors {
                reflector.version = None;
            }
        }
        Ok(())
    }

    async fn reflectors(&self) -> Result<Vec<Reflector>, SetupError> {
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
        let mut places = BTreeSet::new();
        for &resource in &self.resources {
            match resource {
                Resource::Node | Resource::Namespace => _ = places.insert(("", resource)),
                _ => places.extend(namespaces.iter().map(|namespace| (namespace.as_str(), resource))),
            }
        }
        let reflectors = places.into_iter().map(|(namespace, resource)| {
            let selector = self.selectors.get(&resource).cloned().unwrap_or_default();
            Reflector::new(resource, namespace, selector)
        });
        Ok(reflectors.collect())
    }
}
