//! Raises the [format level](crate::level) after an upgrade.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_runtime::next_tick;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::hello::hello;
use super::level::HIGHEST;
use super::meta::Command;
use super::peers::unknown_version;
use super::{CurrentView, MetaReplica, Peers};

const TICK: Duration = Duration::from_secs(1);
/// How long this node may take to learn of the new level.
const LEARNED_WITHIN: Duration = Duration::from_secs(5);

/// Raises the level of the cluster.
pub struct LevelKeeper {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    meta: MetaReplica,
}

impl LevelKeeper {
    /// A keeper of the level of this node's cluster.
    pub fn new(view: Arc<CurrentView>, peers: Arc<Peers>, meta: MetaReplica) -> LevelKeeper {
        LevelKeeper { view, peers, meta }
    }

    /// Raises the level to the highest that every node supports, and returns the new level. If nodes are outdated or
    /// don't respond, the error names them.
    pub async fn finalize(&self) -> Result<u32, ApiError> {
        let level = self.level()?;
        if level == HIGHEST {
            return Ok(level);
        }
        let common = current_common_level(&self.peers).await;
        let common = common.map_err(|why| ApiError::new(ErrorCode::NoQuorum, why))?;
        if common <= level {
            let nodes = self.peers.nodes().into_iter();
            let outdated = nodes.filter(|node| {
                let release = self.peers.release(node.id);
                release.is_some_and(|release| release.highest_level <= level)
            });
            let outdated: Vec<String> = outdated.map(|node| node.id.to_string()).collect();
            let what = format!("upgrade these nodes first: {}", outdated.join(", "));
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
        let command = Command::RaiseLevel(common);
        self.meta.command(&self.peers, &command).await?;
        tracing::info!(level = common, "raised the format level");
        self.view.learn(LEARNED_WITHIN, |view| view.level >= common).await;
        Ok(common)
    }

    fn level(&self) -> Result<u32, ApiError> {
        Ok(self.view.known()?.level)
    }

    /// Raises the level once every node has supported a higher level for the duration `after`. That delay leaves time
    /// for a downgrade. If `after` is zero, the level is never raised automatically.
    pub async fn run(self: Arc<Self>, after: Duration, stop: CancellationToken) {
        let mut due = Due::default();
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = next_tick(TICK) => {}
            }
            let Ok(level) = self.level() else { continue };
            if after.is_zero() || !due.check(level, self.peers.common_level().ok(), after) {
                continue;
            }
            if let Err(e) = self.finalize().await {
                tracing::warn!(error = %e, "the format level isn't raised yet");
            }
        }
    }
}

/// Asks all nodes, and returns the highest level that every one supports at this moment. The results of the last probes
/// aren't enough: a node may have been downgraded since then, and a higher level would lock it out.
async fn current_common_level(peers: &Peers) -> Result<u32, String> {
    let requests = peers.others().into_iter().map(async |node| {
        let has_responded = hello(peers, node)
            .await
            .is_ok_and(|response| response.node_id == node);
        has_responded.then_some(()).ok_or_else(|| unknown_version(node))
    });
    try_join_all(requests).await?;
    peers.common_level()
}

/// The time since which all nodes have supported a higher level.
#[derive(Default)]
struct Due(Option<Instant>);

impl Due {
    /// Returns whether all nodes have supported a level above `level` for the duration `after`. `common` is the highest
    /// level that all nodes support, or `None` while a node doesn't respond.
    fn check(&mut self, level: u32, common: Option<u32>, after: Duration) -> bool {
        match common {
            Some(common) if common > level => self.0.get_or_insert_with(Instant::now).elapsed() >= after,
            // The timer isn't reset, because a node that doesn't respond may just be restarting, which is no sign of a
            // downgrade.
            None => false,
            Some(_) => {
                self.0 = None;
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::test_cluster;

    #[tokio::test(start_paused = true)]
    async fn an_earlier_response_of_a_node_is_not_enough() {
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut nodes = [1, 2].map(|id| test_cluster().nodes[&id].clone());
        nodes[1].grpc = frozen.local_addr().unwrap().to_string();
        let peers = Peers::new(1, nodes);
        peers.answered(2);
        peers.note_release(2, "0.7.0", HIGHEST);
        assert_eq!(peers.common_level(), Ok(HIGHEST));
        assert_eq!(current_common_level(&peers).await, Err(unknown_version(2)));
    }

    #[tokio::test(start_paused = true)]
    async fn the_level_waits_until_no_node_went_back_for_a_day() {
        let day = Duration::from_secs(86_400);
        let mut due = Due::default();
        assert!(!due.check(1, Some(2), day));
        tokio::time::advance(day / 2).await;
        assert!(!due.check(1, None, day), "a node restarts");
        assert!(!due.check(1, Some(1), day), "with the old version");
        assert!(!due.check(1, Some(2), day));
        tokio::time::advance(day / 2).await;
        assert!(!due.check(1, None, day) && !due.check(1, Some(2), day));
        tokio::time::advance(day / 2).await;
        assert!(!due.check(1, None, day), "a node is away");
        assert!(due.check(1, Some(2), day));
        assert!(!due.check(2, Some(2), day), "nothing is left to do");
    }
}
