//! The settings of the log and of its groups, and the constraints between those settings.

use std::time::Duration;

use quorate_lanes::Lane;
use thiserror::Error;

use crate::position::ReplicaId;

/// How an initial voter starts its group. These settings have no effect on a replica that already has a log entry or an
/// applied state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bootstrap {
    /// The initial voters. Each of them must get the same set.
    pub voters: Vec<ReplicaId>,
    /// How long this replica waits before it starts the first election, so that another voter can start it first. After
    /// a restart, it waits for one lease instead.
    pub delay: Duration,
}

/// The settings of one group. All replicas of a group must use the same intervals and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupConfig {
    /// Set for the initial voters. Without it, a new replica waits for a leader that adds it.
    pub bootstrap: Option<Bootstrap>,
    /// The lane in which the group's entries are written, sent and applied. Default: the high lane.
    pub lane: Lane,
    /// The shortest interval between a leader's heartbeats. As long as all heartbeats get responses, the leader waits
    /// up to four times as long between them. It falls back to this interval when a heartbeat has had no response for
    /// this long. A late response still confirms the leader if it arrives within the lease. Default 100 ms.
    pub heartbeat_interval_ms: u64,
    /// Shortest election timeout. Default 300 ms.
    pub election_timeout_min_ms: u64,
    /// Longest election timeout; also the leader's lease. A failover takes about
    /// `max + random(min..max)`, so keep the range narrow. Default 450 ms.
    pub election_timeout_max_ms: u64,
    /// The maximum bytes of proposed commands that may be in flight in this group on this node. Keep it small enough
    /// that the last of these commands is acknowledged within half the lease, because a heartbeat's reply waits for the
    /// follower's log flush. Default 8 MiB.
    pub max_inflight_bytes: usize,
    /// The maximum size of a command. Default 4 MiB.
    pub max_command_bytes: usize,
    /// How long [`Group::propose`](crate::Group::propose) waits for a command to be applied before it fails. If the
    /// command has been proposed by then, its outcome is unknown. Default 10 s.
    pub propose_timeout_ms: u64,
    /// If no majority has acknowledged a leader for this long, the leader returns [`ProposeError::QuorumLost`] and
    /// [`ReadError::QuorumLost`] instead of waiting. For other replicas, and for a leader that has offered its
    /// leadership, the limit is longer by two maximum election timeouts and an allowance for distant voters.
    /// Default 1 s.
    ///
    /// [`ProposeError::QuorumLost`]: crate::ProposeError::QuorumLost
    /// [`ReadError::QuorumLost`]: crate::ReadError::QuorumLost
    pub quorum_timeout_ms: u64,
    /// The maximum time for which entries are held back from a spare, which is a follower that the majority doesn't
    /// need. The delay lets several entries share one message. If it is above 0, a new commit index isn't sent on its
    /// own, but with the next entries or the next heartbeat.
    ///
    /// Default 0: all followers get entries at once, and a commit index is held back for at most 20 ms.
    pub spare_lag_ms: u64,
    /// The maximum payload of one AppendEntries message, in bytes. A single entry may exceed it. Default 1 MiB.
    pub max_append_bytes: usize,
    /// The maximum number of entries in one AppendEntries message. Default 1024.
    pub max_append_entries: u64,
    /// A follower that answers no AppendEntries for this long counts as unreachable. Default 5 s.
    pub append_ack_timeout_ms: u64,
    /// A snapshot transfer without progress for this long fails. Default 10 s.
    pub snapshot_idle_timeout_ms: u64,
    /// How long a receiver may take to install a snapshot that has been sent completely. The timeout doesn't apply
    /// while the receiver reports that it is still installing, which older versions never do. Default 120 s.
    pub snapshot_install_timeout_ms: u64,
    /// After this time, a resumable snapshot transfer switches to a newer snapshot, so that the log entries after the
    /// older snapshot can be purged. The time doubles with each switch. Default 30 min.
    pub snapshot_max_hold_ms: u64,
    /// How long the log entries that follow a snapshot are kept for the receiver, after the transfer has ended. Default
    /// 60 s.
    pub purge_hold_ms: u64,
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            bootstrap: None,
            lane: Lane::High,
            heartbeat_interval_ms: 100,
            election_timeout_min_ms: 300,
            election_timeout_max_ms: 450,
            max_inflight_bytes: 8 << 20,
            max_command_bytes: 4 << 20,
            propose_timeout_ms: 10_000,
            quorum_timeout_ms: 1_000,
            spare_lag_ms: 0,
            max_append_bytes: 1 << 20,
            max_append_entries: 1024,
            append_ack_timeout_ms: 5_000,
            snapshot_idle_timeout_ms: 10_000,
            snapshot_install_timeout_ms: 120_000,
            snapshot_max_hold_ms: 30 * 60_000,
            purge_hold_ms: 60_000,
        }
    }
}

