//! The targets of each selection. Target labels are computed only for selected objects, and only when these objects or
//! their related objects change.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use quorate_config::OperatorConfig;
use quorate_scrape_discovery::TargetFeed;
use quorate_scrape_discovery::kubernetes::{Objects, Resource, related, targets_of};
use quorate_series::Labels;

use crate::object::{Kind, Name, Object, ObjectLabels};
use crate::selection::Selection;
use crate::store::{Changes, Store};

#[derive(Default)]
pub(crate) struct Targets(BTreeMap<Selection, TargetSet>);

#[derive(Default)]
struct TargetSet {
    feed: TargetFeed,
    /// The targets of each selected object. This is `None` until all kinds that the targets need have been listed,
    /// because targets that were built from partial data could have different labels here than on other nodes.
    by_object: Option<BTreeMap<Name, Vec<Labels>>>,
}

/// An object that is tested against selections.
struct Candidate<'a> {
    name: &'a Name,
    /// The object, or `None` if it was deleted.
    object: Option<&'a Object>,
    service_labels: Option<&'a ObjectLabels>,
}

impl<'a> Candidate<'a> {
    fn new(store: &'a Store, name: &'a Name, object: Option<&'a Object>) -> Candidate<'a> {
        let service =
            object.and_then(|object| store.get(Kind::Core(Resource::Service), object.service.as_ref()?));
        Candidate {
            name,
            object,
            service_labels: service.map(|service| &service.labels),
        }
    }

    /// Returns the object if it exists and matches the label selector. The caller checks the namespace.
    fn selected(&self, selection: &Selection) -> Option<&'a Object> {
        self.object
            .filter(|object| selection.matches(&object.labels, self.service_labels))
    }
}

/// Candidates by namespace, so that a selection skips the namespaces that it doesn't cover.
type Candidates<'a> = BTreeMap<&'a str, Vec<Candidate<'a>>>;

fn candidates<'a>(
    store: &'a Store,
    objects: impl Iterator<Item = (&'a Name, Option<&'a Object>)>,
) -> Candidates<'a> {
    let mut all = Candidates::new();
    for (name, object) in objects {
        all.entry(&name.namespace)
            .or_default()
            .push(Candidate::new(store, name, object));
    }
    all
}

impl Targets {
    /// Starts to follow a selection, and returns its feed.
    pub(crate) fn feed(&mut self, selection: &Selection) -> TargetFeed {
        self.0.entry(selection.clone()).or_default().feed.clone()
    }

    pub(crate) fn retain(&mut self, selections: &BTreeSet<&Selection>) {
        self.0.retain(|selection, _| selections.contains(selection));
    }

    /// The kinds that have to be watched.
    pub(crate) fn resources(&self, store: &Store, config: &OperatorConfig) -> BTreeSet<Resource> {
        self.0
            .keys()
            .flat_map(|selection| resources(selection, store, config))
            .collect()
    }

    /// Publishes the targets of the selections that are new, or that are affected by the changes.
    pub(crate) fn update(&mut self, store: &Store, changes: &Changes, config: &OperatorConfig) {
        let changed: HashSet<u64> = changes
            .iter()
            .filter_map(|(kind, name)| match kind {
                Kind::Core(resource) => Some(name.hash(*resource)),
                _ => None,
            })
            .collect();
        for role in [
            Resource::Pod,
            Resource::Endpoints,
            Resource::EndpointSlice,
            Resource::Ingress,
        ] {
            let mut all = None;
            let mut concerned = None;
            for (selection, set) in self.0.iter_mut().filter(|(selection, _)| selection.role == role) {
                let is_new = set.by_object.is_none();
                let candidates: &Candidates<'_> = if !is_new {
                    concerned.get_or_insert_with(|| concerned_by(store, role, changes, &changed))
                } else if is_listed(selection, store, config) {
                    all.get_or_insert_with(|| {
                        let objects = store.all(Kind::Core(role));
                        candidates(store, objects.map(|(name, object)| (name, Some(object))))
                    })
                } else {
                    continue;
                };
                let by_object = set.by_object.get_or_insert_default();
                let mut has_changed = is_new;
                let covered = candidates
                    .iter()
                    .filter(|(namespace, _)| selection.covers(namespace, config));
                for candidate in covered.flat_map(|(_, candidates)| candidates) {
                    match candidate.selected(selection) {
                        Some(object) => {
                            let targets = targets(selection, store, candidate.name, object);
                            if by_object.get(candidate.name) != Some(&targets) {
                                by_object.insert(candidate.name.clone(), targets);
                                has_changed = true;
                            }
                        }
                        None if is_new => {}
                        None => has_changed |= by_object.remove(candidate.name).is_some(),
                    }
                }
                if has_changed {
                    set.feed.publish(by_object.values().flatten().cloned().collect());
                }
            }
        }
    }
}

/// Returns the objects of a role that have changed, or that take labels from an object whose hash is in `changed`.
fn concerned_by<'a>(
    store: &'a Store,
    role: Resource,
    changes: &'a Changes,
    changed: &HashSet<u64>,
) -> Candidates<'a> {
    if changed.is_empty() {
        return Candidates::new();
    }
    let kind = Kind::Core(role);
    let own = changes.iter().filter(|(of, _)| *of == kind).map(|(_, name)| name);
    let others = store
        .all(kind)
        .filter(|(_, object)| object.related.iter().any(|hash| changed.contains(hash)));
    let names: BTreeSet<&Name> = own.chain(others.map(|(name, _)| name)).collect();
    candidates(store, names.into_iter().map(|name| (name, store.get(kind, name))))
}

/// Returns the kinds from which the targets of a selection are discovered.
fn resources(selection: &Selection, store: &Store, config: &OperatorConfig) -> Vec<Resource> {
    if selection.role == Resource::Ingress {
        return vec![Resource::Ingress];
    }
    let mut resources = vec![Resource::Pod];
    if selection.role != Resource::Pod {
        resources.extend([selection.role, Resource::Service]);
    }
    let selects_kubelets = selection.role != Resource::Pod
        && store.kubelets.as_ref().is_some_and(|name| {
            let kubelets = Candidate::new(store, name, store.get(Kind::Core(selection.role), name));
            selection.covers(&name.namespace, config) && kubelets.selected(selection).is_some()
        });
    if selection.attaches_nodes || selects_kubelets {
        resources.push(Resource::Node);
    }
    resources
}

fn is_listed(selection: &Selection, store: &Store, config: &OperatorConfig) -> bool {
    let resources = resources(selection, store, config).into_iter();
    resources
        .flat_map(|resource| store.watches(Kind::Core(resource)))
        .all(|(namespace, watch)| {
            watch.has_responded || !(namespace.is_empty() || selection.covers(namespace, config))
        })
}

/// The targets of one object, as `kubernetes_sd_configs` would find them.
fn targets(selection: &Selection, store: &Store, name: &Name, object: &Object) -> Vec<Labels> {
    let value = object.value();
    let mut objects = Objects::new();
    for key in related(selection.role, &value) {
        if (key.0 != Resource::Node || selection.attaches_nodes)
            && let Some(other) = store.get(Kind::Core(key.0), &Name::new(&key.1, &key.2))
        {
            objects.insert(key, Arc::new(other.value()));
        }
    }
    objects.insert(
        (selection.role, name.namespace.clone(), name.name.clone()),
        Arc::new(value),
    );
    targets_of(selection.role, &objects, false)
}
