//! The objects of all watches, and which of them have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_config::Config;
use quorate_scrape_discovery::kubernetes::{self, ApiError, Resource};
use quorate_scrape_discovery::{DiscoveryHealth, ProviderHealth};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::connection::{Connection, RequestError};
use crate::kubelet;
use crate::object::{Key, Kind, Name, Object};
use crate::report::Report;

/// The number of kinds from which the targets of monitors are discovered: pods, services, endpoints, endpoint slices,
/// ingresses and nodes.
const CORE_KINDS: usize = 6;

/// What one watch covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Scope {
    pub kind: Kind,
    /// The namespace, or empty for the whole cluster.
    pub namespace: String,
}

pub(crate) type Update = kubernetes::Update<(Name, Object), RequestError>;

/// The objects that were added, changed or deleted.
pub(crate) type Changes = BTreeSet<Key>;

pub(crate) struct Store {
    config: Arc<Config>,
    connection: Arc<Connection>,
    updates: mpsc::Sender<(Scope, Update)>,
    watches: BTreeMap<Scope, Watch>,
    objects: BTreeMap<Kind, BTreeMap<Name, Object>>,
    changes: Changes,
    health: DiscoveryHealth,
    /// Placeholders in the discovery health, which count as unread providers until the monitors are listed. Until then,
    /// it is unknown which watches the monitors need. Without the placeholders, this node would seem healthier than a
    /// node that knows the monitors but has some failing watches.
    unknown_watches: Vec<ProviderHealth>,
    /// The name of the kubelets' Service, if there is one.
    pub kubelets: Option<Name>,
}

/// The state of one watch.
pub(crate) struct Watch {
    /// Whether the objects were listed, or listing them is forbidden. A list that is forbidden for this node is
    /// forbidden for every node, so it counts as empty.
    pub has_responded: bool,
    /// Whether the objects were listed, and haven't been dropped from the store since.
    pub is_listed: bool,
    /// Whether the objects are up to date with the API server. If not, they are the last known objects.
    pub is_current: bool,
    error: Option<RequestError>,
    /// The watch's entry in the discovery health. It is `None` if the watch only feeds the metrics about the states of
    /// Nodes and pods, because the failure of such a watch must not move targets to other nodes.
    health: Option<ProviderHealth>,
    _task: AbortOnDropHandle<()>,
}

impl Watch {
    fn set_needed(&mut self, is_needed: bool, all: &DiscoveryHealth) {
        if is_needed == self.health.is_some() {
            return;
        }
        self.health = is_needed.then(|| all.add_provider());
        if self.error.is_some() {
            self.note_failure();
        } else if self.has_responded {
            self.note_success();
        }
    }

    fn note_success(&mut self) {
        if let Some(health) = &mut self.health {
            health.note_success();
        }
    }

    fn note_failure(&mut self) {
        if let Some(health) = &mut self.health {
            health.note_failure();
        }
    }
}

impl Store {
    /// Creates the store. The caller must pass everything that arrives on the channel `updates` to [`Store::apply`].
    pub(crate) fn new(
        config: Arc<Config>,
        connection: Arc<Connection>,
        updates: mpsc::Sender<(Scope, Update)>,
        health: DiscoveryHealth,
    ) -> Store {
        let namespaces = config.operator.watched_namespaces.0.len().max(1);
        let mut store = Store {
            kubelets: Name::parse(&config.operator.kubelet_service),
            config,
            connection,
            updates,
            watches: BTreeMap::new(),
            objects: BTreeMap::new(),
            changes: Changes::new(),
            unknown_watches: (0..CORE_KINDS * namespaces)
                .map(|_| health.add_provider())
                .collect(),
            health,
        };
        store.derive_kubelets();
        store
    }

