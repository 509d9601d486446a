//! A node that runs: what it offers to frontends and peers, and the phases of its shutdown.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_admin::{Administration, Credentials, Invitations, Membership, Reports};
use quorate_api::Readiness;
use quorate_backend::Apis;
use quorate_cluster as cluster;
use quorate_cluster::groups::{Availability, GroupServer, Unavailable};
use quorate_cluster::{Gate, list_groups};
use quorate_config::Config;
use quorate_fault::mutant;
use quorate_grpc::PublicGate;
use quorate_proto::WRITES_ARE_REFUSED;

use super::features::Features;
use super::groups::Groups;
use super::maintenance::Maintenance;
use super::paths::Paths;
use crate::grpc;
use crate::server::Core;

/// The parts of a running node.
pub(super) struct Node {
    pub groups: Groups,
    pub paths: Paths,
    pub maintenance: Maintenance,
    features: Features,
    reports: Arc<Reports>,
    pending: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// The longest time that a write may take.
    write_timeout: Duration,
    public: PublicGate,
    has_other_logins: bool,
    refusals: Arc<quorate_access::Refusals>,
    expiries: Arc<quorate_access::Expiries>,
}

impl Node {
    pub(super) fn new(
        config: &Config,
        groups: Groups,
        paths: Paths,
        maintenance: Maintenance,
        features: Features,
        cells: &grpc::Cells,
        readiness: &Arc<Readiness>,
    ) -> Node {
        let Groups {
            peers,
            view,
            shards,
            memory,
            gate,
            ..
        } = &groups;
        let pending: Arc<dyn Fn() -> Vec<String> + Send + Sync> = {
            let readiness = readiness.clone();
            let gate = gate.clone();
            let availability = paths.availability.clone();
            Arc::new(move || pending(&readiness, &gate, &availability))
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
            backups: features.backups.clone(),
            pools: {
                let pools = features.ruler.pools().clone();
                Arc::new(move || pools.report())
            },
            last: Default::default(),
        });
        Node {
            groups,
            paths,
            maintenance,
            features,
            reports,
            pending,
            write_timeout: config.write.request_timeout,
            public: cells.public.gate.clone(),
            has_other_logins: config.certificates_dir.is_some() || config.always_needs_credentials(),
            refusals: cells.access.refusals().clone(),
            expiries: cells.access.expiries().clone(),
        }
    }

    /// Waits until the meta group's state describes the cluster, and this node's replicas of shards are open.
    pub(super) async fn opened(&self) {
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

    /// The parts that answer other nodes.
    pub(super) fn for_peers(&self, invitations: Invitations) -> grpc::ForPeers {
        grpc::ForPeers {
            invitations,
            view: self.groups.view.clone(),
            meta: self.groups.meta.clone(),
            planner: self.maintenance.planner.clone(),
            leaders: self.groups.leaders.clone(),
            batchers: self.paths.batchers.clone(),
            commands: self.paths.commands.clone(),
            reader: self.paths.reader.clone(),
            groups: GroupServer::new(vec![
                self.features.ruler.clone(),
                self.features.backups.handler(),
                self.features.traces.handler(),
                self.features.logs.handler(),
            ]),
            scraping: self.features.scraping.clone(),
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
        let membership = Arc::new(Membership {
            audit: audit.clone(),
            peers: self.groups.peers.clone(),
            view: self.groups.view.clone(),
            meta: self.groups.meta.clone(),
            leaders: self.groups.leaders.clone(),
            replicas: self.groups.replicas.clone(),
            planner: self.maintenance.planner.clone(),
        });
        Apis {
            write: self.features.cleaner.clone(),
            cleaning: self.features.cleaner.clone(),
            pushgateway: self.features.pushgateway.clone(),
            query: Arc::new(self.paths.queries.clone()),
            admin: self.paths.admin.clone(),
            analysis: self.features.analyzer.clone(),
            pending: self.pending.clone(),
            cluster: Arc::new(Administration {
                audit: audit.clone(),
                peers: self.groups.peers.clone(),
                view: self.groups.view.clone(),
                meta: self.groups.meta.clone(),
                shards: self.groups.shards.clone(),
                leaders: self.groups.leaders.clone(),
                replicas: self.groups.replicas.clone(),
                commands: self.paths.commands.clone(),
                level: self.maintenance.level.clone(),
                reports: self.reports.clone(),
                membership: membership.clone(),
                backups: self.features.backups.clone(),
                expiries: self.expiries.clone(),
                timeout: self.write_timeout,
            }),
            membership,
            access: Arc::new(Credentials {
                audit,
                peers: self.groups.peers.clone(),
                view: self.groups.view.clone(),
                meta: self.groups.meta.clone(),
                has_other_logins: self.has_other_logins,
                refusals: self.refusals.clone(),
            }),
            backups: self.features.backups.clone(),
            recovery: self.features.recovery.clone(),
            ruler: self.features.user_ruler.clone(),
            dashboards: self.features.dashboards.clone(),
            scrape: self.features.scraping.clone(),
            traces: self.features.traces.clone(),
            lines: self.features.logs.clone(),
        }
    }

    fn stop_taking(&self) -> BoxFuture<'_, ()> {
        async {
            tokio::join!(
                self.public.close(),
                self.features.scraping.end_waits(),
                cluster::announce_shutdown(&self.groups.peers)
            )
        }
        .map(drop)
        .boxed()
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.maintenance.reconciler.hand_over().boxed()
    }

    fn flush(&self) -> BoxFuture<'_, Result<(), String>> {
        async move {
            self.features.scraping.stop();
            self.groups.gate.stop();
            self.groups.replicas.flush_all().await;
            Ok(())
        }
        .boxed()
    }

    fn close(&self) -> BoxFuture<'_, Result<(), String>> {
        async move {
            self.groups.log.shutdown().await;
            // Stop RocksDB's background threads. The process exits soon after this, and they must not outlive RocksDB's
            // static variables.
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

/// Returns the reasons why this node isn't ready.
fn pending(readiness: &Readiness, gate: &Gate, availability: &Availability) -> Vec<String> {
    let mut pending = readiness.pending();
    if gate.log_stalled() {
        pending.push("the disk does not answer".into());
    }
    pending.extend(gate.second_cluster());
    if availability.misses_meta_entries() {
        pending.push(
            "this node is cut off from the leader of the meta group; `quorate cluster status` names the link"
                .into(),
        );
    }
    pending.extend(availability.unavailable().as_ref().map(describe));
    if let Some(refusal) = gate
        .room()
        .refusal_of_shards()
        .filter(|_| !mutant!("ready_without_room"))
    {
        pending.push(format!("{WRITES_ARE_REFUSED}, because {}", refusal.message));
    }
    pending
}

fn describe(unavailable: &Unavailable) -> String {
    let shards = list_groups(&unavailable.shards);
    if unavailable.is_cut_off {
        format!(
            "this node is cut off from the leaders of these shards: {shards}; `quorate cluster status` names the link"
        )
    } else if unavailable.is_all {
        quorate_http::NO_QUORUM.into()
    } else {
        format!("{}: {shards}", quorate_http::SHARDS_WITHOUT_QUORUM)
    }
}
