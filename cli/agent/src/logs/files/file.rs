//! Reads the new content of one file, and detects when the file no longer has the content that was already read.

use std::cell::{Cell, RefCell};
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use quorate_fault::mutant;
use quorate_ingest::lines::guessed::STATED_TIME;

use super::content::{self, HEAD_BYTES, key_of};
use super::listing::{Stamp, age, explain};
use crate::logs::batch::{self, Batch};
use crate::logs::checkpoints::{Checkpoint, Mark, Position};
use crate::logs::clock::{Clock, unix_ns};
use crate::logs::config::{Encoding, Reading};
use crate::logs::text::{Chunk, Flush, LineTime, Notice, Parser, Past, encoding};

/// How often a changing file is polled.
pub(in crate::logs) const POLL: Duration = Duration::from_millis(500);
/// An idle file is polled less often, but at least this often.
const IDLE_POLL: Duration = Duration::from_secs(2);
const IDLE_ROTATED_POLL: Duration = Duration::from_secs(10);
/// A rotated file is closed once it has not changed for this long.
const ROTATED_OPEN: Duration = Duration::from_secs(60);
/// How many bytes are read at once. If they hold no complete line, `LONG_CHUNK_BYTES` are read instead.
const CHUNK_BYTES: u64 = 256 << 10;
const LONG_CHUNK_BYTES: u64 = 2 << 20;
/// The maximum size of a held-back line that is kept in memory, so that it isn't lost if the file is truncated. Longer
/// lines are not kept in memory.
const MAX_HELD_BYTES: usize = 4 << 10;
/// The buffer sizes of C's stdio and similar libraries are multiples of this number. Such a library writes a full
/// buffer even if it ends in the middle of a line. So if a file's size is such a multiple, the rest of its last line
/// may still be in the writer's buffer.
const BUFFER_UNIT_BYTES: u64 = 512;
/// How long an unterminated line is held back if the rest of it seems to be in the writer's buffer. The wait is
/// limited, because the file size may be a multiple of the buffer size by coincidence, or the writer may have died.
const BUFFER_TIMEOUT: Duration = Duration::from_hours(1);
/// The name of the metadata field that says where a line's stored time comes from. A line gets this field if its own
/// time can't be parsed and it is part of a backlog. A backlog is content that was written before the agent caught up
/// with the file.
const TIME_FROM: &str = "time_from";

/// The state that a file shares with the files that were rotated from its path.
pub(super) struct Stream {
    pub source: usize,
    /// The label string for each value of the label `stream`, in the order of `container::STREAMS`.
    pub labels: RefCell<[String; 3]>,
    pub clock: Cell<Clock>,
}

/// The state and buffers that are shared by the reads of all files.
#[derive(Default)]
pub(super) struct Shared {
    parser: Parser,
    buffer: Vec<u8>,
    /// The number of further files that may be kept open.
    pub free_descriptors: usize,
    /// Whether no file is expected to grow any more. In that case, no line is held back.
    pub is_final: bool,
}

/// How the file's `Checkpoint` differs from the one that is stored on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unsaved {
    Nothing,
    Position,
    Checkpoint,
}

/// What a poll has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Polled {
    Done,
    More,
    /// The file is truncated, or no longer at its path.
    Lost,
}

pub(super) struct Followed {
    pub checkpoint: Checkpoint,
    pub stream: Rc<Stream>,
    pub unsaved: Unsaved,
    /// Where the file was last seen.
    pub location: PathBuf,
    /// Set while the file's content can't be found at any known path. It holds the time when the file was lost, and the
    /// number of directory scans since then.
    pub lost: Option<(Instant, u32)>,
    pub handle: Option<File>,
    /// Why the file can't be read, if it can't.
    pub refusal: Option<String>,
    /// The bytes after the offset, which are held back in case a continuation follows.
    pub held: Vec<u8>,
    pub due: Instant,
    /// Whether the last poll has left bytes unread.
    pub is_behind: bool,
    /// The file's latest `Stamp`, the time when that stamp was first seen, and how long the file had been unchanged at
    /// that time.
    seen: Option<(Stamp, Instant, Duration)>,
    /// The `Flush` mode with which the file was read to its end, if that happened since its stamp last changed.
    finished: Option<Flush>,
    encoding: Option<Encoding>,
    /// Whether the file's last growth was a multiple of `BUFFER_UNIT_BYTES`.
    has_grown_by_buffers: bool,
    past: Past,
    noticed: Vec<Notice>,
}

