//! Tests the runner with small real commands, and tests how the tier turns a list of tests into steps.
//!
//! A step runs alone unless a test gives it a `Kind`. Such steps therefore run in the order in which they are given.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use quorate_jepsen_like_tests::mutants::{self, MUTANTS, OPERATED, TESTED};
use quorate_jepsen_like_tests::nemesis::mixes::ROTATION;
use quorate_jepsen_like_tests::{process, wait};
use tempfile::{TempDir, tempdir};

use crate::journal::Journal;
use crate::key::Inputs;
use crate::listing::{self, Test};
use crate::runner::Runner;
use crate::step::{Build, Kind, Selection, Step, command};
use crate::table::{Status, Table};
use crate::tier::Tier;

const LIMIT: Duration = Duration::from_secs(60);

fn step(name: &str, program: &str) -> Step {
    Step::new(name, command([program]), LIMIT)
}

/// A step that runs `text` with the shell, in `directory`.
fn script(name: &str, directory: &Path, text: &str) -> Step {
    let directory = directory.to_str().unwrap();
    Step::new(name, command(["env", "-C", directory, "sh", "-c", text]), LIMIT)
}

/// Invokes the runner once, with its journal in `directory`.
fn call(directory: &Path, steps: &[Step]) -> Table {
    call_until(&AtomicBool::new(false), directory, steps)
}

fn call_until(stop: &AtomicBool, directory: &Path, steps: &[Step]) -> Table {
    let is_unchanged = || Ok(true);
    let mut runner = Runner::new(Journal::open(directory).unwrap(), stop, &is_unchanged);
    runner.run(steps).unwrap();
    table_of(&runner, steps)
}

fn table_of(runner: &Runner<'_>, steps: &[Step]) -> Table {
    Table {
        builds: runner.build_rows(),
        steps: runner.rows(steps),
        ..Table::default()
    }
}

fn statuses(table: &Table) -> Vec<Status> {
    table.steps.iter().map(|row| row.status).collect()
}

fn read(directory: &Path, name: &str) -> String {
    std::fs::read_to_string(directory.join(name)).unwrap()
}

#[track_caller]
fn assert_shows(table: &Table, text: &str) {
    assert!(table.to_string().contains(text), "no {text:?} in:\n{table}");
}

#[test]
fn a_failure_shows_its_log_and_later_steps_run() {
    let dir = tempdir().unwrap();
    let failing = script("a/b", dir.path(), "echo one; echo two >&2; echo three; exit 3");
    let table = call(dir.path(), &[failing, step("c", "true")]);
    assert!(!table.is_good());
    let log = dir.path().join("a-b.1.log");
    assert_shows(&table, &format!("exit status: 3, see {}", log.display()));
    assert!(read(dir.path(), "a-b.1.log").ends_with("\none\ntwo\nthree\n"));
    assert!(table.to_string().ends_with("\n1 passed, 1 failed, 0 skipped"));
}

#[test]
fn a_free_lane_takes_the_first_step_that_may_run_beside_the_other() {
    let dir = tempdir().unwrap();
    let of_kind = |kind, name, text| script(name, dir.path(), text).of_kind(kind);
    // The first step can only end if the third one runs beside it. The second and the fourth fail unless the first has
    // ended.
    let steps = [
        of_kind(
            Kind::Computing,
            "first",
            "until test -e testbed; do sleep 0.01; done; touch first",
        ),
        of_kind(Kind::Computing, "second", "test -e first"),
        of_kind(Kind::Testbed, "testbed", "touch testbed"),
        of_kind(Kind::Exclusive, "exclusive", "test -e first"),
    ];
    let table = call(dir.path(), &steps);
    assert_eq!(statuses(&table), [Status::Passed; 4], "{table}");
}

#[test]
fn as_many_steps_run_at_once_as_there_are_lanes() {
    let dir = tempdir().unwrap();
    // No step can end before all four have begun.
    let steps = ["a", "b", "c", "d"].map(|name| {
        let text = format!("touch {name}; until test -e a -a -e b -a -e c -a -e d; do sleep 0.01; done");
        script(name, dir.path(), &text).of_kind(Kind::Plain)
    });
    let stop = AtomicBool::new(false);
    let is_unchanged = || Ok(true);
    let runner = Runner::new(Journal::open(dir.path()).unwrap(), &stop, &is_unchanged);
    let mut runner = runner.with_lanes(4.try_into().unwrap());
    runner.run(&steps).unwrap();
    assert_eq!(statuses(&table_of(&runner, &steps)), [Status::Passed; 4]);
}

