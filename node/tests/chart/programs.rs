//! Runs the programs of the test.

use std::process::Command;

/// A command of these words, none of which has a space.
pub(super) fn command(words: &str) -> Command {
    let mut words = words.split_whitespace();
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    command
}

/// What a command prints. It must succeed.
pub(super) fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{command:?}: {printed}{errors}");
    printed
}

pub(super) fn run(words: &str) -> String {
    output(&mut command(words))
}
