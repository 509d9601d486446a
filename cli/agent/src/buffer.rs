//! The on-disk queue of requests that wait to be sent, one file each (`docs/reference/formats.md`).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The magic bytes and the version at the start of each file. The CRC-32C of the request follows them.
const HEAD: &[u8] = b"QAGB\x01";
const SUFFIX: &str = ".request";
/// Each file counts against the size limit as a whole number of blocks of this size.
const BLOCK_BYTES: u64 = 4_096;
/// The memory limit for requests that can't be written to disk. They are kept in memory because the metrics that report
/// a full disk must still be sent.
const MAX_UNWRITTEN_BYTES: usize = 64 << 20;

/// A queue of requests. When the queue is full, [`Buffer::push`] drops the oldest requests.
pub(crate) struct Buffer {
    folder: PathBuf,
    /// What the requests hold, such as "samples" or "lines". Used in log messages.
    content: &'static str,
    max_bytes: u64,
    /// The size of each request, by sequence number.
    waiting: BTreeMap<u64, u64>,
    unwritten: BTreeMap<u64, Vec<u8>>,
    /// The sequence number of the next request.
    pub next: u64,
    pub bytes: u64,
    /// The number of requests that were dropped for lack of space, or because their files were corrupt or unreadable.
    pub lost: u64,
    _lock: File,
}

impl Buffer {
    pub(crate) fn open(folder: &Path, max_bytes: u64, content: &'static str) -> io::Result<Buffer> {
        fs::create_dir_all(folder)?;
        let lock = File::create(folder.join("LOCK"))?;
        lock.try_lock()
            .map_err(|_| io::Error::other("another agent uses it"))?;
        let mut waiting = BTreeMap::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if let Some(number) = entry
                .file_name()
                .to_str()
                .and_then(|name| name.strip_suffix(SUFFIX)?.parse::<u64>().ok())
            {
                waiting.insert(number, entry.metadata()?.len().next_multiple_of(BLOCK_BYTES));
            }
        }
        Ok(Buffer {
            folder: folder.to_owned(),
            content,
            max_bytes,
            next: waiting.keys().last().map_or(0, |last| last + 1),
            bytes: waiting.values().sum(),
            waiting,
            unwritten: BTreeMap::new(),
            lost: 0,
            _lock: lock,
        })
    }

    pub(crate) fn push(&mut self, request: Vec<u8>) {
        let number = self.next;
        let bytes = disk_bytes(request.len());
        while self.bytes + bytes > self.max_bytes
            && let Some(&oldest) = self.waiting.keys().next()
        {
            self.discard(oldest, "the buffer is full");
        }
        self.next += 1;
        self.bytes += bytes;
        self.waiting.insert(number, bytes);
        if let Err(error) = self.write(number, &request) {
            tracing::warn!(%error, "the buffer can't be written; samples are kept in memory");
            self.unwritten.insert(number, request);
            while self.unwritten.values().map(Vec::len).sum::<usize>() > MAX_UNWRITTEN_BYTES
                && let Some(&oldest) = self.unwritten.keys().next()
            {
                self.discard(oldest, "disk and memory are full");
            }
        }
    }

    /// Whether a request of this size fits without dropping another. Any request fits into an empty buffer.
    pub(crate) fn has_room(&self, request_bytes: usize) -> bool {
        self.waiting.is_empty() || self.bytes + disk_bytes(request_bytes) <= self.max_bytes
    }

    /// Writes a request to disk, calls `commit`, and queues the request if `commit` succeeds. `commit` receives the
    /// sequence number that the next request will get.
    pub(crate) fn push_if(
        &mut self,
        request: &[u8],
        commit: impl FnOnce(u64) -> io::Result<()>,
    ) -> io::Result<()> {
        self.write(self.next, request)?;
        commit(self.next + 1)?;
        self.waiting.insert(self.next, disk_bytes(request.len()));
        self.bytes += disk_bytes(request.len());
        self.next += 1;
        Ok(())
    }

    pub(crate) fn requests(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the sequence number of the waiting request at the index `older`, where 0 is the oldest request. If there
    /// is no such request, returns the number that the next request will get.
    pub(crate) fn number_at(&self, older: usize) -> u64 {
        self.waiting.keys().nth(older).copied().unwrap_or(self.next)
    }

    /// Returns when a request was written, or the Unix epoch if that is unknown.
    pub(crate) fn written(&self, number: u64) -> SystemTime {
        let written = fs::metadata(self.path(number)).and_then(|metadata| metadata.modified());
        written.unwrap_or(SystemTime::UNIX_EPOCH)
    }

    /// Returns the oldest request and its sequence number, without removing it. Requests whose files are corrupt or
    /// unreadable are dropped. Returns `None` if the buffer is empty, or if the process is out of file descriptors.
    pub(crate) fn oldest(&mut self) -> Option<(u64, Vec<u8>)> {
        loop {
            let number = *self.waiting.keys().next()?;
            if let Some(request) = self.unwritten.get(&number) {
                return Some((number, request.clone()));
            }
            match fs::read(self.path(number)).as_deref().map(request_in) {
                Ok(Some(request)) => return Some((number, request.to_vec())),
                Ok(None) => self.discard(number, "the file is corrupt or has an unknown version"),
                // The process is out of file descriptors. The file itself is intact, so it is kept for a later attempt.
                Err(error) if rustix::io::Errno::from_io_error(error) == Some(rustix::io::Errno::MFILE) => {
                    return None;
                }
                Err(error) => self.discard(number, &error.to_string()),
            }
        }
    }

    pub(crate) fn remove(&mut self, number: u64) {
        self.bytes -= self.waiting.remove(&number).unwrap_or(0);
        self.unwritten.remove(&number);
        // If removal fails, the request is sent again after a restart, which is harmless.
        let _removed = fs::remove_file(self.path(number));
    }

    fn discard(&mut self, number: u64, why: &str) {
        tracing::warn!(file = %self.path(number).display(), why, "{} were dropped", self.content);
        self.lost += 1;
        self.remove(number);
    }

    fn write(&self, number: u64, request: &[u8]) -> io::Result<()> {
        let mut file = File::create(self.path(number))?;
        let written = file.write_all(&[HEAD, &crc32c::crc32c(request).to_le_bytes(), request].concat());
        // Remove a partly written request, because on a full disk it would take up space that smaller requests need.
        written.inspect_err(|_| drop(fs::remove_file(self.path(number))))?;
        file.sync_all()?;
        self.sync()
    }

    /// Syncs the directory, so that the creation and removal of request files are durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    fn path(&self, number: u64) -> PathBuf {
        self.folder.join(format!("{number:020}{SUFFIX}"))
    }
}

