//! The file in which the agent stores how far it has read (`docs/reference/formats.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::clock::Clock;

/// Magic and version.
const HEAD: &[u8] = b"QAGP\x01";
/// The minimum size of the appended changes before the file is rewritten. The changes must also exceed four times the
/// size that the file had after its last rewrite.
const MIN_REWRITE_BYTES: usize = 1 << 20;

/// The identity of a file, which stays the same for as long as the file exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct FileKey {
    pub device: u64,
    pub inode: u64,
    /// The creation time of the file, which tells files apart when an inode is reused. It is 0 if the file system
    /// doesn't record it.
    pub born_ns: u64,
}

/// The length and CRC-32C of some bytes of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub bytes: u32,
    pub checksum: u32,
}

/// How far a file has been read, with checksums of its content up to there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// The offset of the first byte that is not in any request yet.
    pub offset: u64,
    /// The offset of the first byte after any leading NULs.
    pub start: u64,
    /// The checksum of the first bytes from `start` on.
    pub head: Mark,
    /// The checksum of the last bytes before `offset`.
    pub tail: Mark,
    /// The size of the file when it was last read. `read_ns` is the time of that read.
    pub size: u64,
    pub read_ns: u64,
    pub clock: Clock,
}

/// The identity of one followed file, and the agent's position in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The path that a glob has matched. The file's labels are derived from this path.
    #[serde(with = "path_bytes")]
    pub path: PathBuf,
    /// `path` after resolving symbolic links. Rotated files are in the same directory as this path.
    #[serde(with = "path_bytes")]
    pub origin: PathBuf,
    /// The identity of the file. It is `None` if the file was truncated, and the copy that a rotation may have made
    /// before the truncation has not been found yet.
    pub key: Option<FileKey>,
    pub is_rotated: bool,
    pub position: Position,
}

/// Where the journal is read from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum JournalCheckpoint {
    /// No entry has been read yet. Reading begins at this time, in Unix seconds.
    Since(u64),
    After(String, Clock),
}

/// A change to the stored state. The order of the variants is part of the file format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Change {
    Checkpoint(u64, Checkpoint),
    Moved(u64, Position),
    Forgotten(u64),
    Globs(BTreeSet<String>),
    Journal(JournalCheckpoint),
}

/// The state that results from applying all records of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct State {
    /// The sequence number of the next request. The requests with lower numbers contain all lines up to the stored read
    /// positions.
    pub next_request: u64,
    pub files: BTreeMap<u64, Checkpoint>,
    /// The globs that have been expanded before.
    pub globs: BTreeSet<String>,
    pub journal: Option<JournalCheckpoint>,
}

impl State {
    pub(super) fn apply(&mut self, next_request: u64, changes: Vec<Change>) {
        self.next_request = next_request;
        for change in changes {
            match change {
                Change::Checkpoint(id, checkpoint) => drop(self.files.insert(id, checkpoint)),
                Change::Moved(id, position) => {
                    if let Some(checkpoint) = self.files.get_mut(&id) {
                        checkpoint.position = position;
                    }
                }
                Change::Forgotten(id) => drop(self.files.remove(&id)),
                Change::Globs(globs) => self.globs = globs,
                Change::Journal(checkpoint) => self.journal = Some(checkpoint),
            }
        }
    }

    fn encoded(&self) -> Vec<u8> {
        let files = self.files.iter();
        let mut changes =
            Vec::from_iter(files.map(|(id, checkpoint)| Change::Checkpoint(*id, checkpoint.clone())));
        changes.push(Change::Globs(self.globs.clone()));
        changes.extend(self.journal.clone().map(Change::Journal));
        [HEAD, &record(self.next_request, &changes)].concat()
    }

    /// Decodes the records, and stops at the first record that is damaged, for example because a crash left it partly
    /// written. Returns `None` if not even the first record can be read. A crash can't cause that, because the first
    /// record is written to a temporary file that is then renamed.
    fn decoded(content: &[u8]) -> Option<State> {
        let mut rest = content.strip_prefix(HEAD)?;
        let mut state = None::<State>;
        while let Some((next_request, changes)) = next_record(&mut rest) {
            state.get_or_insert_default().apply(next_request, changes);
        }
        state
    }
}

fn record(next_request: u64, changes: &[Change]) -> Vec<u8> {
    let content = postcard::to_vec(&(next_request, changes)).expect("all lengths are known");
    let length = (content.len() as u32).to_le_bytes();
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&length), &content);
    [&length[..], &checksum.to_le_bytes(), &content].concat()
}

fn next_record(rest: &mut &[u8]) -> Option<(u64, Vec<Change>)> {
    let (length, after) = rest.split_first_chunk::<4>()?;
    let (checksum, after) = after.split_first_chunk::<4>()?;
    let (content, after) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *rest = after;
    let is_intact = crc32c::crc32c_append(crc32c::crc32c(length), content).to_le_bytes() == *checksum;
    is_intact.then(|| postcard::from_bytes(content).ok())?
}

/// The checkpoint file, which is named `places`, and the state that it holds.
pub(super) struct CheckpointFile {
    folder: PathBuf,
    pub state: State,
    /// The open file, and how many bytes may still be appended before it is rewritten. `None` before the first commit
    /// and after a failed one, because the end of the file may then be torn.
    appending: Option<(File, usize)>,
}

