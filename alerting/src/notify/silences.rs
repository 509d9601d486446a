//! The silences of a tenant, with an index from labels to the silences that can match them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_series::{Labels, MatchOp, Matcher};

use super::matchers::all_match;
use super::silence::{Silence, SilenceState};
use crate::rows::Rows;

/// The maximum number of alternatives, as in `a|b|c`, up to which a matcher is indexed under each of them. A matcher
/// with more alternatives is indexed by their common prefix.
const MAX_INDEXED_VALUES: usize = 1_000;

/// The maximum length of an indexed substring. It is limited because each distinct length costs a pass over the value
/// of a label.
const MAX_INFIX: usize = 12;

/// Silences by id.
#[derive(Clone, Debug, Default)]
pub struct Silences {
    rows: Rows<String, Silence>,
    /// The compiled form of the silences that had not expired when they were added, keyed by id.
    compiled: HashMap<String, Arc<Compiled>>,
    /// The index by label name. Each compiled silence is indexed under one of its matchers. Only a matcher that
    /// requires its label to be present can be used for that.
    by_label: BTreeMap<String, ByValue>,
    /// The silences that have no matcher by which they can be indexed.
    unindexed: Vec<Arc<Compiled>>,
    bytes: usize,
}

#[derive(Debug)]
struct Compiled {
    id: String,
    active_ms: std::ops::Range<i64>,
    matchers: Vec<Matcher>,
    /// The position in `matchers` of the matcher by which the silence is indexed.
    indexed: Option<usize>,
}

type Buckets = HashMap<String, Vec<Arc<Compiled>>>;

#[derive(Clone, Debug, Default)]
struct ByValue {
    whole: Buckets,
    /// The silences that are indexed by the literal prefix of a regular expression, keyed by the length of that prefix.
    /// Most regular expressions have such a prefix. Matchers with neither a prefix nor a known substring are under the
    /// length 0.
    by_prefix: BTreeMap<usize, Buckets>,
    /// The silences whose regular expression has no literal prefix, but a substring that all of its matches contain.
    /// The key is the length of that substring.
    by_infix: BTreeMap<usize, Buckets>,
}

impl ByValue {
    /// Returns the buckets in which a matcher is indexed, and its keys in them.
    fn buckets_and_keys<'m>(&mut self, matcher: &'m Matcher) -> (&mut Buckets, Vec<&'m str>) {
        match values_of(matcher) {
            Some(values) => (&mut self.whole, values),
            None if let Some(infix) = infix_of(matcher) => {
                (self.by_infix.entry(infix.len()).or_default(), vec![infix])
            }
            None => {
                let prefix = prefix_of(matcher);
                (self.by_prefix.entry(prefix.len()).or_default(), vec![prefix])
            }
        }
    }

    fn candidates<'a>(&'a self, value: &'a str) -> impl Iterator<Item = &'a Arc<Compiled>> {
        let lengths = self.by_prefix.range(..=value.len());
        let prefixed = lengths.filter_map(|(length, buckets)| buckets.get(value.get(..*length)?));
        let infixed = self
            .by_infix
            .range(..=value.len())
            .flat_map(move |(length, buckets)| {
                (0..=value.len() - length).filter_map(move |at| {
                    let infix = value.get(at..at + length)?;
                    buckets.get(infix).filter(|_| value.find(infix) == Some(at))
                })
            });
        self.whole
            .get(value)
            .into_iter()
            .chain(prefixed)
            .chain(infixed)
            .flatten()
    }
}

fn values_of(matcher: &Matcher) -> Option<Vec<&str>> {
    let values = matcher
        .values()
        .filter(|values| values.count() <= MAX_INDEXED_VALUES)?;
    Some(values.iter().collect())
}

fn prefix_of(matcher: &Matcher) -> &str {
    if matcher.is_negative() {
        ""
    } else {
        matcher.positive_prefix()
    }
}