#[test]
fn steps_begin_in_the_order_of_their_kinds() {
    let dir = tempdir().unwrap();
    // None of these kinds may run beside another one.
    let steps = [
        (Kind::Exclusive, "c"),
        (Kind::Testbed, "b"),
        (Kind::Namespaces, "a"),
    ]
    .map(|(kind, name)| script(name, dir.path(), &format!("printf {name} >>runs")).of_kind(kind));
    assert!(call(dir.path(), &steps).is_good());
    assert_eq!(read(dir.path(), "runs"), "abc");
}

#[test]
fn the_long_steps_of_a_kind_begin_first() {
    let dir = tempdir().unwrap();
    let steps = [("b", LIMIT), ("a", 2 * LIMIT)].map(|(name, limit)| Step {
        limit,
        ..script(name, dir.path(), &format!("printf {name} >>runs"))
    });
    assert!(call(dir.path(), &steps).is_good());
    assert_eq!(read(dir.path(), "runs"), "ab");
}

#[test]
fn a_step_whose_program_is_missing_fails() {
    let dir = tempdir().unwrap();
    let missing = dir.path().join("missing");
    let table = call(dir.path(), &[step("a", missing.to_str().unwrap())]);
    assert_eq!(statuses(&table), [Status::Failed]);
}

#[test]
fn a_second_call_runs_only_what_has_not_passed_and_shows_the_flake() {
    let dir = tempdir().unwrap();
    let steps = [
        script("steady", dir.path(), "echo steady >>runs"),
        script("flaky", dir.path(), "echo flaky >>runs; test -e mended"),
    ];
    assert!(!call(dir.path(), &steps).is_good());
    std::fs::write(dir.path().join("mended"), "").unwrap();
    // Call the runner twice more. The last call has nothing left to run, but must still show the earlier failure.
    for _ in 0..2 {
        let table = call(dir.path(), &steps);
        assert!(table.is_good());
        assert_shows(&table, "FLAKY");
        assert_shows(&table, "flaky.1.log");
        assert_shows(&table, "passed only after a failure: 1.");
        assert_eq!(read(dir.path(), "runs"), "steady\nflaky\nflaky\n");
    }
}

#[test]
fn forgotten_steps_run_again() {
    let dir = tempdir().unwrap();
    let steps = ["a", "b"].map(|name| script(name, dir.path(), &format!("printf {name} >>runs")));
    let forget = |selection| Journal::open(dir.path()).unwrap().forget(&selection).unwrap();
    call(dir.path(), &steps);
    forget(Selection(vec!["b".to_owned()]));
    call(dir.path(), &steps);
    assert_eq!(read(dir.path(), "runs"), "abb");
    forget(Selection::default());
    call(dir.path(), &steps);
    assert_eq!(read(dir.path(), "runs"), "abbab");
}

#[test]
fn a_pass_does_not_count_for_another_command() {
    let dir = tempdir().unwrap();
    assert!(call(dir.path(), &[step("a", "true")]).is_good());
    assert!(!call(dir.path(), &[step("a", "false")]).is_good());
}

#[test]
fn a_pass_of_the_upgrade_does_not_count_for_another_file_at_the_same_path() {
    let dir = tempdir().unwrap();
    let from = dir.path().join("quorate");
    let command_for = |content: &str| {
        std::fs::write(&from, content).unwrap();
        let steps = steps_from(Some(from.clone()), &[]);
        let upgrade = steps.into_iter().find(|step| step.name == "upgrade");
        upgrade.unwrap().command
    };
    assert_eq!(command_for("one"), command_for("one"));
    assert_ne!(command_for("one"), command_for("other"));
}

#[test]
fn the_log_of_a_call_that_crashed_is_kept() {
    let dir = tempdir().unwrap();
    std::fs::write(dir.path().join("a.1.log"), "before the crash").unwrap();
    assert_shows(&call(dir.path(), &[step("a", "false")]), "a.2.log");
    assert_eq!(read(dir.path(), "a.1.log"), "before the crash");
}

