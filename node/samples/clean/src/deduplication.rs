//! HA deduplication: elects the replica of a Prometheus HA pair whose samples are stored (CLN-1).
//!
//! The elected replica holds a lease on sample timestamps, and renews it before it stores later samples. A standby's
//! request is not acknowledged until the elected replica is well past the request's timestamps. So when the standby
//! takes over, it still has every sample that may be missing, and the lease tells it up to which time it must compare
//! its samples with the stored ones.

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

use crate::backend::{Key, Node, Put};
use crate::documents::{self, Election};
use crate::durations::duration_ms;

/// A pair that has sent nothing for this long is removed when a new pair appears.
const FORGOTTEN_AFTER_MS: i64 = 3_600_000;
/// The maximum number of attempts to change an election while other nodes are changing it too.
const MAX_ATTEMPTS: usize = 4;

/// The settings of HA deduplication: the section `pairs` of the file.
#[derive(Debug)]
pub(crate) struct Deduplication {
    cluster_label: String,
    replica_label: String,
    pub failover_timeout_ms: i64,
    pub max_skew_ms: i64,
    hold_standby: bool,
    max_pairs: usize,
}

/// One Prometheus server of an HA pair.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct HaReplica {
    pub pair: String,
    pub replica: String,
}

/// What is done with the samples of one replica in one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    Store {
        overlap_ms: i64,
    },
    Drop,
    /// The samples are held back, because they will be needed if the elected replica stays silent until `takeover_ms`.
    Hold {
        takeover_ms: i64,
    },
}

impl Deduplication {
    pub(crate) fn read(mut fields: Fields<'_>) -> Deduplication {
        let settings = Deduplication {
            cluster_label: fields.text_or("cluster_label", "cluster"),
            replica_label: fields.text_or("replica_label", "__replica__"),
            failover_timeout_ms: duration_ms(&mut fields, "failover_timeout", 1_000, 30_000),
            max_skew_ms: duration_ms(&mut fields, "max_skew", 0, 2_000),
            hold_standby: fields.flag("hold_standby").unwrap_or(true),
            max_pairs: fields.count("max_pairs").unwrap_or(100),
        };
        let names = [settings.cluster_label.as_str(), settings.replica_label.as_str()];
        if names[0] == names[1] || names.contains(&"") || names.contains(&"__name__") {
            fields.error("`cluster_label` and `replica_label` have to name two different labels");
        }
        fields.finish();
        settings
    }

    /// Returns the replica that sent a series, and removes the replica label. If the series lacks the cluster label or
    /// the replica label, returns `None` and changes nothing.
    pub(crate) fn take_replica(&self, labels: &mut LabelsBuilder) -> Option<HaReplica> {
        let server = HaReplica {
            pair: labels.get(&self.cluster_label)?.into(),
            replica: labels.get(&self.replica_label)?.into(),
        };
        labels.del(&self.replica_label);
        Some(server)
    }

    /// Decides what to do with a replica's samples, the newest of which is at `newest_ms`. Returns `Err` with a new
    /// election if the election has to be changed and replicated before the samples are stored.
    fn decide(
        &self,
        known: Option<Election>,
        replica: &str,
        newest_ms: i64,
        now_ms: i64,
    ) -> Result<Decision, Election> {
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
            // Renew early, so that this write finishes before a standby can take over and read the stored samples.
            true if newest_ms <= known.lease_ms && now_ms > takeover_ms - self.failover_timeout_ms / 2 => {
                Err(Election {
                    renewed_ms: now_ms,
                    ..known
                })
            }
            true if newest_ms <= known.lease_ms => Ok(Decision::Store {
                overlap_ms: known.overlap_ms,
            }),
            true => {
                // Prometheus sends through several queues. The request that obtained the old lease came from one queue,
                // and the other queues may lag behind. So samples count as complete only up to half a failover timeout
                // before that request.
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
            false if newest_ms <= known.complete_ms => Ok(Decision::Drop),
            false if now_ms < takeover_ms => Ok(Decision::Hold { takeover_ms }),
            false => Err(Election {
                complete_ms: known.complete_ms,
                overlap_ms: known.overlap_ms.max(known.lease_ms + self.max_skew_ms),
                ..first()
            }),
        }
    }
}

/// The state that this node keeps for the elections of one tenant.
#[derive(Default)]
pub(crate) struct Elections {
    /// A lock for each pair whose election is being changed, so that only one of many requests proposes a renewal.
    locks: Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

/// The parts of a write request that elections need.
pub(crate) struct ElectionRequest<'a> {
    pub node: &'a Node,
    pub settings: &'a Deduplication,
    pub caller: &'a Caller,
    /// The replicas that sent the request's series, each with the timestamp of its newest sample.
    pub servers: HashMap<&'a HaReplica, i64>,
    /// Whether the request also has series that belong to no pair.
    pub has_others: bool,
    pub bytes: u64,
}

