//! The entries of the chart's ConfigMap that decide whether empty pods may bootstrap. They are passed as files and not
//! as arguments, because a changed argument would restart all pods.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context as _;
use quorate_fault::mutant;

/// The entry with the cluster's id. A hook writes it once the cluster works.
pub(super) const CLUSTER_ID: &str = "cluster-id";
/// The entry with the chart's value `allowBootstrap`, if that is set.
const ALLOW_BOOTSTRAP: &str = "allow-bootstrap";

pub(super) fn allows_bootstrap(dir: &Path) -> anyhow::Result<bool> {
    let read = |name: &str| match std::fs::read_to_string(dir.join(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text
            .map(Some)
            .with_context(|| format!("can't read {}", dir.join(name).display())),
    };
    match read(ALLOW_BOOTSTRAP)? {
        Some(text) => text
            .trim()
            .parse()
            .with_context(|| format!("{}: expected true or false", dir.join(ALLOW_BOOTSTRAP).display())),
        None => Ok(read(CLUSTER_ID)?.is_none() || mutant!("pods_bootstrap_again")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_bootstrap_until_a_cluster_is_recorded_unless_the_value_decides() {
        let dir = tempfile::tempdir().unwrap();
        let after = |name: &str, text: &str| {
            std::fs::write(dir.path().join(name), text).unwrap();
            allows_bootstrap(dir.path()).ok()
        };
        assert_eq!(after("replicas", "3"), Some(true));
        assert_eq!(after(CLUSTER_ID, "c"), Some(false));
        assert_eq!(after(ALLOW_BOOTSTRAP, "true"), Some(true));
        std::fs::remove_file(dir.path().join(CLUSTER_ID)).unwrap();
        assert_eq!(after(ALLOW_BOOTSTRAP, "false"), Some(false));
        assert_eq!(after(ALLOW_BOOTSTRAP, "no"), None);
    }
}
