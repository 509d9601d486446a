//! The features of a node. To add one, start it in [`Features::start`], and give it a field if frontends call it.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_analysis::{Analyzer, Diagnoser};
use quorate_backup::Backups;
use quorate_backup::recovery::Recovery;
use quorate_clean::Cleaner;
use quorate_cluster::{Ownership, WorkKey};
use quorate_config::Config;
use quorate_context::{Context, Spawner};
use quorate_dashboards::Dashboards;
use quorate_logs::Logs;
use quorate_metrics::Metrics;
use quorate_operator::{Leadership, Operator, ReadOnlyCopies, ReadOnlyDashboards};
use quorate_pushgateway::Pushgateway;
use quorate_ruler::{RULES_TABLE, Ruler};
use quorate_scrape_service::Scraping;
use quorate_traces::Traces;

use super::groups::Groups;
use super::paths::Paths;
use crate::server::Tasks;
use crate::{grpc, own_logs, own_metrics, own_spans, settings};

/// What the running features offer to frontends and peers.
pub(super) struct Features {
    pub scraping: Arc<Scraping>,
    pub cleaner: Arc<Cleaner>,
    pub pushgateway: Arc<Pushgateway>,
    pub ruler: Arc<Ruler>,
    /// The dashboards for requests of users. Changes to dashboards that the operator has copied from ConfigMaps are
    /// refused.
    pub dashboards: Arc<ReadOnlyDashboards>,
    /// The ruler for requests of users. It refuses to change rules that the operator has copied from PrometheusRules.
    pub user_ruler: Arc<ReadOnlyCopies>,
    pub backups: Arc<Backups>,
    pub recovery: Arc<Recovery>,
    pub traces: Arc<Traces>,
    pub logs: Arc<Logs>,
    pub analyzer: Arc<Analyzer>,
}

impl Features {
    pub(super) fn start(
        config: &Arc<Config>,
        groups: &Groups,
        paths: &Paths,
        cells: &grpc::Cells,
        metrics: &Arc<Metrics>,
        tasks: &Tasks,
    ) -> Features {
        let ownership = Arc::new(Ownership::new(groups.view.clone()));
        tasks.essential("ownership", ownership.clone().run(groups.log.clone()));
        let (traces, logs) = start_records(config, groups, paths, metrics, tasks);
        let context = Context {
            config: config.clone(),
            clock: cells.gate.clone(),
            metrics: metrics.clone(),
            tasks: Arc::new(tasks.clone()),
            documents: groups.documents(),
            ownership,
            peers: groups.peers.clone(),
            write: paths.write.clone(),
            query: Arc::new(paths.queries.internal()),
            traces: traces.clone(),
            lines: logs.clone(),
        };

        own_metrics::start(&context, paths.write.clone());
        own_spans::start(&context);
        let scraping = quorate_scrape_service::start(&context);
        let ruler = start_ruler(&context, groups, paths, &scraping, &logs, cells.http_scheme);
        // Clients choose what an analysis reads, so its reads count as queries of the client's tenant.
        let analysis = Context {
            query: Arc::new(paths.queries.unobserved()),
            ..context.clone()
        };
        let diagnoser = Arc::new(Diagnoser::new(&analysis, ruler.clone()));
        ruler.diagnose_with(Arc::<Diagnoser>::downgrade(&diagnoser));
        let cleaner = quorate_clean_service::start(&context);
        logs.clean_with(&cleaner);
        own_logs::start(&context, logs.clone());
        // Only pushed samples are cleaned, so only the sources of pushed samples get this context.
        let cleaned = context.with_write(cleaner.clone());
        let pushgateway = quorate_pushgateway::start(&cleaned);
        quorate_kafka::start(&cleaned);
        let recovery = Recovery {
            config: config.clone(),
            services: groups.for_backups(),
            peers: groups.peers.clone(),
            binding: cells.binding.clone(),
            meta: groups.meta.clone(),
            log: groups.log.clone(),
            logs_at_start: groups.logs_at_start.clone(),
            restart: crate::server::restart,
        };
        let analyzer = Arc::new(Analyzer {
            explainer: quorate_analysis::Explainer::new(&analysis),
            diagnoser,
            relater: quorate_analysis::Relater::new(&analysis),
            adviser: super::advice::start(&analysis, paths, cells),
        });
        let dashboards = Arc::new(Dashboards::new(
            ruler.clone(),
            groups.audit(),
            groups.gate.clone(),
        ));
        metrics.observe_queues(dashboards.queues());
        start_operator(&context, &scraping, &ruler, &dashboards);
        Features {
            analyzer,
            backups: quorate_backup::start(&context, groups.for_backups()),
            recovery: Arc::new(recovery),
            scraping,
            cleaner,
            pushgateway,
            dashboards: Arc::new(ReadOnlyDashboards::new(dashboards, &config.operator)),
            user_ruler: Arc::new(ReadOnlyCopies::new(ruler.clone(), &config.operator)),
            ruler,
            traces,
            logs,
        }
    }
}

