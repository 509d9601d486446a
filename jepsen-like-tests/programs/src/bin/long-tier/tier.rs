//! The builds and the steps of the long tier.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_jepsen_like_tests::history::FaultKind;
use quorate_jepsen_like_tests::mutants::{self, MUTANTS, OPERATED, TESTED};
use quorate_jepsen_like_tests::nemesis::mixes::{
    ARCHIVE, AVAILABILITY, CHAOS, CRASH_POINTS, MONTHS, Mix, POWER_CUTS, ROTATION,
};
use quorate_jepsen_like_tests::operator;

use crate::listing::{ALL_TESTS, CARGO, Test};
use crate::step::{Build, Step, command};

/// The limits only end what hangs, so they are several times what a step should take.
const LIMIT: Duration = Duration::from_mins(30);
/// For steps that download or compile, and for the test to which nextest gives an hour.
const LONG_LIMIT: Duration = Duration::from_mins(65);
/// A first build compiles RocksDB.
const BUILD_LIMIT: Duration = Duration::from_hours(4);

/// The package whose tests run one at a time.
const FAULT_TESTS: &str = "jepsen-like-tests";
/// Tests of other packages run side by side, which takes a step with several times as many tests as nextest has slots.
const TESTS_PER_STEP: usize = 16;
/// A test whose function begins like this is ignored for another reason than its length.
const NOT_LONG: [&str; 3] = ["child_", "conda_", "manual_"];

const SIMULATION_TEST: &str = "seeds::no_seed_breaks_a_rule";
/// It takes as long as a whole step of other tests.
const RECOVERIES_TEST: &str = "recovery::no_sequence_on_real_processes_loses_data";

/// A test that plays every kind of fault of a mix, and asserts more than `jepsen` does. It runs in place of that program.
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
}

const TARGETS: [Target; 4] = [
    Target {
        step: "senders",
        target: "test-senders",
    },
    Target {
        step: "grafana",
        target: "test-grafana",
    },
    Target {
        step: "sign-in",
        target: "test-sign-in",
    },
    Target {
        step: "rustdoc",
        target: "rustdoc",
    },
];

/// The planted bugs that are caught in the same way.
struct Bugs {
    place: &'static str,
    names: Vec<&'static str>,
    /// The number of bugs in a step, which should take a few minutes.
    per_step: usize,
}

/// What the steps depend on, besides the code.
#[derive(Debug)]
pub(crate) struct Tier {
    pub(crate) target_dir: PathBuf,
    /// The commit that the upgrade starts from.
    pub(crate) release: String,
    /// Its program, if it needn't be built.
    pub(crate) from: Option<PathBuf>,
    pub(crate) has_nextest: bool,
    pub(crate) has_micromamba: bool,
}

impl Tier {
    /// The step that makes a build.
    pub(crate) fn build(&self, build: Build) -> Step {
        let step = |name, command| Step::new(format!("build/{name}"), command, BUILD_LIMIT);
        match build {
            Build::Release => step("release", command(["scripts/released.sh", &self.release])),
            Build::Tests => step("tests", self.test_runner(["--no-run"])),
            Build::Programs => {
                let programs = ["--bin=quorate", "--bin=jepsen", "--bin=mutants", "--bin=upgrade"];
                let words = [CARGO, "build", "--locked", "--workspace"]
                    .into_iter()
                    .chain(programs);
                step("programs", command(words))
            }
            Build::Mutants => step("mutants", make(["quorate-mutant", "ruler-mutant"], "")),
            Build::MutantTests => step("mutant-tests", command([&self.program("mutants"), "--build"])),
        }
    }

    /// All steps, in the order in which they run. Each long test among `tests` is in one of them.
    pub(crate) fn steps(&self, tests: &[Test]) -> Result<Vec<Step>> {
        let mut long: Vec<&Test> = tests.iter().filter(|test| is_long(test)).collect();
        let mut steps = self.mixes(&mut long);
        steps.push(self.upgrade());
        let simulation = tests.iter().find(|test| test.name == SIMULATION_TEST);
        let simulation = simulation.with_context(|| format!("there is no test {SIMULATION_TEST}"))?;
        steps.push(self.tests("simulation".to_owned(), &[simulation]));

        // `make test-senders` runs these tests, with the programs that they need.
        long.retain(|test| !test.name.contains("log_senders::"));
        let kubelet: Vec<Step> = long
            .extract_if(.., |test| test.name.contains("real_kubelet::"))
            .map(|test| self.kubelet(test))
            .collect();
        let recoveries = take(&mut long, RECOVERIES_TEST).map(|test| Step {
            limit: LONG_LIMIT,
            ..self.tests("tests/node/recoveries".to_owned(), &[test])
        });
        for of_package in long.chunk_by(|one, other| one.package == other.package) {
            steps.extend(self.tests_of_package(of_package));
        }
        steps.extend(recoveries);
        steps.extend(self.planted_bugs());
        steps.extend(kubelet);
        steps.extend(TARGETS.map(|Target { step, target }| Step::new(step, make([target], ""), LONG_LIMIT)));
        Ok(steps)
    }

    pub(crate) fn upgrade(&self) -> Step {
        let release = format!("RELEASE={}", self.release);
        let from = format!("FROM={}", self.from.clone().unwrap_or_default().display());
        let step = Step::new("upgrade", make(["upgrade", &release, &from], ""), LIMIT);
        match self.from {
            Some(_) => step.needing(&[Build::Programs]),
            None => step.needing(&[Build::Release, Build::Programs]),
        }
    }

