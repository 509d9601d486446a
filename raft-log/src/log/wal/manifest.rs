//! Reads from RocksDB's manifest which write-ahead logs it still needs.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::format::{Blocks, Fragment, HEADER};

/// The tags of the fields that an edit, which is one record of the manifest, may begin with (`db/version_edit.h` in
/// RocksDB). In an edit, `OLDEST_LOG_TO_KEEP` comes before every field that isn't listed here, so parsing can stop at
/// an unknown tag.
mod tag {
    pub(super) const COMPARATOR: u64 = 1;
    pub(super) const LOG_NUMBER: u64 = 2;
    pub(super) const NEXT_FILE_NUMBER: u64 = 3;
    pub(super) const PREVIOUS_LOG_NUMBER: u64 = 9;
    pub(super) const OLDEST_LOG_TO_KEEP: u64 = 10;
    pub(super) const MAX_COLUMN_FAMILY: u64 = 203;
    pub(super) const DATABASE_ID: u64 = (1 << 13) + 1;
}

/// Returns the number of the oldest write-ahead log whose records are not all in SST files. A crash may have left older
/// logs behind, but RocksDB doesn't read them. Returns 0 if the manifest has no such number, so that all logs are
/// checked.
pub(super) fn oldest_needed(database: &Path) -> io::Result<u64> {
    let current = match fs::read_to_string(database.join("CURRENT")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        current => current?,
    };
    let mut blocks = match File::open(database.join(current.trim_end())) {
        // A missing manifest is ignored here, because RocksDB reports it when it opens the database.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        file => Blocks::of(file?),
    };
    let mut oldest = 0;
    while let Some((_, mut rest)) = blocks.next()? {
        while rest.len() >= HEADER {
            let Some(fragment) = Fragment::read(rest) else {
                return Ok(oldest);
            };
            // Read only the first fragment of each edit, because the number of the log to keep is at the edit's
            // beginning.
            if fragment.begins() {
                oldest = oldest.max(log_to_keep(fragment.bytes).unwrap_or(0));
            }
            rest = rest.get(fragment.size()..).unwrap_or_default();
        }
    }
    Ok(oldest)
}

/// Returns the number of the oldest log to keep, if the edit names one.
fn log_to_keep(mut edit: &[u8]) -> Option<u64> {
    loop {
        match varint(&mut edit)? {
            tag::OLDEST_LOG_TO_KEEP => return varint(&mut edit),
            tag::LOG_NUMBER | tag::PREVIOUS_LOG_NUMBER | tag::NEXT_FILE_NUMBER | tag::MAX_COLUMN_FAMILY => {
                varint(&mut edit)?;
            }
            tag::COMPARATOR | tag::DATABASE_ID => {
                let length = usize::try_from(varint(&mut edit)?).ok()?;
                edit = edit.get(length..)?;
            }
            _ => return None,
        }
    }
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_says_which_log_to_keep_before_anything_long() {
        // Log 300, next file 7, highest family 4, log to keep 299, last sequence 1.
        let edit = [2, 0xac, 2, 3, 7, 0xcb, 1, 4, 10, 0xab, 2, 4, 1];
        assert_eq!(log_to_keep(&edit), Some(299));
        assert_eq!(log_to_keep(&edit[..8]), None);
        assert_eq!(log_to_keep(&edit[..9]), None, "cut short");
        // This edit begins by adding a file, so the rest of it is ignored.
        assert_eq!(log_to_keep(&[103, 10, 5]), None);
    }
}
