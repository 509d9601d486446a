//! Reads what one file has gained, and notices when it has lost what was read.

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
use crate::logs::clock::{Clock, unix_ns};
use crate::logs::config::{Encoding, Reading};
use crate::logs::places::{Mark, Place, Position};
use crate::logs::text::{Chunk, Flush, LineTime, Notice, Parser, Past, encoding};

/// How often a file that changes is looked at.
pub(in crate::logs) const POLL: Duration = Duration::from_millis(500);
/// An idle file is looked at less often, but at least this often.
const IDLE_POLL: Duration = Duration::from_secs(2);
const IDLE_ROTATED_POLL: Duration = Duration::from_secs(10);
/// A rotated file stays open while it has changed this recently.
const ROTATED_OPEN: Duration = Duration::from_secs(60);
/// What is read at once, and what is read if that holds no complete line.
const CHUNK_BYTES: u64 = 256 << 10;
const LONG_CHUNK_BYTES: u64 = 2 << 20;
/// The most bytes of a waiting line that are kept in memory, in case the file is truncated.
const MAX_HELD_BYTES: usize = 4 << 10;
/// The buffers of C's stdio and its like are multiples of this. A full one is written wherever in a line it ends.
const BUFFER_UNIT_BYTES: u64 = 512;
/// How long a line waits for the rest that is in such a buffer. The size may be chance, and the writer may have died.
const BUFFER_TIMEOUT: Duration = Duration::from_hours(1);
/// The metadata of a line of a backlog whose own time is not read. It says where the stored time is from.
const TIME_FROM: &str = "time_from";

/// What a file shares with those that were rotated from its path.
pub(super) struct Stream {
    pub source: usize,
    /// The labels, with `stream` as in `container::STREAMS`.
    pub labels: RefCell<[String; 3]>,
    pub clock: Cell<Clock>,
}

/// What the reading of any file uses.
#[derive(Default)]
pub(super) struct Shared {
    parser: Parser,
    buffer: Vec<u8>,
    /// How many further files may stay open.
    pub free_descriptors: usize,
    /// Whether no file is expected to grow, so that no line waits.
    pub is_final: bool,
}

/// How the place differs from the stored one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unsaved {
    Nothing,
    Position,
    Place,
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
    pub place: Place,
    pub stream: Rc<Stream>,
    pub unsaved: Unsaved,
    /// Where the file was last seen.
    pub location: PathBuf,
    /// Since when, and in how many scans, its content has been at no known path.
    pub lost: Option<(Instant, u32)>,
    pub handle: Option<File>,
    /// Why it can't be read.
    pub refusal: Option<String>,
    /// The bytes after the offset that wait for a continuation.
    pub held: Vec<u8>,
    pub due: Instant,
    /// Whether the last poll has left bytes unread.
    pub is_behind: bool,
    /// The last stamp, when it was first seen, and how old it was then.
    seen: Option<(Stamp, Instant, Duration)>,
    /// With what flush the file was read to its end while it had that stamp.
    finished: Option<Flush>,
    encoding: Option<Encoding>,
    /// Whether it has last grown by whole buffers.
    has_grown_by_buffers: bool,
    past: Past,
    noticed: Vec<Notice>,
}

