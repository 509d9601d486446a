//! The node itself: everything between the frontends and the disk, put together.

mod groups;
mod metrics;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_admin::{Administration, Credentials, Reports, follow_tokens, warn_of_unused_limits};
use quorate_api::Readiness;
use quorate_backend::Apis;
use quorate_clean::Cleaner;
use quorate_cluster as cluster;
use quorate_cluster::groups::{FLUSH_INTERVAL, GroupServer, ReadIndexes};
use quorate_cluster::memory::monitor_memory;
use quorate_cluster::{
    Binding, CurrentView, DataDir, Gate, Identity, Leaders, LevelKeeper, MetaReplica, Peers, Reconciler,
    Supervisor, SupervisorParts,
};
use quorate_config::Config;
use quorate_grpc::{Frontend, PublicGate};
use quorate_metrics::Metrics;
use quorate_pushgateway::Pushgateway;
use quorate_read::{Freshness, Queries, Reader};
use quorate_replica::{CompactionStats, FlushPolicy, Shards, run_flushes};
use quorate_ruler::Ruler;
use quorate_runtime::{Clock, SystemClock};
use quorate_write::{Admin, Batchers, Forwarder, Quotas, ShardCommands, WriteFrontend, WritePath};

use crate::bootstrap::bootstrap;
use crate::cleaning::CleaningGround;
use crate::grpc;
use crate::own_metrics::OwnMetrics;
use crate::scraping::{ClusterGround, Scraping};
use crate::server::{Core, Kind, Start, Tasks, until};
use crate::settings;
use groups::Groups;

/// A running node.
struct Node {
    groups: Groups,
    batchers: Arc<Batchers>,
    reader: Arc<Reader>,
    queries: Queries,
    write: Arc<WriteFrontend>,
    /// In front of `write`, for all that is pushed.
    cleaner: Arc<Cleaner>,
    pushgateway: Arc<Pushgateway>,
    commands: Arc<ShardCommands>,
    admin: Arc<Admin>,
    reconciler: Arc<Reconciler>,
    watch: Arc<Ruler>,
    scraping: Arc<Scraping>,
    level: Arc<LevelKeeper>,
    compaction: Arc<CompactionStats>,
    reports: Arc<Reports>,
    pending: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    readiness: Arc<Readiness>,
    /// Longest a write may take.
    write_timeout: Duration,
    public: PublicGate,
    has_certificates: bool,
    refusals: Arc<quorate_access::Refusals>,
}

/// Brings a node up: data directory, gRPC for peers, membership of the cluster, log, storage, shards.
pub async fn start(start: Start) -> anyhow::Result<Arc<dyn Core>> {
    let Start {
        config,
        origins,
        grpc: listener,
        metrics,
        tasks,
        readiness,
        access,
        ..
    } = start;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let binding = Binding::open(DataDir::open(&config.data_dir)?, config.node_id)?;
    binding.database_expected(&config.data_dir.join("db"))?;
    let nodes = settings::nodes(&config);
    let own = nodes
        .iter()
        .find(|n| n.id == config.node_id)
        .cloned()
        .context("this node is not in peers")?;
    let peers = Peers::new(config.node_id, nodes);
    let tls = listener.tls().clone();
    peers.connect_by(grpc::connect(tls.clone()));
    if let Some(cluster) = tls.cluster() {
        peers.plan_cluster_id(cluster);
    }

    // Peers ask for this node's identity before it belongs to a cluster, so gRPC comes first.
    let cells = grpc::Cells {
        peers: peers.clone(),
        binding: binding.clone(),
        clock: clock.clone(),
        log: Arc::new(OnceLock::new()),
        node: Arc::new(OnceLock::new()),
        public: Frontend {
            gate: PublicGate::default(),
            apis: Arc::new(OnceLock::new()),
            bytes_in_flight: metrics.bytes_in_flight().clone(),
            metrics: metrics.clone(),
            write_timeout: config.write.request_timeout,
            naming: Arc::new(config.naming()),
            features: config.query_features(),
            clock: clock.clone(),
        },
        gate: Arc::new(Gate::new(clock.clone())),
        access,
        http_scheme: tls.http_scheme(),
    };
    // Stops with all other tasks: a node that is still starting has no one else to stop it.
    let server = tasks.stopping().clone();
    let serving = grpc::serve(listener, cells.clone(), server);
    tasks.spawn("gRPC server", Kind::Essential, move |_| serving);

    let identity = cluster::form(&binding, &own, &peers, &readiness).await?;
    if let Some(cluster) = tls.cluster().filter(|cluster| *cluster != identity.cluster_id) {
        anyhow::bail!(
            "the certificates in certificates_dir are for cluster {cluster}, and this node belongs to {}; make others for \
             that cluster, with the flag --cluster-id {}",
            identity.cluster_id,
            identity.cluster_id
        );
    }
    probe_peers(&cells, &identity, &tasks);
    if identity.founding.is_some() {
        let (binding, peers, readiness) = (binding.clone(), peers.clone(), readiness.clone());
        tasks.spawn("founding", Kind::Passing, move |stop| {
            until(stop, cluster::bind_peers(binding, peers, readiness))
        });
    }
    readiness.wait_for(
        "peers",
        "the comparison of this data directory with those of the peers",
    );
    binding.starts().unopposed().await;
    readiness.done("peers");
    let node = Node::open(&config, identity, &binding, &cells, readiness, &metrics, &tasks).await?;
    // The cells are empty: this function runs once.
    let _ = cells.node.set(Arc::new(node.for_peers()));
    let _ = cells.public.apis.set(node.apis());
    node.opened().await;
    let configured = config.limits.clone();
    let (view, readiness) = (node.groups.view.clone(), node.readiness.clone());
    tasks.spawn("unused limits", Kind::Passing, move |stop| {
        until(stop, warn_of_unused_limits(view, readiness, configured, origins))
    });
    tracing::info!(
        cluster = peers.cluster_id().unwrap_or_default(),
        "every replica of this node is open"
    );
    Ok(node)
}