/// An invalid setting, with its value and the bound that it violates.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// A setting that must be positive is zero.
    #[error("{setting} must be greater than 0")]
    Zero {
        /// Name of the setting.
        setting: &'static str,
    },
    /// The election timeout is so short that followers would start elections between two heartbeats.
    #[error(
        "election_timeout_min_ms ({election_timeout_min_ms}) must be at least twice heartbeat_interval_ms \
         ({heartbeat_interval_ms}), or one lost heartbeat starts an election"
    )]
    ElectionBelowHeartbeat {
        /// The shortest election timeout.
        election_timeout_min_ms: u64,
        /// The heartbeat interval.
        heartbeat_interval_ms: u64,
    },
    /// The election timeout has no range to randomize in, so candidates would split the vote forever.
    #[error(
        "election_timeout_max_ms ({max_ms}) must be greater than election_timeout_min_ms ({min_ms}): \
         candidates that share one timeout collide"
    )]
    ElectionRangeEmpty {
        /// The shortest election timeout.
        min_ms: u64,
        /// The longest election timeout.
        max_ms: u64,
    },
    /// The maximum command size exceeds the limit on bytes in flight, so the largest command could never be admitted.
    #[error(
        "max_command_bytes ({max_command_bytes}) must not exceed max_inflight_bytes ({max_inflight_bytes})"
    )]
    CommandAboveInflight {
        /// The maximum size of a command.
        max_command_bytes: usize,
        /// The bound on bytes in flight.
        max_inflight_bytes: usize,
    },
    /// The value overflows the counter that enforces the admission limit.
    #[error("{setting} ({value}) must be at most {limit}")]
    TooLarge {
        /// Name of the setting.
        setting: &'static str,
        /// The value of the setting.
        value: usize,
        /// The largest value allowed.
        limit: usize,
    },
    /// The quorum timeout is so short that a leader would give up before its lease has expired.
    #[error(
        "quorum_timeout_ms ({quorum_timeout_ms}) must be at least election_timeout_max_ms ({election_timeout_max_ms}), \
         the leader's lease"
    )]
    QuorumTimeoutTooShort {
        /// The time after which the quorum counts as lost.
        quorum_timeout_ms: u64,
        /// The longest election timeout.
        election_timeout_max_ms: u64,
    },
    /// The timeout of AppendEntries responses is shorter than the longest election timeout.
    #[error(
        "append_ack_timeout_ms ({append_ack_timeout_ms}) must be at least election_timeout_max_ms ({election_timeout_max_ms})"
    )]
    AckTimeoutTooShort {
        /// The deadline of an AppendEntries response.
        append_ack_timeout_ms: u64,
        /// The longest election timeout.
        election_timeout_max_ms: u64,
    },
    /// openraft refused the derived configuration.
    #[error("openraft: {0}")]
    Openraft(String),
}

/// The longest round-trip time between voters at which elections work with a node's default timeouts. It is limited
/// because a vote has to be stored and confirmed within the shortest election timeout.
pub const MAX_ROUND_TRIP: Duration = Duration::from_millis(200);

const MAX_INFLIGHT_BYTES: usize = 1 << 30;
/// The maximum time between two heartbeats, as a multiple of the heartbeat interval. Followers may wait that long to
/// learn of the last commit.
const MAX_REST_INTERVALS: u64 = 4;

impl GroupConfig {
    /// Returns a copy of these settings for a replica that is one of the initial `voters` and that starts the first
    /// election without delay.
    pub fn with_initial_voters(&self, voters: &[ReplicaId]) -> GroupConfig {
        let bootstrap = Bootstrap {
            voters: voters.to_vec(),
            delay: Duration::ZERO,
        };
        GroupConfig {
            bootstrap: Some(bootstrap),
            ..self.clone()
        }
    }

