//! The database that all groups of a node share, and the column family of the small ones.

use std::io;
use std::sync::Arc;

use quorate_raft_log::ReplicaId;
use rocksdb::BoundColumnFamily;

/// The one database of a node.
pub type Db = rocksdb::DBWithThreadMode<rocksdb::MultiThreaded>;

/// The column family of the meta group's row and of tables.
pub const META_CF: &str = "cluster";

pub(crate) fn meta_family(db: &Db) -> io::Result<Arc<BoundColumnFamily<'_>>> {
    db.cf_handle(META_CF)
        .ok_or_else(|| io::Error::other(format!("column family {META_CF} is missing")))
}

/// The replicas that have keys of the form `prefix replica[8 BE] …` in [`META_CF`].
pub(crate) fn replicas_under(db: &Db, prefix: &[u8]) -> io::Result<Vec<ReplicaId>> {
    let mut keys = db.raw_iterator_cf(&meta_family(db)?);
    let (mut replicas, mut next) = (Vec::new(), Some(ReplicaId::MIN));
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
