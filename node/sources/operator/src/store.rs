//! The objects of all watches, and which of them have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_config::Config;
use quorate_scrape::kubernetes::{ApiError, Resource};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::connection::{Connection, RequestError};
use crate::kubelet;
use crate::object::{Kind, Name, Object};
use crate::reflector::{Reflector, Scope, Update};
use crate::report::Report;

/// The objects that were added, changed or deleted.
pub(crate) type Changes = BTreeSet<(Kind, Name)>;

pub(crate) struct Store {
    config: Arc<Config>,
    connection: Arc<Connection>,
    updates: mpsc::Sender<(Scope, Update)>,
    watches: BTreeMap<Scope, Watch>,
    objects: BTreeMap<Kind, BTreeMap<Name, Object>>,
    changes: Changes,
    /// The name of the kubelets' Service, if there is one.
    pub kubelets: Option<Name>,
}

/// The state of a reflector.
pub(crate) struct Watch {
    /// Whether the objects were listed or are forbidden. What is forbidden is so for every node, and counts as empty.
    pub has_answered: bool,
    /// Whether the objects are those that the API server has now. Otherwise they are the last that were known.
    pub is_current: bool,
    error: Option<RequestError>,
    _task: AbortOnDropHandle<()>,
}

impl Store {
    /// The caller passes what it receives from `updates` to [`Store::apply`].
    pub(crate) fn new(
        config: Arc<Config>,
        connection: Arc<Connection>,
        updates: mpsc::Sender<(Scope, Update)>,
    ) -> Store {
        let kubelets = config.operator.kubelet_service.split_once('/');
        let mut store = Store {
            kubelets: kubelets.map(|(namespace, name)| Name::new(namespace, name)),
            config,
            connection,
            updates,
            watches: BTreeMap::new(),
            objects: BTreeMap::new(),
            changes: Changes::new(),
        };
        store.derive_kubelets();
        store
    }

    /// Watches the operator's kinds and these, and forgets the others.
    pub(crate) fn watch(&mut self, resources: &BTreeSet<Resource>) {
        let mut scopes = BTreeSet::new();
        for kind in resources.iter().copied().map(Kind::Core).chain(Kind::CUSTOM) {
            let mut namespaces = self.config.operator.watched_namespaces.0.clone();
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
            let reflector = Reflector {
                scope: scope.clone(),
                label_selector: match scope.kind {
                    Kind::Core(_) => String::new(),
                    _ => self.config.operator.selector.clone(),
                },
                connection: self.connection.clone(),
                updates: self.updates.clone(),
            };
            let watch = Watch {
                has_answered: false,
                is_current: false,
                error: None,
                _task: AbortOnDropHandle::new(tokio::spawn(reflector.run())),
            };
            self.watches.insert(scope, watch);
        }
    }

    pub(crate) fn apply(&mut self, scope: &Scope, update: Update) {
        let Some(watch) = self.watches.get_mut(scope) else {
            return;
        };
        match update {
            Update::Listed(objects) => {
                watch.has_answered = true;
                self.replace(scope, objects);
            }
            Update::Watching => (watch.is_current, watch.error) = (true, None),
            Update::Changed(events) => {
                for event in events {
                    let (name, object) = event.object;
                    self.take_in(scope.kind, name, Some(object).filter(|_| !event.is_deleted));
                }
            }
            Update::Failed(error) => {
                watch.has_answered |= matches!(error, RequestError::Api(ApiError::Forbidden));
                (watch.is_current, watch.error) = (false, Some(error));
            }
        }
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

    /// Stores or deletes an object of the API server, unless the kubelets' Service takes its place.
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

    /// The watches of a kind, each with its namespace. That is empty for the whole cluster.
    pub(crate) fn watches(&self, kind: Kind) -> impl Iterator<Item = (&str, &Watch)> {
        let own = self.watches.iter().filter(move |(scope, _)| scope.kind == kind);
        own.map(|(scope, watch)| (scope.namespace.as_str(), watch))
    }

    /// Whether the API server is known to have no selected object of the operator's kinds.
    fn selects_nothing(&self) -> bool {
        let watches = || Kind::CUSTOM.into_iter().flat_map(|kind| self.watches(kind));
        let is_undefined = |watch: &Watch| matches!(watch.error, Some(RequestError::Api(ApiError::NotFound)));
        Kind::CUSTOM
            .into_iter()
            .all(|kind| self.all(kind).next().is_none())
            && watches().any(|(_, watch)| watch.is_current)
            && watches().all(|(_, watch)| watch.is_current || is_undefined(watch))
    }

    /// Reports the settings that leave objects out, the watches that fail, and the objects of namespaces without a tenant.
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
            // Kubernetes deletes the objects before their definition. While some are known, a 404 has another cause.
            let may_be_undefined =
                Kind::CUSTOM.contains(&scope.kind) && self.all(scope.kind).next().is_none();
            match &watch.error {
                Some(RequestError::Api(ApiError::NotFound)) if may_be_undefined => {
                    report.missing_kind(scope.kind)
                }
                Some(error) => report.failed_watch(scope.kind, &scope.namespace, error),
                None => {}
            }
        }
        for kind in Kind::CUSTOM {
            for (name, _) in self.all(kind) {
                if self.config.operator.tenant_of(&name.namespace).is_none() {
                    report.unmapped(kind, name);
                }
            }
        }
    }
}
