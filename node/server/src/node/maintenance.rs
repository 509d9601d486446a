//! The background tasks that keep a node's Raft groups as the meta group describes them, flush them, and monitor memory
//! and disk.

use std::sync::Arc;

use anyhow::Context as _;
use quorate_admin::follow_tokens;
use quorate_api::Readiness;
use quorate_cluster as cluster;
use quorate_cluster::groups::FLUSH_INTERVAL;
use quorate_cluster::memory::monitor_memory;
use quorate_cluster::meta::MetaState;
use quorate_cluster::{Identity, LevelKeeper, Supervisor, SupervisorContext};
use quorate_config::Config;
use quorate_controllers::planner::{Planner, PlannerContext};
use quorate_controllers::reconcile::Reconciler;
use quorate_controllers::scrub::{Scrubber, ScrubberContext};
use quorate_replica::{CompactionStats, FlushPolicy, run_flushes};
use tokio::sync::watch;

use super::groups::Groups;
use crate::bootstrap::bootstrap;
use crate::grpc;
use crate::server::{Kind, Tasks, until};

/// The handles of the background tasks that other parts of the node use.
pub(super) struct Maintenance {
    pub reconciler: Arc<Reconciler>,
    pub level: Arc<LevelKeeper>,
    pub planner: Arc<Planner>,
    pub scrubber: Arc<Scrubber>,
    pub compaction: Arc<CompactionStats>,
}

impl Maintenance {
    pub(super) fn start(
        config: &Arc<Config>,
        identity: Identity,
        groups: &Groups,
        meta_states: watch::Receiver<Arc<MetaState>>,
        cells: &grpc::Cells,
        readiness: &Arc<Readiness>,
        tasks: &Tasks,
    ) -> anyhow::Result<Maintenance> {
        let Groups {
            peers,
            view,
            meta,
            gate,
            host,
            ..
        } = groups;
        let stop = || tasks.stopping().clone();
        let tokens = follow_tokens(meta_states.clone(), cells.access.clone(), meta.clone());
        tasks.essential("tokens", tokens);
        let supervisor = Supervisor::new(SupervisorContext {
            host: host.clone(),
            peers: peers.clone(),
            readiness: readiness.clone(),
            meta: meta.clone(),
        });
        tasks.essential("supervisor", supervisor.run(meta_states, stop()));

        let group = meta.group.clone();
        let machine = meta.machine.clone();
        let bootstrapping = bootstrap(group, machine, peers.clone(), config.clone(), identity);
        tasks.spawn("bootstrap", Kind::Passing, move |stop| until(stop, bootstrapping));
        let new_groups = cluster::groups::bootstrap_groups(host.clone(), meta.clone(), peers.clone());
        tasks.essential("group bootstrap", new_groups);
        let caught_up = cluster::await_replicas(host.clone(), meta.clone(), peers.own(), readiness.clone());
        tasks.spawn("catching up", Kind::Passing, move |stop| until(stop, caught_up));

        let replicas = groups.replicas.clone();
        let reconciler = Reconciler::new(view.clone(), peers.clone(), gate.clone(), replicas, meta.clone());
        let reconciler = Arc::new(reconciler);
        tasks.essential("reconciler", reconciler.clone().run(stop()));
        let own = peers
            .info(peers.own())
            .context("this node is not in its own peer table")?;
        let announcements = cluster::announce(view.clone(), meta.clone(), peers.clone(), own, stop());
        tasks.essential("announcements", announcements);
        let level = Arc::new(LevelKeeper::new(view.clone(), peers.clone(), meta.clone()));
        tasks.essential("format level", level.clone().run(config.finalize_after, stop()));
        let removal =
            cluster::store_removal_clock(view.clone(), groups.documents(), meta.clone(), gate.clone());
        tasks.essential("removal time", removal);

        tasks.essential("memory monitor", monitor_memory(groups.memory.clone(), stop()));
        let dir = config.data_dir.clone();
        let reserve = config.disk_reserve_bytes.0;
        tasks.essential(
            "disk monitor",
            cluster::room::monitor_disk(gate.room().clone(), dir, reserve, stop()),
        );
        let fetching = cluster::groups::fetch_missed_removals(host.clone(), peers.clone());
        tasks.essential("missed removals", fetching);
        Ok(Maintenance {
            reconciler,
            level,
            planner: start_planner(groups, cells, tasks),
            scrubber: start_scrubber(groups, cells, tasks),
            compaction: start_flushes(config, groups, tasks),
        })
    }
}

fn start_planner(groups: &Groups, cells: &grpc::Cells, tasks: &Tasks) -> Arc<Planner> {
    let planner = Arc::new(Planner::new(PlannerContext {
        view: groups.view.clone(),
        peers: groups.peers.clone(),
        meta: groups.meta.clone(),
        replicas: groups.replicas.clone(),
        gate: groups.gate.clone(),
        clock: cells.clock.clone(),
    }));
    tasks.essential("planner", planner.clone().run());
    planner
}

fn start_scrubber(groups: &Groups, cells: &grpc::Cells, tasks: &Tasks) -> Arc<Scrubber> {
    let scrubber = Arc::new(Scrubber::new(ScrubberContext {
        view: groups.view.clone(),
        peers: groups.peers.clone(),
        meta: groups.meta.clone(),
        replicas: groups.replicas.clone(),
        bucket: groups.log.bucket().clone(),
        clock: cells.clock.clone(),
    }));
    tasks.essential("scrub", quorate_controllers::scrub::run(scrubber.clone()));
    scrubber
}

fn start_flushes(config: &Config, groups: &Groups, tasks: &Tasks) -> Arc<CompactionStats> {
    let policy = FlushPolicy {
        interval: config.flush.interval,
        log_bytes: config.flush.log_bytes.0,
        compaction_rate: config.flush.compaction_rate.0,
    };
    let compaction = Arc::<CompactionStats>::default();
    let of_shards = run_flushes(
        groups.shards.clone(),
        groups.log.clone(),
        groups.leftovers(),
        policy,
        compaction.clone(),
        groups.gate.room().clone(),
        tasks.stopping().clone(),
    );
    tasks.essential("flushes", of_shards);
    let of_others = cluster::groups::run_flushes(groups.host.clone(), FLUSH_INTERVAL);
    tasks.essential("group flushes", of_others);
    compaction
}
