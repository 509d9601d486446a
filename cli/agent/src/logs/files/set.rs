//! All files that are followed: how they are found, polled and forgotten.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use quorate_sorting::Order as _;

use super::content::key_of;
use super::copies::{self, Succession};
use super::file::{Followed, POLL, Polled, Shared, Stream, Unsaved, report_unreadable};
use super::listing::{Listing, Watched};
use super::survey::{Met, Root, Survey};
use super::{loss, names};
use crate::logs::batch::{Batch, label_string};
use crate::logs::checkpoints::{Change, Checkpoint, Position, State};
use crate::logs::config::{Source, Start};
use crate::logs::stats::Stats;
use crate::logs::text::container::STREAMS;
use crate::pods::Pods;

/// The limit on the number of followed files, including rotated ones.
pub(super) const MAX_FILES: usize = 50_000;
/// Directories are listed at least this often, even if none seems to have changed.
const SCAN: Duration = Duration::from_secs(30);
/// The pause after a scan, as a multiple of the scan's duration. The pause is clamped between `POLL` and
/// `MAX_SCAN_PAUSE`.
const SCAN_PAUSES: u32 = 50;
const MAX_SCAN_PAUSE: Duration = Duration::from_secs(3);
/// The minimum number of scans that search for a lost file. Several scans are needed, because a listing can miss a file
/// that is being renamed. The search also lasts at least `LOST_TIMEOUT`.
const LOST_SCANS: u32 = 3;
const LOST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a lost file is searched for if its directory is missing or empty, because the directory may be mounted
/// later.
const UNMOUNTED_TIMEOUT: Duration = Duration::from_secs(600);
/// How long an open file that was deleted is still read after its last change. `MOVED_TIMEOUT` is the same for a file
/// that was moved to another directory.
const DELETED_TIMEOUT: Duration = Duration::from_secs(10);
const MOVED_TIMEOUT: Duration = Duration::from_secs(300);
/// Pod labels are added to a stream only while it has fewer labels than this. A node accepts 64 labels, and adds some
/// of its own.
const MAX_STREAM_LABELS: usize = 60;

pub(in crate::logs) struct Files<'a> {
    sources: &'a [Source],
    /// The labels that are added to all streams.
    labels: &'a BTreeMap<String, String>,
    pods: Option<&'a Pods>,
    /// The version of `pods` from which the streams got their labels.
    pods_version: u64,
    stats: &'a Stats,
    max_files: usize,
    max_open: usize,
    /// The followed files by id. A newer file has a higher id, so rotated files are read first.
    files: BTreeMap<u64, Followed>,
    next_id: u64,
    /// The id at which polling resumes after a full batch has interrupted a round.
    next_polled: u64,
    streams: HashMap<PathBuf, Weak<Stream>>,
    shared: Shared,
    expanded: BTreeSet<String>,
    /// The unsaved changes that don't belong to any file in `files`.
    unsaved: Vec<Change>,
    watched: Watched,
    failures: BTreeMap<PathBuf, String>,
    /// The earliest and the latest time of the next scan.
    next_scan: (Instant, Instant),
    needs_scan: bool,
}