    /// Checks the range of each setting, and the constraints between settings.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let positive = [
            ("heartbeat_interval_ms", self.heartbeat_interval_ms),
            ("max_inflight_bytes", self.max_inflight_bytes as u64),
            ("max_command_bytes", self.max_command_bytes as u64),
            ("propose_timeout_ms", self.propose_timeout_ms),
            ("max_append_bytes", self.max_append_bytes as u64),
            ("max_append_entries", self.max_append_entries),
            ("snapshot_idle_timeout_ms", self.snapshot_idle_timeout_ms),
            ("snapshot_install_timeout_ms", self.snapshot_install_timeout_ms),
            ("snapshot_max_hold_ms", self.snapshot_max_hold_ms),
        ];
        for (setting, value) in positive {
            if value == 0 {
                return Err(ConfigError::Zero { setting });
            }
        }
        if self.election_timeout_min_ms < self.heartbeat_interval_ms.saturating_mul(2) {
            return Err(ConfigError::ElectionBelowHeartbeat {
                election_timeout_min_ms: self.election_timeout_min_ms,
                heartbeat_interval_ms: self.heartbeat_interval_ms,
            });
        }
        if self.election_timeout_max_ms <= self.election_timeout_min_ms {
            return Err(ConfigError::ElectionRangeEmpty {
                min_ms: self.election_timeout_min_ms,
                max_ms: self.election_timeout_max_ms,
            });
        }
        if self.max_inflight_bytes > MAX_INFLIGHT_BYTES {
            return Err(ConfigError::TooLarge {
                setting: "max_inflight_bytes",
                value: self.max_inflight_bytes,
                limit: MAX_INFLIGHT_BYTES,
            });
        }
        if self.max_command_bytes > self.max_inflight_bytes {
            return Err(ConfigError::CommandAboveInflight {
                max_command_bytes: self.max_command_bytes,
                max_inflight_bytes: self.max_inflight_bytes,
            });
        }
        if self.quorum_timeout_ms < self.election_timeout_max_ms {
            return Err(ConfigError::QuorumTimeoutTooShort {
                quorum_timeout_ms: self.quorum_timeout_ms,
                election_timeout_max_ms: self.election_timeout_max_ms,
            });
        }
        if self.append_ack_timeout_ms < self.election_timeout_max_ms {
            return Err(ConfigError::AckTimeoutTooShort {
                append_ack_timeout_ms: self.append_ack_timeout_ms,
                election_timeout_max_ms: self.election_timeout_max_ms,
            });
        }
        Ok(())
    }

    /// Returns openraft's configuration.
    pub(crate) fn openraft(&self, name: String) -> Result<openraft::Config, ConfigError> {
        self.validate()?;
        let config = openraft::Config {
            cluster_name: name,
            heartbeat_interval: self.heartbeat_interval_ms,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            install_snapshot_timeout: self.snapshot_install_timeout_ms,
            max_payload_entries: self.max_append_entries,
            // openraft must never take a snapshot by itself. The node triggers one when it has flushed and wants to
            // purge.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            purge_batch_size: 1,
            api_channel_size: Some(1024),
            notification_channel_size: Some(4096),
            state_machine_channel_size: Some(64),
            // Turn off openraft's own timers. The node's timers send the heartbeats of all groups, and enable elections
            // when needed (`group/quiescence.rs`).
            enable_tick: false,
            enable_elect: false,
            // An AppendEntries with entries serves as a heartbeat.
            heartbeat_min_interval: Some(self.heartbeat_suppression_ms()),
            // Followers write an entry while the leader syncs it.
            broadcast_submitted_on_append: Some(true),
            // A replica that was cut off must not unseat a working leader when it returns.
            enable_pre_vote: Some(true),
            // A restarted leader must not campaign at once, because for one lease after a restart it may not vote, not
            // even for itself.
            enable_leader_restore: Some(false),
            // If a replica's disk has lost synced entries, the leader sends them again. If the leader refused that
            // replica instead, the replica would lag for the rest of the term, and nobody would notice the missing
            // copy.
            allow_log_reversion: Some(true),
            ..openraft::Config::default()
        };
        config
            .validate()
            .map_err(|e| ConfigError::Openraft(e.to_string()))
    }

    /// Returns the time for which acknowledged entries make a heartbeat unnecessary. A follower gets no heartbeat if it
    /// has acknowledged entries that were sent within this time.
    ///
    /// The time equals the heartbeat interval, but is shortened if followers would otherwise hear from their leader
    /// less than twice per election timeout.
    fn heartbeat_suppression_ms(&self) -> u64 {
        // Timers fire late, which delays a heartbeat by less than a quarter of its interval.
        let late = self.heartbeat_interval_ms + self.heartbeat_interval_ms / 4 + 1;
        let spare = self.election_timeout_min_ms.saturating_sub(late);
        (spare / 2).min(self.heartbeat_interval_ms)
    }

    /// Returns the time between heartbeats while all of them get responses. It is short enough that if one heartbeat is
    /// lost, the next is still sent before the leader's lease ends.
    pub(crate) fn heartbeat_rest(&self) -> Duration {
        let interval_ms = self.heartbeat_interval_ms;
        let in_time_ms = self.election_timeout_max_ms.saturating_sub(interval_ms * 3 / 2);
        let longest_ms = self.election_timeout_min_ms.min(interval_ms * MAX_REST_INTERVALS);
        Duration::from_millis(in_time_ms.min(longest_ms).max(interval_ms))
    }

    /// Returns the minimum time from a leader's last message until its follower starts an election: the lease plus the
    /// shortest election timeout.
    pub(crate) fn first_election(&self) -> Duration {
        self.election_timeout_max() + Duration::from_millis(self.election_timeout_min_ms)
    }

    pub(crate) fn election_timeout_max(&self) -> Duration {
        Duration::from_millis(self.election_timeout_max_ms)
    }

    pub(crate) fn quorum_timeout(&self) -> Duration {
        Duration::from_millis(self.quorum_timeout_ms)
    }
}

