//! The results of parsing the Kubernetes objects of tenants. An object's *sources* are the Secrets and ConfigMaps that
//! it names.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::Config;
use quorate_sorting::Order as _;
use serde_json::Value;

use crate::object::{Key, Kind, Object, text};
use crate::report::Findings;
use crate::secrets::{Secrets, Source};
use crate::store::{Changes, Store};

/// The maximum number of Secrets and ConfigMaps of one tenant. Every node reads each of them periodically, even if the
/// object that names it has errors.
const MAX_SOURCES_PER_TENANT: usize = 1024;

/// The result of reading one object.
pub(crate) struct Parsed<T> {
    /// The result. It is `None` if the object has errors, or if one of its sources hasn't been read yet.
    pub value: Option<T>,
    pub findings: Findings,
    /// The Secrets and ConfigMaps that the object names.
    pub sources: BTreeSet<Source>,
}

impl<T> Parsed<T> {
    /// Creates the result for an object that names no sources.
    pub(crate) fn new(value: T, findings: Findings) -> Parsed<T> {
        Parsed {
            value: findings.errors.is_empty().then_some(value),
            findings,
            sources: BTreeSet::new(),
        }
    }
}

pub(crate) struct Entry<T> {
    pub tenant: String,
    /// When the object was created, as a text. Such texts sort chronologically.
    pub created: String,
    pub digest: u64,
    pub parsed: Parsed<T>,
    /// Whether the object is refused because its sources would take its tenant beyond `MAX_SOURCES_PER_TENANT`.
    exceeds_sources: bool,
}

impl<T> Entry<T> {
    pub(crate) fn value(&self) -> Option<&T> {
        self.parsed.value.as_ref().filter(|_| !self.exceeds_sources)
    }

    /// Whether the object waits for one of its sources to be read, and so is neither usable nor refused yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.parsed.value.is_none() && self.parsed.findings.errors.is_empty() && !self.exceeds_sources
    }

    pub(crate) fn findings(&self) -> Findings {
        if self.exceeds_sources {
            return Findings::refusal(vec![format!(
                "the tenant would have more than {MAX_SOURCES_PER_TENANT} Secrets and ConfigMaps in its monitors and AlertmanagerConfigs"
            )]);
        }
        self.parsed.findings.clone()
    }
}

/// The inputs from which entries are made, and which of them have changed.
pub(crate) struct Inputs<'a> {
    pub config: &'a Config,
    pub store: &'a Store,
    pub changes: &'a Changes,
    pub secrets: &'a Secrets,
    pub rotated: &'a BTreeSet<Source>,
}

pub(crate) struct Entries<T>(pub BTreeMap<Key, Entry<T>>);

impl<T> Default for Entries<T> {
    fn default() -> Entries<T> {
        Entries(BTreeMap::new())
    }
}

impl<T> Entries<T> {
    /// Rereads the objects of these kinds that have changed, or whose sources have changed. Returns whether any object
    /// was reread.
    pub(crate) fn update(
        &mut self,
        kinds: &[Kind],
        inputs: &Inputs<'_>,
        read: impl Fn(&Key, &str, Value) -> Parsed<T>,
    ) -> bool {
        let changed = inputs.changes.iter().filter(|(kind, _)| kinds.contains(kind));
        let keys = BTreeSet::from_iter(changed.cloned().chain(self.naming(inputs.rotated)));
        for key @ (kind, name) in &keys {
            let tenant = inputs.config.operator.tenant_of(&name.namespace);
            match inputs.store.get(*kind, name).zip(tenant) {
                Some((object, tenant)) => self.put(key, tenant, object, |spec| read(key, tenant, spec)),
                None => drop(self.0.remove(key)),
            }
        }
        !keys.is_empty()
    }

    /// The objects that name one of these sources.
    pub(crate) fn naming(&self, sources: &BTreeSet<Source>) -> Vec<Key> {
        let all = self.0.iter();
        let naming = all.filter(|(_, entry)| !entry.parsed.sources.is_disjoint(sources));
        naming.map(|(key, _)| key.clone()).collect()
    }

    pub(crate) fn put(
        &mut self,
        key: &Key,
        tenant: &str,
        object: &Object,
        read: impl FnOnce(Value) -> Parsed<T>,
    ) {
        let mut value = object.value();
        let mut entry = Entry {
            tenant: tenant.to_owned(),
            created: text(&value["created"]).to_owned(),
            digest: object.digest(),
            parsed: read(value["spec"].take()),
            exceeds_sources: false,
        };
        // If the new version of the object names a source that hasn't been read yet, the old version stays in use
        // meanwhile.
        if entry.is_waiting() {
            entry.parsed.value = self.0.remove(key).and_then(|old| old.parsed.value);
        }
        self.0.insert(key.clone(), entry);
    }

    pub(crate) fn demands(&mut self) -> impl Iterator<Item = Demand<'_>> {
        self.0.values_mut().map(|entry| Demand {
            created: &entry.created,
            tenant: &entry.tenant,
            sources: &entry.parsed.sources,
            is_refused: &mut entry.exceeds_sources,
        })
    }
}

/// The sources that one object needs.
pub(crate) struct Demand<'a> {
    created: &'a str,
    tenant: &'a str,
    sources: &'a BTreeSet<Source>,
    is_refused: &'a mut bool,
}

/// Makes `secrets` poll the sources of all objects, and marks the objects that exceed their tenant's limit as refused.
/// The oldest objects are admitted first, so that a new object can't push an existing object over the limit.
pub(crate) fn follow_sources<'a>(demands: impl Iterator<Item = Demand<'a>>, secrets: &mut Secrets) {
    let mut demands = Vec::from_iter(demands);
    demands.order_by_key(|demand| demand.created);
    let mut by_tenant: BTreeMap<&str, BTreeSet<&Source>> = BTreeMap::new();
    for demand in demands {
        let all = by_tenant.entry(demand.tenant).or_default();
        let more = demand
            .sources
            .iter()
            .filter(|source| !all.contains(source))
            .count();
        *demand.is_refused = all.len() + more > MAX_SOURCES_PER_TENANT;
        if !*demand.is_refused {
            all.extend(demand.sources);
        }
    }
    secrets.follow(&by_tenant);
}
