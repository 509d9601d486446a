//! Tests that each checkout runs its own code, although the checkouts share a target directory.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, SystemTime};

use crate::repository::root;

/// A call of `scripts/cargo.sh` in a folder.
fn script(folder: &Path, target: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(root().join("scripts/cargo.sh"));
    command
        .args(arguments)
        .current_dir(folder)
        .env("CARGO_TARGET_DIR", target)
        .env_remove("QUORATE_OPTIMISE");
    command
}

/// Runs `scripts/cargo.sh` in a folder, and returns what it prints.
fn cargo_in(folder: &Path, target: &Path, arguments: &[&str]) -> String {
    let output = script(folder, target, arguments).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Makes a checkout whose program prints `name`, and exits when its standard input is closed.
fn checkout(parent: &Path, name: &str) -> PathBuf {
    let folder = parent.join(name);
    let manifest = "[package]\nname = \"same\"\nversion = \"1.0.0\"\nedition = \"2024\"\n[workspace]\n";
    std::fs::create_dir_all(folder.join("src")).unwrap();
    std::fs::write(folder.join("Cargo.toml"), manifest).unwrap();
    let program = format!("fn main() {{ println!(\"{name}\"); std::io::stdin().lines().count(); }}");
    std::fs::write(folder.join("src/main.rs"), program).unwrap();
    folder
}

fn modified(file: &Path) -> SystemTime {
    file.metadata().unwrap().modified().unwrap()
}

const RUN: &[&str] = &["run", "--offline", "--quiet"];

#[test]
fn a_checkout_does_not_run_what_another_has_built() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("target");
    let one = checkout(directory.path(), "one");
    let other = checkout(directory.path(), "other");
    assert_eq!(cargo_in(&one, &target, RUN), "one");
    assert_eq!(cargo_in(&other, &target, RUN), "other");
    assert_eq!(cargo_in(&one, &target, RUN), "one");
}

#[test]
fn a_call_from_another_folder_changes_no_file_and_keeps_the_build() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("target");
    let one = checkout(directory.path(), "one");
    let letter = directory.path().join("letter.txt");
    let long_ago = SystemTime::UNIX_EPOCH + Duration::from_secs(1_600_000_000);
    File::create(&letter).unwrap().set_modified(long_ago).unwrap();
    let written = modified(&one.join("src/main.rs"));
    cargo_in(&one, &target, RUN);
    let built = modified(&target.join("debug/same"));

    cargo_in(directory.path(), &target, &["--version"]);
    cargo_in(&one.join("src"), &target, RUN);

    assert_eq!(modified(&letter), long_ago);
    assert_eq!(modified(&one.join("src/main.rs")), written);
    assert_eq!(modified(&target.join("debug/same")), built);
}

fn first_line(output: impl Read) -> String {
    BufReader::new(output).lines().next().unwrap().unwrap()
}

#[test]
fn a_checkout_waits_for_the_commands_of_another_one_but_not_for_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("target");
    let one = checkout(directory.path(), "one");
    let other = checkout(directory.path(), "other");
    let start = |folder: &Path, input: Stdio| {
        let mut command = script(folder, &target, RUN);
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    };
    let mut running = start(&one, Stdio::piped());
    assert_eq!(first_line(running.stdout.as_mut().unwrap()), "one");
    let mut waiting = start(&other, Stdio::null());
    assert!(first_line(waiting.stderr.as_mut().unwrap()).starts_with("Waiting for another command"));
    assert_eq!(cargo_in(&one, &target, RUN), "one");

    // `wait` closes the child's standard input, which makes the program exit.
    assert!(running.wait().unwrap().success());
    assert_eq!(waiting.wait_with_output().unwrap().stdout, b"other\n");
}

#[test]
fn a_checkout_with_older_files_at_the_same_path_runs_its_own_code() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("target");
    let one = checkout(directory.path(), "one");
    let other = checkout(directory.path(), "other");
    assert_eq!(cargo_in(&one, &target, RUN), "one");
    std::fs::remove_dir_all(&one).unwrap();
    std::fs::rename(other, &one).unwrap();
    assert_eq!(cargo_in(&one, &target, RUN), "other");
}

#[test]
fn cargo_ends_with_the_script_that_holds_its_lock() {
    let directory = tempfile::tempdir().unwrap();
    let one = checkout(directory.path(), "one");
    let mut command = script(&one, &directory.path().join("target"), RUN);
    let mut running = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    // Keep the program's standard input open, so that it doesn't exit by itself.
    let _input = running.stdin.take();
    let mut output = running.stdout.take().unwrap();
    assert_eq!(first_line(&mut output), "one");

    running.kill().unwrap();
    running.wait().unwrap();

    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(std::io::read_to_string(output).unwrap()));
    assert_eq!(ended.recv_timeout(Duration::from_secs(60)), Ok(String::new()));
}
