//! An object of Kubernetes, as it is kept in memory.

use std::collections::BTreeMap;
use std::fmt;

use quorate_config::OperatorConfig;
use quorate_scrape_discovery::kubernetes::{Resource, related, trim};
pub(crate) use quorate_scrape_discovery::kubernetes::{items, text};
use quorate_sorting::Order as _;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::condition::Condition;

/// A kind of object that is watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    ServiceMonitor,
    PodMonitor,
    Probe,
    ScrapeConfig,
    PrometheusRule,
    AlertmanagerConfig,
    /// A ConfigMap that has dashboards.
    ConfigMap,
    PersistentVolumeClaim,
    /// A built-in kind from which scrape targets are discovered.
    Core(Resource),
}

/// The API group of the Prometheus operator's kinds.
pub(crate) const GROUP: &str = "monitoring.coreos.com";
/// The name of Quorate's entry in an object's `status.bindings`.
pub(crate) const BINDING: &str = "quorate";

impl Kind {
    /// The kinds that become scrape jobs.
    pub(crate) const MONITORS: [Kind; 4] = [
        Kind::ServiceMonitor,
        Kind::PodMonitor,
        Kind::Probe,
        Kind::ScrapeConfig,
    ];
    /// The kinds that the Prometheus operator defines.
    pub(crate) const CUSTOM: [Kind; 6] = [
        Kind::ServiceMonitor,
        Kind::PodMonitor,
        Kind::Probe,
        Kind::ScrapeConfig,
        Kind::PrometheusRule,
        Kind::AlertmanagerConfig,
    ];

    /// The kinds whose objects belong to tenants.
    pub(crate) fn of_tenants() -> impl Iterator<Item = Kind> {
        Kind::CUSTOM.into_iter().chain([Kind::ConfigMap])
    }

    /// Whether this kind's CRD, or the permission to list it, may be missing without counting as a failure. Many
    /// clusters lack the CRDs of these kinds, and many roles lack the permission.
    pub(crate) fn is_optional(self) -> bool {
        matches!(self, Kind::Probe | Kind::ScrapeConfig | Kind::AlertmanagerConfig)
    }

    /// Returns the label selector that objects of this kind have to match.
    pub(crate) fn selector(self, config: &OperatorConfig) -> &str {
        match self {
            Kind::Core(_) | Kind::PersistentVolumeClaim => "",
            Kind::ConfigMap => &config.dashboard_selector,
            _ => &config.selector,
        }
    }

    /// Returns the kind's `apiVersion`. The result is not valid for `Core`.
    pub(crate) fn api_version(self) -> String {
        match self {
            Kind::ConfigMap | Kind::PersistentVolumeClaim => "v1".into(),
            Kind::ScrapeConfig | Kind::AlertmanagerConfig => format!("{GROUP}/v1alpha1"),
            _ => format!("{GROUP}/v1"),
        }
    }

    /// Returns the API path of this kind's objects in a namespace, or in all namespaces if `namespace` is empty.
    pub(crate) fn path(self, namespace: &str) -> String {
        let root = match self {
            Kind::Core(resource) => return resource.path(namespace),
            Kind::ConfigMap | Kind::PersistentVolumeClaim => "api",
            _ => "apis",
        };
        let plural = format!("{self}s").to_lowercase();
        collection_path(&format!("/{root}/{}", self.api_version()), namespace, &plural)
    }
}

/// Returns the API path of a collection in a namespace, or in all namespaces if `namespace` is empty.
pub(crate) fn collection_path(version: &str, namespace: &str, plural: &str) -> String {
    match namespace {
        "" => format!("{version}/{plural}"),
        _ => format!("{version}/namespaces/{namespace}/{plural}"),
    }
}

/// Identifies an object among the objects of all kinds.
pub(crate) type Key = (Kind, Name);

impl fmt::Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Kind::Core(resource) => write!(out, "{resource:?}"),
            custom => write!(out, "{custom:?}"),
        }
    }
}

/// Identifies an object among those of its kind.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    /// The namespace, which is empty for a Node.
    pub namespace: String,
    pub name: String,
}