/// Begins to compare this node with its peers. Until a peer agrees, nothing else is exchanged with it.
fn probe_peers(cells: &grpc::Cells, identity: &Identity, tasks: &Tasks) {
    let (peers, starts) = (cells.peers.clone(), cells.binding.starts().clone());
    peers.admit_none();
    essential(tasks, "start counts", starts.clone().run(peers.clone()));
    let probing = cluster::probe_peers(
        cells.gate.clone(),
        peers,
        identity.clone(),
        starts,
        cells.log.clone(),
    );
    tasks.spawn("peer monitor", Kind::Essential, async move |stop| {
        let refused = stop.run_until_cancelled(probing).await;
        refused.map_or(Ok(()), |error| Err(error.into()))
    });
}

/// Runs work that the node can't do without, until it stops.
fn essential(tasks: &Tasks, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
    tasks.spawn(name, Kind::Essential, move |stop| until(stop, work));
}

impl Node {
    async fn open(
        config: &Arc<Config>,
        identity: Identity,
        binding: &Arc<Binding>,
        cells: &grpc::Cells,
        readiness: Arc<Readiness>,
        metrics: &Arc<Metrics>,
        tasks: &Tasks,
    ) -> anyhow::Result<Arc<Node>> {
        let (groups, meta_states) = Groups::open(config, &identity, binding, cells, tasks).await?;
        let node = Arc::new(Node::assemble(config, groups, cells, readiness, metrics));
        let stop = tasks.stopping().clone();
        essential(
            tasks,
            "tokens",
            follow_tokens(
                meta_states.clone(),
                cells.access.clone(),
                node.groups.meta.clone(),
            ),
        );
        let supervisor = node.supervisor();
        essential(tasks, "supervisor", supervisor.run(meta_states, stop.clone()));
        let (shards, indexes) = (node.groups.shards.clone(), node.reader.indexes().clone());
        essential(
            tasks,
            "freshness",
            node.reader.freshness().clone().run(shards, indexes, stop),
        );
        node.run_in_background(config, identity, tasks)?;
        metrics.collect_from(Arc::new(metrics::NodeMetrics::new(&node)));
        metrics.register(|registry| node.queries.register(registry));
        metrics.register(|registry| node.cleaner.register(registry));
        metrics.register(|registry| node.watch.metrics().register(registry));
        metrics.register(|registry| node.scraping.register(registry));
        let kafka = quorate_kafka::consume(
            config.clone(),
            node.groups.documents(),
            node.groups.leaders.clone(),
            node.cleaner.clone(),
            cells.clock.clone(),
            metrics.clone(),
        );
        essential(tasks, "kafka", kafka);
        if !config.own_metrics_interval.is_zero() {
            let own_metrics = OwnMetrics {
                metrics: metrics.clone(),
                write: node.write.clone(),
                clock: cells.clock.clone(),
                instance: config.advertised_http().to_string(),
                every: config.own_metrics_interval,
            };
            essential(tasks, "own metrics", own_metrics.run());
        }
        Ok(node)
    }

