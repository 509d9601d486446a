//! Runs commands to completion. If a command fails, the error includes its message.

use std::ffi::OsStr;
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

/// Runs a command, and returns what it prints.
pub fn output(command: &mut Command) -> Result<Vec<u8>> {
    output_for(command, "")
}

/// Runs a program, and returns the text that it prints.
pub fn run(program: impl AsRef<OsStr>, arguments: &[impl AsRef<OsStr>]) -> Result<String> {
    feed(program, arguments, "")
}

/// Like [`run`], but with `input` as the program's standard input.
pub fn feed(program: impl AsRef<OsStr>, arguments: &[impl AsRef<OsStr>], input: &str) -> Result<String> {
    let printed = output_for(Command::new(program).args(arguments), input)?;
    Ok(String::from_utf8_lossy(&printed).into_owned())
}

/// Whether a program is on the `PATH`.
pub fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

fn output_for(command: &mut Command, input: &str) -> Result<Vec<u8>> {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .with_context(|| format!("can't run {command:?}"))?;
    if let Some(mut stdin) = child.stdin.take() {
        // Ignore a write error, which means that the program has closed its input. Its exit status shows whether it has
        // failed.
        let _closed = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output()?;
    let heading = if input.is_empty() { "" } else { "\nwith input:\n" };
    ensure!(
        output.status.success(),
        "{command:?} ended with {}: {}{heading}{input}",
        output.status,
        String::from_utf8_lossy(&output.stderr).trim(),
    );
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_has_the_status_the_message_and_the_input() {
        assert_eq!(feed("tr", &["a", "b"], "aa").unwrap(), "bb");
        let error = feed("sh", &["-c", "tr a b >&2; exit 3"], "aa").unwrap_err();
        assert!(
            error.to_string().ends_with("exit status: 3: bb\nwith input:\naa"),
            "{error}"
        );
    }
}
