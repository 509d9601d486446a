//! Elects the server of a pair whose samples are stored (CLN-1).
//!
//! The elected server has a lease on the times of samples, and renews it before it stores later ones. A standby's
//! request is not acknowledged before the elected server is well past it. So the standby still has all that may be
//! missing when it takes over, and the lease tells until when it must look at what is stored.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use parking_lot::Mutex;
use quorate_api::{ApiError, BytesInFlight, Caller};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_series::LabelsBuilder;
use quorate_yaml::Fields;
use tokio::time::Instant;

use crate::documents::{self, Election};
use crate::ground::{Key, Node, Put};
use crate::keys::duration_ms;

/// After this silence, a pair gives its place to a new one.
const FORGOTTEN_AFTER_MS: i64 = 3_600_000;
/// Of a request to change an election that other nodes change too.
const TRIES: usize = 4;

/// The section `pairs`.
#[derive(Debug)]
pub(crate) struct Pairs {
    cluster_label: String,
    replica_label: String,
    pub failover_timeout_ms: i64,
    pub max_skew_ms: i64,
    hold_standby: bool,
    max_pairs: usize,
}

/// One server of a pair.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    pub pair: String,
    pub replica: String,
}

/// What becomes of a server's samples in one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Store {
        overlap_ms: i64,
    },
    Drop,
    /// They are needed if the elected server stays silent until then.
    Hold {
        takeover_ms: i64,
    },
}

impl Pairs {
    pub(crate) fn read(mut fields: Fields<'_>) -> Pairs {
        let pairs = Pairs {
            cluster_label: fields.text_or("cluster_label", "cluster"),
            replica_label: fields.text_or("replica_label", "__replica__"),
            failover_timeout_ms: duration_ms(&mut fields, "failover_timeout", 1_000, 30_000),
            max_skew_ms: duration_ms(&mut fields, "max_skew", 0, 2_000),
            hold_standby: fields.flag("hold_standby").unwrap_or(true),
            max_pairs: fields.count("max_pairs").unwrap_or(100),
        };
        let names = [pairs.cluster_label.as_str(), pairs.replica_label.as_str()];
        if names[0] == names[1] || names.contains(&"") || names.contains(&"__name__") {
            fields.error("`cluster_label` and `replica_label` have to name two different labels");
        }
        fields.finish();
        pairs
    }

    /// Who sent a series, if it has both labels. That of the replica is removed then.
    pub(crate) fn take_server(&self, labels: &mut LabelsBuilder) -> Option<Server> {
        let server = Server {
            pair: labels.get(&self.cluster_label)?.into(),
            replica: labels.get(&self.replica_label)?.into(),
        };
        labels.del(&self.replica_label);
        Some(server)
    }

    /// The verdict on samples until `newest_ms`, or the election that has to be replicated before they are stored.
    fn judge(
        &self,
        known: Option<Election>,
        replica: &str,
        newest_ms: i64,
        now_ms: i64,
    ) -> Result<Verdict, Election> {
        let step_ms = self.failover_timeout_ms / 10;
        let first = || Election {
            replica: replica.into(),
            elected_ms: now_ms,
            renewed_ms: now_ms,
            lease_ms: newest_ms + step_ms,
            complete_ms: i64::MIN,
            overlap_ms: i64::MIN,
        };
        let known = known.ok_or_else(first)?;
        let takeover_ms = known.renewed_ms + self.failover_timeout_ms;
        match known.replica == replica {
            // A write has to end before a standby can take over and look at what is stored.
            true if newest_ms <= known.lease_ms && now_ms > takeover_ms - self.failover_timeout_ms / 2 => {
                Err(Election {
                    renewed_ms: now_ms,
                    ..known
                })
            }
            true if newest_ms <= known.lease_ms => Ok(Verdict::Store {
                overlap_ms: known.overlap_ms,
            }),
            true => {
                // The request that took the old lease may have been ahead of the server's other queues.
                let complete_ms = known
                    .lease_ms
                    .saturating_sub(step_ms)
                    .min(now_ms)
                    .saturating_sub(self.failover_timeout_ms / 2);
                Err(Election {
                    renewed_ms: now_ms,
                    lease_ms: newest_ms + step_ms,
                    complete_ms: complete_ms.max(known.complete_ms),
                    ..known
                })
            }
            false if newest_ms <= known.complete_ms => Ok(Verdict::Drop),
            false if now_ms < takeover_ms => Ok(Verdict::Hold { takeover_ms }),
            false => Err(Election {
                complete_ms: known.complete_ms,
                overlap_ms: known.overlap_ms.max(known.lease_ms + self.max_skew_ms),
                ..first()
            }),
        }
    }
}

/// The elections of one tenant, as this node takes part in them.
#[derive(Default)]
pub(crate) struct Elections {
    /// By pair, while it is changed: of many requests that need a renewal, one asks for it.
    turns: Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

/// What elections need to know of a request.
pub(crate) struct Ballot<'a> {
    pub node: &'a Node,
    pub pairs: &'a Pairs,
    pub caller: &'a Caller,
    /// With the time of the newest sample of each.
    pub servers: HashMap<&'a Server, i64>,
    /// Whether it has series of no pair too.
    pub has_others: bool,
    pub bytes: u64,
}