impl Followed {
    pub(super) fn new(checkpoint: Checkpoint, stream: Rc<Stream>, now: Instant) -> Followed {
        Followed {
            location: checkpoint.origin.clone(),
            past: Past::after(checkpoint.position.clock.latest_ns),
            checkpoint,
            stream,
            unsaved: Unsaved::Checkpoint,
            lost: None,
            handle: None,
            refusal: None,
            held: Vec::new(),
            due: now,
            is_behind: false,
            seen: None,
            finished: None,
            encoding: None,
            has_grown_by_buffers: false,
            noticed: Vec::new(),
        }
    }

    /// Records that a scan has found the file at `path`.
    pub(super) fn found(&mut self, path: PathBuf, metadata: &Metadata, now: Instant) {
        if self.seen.is_none_or(|(stamp, ..)| stamp != Stamp::of(metadata)) {
            self.due = now;
        }
        if self.checkpoint.is_rotated {
            self.checkpoint.position.size = self.checkpoint.position.size.max(metadata.len());
        }
        self.location = path;
        self.lost = None;
    }

    /// Updates `is_rotated`. Call this after verifying that the content is at `location`. Until then, a renamed file
    /// doesn't count as rotated, because it may have been truncated before the rename.
    fn confirm(&mut self) {
        let is_rotated = self.location.as_os_str() != self.checkpoint.origin.as_os_str();
        if is_rotated != self.checkpoint.is_rotated {
            self.checkpoint.is_rotated = is_rotated;
            self.unsaved = Unsaved::Checkpoint;
        }
    }

    /// Continues reading in the file at `path`, which is known to have the content up to the current position.
    pub(super) fn continue_in(&mut self, path: PathBuf, metadata: &Metadata, now: Instant) {
        self.checkpoint.key = Some(key_of(metadata));
        self.checkpoint.position.size = 0;
        self.handle = None;
        self.seen = None;
        self.unsaved = Unsaved::Checkpoint;
        self.held.clear();
        self.checkpoint.is_rotated = path != self.checkpoint.origin;
        self.found(path, metadata, now);
    }

    /// Returns how long the file has been unchanged.
    pub(super) fn idle(&self, now: Instant) -> Duration {
        self.seen.map_or(Duration::ZERO, |(_, since, age)| {
            now.saturating_duration_since(since) + age
        })
    }

    /// Returns the number of bytes that are not in any request yet, based on the file's last known size.
    pub(super) fn unread_bytes(&self) -> u64 {
        self.checkpoint
            .position
            .size
            .saturating_sub(self.checkpoint.position.offset)
    }

