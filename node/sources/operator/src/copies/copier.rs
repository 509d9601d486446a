//! Compares the copies in the rules group with the Kubernetes objects that they were made from, and writes the
//! differences. No other state is needed, so a new leader can simply continue. This node's watch may have died silently
//! while another node led, so the API server has to confirm each difference before it is written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_scrape_discovery::kubernetes;
use tokio::sync::watch;

use super::{Copies, DesiredCopies, Destination, Differences, Outcome, Problems};
use crate::connection::{Connection, RETRY, RequestError};
use crate::entries::Entries;
use crate::leadership::Leadership;
use crate::object::Object;

/// How often the copies are compared if nothing changes. The comparison also undoes a late write of a former leader.
const RESYNC: Duration = Duration::from_secs(60);

pub(crate) struct Copier<D: Destination> {
    destination: D,
    config: Arc<Config>,
    connection: Arc<Connection>,
    leadership: Leadership,
    wanted: watch::Receiver<Arc<DesiredCopies<D::Content>>>,
    outcome: watch::Sender<Outcome>,
}

impl<D: Destination> Copier<D> {
    /// Returns a copier, and the `Copies` through which the objects to copy are published.
    pub(crate) fn new(
        destination: D,
        config: &Arc<Config>,
        connection: &Arc<Connection>,
        leadership: &Leadership,
    ) -> (Copier<D>, Copies<D>) {
        let wanted = watch::Sender::new(Arc::new(DesiredCopies {
            tenants: BTreeMap::new(),
            digests: BTreeMap::new(),
            uncertain: [String::new()].into(),
        }));
        let copier = Copier {
            destination,
            config: config.clone(),
            connection: connection.clone(),
            leadership: leadership.clone(),
            wanted: wanted.subscribe(),
            outcome: watch::Sender::default(),
        };
        let copies = Copies {
            entries: Entries::default(),
            wanted,
            outcome: copier.outcome.subscribe(),
        };
        (copier, copies)
    }

    /// Keeps the copies up to date. Never returns.
    pub(crate) async fn run(mut self) {
        loop {
            let wanted = self.wanted.borrow_and_update().clone();
            let mut outcome = Outcome::default();
            if self.leadership.is_held() && !wanted.uncertain.contains("") {
                let tenants = wanted.tenants.keys();
                let copied = join_all(tenants.clone().map(|tenant| self.copy(tenant, &wanted))).await;
                for (tenant, result) in tenants.zip(copied) {
                    match result {
                        Ok(problems) => {
                            outcome.problems.extend(problems);
                            let names = wanted.tenants[tenant].keys();
                            let certain = names.filter(|name| !wanted.uncertain.contains(&name.namespace));
                            outcome.tried.extend(certain.cloned());
                        }
                        Err(error) => _ = outcome.failed.insert(tenant.clone(), error.message),
                    }
                }
            }
            let pause = if outcome.failed.is_empty() { RESYNC } else { RETRY };
            if *self.outcome.borrow() != outcome {
                self.outcome.send_replace(outcome);
            }
            tokio::select! {
                Ok(()) = self.wanted.changed() => {}
                Ok(()) = self.leadership.changes.changed() => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Brings the copies of a tenant up to date.
    async fn copy(&self, tenant: &str, wanted: &DesiredCopies<D::Content>) -> Result<Problems, ApiError> {
        let (mut changes, mut problems) = self.destination.compare(tenant, &wanted.tenants[tenant]).await?;
        changes.retain(|(name, _)| !wanted.uncertain.contains(&name.namespace));
        let confirmed = self.keep_confirmed(tenant, wanted, &mut changes).await;
        confirmed.map_err(|error| {
            ApiError::new(
                ErrorCode::TooStale,
                format!("can't list them in Kubernetes: {error}"),
            )
        })?;
        if changes.is_empty() {
            return Ok(problems);
        }
        if !self.leadership.is_held() {
            return Err(ApiError::new(
                ErrorCode::NotLeader,
                "another node leads the rules group now",
            ));
        }
        changes.iter().for_each(|(name, _)| drop(problems.remove(name)));
        problems.extend(self.destination.apply(tenant, changes).await?);
        Ok(problems)
    }

    /// Drops each change for which the API server has a different version of the object than this node's watch. The
    /// change is found again once the watch has caught up.
    async fn keep_confirmed(
        &self,
        tenant: &str,
        wanted: &DesiredCopies<D::Content>,
        changes: &mut Differences<D::Content>,
    ) -> Result<(), RequestError> {
        let config = &self.config.operator;
        let kind = D::KIND;
        let watched = &config.watched_namespaces.0;
        let mut namespaces: BTreeSet<String> =
            changes.iter().map(|(name, _)| name.namespace.clone()).collect();
        // If a namespace isn't watched or isn't mapped to this tenant, its copies are deleted regardless of the objects
        // in Kubernetes. So those deletions need no confirmation.
        namespaces.retain(|namespace| {
            config.tenant_of(namespace) == Some(tenant) && (watched.is_empty() || watched.contains(namespace))
        });
        let mut digests = BTreeMap::new();
        for namespace in &namespaces {
            let collection = self
                .connection
                .collection(kind.path(namespace), kind.selector(config));
            let digest = move |value| {
                let (name, object) = Object::new(kind, value);
                (name, object.digest())
            };
            match self.connection.api().await?.list(&collection, digest).await {
                Err(kubernetes::ApiError::NotFound) if kind.is_optional() => {}
                listed => digests.extend(listed?.0),
            }
        }
        changes.retain(|(name, _)| {
            !namespaces.contains(&name.namespace) || digests.get(name) == wanted.digests.get(name)
        });
        Ok(())
    }
}
