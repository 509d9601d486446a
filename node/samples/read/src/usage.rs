//! Records what each tenant reads through this node, so that the analyzer can tell which metrics nobody reads.
//!
//! The recorded selectors may match more series than were read, but never fewer.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_query::ast::functions::SelectorUse;
use quorate_query::ast::{Expr, Span, VectorSelector};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_series::{MatchOp, Matcher};
use tokio::sync::Notify;

const NAME: &str = "__name__";
/// The metric that `info` looks up unless its second argument names other metrics.
const TARGET_INFO: &str = "target_info";
/// The approximate memory that an entry takes in addition to its text.
const ENTRY_BYTES: usize = 80;
/// The memory limit for the entries of one tenant, which is enough for about 17,000 metrics.
const MAX_TENANT_BYTES: usize = 2 << 20;
/// The memory limit for the entries of all tenants.
const MAX_BYTES: usize = 32 << 20;
const MAX_TENANTS: usize = 10_000;
/// One tenant may use `1 / TENANT_SHARE` of the entries that [`Usage::limit_entries`] allows.
const TENANT_SHARE: usize = 4;
/// How long an entry that has been stored is kept after its last read, and so counts towards the limits. Each entry is
/// stored as a series, so this bounds the number of such series.
const KEPT_MS: i64 = 24 * 60 * 60 * 1_000;

/// What was read.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Read {
    /// The metric of this name.
    Metric(String),
    /// The series that this selector matches.
    Selector(String),
    /// All series, as in an export.
    Everything,
    /// Stands for reads that could not be recorded for lack of room.
    Unknown,
}

impl Read {
    /// What a selector reads.
    pub fn of_selector(matchers: &[Matcher]) -> Vec<Read> {
        let of_name = matchers.iter().filter(|matcher| matcher.name() == NAME);
        if let Some(names) = of_name
            .filter_map(Matcher::values)
            .min_by_key(|names| names.count())
        {
            return names.iter().map(|name| Read::Metric(name.to_owned())).collect();
        }
        let narrowing = matchers.iter().filter(|matcher| !passes_all(matcher));
        // If there are matchers on the metric name or on `job`, only those are kept. With dashboard variables, the
        // matchers on other labels would yield too many distinct selectors.
        let is_coarse =
            |matcher: &&Matcher| [NAME, "job"].contains(&matcher.name()) && !matcher.matches_empty();
        let mut kept: Vec<Matcher> = narrowing.clone().filter(is_coarse).cloned().collect();
        if kept.is_empty() {
            kept = narrowing.cloned().collect();
        }
        if kept.is_empty() {
            return vec![Read::Everything];
        }
        // PromQL refuses a selector that matches a series without labels, so add a matcher that requires a name.
        if kept.iter().all(Matcher::matches_empty) {
            kept.extend(Matcher::new(MatchOp::Ne, NAME, ""));
        }
        let selector = VectorSelector {
            name: None,
            matchers: kept,
            offset: None,
            at: None,
            boundary: None,
            span: Span::default(),
        };
        vec![Read::Selector(selector.to_string())]
    }

    /// What an expression reads.
    pub fn of_expr(expr: &Expr) -> Vec<Read> {
        let reads = |part: &Expr| match part {
            Expr::VectorSelector(selector) => Read::of_selector(&selector.matchers),
            Expr::MatrixSelector(matrix) => Read::of_selector(&matrix.selector.matchers),
            Expr::Call(call) if call.func.facts.selectors == SelectorUse::LookUp => {
                vec![Read::Metric(TARGET_INFO.to_owned())]
            }
            _ => Vec::new(),
        };
        expr.descendants().flat_map(reads).collect()
    }

    fn bytes(&self) -> usize {
        match self {
            Read::Metric(text) | Read::Selector(text) => ENTRY_BYTES + text.len(),
            // These reads count as 0 bytes, so that they can always be recorded.
            Read::Everything | Read::Unknown => 0,
        }
    }
}