fn disk_bytes(request_bytes: usize) -> u64 {
    ((HEAD.len() + size_of::<u32>() + request_bytes) as u64).next_multiple_of(BLOCK_BYTES)
}

fn request_in(content: &[u8]) -> Option<&[u8]> {
    let (checksum, request) = content.strip_prefix(HEAD)?.split_first_chunk()?;
    (crc32c::crc32c(request).to_le_bytes() == *checksum).then_some(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(buffer: &mut Buffer) -> Vec<u8> {
        let requests = std::iter::from_fn(|| buffer.oldest().inspect(|(number, _)| buffer.remove(*number)));
        requests.flat_map(|(_, request)| request).collect()
    }

    #[test]
    fn the_file_format_is_stable_and_all_corruption_is_detected() {
        let golden = b"QAGB\x01\x83\x92\x06\xe3123456789";
        let folder = tempfile::tempdir().unwrap();
        Buffer::open(folder.path(), u64::MAX, "samples")
            .unwrap()
            .push(b"123456789".into());
        assert_eq!(
            fs::read(folder.path().join("00000000000000000000.request")).unwrap(),
            golden
        );
        for bit in 0..golden.len() * 8 {
            let mut damaged = *golden;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                (request_in(&damaged), request_in(&golden[..bit / 8])),
                (None, None)
            );
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_keeps_no_part_of_a_request() {
        let folder = tempfile::tempdir().unwrap();
        let mut buffer = Buffer::open(folder.path(), u64::MAX, "lines").unwrap();
        std::os::unix::fs::symlink("/dev/full", buffer.path(0)).unwrap();
        let error = buffer.push_if(&[1], |_| panic!("it is not written")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(fs::symlink_metadata(buffer.path(0)).is_err());
        buffer.push_if(&[2], |_| Ok(())).unwrap();
        assert_eq!(drain(&mut buffer), [2]);
    }

    #[test]
    fn the_newest_requests_outlive_the_agent_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let mut buffer = Buffer::open(folder.path(), 3 * BLOCK_BYTES, "samples").unwrap();
        (0..5).for_each(|number| buffer.push(vec![number]));
        assert_eq!(buffer.lost, 2);
        assert!(Buffer::open(folder.path(), 0, "samples").is_err());
        fs::write(buffer.path(3), "QAG").unwrap();
        // Unlock explicitly. Closing wouldn't release the lock if a child that another test has forked still holds the
        // descriptor.
        buffer._lock.unlock().unwrap();

        let mut buffer = Buffer::open(folder.path(), u64::MAX, "samples").unwrap();
        // The write of request 5 fails, because a directory is at its path.
        fs::create_dir(buffer.path(5)).unwrap();
        (5..7).for_each(|number| buffer.push(vec![number]));
        assert_eq!(drain(&mut buffer), [2, 4, 5, 6]);
        assert_eq!((buffer.lost, buffer.bytes), (1, 0));
    }
}
