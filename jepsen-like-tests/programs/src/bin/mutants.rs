//! `make mutants`: runs every planted bug, and prints which checker caught it and how long that took. Exits with 1 if a
//! bug is missed or is caught by the wrong checker, or if a cluster without a bug fails a check.

use std::cell::Cell;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_jepsen_like_tests::mutants::{
    self, MUTANTS, Mutant, MutantTests, OPERATED, Operated, SCENARIOS, Simulated, TESTED, Tested, Trial,
};

const USAGE: &str = "mutants [--only NAME]... [--repeat N] [--clean N] [--seed N] [--build] [--list]
  --only NAME   only this mutant, in the simulation too; with --clean, only the scenario of this mutant
  --repeat N    run each N times (1)
  --clean N     instead, play every scenario without a mutant, N times
  --seed N      the seed of times and damage (1)
  --build       only build the tests that have to catch mutants
  --list        print the table and exit";

struct Arguments {
    only: Vec<&'static Mutant>,
    simulated: Vec<&'static Simulated>,
    operated: Vec<&'static Operated>,
    tested: Vec<&'static Tested>,
    repeat: u64,
    clean: u64,
    seed: u64,
    only_builds: bool,
}

impl Arguments {
    /// The source files of the tests that are going to run.
    fn test_files(&self) -> Vec<&'static str> {
        if self.clean > 0 {
            return Vec::new();
        }
        let simulating = self.simulated.iter().filter_map(|bug| bug.test_file());
        let catching = self.tested.iter().map(|(_, file, _)| *file);
        simulating.chain(catching).collect()
    }
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let Some(arguments) = arguments()? else {
        return Ok(ExitCode::SUCCESS);
    };
    let tests = MutantTests::build(arguments.test_files())?;
    if arguments.only_builds {
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(missing) = quorate_jepsen_like_tests::testbed::Testbed::missing()
        .filter(|_| !arguments.only.is_empty() || !arguments.operated.is_empty())
    {
        bail!("mutants need a testbed, and this machine can't make one: {missing}");
    }
    let program = mutants::program(mutants::NODE)?;
    let wrong = match arguments.clean {
        0 => {
            let simulation = mutants::program(mutants::SIMULATION)?;
            simulate(&arguments.simulated, &simulation, &tests).await
                + run_mutants(&arguments, &program).await
                + run_operated(&arguments, &program).await
                + run_tests(&arguments.tested, &tests, &program).await
        }
        _ => run_clean(&arguments, &program).await,
    };
    println!(
        "{}",
        if wrong == 0 {
            "all runs passed".into()
        } else {
            format!("{wrong} runs FAILED")
        }
    );
    Ok(ExitCode::from(u8::from(wrong > 0)))
}

fn arguments() -> Result<Option<Arguments>> {
    let mut parsed = Arguments {
        only: Vec::new(),
        simulated: Vec::new(),
        operated: Vec::new(),
        tested: Vec::new(),
        repeat: 1,
        clean: 0,
        seed: 1,
        only_builds: false,
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut value = || {
            words
                .next()
                .with_context(|| format!("{word} needs a value\n{USAGE}"))
        };
        match word.as_str() {
            "--only" => {
                let name = value()?;
                let played = mutants::find(&name);
                let simulated = mutants::find_simulated(&name);
                let tested: Vec<&Tested> = TESTED.iter().filter(|(mutant, ..)| *mutant == name).collect();
                let operated = OPERATED.iter().find(|(mutant, ..)| *mutant == name);
                ensure!(
                    played.is_some() || operated.is_some() || simulated.is_some() || !tested.is_empty(),
                    "no mutant {name}"
                );
                parsed.tested.extend(tested);
                parsed.operated.extend(operated);
                parsed.only.extend(played);
                parsed.simulated.extend(simulated);
            }
            "--repeat" => parsed.repeat = value()?.parse()?,
            "--clean" => parsed.clean = value()?.parse()?,
            "--seed" => parsed.seed = value()?.parse()?,
            "--build" => parsed.only_builds = true,
            "--list" => {
                for mutant in &MUTANTS {
                    println!("{:28} {:22} {:?}", mutant.name, mutant.expected, mutant.scenario);
                }
                for bug in mutants::all_simulated() {
                    println!("{:28} {:22} simulation", bug.name, bug.expected.join("|"));
                }
                for (name, scenario, expected) in OPERATED {
                    println!("{name:28} {:22} {scenario}", expected.join("|"));
                }
                for (name, file, test) in TESTED {
                    println!("{name:28} {test} in {file}");
                }
                return Ok(None);
            }
            "--help" => {
                println!("{USAGE}");
                return Ok(None);
            }
            other => bail!("{other}?\n{USAGE}"),
        }
    }
    ensure!(parsed.repeat > 0, "--repeat 0 would prove nothing");
    if parsed.only.is_empty()
        && parsed.simulated.is_empty()
        && parsed.tested.is_empty()
        && parsed.operated.is_empty()
    {
        parsed.operated = OPERATED.iter().collect();
        parsed.tested = TESTED.iter().collect();
        parsed.only = MUTANTS.iter().collect();
        parsed.simulated = mutants::all_simulated().collect();
    }
    ensure!(
        parsed.clean == 0 || !parsed.only.is_empty(),
        "--clean plays scenarios, and these mutants have none"
    );
    Ok(Some(parsed))
}

