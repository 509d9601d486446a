//! Copies Kubernetes objects into the rules group while this node leads that group. Every node reads the objects, so
//! that a new leader can copy them at once.

mod copier;
mod dashboards;
mod fragments;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use serde_json::Value;
use tokio::sync::watch;

pub(crate) use self::copier::Copier;
pub(crate) use self::dashboards::{Dashboards, config_map_of};
pub(crate) use self::fragments::Fragments;
pub(crate) use self::rules::Rules;
use crate::entries::{Demand, Entries, Inputs, Parsed};
use crate::object::{Kind, Name};
use crate::report::{Findings, Report};
use crate::store::Store;

/// The objects of a tenant. `None` means that the object has errors or isn't read yet, so its copy stays as it is.
pub(crate) type Contents<C> = BTreeMap<Name, Option<Arc<C>>>;
/// The objects whose copies have to change. `None` means that the copy is deleted.
pub(crate) type Differences<C> = Vec<(Name, Option<Arc<C>>)>;
/// For each object, why its copy is refused or works only in part.
pub(crate) type Problems = BTreeMap<Name, Findings>;

/// Where the objects of one kind are copied to.
pub(crate) trait Destination {
    const KIND: Kind;
    /// The content that is copied from one object.
    type Content;

    fn read(name: &Name, spec: Value, inputs: &Inputs<'_>) -> Parsed<Self::Content>;

    /// Compares a tenant's copies with its objects. Deletions come first in the result, because they make room for new
    /// copies.
    async fn compare(
        &self,
        tenant: &str,
        wanted: &Contents<Self::Content>,
    ) -> Result<(Differences<Self::Content>, Problems), ApiError>;

    /// Makes all changes that aren't refused.
    async fn apply(&self, tenant: &str, changes: Differences<Self::Content>) -> Result<Problems, ApiError>;
}

/// Returns the changes that make `copies` match `wanted`. The deletions of copies that have no object come first. They
/// are followed by the objects whose copy is missing, or differs according to `is_equal`.
fn differences<C, S>(
    wanted: &Contents<C>,
    copies: &BTreeMap<Name, S>,
    is_equal: impl Fn(&C, Option<&S>) -> bool,
) -> Differences<C> {
    let gone = copies.keys().filter(|name| !wanted.contains_key(name));
    let changed = wanted.iter().filter(|(name, content)| {
        let content = content.as_ref();
        content.is_some_and(|content| !is_equal(content, copies.get(name)))
    });
    let changed = changed.map(|(name, content)| (name.clone(), content.clone()));
    gone.map(|name| (name.clone(), None)).chain(changed).collect()
}

/// The copies that a destination should have.
struct DesiredCopies<C> {
    tenants: BTreeMap<String, Contents<C>>,
    /// The [digest](crate::object::Object::digest) of each wanted object.
    digests: BTreeMap<Name, u64>,
    /// The namespaces whose objects are not known for sure. Their copies stay as they are. An empty name stands for all
    /// namespaces.
    uncertain: BTreeSet<String>,
}

/// The result of the copier's last pass.
#[derive(Default, PartialEq)]
pub(crate) struct Outcome {
    problems: Problems,
    /// The tenants whose copies couldn't be compared or written, with the reasons.
    failed: BTreeMap<String, String>,
    /// The objects whose copies were compared. Any other object may look valid, and still be refused by its
    /// destination.
    tried: BTreeSet<Name>,
}

/// The objects of one kind that are to be copied: those in the namespaces that are mapped to a tenant.
pub(crate) struct Copies<D: Destination> {
    entries: Entries<Arc<D::Content>>,
    wanted: watch::Sender<Arc<DesiredCopies<D::Content>>>,
    pub outcome: watch::Receiver<Outcome>,
}

impl<D: Destination> Copies<D> {
    /// Rereads the objects that have changed, or whose Secrets or ConfigMaps have changed. Returns whether any object
    /// was reread.
    pub(crate) fn update(&mut self, inputs: &Inputs<'_>) -> bool {
        self.entries.update(&[D::KIND], inputs, |(_, name), _, spec| {
            let parsed = D::read(name, spec, inputs);
            Parsed {
                value: parsed.value.map(Arc::new),
                findings: parsed.findings,
                sources: parsed.sources,
            }
        })
    }

    pub(crate) fn demands(&mut self) -> impl Iterator<Item = Demand<'_>> {
        self.entries.demands()
    }

    /// Tells the copier what to copy, if the objects or the state of their watches have changed.
    pub(crate) fn publish(&self, has_changed: bool, store: &Store, tenants: &BTreeSet<&str>) {
        let stale = store
            .watches(D::KIND)
            .filter(|(_, watch)| !store.is_certain(D::KIND, watch));
        let mut uncertain = BTreeSet::from_iter(stale.map(|(namespace, _)| namespace.to_owned()));
        // If no watch is known to be up to date, all copies are kept, even those of namespaces that are no longer
        // watched.
        if store
            .watches(D::KIND)
            .all(|(_, watch)| !store.is_certain(D::KIND, watch))
        {
            uncertain.insert(String::new());
        }
        if !has_changed && self.wanted.borrow().uncertain == uncertain {
            return;
        }
        let mut wanted = DesiredCopies {
            tenants: tenants
                .iter()
                .map(|tenant| (tenant.to_string(), Contents::new()))
                .collect(),
            digests: BTreeMap::new(),
            uncertain,
        };
        for ((_, name), entry) in &self.entries.0 {
            let objects = wanted.tenants.entry(entry.tenant.clone()).or_default();
            objects.insert(name.clone(), entry.value().cloned());
            wanted.digests.insert(name.clone(), entry.digest);
        }
        self.wanted.send_replace(Arc::new(wanted));
    }

    pub(crate) fn report(&self, report: &mut Report<'_>) {
        let outcome = self.outcome.borrow();
        for (tenant, why) in &outcome.failed {
            report.failure_of_tenant(tenant, &format!("can't copy {}s: {why}", D::KIND));
        }
        for (key, entry) in &self.entries.0 {
            let mut findings = entry.findings();
            if let Some(of_copy) = outcome.problems.get(&key.1).cloned() {
                findings.errors.extend(of_copy.errors);
                findings.warnings.extend(of_copy.warnings);
            }
            let consequence = "is refused (if an earlier version is still loaded, it stays in force)";
            let refusal = report.object((key, &entry.tenant), &findings, consequence);
            if !entry.is_waiting() && (refusal.is_some() || outcome.tried.contains(&key.1)) {
                report.refusals.insert(key.clone(), refusal);
            }
        }
    }
}

/// Returns the reason if a destination has refused a change permanently. Other errors are passed on.
fn refusal<T>(result: Result<T, ApiError>) -> Result<Option<String>, ApiError> {
    use ErrorCode::{BadData, Disabled, TooLarge};
    match result {
        Ok(_) => Ok(None),
        Err(error) if matches!(error.code, BadData | TooLarge | Disabled) => Ok(Some(error.message)),
        Err(error) => Err(error),
    }
}
