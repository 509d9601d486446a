//! A fake store of log lines. It records queries, and doesn't evaluate them: every line in a window matches.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, Change, ReadOptions};
use quorate_attribute::{Text, Window};
use quorate_line::{Direction, Entry, Label};
use quorate_logql::Times;
use quorate_promql::value::Value;
use quorate_records_api::{
    Arrived, LineApi, LinePage, LineSearch, LineSelection, Listed, PendingErasure, Reply, Scanned,
};

/// The statistics that each page and each metric query reports as scanned.
pub const SCANNED: Scanned = Scanned { lines: 7, bytes: 70 };

#[derive(Default)]
pub struct FakeLines {
    /// The stored lines, in the order of their arrival.
    pub entries: Mutex<Vec<Entry>>,
    /// If set, a page or a result of `follow` ends after this many lines, as if the lines were large.
    pub page_lines: Option<usize>,
    /// The results of the next metric queries. Further ones are empty.
    pub values: Mutex<VecDeque<Value>>,
    /// The errors with which the next calls fail, in order.
    pub failures: Mutex<VecDeque<ApiError>>,
    pub is_incomplete: bool,
    pub erasures: Vec<PendingErasure>,
    /// The tenant, the method and the arguments of each call.
    pub asked: Mutex<Vec<String>>,
}

pub fn labels(pairs: &[(&str, &str)]) -> Vec<Label> {
    pairs
        .iter()
        .map(|&(name, value)| (name.into(), value.into()))
        .collect()
}

/// A line of a stream that has only a service.
pub fn entry(time_ns: u64, service: &str, text: &str) -> Entry {
    Entry {
        time_ns,
        text: text.to_owned(),
        labels: labels(&[("service_name", service)]),
        ..Entry::default()
    }
}

fn in_words(query: &str, window: Window) -> String {
    format!("{query} {}..={}", window.start_ns, window.end_ns)
}

impl FakeLines {
    fn reply<T: Send + 'static>(&self, caller: &Caller, asked: String, value: T) -> Reply<'_, T> {
        self.asked.lock().push(format!("{} {asked}", caller.tenant));
        let outcome = self.failures.lock().pop_front().map_or(Ok(value), Err);
        Box::pin(async { outcome })
    }

    fn list<T: Ord + Send + 'static>(
        &self,
        caller: &Caller,
        method: &str,
        selection: &LineSelection,
        of_stream: impl Fn(&[Label]) -> Vec<T>,
    ) -> Reply<'_, Listed<T>> {
        let all = BTreeSet::from_iter(
            self.entries
                .lock()
                .iter()
                .flat_map(|entry| of_stream(&entry.labels)),
        );
        let listed = Listed {
            entries: all.into_iter().collect(),
            is_incomplete: self.is_incomplete,
        };
        self.reply(
            caller,
            format!("{method} {}", in_words(&selection.query, selection.window)),
            listed,
        )
    }
}

impl LineApi for FakeLines {
    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        search: LineSearch,
        read: ReadOptions,
    ) -> Reply<'a, LinePage> {
        let stored = self.entries.lock();
        let mut all = Vec::from_iter(
            stored
                .iter()
                .filter(|entry| search.window.contains(entry.time_ns)),
        );
        all.sort_by_key(|entry| entry.time_ns);
        if search.direction == Direction::Backward {
            all.reverse();
        }
        let from = search.cursor.map_or(0, |cursor| cursor.parse().unwrap());
        let to = all
            .len()
            .min(from + search.limit.min(self.page_lines.unwrap_or(usize::MAX)));
        let page = LinePage {
            entries: all[from..to].iter().copied().cloned().collect(),
            next: (to < all.len()).then(|| to.to_string()),
            position: stored.len().to_string(),
            scanned: SCANNED,
        };
        let asked = format!(
            "search {} {} {:?}",
            in_words(&search.query, search.window),
            search.limit,
            read.level
        );
        self.reply(caller, asked, page)
    }

    fn follow<'a>(
        &'a self,
        caller: &'a Caller,
        query: String,
        position: String,
        _: ReadOptions,
    ) -> Reply<'a, Arrived> {
        let stored = self.entries.lock();
        let from = position.parse::<usize>().unwrap();
        let to = stored
            .len()
            .min(from.saturating_add(self.page_lines.unwrap_or(usize::MAX)));
        let arrived = Arrived {
            entries: stored[from..to].to_vec(),
            position: to.to_string(),
            has_more: to < stored.len(),
        };
        self.reply(caller, format!("follow {query} {position}"), arrived)
    }

    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        query: String,
        times: Times,
        _: ReadOptions,
    ) -> Reply<'a, (Value, Scanned)> {
        let value = self
            .values
            .lock()
            .pop_front()
            .unwrap_or(Value::Vector(Vec::new()));
        self.reply(caller, format!("metrics {query} {times:?}"), (value, SCANNED))
    }

    fn label_names<'a>(
        &'a self,
        caller: &'a Caller,
        selection: LineSelection,
        _: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        self.list(caller, "names", &selection, |labels| {
            labels.iter().map(|(name, _)| name.clone()).collect()
        })
    }

    fn label_values<'a>(
        &'a self,
        caller: &'a Caller,
        name: String,
        selection: LineSelection,
        _: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        self.list(caller, "values", &selection, |labels| {
            let named = labels.iter().filter(|label| *label.0 == *name);
            named.map(|(_, value)| value.clone()).collect()
        })
    }

    fn streams<'a>(
        &'a self,
        caller: &'a Caller,
        selection: LineSelection,
        _: ReadOptions,
    ) -> Reply<'a, Listed<Vec<Label>>> {
        self.list(caller, "streams", &selection, |labels| vec![labels.to_vec()])
    }

    fn delete<'a>(&'a self, caller: &'a Caller, selection: LineSelection, change: Change) -> Reply<'a, ()> {
        let asked = format!(
            "delete {} ({})",
            in_words(&selection.query, selection.window),
            change.what
        );
        self.reply(caller, asked, ())
    }

    fn pending_erasures<'a>(&'a self, caller: &'a Caller) -> Reply<'a, Vec<PendingErasure>> {
        self.reply(caller, "erasures".to_owned(), self.erasures.clone())
    }
}
