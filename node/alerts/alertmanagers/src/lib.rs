//! Sends the alerts of rules to users' own Alertmanagers, as Prometheus does.
//!
//! Every node discovers the Alertmanagers of every tenant, but only the node that evaluates rules sends alerts. An
//! evaluation waits in its tenant's inbox (`tenant.rs`). `rules.rs` decides which of its alerts are due. These are
//! relabelled and put into the queue of each Alertmanager (`queue.rs`), and a task for each queue sends them
//! (`sender.rs`). Nothing here is replicated: a new leader sends all firing alerts of a rule when it next evaluates the
//! rule.

mod alert;
mod inbox;
mod labeling;
mod metrics;
mod queue;
mod rules;
mod sender;
mod tenant;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use quorate_api::AlertmanagerList;
use quorate_ruler_api::{AlertLabeling, ExternalAlerting, RuleAlerts};
use quorate_runtime::Clock;
use quorate_scrape_discovery::{AlertingConfig, DiscoveryHealth, ScrapeOptions};

use crate::tenant::Tenant;

/// What all tenants share.
struct Shared {
    clock: Arc<dyn Clock>,
    discovery: ScrapeOptions,
    discovery_failures: Counter,
    discovery_health: DiscoveryHealth,
    /// The maximum number of alerts that may wait in an inbox or a queue.
    max_waiting: usize,
}

type Tenants = Arc<RwLock<BTreeMap<String, Tenant>>>;

/// The alerting settings of all tenants, and the queues of their Alertmanagers.
pub struct Alertmanagers {
    shared: Arc<Shared>,
    tenants: Tenants,
    runtime: tokio::runtime::Handle,
}

impl Alertmanagers {
    /// Creates an instance without any tenant. A tenant's rules have at most `max_alerts` alerts. The tasks run on the
    /// current runtime.
    pub fn new(
        clock: Arc<dyn Clock>,
        discovery: ScrapeOptions,
        discovery_health: DiscoveryHealth,
        max_alerts: usize,
    ) -> Alertmanagers {
        let shared = Shared {
            clock,
            discovery,
            discovery_failures: Counter::default(),
            discovery_health,
            // The limit is doubled because in a single evaluation, all alerts may resolve while the same number of new
            // alerts begin.
            max_waiting: max_alerts.saturating_mul(2),
        };
        Alertmanagers {
            shared: Arc::new(shared),
            tenants: Tenants::default(),
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Replaces the settings of a tenant. An Alertmanager keeps its queue if its entry in the configuration is
    /// unchanged.
    pub fn configure(&self, tenant: &str, config: &AlertingConfig) {
        let mut tenants = self.tenants.write();
        if config.is_empty() {
            tenants.remove(tenant);
        } else if let Some(known) = tenants.get(tenant) {
            known.configure(config);
        } else {
            let _in_runtime = self.runtime.enter();
            tenants.insert(tenant.into(), Tenant::start(tenant, config, self.shared.clone()));
        }
    }

    /// Returns the Alertmanagers that this node has discovered for a tenant, and the errors that this node has had with
    /// them.
    pub fn list(&self, tenant: &str) -> AlertmanagerList {
        let now_ms = self.shared.clock.now_ms();
        let tenants = self.tenants.read();
        tenants
            .get(tenant)
            .map(|tenant| tenant.list(now_ms))
            .unwrap_or_default()
    }

    /// Registers the metrics of the Alertmanagers with those of the process.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_alertmanager_discovery_failures",
            "Failed attempts to find the Alertmanagers of tenants",
            self.shared.discovery_failures.clone(),
        );
        registry.register_collector(Box::new(metrics::Metrics(self.tenants.clone())));
    }
}

impl ExternalAlerting for Alertmanagers {
    fn labeling(&self, tenant: &str) -> Option<Arc<dyn AlertLabeling>> {
        self.tenants.read().get(tenant)?.labeling()
    }

    fn evaluated(&self, alerts: RuleAlerts) {
        if let Some(tenant) = self.tenants.read().get(&*alerts.tenant) {
            tenant.evaluated(alerts);
        }
    }

    fn lead_ended(&self) {
        self.tenants.read().values().for_each(Tenant::lead_ended);
    }
}
