//! Collects what the nodes did with the archive during a run. The figures come from the nodes' logs, because each kill
//! resets their metrics.

use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_test_support::wait;
use serde::Serialize;

use crate::history::Signal;
use crate::testbed::Testbed;

const FIRST_ITEMS: Duration = Duration::from_secs(120);

/// Waits until an item of each signal is archived. This has to happen before the faults begin: frequent restarts hold
/// the removal time back, so no further item may become due for archiving.
pub(super) fn await_first_items(testbed: &Testbed) -> Result<()> {
    wait::until_every(
        Duration::from_secs(1),
        "the first archived items",
        FIRST_ITEMS,
        || {
            let mut archived = Archived::default();
            archived.add_logs(testbed)?;
            ensure!(
                archived.by_signal().iter().all(|(_, items)| items.listed > 0),
                "{archived}"
            );
            Ok(())
        },
    )
}

/// What was archived of one signal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Items {
    /// The number of archive items that backups have listed.
    pub listed: u64,
    /// How many of the listed items replaced earlier items.
    pub rewritten: u64,
}

/// What the nodes did with the archive during a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Archived {
    /// The archived samples. Each item is one day of a shard.
    pub samples: Items,
    /// The archived items of span groups.
    pub spans: Items,
    /// The archived items of line groups.
    pub lines: Items,
    /// The number of objects that garbage collection has deleted from the store.
    pub collected: u64,
    /// Whether a read of old samples failed at the end of the run because the store was unavailable.
    pub needs_store: bool,
    /// How often a backup has found that replicas have different data.
    pub disagreements: u64,
}

impl Archived {
    /// Adds the figures from the log files of all nodes.
    pub(super) fn add_logs(&mut self, testbed: &Testbed) -> Result<()> {
        for id in testbed.ids() {
            let log = std::fs::read(testbed.log(id)?)?;
            String::from_utf8_lossy(&log)
                .lines()
                .for_each(|line| self.add(line));
        }
        Ok(())
    }

    fn add(&mut self, line: &str) {
        let field = |name: &str| {
            let value = |word: &str| word.strip_prefix(name)?.strip_prefix('=')?.parse::<u64>().ok();
            line.split(' ').find_map(value)
        };
        self.collected += field("collected.objects").unwrap_or_default();
        self.disagreements += u64::from(line.contains("have different data of"));
        let (Some(group), Some(listed), Some(rewritten)) =
            (field("group"), field("items"), field("rewritten"))
        else {
            return;
        };
        let is_of = |signal: Signal| u32::try_from(group).is_ok_and(|group| signal.groups().contains(&group));
        let items = match Signal::ALL.into_iter().find(|signal| is_of(*signal)) {
            Some(Signal::Spans) => &mut self.spans,
            Some(Signal::Lines) => &mut self.lines,
            None => &mut self.samples,
        };
        items.listed += listed;
        items.rewritten += rewritten;
    }

    fn by_signal(&self) -> [(&'static str, Items); 3] {
        [
            ("samples", self.samples),
            ("spans", self.spans),
            ("lines", self.lines),
        ]
    }

    /// Lists the steps of archiving that never happened. The run proves nothing about those steps.
    pub(super) fn omissions(&self) -> Vec<String> {
        let mut omissions = Vec::new();
        for (signal, items) in self.by_signal() {
            omissions.extend((items.listed == 0).then(|| format!("no {signal} were archived")));
            omissions.extend((items.rewritten == 0).then(|| format!("no {signal} were rewritten")));
        }
        omissions.extend((self.collected == 0).then(|| "no object was collected".to_owned()));
        omissions.extend((!self.needs_store).then(|| "no read needed the store".to_owned()));
        omissions
    }
}

impl fmt::Display for Archived {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (signal, Items { listed, rewritten }) in self.by_signal() {
            write!(f, "{listed} items of {signal} archived ({rewritten} rewritten), ")?;
        }
        write!(f, "{} objects collected", self.collected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_proves_something_only_after_each_step_for_each_signal() {
        let mut archived = Archived {
            needs_store: true,
            ..Archived::default()
        };
        let [spans, lines] = Signal::ALL.map(|signal| *signal.groups().start());
        for (group, rewritten) in [(2, 1), (3, 0), (spans, 2), (lines, 0)] {
            archived.add(&format!(
                "INFO archived group={group} items=3 rewritten={rewritten}"
            ));
        }
        assert_eq!((archived.samples.listed, archived.samples.rewritten), (6, 1));
        assert_eq!(
            archived.omissions(),
            ["no lines were rewritten", "no object was collected"]
        );
        archived.add("INFO deleted objects that no backup needs collected.objects=4 collected.bytes=90");
        archived.add(&format!("INFO archived group={lines} items=1 rewritten=1"));
        assert_eq!((archived.collected, archived.omissions().len()), (4, 0));
        archived.add("WARN archiving shard 3 waits for the next backup: nodes 1 and 2 have different data of 2026-03-01");
        assert_eq!(archived.disagreements, 1);
    }
}
