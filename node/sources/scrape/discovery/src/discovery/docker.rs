//! `docker_sd_configs`: the ports of the containers that a Docker daemon runs.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use quorate_outgoing::{HttpConfig, MaskedUrl};
use quorate_series::Labels;
use quorate_yaml::Fields;
use serde_json::{Value, json};

use super::discoverer::{ApiError, Discoverer, TIMEOUT};
use super::inventory::{Filter, Inventory, InventoryTooLarge, read_port};
use super::meta::{Meta, items, text};
use crate::http_client::{HttpClient, HttpError, blocking, with_query};
use crate::keys::{Keys as _, Reading};

/// The maximum length of a chain of containers that each use the network of the next. The bound also ends a cycle.
const MAX_SHARING_DEPTH: usize = 16;

/// Why the containers of a daemon can't be listed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DockerError {
    #[error(transparent)]
    Ping(#[from] HttpError),
    #[error("can't list the {what}: {source}")]
    List { what: &'static str, source: ApiError },
    #[error(transparent)]
    TooLarge(#[from] InventoryTooLarge),
}

pub(super) struct Docker {
    base: String,
    client: HttpClient,
    /// The filters in the daemon's JSON form, or empty if there are none.
    filters: String,
    addressing: Addressing,
    pub every: Duration,
    pub warnings: Vec<String>,
}

/// The keys that say how a container becomes targets.
#[derive(Clone)]
struct Addressing {
    port: String,
    host_networking_host: String,
    match_first_network: bool,
}

impl Docker {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Docker {
        let host = fields.text("host");
        let given = HttpClient::read(fields, reading);
        let mut warnings = Vec::new();
        if !host.starts_with("http") && given.config != HttpConfig::default() {
            warnings.push("the keys for logins, TLS and proxies are ignored unless `host` begins with http:// or https://".into());
        }
        let plain = HttpClient::new(HttpConfig::default());
        let (base, client) = match host.split_once("://").filter(|(_, address)| !address.is_empty()) {
            Some(("http" | "https", _)) => (host.clone(), given),
            Some(("tcp", address)) => (format!("http://{address}"), plain),
            Some(("unix", path)) => {
                let path = reading.locate(path).unwrap_or_else(|_| {
                    fields.error(format!(
                        "the socket {path} is outside of what nodes may open for scraping; add this path to `scrape.folders` on every node"
                    ));
                    Default::default()
                });
                ("http://docker".into(), HttpClient::over_socket(path))
            }
            _ => {
                fields.error(format!(
                    "expected a `host` with unix://, tcp://, http:// or https://, found \"{}\"",
                    MaskedUrl::new(&host)
                ));
                (String::new(), plain)
            }
        };
        let mut filters: BTreeMap<String, BTreeMap<String, bool>> = BTreeMap::new();
        for Filter { name, values } in Filter::read_all(fields) {
            if values.is_empty() {
                warnings.push(format!("the filter {name:?} is ignored: it has no `values`"));
                continue;
            }
            filters
                .entry(name)
                .or_default()
                .extend(values.into_iter().map(|value| (value, true)));
        }
        Docker {
            base: base.trim_end_matches('/').to_owned(),
            client,
            filters: if filters.is_empty() {
                String::new()
            } else {
                json!(filters).to_string()
            },
            addressing: Addressing {
                port: read_port(fields),
                host_networking_host: fields.text_or("host_networking_host", "localhost"),
                match_first_network: fields.switch("match_first_network").unwrap_or(true),
            },
            every: fields.refresh_interval(60),
            warnings,
        }
    }

    pub(super) async fn find(&self, discoverer: &Discoverer) -> Result<Vec<Labels>, DockerError> {
        let max_bytes = discoverer.options.max_body_bytes;
        let api = self.api(max_bytes).await?;
        let filters = (!self.filters.is_empty()).then_some(("filters", &*self.filters));
        let list = async |what: &'static str, url: String| {
            let listed = discoverer.json::<Vec<Value>>(&self.client, &url, &[]).await;
            listed.map_err(|source| DockerError::List { what, source })
        };
        let containers = list(
            "containers",
            with_query(&format!("{api}/containers/json"), filters),
        )
        .await?;
        let networks = list("networks", format!("{api}/networks")).await?;
        let addressing = self.addressing.clone();
        blocking(move || addressing.targets(&containers, &networks, max_bytes)).await
    }

    /// Returns the base URL with the daemon's own API version, if the daemon reports one. A fixed version wouldn't
    /// work, because daemons refuse versions that are too old or too new.
    async fn api(&self, max_bytes: usize) -> Result<String, HttpError> {
        let get = (Method::GET, Bytes::new());
        let url = format!("{}/_ping", self.base);
        let response = self.client.send(get, &url, &[], TIMEOUT, max_bytes).await?;
        let version = response
            .headers
            .get("api-version")
            .and_then(|value| value.to_str().ok());
        let is_version = |text: &&str| text.split('.').all(|part| part.parse::<u16>().is_ok());
        Ok(match version.filter(is_version) {
            Some(version) => format!("{}/v{version}", self.base),
            None => self.base.clone(),
        })
    }
}

type ById<'a> = HashMap<&'a str, &'a Value>;

fn by_id(objects: &[Value]) -> ById<'_> {
    objects
        .iter()
        .filter_map(|object| Some((object["Id"].as_str()?, object)))
        .collect()
}

