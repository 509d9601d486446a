//! Checks what nodes return after an operator's mistake. Some mistakes destroy the majority that held a sample, so the
//! usual rules are too strict. But a node has to report such a loss, and no other sample may be affected.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::results::find;
use crate::history::{BatchOutcome, Outcomes, State};
use crate::values::{Entry, Kind};

/// A linearizable read of all samples, or of all samples from one kind of writer.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// The node that responded.
    pub node: u64,
    /// When the node was asked, measured from the start of the history.
    pub began_us: u64,
    /// When the response was complete.
    pub ended_us: u64,
    /// The kind of writer, if only one was asked for.
    pub only: Option<Kind>,
    /// The samples, sorted.
    pub entries: Vec<Entry>,
    /// Labels of series that no writer has.
    pub strangers: Vec<String>,
}

/// A time span of a history. It selects the writes that were in flight at some time within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// Writes that were acknowledged before this time are outside the span.
    pub from_us: u64,
    /// Writes that were first sent after this time are outside the span.
    pub until_us: u64,
}

impl Span {
    /// All writes that were not acknowledged before this moment.
    pub fn since(from_us: u64) -> Span {
        let until_us = u64::MAX;
        Span { from_us, until_us }
    }

    fn holds(self, known: &BatchOutcome) -> bool {
        known.acked_us.is_none_or(|acked_us| acked_us >= self.from_us) && known.sent_us <= self.until_us
    }
}

/// What may be lost because of a mistake. By default, nothing may.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Allowance {
    /// Writes that Raft can't protect. They may be lost, provided that a node reports the loss.
    pub if_reported: Option<Span>,
    /// Writes that may be lost without a report, because they left no trace on any disk and so no node can notice their
    /// loss.
    pub unknowable: Option<Span>,
    /// Whether a node has to report the mistake even if no sample is missing.
    pub needs_report: bool,
}

/// A violation that no mistake excuses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Breach {
    /// A series has a sample that nobody sent to it.
    WrongSeries {
        /// The node that responded.
        node: u64,
        /// The sample.
        entry: Entry,
    },
    /// A series has labels that nobody sent.
    UnknownSeries(String),
    /// One response has a committed sample that another one lacks.
    Split {
        /// The node that showed it.
        shown_by: u64,
        /// The node that did not.
        missed_by: u64,
        /// The sample.
        entry: Entry,
    },
    /// An acknowledged sample is gone, although the mistake didn't destroy the majority that stored it.
    Lost(Entry),
    /// An acknowledged sample was lost together with the majority that stored it, and no node reports the loss.
    SilentLoss(Entry),
    /// No node reports a mistake that needs a report.
    Unnoticed,
}

impl Breach {
    /// The name of the rule.
    pub fn checker(&self) -> &'static str {
        match self {
            Breach::WrongSeries { .. } | Breach::UnknownSeries(_) => "wrong_series",
            Breach::Split { .. } => "split",
            Breach::Lost(_) => "lost",
            Breach::SilentLoss(_) | Breach::Unnoticed => "unreported",
        }
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sample = |entry: &Entry| {
            let writer = entry.series.writer;
            let series = entry.series.number;
            format!(
                "the sample at {} of series {series} of writer {writer}",
                entry.timestamp_ms
            )
        };
        match self {
            Breach::WrongSeries { node, entry } => {
                write!(
                    f,
                    "node {node} has {}, and nobody sent its bits {:#x}",
                    sample(entry),
                    entry.bits
                )
            }
            Breach::UnknownSeries(labels) => write!(f, "nobody wrote {labels}"),
            Breach::Split {
                shown_by,
                missed_by,
                entry,
            } => {
                write!(
                    f,
                    "node {shown_by} shows {}, and node {missed_by} doesn't",
                    sample(entry)
                )
            }
            Breach::Lost(entry) => write!(f, "{} is gone, though a majority kept it", sample(entry)),
            Breach::SilentLoss(entry) => write!(f, "{} is gone, and no node says so", sample(entry)),
            Breach::Unnoticed => f.write_str("no node reports the mistake"),
        }
    }
}

/// The verdict on some reads.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// The violations. A sample counts once for each rule.
    pub breaches: Vec<Breach>,
    /// The number of acknowledged samples that are lost, and whose loss a node has reported.
    pub lost_reported: u64,
    /// The number of acknowledged samples that are lost, and whose loss no node can notice.
    pub lost_unknowable: u64,
}

