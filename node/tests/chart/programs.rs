//! Runs the programs of the test.

use std::process::Command;

use crate::support::commands::output;

/// Builds a command by splitting `words` at whitespace.
pub(super) fn command(words: &str) -> Command {
    let mut words = words.split_whitespace();
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    command
}

pub(super) fn run(words: &str) -> String {
    output(&mut command(words))
}
