//! The file `YIELDED`, which exists if this node's cluster has [yielded](crate::ClusterInstance::yields_to) to an
//! earlier cluster. The file keeps the yielding cluster from serving again when the earlier cluster's node stops. To
//! keep the yielding cluster, the operator deletes the file.

use crate::identity::{DataDir, IdentityError};

pub(super) const FILE: &str = "YIELDED";
/// The content of the file. Only the file's existence counts, so no damage to it can make the cluster serve again.
const EXPLANATION: &str =
    "This node belongs to a second cluster, and serves no requests. Its /-/ready says what to do.\n";

pub(super) fn exists(dir: &DataDir) -> Result<bool, IdentityError> {
    Ok(dir.read(FILE)?.is_some())
}

pub(super) fn write(dir: &DataDir) -> Result<(), IdentityError> {
    dir.replace(FILE, Ok(EXPLANATION.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_counts_whatever_it_holds() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        assert!(!exists(&dir).unwrap());
        write(&dir).unwrap();
        assert!(exists(&dir).unwrap());
        std::fs::write(tmp.path().join(FILE), "").unwrap();
        assert!(exists(&dir).unwrap());
    }
}