impl Addressing {
    fn targets(
        &self,
        containers: &[Value],
        networks: &[Value],
        max_bytes: usize,
    ) -> Result<Vec<Labels>, DockerError> {
        let all = by_id(containers);
        let networks = by_id(networks);
        let mut found = Inventory::new(max_bytes);
        for container in containers.iter().filter(|it| !items(it, "/Names").is_empty()) {
            let mut common = Meta::new("__meta_docker_");
            common.copy(
                container,
                &[
                    ("container_id", "/Id"),
                    ("container_name", "/Names/0"),
                    ("container_image", "/Image"),
                    ("container_image_id", "/ImageID"),
                    ("container_network_mode", "/HostConfig/NetworkMode"),
                ],
            );
            common.copy_all("container_label", &container["Labels"]);
            let ports = items(container, "/Ports").iter();
            let ports: Vec<_> = ports.filter(|port| port["Type"] == "tcp").collect();
            let count = if self.match_first_network { 1 } else { usize::MAX };
            for endpoint in endpoints(container, &all).into_values().take(count) {
                let mut meta = common.clone();
                if let Some(network) = networks.get(&*text(endpoint, "/NetworkID")) {
                    describe_network(&mut meta, network);
                }
                let ip = Some(text(endpoint, "/IPAddress")).filter(|ip| !ip.is_empty());
                let ip = ip.unwrap_or_else(|| text(endpoint, "/GlobalIPv6Address"));
                meta.set("network_ip", &ip);
                for port in &ports {
                    let mut meta = meta.clone();
                    meta.copy(port, &[("port_private", "/PrivatePort")]);
                    if port["PublicPort"].as_u64() > Some(0) {
                        meta.copy(port, &[("port_public", "/PublicPort"), ("port_public_ip", "/IP")]);
                    }
                    found.add(meta.at(&ip, &text(port, "/PrivatePort")))?;
                }
                if ports.is_empty() {
                    found.add(match &*text(container, "/HostConfig/NetworkMode") {
                        "host" => meta.at(&self.host_networking_host, ""),
                        _ => meta.at(&ip, &self.port),
                    })?;
                }
            }
        }
        Ok(found.targets)
    }
}

fn describe_network(meta: &mut Meta, network: &Value) {
    meta.copy(
        network,
        &[
            ("network_id", "/Id"),
            ("network_name", "/Name"),
            ("network_scope", "/Scope"),
        ],
    );
    for (name, key) in [("network_internal", "Internal"), ("network_ingress", "Ingress")] {
        meta.set(name, &(network[key] == true).to_string());
    }
    meta.copy_all("network_label", &network["Labels"]);
}

/// Returns the container's endpoints by network name. A container that shares the network of another container has that
/// container's endpoints.
fn endpoints<'a>(mut container: &'a Value, all: &ById<'a>) -> BTreeMap<&'a String, &'a Value> {
    for _ in 0..MAX_SHARING_DEPTH {
        let own = container["NetworkSettings"]["Networks"].as_object();
        if let Some(own) = own.filter(|own| !own.is_empty()) {
            return own.iter().filter(|(_, endpoint)| !endpoint.is_null()).collect();
        }
        let mode = text(container, "/HostConfig/NetworkMode");
        let Some(other) = mode.strip_prefix("container:").and_then(|id| all.get(id)) else {
            break;
        };
        container = other;
    }
    BTreeMap::new()
}
