//! A store of lines in a temporary directory.

use std::sync::Arc;

use quorate_attribute::{Test, Window};
use quorate_line::{Direction, Entry, Label, Line, LineField, LineFilter, LineStream};
use quorate_line_store::{LINES, Lines, PageRequest, line_table, stored_filter, unchanged};
use quorate_records::{Command, Options, PartOutcome, Position, Source, Store, encode_entry, encode_part};
use tempfile::TempDir;

pub(crate) const TENANT: &str = "a";
pub(crate) const ALL: LineFilter = LineFilter::All(Vec::new());

pub(crate) fn labels(pairs: &[(&str, &str)]) -> Vec<Label> {
    pairs
        .iter()
        .map(|&(name, value)| (name.into(), value.into()))
        .collect()
}

pub(crate) fn line(app: &str, time_ns: u64, text: &str) -> Line {
    Line {
        stream: Arc::new(LineStream::new(labels(&[("app", app)]), Vec::new())),
        time_ns,
        text: text.to_owned(),
        metadata: Vec::new(),
    }
}

pub(crate) fn contains(part: &str) -> LineFilter {
    LineFilter::Test(LineField::Text, Test::Contains(part.into()))
}

pub(crate) fn request(direction: Direction, limit: usize) -> PageRequest {
    PageRequest {
        window: Window::ALL,
        direction,
        after: None,
        limit,
        max_bytes: usize::MAX,
    }
}

pub(crate) fn texts(entries: Vec<Entry>) -> Vec<String> {
    entries.into_iter().map(|entry| entry.text).collect()
}

pub(crate) struct Replica {
    pub(crate) store: Arc<Store>,
    dir: TempDir,
    options: Options,
}

impl Replica {
    pub(crate) fn new(row_group_records: usize) -> Replica {
        Replica::with(Options {
            row_group_records,
            min_compacted_blocks: 2,
            keeps_deletions: true,
            ..Options::default()
        })
    }

    pub(crate) fn with(options: Options) -> Replica {
        // Use a directory in memory if possible, because syncs to a disk would take most of the tests' time.
        let dir = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
        let store = Store::open(&LINES, dir.path(), options.clone()).unwrap();
        Replica { store, dir, options }
    }

    pub(crate) fn reopen(self) -> Replica {
        let Replica { store, dir, options } = self;
        drop(store);
        let store = Store::open(&LINES, dir.path(), options.clone()).unwrap();
        Replica { store, dir, options }
    }

    pub(crate) fn next_index(&self) -> u64 {
        self.store.applied().map_or(1, |position| position.index + 1)
    }

    pub(crate) fn apply(&self, command: &Command) -> Vec<PartOutcome> {
        let term = 1;
        let index = self.next_index();
        let entry = encode_entry(&LINES, 1_000, command);
        self.store.apply(Position { term, index }, &entry).unwrap()
    }

    /// Applies one entry with these parts.
    pub(crate) fn write(&self, parts: &[&[Line]]) {
        let part =
            |(salt, lines): (u64, &&[Line])| encode_part(TENANT, line_table(&Vec::from_iter(*lines)), salt);
        let parts = (self.next_index() << 32..).zip(parts).map(part);
        let outcomes = self.apply(&Command::Write(parts.collect()));
        assert!(outcomes.iter().all(|outcome| *outcome == PartOutcome::Stored));
    }

    pub(crate) fn delete(&self, filter: &LineFilter) {
        self.apply(&Command::Delete {
            tenant: TENANT.into(),
            filter: stored_filter(filter),
            window: Window::ALL,
        });
    }

    pub(crate) fn flush(&self) {
        self.store.flush().unwrap();
    }

    pub(crate) fn compact(&self) {
        while self.store.compact(&|| false).unwrap() {}
    }

    pub(crate) fn lines(&self) -> Lines {
        Lines::new(self.store.reader(TENANT, Arc::new(|| false)))
    }

    /// Counts the strings of all row groups.
    pub(crate) fn strings(&self) -> usize {
        let scanner = self.store.scanner();
        let mut strings = 0;
        let count = |source: Source| {
            strings += scanner.table(&source)?.texts()?.strings();
            Ok(())
        };
        scanner.each_source(|_| true, count).unwrap();
        strings
    }

    /// The matching lines, oldest first.
    pub(crate) fn find(&self, filter: &LineFilter) -> Vec<Entry> {
        let page = self
            .lines()
            .page(filter, &request(Direction::Forward, usize::MAX), &mut unchanged);
        page.unwrap().lines.into_iter().map(|(_, entry)| entry).collect()
    }
}