/// Whether a matcher is one of the usual ways to select every series.
fn passes_all(matcher: &Matcher) -> bool {
    match (matcher.op(), matcher.value()) {
        (MatchOp::Re, ".*") => true,
        (MatchOp::Re, ".+") | (MatchOp::Ne, "") => matcher.name() == NAME,
        _ => false,
    }
}

/// The last time that a tenant read a metric or a selector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastRead {
    /// The tenant.
    pub tenant: Arc<str>,
    /// What the tenant read.
    pub read: Read,
    /// The time of the read, in Unix milliseconds.
    pub time_ms: i64,
}

/// The recent reads of all tenants on this node.
#[derive(Default)]
pub struct Usage {
    tenants: Mutex<Tenants>,
    added: Notify,
}

#[derive(Default)]
struct Tenants {
    by_name: HashMap<Arc<str>, Tenant>,
    bytes: usize,
    entries: usize,
    max_entries: Option<usize>,
    overflow_ms: Option<i64>,
}

#[derive(Default)]
struct Tenant {
    reads: HashMap<Read, Entry>,
    bytes: usize,
}

struct Entry {
    time_ms: i64,
    is_stored: bool,
}

impl Usage {
    /// Notes a query or a rule.
    pub(crate) fn note_expr(&self, tenant: &Arc<str>, expr: &Expr) {
        self.note(tenant, Read::of_expr(expr), SystemClock.now_ms());
    }

    /// Notes a read of samples or exemplars.
    pub(crate) fn note_selectors(&self, tenant: &Arc<str>, sets: &[Vec<Matcher>]) {
        let reads = sets.iter().flat_map(|set| Read::of_selector(set));
        self.note(tenant, reads.collect(), SystemClock.now_ms());
    }

    /// Records a streamed read of samples. An export of all series reads a few metrics at a time, with a selector that
    /// has `{__name__!=""}` and a matcher for the names of those metrics. Such a selector is recorded as
    /// `Read::Everything`, and not as a read of those metrics.
    pub(crate) fn note_stream(&self, tenant: &Arc<str>, sets: &[Vec<Matcher>]) {
        match sets {
            [set] if set.iter().all(|matcher| matcher.name() == NAME) && set.iter().any(passes_all) => {
                self.note(tenant, vec![Read::Everything], SystemClock.now_ms());
            }
            _ => self.note_selectors(tenant, sets),
        }
    }

    /// Records a listing of series or labels, but only if its selector names a metric. Such listings come from
    /// dashboard variables, which depend on the metric. Other listings come from users who browse, so they don't count
    /// as a use.
    pub(crate) fn note_listing(&self, tenant: &Arc<str>, sets: &[Vec<Matcher>]) {
        let is_named = |set: &&Vec<Matcher>| {
            set.iter()
                .any(|matcher| matcher.name() == NAME && !passes_all(matcher))
        };
        let reads = sets
            .iter()
            .filter(is_named)
            .flat_map(|set| Read::of_selector(set));
        self.note(tenant, reads.collect(), SystemClock.now_ms());
    }

    /// Records reads. Those that don't fit are recorded as [`Read::Unknown`].
    pub fn note(&self, tenant: &Arc<str>, reads: Vec<Read>, time_ms: i64) {
        if reads.is_empty() {
            return;
        }
        let all = &mut *self.tenants.lock();
        if all.by_name.len() >= MAX_TENANTS && !all.by_name.contains_key(tenant) {
            all.overflow_ms = Some(time_ms);
            return;
        }
        let max_entries = all.max_entries.unwrap_or(usize::MAX);
        let own = all.by_name.entry(tenant.clone()).or_default();
        for mut read in reads {
            if !own.reads.contains_key(&read) {
                let bytes = read.bytes();
                let has_room =
                    bytes == 0 || (own.reads.len() < max_entries / TENANT_SHARE && all.entries < max_entries);
                if has_room && own.bytes + bytes <= MAX_TENANT_BYTES && all.bytes + bytes <= MAX_BYTES {
                    own.bytes += bytes;
                    all.bytes += bytes;
                } else {
                    read = Read::Unknown;
                }
            }
            let is_stored = false;
            if own.reads.insert(read, Entry { time_ms, is_stored }).is_none() {
                all.entries += 1;
                self.added.notify_one();
            }
        }
    }