/// Returns a substring that all matches of a regular expression contain, such as `db` for `.*db[0-9]+`. Only very
/// simple expressions without a literal prefix are analysed.
fn infix_of(matcher: &Matcher) -> Option<&str> {
    let pattern = matcher.value();
    let is_plain = pattern.is_ascii()
        && !pattern.contains(['|', '(', '{'])
        && !pattern.contains("[]")
        && !pattern.contains("[^]");
    if matcher.op() != MatchOp::Re || !is_plain || !prefix_of(matcher).is_empty() {
        return None;
    }
    let mut longest = "";
    let mut begin = 0;
    let mut is_in_class = false;
    let mut bytes = pattern.bytes().chain(*b"$").enumerate();
    while let Some((at, byte)) = bytes.next() {
        if !is_in_class && (byte.is_ascii_alphanumeric() || b"-_:/".contains(&byte)) {
            continue;
        }
        let end = if matches!(byte, b'*' | b'?') {
            at.saturating_sub(1).max(begin)
        } else {
            at
        };
        if end - begin > longest.len() {
            longest = &pattern[begin..end];
        }
        begin = at + 1;
        match byte {
            b'[' if is_in_class => return None,
            b'[' => is_in_class = true,
            b']' => is_in_class = false,
            b'\\' => {
                bytes
                    .next()
                    .filter(|(_, escaped)| escaped.is_ascii_punctuation() || b"dDsSwW".contains(escaped))?;
                begin += 1;
            }
            _ => {}
        }
    }
    Some(&longest[..longest.len().min(MAX_INFIX)]).filter(|infix| !infix.is_empty())
}

fn regex_bytes(matchers: &[Matcher]) -> usize {
    matchers.iter().map(Matcher::regex_bytes).sum()
}

impl Silences {
    /// Builds the silences from stored rows.
    pub fn stored(rows: Vec<(String, Silence)>, now_ms: i64) -> Silences {
        let mut silences = Silences::default();
        for (id, silence) in rows {
            silences.put(id, silence, now_ms);
        }
        silences.rows.take_changes();
        silences
    }

    /// Returns all silences, by id.
    pub fn rows(&self) -> &Rows<String, Silence> {
        &self.rows
    }

    /// See [`Rows::take_changes`].
    pub fn take_changes(&mut self) -> Vec<(String, Option<&Silence>)> {
        self.rows.take_changes()
    }

    /// Returns the size of the silences' texts and compiled regular expressions, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a silence, or replaces the one with this id.
    pub fn put(&mut self, id: String, mut silence: Silence, now_ms: i64) {
        self.remove(&id);
        silence.clamp_times();
        if silence.state(now_ms) != SilenceState::Expired {
            self.index(&id, &silence);
        }
        self.bytes += silence.bytes();
        self.rows.put(id, silence);
    }

    fn index(&mut self, id: &str, silence: &Silence) {
        let matchers = silence.matchers.iter().map(|matcher| matcher.compile());
        let Ok(matchers) = matchers.collect::<Result<Vec<Matcher>, _>>() else {
            return;
        };
        // Index the silence by the matcher that it shares with the fewest other silences. For example, `alertname` is
        // often a poor choice, because many silences have the same value for it.
        let crowd = |matcher: &Matcher| {
            let known = self.by_label.get(matcher.name());
            let sharing = |value: &&str| {
                known
                    .and_then(|known| known.whole.get(*value))
                    .map_or(0, Vec::len)
            };
            match values_of(matcher) {
                Some(values) => values.iter().map(sharing).sum(),
                None if prefix_of(matcher).is_empty() && infix_of(matcher).is_none() => usize::MAX,
                None => 1,
            }
        };
        let usable = matchers
            .iter()
            .enumerate()
            .filter(|(_, matcher)| !matcher.matches_empty());
        let indexed = usable.min_by_key(|(_, matcher)| crowd(matcher)).map(|(at, _)| at);
        self.bytes += regex_bytes(&matchers);
        let compiled = Arc::new(Compiled {
            id: id.to_owned(),
            active_ms: silence.starts_at_ms..silence.ends_at_ms,
            matchers,
            indexed,
        });
        self.compiled.insert(id.to_owned(), compiled.clone());
        let Some(matcher) = indexed.map(|at| &compiled.matchers[at]) else {
            return self.unindexed.push(compiled);
        };
        let (buckets, keys) = self
            .by_label
            .entry(matcher.name().to_owned())
            .or_default()
            .buckets_and_keys(matcher);
        for key in keys {
            buckets.entry(key.to_owned()).or_default().push(compiled.clone());
        }
    }