/// Checks readings that began after a mistake, with no other mistake or repair between them.
pub fn check_mistake(
    outcomes: &Outcomes,
    readings: &[Reading],
    allowance: Allowance,
    is_reported: bool,
) -> Aftermath {
    let mut aftermath = Aftermath::default();
    // For each sample, the response that showed it first.
    let mut shown: BTreeMap<Entry, &Reading> = BTreeMap::new();
    for reading in readings {
        for entry in &reading.entries {
            let first = shown.entry(*entry).or_insert(reading);
            if reading.ended_us < first.ended_us {
                *first = reading;
            }
        }
    }
    let strangers: BTreeSet<&String> = readings.iter().flat_map(|one| &one.strangers).collect();
    aftermath
        .breaches
        .extend(strangers.into_iter().cloned().map(Breach::UnknownSeries));
    for (entry, first) in &shown {
        aftermath
            .breaches
            .extend(check_shown(outcomes, readings, *entry, first));
    }
    for known in outcomes.batches().filter(|known| known.state == State::Acked) {
        let is_in = |span: Option<Span>| span.is_some_and(|span| span.holds(known));
        let acked_us = known.acked_us.unwrap_or(u64::MAX);
        for entry in known.batch.entries() {
            match lacking(readings, entry, acked_us) {
                None => {}
                Some(_) if is_in(allowance.unknowable) => aftermath.lost_unknowable += 1,
                Some(_) if !is_in(allowance.if_reported) => aftermath.breaches.push(Breach::Lost(entry)),
                Some(_) if is_reported => aftermath.lost_reported += 1,
                Some(_) => aftermath.breaches.push(Breach::SilentLoss(entry)),
            }
        }
    }
    if allowance.needs_report && !is_reported {
        aftermath.breaches.push(Breach::Unnoticed);
    }
    aftermath
}

/// Checks a sample that a response shows. It must have been sent to its series, and every reading that began after its
/// commit must have it.
fn check_shown(outcomes: &Outcomes, readings: &[Reading], entry: Entry, first: &Reading) -> Option<Breach> {
    let Some(known) = find(outcomes, entry.series, entry.timestamp_ms, entry.bits) else {
        return Some(Breach::WrongSeries {
            node: first.node,
            entry,
        });
    };
    // These writers resend a batch after it was acknowledged, which may bring back a lost sample. So their
    // acknowledgement doesn't prove that the sample was there from then on.
    let is_resent = matches!(Kind::of(entry.series.writer), Kind::Storm | Kind::Overwrite);
    let acked_us = known.acked_us.filter(|_| !is_resent).unwrap_or(u64::MAX);
    let other = lacking(readings, entry, acked_us.min(first.ended_us))?;
    Some(Breach::Split {
        shown_by: first.node,
        missed_by: other.node,
        entry,
    })
}

/// A reading that began after `committed_us`, asked for the sample and lacks it.
fn lacking(readings: &[Reading], entry: Entry, committed_us: u64) -> Option<&Reading> {
    let kind = Kind::of(entry.series.writer);
    readings.iter().find(|reading| {
        reading.began_us > committed_us
            && reading.only.is_none_or(|only| only == kind)
            && reading.entries.binary_search(&entry).is_err()
    })
}

#[cfg(test)]
mod tests {
    use super::super::testing::Script;
    use super::*;
    use crate::values::Batch;

    /// A disk image is taken at `IMAGE_US`, after the first batch. It is restored at `RESTORED_US`, after the second
    /// batch.
    const IMAGE_US: u64 = 2_500;
    const RESTORED_US: u64 = 4_500;

    fn batch(writer: u32) -> Batch {
        Batch {
            writer,
            number: 1,
            series: 2,
            timestamp_ms: 1_000,
        }
    }

    /// Returns outcomes in which writers 1 to 3 are acknowledged 2 ms apart, and the outcome of writer 4 is unknown.
    fn outcomes() -> Outcomes {
        let mut script = Script::default();
        (1..=3).for_each(|writer| script.acked(batch(writer)));
        script.unknown(batch(4));
        Outcomes::of(&script.operations)
    }

    /// Returns a node's reading of the batches of `writers`. The nodes are read in the order of their ids, after all
    /// writes.
    fn reading(node: u64, writers: &[u32]) -> Reading {
        Reading {
            node,
            began_us: 10_000 * node,
            ended_us: 10_000 * node + 500,
            entries: writers
                .iter()
                .flat_map(|writer| batch(*writer).entries())
                .collect(),
            ..Reading::default()
        }
    }

