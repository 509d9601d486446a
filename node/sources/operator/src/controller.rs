//! The loop that collects changes of Kubernetes objects, and updates what is derived from them: scrape jobs, targets,
//! the copies of rules, routes and dashboards, and the reported problems.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use prometheus_client::registry::Registry;
use quorate_config::Config;
use quorate_dashboards_api::DashboardApi;
use quorate_records_api::LineApi;
use quorate_ruler_api::RulerApi;
use quorate_runtime::off_worker;
use quorate_scrape::Scraper;
use quorate_scrape_discovery::kubernetes::Resource;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};

use crate::connection::Connection;
use crate::copies::{Copier, Copies, Dashboards, Fragments, Rules};
use crate::entries::{Inputs, follow_sources};
use crate::events::{self, Events};
use crate::leadership::Leadership;
use crate::monitors::Monitors;
use crate::objects_file::{self, ObjectsFileError};
use crate::report::{Report, Reporter};
use crate::secrets::{Fetched, Secrets};
use crate::states::{self, States};
use crate::status::{self, StatusWriter, Verdicts};
use crate::store::{Scope, Store, Update};
use crate::targets::Targets;

/// How long the loop waits for further changes before it handles the first one. A rollout changes many objects at once.
const COLLECT_FOR: Duration = Duration::from_millis(250);
/// The maximum number of updates that wait for the loop. When the queue is full, the watches block.
const MAX_UPDATES: usize = 256;

/// What an [`Operator`] needs of its node.
pub struct NodeServices {
    /// The node's configuration, already validated.
    pub config: Arc<Config>,
    /// The scraper, which gets the jobs and shows the problems.
    pub scraper: Arc<Scraper>,
    /// The ruler, which gets the rules and the routes.
    pub ruler: Arc<dyn RulerApi>,
    /// The service that stores the dashboards.
    pub dashboards: Arc<dyn DashboardApi>,
    /// The service that stores the events as log lines.
    pub lines: Arc<dyn LineApi>,
    /// Whether this node leads the rules group.
    pub leadership: Leadership,
}

/// Follows the objects of Kubernetes on one node.
pub struct Operator {
    controller: Controller,
    /// The work that is done only while the node leads the rules group.
    of_leader: BoxFuture<'static, ()>,
}

impl Operator {
    /// Reads `operator.objects_file`. Nothing else is read before [`Operator::run`].
    pub fn new(services: NodeServices) -> Operator {
        let config = services.config;
        let leadership = services.leadership;
        let (update_sender, updates) = mpsc::channel(MAX_UPDATES);
        let (fetched_sender, fetched) = mpsc::channel(MAX_UPDATES);
        let connection = Arc::new(Connection::new(&config));
        let health = services.scraper.discovery_health();
        let (rule_copier, rules) =
            Copier::new(Rules(services.ruler.clone()), &config, &connection, &leadership);
        let (fragment_copier, fragments) =
            Copier::new(Fragments(services.ruler), &config, &connection, &leadership);
        let (dashboard_copier, dashboards) = Copier::new(
            Dashboards::new(services.dashboards),
            &config,
            &connection,
            &leadership,
        );
        let events = Events {
            config: config.clone(),
            connection: connection.clone(),
            lines: services.lines,
            problems: watch::Sender::default(),
        };
        let verdicts = watch::Sender::default();
        let statuses = StatusWriter {
            connection: connection.clone(),
            verdicts: verdicts.subscribe(),
            failure: watch::Sender::default(),
        };
        let (file, file_error) = match objects_file::read(&config) {
            Ok(file) => (file, None),
            Err(error) => (Default::default(), Some(error)),
        };
        let interval = config.operator.secret_refresh_interval;
        let controller = Controller {
            store: Store::new(config.clone(), connection.clone(), update_sender, health.clone()),
            secrets: Secrets::new(connection, interval, fetched_sender, health.clone()),
            config,
            scraper: services.scraper,
            monitors: Monitors::new(file),
            file_error,
            targets: Targets::default(),
            rules,
            fragments,
            dashboards,
            states: States::default(),
            shows_states: false,
            reporter: Reporter::default(),
            updates,
            fetched,
            verdicts,
            status_failure: statuses.failure.subscribe(),
            event_problems: events.problems.subscribe(),
        };
        let of_leader = Box::pin(async move {
            tokio::join!(
                rule_copier.run(),
                fragment_copier.run(),
                dashboard_copier.run(),
                events.run(leadership.clone()),
                statuses.run(leadership),
            );
        });
        Operator {
            controller,
            of_leader,
        }
    }

    /// Registers the operator's metrics with those of the process.
    pub fn register(&self, registry: &mut Registry) {
        self.controller.reporter.register(registry);
        self.controller.states.register(registry);
    }

