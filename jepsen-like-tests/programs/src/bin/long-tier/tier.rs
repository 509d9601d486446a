//! The builds and the steps of the long tier.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_jepsen_like_tests::mutants::{self, MUTANTS, OPERATED, TESTED};
use quorate_jepsen_like_tests::nemesis::mixes::{
    ARCHIVE, AVAILABILITY, CHAOS, CRASH_POINTS, MONTHS, POWER_CUTS, ROTATION,
};
use quorate_jepsen_like_tests::operator;

use crate::key::hash_of_file;
use crate::listing::Test;
use crate::step::{Build, Kind, Step, command};

const RUN_TESTS: &str = "scripts/run-tests.sh";

/// The time limit of most steps. Limits only serve to end steps that hang, so they are several times what a step should
/// take.
const LIMIT: Duration = Duration::from_mins(30);
/// The time limit of steps that download or compile, and of tests that take ten minutes or more.
const LONG_LIMIT: Duration = Duration::from_mins(65);
/// The time limit of a build. It is long because a first build compiles RocksDB.
const BUILD_LIMIT: Duration = Duration::from_hours(4);

/// The package whose tests run one at a time.
const FAULT_TESTS: &str = "jepsen-like-tests";
/// The maximum number of tests per step in packages other than `FAULT_TESTS`. Tests in those packages run in parallel,
/// so a step needs several times as many tests as nextest has threads, to keep the threads busy.
const TESTS_PER_STEP: usize = 16;
/// Name prefixes of tests that are marked `#[ignore]` for a reason other than being slow.
const NOT_LONG: [&str; 3] = ["child_", "conda_", "manual_"];

const SIMULATION_TEST: &str = "seeds::no_seed_breaks_a_rule";
/// A test that gets its own step, because it takes as long as a whole step of other tests.
const RECOVERIES_TEST: &str = "recovery::no_sequence_on_real_processes_loses_data";

/// A test that runs instead of the program `jepsen` for one mix of faults. The test injects every kind of fault in the
/// mix, and asserts more than `jepsen` does.
struct MixTest {
    mix: &'static str,
    test: &'static str,
}

const MIX_TESTS: [MixTest; 5] = [
    MixTest {
        mix: AVAILABILITY.name,
        test: "chaos::service_goes_on_while_the_network_half_works",
    },
    MixTest {
        mix: MONTHS.name,
        test: "chaos::nothing_deleted_returns_and_no_limit_is_exceeded_in_months",
    },
    MixTest {
        mix: ARCHIVE.name,
        test: "chaos::nothing_archived_is_lost_and_service_goes_on_without_the_store",
    },
    MixTest {
        mix: CHAOS.name,
        test: "chaos::nothing_acknowledged_is_lost_in_chaos",
    },
    MixTest {
        mix: operator::NAME,
        test: "operator::no_mistake_of_an_operator_loses_data_unreported",
    },
];

/// A step that is a target of the Makefile.
struct Target {
    step: &'static str,
    target: &'static str,
    kind: Kind,
}

const TARGETS: [Target; 4] = [
    Target {
        step: "senders",
        target: "test-senders",
        kind: Kind::Installing,
    },
    Target {
        step: "grafana",
        target: "test-grafana",
        kind: Kind::Installing,
    },
    Target {
        step: "sign-in",
        target: "test-sign-in",
        kind: Kind::Installing,
    },
    Target {
        step: "rustdoc",
        target: "rustdoc",
        kind: Kind::Exclusive,
    },
];

/// A group of planted bugs that one test suite is expected to catch.
struct Bugs {
    suite: &'static str,
    names: Vec<&'static str>,
    /// The number of bugs per step. It is chosen so that a step takes a few minutes.
    per_step: usize,
    kind: Kind,
}

/// The inputs that determine the steps, besides the source code.
#[derive(Debug)]
pub(crate) struct Tier {
    pub(crate) target_dir: PathBuf,
    /// The commit that the upgrade starts from.
    pub(crate) release: String,
    /// The `quorate` binary of that commit, if it is already built.
    pub(crate) from: Option<PathBuf>,
    pub(crate) has_micromamba: bool,
}

impl Tier {
    /// Returns the step that performs `build`.
    pub(crate) fn build(&self, build: Build) -> Step {
        let step = |name, command| Step::new(format!("build/{name}"), command, BUILD_LIMIT);
        match build {
            Build::Release => step("release", command(["scripts/released.sh", &self.release])),
            Build::Tests => step("tests", command([RUN_TESTS, "--no-run"])),
            Build::Programs => {
                let programs = ["--bin=quorate", "--bin=jepsen", "--bin=mutants", "--bin=upgrade"];
                let words = ["scripts/cargo.sh", "build", "--locked", "--workspace"]
                    .into_iter()
                    .chain(programs);
                step("programs", command(words))
            }
            Build::Mutants => step("mutants", make(["quorate-mutant"], "")),
            Build::MutantTests => step("mutant-tests", command([&self.program("mutants"), "--build"])),
        }
    }