#[test]
fn an_error_in_one_lane_stops_the_other() {
    let dir = tempdir().unwrap();
    let steps = [script("slow", dir.path(), "sleep 1000"), step("quick", "true")];
    let steps = steps.map(|step| step.of_kind(Kind::Plain));
    let stop = AtomicBool::new(false);
    let is_unchanged = || Ok(false);
    let mut runner = Runner::new(Journal::open(dir.path()).unwrap(), &stop, &is_unchanged);
    let error = runner.run(&steps).unwrap_err();
    assert!(error.to_string().contains("changed during quick"), "{error}");
    assert!(stop.load(Ordering::Relaxed));
    assert!(read(dir.path(), "slow.1.log").contains("ended the remaining processes"));
}

#[test]
fn a_damaged_journal_is_an_error() {
    let dir = tempdir().unwrap();
    std::fs::write(dir.path().join("results.json"), "[{").unwrap();
    let error = Journal::open(dir.path()).unwrap_err();
    assert!(error.to_string().contains("is damaged"), "{error}");
}

#[test]
fn a_step_past_its_limit_fails() {
    let dir = tempdir().unwrap();
    let slow = Step::new("slow", command(["sleep", "1000"]), Duration::from_millis(50));
    let table = call(dir.path(), &[slow, step("next", "true")]);
    assert_eq!(statuses(&table), [Status::Failed, Status::Passed]);
    assert_shows(&table, "exceeded its limit of 50ms");
}

#[test]
fn a_stop_ends_all_processes_of_the_step_and_the_next_call_continues() {
    let dir = tempdir().unwrap();
    // With `set -m`, the child gets a process group of its own, as a test does under nextest.
    let hanging = "test -e pid || bash -c 'set -m; sleep 1000 & echo $! >pid; wait'";
    let steps = [
        step("first", "true"),
        script("hanging", dir.path(), hanging),
        step("last", "true"),
    ];
    let child = || -> Result<u32> { Ok(std::fs::read_to_string(dir.path().join("pid"))?.trim().parse()?) };
    let stop = AtomicBool::new(false);
    let table = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait::until("the step's child", LIMIT, child).unwrap();
            stop.store(true, Ordering::Relaxed);
        });
        call_until(&stop, dir.path(), &steps)
    });
    assert!(!process::is_alive(child().unwrap()));
    assert_eq!(statuses(&table), [Status::Passed, Status::Left, Status::Left]);
    assert!(!table.is_good());
    assert_shows(&table, "Steps left: 2.");

    let table = call(dir.path(), &steps);
    assert_shows(&table, "The long tier passed.");
    assert!(!table.to_string().contains("FLAKY"));
}

#[test]
fn a_process_that_outlives_its_step_is_ended() {
    let dir = tempdir().unwrap();
    let table = call(
        dir.path(),
        &[script("a", dir.path(), "sleep 1000 & echo $! >pid")],
    );
    assert!(table.is_good());
    assert!(!process::is_alive(
        read(dir.path(), "pid").trim().parse().unwrap()
    ));
    assert!(read(dir.path(), "a.1.log").contains("ended the remaining processes"));
}

#[test]
fn a_skipped_step_shows_its_reason_and_runs_once_it_can() {
    let dir = tempdir().unwrap();
    let skipped = Step {
        skip_reason: Some("a tool is missing"),
        ..step("a", "false")
    };
    let table = call(dir.path(), &[skipped]);
    assert!(table.is_good());
    assert_shows(&table, "a tool is missing");
    assert_shows(
        &table,
        "apart from the skipped steps.\n0 passed, 0 failed, 1 skipped",
    );
    assert_eq!(
        statuses(&call(dir.path(), &[step("a", "false")])),
        [Status::Failed]
    );
}

#[test]
fn a_failed_build_leaves_the_steps_that_need_it() {
    let dir = tempdir().unwrap();
    let steps = [
        step("a", "true").needing(&[Build::Mutants]),
        step("b", "true").needing(&[Build::Programs]),
    ];
    let stop = AtomicBool::new(false);
    let is_unchanged = || Ok(true);
    let mut runner = Runner::new(Journal::open(dir.path()).unwrap(), &stop, &is_unchanged);
    runner.build(Build::Mutants, &step("mutants", "false")).unwrap();
    runner.build(Build::Programs, &step("programs", "true")).unwrap();
    runner.run(&steps).unwrap();
    let table = table_of(&runner, &steps);
    assert_eq!(statuses(&table), [Status::Left, Status::Passed]);
    assert_shows(&table, "1 passed, 1 failed, 0 skipped");
    assert_shows(&table, "need a failed build");
    assert!(runner.needs(&steps[0], Build::Mutants));
    assert!(!runner.needs(&steps[1], Build::Programs));
}