    /// Watches the kinds that belong to tenants, the `resources` from which targets are discovered, and the kinds in
    /// `with_states`. Stops all other watches.
    pub(crate) fn watch(&mut self, resources: &BTreeSet<Resource>, with_states: &[Kind]) {
        let mut scopes = BTreeSet::new();
        let config = &self.config.operator;
        let of_tenants = Kind::of_tenants().filter(|kind| {
            config.maps_namespaces() && (*kind != Kind::ConfigMap || !config.dashboard_selector.is_empty())
        });
        let needed = BTreeSet::from_iter(resources.iter().copied().map(Kind::Core).chain(of_tenants));
        for kind in needed.iter().chain(with_states).copied() {
            let mut namespaces = config.watched_namespaces.0.clone();
            if namespaces.is_empty() || kind == Kind::Core(Resource::Node) {
                namespaces = vec![String::new()];
            }
            scopes.extend(namespaces.into_iter().map(|namespace| Scope { kind, namespace }));
        }
        let unused: Vec<Scope> = self
            .watches
            .keys()
            .filter(|scope| !scopes.contains(scope))
            .cloned()
            .collect();
        for scope in unused {
            self.watches.remove(&scope);
            self.replace(&scope, Vec::new());
        }
        scopes.retain(|scope| !self.watches.contains_key(scope));
        for scope in scopes {
            let watch = Watch {
                has_responded: false,
                is_listed: false,
                is_current: false,
                error: None,
                health: None,
                _task: self.spawn_reflector(scope.clone()),
            };
            self.watches.insert(scope, watch);
        }
        for (scope, watch) in &mut self.watches {
            watch.set_needed(needed.contains(&scope.kind), &self.health);
        }
        let knows_monitors = Kind::MONITORS
            .into_iter()
            .flat_map(|kind| self.watches(kind))
            .all(|(_, watch)| {
                watch.has_responded || watch.health.as_ref().is_some_and(ProviderHealth::is_read)
            });
        if knows_monitors {
            self.unknown_watches.clear();
        }
    }

    fn spawn_reflector(&self, scope: Scope) -> AbortOnDropHandle<()> {
        let kind = scope.kind;
        let connection = &self.connection;
        let collection =
            connection.collection(kind.path(&scope.namespace), kind.selector(&self.config.operator));
        connection.follow((scope, collection), self.updates.clone(), move |value| {
            Object::new(kind, value)
        })
    }

    pub(crate) fn apply(&mut self, scope: &Scope, update: Update) {
        let may_be_undefined = self.may_be_undefined(scope.kind);
        let Some(watch) = self.watches.get_mut(scope) else {
            return;
        };
        match update {
            Update::Listed(objects) => {
                watch.has_responded = true;
                watch.is_listed = true;
                watch.note_success();
                self.replace(scope, objects);
            }
            Update::Watching => {
                watch.is_current = true;
                watch.error = None;
                watch.note_success();
            }
            Update::Changed(events) => {
                for event in events {
                    let (name, object) = event.object;
                    self.take_in(scope.kind, name, (!event.is_deleted).then_some(object));
                }
            }
            Update::Failed(error) => {
                match error {
                    RequestError::Api(ApiError::NotFound) if may_be_undefined => watch.note_success(),
                    RequestError::Api(ApiError::Forbidden)
                        if may_be_undefined && scope.kind.is_optional() =>
                    {
                        watch.note_success()
                    }
                    _ => watch.note_failure(),
                }
                let is_forbidden = matches!(error, RequestError::Api(ApiError::Forbidden));
                watch.has_responded |= is_forbidden;
                watch.is_current = false;
                watch.error = Some(error);
                // A watch without `health` only feeds the metrics about the states of Nodes and pods. No alert reports
                // its failure, so its objects are dropped rather than left to go stale.
                if is_forbidden && watch.health.is_none() {
                    watch.is_listed = false;
                    self.replace(scope, Vec::new());
                }
            }
        }
    }

    /// Whether a 404 may mean that the kind's CRD is missing. Kubernetes deletes the objects before their CRD, so a 404
    /// has another cause as long as some objects of the kind are known.
    fn may_be_undefined(&self, kind: Kind) -> bool {
        Kind::CUSTOM.contains(&kind) && self.all(kind).next().is_none()
    }

    fn replace(&mut self, scope: &Scope, objects: Vec<(Name, Object)>) {
        let listed: BTreeSet<&Name> = objects.iter().map(|(name, _)| name).collect();
        let is_gone = |name: &&Name| {
            (scope.namespace.is_empty() || scope.namespace == name.namespace) && !listed.contains(name)
        };
        let gone: Vec<Name> = self
            .all(scope.kind)
            .map(|(name, _)| name)
            .filter(is_gone)
            .cloned()
            .collect();
        for name in gone {
            self.take_in(scope.kind, name, None);
        }
        for (name, object) in objects {
            self.take_in(scope.kind, name, Some(object));
        }
    }

    /// Stores or deletes an object of the API server, unless the in-memory Service of the kubelets replaces that
    /// object.
    fn take_in(&mut self, kind: Kind, name: Name, mut object: Option<Object>) {
        if let Some(service) = &self.kubelets {
            let is_replaced = |object: &Object| kubelet::is_replaced(service, kind, &name, object);
            if self.get(kind, &name).is_some_and(is_replaced) {
                return;
            }
            object = object.filter(|object| !is_replaced(object));
        }
        self.set(kind, name, object);
    }

