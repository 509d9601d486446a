//! Restores a backup into a cluster with more shards than the backup has.
//!
//! The new ring is all that is stored about a split. The parent of a new shard follows from the shard's number and the
//! number of shards in the backup. A recovery from the same backup therefore splits it in the same way.

use quorate_backup_store::{BackupId, GroupEntry, Manifest};
use quorate_cluster::meta::{Cluster, is_shard};
use quorate_raft_log::GroupId;
use quorate_ring::{Ring, check_split, parent_of, shard_key};
use quorate_series::Labels;
use quorate_storage::Child;

use super::{RestoreError, restored_backup};
use crate::documents::{Document as _, Quiet};

/// The number of shards that a node requests for a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AskedShards {
    /// The setting has its default value, so the node accepts the existing number of shards.
    None,
    /// The number comes from a file or the environment. Users write such settings for new clusters too, so a number
    /// that doesn't fit the backup must not prevent the restore of a lost cluster.
    Configured(u32),
    /// The number comes from `--shards`. If it is higher than the backup's, the shards are split or the restore fails.
    /// A lower number is ignored and not refused, because release 0.6.0 accepts it.
    Flag(u32),
}

impl AskedShards {
    /// Returns the number of shards that the node insists on, if it differs from `present`.
    pub fn instead_of(self, present: u32) -> Option<u32> {
        let asked = match self {
            AskedShards::None => None,
            AskedShards::Configured(asked) => check_split(present, asked).ok().map(|()| asked),
            AskedShards::Flag(asked) => Some(asked).filter(|asked| *asked > present),
        };
        asked.filter(|asked| *asked != present)
    }

    /// Returns the ring of a cluster that is restored from a backup with the ring `ring`.
    pub(super) fn ring_after(self, ring: Ring, backup: BackupId) -> Result<Ring, RestoreError> {
        let shards = ring.shards().len() as u32;
        if let Some(asked) = self.instead_of(shards) {
            return ring
                .split(asked)
                .map_err(|why| RestoreError::Shards { backup, shards, why });
        }
        if let AskedShards::Configured(asked) | AskedShards::Flag(asked) = self
            && asked != shards
        {
            tracing::warn!(
                "shards is {asked}, which has no effect: the cluster keeps the {shards} shards of backup {backup}. Only a \
                 multiple of that number splits them"
            );
        }
        Ok(ring)
    }
}

/// Returns the number of shards if the cluster was restored and `quorate cluster resume` hasn't been run yet.
pub fn unresumed_shards(cluster: &Cluster) -> Option<u32> {
    restored_backup(&cluster.documents)?;
    Quiet::read(&cluster.documents).ok()??;
    Some(cluster.groups.keys().filter(|group| is_shard(**group)).count() as u32)
}

pub(super) fn shards_of(manifest: &Manifest) -> u32 {
    let shards = manifest.groups.iter().filter(|entry| is_shard(entry.group));
    shards.count() as u32
}

/// Returns the manifest entry that a group is seeded from. The backup must have been made by this cluster, or be the
/// backup that this cluster was restored from.
pub(crate) fn source_of(manifest: &Manifest, group: GroupId) -> Option<&GroupEntry> {
    let parent = || is_shard(group).then(|| parent_of(group, shards_of(manifest)));
    manifest.group(group).or_else(|| manifest.group(parent()?))
}

/// A new shard that takes a part of one of the backup's shards.
pub(super) struct ChildShard<'a> {
    ring: &'a Ring,
    shard: GroupId,
    parents: u32,
}

impl<'a> ChildShard<'a> {
    /// Returns `None` unless the group is a shard and the ring has more shards than the backup.
    pub(super) fn of(manifest: &Manifest, ring: &'a Ring, shard: GroupId) -> Option<Self> {
        let parents = shards_of(manifest);
        let is_split = is_shard(shard) && ring.shards().len() > parents as usize;
        is_split.then_some(ChildShard { ring, shard, parents })
    }

    /// Whether this child takes the data that the ring assigns to `owner`. If `owner` is a child of a different parent,
    /// it never reads this parent's backup. Such data goes to the child that has the same shard number as this parent,
    /// so that a split loses nothing.
    fn takes(&self, owner: GroupId) -> bool {
        let parent = parent_of(self.shard, self.parents);
        let is_sibling = parent_of(owner, self.parents) == parent;
        self.shard == if is_sibling { owner } else { parent }
    }
}

impl Child for ChildShard<'_> {
    fn has_series(&self, tenant: &str, labels: &Labels) -> bool {
        let key = shard_key(
            tenant,
            labels.get("job"),
            labels.get("instance"),
            labels.get("__name__").unwrap_or_default(),
            labels.as_bytes(),
            self.ring.spread(),
        );
        self.takes(self.ring.shard_of_key(key))
    }

    fn has_family(&self, tenant: &str, family: &str) -> bool {
        self.takes(self.ring.shard_of_family(tenant, family))
    }
}

#[cfg(test)]
mod tests {
    use quorate_ring::ShardWeight;

    use super::*;

    fn ring(count: u32) -> Ring {
        let shards = (1..=count).map(|shard| ShardWeight { shard, weight: 1.0 });
        Ring::build(1, 8, &Vec::from_iter(shards)).unwrap()
    }

    #[test]
    fn a_multiple_splits_and_another_higher_number_is_refused_only_as_a_flag() {
        let eight = ring(8);
        let after = |asked: AskedShards| asked.ring_after(eight.clone(), BackupId(0));
        for asked in [AskedShards::Flag(32), AskedShards::Configured(32)] {
            assert_eq!(after(asked).unwrap(), eight.split(32).unwrap());
        }
        let unchanged = [4, 8, 12].map(AskedShards::Configured);
        for asked in
            unchanged
                .into_iter()
                .chain([AskedShards::None, AskedShards::Flag(8), AskedShards::Flag(4)])
        {
            assert_eq!(after(asked).unwrap(), eight, "{asked:?}");
        }
        for count in [9, 12] {
            let refused = after(AskedShards::Flag(count)).unwrap_err().to_string();
            assert!(refused.contains("use a multiple of 8"), "{refused}");
        }
    }

    #[test]
    fn exactly_one_child_of_each_parent_takes_a_key() {
        let ring = &ring(2).split(6).unwrap();
        let takers = |children: [u32; 3], owner| {
            let child = |shard| ChildShard {
                ring,
                shard,
                parents: 2,
            };
            Vec::from_iter(children.into_iter().filter(|shard| child(*shard).takes(owner)))
        };
        assert_eq!(takers([1, 3, 5], 5), [5]);
        assert_eq!(takers([2, 4, 6], 2), [2]);
        assert_eq!(takers([2, 4, 6], 5), [2]);
    }
}
