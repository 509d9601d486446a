//! The write path and the read path, on top of the shards.

use std::sync::Arc;

use quorate_cluster::groups::{Availability, ReadIndexes};
use quorate_config::Config;
use quorate_metrics::Metrics;
use quorate_read::{Freshness, Queries, Reader};
use quorate_write::{Admin, Batchers, Forwarder, Quotas, ShardCommands, WriteFrontend, WritePath};

use super::groups::Groups;
use crate::server::Tasks;
use crate::settings;

/// The services that store, delete and query samples.
pub(super) struct Paths {
    pub availability: Arc<Availability>,
    pub batchers: Arc<Batchers>,
    pub commands: Arc<ShardCommands>,
    pub write: Arc<WriteFrontend>,
    pub admin: Arc<Admin>,
    pub reader: Arc<Reader>,
    pub queries: Queries,
}

impl Paths {
    pub(super) fn start(config: &Config, groups: &Groups, metrics: &Arc<Metrics>, tasks: &Tasks) -> Paths {
        let Groups {
            view, memory, gate, ..
        } = groups;
        let batchers = Arc::new(Batchers::new(settings::batch_limits(&config.write), gate.clone()));
        let commands = shard_commands(groups);
        let write = WritePath::new(
            view.clone(),
            commands.clone(),
            batchers.clone(),
            Forwarder::new(groups.peers.clone()),
            settings::write_options(config, memory.bytes()),
            rand::random(),
        );
        let reader = reader(config, groups);
        let shards = groups.shards.clone();
        let indexes = reader.indexes().clone();
        let freshness = reader.freshness().clone();
        tasks.essential(
            "freshness",
            freshness.run(shards, indexes, tasks.stopping().clone()),
        );
        let availability = Arc::new(Availability::new(
            view.clone(),
            groups.peers.clone(),
            groups.replicas.clone(),
            groups.leaders.clone(),
        ));
        tasks.essential("availability", availability.clone().run(reader.indexes().clone()));
        let queries = Queries::new(reader.clone(), settings::query_limits(config, memory.bytes()));
        metrics.register(|registry| queries.register(registry));
        metrics.observe_queues(reader.all_queues());
        metrics.observe_queues([&*quorate_api::parsing::QUEUE]);
        Paths {
            write: Arc::new(WriteFrontend::new(write, metrics.clone(), gate.room().clone())),
            admin: Arc::new(Admin::new(
                config.enable_admin_api,
                view.clone(),
                commands.clone(),
            )),
            availability,
            batchers,
            commands,
            reader,
            queries,
        }
    }
}

fn reader(config: &Config, groups: &Groups) -> Arc<Reader> {
    let shards = groups.shards.clone();
    let peers = groups.peers.clone();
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
    let peers = groups.peers.clone();
    let gate = groups.gate.clone();
    let quotas = Quotas::new(
        groups.view.clone(),
        groups.meta.clone(),
        peers.clone(),
        gate.clone(),
    );
    let shards = groups.shards.clone();
    let leaders = groups.leaders.clone();
    Arc::new(ShardCommands::new(shards, leaders, peers, gate, quotas))
}
