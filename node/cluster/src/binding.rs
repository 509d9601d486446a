//! Tracks which cluster a node's data directory belongs to. A directory is *bound* once its identity records a cluster.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_proto::internal::{
    BootstrapObjection, BootstrapTerms, FoundRequest, HelloRequest, HelloResponse,
};
use quorate_raft_log::LogKey;

use super::identity::{DataDir, Identity, IdentityError};
use super::incarnations::{Incarnations, StartError};
use super::level;
use super::meta::FIRST_RESTORED_REPLICA;
use super::pending_join::PendingJoin;

/// Which kind of bootstrap this node may take part in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Bootstrap {
    /// The new cluster begins empty.
    #[default]
    Empty,
    /// The new cluster is restored from a backup.
    Restore,
    /// The node takes part in no bootstrap.
    Forbidden,
}

/// The data directory and what it is bound to, shared with the gRPC service that peers call.
#[derive(Debug)]
pub struct Binding {
    dir: Arc<DataDir>,
    identity: Mutex<Option<Identity>>,
    incarnations: Arc<Incarnations>,
    own: u64,
    /// The identity stored in this directory, if the directory is outdated because the node has run with another data
    /// directory since it last used this one. The node then counts as empty until it has rejoined. `None` for any other
    /// directory.
    former: Option<Identity>,
    bootstrap: Mutex<Bootstrap>,
    /// Whether this process has begun to rejoin a cluster. If so, it must not bootstrap, because it would carry that
    /// cluster's members into the new cluster.
    is_rejoining: AtomicBool,
}

impl Binding {
    /// Reads the identity and the recorded incarnations (starts of nodes) from a locked data directory.
    pub fn open(dir: DataDir, own: u64) -> Result<Arc<Binding>, StartError> {
        let dir = Arc::new(dir);
        let mut identity = dir.identity(own)?;
        let incarnations = Arc::new(Incarnations::open(dir.clone())?);
        if let Some(identity) = &identity {
            PendingJoin::forget(&dir)?;
            incarnations.bound_to(identity);
        }
        Ok(Arc::new(Binding {
            former: identity.take_if(|_| incarnations.is_replaced()),
            dir,
            identity: Mutex::new(identity),
            incarnations,
            own,
            bootstrap: Mutex::default(),
            is_rejoining: AtomicBool::new(false),
        }))
    }

    /// Sets in which bootstraps this node takes part. Must be called before peers can call the node.
    pub fn set_bootstrap(&self, bootstrap: Bootstrap) {
        *self.bootstrap.lock() = bootstrap;
    }

    /// Records that this process is rejoining a cluster. From now on it takes part in no bootstrap.
    pub(crate) fn begin_to_rejoin(&self) {
        self.is_rejoining.store(true, Ordering::Relaxed);
    }

    pub(crate) fn expects_restore(&self) -> bool {
        *self.bootstrap.lock() == Bootstrap::Restore
    }

    /// Returns the conditions under which this unbound node takes part in a bootstrap. `is_claimed` says that a member
    /// of an existing cluster is looking for the node.
    pub(crate) fn bootstrap_terms(&self, is_claimed: bool) -> BootstrapTerms {
        let objection = if self.former.is_some() || self.dir.check_empty().is_err() {
            BootstrapObjection::HasData
        } else if *self.bootstrap.lock() == Bootstrap::Forbidden {
            BootstrapObjection::Forbidden
        } else if is_claimed || self.is_rejoining.load(Ordering::Relaxed) {
            BootstrapObjection::Claimed
        } else {
            BootstrapObjection::Unspecified
        };
        BootstrapTerms {
            restores: self.expects_restore(),
            objection: objection.into(),
        }
    }

    /// Returns the identity that the directory had at startup, if the node has run with another directory since it last
    /// used this one.
    pub fn former(&self) -> Option<&Identity> {
        self.former.as_ref()
    }

    /// Returns the records of when this node and its peers were started.
    pub fn incarnations(&self) -> &Arc<Incarnations> {
        &self.incarnations
    }

    /// Returns the identity of the node, or `None` if it isn't bound to a cluster.
    pub fn identity(&self) -> Option<Identity> {
        self.identity.lock().clone()
    }

    /// The data directory.
    pub fn dir(&self) -> &DataDir {
        &self.dir
    }

