//! Decides whether a file with an unknown inode has new lines, or is a copy of a file that is already followed.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use super::content::{self, HEAD_BYTES, key_of};
use super::file::Followed;
use super::listing::age;
use super::survey::Met;
use crate::logs::clock::unix_ns;

/// A file whose name is similar to the original's, but has no rotation suffix, counts as a copy only if it has changed
/// within this time. The limit is needed because such a file may belong to another program and just have the same first
/// lines.
const SIMILAR_COPY: Duration = Duration::from_secs(60);

/// The ways in which a file can be the continuation of a lost file. A followed file is *lost* when it has been
/// truncated, or is no longer at any known path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Succession {
    /// The file has everything that was read from the lost file, and maybe more.
    Whole,
    /// The file is a copy that lacks the last lines that were read from the lost file, because it was made before they
    /// were written.
    Short,
}

pub(super) fn open(met: &Met) -> io::Result<File> {
    content::open(&met.path, key_of(&met.metadata))
}

/// Whether the newly found file `met` is a copy of `original`. The copy may still be incomplete.
pub(super) fn is_copy(met: &Met, original: &Followed) -> io::Result<bool> {
    let is_younger = |born_ns| key_of(&met.metadata).born_ns >= born_ns;
    if !original.checkpoint.key.is_some_and(|key| is_younger(key.born_ns))
        || original.lost.is_some() && original.handle.is_none()
        || !met.has_rotated_name && age(&met.metadata) > SIMILAR_COPY
    {
        return Ok(false);
    }
    let copy = open(met)?;
    original.with_file(|file| content::is_prefix(&copy, file))
}

/// Checks whether `original` was truncated, and marks it as lost if so. Call this after [`is_copy`]: a truncation can
/// make `is_copy` return false for a real copy, and only a later check is sure to detect that truncation.
pub(super) fn verify(original: &mut Followed, now: Instant) -> io::Result<()> {
    if original.lost.is_some() && original.handle.is_none() {
        return Ok(());
    }
    original.verify(now)
}

/// Whether the newly found file `met` is the continuation of `lost` in the way that `how` describes.
pub(super) fn succeeds(met: &Met, lost: &Followed, how: Succession) -> io::Result<bool> {
    let position = &lost.checkpoint.position;
    let key = key_of(&met.metadata);
    // The device isn't compared, because device numbers can change at a reboot.
    let is_same_inode = lost
        .checkpoint
        .key
        .is_some_and(|old| (old.inode, old.born_ns) == (key.inode, key.born_ns));
    let has_evidence = position.head.bytes > 0 || !lost.held.is_empty();
    let is_plausible = if met.path == lost.checkpoint.origin {
        // The file is at the lost file's own path. A new file there may well begin with the same header as the old
        // file. So it counts as a continuation only if a full `HEAD_BYTES` can be compared.
        how == Succession::Whole && position.head.bytes as usize >= HEAD_BYTES
    } else {
        let is_truncated = lost.checkpoint.key.is_none();
        is_truncated && met.has_rotated_name
            || has_evidence && (is_truncated || met.has_rotated_name || how == Succession::Whole)
    };
    if lost.lost.is_none() || !(is_same_inode || is_plausible && !lost.checkpoint.is_rotated) {
        return Ok(false);
    }
    let file = open(met)?;
    if let Some(old) = &lost.handle
        && (old.metadata()?.nlink() > 0 || !content::is_prefix(old, &file)?)
    {
        return Ok(false);
    }
    let size = file.metadata()?.len();
    match how {
        Succession::Whole => {
            let mut buffer = vec![0; lost.held.len()];
            let after = content::read(&file, position.offset, &mut buffer)?;
            Ok(size > 0
                && size >= position.offset
                && lost.held.starts_with(after)
                && position.is_in(&file)?)
        }
        Succession::Short => {
            let made_ns = match key.born_ns {
                0 => met.metadata.modified().map(unix_ns)?,
                born_ns => born_ns,
            };
            let has_no_head = size < position.start + u64::from(position.head.bytes);
            Ok((1..position.offset).contains(&size)
                && made_ns <= position.read_ns
                && (has_no_head && met.has_rotated_name || position.head.is_in(&file, position.start)?))
        }
    }
}
