//! `consul_sd_configs`: the instances of services in Consul's catalog.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_outgoing::{BasicAuth, HeaderValues, Secret};
use quorate_series::Labels;
use quorate_yaml::Fields;
use serde_json::Value;

use super::discoverer::{ApiError, Discoverer};
use super::meta::{Meta, items, text};
use crate::http_client::{HttpClient, escape_path, with_query};
use crate::keys::{Keys as _, Reading};

/// How many services are requested concurrently.
const MAX_REQUESTS: usize = 8;

pub(super) struct Consul {
    /// The URL up to and including `/v1`.
    base: String,
    client: HttpClient,
    datacenter: String,
    /// The parameters of every request to the catalog.
    scope: Vec<(&'static str, String)>,
    services: Vec<String>,
    tags: Vec<String>,
    tag_separator: String,
    filter: String,
    health_filter: String,
    pub every: Duration,
}

impl Consul {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Consul {
        let scheme = fields.one_of("scheme", &["http", "https"]).unwrap_or("http");
        let mut base = fields.text_or("server", "localhost:8500");
        if base.trim().is_empty() {
            fields.error("expected a `server`");
        }
        if !base.contains("://") {
            base = format!("{scheme}://{base}");
        }
        let base = format!(
            "{}/{}",
            base.trim_end_matches('/'),
            fields.text("path_prefix").trim_matches('/')
        );
        let mut client = HttpClient::read(fields, reading);
        let token = fields.text("token");
        let username = fields.text("username");
        let password = fields.text("password");
        if !token.is_empty() {
            let values = HeaderValues {
                secrets: vec![Secret::new(token)],
                ..HeaderValues::default()
            };
            client
                .config
                .http_headers
                .get_or_insert_default()
                .insert("x-consul-token".into(), values);
        }
        if !username.is_empty() || !password.is_empty() {
            let login = BasicAuth {
                username: Some(username),
                password: Some(Secret::new(password)),
                ..BasicAuth::default()
            };
            if client.config.basic_auth.replace(login).is_some() {
                fields.error("`username` and `basic_auth` are both given; keep one");
            }
        }
        let datacenter = fields.text("datacenter");
        let mut scope = vec![
            ("dc", datacenter.clone()),
            ("ns", fields.text("namespace")),
            ("partition", fields.text("partition")),
        ];
        scope.retain(|(_, value)| !value.is_empty());
        scope.extend(
            fields
                .map("node_meta")
                .iter()
                .map(|(name, value)| ("node-meta", format!("{name}:{value}"))),
        );
        if fields.switch("allow_stale").unwrap_or(true) {
            scope.push(("stale", String::new()));
        }
        Consul {
            base: format!("{}/v1", base.trim_end_matches('/')),
            client,
            datacenter,
            scope,
            services: fields.strings("services"),
            tags: fields.strings("tags"),
            tag_separator: fields.text_or("tag_separator", ","),
            filter: fields.text("filter"),
            health_filter: fields.text("health_filter"),
            every: fields.refresh_interval(30),
        }
    }

    pub(super) async fn find(&self, discoverer: &Discoverer) -> Result<Vec<Labels>, ApiError> {
        let mut services = self.services.clone();
        if services.is_empty() || !self.filter.is_empty() {
            let url = self.url("catalog/services", &self.filter, &[]);
            let mut all: BTreeMap<String, Option<Vec<String>>> =
                discoverer.json(&self.client, &url, &[]).await?;
            all.retain(|name, tags| {
                let has_tags = self
                    .tags
                    .iter()
                    .all(|tag| tags.as_ref().is_some_and(|tags| tags.contains(tag)));
                has_tags && (services.is_empty() || services.contains(name))
            });
            services = all.into_keys().collect();
        }
        let requests = stream::iter(services).map(|name| async move {
            let url = self.url(
                &format!("health/service/{}", escape_path(&name)),
                &self.health_filter,
                &self.tags,
            );
            let instances: Vec<Value> = discoverer.json(&self.client, &url, &[]).await?;
            Ok(instances
                .iter()
                .map(|instance| self.target(&name, instance))
                .collect::<Vec<_>>())
        });
        requests.buffered(MAX_REQUESTS).try_concat().await
    }

    fn url(&self, path: &str, filter: &str, tags: &[String]) -> String {
        let scope = self.scope.iter().map(|(name, value)| (*name, &**value));
        let filter = (!filter.is_empty()).then_some(("filter", filter));
        with_query(
            &format!("{}/{path}", self.base),
            scope.chain(filter).chain(tags.iter().map(|tag| ("tag", &**tag))),
        )
    }

    fn target(&self, service: &str, instance: &Value) -> Labels {
        let mut meta = Meta::new("__meta_consul_");
        meta.set("service", service);
        meta.copy(
            instance,
            &[
                ("address", "/Node/Address"),
                ("node", "/Node/Node"),
                ("dc", "/Node/Datacenter"),
                ("namespace", "/Service/Namespace"),
                ("partition", "/Service/Partition"),
                ("service_address", "/Service/Address"),
                ("service_port", "/Service/Port"),
                ("service_id", "/Service/ID"),
            ],
        );
        if !self.datacenter.is_empty() {
            meta.set("dc", &self.datacenter);
        }
        meta.copy_all("metadata", &instance["Node"]["Meta"]);
        meta.copy_all("tagged_address", &instance["Node"]["TaggedAddresses"]);
        meta.copy_all("service_metadata", &instance["Service"]["Meta"]);
        let tags: Vec<&str> = items(instance, "/Service/Tags")
            .iter()
            .filter_map(Value::as_str)
            .collect();
        meta.set(
            "tags",
            &format!("{0}{1}{0}", self.tag_separator, tags.join(&self.tag_separator)),
        );
        meta.set("health", health(items(instance, "/Checks")));
        let own = Some(text(instance, "/Service/Address")).filter(|address| !address.is_empty());
        meta.at(
            &own.unwrap_or_else(|| text(instance, "/Node/Address")),
            &text(instance, "/Service/Port"),
        )
    }
}

/// Returns the worst status among the checks.
fn health(checks: &[Value]) -> &'static str {
    let mut ids = checks.iter().map(|check| text(check, "/CheckID"));
    if ids.any(|id| id == "_node_maintenance" || id.starts_with("_service_maintenance:")) {
        return "maintenance";
    }
    let is_said = |status: &&str| checks.iter().any(|check| check["Status"] == *status);
    ["critical", "warning"]
        .into_iter()
        .find(is_said)
        .unwrap_or("passing")
}
