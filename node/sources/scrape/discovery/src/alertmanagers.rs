//! Discovers the Alertmanagers of a *set*, which is one entry of `alertmanagers`, in the same way as scrape targets.
//! Also connects to them with the set's HTTP settings.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http::Method;
use prometheus_client::metrics::counter::Counter;
use quorate_outgoing::Response;
use quorate_series::{Labels, LabelsBuilder};
use tokio::sync::watch;

use crate::config::AlertmanagerSet;
use crate::discovery::{ADDRESS, Discovered, Discovery, DiscoveryHealth, check_address};
use crate::http_client::{HttpError, escape_path};
use crate::options::ScrapeOptions;
use crate::target_labels::{SCHEME, TargetError, checked_scheme};

const PATH: &str = "__alerts_path__";
/// The maximum number of Alertmanagers in a set that get alerts. Each of them has a queue. This is also the maximum
/// number of dropped Alertmanagers that are shown.
const MAX_ALERTMANAGERS: usize = 100;
/// The maximum size of a response. A response may be long, because it names each alert that was refused.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The Alertmanagers of a set, after discovery and relabeling.
#[derive(Debug, Default, Clone)]
pub struct FoundAlertmanagers {
    /// The URLs that alerts are posted to.
    pub active: BTreeSet<String>,
    /// The URLs of the Alertmanagers that relabelling has dropped.
    pub dropped: Vec<String>,
    /// The reasons why some Alertmanagers may be missing.
    pub problems: Vec<String>,
}

/// Runs the discovery sources of a set, until this value is dropped.
pub struct AlertmanagerDiscovery {
    set: Arc<AlertmanagerSet>,
    updates: Vec<watch::Receiver<Option<Arc<Discovered>>>>,
    _running: Vec<Arc<Discovery>>,
}

impl AlertmanagerDiscovery {
    /// Starts to follow the sources of a set. `failures` counts the attempts that fail.
    pub fn start(
        set: Arc<AlertmanagerSet>,
        options: &ScrapeOptions,
        failures: &Counter,
        health: &DiscoveryHealth,
    ) -> Self {
        let start =
            |source: &Arc<_>| Discovery::start(Arc::clone(source), options.clone(), failures.clone(), health);
        let running: Vec<_> = set.sources.iter().map(start).collect();
        let mut updates: Vec<_> = running.iter().map(|discovery| discovery.updates()).collect();
        // Mark the sources that have already published targets as changed. A source may have done so on another thread,
        // and a static source never publishes again.
        for answered in updates.iter_mut().filter(|source| source.borrow().is_some()) {
            answered.mark_changed();
        }
        AlertmanagerDiscovery {
            set,
            updates,
            _running: running,
        }
    }

    /// Waits until [`AlertmanagerDiscovery::found`] may have changed.
    pub async fn changed(&mut self) {
        let mut changes: FuturesUnordered<_> =
            self.updates.iter_mut().map(watch::Receiver::changed).collect();
        if !matches!(changes.next().await, Some(Ok(()))) {
            std::future::pending().await
        }
    }

    /// Returns what the sources have found so far. This relabels every target, which may take long.
    pub fn found(&mut self) -> FoundAlertmanagers {
        let mut found = FoundAlertmanagers::default();
        let mut unusable = Vec::new();
        let updates = self
            .updates
            .iter_mut()
            .filter_map(|source| source.borrow_and_update().clone());
        for update in updates {
            found.problems.extend(update.problem.clone());
            for target in &update.targets {
                let mut labels = self.set.before_relabelling(target);
                if !self.set.relabelling.apply(&mut labels) {
                    let shown = url(&self.set.before_relabelling(target)).ok();
                    let has_room = found.dropped.len() < MAX_ALERTMANAGERS;
                    found.dropped.extend(shown.filter(|_| has_room));
                    continue;
                }
                match url(&labels) {
                    Ok(url) => _ = found.active.insert(url),
                    Err(why) => unusable.push(why),
                }
            }
        }
        if let Some(why) = unusable.first() {
            let count = unusable.len();
            found
                .problems
                .push(format!("{why} (Alertmanagers that can't be used: {count})"));
        }
        let count = found.active.len();
        if count > MAX_ALERTMANAGERS {
            found.active = found.active.into_iter().take(MAX_ALERTMANAGERS).collect();
            found.problems.push(format!(
                "an entry of `alertmanagers` finds {count}, and only {MAX_ALERTMANAGERS} get alerts; keep fewer with `relabel_configs`"
            ));
        }
        found
    }
}

impl AlertmanagerSet {
    /// Posts a JSON list of alerts to one of the set's URLs. An error says why there is no response.
    pub async fn post(&self, url: &str, alerts: Bytes) -> Result<Response, HttpError> {
        let headers = [("content-type", "application/json")];
        self.http
            .send(
                (Method::POST, alerts),
                url,
                &headers,
                self.timeout,
                MAX_RESPONSE_BYTES,
            )
            .await
    }

    fn before_relabelling(&self, found: &Labels) -> LabelsBuilder {
        let mut labels = LabelsBuilder::from(found);
        for (name, value) in [(SCHEME, self.scheme), (PATH, &self.path)] {
            if labels.get(name).is_none() {
                labels.set(name, value);
            }
        }
        labels
    }
}

fn url(labels: &LabelsBuilder) -> Result<String, TargetError> {
    let [scheme, address, path] = [SCHEME, ADDRESS, PATH].map(|name| labels.get(name).unwrap_or_default());
    check_address(address)?;
    let scheme = checked_scheme(address, scheme)?;
    let path = escape_path(path.strip_prefix('/').unwrap_or(path));
    Ok(format!("{scheme}://{address}/{path}"))
}
