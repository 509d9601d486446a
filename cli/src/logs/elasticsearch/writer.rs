//! Sends lines as documents, and counts the outcomes.

use anyhow::{bail, ensure};
use quorate_client::LogLine;
use quorate_terminal::progress::warn;
use quorate_transfer::export::bulk::{BulkReceiver, Document, Outcome};

use super::document::{self, Id, IndexPattern};
use crate::print::counted;

/// Sends the lines of one run, and keeps its totals.
pub(super) struct Writer {
    receiver: BulkReceiver,
    index: IndexPattern,
    skips_refused: bool,
    created: u64,
    existing: u64,
    refused: u64,
}

impl Writer {
    pub(super) fn new(receiver: BulkReceiver, index: IndexPattern, skips_refused: bool) -> Writer {
        Writer {
            receiver,
            index,
            skips_refused,
            created: 0,
            existing: 0,
            refused: 0,
        }
    }

    /// Sends the lines, and returns the ids that the index already had.
    pub(super) async fn write(&mut self, lines: &[(Id, LogLine)]) -> anyhow::Result<Vec<Id>> {
        let mut documents = Vec::with_capacity(lines.len());
        for (id, line) in lines {
            let index = self.index.name(document::time_of(line)?)?;
            documents.push(Document::new(&index, &id.to_string(), &document::source(line)?));
        }
        let mut existing = Vec::new();
        let mut refused = Vec::new();
        for ((id, line), outcome) in lines.iter().zip(self.receiver.create(&documents).await?) {
            match outcome {
                Outcome::Created => self.created += 1,
                Outcome::Exists => existing.push(*id),
                Outcome::Refused(why) => refused.push((line, why)),
            }
        }
        self.existing += existing.len() as u64;
        self.refused += refused.len() as u64;
        if let Some((line, why)) = refused.first() {
            let what = format!(
                "the server has refused {}, the first of {} with {why}",
                counted(refused.len() as u64, "line"),
                document::time_of(line)?
            );
            if !self.skips_refused {
                bail!("{what}\nCorrect the cause and run the command again, or add --skip-refused");
            }
            warn(what);
        }
        Ok(existing)
    }

    /// Describes the totals so far, as a phrase to follow the word "exported".
    pub(super) fn done(&self) -> String {
        match (counted(self.created, "line"), self.existing) {
            (created, 0) => created,
            (created, existing) => format!("{created} ({existing} more were there already)"),
        }
    }

    /// Fails if lines were skipped.
    pub(super) fn check_complete(&self) -> anyhow::Result<()> {
        ensure!(
            self.refused == 0,
            "left out {} that the server has refused",
            counted(self.refused, "line")
        );
        Ok(())
    }
}
