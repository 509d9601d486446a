//! Decides what to do with each object of a backup, and reports the decisions.

use std::collections::BTreeSet;

use quorate_fault::mutant;

use crate::print::counted;
use crate::print::{self, one_line};

/// How the tenant's current object compares with the corresponding object in the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Current {
    Missing,
    Equal,
    /// The tenant has a different object, with this revision.
    Different(u64),
}

impl Current {
    /// Compares two objects whose revisions are hashes of their content.
    pub(super) fn by_revision(stored: Option<u64>, restored: u64) -> Current {
        match stored {
            None => Current::Missing,
            Some(stored) if stored == restored => Current::Equal,
            Some(stored) => Current::Different(stored),
        }
    }
}

#[derive(Debug, Default)]
struct Counts {
    added: u64,
    replaced: u64,
    equal: u64,
    kept: u64,
    skipped: u64,
}

/// The options of a restore, and what it has done so far.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) is_dry_run: bool,
    replaces: bool,
    only: Vec<String>,
    /// The names in `only` that have matched an object.
    used: BTreeSet<String>,
    /// The output lines for changes that the cluster has not confirmed yet.
    pending: Vec<String>,
    /// The counts for the kind of object that is being restored.
    counts: Counts,
    /// The number of the tenant's objects, spans and lines that have been found in the backup so far. Objects that
    /// `only` excludes don't count.
    pub(super) found: u64,
    /// The number of objects of all kinds so far that differ from the backup but were not replaced.
    pub(super) kept: u64,
}

impl Report {
    pub(super) fn new(is_dry_run: bool, replaces: bool, only: Vec<String>) -> Report {
        Report {
            is_dry_run,
            replaces,
            only,
            ..Report::default()
        }
    }

    /// Returns whether an object is to be restored, and counts it if so. `names` are the names by which `--only` can
    /// select the object.
    pub(super) fn selects(&mut self, names: &[&str]) -> bool {
        let matching = self.only.iter().filter(|name| names.contains(&name.as_str()));
        let matching: Vec<String> = matching.cloned().collect();
        let is_selected = self.only.is_empty() || !matching.is_empty();
        self.used.extend(matching);
        self.found += u64::from(is_selected);
        is_selected
    }

    /// Returns the first name in `--only` that has matched no object.
    pub(super) fn unused_name(&self) -> Option<&String> {
        self.only.iter().find(|name| !self.used.contains(*name))
    }

    /// Decides whether to store an object, and counts the decision. Returns the revision that the tenant's object must
    /// still have when it is replaced, or 0 for a new object. Returns `None` if nothing is to be stored: the tenant has
    /// an equal object, its different object is kept, or this is a dry run.
    pub(super) fn decide(&mut self, object: &str, current: Current) -> anyhow::Result<Option<u64>> {
        let object = one_line(object);
        let (revision, verb, past) = match current {
            Current::Equal => {
                self.counts.equal += 1;
                return Ok(None);
            }
            Current::Missing => {
                self.counts.added += 1;
                (0, "add", "added")
            }
            Current::Different(revision) if self.replaces || mutant!("restore_overwrites") => {
                self.counts.replaced += 1;
                (revision, "replace", "replaced")
            }
            Current::Different(_) => {
                self.counts.kept += 1;
                self.kept += 1;
                let verb = if self.is_dry_run { "would keep" } else { "kept" };
                print::line(format_args!("{verb} {object}, which differs from the backup"))?;
                return Ok(None);
            }
        };
        if self.is_dry_run {
            print::line(format_args!("would {verb} {object}"))?;
            return Ok(None);
        }
        self.pending.push(format!("{past} {object}"));
        Ok(Some(revision))
    }

    pub(super) fn skip(&mut self, object: &str, reason: &str) -> anyhow::Result<()> {
        self.counts.skipped += 1;
        let verb = if self.is_dry_run { "would skip" } else { "skipped" };
        print::line(one_line(&format!("{verb} {object}: {reason}")))
    }

    /// Prints the pending lines. Call this once the cluster has stored everything that was decided so far.
    pub(super) fn confirm(&mut self) -> anyhow::Result<()> {
        self.pending.drain(..).try_for_each(print::line)
    }

    /// Prints the summary for one kind of object, and resets the counts.
    pub(super) fn end_kind(&mut self, noun: &str) -> anyhow::Result<()> {
        let Counts {
            added,
            replaced,
            equal,
            kept,
            skipped,
        } = std::mem::take(&mut self.counts);
        let (add, replace) = self.verbs();
        let counts = [
            (added, add),
            (replaced, replace),
            (equal, "unchanged"),
            (kept, "different"),
            (skipped, "skipped"),
        ];
        print::line(summary(noun, &counts))
    }

    /// Returns the words with which a summary describes added and replaced objects.
    pub(super) fn verbs(&self) -> (&'static str, &'static str) {
        if self.is_dry_run {
            ("to add", "to replace")
        } else {
            ("added", "replaced")
        }
    }
}

/// Formats a summary such as `3 silences in the backup: 2 added, 1 unchanged`.
pub(super) fn summary(noun: &str, counts: &[(u64, &str)]) -> String {
    let total = counted(counts.iter().map(|(count, _)| count).sum(), noun);
    let parts = counts.iter().filter(|(count, _)| *count > 0);
    let parts: Vec<String> = parts.map(|(count, what)| format!("{count} {what}")).collect();
    let colon = if parts.is_empty() { "" } else { ": " };
    format!("{total} in the backup{colon}{}", parts.join(", "))
}