    fn since_the_image() -> Allowance {
        Allowance {
            if_reported: Some(Span::since(IMAGE_US)),
            ..Allowance::default()
        }
    }

    fn broken(readings: &[Reading], allowance: Allowance, is_reported: bool) -> Vec<&'static str> {
        let aftermath = check_mistake(&outcomes(), readings, allowance, is_reported);
        let rules: BTreeSet<&str> = aftermath.breaches.iter().map(Breach::checker).collect();
        rules.into_iter().collect()
    }

    #[test]
    fn answers_that_have_everything_need_no_report() {
        let readings = [1, 2, 3].map(|node| reading(node, &[1, 2, 3]));
        assert!(broken(&readings, Allowance::default(), false).is_empty());
    }

    #[test]
    fn a_loss_that_raft_cannot_prevent_has_to_be_reported() {
        let readings = [reading(1, &[1, 3]), reading(2, &[1, 3])];
        assert_eq!(broken(&readings, since_the_image(), false), ["unreported"]);
        let aftermath = check_mistake(&outcomes(), &readings, since_the_image(), true);
        assert_eq!((aftermath.breaches, aftermath.lost_reported), (vec![], 2));
    }

    #[test]
    fn no_report_excuses_a_loss_that_raft_can_prevent() {
        assert_eq!(broken(&[reading(1, &[2, 3])], since_the_image(), true), ["lost"]);
        assert_eq!(
            broken(&[reading(1, &[1, 3])], Allowance::default(), true),
            ["lost"]
        );
    }

    #[test]
    fn only_what_no_disk_knows_may_be_lost_in_silence() {
        let unknowable = Some(Span {
            from_us: IMAGE_US,
            until_us: RESTORED_US,
        });
        let allowance = Allowance {
            unknowable,
            ..Allowance::default()
        };
        let aftermath = check_mistake(&outcomes(), &[reading(1, &[1, 3])], allowance, false);
        assert_eq!((aftermath.breaches, aftermath.lost_unknowable), (vec![], 2));
        assert_eq!(broken(&[reading(1, &[3])], allowance, false), ["lost"]);
        assert_eq!(broken(&[reading(1, &[1])], allowance, false), ["lost"]);
    }

    #[test]
    fn no_report_excuses_different_answers() {
        for (first, second) in [(&[1, 2, 3][..], &[1, 3][..]), (&[1, 3], &[1, 2, 3])] {
            let readings = [reading(1, first), reading(2, second)];
            assert_eq!(broken(&readings, since_the_image(), true), ["split"]);
        }
    }

    #[test]
    fn a_write_of_unknown_outcome_may_come_late_but_not_go_again() {
        let comes = [reading(1, &[1, 2, 3]), reading(2, &[1, 2, 3, 4])];
        assert!(broken(&comes, Allowance::default(), false).is_empty());
        let goes = [reading(2, &[1, 2, 3]), reading(1, &[1, 2, 3, 4])];
        assert_eq!(broken(&goes, Allowance::default(), false), ["split"]);
    }

    #[test]
    fn a_reading_owes_only_what_it_asked_for_and_what_was_acknowledged_before() {
        let early = Reading {
            began_us: IMAGE_US,
            ..reading(1, &[1])
        };
        let narrow = Reading {
            only: Some(Kind::Whole),
            ..reading(2, &[])
        };
        let readings = [early, narrow, reading(3, &[1, 2, 3])];
        assert!(broken(&readings, Allowance::default(), false).is_empty());
    }

    #[test]
    fn a_sample_in_the_series_of_another_writer_is_found() {
        let mut moved = reading(1, &[1, 3]);
        moved.entries[2].bits = batch(2).bits_of(0).unwrap();
        assert_eq!(broken(&[moved], since_the_image(), true), ["wrong_series"]);
        let strangers = vec!["other{}".to_owned()];
        let strange = Reading {
            strangers,
            ..reading(1, &[1, 2, 3])
        };
        assert_eq!(broken(&[strange], since_the_image(), true), ["wrong_series"]);
    }

    #[test]
    fn some_mistakes_need_a_report_without_a_loss() {
        let allowance = Allowance {
            needs_report: true,
            ..Allowance::default()
        };
        let readings = [reading(1, &[1, 2, 3])];
        assert_eq!(broken(&readings, allowance, false), ["unreported"]);
        assert!(broken(&readings, allowance, true).is_empty());
    }
}