    /// Serves a peer's `Hello`.
    pub fn hello(&self, request: &HelloRequest, now_ms: i64) -> HelloResponse {
        let identity = self.identity.lock();
        let progress = identity.as_ref().and_then(|i| i.bootstrap_progress.as_ref());
        HelloResponse {
            node_id: self.own,
            cluster_id: identity
                .as_ref()
                .map(|i| i.cluster_id.clone())
                .unwrap_or_default(),
            now_ms,
            awaiting_caller: progress.is_some_and(|f| !f.bound.contains(&request.node_id)),
            version: env!("CARGO_PKG_VERSION").into(),
            highest_level: level::HIGHEST,
            origin: identity.as_ref().map(|i| i.origin.clone()).unwrap_or_default(),
            starts: self.incarnations.report(request),
            has_yielded: self.incarnations.has_yielded(),
            ..HelloResponse::default()
        }
    }

    /// Binds an empty node to the bootstrapping node's cluster. The call is idempotent. An `Err` says why the request
    /// is refused.
    pub fn bind_initial_node(&self, request: &FoundRequest) -> Result<(), String> {
        let mut identity = self.identity.lock();
        if let Some(bound) = identity.as_ref() {
            if bound.is_of(&request.cluster_id, &request.origin) {
                return Ok(());
            }
            return Err(format!(
                "node {} belongs to cluster {} already",
                self.own, bound.cluster_id
            ));
        }
        self.dir.check_empty().map_err(|e| e.to_string())?;
        // `Forbidden` is checked here as well as in `bootstrap_terms`, because a bootstrapping node of an older release
        // ignores those terms.
        if *self.bootstrap.lock() == Bootstrap::Forbidden {
            return Err(format!("allow_bootstrap is false on node {}", self.own));
        }
        let meta_replicas: Vec<_> = request
            .meta_replicas
            .iter()
            .map(|m| (m.node, m.replica))
            .collect();
        let Some(own) = meta_replicas.iter().find(|(node, _)| *node == self.own) else {
            return Err(format!(
                "the bootstrapping node's peers list lacks node {}; make the lists equal",
                self.own
            ));
        };
        if (own.1 >= FIRST_RESTORED_REPLICA) != self.expects_restore() {
            return Err(format!(
                "only one of nodes {} and {} has restore_from; stop all nodes, empty their data directories, and give \
                 all of them the key or none",
                request.founder, self.own
            ));
        }
        let new = Identity {
            cluster_id: request.cluster_id.clone(),
            origin: request.origin.clone(),
            node_id: self.own,
            meta_replica: Some(own.1),
            meta_replicas,
            bootstrap_progress: None,
            database: false,
        };
        self.dir.bind(&new).map_err(|e| e.to_string())?;
        self.incarnations.bound_to(&new);
        *identity = Some(new);
        Ok(())
    }

    /// Fails if the identity says that the database was created, but `dir` doesn't contain it.
    pub fn database_expected(&self, dir: &Path) -> Result<(), IdentityError> {
        let expected = self.identity.lock().as_ref().is_some_and(|i| i.database);
        let found = std::fs::metadata(dir.join("CURRENT")).is_ok();
        if expected && !found {
            Err(IdentityError::DatabaseLost {
                dir: self.dir.path().to_path_buf(),
                database: dir.to_path_buf(),
            })
        } else {
            Ok(())
        }
    }

    /// Records in the identity that the database exists. Must be called before anything in the database is relied on.
    /// `stored` are the replicas for which the database has logs.
    pub fn database_created(&self, stored: &[LogKey]) -> Result<(), IdentityError> {
        // A node that has just joined gets only replica ids at or above the id of its new meta replica. Any ids that
        // this cluster gave the node earlier were lower. So a log that already has such a high id can't have been
        // written by this node in this cluster, and the database must come from elsewhere.
        let joined = self
            .identity()
            .filter(|i| !i.database)
            .and_then(|i| i.meta_replica);
        let is_reused = |first| stored.iter().any(|log| log.replica >= first);
        if joined.is_some_and(is_reused) && !mutant!("founds_over_data") {
            let dir = self.dir.path().to_path_buf();
            return Err(IdentityError::OtherDatabase { dir });
        }
        self.update(|identity| identity.database = true)
    }