/// Runs the given bugs in the simulation, and returns the number of runs with a wrong outcome.
async fn simulate(bugs: &[&Simulated], program: &Path, tests: &MutantTests) -> u64 {
    let mut wrong = 0;
    for bug in bugs {
        let trial = mutants::simulate(bug, program, tests).await;
        let missed = why_missed(&trial, bug.expected);
        wrong += u64::from(missed.is_some());
        print(
            bug.name,
            "simulation",
            &trial,
            ("caught", "MISSED"),
            missed.as_deref(),
        );
    }
    wrong
}

/// Runs the bugs that need a scenario with an operator's mistakes. Returns the number of runs with a wrong outcome.
async fn run_operated(arguments: &Arguments, program: &Path) -> u64 {
    two_at_once(&arguments.operated, async |bug| {
        let (name, scenario, expected) = bug;
        let mut wrong = 0;
        for round in 0..arguments.repeat {
            let trial = mutants::operate(bug, program, arguments.seed + round).await;
            let missed = why_missed_at_all(&trial, expected);
            wrong += u64::from(missed.is_some());
            print(name, scenario, &trial, ("caught", "MISSED"), missed.as_deref());
        }
        wrong
    })
    .await
}

/// Runs the tests that have to catch the given bugs. Returns the number of runs with a wrong outcome.
async fn run_tests(bugs: &[&Tested], tests: &MutantTests, program: &Path) -> u64 {
    two_at_once(bugs, async |bug| {
        let (name, _, test) = bug;
        let trial = mutants::run_test(bug, tests, program).await;
        let missed = why_missed_at_all(&trial, &[test]);
        print(name, "test", &trial, ("caught", "MISSED"), missed.as_deref());
        u64::from(missed.is_some())
    })
    .await
}

/// Calls `run` for two bugs at a time, and returns the sum of the results. Use it only for bugs that needn't be caught
/// within a time limit. Running two at once is safe, because the same tests and scenarios also run in parallel when no
/// bug is planted.
async fn two_at_once<Bug>(bugs: &[&Bug], run: impl AsyncFn(&Bug) -> u64) -> u64 {
    let next = Cell::new(0);
    let lane = async || {
        let mut sum = 0;
        while let Some(bug) = bugs.get(next.get()) {
            next.set(next.get() + 1);
            sum += run(bug).await;
        }
        sum
    };
    let (first, second) = tokio::join!(lane(), lane());
    first + second
}

/// Returns why a trial missed its bug, or `None` if it caught the bug. It doesn't matter how long the trial took,
/// because a test or a scenario that waits for something fails only when its own deadline has passed.
fn why_missed_at_all(trial: &Result<Trial>, expected: &[&str]) -> Option<String> {
    match trial {
        Ok(trial) => trial.missed(expected),
        Err(error) => Some(format!("no verdict: {error:#}")),
    }
}

fn why_missed(trial: &Result<Trial>, expected: &[&str]) -> Option<String> {
    match trial {
        Ok(trial) => trial.missed_or_late(expected),
        Err(error) => Some(format!("no verdict: {error:#}")),
    }
}

/// Runs clusters with planted bugs, and returns the number of runs with a wrong outcome.
async fn run_mutants(arguments: &Arguments, program: &Path) -> u64 {
    let mut wrong = 0;
    for mutant in &arguments.only {
        for round in 0..arguments.repeat {
            let trial = mutants::run(mutant, program, arguments.seed + round).await;
            let missed = why_missed(&trial, &[mutant.expected]);
            wrong += u64::from(missed.is_some());
            let scenario = format!("{:?}", mutant.scenario);
            print(
                mutant.name,
                &scenario,
                &trial,
                ("caught", "MISSED"),
                missed.as_deref(),
            );
        }
    }
    wrong
}

/// Runs clusters without a planted bug, and returns the number of runs with a wrong outcome.
async fn run_clean(arguments: &Arguments, program: &Path) -> u64 {
    let mut wrong = 0;
    let wanted = |scenario| arguments.only.iter().any(|mutant| mutant.scenario == scenario);
    for round in 0..arguments.clean {
        let seed = arguments.seed + round;
        for scenario in SCENARIOS {
            if !wanted(scenario) {
                continue;
            }
            let trial = mutants::play(scenario, None, program, seed).await;
            wrong += check_clean(&format!("{scenario:?}"), &trial);
        }
    }
    wrong
}

fn check_clean(name: &str, trial: &Result<Trial>) -> u64 {
    let alarm = match trial {
        Ok(trial) if trial.findings.is_empty() => None,
        Ok(trial) => Some(format!("false alarm: {}", trial.detail)),
        Err(error) => Some(format!("no verdict: {error:#}")),
    };
    print("no mutant", name, trial, ("quiet", "ALARM"), alarm.as_deref());
    u64::from(alarm.is_some())
}

/// Prints the result of a trial. `words` has the word for success and the word for failure. `why` is the reason if the
/// trial failed.
fn print(name: &str, suite: &str, trial: &Result<Trial>, words: (&str, &str), why: Option<&str>) {
    let word = why.map_or(words.0, |_| words.1);
    match trial {
        Ok(trial) => println!(
            "{name:28} {suite:23} {word:7} {:5.1} s  {}{}",
            trial.took.as_secs_f64(),
            trial.findings,
            why.map(|why| format!(" ({why}: {})", trial.detail))
                .unwrap_or_default()
        ),
        Err(_) => println!(
            "{name:28} {suite:23} {word:7}          {}",
            why.unwrap_or_default()
        ),
    }
}