    /// Follows the objects, and never returns. The scraper keeps its jobs when the future is dropped, so a shutdown
    /// marks no target as stale.
    pub async fn run(self) {
        tokio::join!(self.controller.run(), self.of_leader);
    }
}

struct Controller {
    config: Arc<Config>,
    scraper: Arc<Scraper>,
    store: Store,
    secrets: Secrets,
    monitors: Monitors,
    /// Why `operator.objects_file` can't be used. The file was valid at the start of the process, but may have changed
    /// while the node joined its cluster.
    file_error: Option<ObjectsFileError>,
    targets: Targets,
    rules: Copies<Rules>,
    fragments: Copies<Fragments>,
    dashboards: Copies<Dashboards>,
    states: States,
    /// Whether the states of Nodes and pods are exposed as metrics. This is the case if events are stored, or if
    /// monitors need the Nodes, for example to scrape kubelets. Such a setup monitors Kubernetes itself, and not only
    /// the applications in it.
    shows_states: bool,
    reporter: Reporter,
    updates: mpsc::Receiver<(Scope, Update)>,
    fetched: mpsc::Receiver<Fetched>,
    verdicts: watch::Sender<Arc<Verdicts>>,
    status_failure: watch::Receiver<Option<String>>,
    event_problems: watch::Receiver<events::Problems>,
}

impl Controller {
    async fn run(mut self) {
        loop {
            off_worker(true, || {
                self.reconcile();
                self.report();
            });
            self.receive().await;
            let deadline = Instant::now() + COLLECT_FOR;
            // Check the deadline here too, because `timeout_at` never times out while updates are waiting.
            while Instant::now() < deadline && timeout_at(deadline, self.receive()).await.is_ok() {}
        }
    }

    /// Waits for one change, and notes it.
    async fn receive(&mut self) {
        tokio::select! {
            Some((scope, update)) = self.updates.recv() => {
                off_worker(matches!(update, Update::Listed(_)), || self.store.apply(&scope, update));
            }
            Some(fetched) = self.fetched.recv() => self.secrets.apply(fetched),
            Ok(()) = self.rules.outcome.changed() => {}
            Ok(()) = self.fragments.outcome.changed() => {}
            Ok(()) = self.dashboards.outcome.changed() => {}
            Ok(()) = self.status_failure.changed() => {}
            Ok(()) = self.event_problems.changed() => {}
        }
    }

    fn reconcile(&mut self) {
        let config = &*self.config;
        let changes = self.store.take_changes();
        let rotated = self.secrets.take_changes();
        let inputs = Inputs {
            config,
            store: &self.store,
            changes: &changes,
            secrets: &self.secrets,
            rotated: &rotated,
        };
        let rules = self.rules.update(&inputs);
        let dashboards = self.dashboards.update(&inputs);
        // Monitors and fragments are handled together, because they share a tenant's limit on the number of Secrets.
        let with_sources = self.monitors.update(&inputs) | self.fragments.update(&inputs);
        if with_sources {
            follow_sources(
                self.monitors.demands().chain(self.fragments.demands()),
                &mut self.secrets,
            );
            self.monitors.configure(&self.scraper, &mut self.targets, config);
        }
        let resources = self.targets.resources(&self.store, &config.operator);
        self.shows_states = config.operator.store_events || resources.contains(&Resource::Node);
        let with_states: &[_] = if self.shows_states { &states::KINDS } else { &[] };
        self.store.watch(&resources, with_states);
        if self.shows_states {
            self.states.update(&self.store, &changes);
        } else {
            self.states.clear();
        }
        self.targets.update(&self.store, &changes, &config.operator);

        let tenants = config.operator.tenants();
        self.rules.publish(rules, &self.store, &tenants);
        self.fragments.publish(with_sources, &self.store, &tenants);
        self.dashboards.publish(dashboards, &self.store, &tenants);
    }

    fn report(&mut self) {
        let mut report = Report::new(&self.config);
        if let Some(error) = &self.file_error {
            report.failure("", &format!("can't use {error}"));
        }
        self.store.report(&mut report);
        if self.shows_states {
            self.states.report(&mut report, self.config.own_metrics_interval);
        }
        self.secrets.report(&mut report);
        self.monitors.report(&mut report, &self.config);
        self.rules.report(&mut report);
        self.fragments.report(&mut report);
        self.dashboards.report(&mut report);
        self.event_problems.borrow().report(&mut report);
        if let Some(why) = &*self.status_failure.borrow() {
            report.failure_of_tenant(
                quorate_proto::DEFAULT_TENANT,
                &format!("can't write the status of {why}"),
            );
        }
        if self.config.operator.write_status {
            let verdicts = status::verdicts(std::mem::take(&mut report.refusals), &self.store);
            if **self.verdicts.borrow() != verdicts {
                self.verdicts.send_replace(Arc::new(verdicts));
            }
        }
        self.reporter.publish(report, &self.scraper);
    }
}