impl<'a> Files<'a> {
    pub(in crate::logs) fn new(
        sources: &'a [Source],
        labels: &'a BTreeMap<String, String>,
        stats: &'a Stats,
        max_open: usize,
        state: &State,
        now: Instant,
    ) -> Files<'a> {
        let mut files = Files {
            sources,
            labels,
            pods: None,
            pods_version: 0,
            stats,
            max_files: MAX_FILES,
            max_open,
            files: BTreeMap::new(),
            next_id: state.files.keys().last().map_or(0, |last| last + 1),
            next_polled: 0,
            streams: HashMap::new(),
            shared: Shared::default(),
            expanded: state.globs.clone(),
            unsaved: Vec::new(),
            watched: Watched::default(),
            failures: BTreeMap::new(),
            next_scan: (now, now),
            needs_scan: true,
        };
        for (id, checkpoint) in &state.files {
            let Some(source) = sources.iter().position(|source| source.matches(&checkpoint.path)) else {
                files.unsaved.push(Change::Forgotten(*id));
                continue;
            };
            let stream = files.stream(&checkpoint.path, source);
            stream
                .clock
                .set(stream.clock.get().merged(checkpoint.position.clock));
            let mut file = Followed::new(checkpoint.clone(), stream, now);
            file.unsaved = Unsaved::Nothing;
            file.lost = Some((now, 0));
            files.files.insert(*id, file);
        }
        files
    }

    /// Declares that no file will grow, so that no line is held back for a continuation.
    pub(in crate::logs) fn expect_no_growth(&mut self) {
        self.shared.is_final = true;
    }

    #[cfg(test)]
    pub(super) fn limit(&mut self, max_files: usize) {
        self.max_files = max_files;
    }

    fn stream(&mut self, path: &Path, source: usize) -> Rc<Stream> {
        if let Some(stream) = self.streams.get(path).and_then(Weak::upgrade) {
            return stream;
        }
        let labels = RefCell::new(self.labels_of(path, source).0);
        let clock = Cell::default();
        let stream = Rc::new(Stream {
            source,
            labels,
            clock,
        });
        self.streams.insert(path.to_owned(), Rc::downgrade(&stream));
        stream
    }

    /// Returns the labels of a file's streams, and whether they include the labels of a pod.
    fn labels_of(&self, path: &Path, source: usize) -> ([String; 3], bool) {
        let of_path = names::labels(path);
        let of_pod = self.pods.and_then(|pods| pods.labels(&of_path));
        let labels = STREAMS.map(|stream| {
            let mut labels = self.labels.clone();
            labels.insert("stream".into(), stream.into());
            labels.extend(of_path.clone());
            labels.extend(self.sources[source].labels.clone());
            for (name, value) in of_pod.iter().flatten() {
                if labels.len() < MAX_STREAM_LABELS {
                    labels.entry(name.clone()).or_insert_with(|| value.clone());
                }
            }
            label_string(&labels)
        });
        (labels, of_pod.is_some())
    }

    /// Sets the pods whose labels are added to the lines of their log files.
    pub(in crate::logs) fn label_by(&mut self, pods: Option<&'a Pods>) {
        self.pods = pods;
    }

    /// Updates the labels of the streams if the pods have changed. A pod may become known, or get other labels, after
    /// its file is found.
    fn relabel(&mut self) {
        let version = self.pods.map_or(0, Pods::version);
        if std::mem::replace(&mut self.pods_version, version) == version {
            return;
        }
        for (path, stream) in &self.streams {
            if let Some(stream) = stream.upgrade()
                && let (labels, true) = self.labels_of(path, stream.source)
            {
                stream.labels.replace(labels);
            }
        }
    }

    /// Polls the files that are due, until `batch` is full. Returns whether there is more to read right away.
    pub(in crate::logs) fn read(&mut self, batch: &mut Batch, now: Instant) -> bool {
        self.relabel();
        let open = self.files.values().filter(|file| file.handle.is_some()).count();
        self.shared.free_descriptors = self.max_open.saturating_sub(open);
        let first = std::mem::take(&mut self.next_polled);
        let mut has_more = first > 0;
        // A file isn't read until the files that were rotated from its path have been read. This keeps the lines in
        // order, because lines without a timestamp get the time of reading.
        let earlier = self.files.range(..first).filter(|(_, file)| file.is_behind);
        let mut behind: HashSet<*const Stream> = earlier.map(|(_, file)| Rc::as_ptr(&file.stream)).collect();
        for (id, file) in self.files.range_mut(first..).filter(|(_, file)| file.due <= now) {
            if batch.is_full() {
                self.next_polled = *id;
                return true;
            }
            if behind.contains(&Rc::as_ptr(&file.stream)) {
                file.keep_open(&mut self.shared);
                continue;
            }
            let polled = file.poll(
                &self.sources[file.stream.source].reading,
                &mut self.shared,
                batch,
                now,
            );
            if file.is_behind {
                behind.insert(Rc::as_ptr(&file.stream));
                has_more = true;
            }
            self.needs_scan |= polled == Polled::Lost;
        }
        let refused = self.files.values().filter(|file| file.refusal.is_some()).count();
        self.stats.files.set((self.files.len() - refused) as u64);
        self.stats
            .unreadable_files
            .set((refused + self.failures.len()) as u64);
        has_more
    }

    /// Looks for new, renamed and copied files, if anything suggests that there are some.
    pub(in crate::logs) fn scan_if_due(&mut self, batch: &mut Batch, now: Instant) {
        if now < self.next_scan.0 {
            return;
        }
        self.next_scan.0 = now + POLL;
        if self.needs_scan || now >= self.next_scan.1 || self.watched.has_changed() {
            let began = Instant::now();
            self.scan(batch, now);
            let pause = (began.elapsed() * SCAN_PAUSES).clamp(POLL, MAX_SCAN_PAUSE);
            self.next_scan = (now + pause, now + SCAN);
        }
    }

    fn scan(&mut self, batch: &mut Batch, now: Instant) {
        self.needs_scan = false;
        let known = self.files.values().map(|file| Root {
            path: file.checkpoint.path.clone(),
            origin: file.checkpoint.origin.clone(),
            source: file.stream.source,
            is_first: false,
        });
        let inodes = self
            .files
            .values()
            .filter_map(|file| Some(file.checkpoint.key?.inode));
        let mut survey = Survey::take(self.sources, &self.expanded, known, &HashSet::from_iter(inodes));
        let mut unknown = self.recognize(std::mem::take(&mut survey.met), &survey.listing, now);
        unknown.order_by_key(|met| (key_of(&met.metadata).born_ns, met.metadata.modified().ok()));
        let mut origins = HashSet::new();
        if !unknown.is_empty() {
            origins.extend(self.files.values().map(|file| file.checkpoint.origin.clone()));
        }
        // Handle files that aren't named after another file first, because an original must be followed before its copy
        // can be recognized.
        let (related, unrelated) = unknown.into_iter().partition(|met| met.relative.is_some());
        let first_new_id = self.next_id;
        for unknown in [unrelated, related] {
            for met in self.without_copies(unknown, &mut survey.listing, batch, now) {
                self.follow(met, &origins, &mut survey.listing, now);
            }
        }
        self.put_rotated_first(first_new_id);
        self.forget_lost(&survey, batch, now);
        for (path, why) in &survey.listing.failures {
            if self.failures.get(path) != Some(why) {
                report_unreadable(path, why);
            }
        }
        self.watched = survey.listing.watched;
        self.failures = survey.listing.failures;
        let globs = self.sources.iter().flat_map(|source| &source.paths);
        let globs = BTreeSet::from_iter(globs.map(|glob| glob.as_str().to_owned()));
        if globs != self.expanded {
            self.unsaved.push(Change::Globs(globs.clone()));
            self.expanded = globs;
        }
    }

    /// Renumbers the files from `first_id` on, which are not stored yet, so that the rotated ones come first. The
    /// rotated files stay in the order of their creation.
    fn put_rotated_first(&mut self, first_id: u64) {
        let new = self.files.split_off(&first_id).into_values();
        let (rotated, live): (Vec<Followed>, Vec<Followed>) =
            new.partition(|file| file.checkpoint.is_rotated);
        self.files
            .extend((first_id..).zip(rotated.into_iter().chain(live)));
    }

    /// Updates the location of each followed file, and returns the files in `all` that are not followed yet.
    fn recognize(&mut self, mut all: Vec<Met>, listing: &Listing, now: Instant) -> Vec<Met> {
        let ids = self
            .files
            .iter()
            .filter_map(|(id, file)| Some((file.checkpoint.key?, *id)));
        let ids: HashMap<_, _> = ids.collect();
        // If there are several links to one file, prefer one that a glob matches.
        all.order_by_key(|met| (met.own.is_none(), met.relative.is_some()));
        let mut seen = HashSet::new();
        let mut unknown = Vec::new();
        for met in all.into_iter().filter(|met| seen.insert(key_of(&met.metadata))) {
            let Some(id) = ids.get(&key_of(&met.metadata)) else {
                unknown.push(met);
                continue;
            };
            // If the file was renamed to an unrelated name that a glob matches, that path becomes its `Root`, so that
            // rotations from the new path are detected.
            let is_new_root =
                |root: &Rc<Root>| met.relative.is_none() && self.files[id].checkpoint.origin != root.origin;
            let root = met.own.filter(is_new_root);
            let root = root.map(|root| (self.stream(&root.path, root.source), root));
            if let Some(file) = self.files.get_mut(id) {
                if let Some((stream, root)) = root {
                    file.checkpoint.path = root.path.clone();
                    file.checkpoint.origin = root.origin.clone();
                    file.stream = stream;
                    file.unsaved = Unsaved::Checkpoint;
                }
                file.found(met.path, &met.metadata, now);
            }
        }
        for file in self.files.values_mut() {
            let mut paths = file.checkpoint.origin.ancestors();
            if !file.checkpoint.key.is_some_and(|key| seen.contains(&key))
                && !paths.any(|path| listing.failures.contains_key(path))
            {
                file.lost.get_or_insert((now, 0)).1 += 1;
            }
        }
        unknown
    }

    /// For each lost file that has a copy in `unknown`, continues reading in that copy. Returns the files in `unknown`
    /// that are not copies, and so have new lines.
    fn without_copies(
        &mut self,
        unknown: Vec<Met>,
        listing: &mut Listing,
        batch: &mut Batch,
        now: Instant,
    ) -> Vec<Met> {
        if unknown.is_empty() {
            return unknown;
        }
        let mut families = HashMap::<PathBuf, Vec<u64>>::new();
        for (id, file) in &self.files {
            families
                .entry(file.checkpoint.origin.clone())
                .or_default()
                .push(*id);
        }
        let family = |root: &Option<Rc<Root>>| {
            let ids = root.as_ref().and_then(|root| families.get(&root.origin));
            ids.map_or(&[][..], Vec::as_slice)
        };
        // Pair each file with the result of `has_to_wait`, which may be an error.
        let judged = unknown
            .into_iter()
            .map(|met| (self.has_to_wait(&met, family(&met.relative), now), met));
        let mut judged = Vec::from_iter(judged);
        for how in [Succession::Whole, Succession::Short] {
            judged.retain_mut(|(verdict, met)| {
                for id in family(&met.relative).iter().chain(family(&met.own)) {
                    match self.succeed(*id, met, how, batch, now) {
                        Ok(true) => return false,
                        Ok(false) => {}
                        Err(error) => *verdict = Err(error),
                    }
                }
                true
            });
        }
        let mut own = Vec::new();
        for (verdict, met) in judged
            .into_iter()
            .filter(|(_, met)| met.own.is_some() || met.has_rotated_name)
        {
            // A file that is no longer found was probably renamed in the meantime, so scan again.
            self.needs_scan |= verdict
                .as_ref()
                .is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
            match listing.unless_failed(&met.path, verdict) {
                Some(false) => own.push(met),
                _ => listing.watched.add(&met.path, Some(&met.metadata)),
            }
        }
        own
    }

    /// Whether the newly found file `met` must not be read yet. There are two such cases:
    ///
    /// - `met` may be a copy of a file in `family` that has not been truncated yet. `family` has the ids of the
    ///   followed files at the path that `met` is named after.
    /// - No glob matches `met`, and its name has no rotation suffix.
    fn has_to_wait(&mut self, met: &Met, family: &[u64], now: Instant) -> io::Result<bool> {
        if met.own.is_none() && !met.has_rotated_name {
            return Ok(true);
        }
        let mut is_copy = met.relative.is_some() && met.metadata.len() == 0;
        for id in family {
            // Skip followed files that can't be read. None of their lines were sent, so reading `met` causes no
            // duplicates even if it is a copy of one of them.
            let Some(file) = self.files.get_mut(id).filter(|file| file.refusal.is_none()) else {
                continue;
            };
            if !is_copy && !file.checkpoint.is_rotated {
                is_copy = copies::is_copy(met, file)?;
                copies::verify(file, now)?;
                // The file was truncated, and its new content is followed only from the next scan on. `met` may be a
                // copy of that new content, so it has to wait.
                is_copy |= file.checkpoint.key.is_none();
                self.needs_scan |= file.checkpoint.key.is_none();
            }
        }
        Ok(is_copy && !self.shared.is_final)
    }

    fn succeed(
        &mut self,
        id: u64,
        met: &Met,
        how: Succession,
        batch: &mut Batch,
        now: Instant,
    ) -> io::Result<bool> {
        let Some(file) = self.files.get_mut(&id) else {
            return Ok(false);
        };
        if !copies::succeeds(met, file, how)? {
            return Ok(false);
        }
        let copy = copies::open(met)?;
        let metadata = copy.metadata()?;
        let end = Position::at_end(&copy)?;
        let kept = metadata
            .len()
            .max(file.checkpoint.position.offset + file.held.len() as u64);
        if let missing_bytes @ 1.. = file.checkpoint.position.size.saturating_sub(kept) {
            self.stats.losses.add(1);
            let what =
                "lines were lost, because they were written between the copy of a file and its truncation";
            tracing::warn!(file = ?file.checkpoint.path, missing_bytes, "{what}");
        }
        file.salvage(
            metadata.len(),
            &self.sources[file.stream.source].reading,
            &mut self.shared,
            batch,
        );
        if how == Succession::Short {
            file.checkpoint.position = end;
        }
        file.continue_in(met.path.clone(), &metadata, now);
        Ok(true)
    }

    /// Begins to follow a file. `origins` has the resolved paths (`Checkpoint::origin`) of the files that were followed
    /// before this scan.
    fn follow(&mut self, met: Met, origins: &HashSet<PathBuf>, listing: &mut Listing, now: Instant) {
        let Some(root) = (if met.has_rotated_name {
            &met.relative
        } else {
            &met.own
        }) else {
            return;
        };
        if self.files.len() >= self.max_files {
            let why = format!(
                "the agent follows {} files already; narrow the globs",
                self.max_files
            );
            listing
                .failures
                .insert(met.path.parent().unwrap_or(&met.path).to_owned(), why);
            return;
        }
        let is_first = met.own.as_ref().unwrap_or(root).is_first && !origins.contains(&root.origin);
        let starts_at_end = self.sources[root.source].start == Start::End && !self.shared.is_final;
        let mut position = Position::default();
        if is_first && (starts_at_end || met.own.is_none()) {
            position.offset = met.metadata.len();
            position.start = met.metadata.len();
            position = copies::open(&met)
                .and_then(|file| Position::at_end(&file))
                .unwrap_or(position);
        }
        let checkpoint = Checkpoint {
            path: root.path.clone(),
            origin: root.origin.clone(),
            key: Some(key_of(&met.metadata)),
            is_rotated: false,
            position,
        };
        let mut file = Followed::new(checkpoint, self.stream(&root.path, root.source), now);
        file.continue_in(met.path, &met.metadata, now);
        self.files.insert(self.next_id, file);
        self.next_id += 1;
    }

    fn forget_lost(&mut self, survey: &Survey, batch: &mut Batch, now: Instant) {
        self.files.retain(|id, file| {
            let Some((since, scans)) = file.lost else {
                return true;
            };
            let lost_for = now.saturating_duration_since(since);
            if let Some(metadata) = file.handle.as_ref().and_then(|handle| handle.metadata().ok()) {
                let timeout = if metadata.nlink() == 0 {
                    DELETED_TIMEOUT
                } else {
                    MOVED_TIMEOUT
                };
                let is_read = metadata.len() <= file.checkpoint.position.offset || file.refusal.is_some();
                if !is_read || lost_for.min(file.idle(now)) < timeout {
                    self.needs_scan |= is_read && metadata.nlink() == 0;
                    return true;
                }
            } else {
                let is_unmounted = may_be_unmounted(&file.checkpoint);
                if scans < LOST_SCANS
                    || lost_for
                        < if is_unmounted {
                            UNMOUNTED_TIMEOUT
                        } else {
                            LOST_TIMEOUT
                        }
                {
                    self.needs_scan |= !is_unmounted;
                    return true;
                }
                self.stats.losses.add(loss::report(file, survey).into());
                file.salvage(
                    0,
                    &self.sources[file.stream.source].reading,
                    &mut self.shared,
                    batch,
                );
            }
            self.unsaved.push(Change::Forgotten(*id));
            false
        });
        self.streams.retain(|_, stream| stream.strong_count() > 0);
    }

    /// Returns the changes to the files' read positions that have not been stored yet.
    pub(in crate::logs) fn changes(&self) -> Vec<Change> {
        let of_files = self.files.iter().filter_map(|(id, file)| match file.unsaved {
            Unsaved::Nothing => None,
            Unsaved::Position => Some(Change::Moved(*id, file.stored_position())),
            Unsaved::Checkpoint => {
                let position = file.stored_position();
                Some(Change::Checkpoint(
                    *id,
                    Checkpoint {
                        position,
                        ..file.checkpoint.clone()
                    },
                ))
            }
        });
        self.unsaved.iter().cloned().chain(of_files).collect()
    }

    /// Records that the result of `changes` has been stored.
    pub(in crate::logs) fn saved(&mut self) {
        self.unsaved.clear();
        self.files
            .values_mut()
            .for_each(|file| file.unsaved = Unsaved::Nothing);
    }
}

/// Whether a file's file system may have been unmounted. After an unmount, the mount point still exists, but is on a
/// different device than the file was. After the unmount of a bind mount, the device may be the same, but the directory
/// is empty.
fn may_be_unmounted(checkpoint: &Checkpoint) -> bool {
    let is_elsewhere = |directory: Metadata| checkpoint.key.is_some_and(|key| key.device != directory.dev());
    checkpoint.origin.parent().is_some_and(|directory| {
        directory.metadata().map_or(true, is_elsewhere)
            || directory
                .read_dir()
                .is_ok_and(|mut entries| entries.next().is_none())
    })
}
