//! Stores records that the cluster may already have, because they come from a backup or from a sender that may repeat
//! them. The leader of each group stores only the records that the group lacks.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use quorate_api::{ApiError, Caller};
use quorate_cluster::groups::Replica;
use quorate_cluster::level;
use quorate_cluster::table::Blob;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, Lane, run_in_lane};
use quorate_records::encode_message;
use quorate_runtime::off_worker_at_low_priority;

use crate::disk_limit::max_group_bytes;
use crate::disk_refusals;
use crate::kind::store_of;
use crate::message::{Call, Purpose, Request, Restore};
use crate::node::{blocking, stopping};
use crate::placement::Placement;
use crate::read::{ARCHIVE_SHARE, archive_hangs, read_error};
use crate::signal::GroupSignal;
use crate::write::{LONG_REQUEST_BYTES, PARTS_IN_FLIGHT, Writer};

type Lock = tokio::sync::Mutex<()>;

/// Restores records through the [`Writer`] of a node.
#[derive(Default)]
pub(crate) struct Restorer {
    /// One lock for each group and tenant. It is held from the search for missing records until those records are
    /// applied, so that two requests don't both add a record.
    locks: Mutex<HashMap<(GroupId, String), Weak<Lock>>>,
}

impl Restorer {
    fn lock_of(&self, group: GroupId, tenant: &str) -> Arc<Lock> {
        let mut locks = self.locks.lock();
        let key = (group, tenant.to_owned());
        locks.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::default();
            locks.retain(|_, lock| lock.strong_count() > 0);
            locks.insert(key, Arc::downgrade(&new));
            new
        })
    }

    /// Stores the missing records, and returns their number once they are committed. A dry run only counts them.
    pub(crate) async fn restore<S: GroupSignal>(
        &self,
        writer: &Writer,
        caller: &Caller,
        records: &[S::Record],
        purpose: Purpose,
    ) -> Result<u64, ApiError> {
        let view = writer.node.services.view.known()?;
        let tenant = &*caller.tenant;
        if view.level < level::RESTORED_SPANS && !purpose.is_live() {
            let what = format!(
                "restoring {} needs the newest formats; run `quorate cluster finalize` first",
                writer.node.records()
            );
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        // A dry run must not create the groups.
        if records.is_empty() || !purpose.stores() && Placement::read(S::SPEC, &view.documents)?.is_none() {
            return Ok(records.len() as u64);
        }
        if purpose.stores() {
            writer.admit(tenant, S::rate_units(records))?;
        }
        let placement = writer.placement(caller.deadline).await?;
        let memory_bytes = records.iter().map(|record| S::memory_bytes(record, Some(record)));
        let is_long = !purpose.is_live() || memory_bytes.sum::<usize>() >= LONG_REQUEST_BYTES;
        let parts: Vec<(GroupId, Bytes)> = off_worker_at_low_priority(is_long, || {
            let parts = S::split_restored(&placement, tenant, records).into_iter();
            parts
                .map(|(group, records)| (group, encode_message(S::table(&records)).into()))
                .collect()
        });
        let send = |(group, records)| {
            let restore = Restore {
                tenant: tenant.to_owned(),
                records: Blob(records),
                purpose,
            };
            self.send::<S>(writer, caller, group, restore)
        };
        let sent = stream::iter(parts).map(send).buffer_unordered(PARTS_IN_FLIGHT);
        let added: Vec<u64> = sent.try_collect().await?;
        Ok(added.into_iter().sum())
    }

    async fn send<S: GroupSignal>(
        &self,
        writer: &Writer,
        caller: &Caller,
        group: GroupId,
        restore: Restore,
    ) -> Result<u64, ApiError> {
        let request = Call::<u64>::new(Request::Restore(restore.clone()));
        let here = |replica| self.commit::<S>(writer, replica, restore.clone());
        writer.at_leader(group, &request, caller.deadline, here).await
    }

    /// Stores the missing records at a replica that leads.
    pub(crate) async fn commit<S: GroupSignal>(
        &self,
        writer: &Writer,
        replica: Arc<Replica>,
        restore: Restore,
    ) -> Result<u64, ApiError> {
        let node = &writer.node;
        let purpose = restore.purpose;
        if let Some(store) = store_of(&replica).filter(|store| store.uses_archive()) {
            // Fill the archive's cache before taking the lock. If the object store hung while the lock was held, writes
            // of the tenant's recent records would be blocked too.
            let Restore { tenant, records, .. } = restore.clone();
            let read = blocking(move || {
                if store.archive_may_have(&tenant, &records.0)? {
                    S::missing(&store, &tenant, &records.0)?;
                }
                Ok(())
            });
            // Give up early, so that the sender gets the reason before its request times out.
            let timeout = node.services.config.write.request_timeout.mul_f64(ARCHIVE_SHARE);
            let read = if purpose.is_live() {
                tokio::time::timeout(timeout, read)
                    .await
                    .map_err(|_| archive_hangs(node, "write.request_timeout"))?
            } else {
                read.await
            };
            read?.map_err(|error| read_error(S::SPEC.signal, &error))?;
        }
        let _turn = self.lock_of(replica.id(), &restore.tenant).lock_owned().await;
        writer.submitted.ended(replica.id()).await;
        // Apply all committed entries before the search, because the previous leader may have stored the same records.
        replica
            .catch_up(node.services.config.write.request_timeout)
            .await?;
        let store = store_of(&replica).ok_or_else(|| {
            ApiError::new(
                ErrorCode::Internal,
                format!("{} stores no records", replica.describe()),
            )
        })?;
        let stats = store.stats();
        let searched = store.clone();
        let search = move || S::missing(&searched, &restore.tenant, &restore.records.0);
        let found = run_search(purpose, search).await?;
        let (added, part) = found.map_err(|error| read_error(S::SPEC.signal, &error))?;
        if added > 0 && purpose.stores() {
            if purpose.is_live() {
                disk_refusals::admit(node, &replica, &store, &part)?;
            } else if stats.disk_bytes + stats.head_bytes + part.len() as u64 > max_group_bytes(node)
                && !mutant!("restore_evicts_spans")
            {
                let what = format!(
                    "{} is at its share of {}, so restored {} would replace its oldest ones; \
                     raise that key on all nodes",
                    node.services.replicas.describe(replica.id()),
                    node.spec.disk_key,
                    node.records()
                );
                return Err(ApiError::new(ErrorCode::TooLarge, what));
            }
            writer.commit_part(&replica, part).await?;
        }
        Ok(added)
    }
}

/// Runs the search for missing records. The caller holds the tenant's lock meanwhile.
async fn run_search<T: Send + 'static>(
    purpose: Purpose,
    search: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    // A normal write searches in the high lane. At low priority on a busy node, the search would hold the lock until
    // the tenant's other writes time out.
    let lane = if purpose.is_live() { Lane::High } else { Lane::Low };
    run_in_lane(lane, search).await.map_err(stopping)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_write_searches_at_normal_priority() {
        for (purpose, is_low) in [
            (Purpose::Write, false),
            (Purpose::Restore, true),
            (Purpose::DryRun, true),
        ] {
            let is_in_low_lane = || std::thread::current().name() == Some("low-lane");
            assert_eq!(
                run_search(purpose, is_in_low_lane).await.unwrap(),
                is_low,
                "{purpose:?}"
            );
        }
    }
}