    /// Limits the total number of entries of all tenants from now on. The limit is needed because each entry is stored
    /// as a series.
    pub fn limit_entries(&self, max_entries: usize) {
        self.tenants.lock().max_entries = Some(max_entries);
    }

    /// Returns the last time at which a read was not recorded because `MAX_TENANTS` was reached, in Unix milliseconds.
    pub fn overflow_ms(&self) -> Option<i64> {
        self.tenants.lock().overflow_ms
    }

    /// Waits until a read adds a new entry.
    pub async fn has_new(&self) {
        self.added.notified().await;
    }

    /// Returns the reads that are not stored as series yet. Reads with a text of more than `max_text_bytes` are
    /// replaced by [`Read::Unknown`].
    pub fn unstored(&self, max_text_bytes: usize) -> Vec<LastRead> {
        let mut unstored = Vec::new();
        for (tenant, own) in &mut self.tenants.lock().by_name {
            let is_long =
                |read: &Read, _: &mut Entry| read.bytes().saturating_sub(ENTRY_BYTES) > max_text_bytes;
            if let Some(long_ms) = own
                .reads
                .extract_if(is_long)
                .map(|(_, entry)| entry.time_ms)
                .max()
            {
                let known_ms = own.reads.get(&Read::Unknown).map(|entry| entry.time_ms);
                let time_ms = long_ms.max(known_ms.unwrap_or(long_ms));
                let is_stored = false;
                own.reads.insert(Read::Unknown, Entry { time_ms, is_stored });
            }
            let entries = own.reads.iter().filter(|(_, entry)| !entry.is_stored);
            unstored.extend(entries.map(|(read, entry)| LastRead {
                tenant: tenant.clone(),
                read: read.clone(),
                time_ms: entry.time_ms,
            }));
        }
        unstored
    }

    /// Marks reads as stored, unless they were repeated meanwhile.
    pub fn mark_stored(&self, stored: &[LastRead]) {
        let mut all = self.tenants.lock();
        for last in stored {
            let own = all.by_name.get_mut(&last.tenant);
            if let Some(entry) = own.and_then(|own| own.reads.get_mut(&last.read)) {
                entry.is_stored = entry.time_ms == last.time_ms;
            }
        }
    }

    /// Forgets the stored reads that are older than a day.
    pub fn expire(&self, now_ms: i64) {
        let all = &mut *self.tenants.lock();
        all.by_name.retain(|_, own| {
            own.reads
                .retain(|_, entry| !entry.is_stored || now_ms - entry.time_ms < KEPT_MS);
            own.bytes = own.reads.keys().map(Read::bytes).sum();
            !own.reads.is_empty()
        });
        all.bytes = all.by_name.values().map(|own| own.bytes).sum();
        all.entries = all.by_name.values().map(|own| own.reads.len()).sum();
    }
}

#[cfg(test)]
mod tests {
    use quorate_query::{Features, parse_selector, parse_with};

    use super::*;

    fn metric(name: &str) -> Read {
        Read::Metric(name.to_owned())
    }

    fn noted(usage: &Usage) -> Vec<Read> {
        let unstored = usage.unstored(usize::MAX);
        usage.mark_stored(&unstored);
        unstored.into_iter().map(|last| last.read).collect()
    }