impl Elections {
    /// The servers whose samples are stored, each with the end of its overlap. A request that waits is charged to `held`.
    pub(crate) async fn elected<'a>(
        &self,
        ballot: &Ballot<'a>,
        held: &BytesInFlight,
    ) -> Result<HashMap<&'a Server, i64>, ApiError> {
        let ground = &ballot.node.ground;
        // The rest of its time is for storing it.
        let patience = ballot
            .caller
            .deadline
            .saturating_duration_since(Instant::now().into_std())
            * 4
            / 5;
        let until_ms = ground.now_ms() + patience.as_millis() as i64;
        let may_wait = ballot.pairs.hold_standby && !ballot.has_others && !mutant!("pair_standby_not_held");
        loop {
            let (revision, mut elected, mut waiting) = (ground.revision(), HashMap::new(), None);
            for (server, newest_ms) in &ballot.servers {
                match self.verdict(ballot, server, *newest_ms).await? {
                    Verdict::Store { overlap_ms } => elected.extend([(*server, overlap_ms)]),
                    Verdict::Hold { takeover_ms } => waiting = Some((*server, takeover_ms)),
                    Verdict::Drop => {}
                }
            }
            // What has anything to store never waits: two senders could wait for each other.
            let Some((Server { pair, replica }, takeover_ms)) =
                waiting.filter(|_| may_wait && elected.is_empty())
            else {
                return Ok(elected);
            };
            let (charge, now_ms) = (held.charge(ballot.bytes), ground.now_ms());
            if charge.is_err() || now_ms >= until_ms {
                ballot.node.metrics.deferred.inc();
                let what = format!(
                    "{replica:?} is the standby of pair {pair:?}; send these samples again until the elected server is past them"
                );
                return Err(ApiError::new(ErrorCode::Overloaded, what));
            }
            let wait = Duration::from_millis((takeover_ms.min(until_ms) - now_ms).max(1).unsigned_abs());
            let _ = tokio::time::timeout(wait, ground.changed(revision)).await;
        }
    }

    async fn verdict(
        &self,
        ballot: &Ballot<'_>,
        server: &Server,
        newest_ms: i64,
    ) -> Result<Verdict, ApiError> {
        let (ground, tenant, key) = (
            &*ballot.node.ground,
            &*ballot.caller.tenant,
            Key::Election(&server.pair),
        );
        let mut turn = None;
        for _ in 0..TRIES {
            let (known, revision) = documents::get::<Election>(ground, tenant, key)?;
            let takes_over = known
                .as_ref()
                .is_some_and(|known| known.replica != server.replica);
            let wanted = match ballot
                .pairs
                .judge(known, &server.replica, newest_ms, ground.now_ms())
            {
                Ok(verdict) => return Ok(verdict),
                Err(wanted) => wanted,
            };
            if turn.is_none() {
                turn = Some(self.turn_of(&server.pair).lock_owned().await);
                continue;
            }
            if revision == 0 {
                ballot.make_room().await?;
            }
            let mut put = documents::replace(revision, &wanted);
            if mutant!("pair_takeover_unfenced") {
                put.expected = None;
            }
            if ground.put(tenant, key, put).await? {
                if takes_over {
                    ballot.node.metrics.takeovers.inc();
                    tracing::info!(
                        tenant,
                        pair = server.pair,
                        replica = server.replica,
                        "the standby of a pair takes over"
                    );
                }
                return Ok(Verdict::Store {
                    overlap_ms: wanted.overlap_ms,
                });
            }
        }
        Err(ApiError::new(
            ErrorCode::TooStale,
            format!(
                "this node doesn't know yet who is elected in pair {:?}; retry",
                server.pair
            ),
        ))
    }

    fn turn_of(&self, pair: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        turns.entry(pair.into()).or_default().clone()
    }
}

impl Ballot<'_> {
    /// For one more pair.
    async fn make_room(&self) -> Result<(), ApiError> {
        let (ground, tenant, max) = (&*self.node.ground, &*self.caller.tenant, self.pairs.max_pairs);
        let pairs = ground.pairs(tenant);
        for pair in &pairs {
            let (known, revision) = documents::get::<Election>(ground, tenant, Key::Election(pair))?;
            let removal = Put {
                expected: Some(revision),
                ..Put::default()
            };
            if known.is_some_and(|known| ground.now_ms() - known.renewed_ms > FORGOTTEN_AFTER_MS)
                && ground.put(tenant, Key::Election(pair), removal).await?
            {
                return Ok(());
            }
        }
        if pairs.len() < max {
            return Ok(());
        }
        Err(ApiError::new(
            ErrorCode::Overloaded,
            format!(
                "tenant {tenant} has max_pairs={max} pairs already; raise it in the file of its cleaning"
            ),
        ))
    }
}