impl Elections {
    /// Returns the replicas whose samples are to be stored. Each comes with the time up to which its samples may
    /// overlap with the samples of a previously elected replica. While a request waits, its memory is charged to
    /// `held`.
    pub(crate) async fn elected<'a>(
        &self,
        request: &ElectionRequest<'a>,
        held: &BytesInFlight,
    ) -> Result<HashMap<&'a HaReplica, i64>, ApiError> {
        let backend = &request.node.backend;
        // The request may wait for four fifths of the time until its deadline. The rest of the time is for storing its
        // samples.
        let max_wait = request
            .caller
            .deadline
            .saturating_duration_since(Instant::now().into_std())
            * 4
            / 5;
        let until_ms = backend.now_ms() + max_wait.as_millis() as i64;
        let may_wait =
            request.settings.hold_standby && !request.has_others && !mutant!("pair_standby_not_held");
        loop {
            let revision = backend.revision();
            let mut elected = HashMap::new();
            let mut waiting = None;
            for (server, newest_ms) in &request.servers {
                match self.decision(request, server, *newest_ms).await? {
                    Decision::Store { overlap_ms } => elected.extend([(*server, overlap_ms)]),
                    Decision::Hold { takeover_ms } => waiting = Some((*server, takeover_ms)),
                    Decision::Drop => {}
                }
            }
            // A request that has anything to store never waits, because two senders could otherwise wait for each
            // other.
            let Some((HaReplica { pair, replica }, takeover_ms)) =
                waiting.filter(|_| may_wait && elected.is_empty())
            else {
                return Ok(elected);
            };
            let charge = held.charge(request.bytes);
            let now_ms = backend.now_ms();
            if charge.is_err() || now_ms >= until_ms {
                request.node.metrics.deferred.inc();
                let what = format!(
                    "{replica:?} is the standby of pair {pair:?}; send these samples again until the elected server is past them"
                );
                return Err(ApiError::new(ErrorCode::Overloaded, what));
            }
            let wait = Duration::from_millis((takeover_ms.min(until_ms) - now_ms).max(1).unsigned_abs());
            let _ = tokio::time::timeout(wait, backend.changed(revision)).await;
        }
    }

    async fn decision(
        &self,
        request: &ElectionRequest<'_>,
        server: &HaReplica,
        newest_ms: i64,
    ) -> Result<Decision, ApiError> {
        let backend = &*request.node.backend;
        let tenant = &*request.caller.tenant;
        let key = Key::Election(&server.pair);
        let mut guard = None;
        for _ in 0..MAX_ATTEMPTS {
            let (known, revision) = documents::get::<Election>(backend, tenant, key)?;
            let takes_over = known
                .as_ref()
                .is_some_and(|known| known.replica != server.replica);
            let known = known.filter(|known| !documents::is_from_future(backend, known.renewed_ms));
            let wanted = match request
                .settings
                .decide(known, &server.replica, newest_ms, backend.now_ms())
            {
                Ok(decision) => return Ok(decision),
                Err(wanted) => wanted,
            };
            if guard.is_none() {
                guard = Some(self.lock_of(&server.pair).lock_owned().await);
                continue;
            }
            if revision == 0 {
                request.make_room().await?;
            }
            let mut put = documents::replace(revision, &wanted);
            if mutant!("pair_takeover_unfenced") {
                put.expected = None;
            }
            if backend.put(tenant, key, put).await? {
                if takes_over {
                    request.node.metrics.takeovers.inc();
                    tracing::info!(
                        tenant,
                        pair = server.pair,
                        replica = server.replica,
                        "the standby of a pair takes over"
                    );
                }
                return Ok(Decision::Store {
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

    fn lock_of(&self, pair: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.locks.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(pair.into()).or_default().clone()
    }
}

impl ElectionRequest<'_> {
    /// Makes room for one more pair, by removing a pair that has been silent for `FORGOTTEN_AFTER_MS`. Fails if there
    /// is no such pair and the tenant already has `max_pairs` pairs.
    async fn make_room(&self) -> Result<(), ApiError> {
        let backend = &*self.node.backend;
        let tenant = &*self.caller.tenant;
        let max = self.settings.max_pairs;
        let pairs = backend.ha_pairs(tenant);
        for pair in &pairs {
            let (known, revision) = documents::get::<Election>(backend, tenant, Key::Election(pair))?;
            let removal = Put {
                expected: Some(revision),
                ..Put::default()
            };
            if known.is_some_and(|known| backend.now_ms() - known.renewed_ms > FORGOTTEN_AFTER_MS)
                && backend.put(tenant, Key::Election(pair), removal).await?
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