    fn set(&mut self, kind: Kind, name: Name, object: Option<Object>) {
        let objects = self.objects.entry(kind).or_default();
        if objects.get(&name) != object.as_ref() {
            self.changes.insert((kind, name.clone()));
            match object {
                Some(object) => objects.insert(name, object),
                None => objects.remove(&name),
            };
        }
    }

    fn derive_kubelets(&mut self) {
        if let Some(service) = self.kubelets.clone() {
            let nodes = self.all(Kind::Core(Resource::Node)).map(|(_, node)| node);
            for (kind, object) in kubelet::objects(&service, nodes) {
                self.set(kind, service.clone(), Some(object));
            }
        }
    }

    /// The changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Changes {
        if self
            .changes
            .iter()
            .any(|(kind, _)| *kind == Kind::Core(Resource::Node))
        {
            self.derive_kubelets();
        }
        std::mem::take(&mut self.changes)
    }

    pub(crate) fn get(&self, kind: Kind, name: &Name) -> Option<&Object> {
        self.objects.get(&kind)?.get(name)
    }

    pub(crate) fn all(&self, kind: Kind) -> impl Iterator<Item = (&Name, &Object)> {
        self.objects.get(&kind).into_iter().flatten()
    }

    /// Returns the watches of a kind, each with its namespace, which is empty for the whole cluster.
    pub(crate) fn watches(&self, kind: Kind) -> impl Iterator<Item = (&str, &Watch)> {
        let own = self.watches.iter().filter(move |(scope, _)| scope.kind == kind);
        own.map(|(scope, watch)| (scope.namespace.as_str(), watch))
    }

    /// Whether a watch is up to date with the API server. For an optional kind, a missing CRD counts as up to date,
    /// because it proves that there are no objects. A wrong server could respond with 404 too, so the CRD counts as
    /// missing only while another watch works.
    pub(crate) fn is_certain(&self, kind: Kind, watch: &Watch) -> bool {
        let is_undefined = matches!(watch.error, Some(RequestError::Api(ApiError::NotFound)));
        watch.is_current
            || (is_undefined
                && kind.is_optional()
                && self.may_be_undefined(kind)
                && self.watches.values().any(|other| other.is_current))
    }

    /// Whether the API server is known to have no selected object of the operator's kinds.
    fn selects_nothing(&self) -> bool {
        let watches = || Kind::CUSTOM.into_iter().flat_map(|kind| self.watches(kind));
        let is_undefined = |watch: &Watch| matches!(watch.error, Some(RequestError::Api(ApiError::NotFound)));
        let required = Kind::CUSTOM.into_iter().filter(|kind| !kind.is_optional());
        Kind::CUSTOM
            .into_iter()
            .all(|kind| self.all(kind).next().is_none())
            && watches().any(|(_, watch)| watch.is_current)
            && required
                .flat_map(|kind| self.watches(kind))
                .all(|(_, watch)| watch.is_current || is_undefined(watch))
    }

    /// Reports the settings that exclude objects, the watches that fail, and the objects of namespaces without a
    /// tenant.
    pub(crate) fn report(&self, report: &mut Report<'_>) {
        if self.selects_nothing() {
            report.nothing_selected();
        }
        let watched = &self.config.operator.watched_namespaces.0;
        for entry in &self.config.operator.namespaces.0 {
            if !watched.is_empty() && entry.namespace != "*" && !watched.contains(&entry.namespace) {
                report.unwatched(&entry.namespace);
            }
        }
        for (scope, watch) in &self.watches {
            match &watch.error {
                Some(RequestError::Api(ApiError::NotFound)) if self.may_be_undefined(scope.kind) => {
                    report.missing_kind(scope.kind)
                }
                Some(RequestError::Api(ApiError::Forbidden))
                    if scope.kind.is_optional() && self.may_be_undefined(scope.kind) =>
                {
                    report.forbidden_kind(scope.kind, &scope.namespace)
                }
                Some(RequestError::Api(ApiError::Forbidden)) if watch.health.is_none() => {
                    report.forbidden_states(scope.kind, &scope.namespace)
                }
                Some(error) => report.failed_watch(scope.kind, &scope.namespace, error),
                None => {}
            }
        }
        for kind in Kind::of_tenants() {
            for (name, _) in self.all(kind) {
                if self.config.operator.tenant_of(&name.namespace).is_none() {
                    report.unmapped(kind, name);
                }
            }
        }
    }
}
