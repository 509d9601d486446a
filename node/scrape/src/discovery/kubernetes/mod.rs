//! `kubernetes_sd_configs`: lists the objects of a role, and then watches them.
//!
//! A watch is asked to end after a few seconds, and the next one goes on where it ended. So each is a plain request
//! with a bounded answer. Prometheus collects changes for as long.

mod kubeconfig;
mod targets;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_outgoing::{HttpConfig, TlsConfig};
use quorate_yaml::Fields;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use self::kubeconfig::Kubeconfig;
use super::meta::{host_port, text};
use super::{RETRY, Seeker, TIMEOUT, unexpected_json};
use crate::http_client::{HttpClient, blocking, escape_path, with_query};
use crate::keys::{Keys as _, Reading, named};

/// Where a pod finds its login.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const VERSION: &str = "/metadata/resourceVersion";
const WATCH_SECONDS: &str = "5";
const OBJECTS_PER_PAGE: &str = "500";
/// Shortest time between two watches, if the server ends them at once.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Node,
    Pod,
    Service,
    Endpoints,
    EndpointSlice,
    Ingress,
    Namespace,
}

const ROLES: [(&str, Resource); 6] = [
    ("node", Resource::Node),
    ("pod", Resource::Pod),
    ("service", Resource::Service),
    ("endpoints", Resource::Endpoints),
    ("endpointslice", Resource::EndpointSlice),
    ("ingress", Resource::Ingress),
];

impl Resource {
    /// In a namespace, or in all if it is empty.
    fn path(self, namespace: &str) -> String {
        let (group, plural) = match self {
            Resource::Node => return "/api/v1/nodes".into(),
            Resource::Namespace => return "/api/v1/namespaces".into(),
            Resource::Pod => ("api", "pods"),
            Resource::Service => ("api", "services"),
            Resource::Endpoints => ("api", "endpoints"),
            Resource::EndpointSlice => ("apis/discovery.k8s.io", "endpointslices"),
            Resource::Ingress => ("apis/networking.k8s.io", "ingresses"),
        };
        match namespace {
            "" => format!("/{group}/v1/{plural}"),
            _ => format!("/{group}/v1/namespaces/{}/{plural}", escape_path(namespace)),
        }
    }
}

/// By resource, namespace and name.
type Objects = BTreeMap<(Resource, String, String), Arc<Value>>;

