//! The database that all groups of a node share, and the column family in which the small groups keep their state.

use std::io;
use std::sync::Arc;

use quorate_raft_log::ReplicaId;
use rocksdb::{BoundColumnFamily, Cache};

/// The one database of a node.
pub type Db = rocksdb::DBWithThreadMode<rocksdb::MultiThreaded>;

/// RocksDB's cache of the shards' blocks.
#[derive(Clone)]
pub struct BlockCache {
    cache: Cache,
    bytes: usize,
}

impl BlockCache {
    /// An empty cache of this capacity.
    pub fn new(bytes: usize) -> BlockCache {
        let cache = Cache::new_lru_cache(bytes);
        BlockCache { cache, bytes }
    }

    /// The cache, for the options of column families.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Evicts all blocks that no reader holds. This is needed because RocksDB can neither bypass its cache for a read
    /// nor evict the blocks of one file.
    pub(crate) fn clear(&self) {
        let mut cache = self.cache.clone();
        cache.set_capacity(0);
        cache.set_capacity(self.bytes);
    }
}

/// The column family of the meta group's row and of tables.
pub const META_CF: &str = "cluster";

pub(crate) fn meta_family(db: &Db) -> io::Result<Arc<BoundColumnFamily<'_>>> {
    db.cf_handle(META_CF)
        .ok_or_else(|| io::Error::other(format!("column family {META_CF} is missing")))
}

/// Returns the ids of the replicas that have keys in [`META_CF`] that begin with `prefix`, followed by the replica's id
/// as 8 big-endian bytes.
pub(crate) fn replicas_under(db: &Db, prefix: &[u8]) -> io::Result<Vec<ReplicaId>> {
    let mut keys = db.raw_iterator_cf(&meta_family(db)?);
    let mut replicas = Vec::new();
    let mut next = Some(ReplicaId::MIN);
    while let Some(from) = next {
        keys.seek([prefix, &from.to_be_bytes()].concat());
        keys.status().map_err(io::Error::other)?;
        let id = keys.key().and_then(|key| key.strip_prefix(prefix)?.first_chunk());
        let replica = id.map(|id| ReplicaId::from_be_bytes(*id));
        replicas.extend(replica);
        next = replica.and_then(|replica| replica.checked_add(1));
    }
    Ok(replicas)
}

#[cfg(test)]
mod tests {
    use rocksdb::{BlockBasedOptions, Options};

    use super::*;

    #[test]
    fn a_cleared_cache_has_no_block_and_takes_them_again() {
        let dir = tempfile::tempdir().unwrap();
        let cache = BlockCache::new(16 << 20);
        let mut options = Options::default();
        let mut tables = BlockBasedOptions::default();
        tables.set_block_cache(cache.cache());
        options.set_block_based_table_factory(&tables);
        options.create_if_missing(true);
        let db = Db::open(&options, dir.path()).unwrap();
        let row = [7; 10_000];
        db.put(b"key", row).unwrap();
        db.flush().unwrap();
        for _ in 0..2 {
            db.get(b"key").unwrap();
            assert!(cache.cache().get_usage() >= row.len());
            cache.clear();
            assert!(cache.cache().get_usage() < row.len());
        }
    }
}
