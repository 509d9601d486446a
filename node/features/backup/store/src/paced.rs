//! Writes an object to a directory on the node's own disk at a limited pace. `object_store` would sync the whole object
//! at once, and the syncs of the journal would have to wait for that.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use quorate_lanes::PacedFile;

/// Writes the object at `path` below `directory`, atomically and durably, unless it exists. Returns whether it wrote
/// it.
pub(crate) fn create(directory: &Path, path: &str, bytes: &[u8]) -> io::Result<bool> {
    let object = directory.join(path);
    fs::create_dir_all(object.parent().unwrap_or(directory))?;
    // Name the temporary file as `object_store` names its unfinished files, so that no reader mistakes it for an
    // object.
    let staged = directory.join(format!("{path}#{}", rand::random::<u64>()));
    let mut file = PacedFile::new(File::create_new(&staged)?);
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    drop(file);
    let linked = written.and_then(|()| fs::hard_link(&staged, &object));
    // An error is ignored, because a leftover file only takes space.
    let _ = fs::remove_file(&staged);
    match linked {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        linked => linked?,
    }
    // Sync all folders of the path, because any of them may be new.
    for folder in Path::new(path).ancestors().skip(1) {
        File::open(directory.join(folder))?.sync_all()?;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use quorate_config::{StoreConfig, StoreUrl};
    use quorate_lanes::PIECE_BYTES;

    use super::*;
    use crate::backend::Backend;

    #[tokio::test]
    async fn a_large_object_beside_the_node_is_created_once_and_leaves_no_other_file() {
        let directory = tempfile::tempdir().unwrap();
        let url = StoreUrl::Directory(directory.path().into());
        let mut backend =
            Backend::connect(&StoreConfig::default(), &url, crate::bucket::Retries::Many).unwrap();
        backend.pace_beside(Path::new("/proc")).await;
        assert!(!backend.is_paced, "that is another file system");
        backend.pace_beside(directory.path()).await;
        assert!(backend.is_paced);
        let object = |byte| bytes::Bytes::from(vec![byte; PIECE_BYTES + 1]);
        assert!(backend.create("a/b/c", object(1)).await.unwrap());
        assert!(!backend.create("a/b/c", object(2)).await.unwrap());
        assert!(backend.get("a/b/c").await.unwrap() == object(1));
        assert_eq!(fs::read_dir(directory.path().join("a/b")).unwrap().count(), 1);
        let error = backend.create("a/b/c/d", object(3)).await.unwrap_err();
        assert!(error.to_string().contains("a/b/c/d"), "{error}");
    }
}