impl Name {
    pub(crate) fn new(namespace: &str, name: &str) -> Name {
        Name {
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// Reads `NAMESPACE/NAME`.
    pub(crate) fn parse(text: &str) -> Option<Name> {
        text.split_once('/')
            .map(|(namespace, name)| Name::new(namespace, name))
    }

    /// Hashes the name together with its kind. A collision only causes needless work.
    pub(crate) fn hash(&self, resource: Resource) -> u64 {
        xxh3_64(format!("{resource:?}/{self}").as_bytes())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.namespace, self.name)
    }
}

/// The labels of an object. Unlike in a series, a label's value may be empty.
pub(crate) type ObjectLabels = BTreeMap<String, String>;

/// The parts of an object that Quorate uses. An update that changes none of these parts can be ignored.
#[derive(PartialEq)]
pub(crate) struct Object {
    pub labels: ObjectLabels,
    /// The Service that Endpoints or an EndpointSlice belong to.
    pub service: Option<Name>,
    /// The [hashes](Name::hash) of the objects from which this object's targets take labels.
    pub related: Box<[u64]>,
    /// The data that is needed to write the object's status. Only an object that belongs to a tenant has it.
    pub identity: Option<Box<Identity>>,
    pub condition: Condition,
    /// The object as JSON text, which takes a tenth of the memory of a parsed tree.
    json: Box<str>,
}

/// Identifies one version of an object, and records what its status says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub uid: String,
    pub generation: u64,
    /// Whether the object's `status.bindings` has [`BINDING`].
    pub has_binding: bool,
}

impl Object {
    pub(crate) fn new(kind: Kind, mut value: Value) -> (Name, Object) {
        let metadata = &value["metadata"];
        let name = Name::new(text(&metadata["namespace"]), text(&metadata["name"]));
        let labels = metadata["labels"].as_object().into_iter().flatten();
        let labels = labels
            .map(|(key, value)| (key.clone(), text(value).to_owned()))
            .collect();
        let mut service = None;
        let mut hashes = Vec::new();
        let mut identity = None;
        let mut condition = Condition::Ordinary;
        if kind == Kind::PersistentVolumeClaim {
            condition = Condition::of_claim(&value);
            value = Value::Null;
        } else if let Kind::Core(resource) = kind {
            condition = Condition::of(resource, &value);
            trim(resource, &mut value);
            for (resource, namespace, name) in related(resource, &value) {
                let name = Name { namespace, name };
                hashes.push(name.hash(resource));
                if resource == Resource::Service {
                    service = Some(name);
                }
            }
        } else {
            let mut bindings = items(&value["status"]["bindings"]).iter();
            identity = Some(Box::new(Identity {
                uid: text(&metadata["uid"]).to_owned(),
                generation: metadata["generation"].as_u64().unwrap_or_default(),
                has_binding: bindings.any(|binding| binding["name"] == BINDING),
            }));
            let binary = value["binaryData"].as_object().into_iter().flatten();
            let spec = match kind {
                Kind::ConfigMap => {
                    json!({"data": value["data"], "binary": Vec::from_iter(binary.map(|(key, _)| key))})
                }
                _ => value["spec"].clone(),
            };
            value = json!({"created": metadata["creationTimestamp"], "spec": spec});
        }
        let object = Object {
            labels,
            service,
            related: hashes.into(),
            identity,
            condition,
            json: value.to_string().into(),
        };
        (name, object)
    }

    /// Returns a hash that distinguishes the versions of an object. The object's labels are not included in the hash.
    pub(crate) fn digest(&self) -> u64 {
        xxh3_64(self.json.as_bytes())
    }

    /// Parses the object's JSON. For an object of a tenant, the result has only `created` and `spec`.
    pub(crate) fn value(&self) -> Value {
        serde_json::from_str(&self.json).unwrap_or_default()
    }
}

/// Returns JSON that is also valid YAML, by escaping the characters that YAML doesn't allow literally.
pub(crate) fn to_yaml(value: &Value) -> String {
    let mut yaml = String::new();
    for character in format!("{value:#}").chars() {
        match character {
            '\u{7f}'..='\u{a0}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                yaml.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            _ => yaml.push(character),
        }
    }
    yaml
}

/// Orders items round-robin by namespace, so that a namespace with many items doesn't push the others to the end.
pub(crate) fn in_turns<T>(all: impl IntoIterator<Item = T>, namespace: impl Fn(&T) -> &str) -> Vec<T> {
    let mut counts = BTreeMap::<String, usize>::new();
    let mut ranked = Vec::new();
    for one in all {
        let count = counts.entry(namespace(&one).to_owned()).or_default();
        *count += 1;
        ranked.push((*count, one));
    }
    ranked.order_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, one)| one).collect()
}