pub(super) struct Kubernetes {
    /// Without it and a `kubeconfig`: the cluster that this runs in.
    api_server: String,
    kubeconfig: Option<Kubeconfig>,
    client: HttpClient,
    role: Resource,
    /// The role, and what its targets take labels from.
    resources: Vec<Resource>,
    namespaces: Vec<String>,
    own_namespace: bool,
    selectors: BTreeMap<Resource, [(&'static str, String); 2]>,
}

/// The server that is asked.
struct Api {
    url: String,
    client: HttpClient,
}

/// A copy of the objects behind one path.
struct Mirror {
    resource: Resource,
    path: String,
    /// `None` until they were listed.
    objects: Option<Objects>,
    /// Where a watch goes on. `None`: they have to be listed.
    version: Option<String>,
}

fn read_role(fields: &mut Fields<'_>) -> Resource {
    let role = named(&ROLES, &fields.text("role"));
    role.map_err(|what| fields.mistake(format!("`role`: {what}")))
        .map_or(Resource::Pod, |(_, role)| role)
}

impl Kubernetes {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Kubernetes {
        let (mistakes, role) = (fields.mistakes(), read_role(fields));
        let kubeconfig_file = fields
            .scalar("kubeconfig_file")
            .filter(|(_, name)| !name.is_empty());
        let mut new = Kubernetes {
            api_server: fields.text("api_server"),
            kubeconfig: kubeconfig_file
                .and_then(|(node, name)| reading.file(node, name, mistakes))
                .map(|path| Kubeconfig::new(path, reading)),
            client: HttpClient::read(fields, reading),
            role,
            resources: vec![role],
            namespaces: Vec::new(),
            own_namespace: false,
            selectors: BTreeMap::new(),
        };
        if matches!(role, Resource::Endpoints | Resource::EndpointSlice) {
            new.resources.extend([Resource::Pod, Resource::Service]);
        }
        if let Some(node) = fields.take("attach_metadata") {
            let mut attach = Fields::of(node, mistakes);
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
            let mut namespaces = Fields::of(node, mistakes);
            new.namespaces = namespaces.strings("names");
            new.own_namespace = namespaces.switch("own_namespace") == Some(true);
            namespaces.finish();
        }
        for node in fields.list("selectors") {
            let mut selector = Fields::of(node, mistakes);
            let of = read_role(&mut selector);
            let parameters = [
                ("labelSelector", selector.text("label")),
                ("fieldSelector", selector.text("field")),
            ];
            let terms = parameters[1].1.replace("\\,", "");
            if let Some(term) = terms
                .split(',')
                .find(|term| !term.is_empty() && !term.contains('='))
            {
                selector.mistake(format!(
                    "`field`: expected name=value or name!=value, found {term:?}"
                ));
            }
            if new.selectors.insert(of, parameters).is_some() || !new.resources.contains(&of) {
                selector.mistake(
                    format!("expected at most one selector for each of {:?}", new.resources).to_lowercase(),
                );
            }
            selector.finish();
        }
        if kubeconfig_file.is_some() {
            if !new.api_server.is_empty() || new.own_namespace || new.client.config != HttpConfig::default() {
                fields.mistake("`kubeconfig_file` takes no `api_server`, `own_namespace` or keys of HTTP");
            }
        } else if new.api_server.is_empty() {
            new.use_service_account(fields, reading);
        } else if new.own_namespace {
            fields.mistake("`own_namespace` and `api_server` are both given; keep one");
        }
        new
    }

    fn use_service_account(&mut self, fields: &Fields<'_>, reading: &Reading) {
        let config = &mut self.client.config;
        if *config != HttpConfig::default() {
            fields.mistake("logins and certificates need an `api_server`");
        }
        if let Some(account) = reading.file(fields.node, ACCOUNT, fields.mistakes()) {
            config.bearer_token_file = Some(account.join("token"));
            config.tls_config = Some(TlsConfig {
                ca_file: Some(account.join("ca.crt")),
                ..TlsConfig::default()
            });
        }
    }

    pub(super) async fn follow(&self, seeker: &Seeker) {
        let mut mirrors = match self.mirrors().await {
            Ok(mirrors) => mirrors,
            Err(why) => return seeker.tell(Vec::new(), Some(why)),
        };
        let (mut found, mut api) = (Vec::new(), None);
        loop {
            let began = Instant::now();
            let renewed = self.renew(&mut api, &mut mirrors).await;
            let Some(api) = &api else {
                seeker.tell_and_pause(Vec::new(), renewed.err(), RETRY).await;
                continue;
            };
            let outcomes = join_all(mirrors.iter_mut().map(|mirror| self.refresh(api, mirror, seeker))).await;
            // Without their pods and services, endpoints would get other labels than on other nodes.
            let is_missing = |mirror: &Mirror| mirror.objects.is_none() && mirror.resource != self.role;
            if outcomes.contains(&Ok(true)) && !mirrors.iter().any(is_missing) {
                let objects = mirrors
                    .iter()
                    .filter_map(|mirror| mirror.objects.clone())
                    .flatten()
                    .collect();
                let role = self.role;
                found = blocking(move || targets::of(role, &objects)).await;
            }
            let problem = renewed
                .err()
                .or_else(|| outcomes.into_iter().find_map(Result::err));
            let pause = if problem.is_some() { RETRY } else { PAUSE };
            seeker.tell(found.clone(), problem);
            sleep_until(began + pause).await;
        }
    }

    /// Takes over what has changed in a kubeconfig. While that is broken, the last good one counts.
    async fn renew(&self, api: &mut Option<Api>, mirrors: &mut [Mirror]) -> Result<(), String> {
        let (url, client) = match self.kubeconfig.clone() {
            Some(kubeconfig) => {
                let (url, config) = blocking(move || kubeconfig.read()).await?;
                (url, HttpClient::new(config))
            }
            None => (self.server()?, self.client.clone()),
        };
        if api
            .as_ref()
            .is_none_or(|old| old.url != url || old.client.config != client.config)
        {
            *api = Some(Api { url, client });
            // Versions mean nothing in another cluster.
            for mirror in mirrors {
                mirror.version = None;
            }
        }
        Ok(())
    }

    fn server(&self) -> Result<String, String> {
        let variable = |name| {
            std::env::var(name)
                .map_err(|_| format!("{name} isn't set; outside of Kubernetes, give an `api_server`"))
        };
        Ok(match self.api_server.trim_end_matches('/') {
            "" => format!(
                "https://{}",
                host_port(
                    &variable("KUBERNETES_SERVICE_HOST")?,
                    &variable("KUBERNETES_SERVICE_PORT")?
                )
            ),
            url if url.contains("://") => url.to_owned(),
            host if self.client.config.tls_config.is_some() => format!("https://{host}"),
            host => format!("http://{host}"),
        })
    }

    async fn mirrors(&self) -> Result<Vec<Mirror>, String> {
        let mut namespaces = self.namespaces.clone();
        if self.own_namespace {
            let own = tokio::fs::read_to_string(format!("{ACCOUNT}/namespace")).await;
            namespaces.push(
                own.map_err(|error| format!("{ACCOUNT}/namespace: {error}"))?
                    .trim()
                    .to_owned(),
            );
        }
        if namespaces.is_empty() {
            namespaces.push(String::new());
        }
        let mut paths = BTreeMap::new();
        for &resource in &self.resources {
            paths.extend(
                namespaces
                    .iter()
                    .map(|namespace| (resource.path(namespace), resource)),
            );
        }
        Ok(paths
            .into_iter()
            .map(|(path, resource)| Mirror {
                resource,
                path,
                objects: None,
                version: None,
            })
            .collect())
    }

    /// Whether the objects have changed.
    async fn refresh(&self, api: &Api, mirror: &mut Mirror, seeker: &Seeker) -> Result<bool, String> {
        // Whatever is wrong with a watch, a list repairs it or says why not.
        if let Some(version) = mirror.version.take()
            && let Ok(has_changed) = self.watch(api, mirror, version, seeker).await
        {
            return Ok(has_changed);
        }
        let listed = self.list(api, mirror, seeker).await;
        listed
            .map(|()| true)
            .map_err(|why| format!("{}: {why}", mirror.resource.path("")))
    }

    async fn list(&self, api: &Api, mirror: &mut Mirror, seeker: &Seeker) -> Result<(), String> {
        let (mut objects, mut next) = (Objects::new(), String::new());
        loop {
            let url = self.url(api, mirror, &[("limit", OBJECTS_PER_PAGE), ("continue", &next)]);
            let mut page: Value = seeker.json(&api.client, &url, &[]).await?;
            let items = page.get_mut("items").ok_or("the answer is no list of objects")?;
            objects.extend(
                items
                    .as_array_mut()
                    .into_iter()
                    .flatten()
                    .map(|item| entry(mirror.resource, item.take())),
            );
            next = text(&page, "/metadata/continue").into();
            if next.is_empty() {
                (mirror.objects, mirror.version) = (Some(objects), Some(text(&page, VERSION).into()));
                return Ok(());
            }
        }
    }

    async fn watch(
        &self,
        api: &Api,
        mirror: &mut Mirror,
        mut version: String,
        seeker: &Seeker,
    ) -> Result<bool, String> {
        let parameters = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", WATCH_SECONDS),
            ("resourceVersion", &version),
        ];
        let url = self.url(api, mirror, &parameters);
        let answer = api
            .client
            .get(&url, &[], TIMEOUT, seeker.options.max_body_bytes)
            .await?;
        let events = blocking(move || {
            serde_json::Deserializer::from_slice(&answer.body)
                .into_iter()
                .collect::<Result<Vec<Value>, _>>()
        });
        let (objects, mut has_changed) = (mirror.objects.get_or_insert_default(), false);
        for mut event in events.await.map_err(|error| unexpected_json(&error))? {
            let (key, object) = entry(
                mirror.resource,
                event.get_mut("object").map(Value::take).unwrap_or_default(),
            );
            version = text(&object, VERSION).into();
            match event["type"].as_str() {
                Some("BOOKMARK") => continue,
                Some("ADDED" | "MODIFIED") => objects.insert(key, object),
                Some("DELETED") => objects.remove(&key),
                _ => return Err("the watch has expired".into()),
            };
            has_changed = true;
        }
        mirror.version = Some(version);
        Ok(has_changed)
    }

    fn url(&self, api: &Api, mirror: &Mirror, parameters: &[(&str, &str)]) -> String {
        let selectors = self.selectors.get(&mirror.resource).into_iter().flatten();
        let all = selectors
            .map(|(name, value)| (*name, &**value))
            .chain(parameters.iter().copied());
        with_query(
            &format!("{}{}", api.url, mirror.path),
            all.filter(|(_, value)| !value.is_empty()),
        )
    }
}

/// An object with its key, and without its largest parts, which no label is made of.
fn entry(resource: Resource, mut object: Value) -> ((Resource, String, String), Arc<Value>) {
    for unused in [
        "/metadata/managedFields",
        "/spec/volumes",
        "/spec/affinity",
        "/spec/tolerations",
        "/status/images",
    ] {
        object.pointer_mut(unused).map(Value::take);
    }
    for list in [
        "/spec/containers",
        "/spec/initContainers",
        "/status/containerStatuses",
        "/status/initContainerStatuses",
    ] {
        let containers = object
            .pointer_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for container in containers.filter_map(Value::as_object_mut) {
            container.retain(|key, _| ["name", "image", "ports", "containerID"].contains(&key.as_str()));
        }
    }
    let key = (
        resource,
        text(&object, "/metadata/namespace").into(),
        text(&object, "/metadata/name").into(),
    );
    (key, Arc::new(object))
}
