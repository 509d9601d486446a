//! Counts the moves and their crashes by step, to show which steps the crashes of a run have hit.

use std::fmt;

use crate::plan::{MoveStep, Party};

/// The counts of one run, or of many.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MoveCounts {
    /// Moves that ended with the replica on the target.
    pub finished: u64,
    /// Moves that were cancelled or reverted, and left the replica on the source.
    pub undone: u64,
    /// Commands to the meta group that were lost.
    pub lost_commands: u64,
    /// Commands that took effect, at once or later, although their proposer got an error.
    pub unanswered_commands: u64,
    /// How many moves have reached each step.
    reached: [u64; MoveStep::ALL.len()],
    /// The number of crashes, by step and party.
    kills: [[u64; Party::ALL.len()]; MoveStep::ALL.len()],
}

impl MoveCounts {
    /// Counts a move that has reached `step`.
    pub fn reach(&mut self, step: MoveStep) {
        self.reached[step as usize] += 1;
    }

    /// Counts a crash of `party` during `step`.
    pub fn kill(&mut self, step: MoveStep, party: Party) {
        self.kills[step as usize][party as usize] += 1;
    }

    /// The crashes of each [`Party`] during `step`.
    pub fn kills(&self, step: MoveStep) -> [u64; Party::ALL.len()] {
        self.kills[step as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &MoveCounts) {
        self.finished += other.finished;
        self.undone += other.undone;
        self.lost_commands += other.lost_commands;
        self.unanswered_commands += other.unanswered_commands;
        let own = self.reached.iter_mut().chain(self.kills.as_flattened_mut());
        for (sum, count) in own.zip(other.reached.iter().chain(other.kills.as_flattened())) {
            *sum += count;
        }
    }
}

impl fmt::Display for MoveCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} replicas moved, {} moves cancelled or reverted; {} commands to the meta group lost, {} applied without an answer",
            self.finished, self.undone, self.lost_commands, self.unanswered_commands
        )?;
        write!(
            f,
            "  step           moves   kills of source  target  leader  meta leader"
        )?;
        for step in MoveStep::ALL {
            let name = format!("{step:?}");
            let moves = self.reached[step as usize];
            let [source, target, leader, meta] = self.kills(step);
            write!(
                f,
                "\n  {name:<13}{moves:>7}{source:>18}{target:>8}{leader:>8}{meta:>13}"
            )?;
        }
        Ok(())
    }
}
