//! The file `JOIN`, which lets a node repeat the same request after its join was interrupted.
//!
//! The file is written before the first request, and removed when the directory is bound. It must not stay longer: with
//! the same nonce, a directory that has lost its logs would get its old replica ids back.

use serde::{Deserialize, Serialize};

use crate::framed;
use crate::identity::{DataDir, Identity, IdentityError};
use crate::member_list::MemberList;

const FILE: &str = "JOIN";
const MAGIC: &[u8; 4] = b"QJOI";
const VERSION: u8 = 1;

/// A join that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingJoin {
    /// A random value that distinguishes this directory's requests from those of others with the same token.
    pub nonce: [u8; 16],
}

impl PendingJoin {
    /// Returns the join that an unbound directory has begun, or else begins a new one.
    pub fn open(dir: &DataDir) -> Result<PendingJoin, IdentityError> {
        dir.check_empty()?;
        // A damaged file is ignored. At worst, the operator then needs a new token.
        if let Some(Ok(begun)) = dir
            .read(FILE)?
            .map(|bytes| framed::decode(MAGIC, VERSION, &bytes))
        {
            return Ok(begun);
        }
        let new = PendingJoin {
            nonce: rand::random(),
        };
        dir.replace(FILE, framed::encode(MAGIC, VERSION, &new))?;
        Ok(new)
    }

    /// Binds the directory. The member list is written first, so that a bound directory always knows its peers.
    pub fn finish(
        self,
        dir: &DataDir,
        identity: &Identity,
        member_list: &MemberList,
    ) -> Result<(), IdentityError> {
        member_list.write(dir, identity)?;
        dir.bind(identity)?;
        PendingJoin::forget(dir)
    }

    /// Removes the file from a directory that is bound.
    pub(crate) fn forget(dir: &DataDir) -> Result<(), IdentityError> {
        dir.remove(FILE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Cluster, test_cluster};

    #[test]
    fn the_nonce_lasts_until_the_directory_is_bound() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        let begun = PendingJoin::open(&dir).unwrap();
        assert_eq!(PendingJoin::open(&dir).unwrap(), begun);
        let stored = std::fs::read(tmp.path().join(FILE)).unwrap();
        assert_eq!((&stored[..5], &stored[9..]), (&b"QJOI\x01"[..], &begun.nonce[..]));

        let cluster = Cluster {
            level: crate::level::MEMBERS,
            ..test_cluster()
        };
        let member_list = MemberList::of(1, &cluster).unwrap();
        begun
            .clone()
            .finish(&dir, &Identity::default(), &member_list)
            .unwrap();
        assert_ne!(PendingJoin::open(&dir).unwrap(), begun);
    }
}