/// Where the log writer runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriterMode {
    /// The writer runs on its own OS thread, so that syncs block nothing else. This is used in production.
    Thread,
    /// The writer runs as a task of the runtime. This is used in the simulation, which has one thread and virtual time.
    Task,
}

/// Settings of the log of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// Where the log writer runs.
    pub writer: WriterMode,
    /// The maximum bytes of entries from each lane that the writer takes into one batch. Default 4 MiB.
    pub max_batch_bytes: usize,
    /// The maximum bytes of low-lane entries in one batch, unless the entries have reached `low_deadline`. Default 256
    /// KiB.
    pub low_batch_bytes: usize,
    /// The longest time for which entries of the low lane wait behind those of the high lane. It must be far below the
    /// election timeout, because a heartbeat's reply and a vote wait for the earlier entries of their group. Default 50
    /// ms.
    pub low_deadline: Duration,
    /// The maximum bytes of entries in the writer's queue, for each lane. Further appends wait for room. Default 64
    /// MiB.
    pub max_queue_bytes: usize,
    /// The maximum bytes of its newest entries that each group keeps in memory after they are written. They are kept
    /// until they are replicated and applied, so that replicating and applying needn't read the device. Default 2 MiB.
    pub tail_bytes: usize,
    /// A write or sync that takes longer than this counts as a stalled device: groups of this node
    /// refuse proposals and reads until the device works again. Default 5 s.
    pub stall_timeout_ms: u64,
    /// If one write or sync takes this long, [`Hooks::on_fatal`](crate::Hooks) is called. Default 2 min.
    pub stall_abort_ms: u64,
    /// The reading of the node's shared clock at the moment when the log is opened. The node's other periodic work is
    /// aligned to that clock. Heartbeats are aligned to it too, so that they share wake-ups with that work. Default 0.
    pub tick_time: Duration,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            writer: WriterMode::Thread,
            max_batch_bytes: 4 << 20,
            low_batch_bytes: 256 << 10,
            low_deadline: Duration::from_millis(50),
            max_queue_bytes: 64 << 20,
            tail_bytes: 2 << 20,
            stall_timeout_ms: 5_000,
            stall_abort_ms: 120_000,
            tick_time: Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_for_us_and_for_openraft() {
        GroupConfig::default().openraft("g1".into()).unwrap();
    }

    #[test]
    fn broken_relations_name_the_settings() {
        let broken = |change: fn(&mut GroupConfig)| {
            let mut config = GroupConfig::default();
            change(&mut config);
            config.validate().unwrap_err().to_string()
        };
        let text = broken(|c| c.election_timeout_min_ms = 150);
        assert!(
            text.contains("election_timeout_min_ms (150)") && text.contains("heartbeat_interval_ms (100)"),
            "{text}"
        );
        let text = broken(|c| c.election_timeout_max_ms = 300);
        assert!(text.contains("election_timeout_max_ms (300)"), "{text}");
        let text = broken(|c| c.heartbeat_interval_ms = 0);
        assert_eq!(text, "heartbeat_interval_ms must be greater than 0");
        let text = broken(|c| c.max_inflight_bytes = 1 << 20);
        assert!(text.contains("max_command_bytes (4194304)"), "{text}");
        let text = broken(|c| c.quorum_timeout_ms = 449);
        assert!(text.contains("quorum_timeout_ms (449)"), "{text}");
        let text = broken(|c| c.append_ack_timeout_ms = 10);
        assert!(text.contains("append_ack_timeout_ms (10)"), "{text}");
    }
}