    /// Forgets a silence.
    pub fn remove(&mut self, id: &String) {
        self.bytes -= self.rows.remove(id).map_or(0, |silence| silence.bytes());
        let Some(compiled) = self.compiled.remove(id) else {
            return;
        };
        self.bytes = self.bytes.saturating_sub(regex_bytes(&compiled.matchers));
        let Some(matcher) = compiled.indexed.map(|at| &compiled.matchers[at]) else {
            return self.unindexed.retain(|other| !Arc::ptr_eq(other, &compiled));
        };
        let Some(by_value) = self.by_label.get_mut(matcher.name()) else {
            return;
        };
        let (buckets, keys) = by_value.buckets_and_keys(matcher);
        for key in keys {
            let is_empty = buckets.get_mut(key).is_some_and(|bucket| {
                bucket.retain(|other| !Arc::ptr_eq(other, &compiled));
                bucket.is_empty()
            });
            if is_empty {
                buckets.remove(key);
            }
        }
        by_value.by_prefix.retain(|_, buckets| !buckets.is_empty());
        by_value.by_infix.retain(|_, buckets| !buckets.is_empty());
        if by_value.whole.is_empty() && by_value.by_prefix.is_empty() && by_value.by_infix.is_empty() {
            self.by_label.remove(matcher.name());
        }
    }

    /// The ids of the active silences that match an alert.
    pub fn matching<'a>(&'a self, labels: &'a Labels, now_ms: i64) -> impl Iterator<Item = &'a str> {
        let indexed = labels
            .iter()
            .filter_map(|(name, value)| Some(self.by_label.get(name)?.candidates(value)));
        indexed
            .flatten()
            .chain(&self.unindexed)
            .filter(move |silence| {
                silence.active_ms.contains(&now_ms) && all_match(&silence.matchers, labels)
            })
            .map(|silence| silence.id.as_str())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::notify::SilenceMatcher;

    fn silence() -> impl Strategy<Value = Silence> {
        let values = prop::sample::select(vec![
            "", "x", "xy", "x|y", "x.*", "(?i)X.*", ".*y", "é.+", "x?", ".+",
        ]);
        let matcher = ("[ab]", values, any::<bool>(), prop::bool::weighted(0.8));
        let matcher = matcher.prop_map(|(name, value, is_regex, is_equal)| SilenceMatcher {
            name,
            value: value.to_owned(),
            is_regex,
            is_equal,
        });
        (prop::collection::vec(matcher, 1..3), 0..7i64, 1..9i64).prop_map(|(matchers, start, length)| {
            Silence {
                matchers,
                starts_at_ms: start,
                ends_at_ms: start + length,
                updated_at_ms: 0,
                created_by: String::new(),
                comment: String::new(),
            }
        })
    }

    #[test]
    fn an_infix_is_the_longest_text_that_is_sure() {
        for (pattern, infix) in [
            (".*db7[a-z]+.*", Some("db7")),
            (r".+\.example?", Some("exampl")),
            (".*(?i)db", None),
        ] {
            assert_eq!(infix_of(&Matcher::new(MatchOp::Re, "a", pattern).unwrap()), infix);
        }
    }

    proptest! {
        #[test]
        fn every_matching_value_has_the_infix(
            pattern in r"\.\*(x|y|x|y|\.|\*|\?|\+|\[|\]|\^|\\|\\d|-){1,7}",
            values in prop::collection::vec(r"[xy1\].-]{0,4}", 50),
        ) {
            if let Ok(matcher) = Matcher::new(MatchOp::Re, "a", &pattern) && let Some(infix) = infix_of(&matcher) {
                for value in values.iter().filter(|value| matcher.matches(value)) {
                    prop_assert!(value.contains(infix), "{value} lacks {infix}");
                }
            }
        }

        #[test]
        fn the_index_finds_what_a_search_finds(
            changes in prop::collection::vec(("[0-9]", prop::option::weighted(0.8, silence())), 0..20),
            values in ["[xyé]{0,2}", "[xyé]{0,2}"],
        ) {
            let mut silences = Silences::default();
            for (id, silence) in changes {
                match silence.filter(|silence| silence.check().is_ok()) {
                    Some(silence) => silences.put(id, silence, 0),
                    None => silences.remove(&id),
                }
            }
            let labels = Labels::from_pairs(["a", "b"].into_iter().zip(values)).unwrap();
            let mut found: Vec<&str> = silences.matching(&labels, 5).collect();
            found.sort_unstable();
            let searched = silences.rows().iter().filter(|(_, silence)| {
                silence.state(5) == SilenceState::Active && all_match(&silence.check().unwrap(), &labels)
            });
            prop_assert_eq!(found, searched.map(|(id, _)| id.as_str()).collect::<Vec<_>>());
            (0..10).for_each(|id| silences.remove(&id.to_string()));
            prop_assert!(silences.by_label.is_empty() && silences.unindexed.is_empty() && silences.bytes() == 0);
        }
    }
}
