//! The format level: which formats the nodes of a cluster may write to disk, to logs and to each other.
//!
//! Each release reads what the ones before it wrote. The other way round it doesn't work, and during a rolling
//! upgrade old and new nodes share logs. So a release that changes a format also adds a level, and goes on
//! writing the old format until the meta state has reached that level. It is raised when every node knows it, by
//! `quorate cluster finalize` or after a day. From then on, nodes that don't know it are cut off.
//!
//! | level | adds |
//! |---|---|
//! | 1 | the formats of 0.1.0 |
//! | 2 | version 3 of the meta state, which holds the level |
//! | 3 | the watch group, which holds rules and alerts |
//! | 4 | parts with deltas; meta commands with their audit record; version 4 of the meta state, which holds what is scraped |
//! | 5 | version 5 of the meta state, which holds documents |

use std::sync::Arc;
use std::time::Duration;

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::meta::Command;
use super::{CurrentView, MetaReplica, Peers};

/// The formats of the first release.
pub const FIRST: u32 = 1;
/// From here on, a meta command can carry the record of who asked for it.
pub const RECORDED: u32 = 4;
/// The oldest level at which this version can take part in a cluster.
pub const LOWEST: u32 = FIRST;
/// The newest formats that this version knows.
pub const HIGHEST: u32 = 5;
/// From here on, every node can hold a replica of [`WATCH_GROUP`](crate::meta::WATCH_GROUP).
pub const WATCHES: u32 = 3;
/// From here on, parts may hold deltas.
pub const DELTAS: u32 = 4;
/// From here on, the meta state holds what is scraped.
pub const SCRAPES: u32 = 4;
/// From here on, the meta state holds [`Documents`](crate::meta::Documents).
pub const DOCUMENTS: u32 = 5;

const ROUND: Duration = Duration::from_secs(1);
/// How long this node may take to hear of the new level.
const LEARNED_WITHIN: Duration = Duration::from_secs(5);

/// `Err` if this version can't take part in a cluster at `level`.
pub fn check(level: u32) -> Result<(), String> {
    if level > HIGHEST {
        return Err(format!(
            "the cluster is at format level {level}, and this version knows the levels up to {HIGHEST}; start this \
             node with the version of the others"
        ));
    }
    if level < LOWEST {
        return Err(format!(
            "the cluster is at format level {level}, and this version needs {LOWEST}; go back to the version before, \
             on all nodes, and run `quorate cluster finalize` first"
        ));
    }
    Ok(())
}

/// Raises the level of the cluster.
pub struct LevelKeeper {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    meta: MetaReplica,
}

impl LevelKeeper {
    /// For the cluster of this node.
    pub fn new(view: Arc<CurrentView>, peers: Arc<Peers>, meta: MetaReplica) -> LevelKeeper {
        LevelKeeper { view, peers, meta }
    }

    /// Raises the level to the highest that every node knows, and returns it. An error says which node keeps it
    /// from rising.
    pub async fn finalize(&self) -> Result<u32, ApiError> {
        let level = self.level()?;
        if level == HIGHEST {
            return Ok(level);
        }
        let common = self
            .peers
            .common_level()
            .map_err(|why| ApiError::new(ErrorCode::NoQuorum, why))?;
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

    /// Raises the level once every node has known a higher one for `after`, which leaves time to go back to the
    /// version before. Zero: never by itself.
    pub async fn run(self: Arc<Self>, after: Duration, stop: CancellationToken) {
        let mut due = Due::default();
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(ROUND) => {}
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

/// Since when all nodes have known a higher level.
#[derive(Default)]
struct Due(Option<Instant>);

impl Due {
    /// `common`: what all nodes know; `None` while one doesn't answer.
    fn check(&mut self, level: u32, common: Option<u32>, after: Duration) -> bool {
        match common {
            Some(common) if common > level => self.0.get_or_insert_with(Instant::now).elapsed() >= after,
            // A node that is being restarted doesn't say that it went back.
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

    #[test]
    fn only_known_levels_are_followed() {
        assert!(check(FIRST).is_ok() && check(HIGHEST).is_ok());
        assert!(check(HIGHEST + 1).unwrap_err().contains("version of the others"));
        assert!(check(LOWEST - 1).unwrap_err().contains("finalize"));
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