    /// Puts the ways of samples, queries and alerts on top of the groups. Nothing runs yet.
    fn assemble(
        config: &Config,
        groups: Groups,
        cells: &grpc::Cells,
        readiness: Arc<Readiness>,
        metrics: &Arc<Metrics>,
    ) -> Node {
        let Groups {
            peers,
            view,
            shards,
            leaders,
            memory,
            meta,
            gate,
            ..
        } = &groups;
        let batchers = Arc::new(Batchers::new(settings::batch_limits(&config.write), gate.clone()));
        let reader = reader(config, &groups);
        let commands = shard_commands(&groups);
        let write = WritePath::new(
            view.clone(),
            commands.clone(),
            batchers.clone(),
            Forwarder::new(peers.clone()),
            settings::write_options(config, memory.bytes()),
            rand::random(),
        );
        let watch = watch(config, &groups, cells);
        let reconciler = Arc::new(Reconciler::new(
            view.clone(),
            peers.clone(),
            gate.clone(),
            groups.replicas.clone(),
            meta.clone(),
        ));
        let level = Arc::new(LevelKeeper::new(view.clone(), peers.clone(), meta.clone()));
        let admin = Arc::new(Admin::new(
            config.enable_admin_api,
            view.clone(),
            commands.clone(),
        ));
        let pending: Arc<dyn Fn() -> Vec<String> + Send + Sync> = {
            let (readiness, gate) = (readiness.clone(), gate.clone());
            let (view, leaders, shards, meta) = (view.clone(), leaders.clone(), shards.clone(), meta.clone());
            Arc::new(move || pending(&readiness, &gate, &view, &leaders, &shards, &meta))
        };
        let reports = Arc::new(Reports {
            peers: peers.clone(),
            view: view.clone(),
            shards: shards.clone(),
            replicas: groups.replicas.clone(),
            gate: gate.clone(),
            memory: memory.clone(),
            data_dir: config.data_dir.clone(),
            disk_reserve_bytes: config.disk_reserve_bytes.0,
            pending: pending.clone(),
            last: Default::default(),
        });
        let write = Arc::new(WriteFrontend::new(write, metrics.clone(), memory.clone()));
        let queries = Queries::new(reader.clone(), settings::query_limits(config, memory.bytes()));
        let cleaner = cleaner(config, &groups, &write, &queries);
        let (documents, clock) = (groups.documents(), cells.clock.clone());
        let pushgateway = Pushgateway::new(&config.pushgateway, documents, cleaner.clone(), clock, metrics);
        Node {
            cleaner,
            scraping: scraping(config, &groups, &write, &queries),
            pushgateway: Arc::new(pushgateway),
            write,
            admin,
            commands,
            queries,
            public: cells.public.gate.clone(),
            batchers,
            reader,
            reconciler,
            watch,
            level,
            compaction: Arc::default(),
            reports,
            pending,
            readiness,
            write_timeout: config.write.request_timeout,
            has_certificates: config.certificates_dir.is_some(),
            refusals: cells.access.refusals().clone(),
            groups,
        }
    }

    /// Opens the replicas that the placement gives to this node.
    fn supervisor(&self) -> Supervisor {
        Supervisor::new(SupervisorParts {
            host: self.groups.host.clone(),
            peers: self.groups.peers.clone(),
            readiness: self.readiness.clone(),
            meta: self.groups.meta.clone(),
        })
    }

