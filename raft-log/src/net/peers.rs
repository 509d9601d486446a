//! The state that all connections of a group share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use openraft::AsyncRuntime;
use openraft::errors::{RPCError, Unreachable};
use quorate_fault::mutant;

use super::commits::SentCommitted;
use super::hold::PurgeHolds;
use super::{AbsentMembers, Control, Network, NetworkError, Spares, Target, Transfers};
use crate::activity::Activity;
use crate::config::{GroupConfig, MAX_ROUND_TRIP};
use crate::confirmations::{Confirmations, Source};
use crate::contact::Contact;
use crate::log::LogView;
use crate::position::{GroupId, ReplicaId};
use crate::type_config::TypeConfig;

/// The election timeouts cover round trips up to this length. More distant members get additional time.
const SHORT_ROUND_TRIP: Duration = Duration::from_millis(10);
/// A distant member may stay silent for this many additional round trips. TCP takes about two round trips to resend a
/// lost packet, so this leaves room for three losses in a row.
const ROUND_TRIPS_OF_SILENCE: u32 = 6;

/// This replica's connections to the other members of its group.
pub(crate) struct Peers<R: AsyncRuntime> {
    pub(crate) group: GroupId,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) view: Arc<LogView>,
    pub(crate) holds: PurgeHolds<R>,
    pub(crate) config: GroupConfig,
    pub(crate) activity: Arc<Activity>,
    pub(crate) contact: Arc<Contact<R>>,
    pub(crate) confirmations: Confirmations<R>,
    pub(crate) absent: AbsentMembers,
    pub(crate) sent_committed: SentCommitted,
    pub(crate) spares: Arc<Spares<R>>,
    /// The node's snapshot transfers, or `None` if the group's snapshots are small.
    pub(crate) transfers: Option<Arc<Transfers<R>>>,
    pub(crate) flags: LeaderFlags,
}

/// The flags that a replica's timers and its connections share.
#[derive(Default)]
pub(crate) struct LeaderFlags {
    /// A heartbeat got no response in time, so the next one is sent early.
    pub(crate) has_missed: AtomicBool,
    /// No majority responds, so neither heartbeats nor entries are sent (`group/check_quorum.rs`).
    pub(crate) is_paused: AtomicBool,
    /// Whether this replica has asked for votes since its election timer last ran.
    pub(crate) has_campaigned: AtomicBool,
    /// Whether the target of the last offer of leadership should start an election with the log that it has, without
    /// catching up.
    pub(crate) is_stepping_down: AtomicBool,
}

impl<R: AsyncRuntime> Peers<R> {
    /// Makes the leader send its next heartbeat early.
    pub(crate) fn note_missed(&self) {
        if !self.flags.has_missed.swap(true, Relaxed) {
            self.activity.reschedule();
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.flags.is_paused.load(Relaxed)
    }

    /// Notes that `member` has accepted a heartbeat that this leader of `term` sent at `sent`.
    pub(crate) fn note_accepted(&self, term: u64, member: ReplicaId, sent: R::Instant, source: Source) {
        if let Some(sent) = self.confirmations.note(term, member, sent, source) {
            self.contact.acknowledged(sent);
        }
    }

    /// Sends a request to `member`. As for a heartbeat, the timeout is one lease.
    pub(crate) async fn call(
        &self,
        member: ReplicaId,
        kind: Control,
        request: Bytes,
    ) -> Result<Bytes, NetworkError> {
        let target = Target {
            group: self.group,
            replica: member,
        };
        let within = self.config.election_timeout_max();
        let response = R::timeout(within, self.network.control(target, kind as u32, request, within));
        response.await.unwrap_or(Err(NetworkError::Timeout(within)))
    }

    /// How much longer than usual `member` may be silent, because it is far away.
    pub(crate) fn allowance(&self, member: ReplicaId) -> Duration {
        let target = Target {
            group: self.group,
            replica: member,
        };
        let round_trip = self.network.round_trip(target).min(MAX_ROUND_TRIP);
        if mutant!("timeouts_ignore_round_trip") {
            return Duration::ZERO;
        }
        round_trip.saturating_sub(SHORT_ROUND_TRIP) * ROUND_TRIPS_OF_SILENCE
    }
}

/// Reports any network failure to openraft as "unreachable", because other errors make it retry at once.
pub(super) fn unreachable<R: AsyncRuntime>(error: impl ToString) -> RPCError<TypeConfig<R>> {
    RPCError::Unreachable(Unreachable::from_string(error))
}
