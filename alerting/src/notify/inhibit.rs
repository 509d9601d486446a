//! Inhibition: some alerts mute others.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};

use quorate_series::{Labels, Matcher};
use quorate_yaml::{Diagnostics, Fields, Node};

use super::alert::Alert;
use super::matchers::{all_match, read_matchers};

/// An inhibition rule. An alert that matches the target matchers is muted while an alert that matches the source
/// matchers fires.
#[derive(Clone, Debug)]
pub struct InhibitRule {
    source: Vec<Matcher>,
    target: Vec<Matcher>,
    /// Pairs of a source label and a target label whose values must be equal. Two absent labels count as equal.
    equal: Vec<(String, String)>,
}

impl InhibitRule {
    pub(super) fn read(node: &Node, diagnostics: &Diagnostics) -> InhibitRule {
        let mut fields = Fields::of(node, diagnostics);
        // The name has no effect, so it is read and discarded.
        fields.text("name");
        let equal = fields.texts("equal").into_iter();
        let mut equal: Vec<(String, String)> = equal
            .map(|(_, name)| (name.to_owned(), name.to_owned()))
            .collect();
        for pair in fields.list("equal_pairs") {
            let mut pair = Fields::of(pair, diagnostics);
            equal.push((pair.text("source_label"), pair.text("target_label")));
            pair.finish();
        }
        let rule = InhibitRule {
            source: read_matchers(&mut fields, "source_"),
            target: read_matchers(&mut fields, "target_"),
            equal,
        };
        fields.finish();
        rule
    }

    /// Returns the memory of the rule's compiled regular expressions.
    pub(super) fn regex_bytes(&self) -> usize {
        self.source
            .iter()
            .chain(&self.target)
            .map(Matcher::regex_bytes)
            .sum()
    }

    /// Returns the values that a source and a target must share. `side` picks the source's or the target's label from
    /// each pair.
    fn key(&self, labels: &Labels, side: fn(&(String, String)) -> &String) -> Vec<u8> {
        let values = self
            .equal
            .iter()
            .map(|pair| labels.get(side(pair)).unwrap_or_default());
        // The byte 0xff never occurs in UTF-8, so it can separate the values.
        values.flat_map(|value| value.bytes().chain([0xff])).collect()
    }

    /// Returns an alert's key in this rule's `Sources`, or `None` if the alert is not a source.
    fn source_key(&self, labels: &Labels) -> Option<(Vec<u8>, bool)> {
        let key = || (self.key(labels, |pair| &pair.0), all_match(&self.target, labels));
        all_match(&self.source, labels).then(key)
    }
}

/// The source alerts of each inhibition rule, indexed so that a target finds its sources without a search.
#[derive(Clone, Debug, Default)]
pub(super) struct Inhibitions(Vec<Sources>);

/// The source alerts of one rule, keyed by their values of the `equal` labels and by whether they also match the rule's
/// target matchers. Each set is sorted by end time, so checking the last alert of a set is enough to know whether any
/// of them fires.
type Sources = HashMap<(Vec<u8>, bool), BTreeSet<(i64, Labels)>>;

fn entry(alert: &Alert) -> (i64, Labels) {
    let ends_at_ms = if alert.ends_at_ms == 0 {
        i64::MAX
    } else {
        alert.ends_at_ms
    };
    (ends_at_ms, alert.labels.clone())
}

impl Inhibitions {
    pub(super) fn add(&mut self, rules: &[InhibitRule], alert: &Alert) {
        self.0.resize_with(rules.len(), Sources::new);
        for (rule, sources) in rules.iter().zip(&mut self.0) {
            if let Some(source_key) = rule.source_key(&alert.labels) {
                sources.entry(source_key).or_default().insert(entry(alert));
            }
        }
    }

    pub(super) fn remove(&mut self, rules: &[InhibitRule], alert: &Alert) {
        for (rule, sources) in rules.iter().zip(&mut self.0) {
            if let Some(source_key) = rule.source_key(&alert.labels)
                && let Entry::Occupied(mut equal) = sources.entry(source_key)
            {
                equal.get_mut().remove(&entry(alert));
                if equal.get().is_empty() {
                    equal.remove();
                }
            }
        }
    }

    /// Returns a firing alert that inhibits `target`. If `target` matches both the source and the target side of a
    /// rule, it can be inhibited only by an alert that doesn't match both sides.
    pub(super) fn source_of(&self, rules: &[InhibitRule], target: &Labels, now_ms: i64) -> Option<&Labels> {
        let rules = rules.iter().zip(&self.0);
        let mut rules =
            rules.filter(|(rule, sources)| !sources.is_empty() && all_match(&rule.target, target));
        rules.find_map(|(rule, sources)| {
            let firing = |source_key: &(Vec<u8>, bool)| {
                let (ends_at_ms, source) = sources.get(source_key)?.last()?;
                (*ends_at_ms > now_ms).then_some(source)
            };
            let source_key = (rule.key(target, |pair| &pair.1), false);
            firing(&source_key)
                .or_else(|| firing(&(source_key.0, true)).filter(|_| !all_match(&rule.source, target)))
        })
    }
}