impl CheckpointFile {
    pub(super) fn open(folder: &Path) -> io::Result<CheckpointFile> {
        let path = folder.join("places");
        let state = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => State::default(),
            content => State::decoded(&content?).ok_or_else(|| {
                io::Error::other(format!(
                    "{} is damaged or from a newer release; if you delete it, the logs are read as at the first start",
                    path.display()
                ))
            })?,
        };
        Ok(CheckpointFile {
            folder: folder.to_owned(),
            state,
            appending: None,
        })
    }

    /// Makes the changes durable. After an error, the caller must pass them again in the next call.
    pub(super) fn commit(&mut self, next_request: u64, changes: &[Change]) -> io::Result<()> {
        let record = record(next_request, changes);
        self.state.apply(next_request, changes.to_vec());
        self.appending = Some(match self.appending.take() {
            Some((mut file, room)) if record.len() <= room => {
                file.write_all(&record)?;
                file.sync_data()?;
                (file, room - record.len())
            }
            _ => self.rewrite()?,
        });
        Ok(())
    }

    fn rewrite(&self) -> io::Result<(File, usize)> {
        let content = self.state.encoded();
        let new = self.folder.join("places.new");
        let mut file = File::create(&new)?;
        file.write_all(&content)?;
        file.sync_all()?;
        fs::rename(new, self.folder.join("places"))?;
        File::open(&self.folder)?.sync_all()?;
        Ok((file, MIN_REWRITE_BYTES.max(4 * content.len())))
    }
}

/// Serializes a path as bytes, because it need not be UTF-8.
mod path_bytes {
    use std::ffi::OsString;
    use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
    use std::path::{Path, PathBuf};

    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(path.as_os_str().as_bytes())
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Vec::deserialize(deserializer).map(|bytes| OsString::from_vec(bytes).into())
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::os::unix::ffi::OsStringExt as _;

    use proptest::prelude::*;

    use super::*;

    /// Builds a change in which each field has a different value, so that the golden file reveals if two fields are
    /// swapped.
    fn change(kind: u8, id: u64, number: u64) -> Change {
        let at = |step: u64| number.wrapping_add(step);
        let mark = |step| Mark {
            bytes: at(step) as u32,
            checksum: at(step + 1) as u32,
        };
        let clock = Clock {
            latest_ns: at(8),
            given_ns: at(9),
            shifted: at(10),
        };
        let position = Position {
            offset: at(0),
            start: at(1),
            head: mark(2),
            tail: mark(4),
            size: at(6),
            read_ns: at(7),
            clock,
        };
        let checkpoint = Checkpoint {
            path: "/var/log/a.log".into(),
            origin: OsString::from_vec(b"/mnt/\xff.log".into()).into(),
            key: Some(FileKey {
                device: at(11),
                inode: at(12),
                born_ns: at(13),
            }),
            is_rotated: number.is_multiple_of(2),
            position,
        };
        match kind {
            0 => Change::Checkpoint(id, checkpoint),
            1 => Change::Moved(id, position),
            2 => Change::Forgotten(id),
            3 => Change::Globs([format!("/var/log/{number}*")].into()),
            4 => Change::Journal(JournalCheckpoint::Since(number)),
            _ => Change::Journal(JournalCheckpoint::After(format!("s={number}"), clock)),
        }
    }

    #[test]
    fn the_format_is_stable_and_a_damaged_first_record_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let mut checkpoints = CheckpointFile::open(folder.path()).unwrap();
        checkpoints
            .commit(1, &[change(0, 7, 100), change(3, 0, 5)])
            .unwrap();
        let later = [1, 2, 4, 5].map(|kind| change(kind, 7, 200));
        checkpoints.commit(2, &later).unwrap();
        let path = folder.path().join("places");
        let mut content = fs::read(&path).unwrap();
        quorate_golden::check("places", &content);
        content[20] ^= 1;
        fs::write(&path, content).unwrap();
        let error = CheckpointFile::open(folder.path()).err().unwrap();
        assert!(error.to_string().contains("places is damaged"), "{error}");
    }

    proptest! {
        #[test]
        fn a_torn_or_damaged_file_gives_a_committed_state_or_none(
            commits in prop::collection::vec(prop::collection::vec((0..6_u8, 0..4_u64, any::<u64>()), 0..5), 0..6),
            damage in any::<prop::sample::Index>(),
        ) {
            let mut states = vec![State::default()];
            let mut content = states[0].encoded();
            for (number, commit) in (1..).zip(commits) {
                let changes = Vec::from_iter(commit.into_iter().map(|(kind, id, number)| change(kind, id, number)));
                content.extend(record(number, &changes));
                let mut state = states[states.len() - 1].clone();
                state.apply(number, changes);
                prop_assert_eq!(State::decoded(&state.encoded()), Some(state.clone()));
                states.push(state);
            }
            prop_assert_eq!(State::decoded(&content), states.pop());
            let bit = damage.index(content.len() * 8);
            let torn = State::decoded(&content[..bit / 8]);
            content[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(&State::decoded(&content), &torn);
            prop_assert!(torn.is_none_or(|state| states.contains(&state)));
        }
    }
}
