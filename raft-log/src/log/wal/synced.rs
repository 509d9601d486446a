//! How much of the journal is known to be synced. This is stored both in a row of the database and in the file
//! `SYNCED`.
//!
//! The file is overwritten after each sync, but is never synced itself. After a kill it is up to date, because the page
//! cache has it. After a power cut it may be outdated or unreadable. So it may claim less than the disk has, but never
//! more.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The name of the journal's directory within that of the database.
pub(in crate::log) const JOURNAL: &str = "journal";
const VERSION: u8 = 1;

/// Lower bounds of what is durable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::log) struct Synced {
    /// The serial number of the newest `Synced` row in the database.
    pub serial: u64,
    /// The synced length of each segment in bytes, keyed by segment number.
    pub lengths: BTreeMap<u32, u64>,
}

impl Synced {
    pub(in crate::log) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(self.serial.to_le_bytes());
        for (segment, length) in &self.lengths {
            bytes.extend(segment.to_le_bytes());
            bytes.extend(length.to_le_bytes());
        }
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes the content of the row or the file. Returns `None` if the bytes are damaged.
    pub(in crate::log) fn decode(bytes: &[u8]) -> Option<Synced> {
        let (serial, rest) = bytes.get(1..)?.split_first_chunk()?;
        let lengths = rest.as_chunks::<12>().0.iter().filter_map(|pair| {
            let segment = pair.first_chunk()?;
            let length = pair.last_chunk()?;
            Some((u32::from_le_bytes(*segment), u64::from_le_bytes(*length)))
        });
        let synced = Synced {
            serial: u64::from_le_bytes(*serial),
            lengths: lengths.collect(),
        };
        (synced.encode() == bytes).then_some(synced)
    }

    /// Reads the file. Returns the default, which claims nothing, if a power cut or an older version has left no
    /// readable file.
    pub(in crate::log) fn read_file(database: &Path) -> io::Result<Synced> {
        match fs::read(path(database)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Synced::default()),
            bytes => Ok(Synced::decode(&bytes?).unwrap_or_default()),
        }
    }

    /// Opens the file for overwriting, and sets its size to that of an encoded `Synced` with one segment.
    pub(in crate::log) fn open_file(database: &Path) -> io::Result<File> {
        const BYTES: u64 = 25;
        let mut options = File::options();
        let file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(path(database))?;
        file.set_len(BYTES)?;
        Ok(file)
    }
}

fn path(database: &Path) -> PathBuf {
    database.join(JOURNAL).join("SYNCED")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn what_is_encoded_is_read_and_any_damage_is_seen(
            serial: u64,
            lengths in prop::collection::btree_map(any::<u32>(), any::<u64>(), 0..5),
            at: prop::sample::Index,
            flipped in 1..=u8::MAX,
        ) {
            let synced = Synced { serial, lengths };
            let mut bytes = synced.encode();
            prop_assert_eq!(Synced::decode(&bytes), Some(synced));
            let at = at.index(bytes.len());
            prop_assert_eq!(Synced::decode(&bytes[..at]), None);
            bytes[at] ^= flipped;
            prop_assert_eq!(Synced::decode(&bytes), None);
        }
    }
}