/// Starts the features for traces and logs. Unlike other features, these two don't take the `Context`. They have Raft
/// groups of their own, and they are part of the `Context` themselves, so that other features can store spans and log
/// lines.
fn start_records(
    config: &Arc<Config>,
    groups: &Groups,
    paths: &Paths,
    metrics: &Metrics,
    tasks: &Tasks,
) -> (Arc<Traces>, Arc<Logs>) {
    let flushing = Arc::default();
    let parts = || quorate_record_groups::NodeServices {
        config: config.clone(),
        view: groups.view.clone(),
        replicas: groups.replicas.clone(),
        leaders: groups.leaders.clone(),
        peers: groups.peers.clone(),
        gate: groups.gate.clone(),
        memory: groups.memory.clone(),
        query_memory: paths.reader.memory().clone(),
        router: paths.reader.router().fork(),
        max_waiting_per_tenant: settings::max_waiting_per_tenant(config),
        documents: groups.documents(),
        audit: groups.audit(),
        flushing: Arc::clone(&flushing),
    };
    let node_logs = || quorate_record_groups::NodeLogs {
        log: groups.log.clone(),
        space: groups.leftovers(),
    };
    let traces = Arc::new(Traces::new(parts(), paths.write.clone(), metrics));
    tasks.essential("span groups", traces.maintain(node_logs()));
    tasks.essential("span metrics", traces.compute_metrics());
    let logs = Arc::new(Logs::new(parts(), metrics));
    tasks.essential("line groups", logs.maintain(node_logs()));
    (traces, logs)
}

/// Starts the ruler. It has a Raft group of its own, so it needs more than the context.
fn start_ruler(
    context: &Context,
    groups: &Groups,
    paths: &Paths,
    scraping: &Arc<Scraping>,
    logs: &Logs,
    http_scheme: &'static str,
) -> Arc<Ruler> {
    let ruler = Arc::new(Ruler::new(
        groups.replicas.clone(),
        groups.peers.clone(),
        groups.view.clone(),
        context.clock.clone(),
        settings::ruler_options(&context.config, http_scheme, groups.memory.clone()),
    ));
    context.metrics.register(|registry| {
        ruler.metrics().register(registry);
        registry.register_collector(Box::new(ruler.pools().clone()));
    });
    context.metrics.observe_queues(ruler.queues());
    let queries = Arc::new(paths.queries.clone());
    let write = context.write.clone();
    let run = ruler
        .clone()
        .run(queries, Arc::new(logs.for_rules()), write, scraping.clone());
    context.tasks.essential("rules", run);
    ruler
}

/// Starts the operator, if it is on. It turns Kubernetes objects into scrape jobs, rules, alert routes, dashboards and
/// log lines.
fn start_operator(context: &Context, scraping: &Scraping, ruler: &Arc<Ruler>, dashboards: &Arc<Dashboards>) {
    if !context.config.operator.is_on() {
        return;
    }
    let ownership = context.ownership.clone();
    let operator = Operator::new(quorate_operator::NodeServices {
        config: context.config.clone(),
        scraper: scraping.scraper(),
        ruler: ruler.clone(),
        dashboards: dashboards.clone(),
        lines: context.lines.clone(),
        leadership: Leadership {
            changes: ownership.subscribe(),
            leads: Arc::new(move || ownership.owns(WorkKey::Group(RULES_TABLE.group))),
        },
    });
    context.metrics.register(|registry| operator.register(registry));
    context.tasks.essential("operator", Box::pin(operator.run()));
}

impl Spawner for Tasks {
    fn essential(&self, name: &'static str, work: BoxFuture<'static, ()>) {
        Tasks::essential(self, name, work);
    }
}
