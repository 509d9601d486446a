//! A model of what a record group must hold after each log index, and the checks against that model.

use std::collections::{BTreeMap, VecDeque};

use quorate_records::Checkpoint;

use super::RecordCounts;
use super::orders::{Part, RecordOrder};
use super::record::{Choice, Shown, SimulatedSignal};
use crate::violation::Violation;

/// The window for deduplicating parts, by the log's clock. A part that is repeated within this time is stored only
/// once.
const REMEMBERED_MS: u64 = 3_600_000;
/// The maximum number of parts that a store remembers for deduplication.
pub const REMEMBERED_PARTS: usize = 200;

/// One stored copy of a record.
struct Row {
    tenant: &'static str,
    number: u64,
    index: u64,
    /// If the record is hidden, the index of the entry that hid it, and the name of the checker that reports the record
    /// if it reappears.
    hidden: Option<(u64, &'static str)>,
}

/// The records and the checkpoint that a group has at each index of its log.
#[derive(Default)]
pub struct RecordModel {
    rows: Vec<Row>,
    now_ms: i64,
    /// The recent parts that are remembered for deduplication, with their times. Unless `deletions_keep_parts` is set,
    /// a deletion replaces its tenant's parts with `None`, and keeps only their times.
    remembered: VecDeque<(Option<Part>, i64)>,
    /// The checkpoints, by the index of the entry that set each.
    checkpoints: BTreeMap<u64, Checkpoint>,
    /// The steps of span metrics that were counted, keyed by the log index after which the step begins.
    steps: BTreeMap<u64, Checkpoint>,
    /// Whether a part that is sent again after a deletion still counts as a repeat.
    pub deletions_keep_parts: bool,
    /// Counts of what the log has contained so far.
    pub counts: RecordCounts,
}

fn broken<T>(checker: &'static str, detail: String) -> Result<T, Violation> {
    Err(Violation { checker, detail })
}

impl RecordModel {
    /// Applies the next command of the log.
    pub fn apply(&mut self, index: u64, now_ms: i64, order: &RecordOrder) {
        self.now_ms = if *order == RecordOrder::SetBack {
            now_ms
        } else {
            now_ms.max(self.now_ms)
        };
        while self
            .remembered
            .front()
            .is_some_and(|(_, at_ms)| at_ms.abs_diff(self.now_ms) > REMEMBERED_MS)
        {
            self.remembered.pop_front();
        }
        match order {
            RecordOrder::Write(parts) => parts.iter().for_each(|part| self.store(index, part)),
            RecordOrder::Watermark(tenant, through) => {
                let is_expired =
                    |row: &Row| row.index <= *through && tenant.is_none_or(|tenant| tenant == row.tenant);
                self.counts.expired += self.hide((index, "unexpired"), is_expired);
            }
            RecordOrder::Delete(choice) => {
                self.counts.deleted +=
                    self.hide((index, "undeleted"), |row| choice.takes(row.tenant, row.number));
                for (part, _) in &mut self.remembered {
                    part.take_if(|part| part.tenant == choice.tenant && !self.deletions_keep_parts);
                }
            }
            RecordOrder::Checkpoint(new) => {
                let old = self.checkpoint(index);
                let begins_step = new.index == old.index && old.pending.is_none() && new.pending.is_some();
                if new.index > old.index || begins_step {
                    self.checkpoints.insert(index, *new);
                }
            }
            RecordOrder::SetBack => {}
        }
    }

    fn store(&mut self, index: u64, part: &Part) {
        if self
            .remembered
            .iter()
            .any(|(known, _)| known.as_ref() == Some(part))
        {
            self.counts.repeats += 1;
            return;
        }
        self.remembered.push_back((Some(part.clone()), self.now_ms));
        if self.remembered.len() > REMEMBERED_PARTS {
            self.remembered.pop_front();
        }
        self.rows.extend(part.records().map(|number| Row {
            tenant: part.tenant,
            number,
            index,
            hidden: None,
        }));
    }

