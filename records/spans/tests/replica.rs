//! A store in a temporary directory, and short ways to use it.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use quorate_attribute::{Attribute, Stream, Window};
use quorate_records::{Command, Options, PartOutcome, Position, Snapshot, Store, StoreError, encode_entry};
use quorate_span::{Filter, Span, SpanId, TraceId};
use quorate_span_store::{Reader, SPANS, encode_part, stored_filter};
use tempfile::TempDir;

pub(crate) const TENANT: &str = "a";

pub(crate) fn small() -> Options {
    Options {
        row_group_records: 8,
        min_compacted_blocks: 2,
        ..Options::default()
    }
}

pub(crate) fn at(index: u64) -> Position {
    Position { term: 1, index }
}

/// Returns a span whose start time equals its id.
pub(crate) fn span(trace: u128, id: u64) -> Span {
    Span {
        stream: Arc::new(Stream {
            resource: vec![Attribute::new("service.name", "shop")],
            ..Stream::default()
        }),
        trace_id: TraceId(trace),
        span_id: SpanId(id),
        name: "get".into(),
        start_ns: id,
        ..Span::default()
    }
}

pub(crate) fn part(tenant: &str, spans: &[Span]) -> Bytes {
    encode_part(tenant, &spans.iter().collect::<Vec<_>>())
}

pub(crate) fn reader(store: &Store, tenant: &str) -> Reader {
    Reader::new(store.reader(tenant, Arc::new(|| false)))
}

pub(crate) fn chunks(snapshot: &mut Snapshot) -> Vec<Bytes> {
    std::iter::from_fn(|| snapshot.next_chunk().unwrap()).collect()
}

/// Runs a whole scrub, and returns the number of bytes that each step has read.
pub(crate) fn scrub(store: &Store) -> Result<Vec<u64>, StoreError> {
    let mut scrub = store.begin_scrub();
    std::iter::from_fn(|| store.scrub_step(&mut scrub).transpose()).collect()
}

pub(crate) struct Replica {
    pub(crate) store: Arc<Store>,
    pub(crate) dir: TempDir,
    pub(crate) now_ms: i64,
    options: Options,
}

impl Replica {
    pub(crate) fn new(options: Options) -> Replica {
        // Use a file system in memory if possible, because the tests sync thousands of times.
        let dir = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        Replica {
            store: Store::open(&SPANS, dir.path(), options.clone()).unwrap(),
            dir,
            now_ms: 1_000,
            options,
        }
    }

    /// Reopens the store, which loses what is not flushed.
    pub(crate) fn reopen(self) -> Replica {
        drop(self.store);
        let store = Store::open(&SPANS, self.dir.path(), self.options.clone()).unwrap();
        Replica { store, ..self }
    }

    pub(crate) fn apply(&self, command: &Command) -> Vec<PartOutcome> {
        let index = self.store.applied().map_or(1, |position| position.index + 1);
        self.store
            .apply(at(index), &encode_entry(&SPANS, self.now_ms, command))
            .unwrap()
    }

    pub(crate) fn write(&self, spans: &[Span]) -> PartOutcome {
        self.apply(&Command::Write(vec![part(TENANT, spans)]))[0]
    }

    pub(crate) fn delete(&self, filter: Filter) {
        let tenant = TENANT.into();
        let window = Window::ALL;
        self.apply(&Command::Delete {
            tenant,
            filter: stored_filter(&filter),
            window,
        });
    }

    pub(crate) fn expire(&self, through_index: u64) {
        self.apply(&Command::Watermark {
            tenant: None,
            through_index,
        });
    }

    pub(crate) fn flush(&self) {
        self.store.flush().unwrap();
    }

    /// Flushes, and compacts until nothing is left to do.
    pub(crate) fn settle(&self) {
        self.flush();
        assert!(
            (0..1_000).any(|_| !self.store.compact(&|| false).unwrap()),
            "compaction doesn't end"
        );
    }

    pub(crate) fn install(&self, mut snapshot: Snapshot) {
        let mut install = self.store.begin_install().unwrap();
        chunks(&mut snapshot)
            .iter()
            .for_each(|chunk| install.write(chunk).unwrap());
        install
            .finish(snapshot.position, snapshot.membership.clone())
            .unwrap();
    }

    pub(crate) fn trace(&self, id: u128) -> Vec<Span> {
        reader(&self.store, TENANT)
            .trace(TraceId(id), usize::MAX, usize::MAX)
            .unwrap()
            .0
    }

    pub(crate) fn find(&self, filter: &Filter) -> Vec<u128> {
        let reader = reader(&self.store, TENANT);
        reader
            .candidates(filter, Window::ALL)
            .map(|found| found.unwrap().1.0)
            .collect()
    }

    /// Returns the files whose content begins with `magic`.
    pub(crate) fn files(&self, magic: &str) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(self.dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths
            .filter(|path| std::fs::read(path).is_ok_and(|bytes| bytes.starts_with(magic.as_bytes())))
            .collect()
    }
}