impl Followed {
    pub(super) fn new(place: Place, stream: Rc<Stream>, now: Instant) -> Followed {
        Followed {
            location: place.origin.clone(),
            past: Past::after(place.position.clock.latest_ns),
            place,
            stream,
            unsaved: Unsaved::Place,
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

    /// Notes that a scan has met the file at `path`.
    pub(super) fn found(&mut self, path: PathBuf, metadata: &Metadata, now: Instant) {
        if self.seen.is_none_or(|(stamp, ..)| stamp != Stamp::of(metadata)) {
            self.due = now;
        }
        if self.place.is_rotated {
            self.place.position.size = self.place.position.size.max(metadata.len());
        }
        (self.location, self.lost) = (path, None);
    }

    /// Notes that the content is at the location. A renamed file counts as rotated only then, because it may have been
    /// truncated before.
    fn confirm(&mut self) {
        let is_rotated = self.location.as_os_str() != self.place.origin.as_os_str();
        if is_rotated != self.place.is_rotated {
            (self.place.is_rotated, self.unsaved) = (is_rotated, Unsaved::Place);
        }
    }

    /// Goes on in a file that is known to have the content up to the position.
    pub(super) fn continue_in(&mut self, path: PathBuf, metadata: &Metadata, now: Instant) {
        (self.place.key, self.place.position.size) = (Some(key_of(metadata)), 0);
        (self.handle, self.seen, self.unsaved) = (None, None, Unsaved::Place);
        self.held.clear();
        self.place.is_rotated = path != self.place.origin;
        self.found(path, metadata, now);
    }

    /// How long the file has not changed.
    pub(super) fn idle(&self, now: Instant) -> Duration {
        (self.seen).map_or(Duration::ZERO, |(_, since, age)| {
            now.saturating_duration_since(since) + age
        })
    }

    /// The bytes that the file is known to have had, and that are in no request.
    pub(super) fn unread_bytes(&self) -> u64 {
        self.place
            .position
            .size
            .saturating_sub(self.place.position.offset)
    }

    /// Runs `work` on the file, which is opened for that if need be.
    pub(super) fn with_file<T>(&self, work: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        match (&self.handle, self.place.key) {
            (Some(file), _) => work(file),
            (None, Some(key)) => work(&content::open(&self.location, key)?),
            (None, None) => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// Notices each truncation that a poll would, without reading lines.
    pub(super) fn verify(&mut self, now: Instant) -> io::Result<()> {
        let position = &self.place.position;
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
        (self.place.key, self.handle, self.unsaved) = (None, None, Unsaved::Place);
        self.lost = Some((now, 0));
        Polled::Lost
    }

    /// Opens a file that has to wait for its turn, so that it can be read even if it is deleted meanwhile.
    pub(super) fn keep_open(&mut self, shared: &mut Shared) {
        if let (None, Some(key), 1..) = (&self.handle, self.place.key, shared.free_descriptors) {
            // Its next poll reports why it can't be opened.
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
                (self.lost, self.handle) = (Some((now, 0)), None);
                Polled::Lost
            }
            Err(error) => {
                // A handle can go stale, as on NFS.
                self.handle = None;
                self.refuse(explain(&error));
                Polled::Done
            }
        };
        self.is_behind = polled == Polled::More;
        let (idle, is_rotated) = (self.idle(now), self.place.is_rotated);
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
        let metadata = (self.handle.as_ref()).map_or_else(|| fs::metadata(&self.location), File::metadata)?;
        let key = key_of(&metadata);
        if self.handle.is_none() && Some(key) != self.place.key {
            return Err(io::ErrorKind::NotFound.into());
        }
        let stamp = Stamp::of(&metadata);
        if self.seen.is_none_or(|(seen, ..)| seen != stamp) {
            // The time of the file counts only at first sight, because the clock of a file server may be wrong.
            let age = self.seen.map_or_else(|| age(&metadata), |_| Duration::ZERO);
            (self.seen, self.finished) = (Some((stamp, now, age)), None);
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
        if stamp.size < self.place.position.size {
            return Ok(self.truncated(now));
        }
        let (file, was_open) = match self.handle.take() {
            Some(file) => (file, true),
            None => (content::open(&self.location, key)?, false),
        };
        let size_before = std::mem::replace(&mut self.place.position.size, stamp.size);
        if stamp.size > size_before {
            self.has_grown_by_buffers = (stamp.size - size_before).is_multiple_of(BUFFER_UNIT_BYTES);
        }
        let mut polled = self.read(&file, CHUNK_BYTES, flush, reading, shared, batch)?;
        if polled.is_none() {
            polled = self.read(&file, LONG_CHUNK_BYTES, flush, reading, shared, batch)?;
        }
        if polled == Some(Polled::Lost) {
            self.place.position.size = size_before;
            return Ok(self.truncated(now));
        }
        self.confirm();
        if was_open || shared.free_descriptors > 0 && self.refusal.is_none() {
            shared.free_descriptors -= usize::from(!was_open);
            self.handle = Some(file);
        }
        Ok(polled.unwrap_or(Polled::More))
    }

    /// What may no longer wait at the end of the file.
    fn flush(&self, size: u64, reading: &Reading, now: Instant) -> Flush {
        let is_rotated = self.location != self.place.origin;
        let ends_with_buffer = size.is_multiple_of(BUFFER_UNIT_BYTES) || self.has_grown_by_buffers;
        let may_be_buffered = ends_with_buffer && !is_rotated && self.lost.is_none();
        match self.idle(now) {
            // The last line of a rotated file doesn't wait, because the first lines of the next file would overtake it.
            idle if idle < reading.multiline_timeout && !is_rotated => Flush::Nothing,
            idle if idle < reading.line_end_timeout => Flush::Ended,
            idle if idle < BUFFER_TIMEOUT && may_be_buffered => Flush::Ended,
            _ => Flush::All,
        }
    }

    /// Notes that all of the file is known. That says nothing of one without a line so far, which may be about to get history.
    fn catch_up(&mut self) {
        if self.place.position.offset > 0 {
            let has_waiting_line = self.unread_bytes() > 0;
            self.past.catch_up(unix_ns(SystemTime::now()), has_waiting_line);
        }
    }

    /// Returns `None` if `max_bytes` hold no complete line, and the file has more.
    fn read(
        &mut self,
        file: &File,
        max_bytes: u64,
        flush: Flush,
        reading: &Reading,
        shared: &mut Shared,
        batch: &mut Batch,
    ) -> io::Result<Option<Polled>> {
        let (position, is_at_end) = (self.place.position, self.unread_bytes() <= max_bytes);
        let wanted = position.tail.bytes as usize + self.unread_bytes().min(max_bytes) as usize;
        shared.buffer.resize(shared.buffer.len().max(wanted), 0);
        let bytes = content::read(file, position.tail_offset(), &mut shared.buffer[..wanted])?;
        let now_ns = unix_ns(SystemTime::now());
        // The head is read last. If it is unchanged, no truncation has come before the lines.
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
                (self.place.position.size, self.finished) = (position.offset, Some(Flush::All));
                return Ok(Some(Polled::Done));
            }
        };
        (self.encoding, self.refusal) = (Some(encoding), None);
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
        self.place.position.read_ns = now_ns;
        if consumed > 0 {
            self.place.position.advance(&bytes[..tail.len() + consumed]);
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

    /// A writer that doesn't append goes on at its old offset after a truncation, so the file begins with NULs.
    fn skip_padding(&mut self, bytes: &[u8]) -> bool {
        // Fewer may belong to a character, and UTF-16 must stay aligned.
        let padding = bytes.iter().take_while(|byte| **byte == 0).count() & !1;
        if padding >= 4 {
            let position = &mut self.place.position;
            position.offset += padding as u64;
            position.start = position.offset;
            self.held.clear();
        }
        padding >= 4
    }

    /// Sends the waiting bytes from `offset` on, which no file has any more.
    pub(super) fn salvage(&mut self, offset: u64, reading: &Reading, shared: &mut Shared, batch: &mut Batch) {
        let held = std::mem::take(&mut self.held);
        let skipped =
            usize::try_from(offset.saturating_sub(self.place.position.offset)).unwrap_or(usize::MAX);
        if let (Some(bytes), Some(encoding)) = (held.get(skipped..), self.encoding) {
            let chunk = Chunk {
                bytes,
                encoding,
                flush: Flush::All,
                now_ns: self.place.position.read_ns,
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
        let (labels, mut clock) = (self.stream.labels.borrow(), self.stream.clock.get());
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

    /// The position with the clock of the stream, as it is stored.
    pub(super) fn stored_position(&self) -> Position {
        Position {
            clock: self.stream.clock.get(),
            ..self.place.position
        }
    }
}

pub(super) fn report_unreadable(path: &Path, why: &str) {
    tracing::warn!(file = ?path, "can't read the file: {why}");
}
