//! The job of a ScrapeConfig, which has its own service discovery.

use quorate_alerting::notify::file_key;
use quorate_scrape_discovery::kubernetes::ApiServer;
use serde_json::{Value, json};

use super::{Context, Draft};
use crate::object::{items, text, to_yaml};
use crate::spec::{Fields, Keys, put, snake_case};

/// The maximum number of service discovery entries in one object. They are limited because each runs on every node. An
/// entry for Kubernetes counts once for each namespace that it names.
const MAX_DISCOVERIES: usize = 32;

const OF_JOB: [(&str, &str); 10] = [
    ("scrapeInterval", "scrape_interval"),
    ("scrapeTimeout", "scrape_timeout"),
    ("metricsPath", "metrics_path"),
    ("scheme", "scheme"),
    ("params", "params"),
    ("honorLabels", "honor_labels"),
    ("honorTimestamps", "honor_timestamps"),
    ("trackTimestampsStaleness", "track_timestamps_staleness"),
    ("enableCompression", "enable_compression"),
    ("staticConfigs", "static_configs"),
];
const DISCOVERIES: [&str; 7] = [
    "consulSDConfigs",
    "dnsSDConfigs",
    "dockerSDConfigs",
    "ec2SDConfigs",
    "fileSDConfigs",
    "httpSDConfigs",
    "kubernetesSDConfigs",
];
/// The fields of a discovery that name a Secret, each with Prometheus's key for the Secret's value.
const SECRETS: [(&str, &str); 3] = [
    ("tokenRef", "token"),
    ("accessKey", "access_key"),
    ("secretKey", "secret_key"),
];

pub(super) fn read(spec: &mut Fields<'_>, context: &mut Context<'_>) -> Draft {
    let mut draft = Draft::new(format!("scrapeConfig/{}", context.name), spec, &OF_JOB, context);
    let job = spec.text("jobName");
    let job = job.map(|job| json!({"target_label": "job", "replacement": job}));
    draft.relabel(Vec::from_iter(job), spec, "relabelings");
    for (field, key) in [
        ("nameValidationScheme", "metric_name_validation_scheme"),
        ("nameEscapingScheme", "metric_name_escaping_scheme"),
    ] {
        let scheme = spec.text(field).map(|scheme| scheme.to_lowercase());
        put(
            &mut draft.job,
            key,
            scheme.map(|scheme| scheme.replace("allowutf8", "allow-utf-8")),
        );
    }
    let mut count = 0;
    for field in spec
        .keys()
        .into_iter()
        .filter(|field| field.ends_with("SDConfigs"))
    {
        let entries = spec.sections(&field).into_iter().take(MAX_DISCOVERIES + 1);
        let entries = Vec::from_iter(entries.map(|entry| discovery(entry, context)));
        count += entries
            .iter()
            .map(|entry| items(&entry["namespaces"]["names"]).len().max(1))
            .sum::<usize>();
        if entries.is_empty() {
            continue;
        } else if !DISCOVERIES.contains(&field.as_str()) {
            let known = DISCOVERIES.join(", ");
            spec.error(
                &field,
                &format!("this service discovery is not supported; these are: {known}"),
            );
        } else if count > MAX_DISCOVERIES {
            spec.error(
                &field,
                &format!("an object may have at most {MAX_DISCOVERIES} entries of service discovery, or namespaces in them"),
            );
        } else if !context.owner.is_trusted && entries.iter().any(names_file) {
            spec.error(
                &field,
                "only objects in operator.trusted_namespaces may name files",
            );
        } else {
            if field == "kubernetesSDConfigs" && !entries.iter().all(|entry| may_discover(entry, context)) {
                let what = "it would find objects of other tenants; list namespaces of this tenant in `namespaces.names`, \
                            give an `apiServer`, or move it to one of operator.trusted_namespaces";
                spec.error(&field, what);
            } else if field == "kubernetesSDConfigs"
                && entries.iter().any(|entry| entry["api_server"].is_null())
                && ApiServer::of_pod().is_err()
            {
                spec.error(&field, "this node runs in no pod, and operator.kubeconfig_file isn't used here; give an `apiServer`");
            }
            draft.job.insert(snake_case(&field), entries.into());
        }
    }
    draft
}

fn discovery(mut fields: Fields<'_>, context: &mut Context<'_>) -> Value {
    let mut keys = Keys::new();
    context.references.http(&mut fields, &mut keys);
    for (field, key) in SECRETS {
        put(&mut keys, key, context.references.secret(&mut fields, field));
    }
    // The keys within `nodeMeta` are chosen by the user, so they aren't converted to snake case.
    put(&mut keys, "node_meta", fields.take("nodeMeta"));
    fields.finish_into(&mut keys);
    let mut entry = Value::Object(keys);
    // Check the converted keys rather than the original fields, because several spellings of a field lead to one key.
    let interval = quorate_config::duration::parse(text(&entry["refresh_interval"]));
    // Zero is allowed, because it stands for the default.
    if interval.is_some_and(|interval| (1..1_000).contains(&interval.as_millis())) {
        fields.error("refreshInterval", "expected at least 1s");
    }
    let selectors = (0..items(&entry["selectors"]).len()).map(|at| format!("/selectors/{at}/role"));
    for pointer in selectors.chain(["/role".into(), "/scheme".into()]) {
        if let Some(Value::String(word)) = entry.pointer_mut(&pointer) {
            word.make_ascii_lowercase();
        }
    }
    entry
}

fn names_file(entry: &Value) -> bool {
    let mut entry = entry.clone();
    // Ignore `node_meta`: its keys are metadata of Consul's nodes, and never name files.
    entry["node_meta"] = Value::Null;
    file_key(&to_yaml(&entry)) != Ok(None)
}

/// Whether a Kubernetes discovery is allowed. If its owner is untrusted and it uses this node's service account, it
/// must not see more than a monitor in the same namespace could.
fn may_discover(entry: &Value, Context { owner, config, .. }: &Context<'_>) -> bool {
    let is_own = |namespace: &str| config.tenant_of(namespace) == Some(owner.tenant);
    let names = items(&entry["namespaces"]["names"]);
    let is_confined = entry["role"] != "node"
        && entry["namespaces"]["own_namespace"] != true
        && !names.is_empty()
        && names
            .iter()
            .all(|name| !text(name).is_empty() && is_own(text(name)));
    let has_all_namespaces = is_own("*") && config.tenants().len() == 1;
    owner.is_trusted || has_all_namespaces || is_confined || entry["api_server"].is_string()
}
