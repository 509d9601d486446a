//! Reads the lines of one tenant.

use std::sync::Arc;

use quorate_attribute::Window;
use quorate_fault::mutant;
use quorate_line::{Direction, LineBatch, LineFilter, LineStream, Needs};
use quorate_records::field::STREAM;
use quorate_records::select::{distinct, selected};
use quorate_records::{Listing, Reader, Result, StoreError};
use serde::{Deserialize, Serialize};

use crate::batches::{Batches, StreamCache};
use crate::page::{Cursor, Page, PageRequest, Stages, read_page};
use crate::signal::stored_filter;

/// When a tailing client is behind, each read advances by about this many lines, counted over all tenants.
const FOLLOWED_LINES: usize = 100_000;

/// How far a tailing client has read the log of a group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    /// The client has the lines of all entries up to and including this index.
    index: u64,
    /// Set if a range of entries has been read only in part. That range starts after `index`. This field holds the last
    /// index of the range, and the cursor up to which the client has the range's lines.
    begun: Option<(u64, Cursor)>,
}

/// The lines of one tenant, as they were when the reader was made.
pub struct Lines(Reader);

impl Lines {
    /// Wraps `reader`, which must belong to a store of lines.
    pub fn new(reader: Reader) -> Lines {
        Lines(reader)
    }

    /// Returns a function that says whether the read has to stop. The stages of a query may skip their work when the
    /// function returns true. That is safe, because the read calls the function again after the stages, and then fails.
    pub fn stop(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        self.0.stop()
    }

    /// The first lines that match a filter and pass the stages.
    pub fn page(&self, filter: &LineFilter, request: &PageRequest, stages: &mut Stages<'_>) -> Result<Page> {
        read_page(&self.0, stored_filter(filter), 0..=u64::MAX, request, stages)
    }

    /// Returns a `Tail` that starts after the last entry that this reader sees.
    pub fn tail(&self) -> Tail {
        Tail {
            index: self.0.scanner.applied_index(),
            begun: None,
        }
    }

    /// Returns a page of the lines that have arrived after `tail`, and moves `tail` past them. The page's `is_cut` is
    /// set if more lines may have arrived.
    pub fn arrived(
        &self,
        filter: &LineFilter,
        tail: &mut Tail,
        (limit, max_bytes): (usize, usize),
        stages: &mut Stages<'_>,
    ) -> Result<Page> {
        let scanner = &self.0.scanner;
        let after = tail.begun.map(|(_, cursor)| cursor);
        let through = tail.begun.map_or_else(
            || scanner.arrivals(tail.index, FOLLOWED_LINES),
            |(index, _)| index,
        );
        // Return no lines if there are no new entries, or if this replica is behind the replica that served the
        // previous read.
        if through <= tail.index || through > scanner.applied_index() {
            return Ok(Page::default());
        }
        let request = PageRequest {
            window: Window::ALL,
            direction: Direction::Forward,
            after,
            limit,
            max_bytes,
        };
        let first = tail.index + 1 + u64::from(mutant!("line_follow_skips_entry"));
        let mut page = read_page(&self.0, stored_filter(filter), first..=through, &request, stages)?;
        tail.begun = request.next(&page).map(|cursor| (through, cursor));
        if tail.begun.is_none() {
            tail.index = through;
        }
        page.is_cut |= through < scanner.applied_index();
        Ok(page)
    }

    /// Visits each matching line once, in batches. `visit` returns how many bytes of memory it holds, or `None` to end
    /// the scan with `StoreError::Stopped`.
    pub fn scan(
        &self,
        filter: &LineFilter,
        window: Window,
        needs: &Needs,
        visit: &mut dyn FnMut(&LineBatch) -> Option<usize>,
    ) -> Result<()> {
        let filter = stored_filter(filter);
        let mut streams = StreamCache::default();
        self.0.scan(&filter, window)?.run(&mut |matches| {
            let mut batches = Batches::new(matches.table, needs)?;
            let mut rows = &matches.rows[..];
            while !rows.is_empty() {
                rows = &rows[batches.fill(rows, &mut streams)?..];
                let held = visit(&batches.batch).ok_or(StoreError::Stopped)?;
                self.0.note_held(held + streams.bytes);
                StoreError::unless(&|| self.0.must_stop(0))?;
            }
            Ok(())
        })
    }

    /// Lists the values that `add` collects from the streams of matching lines. Also returns whether the limit or the
    /// timeout ended the list early.
    pub fn list<T>(
        &self,
        filter: &LineFilter,
        window: Window,
        limit: usize,
        add: impl Fn(&LineStream, &mut Listing<T>),
    ) -> Result<(Vec<T>, bool)> {
        let mut streams = StreamCache::default();
        self.0.list(
            &stored_filter(filter),
            window,
            limit,
            |table, selection, found| {
                let column = table.property(STREAM)?;
                for code in distinct(
                    selected(selection).map(|row| column.codes[row]),
                    column.distinct(),
                ) {
                    add(&*streams.get(table, code)?, found);
                }
                self.0.note_held(streams.bytes + found.key_bytes());
                Ok(())
            },
        )
    }
}