    fn hide(&mut self, by: (u64, &'static str), is_chosen: impl Fn(&Row) -> bool) -> u64 {
        let mut count = 0;
        for row in self
            .rows
            .iter_mut()
            .filter(|row| row.hidden.is_none() && is_chosen(row))
        {
            row.hidden = Some(by);
            count += 1;
        }
        count
    }

    fn checkpoint(&self, index: u64) -> Checkpoint {
        let last = self.checkpoints.range(..=index).next_back();
        last.map(|(_, checkpoint)| *checkpoint).unwrap_or_default()
    }

    fn visible(&self, index: u64) -> impl Iterator<Item = &Row> {
        let arrived = self.rows.iter().take_while(move |row| row.index <= index);
        arrived.filter(move |row| row.hidden.is_none_or(|(at, _)| at > index))
    }

    /// Checks the number of records that a replica has stored when it applied the entry at `index`.
    pub fn check_stored(&self, index: u64, stored: u64) -> Result<(), Violation> {
        let before = |index| self.rows.partition_point(|row| row.index < index) as u64;
        let expected = before(index + 1) - before(index);
        if stored == expected {
            return Ok(());
        }
        let checker = if stored > expected { "repeated" } else { "lost" };
        broken(checker, format!("it has stored {stored} records, not {expected}"))
    }

    /// Checks a replica's checkpoint after an index.
    pub fn check_checkpoint(&self, index: u64, got: Checkpoint) -> Result<(), Violation> {
        let expected = self.checkpoint(index);
        if got == expected {
            return Ok(());
        }
        broken("wrong_checkpoint", format!("it has {got:?}, not {expected:?}"))
    }

    /// Checks the records that a replica returns at `index` for the entries after `after`, up to and including
    /// `through`.
    pub fn check_records(
        &self,
        signal: &dyn SimulatedSignal,
        index: u64,
        (after, through): (u64, u64),
        got: &[Shown],
    ) -> Result<(), Violation> {
        // The indexes of the entries that stored the copies of each record.
        let mut expected: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for row in self
            .visible(index)
            .filter(|row| row.index > after && row.index <= through)
        {
            let entries = expected.entry((row.tenant, row.number)).or_default();
            if entries.is_empty() || signal.keeps_equal_records() {
                entries.push(row.index);
            }
        }
        for Shown {
            tenant,
            number,
            index: arrival,
            altered,
        } in got
        {
            let key = (tenant.as_str(), *number);
            let what = || format!("record {number} of tenant {tenant}, from entry {arrival}");
            let entries = expected.entry(key).or_default();
            let Some(at) = entries.iter().position(|entry| entry == arrival) else {
                let row = self
                    .rows
                    .iter()
                    .find(|row| (row.tenant, row.number) == key && row.index == *arrival);
                return match row.map(|row| row.hidden.filter(|(at, _)| *at <= index)) {
                    Some(Some((at, checker))) => {
                        broken(checker, format!("it shows {}, which entry {at} hides", what()))
                    }
                    Some(None) if signal.keeps_equal_records() => {
                        broken("repeated", format!("it repeats {}", what()))
                    }
                    Some(None) => broken("lost", format!("it lacks an earlier copy of {}", what())),
                    None => broken("invented", format!("it shows {}", what())),
                };
            };
            entries.remove(at);
            if let Some(found) = altered {
                return broken("altered", format!("{} is {found}", what()));
            }
        }
        match expected.iter().find(|(_, entries)| !entries.is_empty()) {
            Some(((tenant, number), entries)) => broken(
                "lost",
                format!("it lacks record {number} of tenant {tenant}, from the entries {entries:?}"),
            ),
            None => Ok(()),
        }
    }

    /// Checks the number of records that a replica has after `index`, including the duplicates that reads leave out.
    pub fn check_copies(&self, index: u64, got: u64) -> Result<(), Violation> {
        let expected = self.visible(index).count() as u64;
        if got == expected {
            return Ok(());
        }
        let checker = if got > expected { "repeated" } else { "lost" };
        broken(checker, format!("it has {got} copies of records, not {expected}"))
    }

    /// Checks what a search has found after an index.
    pub fn check_search(
        &self,
        signal: &dyn SimulatedSignal,
        index: u64,
        choice: &Choice,
        mut got: Vec<u64>,
    ) -> Result<(), Violation> {
        let chosen = self
            .visible(index)
            .filter(|row| choice.takes(row.tenant, row.number));
        let mut expected = Vec::from_iter(chosen.map(|row| signal.found_as(row.number)));
        expected.sort_unstable();
        if !signal.keeps_equal_records() {
            expected.dedup();
        }
        got.sort_unstable();
        if got == expected {
            return Ok(());
        }
        broken(
            "wrong_search",
            format!("{choice:?} finds {got:?}, not {expected:?}"),
        )
    }

    /// Records that the pending step of a checkpoint was counted. Fails unless the step begins where the last step
    /// ended, or is an exact repeat of an earlier step.
    pub fn counted(&mut self, step: Checkpoint) -> Result<(), Violation> {
        let last = self.steps.values().next_back().and_then(|last| last.pending);
        let next = last.map_or(0, |(through, _)| through);
        if self.steps.get(&step.index) == Some(&step) {
            self.counts.repeated_steps += 1;
        } else if step.index == next {
            self.steps.insert(next, step);
        } else {
            let checker = if step.index > next {
                "range_skipped"
            } else {
                "range_recounted"
            };
            return broken(
                checker,
                format!("it counts {step:?}, and the entries through {next} were counted"),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_follows_the_last_one_or_equals_an_earlier_one() {
        let mut model = RecordModel::default();
        let mut count = |index, through, time_ms| {
            let pending = Some((through, time_ms));
            let counted = model.counted(Checkpoint {
                index,
                pending,
                ..Checkpoint::default()
            });
            counted.err().map(|violation| violation.checker)
        };
        assert_eq!([count(0, 5, 1), count(5, 9, 2), count(0, 5, 1)], [None; 3]);
        assert_eq!(count(10, 12, 3), Some("range_skipped"));
        assert_eq!([count(8, 12, 3), count(5, 9, 3)], [Some("range_recounted"); 2]);
    }
}