    /// Changes the identity of a bound node durably.
    pub fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), IdentityError> {
        let mut identity = self.identity.lock();
        if let Some(known) = identity.as_mut() {
            let mut new = known.clone();
            change(&mut new);
            self.dir.bind(&new)?;
            *known = new;
        }
        Ok(())
    }

    /// Fails if the directory has data and is still not bound. The binding is checked too, because the bootstrapping
    /// node may have bound the directory since the caller last looked.
    pub(crate) fn check_empty(&self) -> Result<(), IdentityError> {
        match *self.identity.lock() {
            Some(_) => Ok(()),
            None => self.dir.check_empty(),
        }
    }

    /// Binds the directory to `new`, unless the bootstrapping node has bound it first. Returns the identity that is in
    /// force now.
    pub(crate) fn bind_if_empty(&self, mut new: Identity) -> Result<Identity, IdentityError> {
        let mut identity = self.identity.lock();
        if let Some(bound) = identity.as_ref() {
            return Ok(bound.clone());
        }
        match &self.former {
            Some(former) => {
                new.database = former.database;
                self.dir.rebind(&new)?;
            }
            None => self.dir.bind(&new)?,
        }
        self.incarnations.bound_to(&new);
        *identity = Some(new.clone());
        Ok(new)
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::internal::MetaReplica;

    use super::*;
    use crate::identity::BootstrapProgress;

    fn binding(dir: &std::path::Path, own: u64) -> Arc<Binding> {
        Binding::open(DataDir::open(dir).unwrap(), own).unwrap()
    }

    fn from(node_id: u64) -> HelloRequest {
        HelloRequest {
            node_id,
            ..HelloRequest::default()
        }
    }

    fn bind_request(cluster: &str) -> FoundRequest {
        let meta_replicas = (1..=3).map(|n| MetaReplica { node: n, replica: n }).collect();
        FoundRequest {
            cluster_id: cluster.into(),
            origin: String::new(),
            founder: 1,
            meta_replicas,
            first_level: None,
        }
    }

    #[test]
    fn an_empty_node_is_bound_once_and_for_one_cluster() {
        let tmp = tempfile::tempdir().unwrap();
        {
            let node = binding(tmp.path(), 2);
            assert_eq!(node.hello(&from(1), 5).cluster_id, "");
            node.bind_initial_node(&bind_request("a")).unwrap();
            node.bind_initial_node(&bind_request("a")).unwrap();
            assert!(
                node.bind_initial_node(&bind_request("b"))
                    .unwrap_err()
                    .contains("belongs to cluster a")
            );
        }
        let reopened = binding(tmp.path(), 2);
        assert_eq!(reopened.identity().unwrap().meta_replica, Some(2));
        assert_eq!(reopened.hello(&from(1), 5).cluster_id, "a");
    }

    #[test]
    fn a_bootstrap_binds_no_directory_with_data() {
        let tmp = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(tmp.path().join("db/journal")).unwrap();
        let refused = binding(tmp.path(), 2)
            .bind_initial_node(&bind_request("a"))
            .unwrap_err();
        assert!(refused.contains("has a database but no IDENTITY"), "{refused}");
    }

    #[test]
    fn a_node_that_joins_opens_no_old_log_under_a_new_id() {
        let tmp = tempfile::tempdir().unwrap();
        let node = binding(tmp.path(), 2);
        let joined = Identity {
            node_id: 2,
            meta_replica: Some(1_009),
            ..Identity::default()
        };
        node.bind_if_empty(joined).unwrap();
        let log = |replica| [LogKey { group: 1, replica }];
        assert!(node.database_created(&log(1_010)).is_err());
        node.database_created(&log(1_008)).unwrap();
        node.database_created(&log(1_010)).unwrap();
    }

    #[test]
    fn a_bootstrapping_node_awaits_only_the_peers_that_it_has_not_bound() {
        let tmp = tempfile::tempdir().unwrap();
        let node = binding(tmp.path(), 1);
        let identity = Identity {
            cluster_id: "a".into(),
            origin: String::new(),
            node_id: 1,
            meta_replica: Some(1),
            meta_replicas: vec![(1, 1), (2, 2), (3, 3)],
            bootstrap_progress: Some(BootstrapProgress { bound: vec![1, 2] }),
            database: true,
        };
        node.bind_if_empty(identity).unwrap();
        assert!(node.hello(&from(3), 0).awaiting_caller);
        assert!(!node.hello(&from(2), 0).awaiting_caller);
    }

    #[test]
    fn a_node_missing_from_the_bootstrapping_nodes_peers_is_not_bound() {
        let tmp = tempfile::tempdir().unwrap();
        assert!(
            binding(tmp.path(), 9)
                .bind_initial_node(&bind_request("a"))
                .unwrap_err()
                .contains("lacks node 9")
        );
    }
}