#[test]
fn a_selection_takes_whole_parts_of_names_and_claims_nothing_of_the_tier() {
    let dir = tempdir().unwrap();
    let all = ["mix/power", "mix/power-cuts", "upgrade"].map(|name| step(name, "true"));
    let select = |name: &str| Selection(vec![name.to_owned()]).among(&all);
    assert_eq!(select("mix").unwrap().len(), 2);
    assert_eq!(select("mix/power").unwrap().len(), 1);
    assert!(select("mi").unwrap_err().to_string().contains("no step mi;"));
    let table = Table {
        unselected: 2,
        ..call(dir.path(), &select("upgrade").unwrap())
    };
    assert!(table.is_good());
    assert_shows(&table, "not the result of the whole tier");
    assert!(!table.to_string().contains("tier passed"));
}

/// A repository with one commit.
struct Checkout {
    dir: TempDir,
    inputs: Inputs,
}

impl Checkout {
    fn new() -> Checkout {
        let dir = tempdir().unwrap();
        let inputs = Inputs {
            checkout: dir.path().to_owned(),
            binary: None,
            settings: BTreeMap::new(),
        };
        let checkout = Checkout { dir, inputs };
        checkout.inputs.git(&["init"]).unwrap();
        checkout.write(".gitignore", "ignored");
        checkout.write("code", "first");
        checkout.commit();
        checkout
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.dir.path().join(name), text).unwrap();
    }

    fn commit(&self) {
        let author = ["-c", "user.name=Test", "-c", "user.email=test@example.org"];
        let commit = ["commit", "--no-gpg-sign", "--message=Change"];
        self.inputs.git(&["add", "--all"]).unwrap();
        self.inputs.git(&[&author[..], &commit[..]].concat()).unwrap();
    }

    fn key(&self) -> String {
        self.inputs.key().unwrap()
    }
}

#[test]
fn the_key_changes_with_all_that_is_tested() {
    let mut checkout = Checkout::new();
    let mut keys = BTreeSet::from([checkout.key()]);
    checkout.write("ignored", "first");
    assert!(keys.contains(&checkout.key()));
    for name in ["code", "untracked"] {
        for text in ["second", "third"] {
            checkout.write(name, text);
            assert!(keys.insert(checkout.key()), "{name}: {text}");
        }
    }
    checkout.inputs.binary = Some(checkout.dir.path().join("ignored"));
    assert!(keys.insert(checkout.key()));
    checkout.write("ignored", "second");
    assert!(keys.insert(checkout.key()));
    let settings = &mut checkout.inputs.settings;
    settings.insert("QUORATE_SIM_SECONDS".into(), "1".into());
    assert!(keys.insert(checkout.key()));
}

#[test]
fn another_commit_starts_over() {
    let dir = tempdir().unwrap();
    let checkout = Checkout::new();
    let steps = [script("a", dir.path(), "printf a >>runs")];
    let runs_after_a_call = || {
        call(&dir.path().join(checkout.key()), &steps);
        read(dir.path(), "runs")
    };
    assert_eq!(runs_after_a_call(), "a");
    assert_eq!(runs_after_a_call(), "a");
    checkout.write("code", "second");
    checkout.commit();
    assert_eq!(runs_after_a_call(), "aa");
}

#[test]
fn a_change_during_a_step_ends_the_call_and_voids_the_pass() {
    let dir = tempdir().unwrap();
    let checkout = Checkout::new();
    let key = checkout.key();
    let steps = [
        script("edit", checkout.dir.path(), "echo second >code"),
        step("next", "true"),
    ];
    let stop = AtomicBool::new(false);
    let is_unchanged = || Ok(checkout.key() == key);
    let mut runner = Runner::new(Journal::open(dir.path()).unwrap(), &stop, &is_unchanged);
    let error = runner.run(&steps).unwrap_err();
    assert!(error.to_string().contains("changed during edit"), "{error}");
    assert_eq!(statuses(&table_of(&runner, &steps)), [Status::Left, Status::Left]);
}

#[test]
fn a_test_program_lists_its_tests() {
    let tests = listing::tests_of(&std::env::current_exe().unwrap(), "own").unwrap();
    assert!(tests.contains(&Test {
        package: "own".to_owned(),
        name: "tests::a_test_program_lists_its_tests".to_owned(),
        is_ignored: false,
    }));
}