    /// Starts what keeps the node's groups, flushes them, and watches over memory and disk.
    fn run_in_background(
        &self,
        config: &Arc<Config>,
        identity: Identity,
        tasks: &Tasks,
    ) -> anyhow::Result<()> {
        let (group, machine) = (self.groups.meta.group.clone(), self.groups.meta.machine.clone());
        let bootstrapping = bootstrap(
            group,
            machine,
            self.groups.peers.clone(),
            config.clone(),
            identity,
        );
        tasks.spawn("bootstrap", Kind::Passing, move |stop| until(stop, bootstrapping));
        let stop = tasks.stopping().clone();
        let (peers, gate, memory) = (
            self.groups.peers.clone(),
            self.groups.gate.clone(),
            self.groups.memory.clone(),
        );
        essential(tasks, "reconciler", self.reconciler.clone().run(stop.clone()));
        let own = peers
            .info(peers.own())
            .context("this node is not in its own peer table")?;
        let (view, meta) = (self.groups.view.clone(), self.groups.meta.clone());
        essential(
            tasks,
            "announcements",
            cluster::announce(view, meta.clone(), peers.clone(), own, stop.clone()),
        );
        let (host, readiness) = (self.groups.host.clone(), self.readiness.clone());
        let caught_up = cluster::await_replicas(host.clone(), meta.clone(), peers.own(), readiness);
        tasks.spawn("catching up", Kind::Passing, move |stop| until(stop, caught_up));
        let policy = FlushPolicy {
            interval: config.flush.interval,
            log_bytes: config.flush.log_bytes.0,
            compaction_rate: config.flush.compaction_rate.0,
        };
        let (shards, log, compaction) = (
            self.groups.shards.clone(),
            self.groups.log.clone(),
            self.compaction.clone(),
        );
        let is_tight = {
            let memory = memory.clone();
            move || memory.is_tight()
        };
        let space = self.groups.leftovers();
        let flushes = run_flushes(shards, log, space, policy, compaction, is_tight, stop.clone());
        essential(tasks, "flushes", flushes);
        let level = self.level.clone().run(config.finalize_after, stop.clone());
        essential(tasks, "format level", level);
        let founding = cluster::groups::found_groups(host.clone(), meta, peers);
        essential(tasks, "group founding", founding);
        let rules = self.watch.clone().run(
            Arc::new(self.queries.clone()),
            self.write.clone(),
            self.scraping.clone(),
        );
        essential(tasks, "rules", rules);
        essential(tasks, "aggregation", self.cleaner.clone().run());
        essential(tasks, "scraping", self.scraping.clone().run());
        essential(tasks, "pushed groups", self.pushgateway.clone().run());
        essential(
            tasks,
            "group flushes",
            cluster::groups::run_flushes(host, FLUSH_INTERVAL),
        );
        essential(tasks, "memory monitor", monitor_memory(memory, stop.clone()));
        let (dir, reserve) = (config.data_dir.clone(), config.disk_reserve_bytes.0);
        essential(
            tasks,
            "disk monitor",
            cluster::monitor_disk(gate, dir, reserve, stop),
        );
        Ok(())
    }

    /// Waits until the cluster is described and this node's replicas are open.
    async fn opened(&self) {
        let mut every = tokio::time::interval(Duration::from_millis(20));
        loop {
            let all_open = self.groups.view.get().is_some_and(|view| {
                let own = self.groups.peers.own();
                let mut held = view
                    .shards()
                    .filter(|s| view.groups.get(s).is_some_and(|g| g.on(own).is_some()));
                held.all(|shard| self.groups.shards.get(shard).is_some())
            });
            if all_open {
                return;
            }
            every.tick().await;
        }
    }

    /// What answers the other nodes.
    fn for_peers(&self) -> grpc::ForPeers {
        grpc::ForPeers {
            view: self.groups.view.clone(),
            meta: self.groups.meta.clone(),
            leaders: self.groups.leaders.clone(),
            batchers: self.batchers.clone(),
            commands: self.commands.clone(),
            reader: self.reader.clone(),
            groups: GroupServer::new(vec![self.watch.clone()]),
            scraping: self.scraping.clone(),
            reports: self.reports.clone(),
        }
    }

    fn led(&self) -> Vec<String> {
        let replicas = self.groups.replicas.with_successors();
        let led = replicas.iter().filter(|replica| replica.leads());
        led.map(|replica| format!("group {} is led here", replica.id()))
            .collect()
    }
}

impl Core for Node {
    fn apis(&self) -> Apis {
        let audit = self.groups.audit();
        Apis {
            write: self.cleaner.clone(),
            cleaning: self.cleaner.clone(),
            pushgateway: self.pushgateway.clone(),
            query: Arc::new(self.queries.clone()),
            admin: self.admin.clone(),
            pending: self.pending.clone(),
            cluster: Arc::new(Administration {
                audit: audit.clone(),
                peers: self.groups.peers.clone(),
                view: self.groups.view.clone(),
                shards: self.groups.shards.clone(),
                leaders: self.groups.leaders.clone(),
                replicas: self.groups.replicas.clone(),
                commands: self.commands.clone(),
                level: self.level.clone(),
                reports: self.reports.clone(),
                timeout: self.write_timeout,
            }),
            access: Arc::new(Credentials {
                audit,
                peers: self.groups.peers.clone(),
                view: self.groups.view.clone(),
                meta: self.groups.meta.clone(),
                has_certificates: self.has_certificates,
                refusals: self.refusals.clone(),
            }),
            ruler: self.watch.clone(),
            scrape: self.scraping.clone(),
        }
    }