    /// Runs `work` on the file. If the file isn't open, it is opened just for this call.
    pub(super) fn with_file<T>(&self, work: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        match (&self.handle, self.checkpoint.key) {
            (Some(file), _) => work(file),
            (None, Some(key)) => work(&content::open(&self.location, key)?),
            (None, None) => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// Checks for a truncation as thoroughly as a poll would, but without reading lines.
    pub(super) fn verify(&mut self, now: Instant) -> io::Result<()> {
        let position = &self.checkpoint.position;
        let is_intact = self.with_file(|file| {
            let mut buffer = vec![0; self.held.len()];
            let is_same =
                content::read(file, position.offset, &mut buffer)? == self.held && position.is_in(file)?;
            Ok(file.metadata()?.len() >= position.size && (is_same || mutant!("agent_trusts_size")))
        })?;
        if !is_intact {
            self.truncated(now);
        }
        Ok(())
    }

    fn truncated(&mut self, now: Instant) -> Polled {
        self.checkpoint.key = None;
        self.handle = None;
        self.unsaved = Unsaved::Checkpoint;
        self.lost = Some((now, 0));
        Polled::Lost
    }

    /// Opens a file that has to wait for its turn behind other files, so that it can still be read if it is deleted in
    /// the meantime. Does nothing if no more files may be kept open.
    pub(super) fn keep_open(&mut self, shared: &mut Shared) {
        if let (None, Some(key), 1..) = (&self.handle, self.checkpoint.key, shared.free_descriptors) {
            // If this fails, the next poll of the file reports why.
            self.handle = content::open(&self.location, key).ok();
            shared.free_descriptors -= usize::from(self.handle.is_some());
        }
    }

    /// Adds at most one chunk of lines to `batch`.
    pub(super) fn poll(
        &mut self,
        reading: &Reading,
        shared: &mut Shared,
        batch: &mut Batch,
        now: Instant,
    ) -> Polled {
        self.is_behind = false;
        if self.lost.is_some() && self.handle.is_none() {
            return Polled::Done;
        }
        let polled = match self.try_poll(reading, shared, batch, now) {
            Ok(polled) => polled,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.lost = Some((now, 0));
                self.handle = None;
                Polled::Lost
            }
            Err(error) => {
                // Drop the handle so that the file is opened again, because a handle can go stale, for example on NFS.
                self.handle = None;
                self.refuse(explain(&error));
                Polled::Done
            }
        };
        self.is_behind = polled == Polled::More;
        let idle = self.idle(now);
        let is_rotated = self.checkpoint.is_rotated;
        let longest = if is_rotated { IDLE_ROTATED_POLL } else { IDLE_POLL };
        self.due = match polled {
            Polled::More => now,
            _ => now + (idle / 10).clamp(POLL, longest),
        };
        if is_rotated && idle >= ROTATED_OPEN && self.lost.is_none() && polled == Polled::Done {
            shared.free_descriptors += usize::from(self.handle.take().is_some());
        }
        polled
    }

    fn try_poll(
        &mut self,
        reading: &Reading,
        shared: &mut Shared,
        batch: &mut Batch,
        now: Instant,
    ) -> io::Result<Polled> {
        let metadata = self
            .handle
            .as_ref()
            .map_or_else(|| fs::metadata(&self.location), File::metadata)?;
        let key = key_of(&metadata);
        if self.handle.is_none() && Some(key) != self.checkpoint.key {
            return Err(io::ErrorKind::NotFound.into());
        }
        let stamp = Stamp::of(&metadata);
        if self.seen.is_none_or(|(seen, ..)| seen != stamp) {
            // The modification time gives the file's age only when the file is first seen. Later changes are timed with
            // the agent's own clock, because the clock of a file server may be wrong.
            let age = self.seen.map_or_else(|| age(&metadata), |_| Duration::ZERO);
            self.seen = Some((stamp, now, age));
            self.finished = None;
        }
        let flush = if shared.is_final {
            Flush::All
        } else {
            self.flush(stamp.size, reading, now)
        };
        if self.finished >= Some(flush) {
            self.confirm();
            self.catch_up();
            return Ok(Polled::Done);
        }
        if stamp.size < self.checkpoint.position.size {
            return Ok(self.truncated(now));
        }
        let (file, was_open) = match self.handle.take() {
            Some(file) => (file, true),
            None => (content::open(&self.location, key)?, false),
        };
        let size_before = std::mem::replace(&mut self.checkpoint.position.size, stamp.size);
        if stamp.size > size_before {
            self.has_grown_by_buffers = (stamp.size - size_before).is_multiple_of(BUFFER_UNIT_BYTES);
        }
        let mut polled = self.read(&file, CHUNK_BYTES, flush, reading, shared, batch)?;
        if polled.is_none() {
            polled = self.read(&file, LONG_CHUNK_BYTES, flush, reading, shared, batch)?;
        }
        if polled == Some(Polled::Lost) {
            self.checkpoint.position.size = size_before;
            return Ok(self.truncated(now));
        }
        self.confirm();
        if was_open || shared.free_descriptors > 0 && self.refusal.is_none() {
            shared.free_descriptors -= usize::from(!was_open);
            self.handle = Some(file);
        }
        Ok(polled.unwrap_or(Polled::More))
    }

    /// Decides how much of the end of the file must be emitted now instead of being held back.
    fn flush(&self, size: u64, reading: &Reading, now: Instant) -> Flush {
        let is_rotated = self.location != self.checkpoint.origin;
        let ends_with_buffer = size.is_multiple_of(BUFFER_UNIT_BYTES) || self.has_grown_by_buffers;
        let may_be_buffered = ends_with_buffer && !is_rotated && self.lost.is_none();
        match self.idle(now) {
            // The last line of a rotated file isn't held back for a continuation line, because the first lines of the
            // next file would then be sent before it.
            idle if idle < reading.multiline_timeout && !is_rotated => Flush::Nothing,
            idle if idle < reading.line_end_timeout => Flush::Ended,
            idle if idle < BUFFER_TIMEOUT && may_be_buffered => Flush::Ended,
            _ => Flush::All,
        }
    }

    /// Records that the file has been read to its end. This is skipped if nothing has been read from the file yet,
    /// because old lines may be about to be copied into it.
    fn catch_up(&mut self) {
        if self.checkpoint.position.offset > 0 {
            let has_waiting_line = self.unread_bytes() > 0;
            self.past.catch_up(unix_ns(SystemTime::now()), has_waiting_line);
        }
    }

    /// Reads up to `max_bytes`, and adds the lines to `batch`. Returns `None` if these bytes hold no complete line and
    /// the file has more.
    fn read(
        &mut self,
        file: &File,
        max_bytes: u64,
        flush: Flush,
        reading: &Reading,
        shared: &mut Shared,
        batch: &mut Batch,
    ) -> io::Result<Option<Polled>> {
        let position = self.checkpoint.position;
        let is_at_end = self.unread_bytes() <= max_bytes;
        let wanted = position.tail.bytes as usize + self.unread_bytes().min(max_bytes) as usize;
        shared.buffer.resize(shared.buffer.len().max(wanted), 0);
        let bytes = content::read(file, position.tail_offset(), &mut shared.buffer[..wanted])?;
        let now_ns = unix_ns(SystemTime::now());
        // The start of the file is read only after the lines. So if the start is unchanged, the file can't have been
        // truncated before the lines were read.
        let mut head = [0; HEAD_BYTES];
        let head = content::read(
            file,
            position.start,
            &mut head[..HEAD_BYTES.min(position.head.bytes as usize)],
        )?;
        if bytes.len() < wanted {
            return Ok(Some(Polled::Lost));
        }
        let (tail, new) = bytes.split_at(position.tail.bytes as usize);
        let is_same =
            (Mark::of(head), Mark::of(tail)) == (position.head, position.tail) && new.starts_with(&self.held);
        if !is_same && !mutant!("agent_trusts_size") {
            return Ok(Some(Polled::Lost));
        }
        if head.is_empty() && self.skip_padding(new) {
            return Ok(Some(Polled::More));
        }
        let head = if head.is_empty() {
            &new[..new.len().min(HEAD_BYTES)]
        } else {
            head
        };
        let known = self.encoding.filter(|_| position.head.bytes > 0);
        let encoding = match known.map_or_else(|| encoding::detect(head, reading.encoding), Ok) {
            Ok(encoding) => encoding,
            Err(why) => {
                self.refuse(why.to_string());
                self.checkpoint.position.size = position.offset;
                self.finished = Some(Flush::All);
                return Ok(Some(Polled::Done));
            }
        };
        self.encoding = Some(encoding);
        self.refusal = None;
        let mut chunk = Chunk {
            bytes: new,
            encoding,
            flush: if is_at_end { flush } else { Flush::Nothing },
            now_ns,
        };
        let mut consumed = self.emit(&chunk, reading, &mut shared.parser, batch);
        if consumed == 0 && !is_at_end {
            if max_bytes < LONG_CHUNK_BYTES {
                return Ok(None);
            }
            chunk.flush = Flush::Overlong;
            consumed = self.emit(&chunk, reading, &mut shared.parser, batch);
        }
        self.checkpoint.position.read_ns = now_ns;
        if consumed > 0 {
            self.checkpoint.position.advance(&bytes[..tail.len() + consumed]);
            self.unsaved = self.unsaved.max(Unsaved::Position);
        }
        self.held.clear();
        if !is_at_end {
            return Ok(Some(Polled::More));
        }
        if new.len() - consumed <= MAX_HELD_BYTES {
            self.held.extend_from_slice(&new[consumed..]);
        }
        self.catch_up();
        self.finished = Some(if consumed == new.len() { Flush::All } else { flush });
        Ok(Some(Polled::Done))
    }

    /// Skips the NULs at the start of the file, and returns whether it did. A writer that isn't in append mode
    /// continues at its old offset after a truncation, which leaves NULs before that offset.
    fn skip_padding(&mut self, bytes: &[u8]) -> bool {
        // Fewer than four NULs aren't treated as padding, because they may be part of a character. The count is rounded
        // down to an even number to keep UTF-16 aligned.
        let padding = bytes.iter().take_while(|byte| **byte == 0).count() & !1;
        if padding >= 4 {
            let position = &mut self.checkpoint.position;
            position.offset += padding as u64;
            position.start = position.offset;
            self.held.clear();
        }
        padding >= 4
    }

    /// Adds the held-back bytes from `offset` on to `batch`. This is for bytes that no file has any more, and that
    /// would otherwise be lost.
    pub(super) fn salvage(&mut self, offset: u64, reading: &Reading, shared: &mut Shared, batch: &mut Batch) {
        let held = std::mem::take(&mut self.held);
        let skipped =
            usize::try_from(offset.saturating_sub(self.checkpoint.position.offset)).unwrap_or(usize::MAX);
        if let (Some(bytes), Some(encoding)) = (held.get(skipped..), self.encoding) {
            let chunk = Chunk {
                bytes,
                encoding,
                flush: Flush::All,
                now_ns: self.checkpoint.position.read_ns,
            };
            self.emit(&chunk, reading, &mut shared.parser, batch);
        }
    }

    fn emit(
        &mut self,
        chunk: &Chunk<'_>,
        reading: &Reading,
        parser: &mut Parser,
        batch: &mut Batch,
    ) -> usize {
        let labels = self.stream.labels.borrow();
        let mut clock = self.stream.clock.get();
        let consumed = parser.parse(chunk, reading, &mut self.past, |stream, time, text| {
            let mut metadata = Vec::new();
            let time_ns = match time {
                LineTime::At(time_ns) => time_ns,
                LineTime::Missing => chunk.now_ns,
                LineTime::Unread(Some(previous_ns)) => {
                    batch::metadata(&mut metadata, TIME_FROM, b"previous_line");
                    previous_ns
                }
                LineTime::Unread(None) => {
                    batch::metadata(&mut metadata, TIME_FROM, b"reading");
                    chunk.now_ns
                }
                LineTime::Implausible(guess) => {
                    batch::metadata(&mut metadata, STATED_TIME, guess.stated().as_bytes());
                    batch.retimed += 1;
                    chunk.now_ns
                }
            };
            batch.push(&labels[stream], &mut clock, time_ns, text, &metadata);
        });
        self.stream.clock.set(clock);
        for notice in &parser.notices {
            if !self.noticed.contains(notice) {
                self.noticed.push(*notice);
                tracing::warn!(file = ?self.location, "{notice}");
            }
        }
        consumed
    }

    fn refuse(&mut self, why: String) {
        if self.refusal.as_ref() != Some(&why) {
            report_unreadable(&self.location, &why);
        }
        self.refusal = Some(why);
    }

    /// Returns the position in its stored form, which includes the clock of the stream.
    pub(super) fn stored_position(&self) -> Position {
        Position {
            clock: self.stream.clock.get(),
            ..self.checkpoint.position
        }
    }
}

pub(super) fn report_unreadable(path: &Path, why: &str) {
    tracing::warn!(file = ?path, "can't read the file: {why}");
}
