//! The task of a tenant. It tracks changes of the settings and of the discovered Alertmanagers, and queues the alerts
//! that are due for each Alertmanager.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use quorate_api::AlertmanagerList;
use quorate_ruler_api::{AlertLabeling, RuleAlerts};
use quorate_runtime::off_worker;
use quorate_scrape_discovery::{AlertingConfig, AlertmanagerDiscovery, AlertmanagerSet, FoundAlertmanagers};
use quorate_series::Labels;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::Shared;
use crate::alert::Alert;
use crate::inbox::Inbox;
use crate::labeling::{Settings, relabel};
use crate::rules::Rules;
use crate::sender::Sender;

/// Processing more than this many alerts takes milliseconds, so it runs in `off_worker`, where it doesn't block the
/// runtime's other tasks.
const MANY_ALERTS: usize = 200;

/// The handle of a tenant's task. Dropping it ends the task.
pub(crate) struct Tenant {
    settings: watch::Sender<Arc<Settings>>,
    exchange: Arc<Exchange>,
    max_waiting: usize,
    pub skipped_evaluations: Counter,
    _task: AbortOnDropHandle<()>,
}

/// The state that the task shares with its callers.
#[derive(Default)]
struct Exchange {
    inbox: Mutex<Inbox>,
    has_news: Notify,
    shown: Mutex<Shown>,
}

#[derive(Default)]
struct Shown {
    senders: Vec<Arc<Sender>>,
    dropped: Vec<String>,
    problems: Vec<String>,
}

impl Tenant {
    pub(crate) fn start(name: &str, config: &AlertingConfig, shared: Arc<Shared>) -> Tenant {
        let first = Arc::new(Settings::new(config));
        let (settings, changes) = watch::channel(first.clone());
        let exchange = Arc::<Exchange>::default();
        let max_waiting = shared.max_waiting;
        let task = Task {
            name: name.into(),
            shared,
            exchange: exchange.clone(),
            settings: first,
            rules: Rules::default(),
            sets: Vec::new(),
        };
        Tenant {
            settings,
            exchange,
            max_waiting,
            skipped_evaluations: Counter::default(),
            _task: AbortOnDropHandle::new(tokio::spawn(task.run(changes))),
        }
    }

    pub(crate) fn configure(&self, config: &AlertingConfig) {
        if self.settings.borrow().config != *config {
            self.settings.send_replace(Arc::new(Settings::new(config)));
        }
    }

    pub(crate) fn labeling(&self) -> Option<Arc<dyn AlertLabeling>> {
        let settings = self.settings.borrow().clone();
        settings.changes_labels().then_some(settings)
    }

    pub(crate) fn evaluated(&self, evaluation: RuleAlerts) {
        if !self.settings.borrow().config.sets.is_empty() {
            let skipped = self.exchange.inbox.lock().push(evaluation, self.max_waiting);
            self.skipped_evaluations.inc_by(skipped);
            self.exchange.has_news.notify_one();
        }
    }

    pub(crate) fn lead_ended(&self) {
        *self.exchange.inbox.lock() = Inbox::after_lead();
        self.exchange.has_news.notify_one();
    }

    pub(crate) fn senders(&self) -> Vec<Arc<Sender>> {
        self.exchange.shown.lock().senders.clone()
    }

    pub(crate) fn list(&self, now_ms: i64) -> AlertmanagerList {
        let shown = self.exchange.shown.lock();
        let of_senders = shown.senders.iter().flat_map(|sender| sender.problems(now_ms));
        let mut problems: Vec<String> = shown.problems.iter().cloned().chain(of_senders).collect();
        if shown.senders.is_empty() && !self.settings.borrow().config.sets.is_empty() {
            problems.push("`alertmanagers` has found no Alertmanager".into());
        }
        AlertmanagerList {
            active: shown.senders.iter().map(|sender| sender.url.clone()).collect(),
            dropped: shown.dropped.clone(),
            problems,
        }
    }
}

struct Task {
    name: Arc<str>,
    shared: Arc<Shared>,
    exchange: Arc<Exchange>,
    settings: Arc<Settings>,
    rules: Rules,
    sets: Vec<RunningSet>,
}

struct RunningSet {
    config: Arc<AlertmanagerSet>,
    discovery: AlertmanagerDiscovery,
    found: FoundAlertmanagers,
    /// The senders and their tasks, by URL.
    senders: BTreeMap<String, (Arc<Sender>, AbortOnDropHandle<()>)>,
}

impl Task {
    async fn run(mut self, mut changes: watch::Receiver<Arc<Settings>>) {
        self.configure(self.settings.clone());
        loop {
            tokio::select! {
                // Settings come first, so that evaluations that follow a change of the settings are sent with the new
                // ones.
                biased;
                Ok(()) = changes.changed() => {
                    let settings = changes.borrow_and_update().clone();
                    off_worker(true, || self.configure(settings));
                }
                Some(at) = changed_set(&mut self.sets) => off_worker(true, || self.follow_discovery(at)),
                () = self.exchange.has_news.notified() => self.read_inbox(),
            }
        }
    }