    /// A step for each mix. The tests that stand for mixes are taken out of `long`.
    fn mixes(&self, long: &mut Vec<&Test>) -> Vec<Step> {
        let mut step = |name: &str, has_crash_points| {
            let twin = MIX_TESTS.iter().find(|twin| twin.mix == name);
            match twin.and_then(|twin| take(long, twin.test)) {
                Some(test) => self.tests(format!("mix/{name}"), &[test]),
                None => self.jepsen(name, has_crash_points),
            }
        };
        let mut steps: Vec<Step> = ROTATION
            .into_iter()
            .chain([ARCHIVE, CRASH_POINTS, POWER_CUTS, CHAOS])
            .map(|Mix { name, kinds, .. }| step(name, kinds.contains(&FaultKind::CrashPoint)))
            .collect();
        steps.push(step(operator::NAME, false));
        steps
    }

    /// The shortest run of a mix. It goes on beyond its minute until every kind of fault has had its turn.
    fn jepsen(&self, mix: &str, has_crash_points: bool) -> Step {
        let out = self.target_dir.join("jepsen-runs").display().to_string();
        let program = self.program("jepsen");
        let words = [&program, "--mixes", mix, "--minutes", "1", "--out", &out];
        let mut step = Step::new(format!("mix/{mix}"), command(words), LIMIT);
        if !has_crash_points {
            return step.needing(&[Build::Programs]);
        }
        // `jepsen` looks for the binary with crash points beside the one under test, and QUORATE_BIN has none beside it.
        step.command
            .extend(command(["--binary", &self.program("quorate")]));
        step.needing(&[Build::Programs, Build::Mutants])
    }

    fn tests_of_package(&self, tests: &[&Test]) -> Vec<Step> {
        let package = &tests[0].package;
        if package == FAULT_TESTS {
            return tests
                .chunk_by(|one, other| module(one) == module(other))
                .map(|tests| self.tests(format!("tests/faults/{}", module(tests[0])), tests))
                .collect();
        }
        // With slashes, `tests/node` would also select the packages below the directory `node`.
        let package = package.replace('/', "-");
        (1..)
            .zip(tests.chunks(TESTS_PER_STEP))
            .map(|(number, tests)| self.tests(format!("tests/{package}/{number}"), tests))
            .collect()
    }

    fn tests(&self, name: String, tests: &[&Test]) -> Step {
        let options = ["--no-fail-fast", "--", "--include-ignored", "--exact"];
        let names = tests.iter().map(|test| test.name.as_str());
        let step = Step::new(name, self.test_runner(options.into_iter().chain(names)), LIMIT);
        // Some fault tests start the node with planted bugs.
        if tests.iter().any(|test| test.package == FAULT_TESTS) {
            step.needing(&[Build::Mutants])
        } else {
            step
        }
    }

    fn test_runner<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let mut words = if self.has_nextest {
            command([CARGO, "nextest", "run"])
        } else {
            // Cargo knows nothing of nextest's slots, and would start as many clusters at once as there are cores.
            let threads = std::env::var("RUST_TEST_THREADS").unwrap_or_else(|_| "2".to_owned());
            command(["env", &format!("RUST_TEST_THREADS={threads}"), CARGO, "test"])
        };
        words.extend(command(ALL_TESTS.into_iter().chain(arguments)));
        words
    }

    fn kubelet(&self, test: &Test) -> Step {
        let name = format!("kubelet/{}", function(test));
        Step {
            skip_reason: (!self.has_micromamba).then_some("micromamba is not installed"),
            ..Step::new(name, make(["test-kubelet"], &test.name), LONG_LIMIT)
        }
    }

    fn planted_bugs(&self) -> Vec<Step> {
        let places = [
            Bugs {
                place: "nodes",
                names: MUTANTS.iter().map(|mutant| mutant.name).collect(),
                per_step: 8,
            },
            Bugs {
                place: "operator",
                names: OPERATED.iter().map(|(name, ..)| *name).collect(),
                per_step: 8,
            },
            Bugs {
                place: "simulation",
                names: mutants::all_simulated().map(|bug| bug.name).collect(),
                per_step: 16,
            },
            Bugs {
                place: "tests",
                names: TESTED.iter().map(|(name, ..)| *name).collect(),
                per_step: 24,
            },
        ];
        let mut steps = Vec::new();
        let mut seen = BTreeSet::new();
        for mut bugs in places {
            // `--only` tries a bug in all its places, so a bug is named only in the first.
            bugs.names.retain(|name| seen.insert(*name));
            for (number, names) in (1..).zip(bugs.names.chunks(bugs.per_step)) {
                steps.push(self.mutants(format!("bugs/{}/{number}", bugs.place), names));
            }
        }
        steps
    }

    fn mutants(&self, name: String, bugs: &[&str]) -> Step {
        let mut words = vec![self.program("mutants")];
        words.extend(command(bugs.iter().flat_map(|bug| ["--only", *bug])));
        let step = Step::new(name, words, LIMIT);
        if TESTED.iter().any(|(name, ..)| bugs.contains(name)) {
            step.needing(&[Build::Programs, Build::Mutants, Build::MutantTests])
        } else {
            step.needing(&[Build::Programs, Build::Mutants])
        }
    }

    fn program(&self, name: &str) -> String {
        self.target_dir.join("debug").join(name).display().to_string()
    }
}

/// A call of make. It always sets `ARGS`, because it would inherit those of `make test-long`.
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
