//! Handles node heartbeats.

use std::sync::Arc;

use bytes::Bytes;
use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use crate::activity::{Activity, RECHECK_AFTER, SharedTime, Version};
use crate::group::{Confirmation, Group};
use crate::net::NetworkError;
use crate::net::frame::{self, FrameError, GroupHeartbeat, Unconfirmed};
use crate::position::LogKey;

/// Answers node heartbeats. It caches confirmed heartbeats, so that a repeated heartbeat can be confirmed without
/// checking its groups again.
pub(crate) struct HeartbeatReceiver<R: AsyncRuntime> {
    activity: Arc<Activity>,
    /// The heartbeats that were confirmed, usually one for each peer.
    confirmed: Mutex<Vec<Confirmed<R::Instant>>>,
}

/// A node heartbeat that matched the state of all of its groups.
struct Confirmed<I> {
    payload: Vec<u8>,
    version: Version,
    at: I,
    heard: SharedTime<I>,
}

impl<R: AsyncRuntime> HeartbeatReceiver<R> {
    pub(crate) fn new(activity: Arc<Activity>) -> Self {
        Self {
            activity,
            confirmed: Mutex::default(),
        }
    }

    /// Returns the response to a node heartbeat. `replica` finds an open replica of this node.
    pub(crate) fn respond(
        &self,
        payload: &[u8],
        replica: impl Fn(LogKey) -> Option<Group<R>>,
    ) -> Result<Bytes, NetworkError> {
        let refused = |error: FrameError| NetworkError::Refused(error.to_string());
        let now = R::Instant::now();
        let mut unconfirmed = Unconfirmed::new();
        let age = |known: &Confirmed<R::Instant>| now.saturating_duration_since(known.at);
        let mut confirmed = self.confirmed.lock();
        let position = confirmed.iter().position(|known| known.payload == payload);
        if let Some(known) = position.map(|position| &confirmed[position])
            && age(known) < RECHECK_AFTER
            && self.activity.is_current(known.version)
        {
            known.heard.raise(now);
            return frame::encode(&unconfirmed).map_err(refused);
        }
        // If this heartbeat was confirmed before, its shared time is reused, because the node's timers watch that time.
        let heard = position.map_or_else(SharedTime::new, |position| confirmed.swap_remove(position).heard);
        confirmed.retain(|known| age(known) < 2 * RECHECK_AFTER);

        let heartbeats: Vec<GroupHeartbeat> = frame::decode(payload).map_err(refused)?;
        let version = self.activity.version();
        let mut is_in_step = true;
        for (position, heartbeat) in (0..).zip(&heartbeats) {
            let open = replica(LogKey {
                group: heartbeat.group,
                replica: heartbeat.member,
            });
            match open.map(|open| open.inner.confirm(heartbeat, &heard)) {
                Some(Confirmation::InStep) => {}
                Some(Confirmation::CatchingUp) => is_in_step = false,
                Some(Confirmation::Refused) | None => unconfirmed.push(position),
            }
        }
        if is_in_step && unconfirmed.is_empty() {
            heard.raise(now);
            confirmed.push(Confirmed {
                payload: payload.to_vec(),
                version,
                at: now,
                heard,
            });
        }
        frame::encode(&unconfirmed).map_err(refused)
    }
}