    fn stop_taking(&self) -> BoxFuture<'_, ()> {
        async {
            tokio::join!(
                self.public.close(),
                cluster::announce_shutdown(&self.groups.peers)
            )
        }
        .map(drop)
        .boxed()
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.reconciler.hand_over().boxed()
    }

    fn flush(&self) -> BoxFuture<'_, Result<(), String>> {
        async move {
            self.scraping.scraper.stop();
            self.groups.gate.stop();
            self.groups.replicas.flush_all().await;
            Ok(())
        }
        .boxed()
    }

    fn close(&self) -> BoxFuture<'_, Result<(), String>> {
        async move {
            self.groups.log.shutdown().await;
            // RocksDB's threads must not outlive its statics: the process exits soon after this.
            let db = self.groups.db.clone();
            let stopped = tokio::task::spawn_blocking(move || db.cancel_all_background_work(true)).await;
            stopped.map_err(|e| e.to_string())
        }
        .boxed()
    }

    fn still_pending(&self) -> Vec<String> {
        let mut pending = self.public.running();
        pending.extend(self.led());
        pending
    }
}

fn reader(config: &Config, groups: &Groups) -> Arc<Reader> {
    let (shards, peers) = (groups.shards.clone(), groups.peers.clone());
    let indexes = Arc::new(ReadIndexes::new(
        groups.replicas.clone(),
        groups.leaders.clone(),
        peers.clone(),
    ));
    let freshness = Arc::new(Freshness::default());
    let options = settings::reader_options(config, &groups.memory);
    Reader::new(shards, groups.view.clone(), peers, indexes, freshness, options)
}

fn shard_commands(groups: &Groups) -> Arc<ShardCommands> {
    let (peers, gate) = (groups.peers.clone(), groups.gate.clone());
    let quotas = Quotas::new(
        groups.view.clone(),
        groups.meta.clone(),
        peers.clone(),
        gate.clone(),
    );
    let (shards, leaders) = (groups.shards.clone(), groups.leaders.clone());
    Arc::new(ShardCommands::new(shards, leaders, peers, gate, quotas))
}

fn watch(config: &Config, groups: &Groups, cells: &grpc::Cells) -> Arc<Ruler> {
    let (replicas, peers, view) = (groups.replicas.clone(), groups.peers.clone(), groups.view.clone());
    Arc::new(Ruler::new(
        replicas,
        peers,
        view,
        cells.clock.clone(),
        settings::ruler_options(config, cells.http_scheme),
    ))
}

fn cleaner(config: &Config, groups: &Groups, write: &Arc<WriteFrontend>, queries: &Queries) -> Arc<Cleaner> {
    let ground = CleaningGround {
        view: groups.view.clone(),
        peers: groups.peers.clone(),
        meta: groups.meta.clone(),
        leaders: groups.leaders.clone(),
        audit: groups.audit(),
        query: Arc::new(queries.clone()),
    };
    Arc::new(Cleaner::new(
        Arc::new(ground),
        write.clone(),
        settings::cleaning_options(config),
    ))
}

fn scraping(
    config: &Config,
    groups: &Groups,
    write: &Arc<WriteFrontend>,
    queries: &Queries,
) -> Arc<Scraping> {
    let (view, leaders) = (groups.view.clone(), groups.leaders.clone());
    let ground = ClusterGround::new(view, leaders, write.clone(), Arc::new(queries.clone()));
    Arc::new(Scraping::new(
        config,
        ground,
        groups.peers.clone(),
        groups.meta.clone(),
        groups.audit(),
    ))
}

/// What keeps this node from being ready. A single leaderless shard does not: it would empty every load balancer at
/// once.
fn pending(
    readiness: &Readiness,
    gate: &Gate,
    view: &CurrentView,
    leaders: &Leaders,
    held: &Shards,
    meta: &MetaReplica,
) -> Vec<String> {
    let mut pending = readiness.pending();
    if gate.log_stalled() {
        pending.push("the disk does not answer".into());
    }
    let shards = view
        .get()
        .map(|v| v.shards().collect::<Vec<_>>())
        .unwrap_or_default();
    // A node without shards hears of their leaders only when it is used.
    let only_forwards = || held.all().is_empty() && meta.group.quorum_lost().is_none();
    if !shards.is_empty() && !only_forwards() && !shards.iter().any(|s| leaders.works(*s)) {
        pending.push("no shard has a leader that is followed by a majority".into());
    }
    pending
}