    #[test]
    fn an_expression_reads_names_selectors_or_everything() {
        let selector = |text: &str| Read::Selector(text.to_owned());
        for (query, expected) in [
            ("rate(a{x='1'}[5m]) / b", vec![metric("a"), metric("b")]),
            ("{__name__=~'a|b'}", vec![metric("a"), metric("b")]),
            ("info(a)", vec![metric("target_info"), metric("a")]),
            ("{__name__=~'a.*',x='1'}", vec![selector(r#"{__name__=~"a.*"}"#)]),
            ("{job='j',instance='i'}", vec![selector(r#"{job="j"}"#)]),
            ("{__name__=~'.+',x='\"\\n'}", vec![selector(r#"{x="\"\n"}"#)]),
            (
                "{__name__=~'.+',x!='1'}",
                vec![selector(r#"{__name__!="",x!="1"}"#)],
            ),
            ("count({__name__!='',x=~'.*'})", vec![Read::Everything]),
            ("vector(1)", vec![]),
        ] {
            let reads = Read::of_expr(&parse_with(query, Features::ALL).unwrap());
            assert_eq!(reads, expected, "{query}");
        }
    }

    #[test]
    fn exports_and_browsing_use_no_metric() {
        let usage = Usage::default();
        let tenant = Arc::from("t");
        let sets = |text| [parse_selector(text).unwrap()];
        usage.note_stream(&tenant, &sets("{__name__!='',__name__=~'a|b'}"));
        usage.note_listing(&tenant, &sets("{job='j'}"));
        assert_eq!(noted(&usage), [Read::Everything]);
        usage.note_stream(&tenant, &sets("a"));
        assert_eq!(noted(&usage), [metric("a")]);
        usage.note_listing(&tenant, &sets("b{job='j'}"));
        assert_eq!(noted(&usage), [metric("b")]);
    }

    #[test]
    fn a_read_is_kept_until_it_is_stored() {
        let usage = Usage::default();
        let tenant = Arc::from("t");
        usage.note(&tenant, vec![metric("a")], 1);
        let being_stored = usage.unstored(usize::MAX);
        usage.note(&tenant, vec![metric("a")], 2);
        usage.mark_stored(&being_stored);
        usage.expire(2 * KEPT_MS);
        assert_eq!(noted(&usage), [metric("a")]);
        assert_eq!(noted(&usage), []);
        usage.expire(2 * KEPT_MS);
        let all = usage.tenants.lock();
        assert_eq!((all.by_name.len(), all.bytes), (0, 0));
    }

    #[test]
    fn the_number_of_entries_is_limited_and_one_tenant_leaves_room_for_others() {
        let usage = Usage::default();
        usage.limit_entries(2 * TENANT_SHARE);
        let note = |tenant: usize, name: &str| {
            usage.note(&Arc::from(tenant.to_string()), vec![metric(name)], 1);
            noted(&usage) == [metric(name)]
        };
        assert_eq!(
            ["a", "b", "c", "a"].map(|name| note(0, name)),
            [true, true, false, true]
        );
        // The first tenant already has three entries: two metrics, and the `Read::Unknown` that stands for its further
        // reads.
        assert!((3..2 * TENANT_SHARE).all(|tenant| note(tenant, "a")));
        assert!(!note(1, "a"));
        usage.expire(2 * KEPT_MS);
        assert!(note(1, "a"));
    }

    #[test]
    fn what_exceeds_a_limit_is_noted_as_such() {
        let usage = Usage::default();
        let largest = || metric(&"x".repeat(MAX_TENANT_BYTES - ENTRY_BYTES));
        let tenant = |number: usize| Arc::from(number.to_string());
        usage.note(&tenant(0), vec![largest()], 1);
        assert_eq!(usage.unstored(10)[0].read, Read::Unknown);
        usage.expire(1);
        assert_eq!(noted(&usage), [Read::Unknown]);
        usage.note(&tenant(0), vec![largest()], 1);
        assert_eq!(noted(&usage), [largest()]);
        usage.note(&tenant(0), vec![metric("a")], 1);
        assert_eq!(noted(&usage), [Read::Unknown]);
        let fitting = MAX_BYTES / MAX_TENANT_BYTES;
        (1..fitting).for_each(|number| usage.note(&tenant(number), vec![largest()], 1));
        assert!(!noted(&usage).contains(&Read::Unknown));
        (fitting..MAX_TENANTS).for_each(|number| usage.note(&tenant(number), vec![metric("a")], 1));
        assert_eq!(noted(&usage), vec![Read::Unknown; MAX_TENANTS - fitting]);
        assert_eq!(usage.overflow_ms(), None);
        usage.note(&tenant(MAX_TENANTS), vec![metric("a")], 7);
        assert_eq!(usage.overflow_ms(), Some(7));
    }
}
