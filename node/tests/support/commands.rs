//! Running a command, and what it has printed.

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

/// The standard output of a command that must succeed.
#[track_caller]
pub(crate) fn output(command: &mut Command) -> String {
    let done = command.stderr(Stdio::piped()).output().unwrap();
    assert!(
        done.status.success(),
        "{command:?}: {}: {}",
        done.status,
        said(&done)
    );
    String::from_utf8(done.stdout).unwrap()
}

/// The standard output of a command, if it succeeds.
pub(crate) fn succeeded(command: &mut Command) -> Option<String> {
    let done = command.output().unwrap();
    done.status
        .success()
        .then(|| String::from_utf8(done.stdout).unwrap())
}

/// The standard error of a command that must fail.
#[track_caller]
pub(crate) fn refusal(command: &mut Command) -> String {
    let done = command.output().unwrap();
    assert!(!done.status.success(), "{command:?}: {}", said(&done));
    String::from_utf8(done.stderr).unwrap()
}

/// Runs a command with `input` as its standard input.
pub(crate) fn with_input(command: &mut Command, input: impl AsRef<[u8]>) -> Output {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = piped.stderr(Stdio::piped()).spawn().unwrap();
    // A command that reads nothing closes its input, so the write may fail.
    let _taken = child.stdin.take().unwrap().write_all(input.as_ref());
    child.wait_with_output().unwrap()
}

/// Sends samples in the text format to a `quorate write` that must succeed.
#[track_caller]
pub(crate) fn write_text(command: &mut Command, samples: &str) {
    let done = with_input(command, samples);
    assert!(done.status.success(), "{samples}{}", said(&done));
}

/// The standard output and then the standard error.
pub(crate) fn said(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap()
}