/// Returns the tier's steps for a workspace that has the simulation's test and the `ignored` tests.
fn steps_of(ignored: &[(&str, &str)]) -> Vec<Step> {
    steps_from(None, ignored)
}

/// Like [`steps_of`], but also takes the old `quorate` binary that the upgrade step starts from.
fn steps_from(from: Option<PathBuf>, ignored: &[(&str, &str)]) -> Vec<Step> {
    let mut tests = vec![Test {
        package: "jepsen-like-tests/sim".to_owned(),
        name: "seeds::no_seed_breaks_a_rule".to_owned(),
        is_ignored: false,
    }];
    tests.extend(ignored.iter().map(|(package, name)| Test {
        package: (*package).to_owned(),
        name: (*name).to_owned(),
        is_ignored: true,
    }));
    tests.sort();
    let tier = Tier {
        target_dir: PathBuf::from("target"),
        release: "release".to_owned(),
        from,
        has_micromamba: false,
    };
    tier.steps(&tests).unwrap()
}

/// The names of the steps that have `word` in their commands.
fn steps_with<'a>(steps: &'a [Step], word: &str) -> Vec<&'a str> {
    steps
        .iter()
        .filter(|step| step.command.iter().any(|other| other == word))
        .map(|step| step.name.as_str())
        .collect()
}

#[test]
fn each_long_test_is_in_one_step() {
    let chaos = "chaos::nothing_acknowledged_is_lost_in_chaos";
    let steps = steps_of(&[
        ("jepsen-like-tests", chaos),
        ("jepsen-like-tests", "chaos::other"),
        ("jepsen-like-tests", "log_senders::sends"),
        ("node", "backup::restores"),
        ("node", "backup::conda_restores"),
        ("node", "chart::real_kubelet::child_installs"),
        ("node", "chart::real_kubelet::installs"),
        ("node/cluster", "moves::moves"),
    ]);
    assert_eq!(steps_with(&steps, chaos), ["mix/chaos"]);
    assert_eq!(steps_with(&steps, "chaos::other"), ["tests/faults/chaos"]);
    assert_eq!(steps_with(&steps, "backup::restores"), ["tests/node/1"]);
    assert_eq!(steps_with(&steps, "moves::moves"), ["tests/node-cluster/1"]);
    assert_eq!(steps_with(&steps, "seeds::no_seed_breaks_a_rule"), ["simulation"]);
    for elsewhere in ["chaos", "log_senders::sends", "backup::conda_restores"] {
        assert!(steps_with(&steps, elsewhere).is_empty(), "{elsewhere}");
    }
    let skipped = steps.iter().filter(|step| step.skip_reason.is_some());
    assert_eq!(
        Vec::from_iter(skipped.map(|step| &step.name)),
        ["kubelet/installs"]
    );
    let names = BTreeSet::from_iter(steps.iter().map(|step| &step.name));
    assert_eq!(names.len(), steps.len());
}

#[test]
fn each_mix_and_each_planted_bug_is_in_one_step() {
    let steps = steps_of(&[]);
    let mixes = ROTATION.map(|mix| mix.name).into_iter();
    for mix in mixes.chain(["archive", "operator", "full"]) {
        assert_eq!(steps_with(&steps, mix), [format!("mix/{mix}")]);
    }
    let bugs = MUTANTS
        .iter()
        .map(|mutant| mutant.name)
        .chain(mutants::all_simulated().map(|bug| bug.name))
        .chain(OPERATED.iter().map(|(name, ..)| *name))
        .chain(TESTED.iter().map(|(name, ..)| *name));
    for bug in bugs {
        assert_eq!(steps_with(&steps, bug).len(), 1, "{bug}");
    }
}

#[test]
fn steps_that_starvation_would_make_void_run_alone() {
    let tests = ["availability::cuts", "membership::kills", "takeover::kills"];
    let steps = steps_of(&tests.map(|test| ("jepsen-like-tests", test)));
    for name in [
        "mix/availability",
        "mix/archive",
        "mix/damage",
        "tests/faults/availability",
        "tests/faults/membership",
        "tests/faults/takeover",
        "upgrade",
    ] {
        let step = steps.iter().find(|step| step.name == name).unwrap();
        assert_eq!(step.kind, Kind::Exclusive, "{name}");
    }
}