    fn configure(&mut self, settings: Arc<Settings>) {
        let mut old = std::mem::take(&mut self.sets);
        let shared = &self.shared;
        for config in &settings.config.sets {
            self.sets
                .push(match old.iter().position(|set| set.config == *config) {
                    Some(at) => old.swap_remove(at),
                    None => RunningSet {
                        config: config.clone(),
                        discovery: AlertmanagerDiscovery::start(
                            config.clone(),
                            &shared.discovery,
                            &shared.discovery_failures,
                            &shared.discovery_health,
                        ),
                        found: FoundAlertmanagers::default(),
                        senders: BTreeMap::new(),
                    },
                });
        }
        self.settings = settings;
        if self.sets.is_empty() {
            self.rules = Rules::default();
        }
        // All alerts are sent again, because the new settings may change their labels, which makes them new alerts for
        // Alertmanager.
        self.send(self.rules.sent(self.shared.clock.now_ms()));
        self.show();
    }

    fn follow_discovery(&mut self, at: usize) {
        let Some(set) = self.sets.get_mut(at) else { return };
        set.found = set.discovery.found();
        set.senders.retain(|url, _| set.found.active.contains(url));
        let mut new = Vec::new();
        for url in &set.found.active {
            set.senders.entry(url.clone()).or_insert_with(|| {
                let sender = Arc::new(Sender::new(self.name.clone(), url.clone(), &self.shared));
                new.push(sender.clone());
                let task = tokio::spawn(sender.clone().run(set.config.clone()));
                (sender, AbortOnDropHandle::new(task))
            });
        }
        // A newly discovered Alertmanager gets the alerts at once, instead of at their next resend. This matters after
        // a start, when rules may be evaluated before discovery has found any Alertmanager.
        if !new.is_empty() {
            let alerts = labelled(&self.settings, self.rules.sent(self.shared.clock.now_ms()));
            set.send(&alerts, &new);
        }
        self.show();
    }

    fn read_inbox(&mut self) {
        let inbox = std::mem::take(&mut *self.exchange.inbox.lock());
        if inbox.has_leadership_ended {
            off_worker(true, || {
                self.rules = Rules::default();
                self.sets
                    .iter()
                    .flat_map(RunningSet::senders)
                    .for_each(|sender| sender.lead_ended());
            });
        }
        let evaluations: Vec<_> = inbox.into_evaluations().collect();
        let work = |it: &RuleAlerts| 1 + it.alerts.len() + self.rules.alerts_of(&it.rule);
        off_worker(evaluations.iter().map(work).sum::<usize>() > MANY_ALERTS, || {
            for evaluation in evaluations {
                let due = self.rules.evaluated(&evaluation, self.shared.clock.now_ms());
                self.send(due);
            }
        });
    }

    fn send(&self, alerts: Vec<Alert>) {
        let alerts = labelled(&self.settings, alerts);
        for set in &self.sets {
            set.send(&alerts, set.senders());
        }
    }

    fn show(&self) {
        let found = || self.sets.iter().map(|set| &set.found);
        *self.exchange.shown.lock() = Shown {
            senders: self.sets.iter().flat_map(RunningSet::senders).cloned().collect(),
            dropped: found().flat_map(|found| found.dropped.clone()).collect(),
            problems: found().flat_map(|found| found.problems.clone()).collect(),
        };
    }
}

impl RunningSet {
    fn senders(&self) -> impl Iterator<Item = &Arc<Sender>> {
        self.senders.values().map(|(sender, _)| sender)
    }

    fn send<'s>(&self, alerts: &[Arc<Alert>], senders: impl IntoIterator<Item = &'s Arc<Sender>>) {
        let relabelling = &self.config.alert_relabelling;
        let none = Labels::empty();
        let relabelled = alerts.iter().filter_map(|alert| {
            let labels = relabel(&alert.labels, &none, relabelling)?;
            if labels == alert.labels {
                return Some(alert.clone());
            }
            Some(Arc::new(Alert {
                labels,
                ..Alert::clone(alert)
            }))
        });
        let relabelled: Vec<_> = relabelled.collect();
        senders.into_iter().for_each(|sender| sender.push(&relabelled));
    }
}

/// Waits until the discovery of one of the sets reports a change, and returns that set's index. Returns `None` if
/// `sets` is empty.
async fn changed_set(sets: &mut [RunningSet]) -> Option<usize> {
    let changes = sets.iter_mut().enumerate().map(|(at, set)| async move {
        set.discovery.changed().await;
        at
    });
    changes.collect::<FuturesUnordered<_>>().next().await
}

fn labelled(settings: &Settings, alerts: Vec<Alert>) -> Vec<Arc<Alert>> {
    let kept = alerts.into_iter().filter_map(|alert| {
        let labels = settings.apply(&alert.labels)?;
        Some(Arc::new(Alert { labels, ..alert }))
    });
    kept.collect()
}