    /// Returns all steps, in the order of the table of results. Each long test among `tests` is run by one of the
    /// steps.
    pub(crate) fn steps(&self, tests: &[Test]) -> Result<Vec<Step>> {
        let mut long: Vec<&Test> = tests.iter().filter(|test| is_long(test)).collect();
        let mut steps = self.mixes(&mut long);
        steps.push(self.upgrade()?);
        let simulation = tests.iter().find(|test| test.name == SIMULATION_TEST);
        let simulation = simulation.with_context(|| format!("there is no test {SIMULATION_TEST}"))?;
        steps.push(tests_step(
            "simulation".to_owned(),
            Kind::Computing,
            &[simulation],
        ));

        // These tests need no step of their own: `make test-senders` runs them, with the programs that they need.
        long.retain(|test| !test.name.contains("log_senders::"));
        let kubelet: Vec<Step> = long
            .extract_if(.., |test| test.name.contains("real_kubelet::"))
            .map(|test| self.kubelet(test))
            .collect();
        let recoveries = take(&mut long, RECOVERIES_TEST).map(|test| Step {
            limit: LONG_LIMIT,
            ..tests_step("tests/node/recoveries".to_owned(), Kind::Computing, &[test])
        });
        for of_package in long.chunk_by(|one, other| one.package == other.package) {
            steps.extend(steps_of_package(of_package));
        }
        steps.extend(recoveries);
        steps.extend(self.planted_bugs());
        steps.extend(kubelet);
        for Target { step, target, kind } in TARGETS {
            steps.push(Step::new(step, make([target], ""), LONG_LIMIT).of_kind(kind));
        }
        Ok(steps)
    }

    fn upgrade(&self) -> Result<Step> {
        // The step runs alone. The test allows no request to fail or time out between the restarts, and on a busy
        // machine a request could do so.
        let step = |first: &str, second: &str| {
            Step::new("upgrade", make(["upgrade", first, second], ""), LIMIT).of_kind(Kind::Exclusive)
        };
        let Some(from) = &self.from else {
            let release = format!("RELEASE={}", self.release);
            return Ok(step(&release, "FROM=").needing(&[Build::Release, Build::Programs]));
        };
        // The Makefile ignores the hash. It is in the command so that an earlier pass doesn't count for a different
        // file at the same path.
        let hash = format!("FROM_HASH={:016x}", hash_of_file(from)?);
        let from = format!("FROM={}", from.display());
        Ok(step(&from, &hash).needing(&[Build::Programs]))
    }

    /// Returns a step for each mix of faults. If a mix has a test in `MIX_TESTS`, the step runs that test, and the test
    /// is removed from `long`.
    fn mixes(&self, long: &mut Vec<&Test>) -> Vec<Step> {
        let mut step = |name: &str, kind, has_crash_points| {
            let twin = MIX_TESTS.iter().find(|twin| twin.mix == name);
            match twin.and_then(|twin| take(long, twin.test)) {
                Some(test) => tests_step(format!("mix/{name}"), kind, &[test]),
                None => self.jepsen(name, has_crash_points).of_kind(kind),
            }
        };
        let mut steps = Vec::new();
        for mix in ROTATION
            .into_iter()
            .chain([ARCHIVE, CRASH_POINTS, POWER_CUTS, CHAOS])
        {
            // Each mix runs alone. A mix doesn't reduce its load on a busy machine, so two mixes could overload two
            // cores so much that neither cluster recovers.
            steps.push(step(mix.name, Kind::Exclusive, mix.has_crash_points()));
        }
        steps.push(step(operator::NAME, Kind::Testbed, false));
        steps.push(step(operator::full::NAME, Kind::Exclusive, false));
        steps
    }

    /// Returns the step for the shortest run of a mix. The run lasts a minute, or longer until every kind of fault has
    /// been injected.
    fn jepsen(&self, mix: &str, has_crash_points: bool) -> Step {
        let out = self.target_dir.join("jepsen-runs").display().to_string();
        let program = self.program("jepsen");
        let words = [&program, "--mixes", mix, "--minutes", "1", "--out", &out];
        let mut step = Step::new(format!("mix/{mix}"), command(words), LIMIT);
        if !has_crash_points {
            return step.needing(&[Build::Programs]);
        }
        // `jepsen` looks for the binary with crash points next to the binary under test. There is none next to
        // `QUORATE_BIN`, so test the binary from this build instead.
        step.command
            .extend(command(["--binary", &self.program("quorate")]));
        step.needing(&[Build::Programs, Build::Mutants])
    }

    /// Returns the step for a test under a real kubelet. The step runs alone. All processes of its Kubernetes share one
    /// control group, which gets too little CPU time for Raft's timeouts when other steps keep many threads busy.
    fn kubelet(&self, test: &Test) -> Step {
        let name = format!("kubelet/{}", function(test));
        Step {
            skip_reason: (!self.has_micromamba).then_some("micromamba is not installed"),
            ..Step::new(name, make(["test-kubelet"], &test.name), LONG_LIMIT).of_kind(Kind::Exclusive)
        }
    }

    fn planted_bugs(&self) -> Vec<Step> {
        let suites = [
            Bugs {
                suite: "nodes",
                names: MUTANTS.iter().map(|mutant| mutant.name).collect(),
                per_step: 8,
                kind: Kind::Testbed,
            },
            Bugs {
                suite: "operator",
                names: OPERATED.iter().map(|(name, ..)| *name).collect(),
                per_step: 8,
                kind: Kind::Testbed,
            },
            Bugs {
                suite: "simulation",
                names: mutants::all_simulated().map(|bug| bug.name).collect(),
                per_step: 16,
                // Some of these bugs take many seeds to show, and the time limit for catching a bug assumes an idle
                // machine.
                kind: Kind::Exclusive,
            },
            Bugs {
                suite: "tests",
                names: TESTED.iter().map(|(name, ..)| *name).collect(),
                per_step: 24,
                kind: Kind::Plain,
            },
        ];
        let mut steps = Vec::new();
        let mut seen = BTreeSet::new();
        for mut bugs in suites {
            // Keep each bug only in the first suite that lists it. One step for the bug is enough, because
            // `mutants --only` runs the bug in every suite that lists it.
            bugs.names.retain(|name| seen.insert(*name));
            for (number, names) in (1..).zip(bugs.names.chunks(bugs.per_step)) {
                steps.push(
                    self.mutants(format!("bugs/{}/{number}", bugs.suite), names)
                        .of_kind(bugs.kind),
                );
            }
        }
        steps
    }

    fn mutants(&self, name: String, bugs: &[&str]) -> Step {
        let mut words = vec![self.program("mutants")];
        words.extend(command(bugs.iter().flat_map(|bug| ["--only", *bug])));
        Step::new(name, words, LIMIT).needing(&[Build::Programs, Build::Mutants, Build::MutantTests])
    }

    fn program(&self, name: &str) -> String {
        self.target_dir.join("debug").join(name).display().to_string()
    }
}

fn steps_of_package(tests: &[&Test]) -> Vec<Step> {
    let package = tests[0].package.as_str();
    if package == FAULT_TESTS {
        let modules = tests.chunk_by(|one, other| module(one) == module(other));
        return modules.map(step_of_fault_tests).collect();
    }
    let kind = match package {
        "node" => Kind::Namespaces,
        "jepsen-like-tests/sim" => Kind::Computing,
        _ => Kind::Plain,
    };
    // Replace the slashes in the step's name. Otherwise the selection `tests/node` would also match the packages below
    // the directory `node`.
    let package = package.replace('/', "-");
    (1..)
        .zip(tests.chunks(TESTS_PER_STEP))
        .map(|(number, tests)| tests_step(format!("tests/{package}/{number}"), kind, tests))
        .collect()
}

fn step_of_fault_tests(tests: &[&Test]) -> Step {
    let module = module(tests[0]);
    let kind = match module {
        "availability" | "testbed_wire" => Kind::Exclusive,
        // These tests run alone, because they require a scrape to be stored within its cycle, even while its shard
        // changes leaders.
        "membership" | "takeover" => Kind::Exclusive,
        _ => Kind::Testbed,
    };
    let limit = if module == "operator" { LONG_LIMIT } else { LIMIT };
    Step {
        limit,
        ..tests_step(format!("tests/faults/{module}"), kind, tests)
    }
}

fn tests_step(name: String, kind: Kind, tests: &[&Test]) -> Step {
    // Give the step half of the `test-threads` in nextest's configuration, because other steps may run at the same
    // time.
    let mut words = command(["env", "NEXTEST_TEST_THREADS=2", RUN_TESTS]);
    words.extend(command(["--no-fail-fast", "--", "--include-ignored", "--exact"]));
    words.extend(tests.iter().map(|test| test.name.clone()));
    let step = Step::new(name, words, LIMIT).of_kind(kind);
    // Some fault tests start the node with planted bugs.
    if tests.iter().any(|test| test.package == FAULT_TESTS) {
        step.needing(&[Build::Mutants])
    } else {
        step
    }
}

/// Builds a `make` command. It always sets `ARGS`, which would otherwise be inherited from `make test-long`.
fn make<'a>(words: impl IntoIterator<Item = &'a str>, args: &str) -> Vec<String> {
    let mut make = command(["make", "--no-print-directory"].into_iter().chain(words));
    make.push(format!("ARGS={args}"));
    make
}

fn is_long(test: &Test) -> bool {
    test.is_ignored && !NOT_LONG.iter().any(|start| function(test).starts_with(start))
}

fn take<'a>(tests: &mut Vec<&'a Test>, name: &str) -> Option<&'a Test> {
    let position = tests.iter().position(|test| test.name == name)?;
    Some(tests.remove(position))
}

/// The outermost module of a test.
fn module(test: &Test) -> &str {
    test.name
        .split_once("::")
        .map_or(&test.name, |(module, _)| module)
}

fn function(test: &Test) -> &str {
    test.name
        .rsplit_once("::")
        .map_or(&test.name, |(_, function)| function)
}
