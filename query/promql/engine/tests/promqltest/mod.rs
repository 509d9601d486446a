//! Runs test scripts in Prometheus's format: those in `tests/scripts`, and those in the directory that the environment
//! variable `QUORATE_PROMQLTEST_DIR` names. For that directory, it reports how many evaluations pass, by file and
//! class.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result};
use quorate_query::ast::Expr;
use quorate_query::parse;
use quorate_query::promqltest::{Memory, Outcome, Settings, Shards, TestStorage, run_script};

/// The number of simulated shards.
const SHARDS: usize = 8;

/// The features that an evaluation needs. Reports of conformance with Prometheus count evaluations by these classes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Class {
    Float,
    NativeHistogram,
    Experimental,
}

/// How many evaluations of a class passed.
#[derive(Clone, Copy, Default)]
struct Score {
    passed: usize,
    total: usize,
    accepted_by_parser: usize,
}

/// The result of one script.
#[derive(Default)]
struct Report {
    scores: BTreeMap<Class, Score>,
    failures: Vec<(Class, String)>,
}

/// How the series of a script are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Spread {
    /// All series are on one shard.
    No,
    /// The series are spread over simulated shards, each of which evaluates its part of a query.
    InParts,
}

fn run(path: &Path, spread: Spread) -> Result<Report> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let text = fs::read_to_string(path).with_context(|| name.clone().into_owned())?;
    let storage: &mut dyn TestStorage = match spread {
        Spread::No => &mut Memory::default(),
        Spread::InParts => &mut Shards::new(SHARDS),
    };
    let outcomes =
        run_script(&text, storage, &Settings::default()).with_context(|| name.clone().into_owned())?;
    let mut report = Report::default();
    for outcome in outcomes {
        let class = classify(&outcome);
        let score = report.scores.entry(class).or_default();
        score.total += 1;
        score.accepted_by_parser += usize::from(parse(&outcome.query).is_ok());
        match outcome.failure {
            None => score.passed += 1,
            Some(failure) => {
                let text = format!("{name}:{}: {}: {failure}", outcome.line, outcome.query);
                report.failures.push((class, text));
            }
        }
    }
    Ok(report)
}

fn classify(outcome: &Outcome) -> Class {
    match parse(&outcome.query) {
        Ok(expr) if is_experimental(&expr) => Class::Experimental,
        _ if outcome.histograms => Class::NativeHistogram,
        _ => Class::Float,
    }
}

fn is_experimental(expr: &Expr) -> bool {
    let own = match expr {
        Expr::VectorSelector(selector) => selector.boundary.is_some(),
        Expr::MatrixSelector(node) => node.selector.boundary.is_some(),
        Expr::Call(call) => call.func.experimental,
        Expr::Aggregate(node) => node.op.spec().experimental,
        Expr::Binary(node) => {
            let matching = node.matching.as_ref();
            matching.is_some_and(|matching| matching.fill_left.is_some() || matching.fill_right.is_some())
        }
        _ => false,
    };
    own || expr.children().into_iter().any(is_experimental)
}

fn scripts_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let mut scripts: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a directory entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "test"))
        .collect();
    scripts.sort();
    scripts
}

#[test]
fn our_own_scripts_pass() {
    our_own_scripts_pass_when(Spread::No);
}

#[test]
fn our_own_scripts_pass_in_parts() {
    our_own_scripts_pass_when(Spread::InParts);
}

fn our_own_scripts_pass_when(spread: Spread) {
    let scripts = scripts_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts"));
    assert!(!scripts.is_empty());
    for script in scripts {
        let report = run(&script, spread).unwrap_or_else(|error| panic!("{error:#}"));
        assert!(
            report.scores.values().map(|score| score.total).sum::<usize>() > 0,
            "{}",
            script.display()
        );
        let failures: Vec<&str> = report
            .failures
            .iter()
            .map(|(_, failure)| failure.as_str())
            .collect();
        assert!(
            failures.is_empty(),
            "{} failures:\n{}",
            failures.len(),
            failures.join("\n")
        );
    }
}

/// Every evaluation that needs only floats must pass; the other classes are reported.
#[test]
#[ignore = "needs a copy of Prometheus's test scripts, in QUORATE_PROMQLTEST_DIR"]
fn manual_prometheus_s_scripts() {
    let directory = env::var_os("QUORATE_PROMQLTEST_DIR").expect("QUORATE_PROMQLTEST_DIR is not set");
    for spread in [Spread::No, Spread::InParts] {
        println!("spread: {spread:?}");
        run_all(Path::new(&directory), spread);
    }
}

fn run_all(directory: &Path, spread: Spread) {
    let mut totals: BTreeMap<Class, Score> = BTreeMap::new();
    let mut failures = Vec::new();
    println!(
        "{:<28} {:>15} {:>18} {:>15}",
        "file", "float", "native histogram", "experimental"
    );
    let row = |name: &str, scores: &BTreeMap<Class, Score>| {
        let cell = |class| {
            let score = scores.get(&class).copied().unwrap_or_default();
            format!("{}/{}", score.passed, score.total)
        };
        let cells = [Class::Float, Class::NativeHistogram, Class::Experimental].map(cell);
        println!("{name:<28} {:>15} {:>18} {:>15}", cells[0], cells[1], cells[2]);
    };
    for script in scripts_in(directory) {
        let name = script
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        match run(&script, spread) {
            Ok(report) => {
                row(&name, &report.scores);
                for (class, score) in report.scores {
                    let total = totals.entry(class).or_default();
                    total.passed += score.passed;
                    total.total += score.total;
                    total.accepted_by_parser += score.accepted_by_parser;
                }
                failures.extend(report.failures);
            }
            Err(error) => failures.push((Class::Float, format!("{name}: {error:#}"))),
        }
    }
    row("total", &totals);
    for (class, score) in &totals {
        println!(
            "the parser accepts {} of {} of class {class:?}",
            score.accepted_by_parser, score.total
        );
    }
    for (class, failure) in &failures {
        println!("{class:?}: {failure}");
    }
    let float_failures = failures
        .iter()
        .filter(|(class, _)| *class == Class::Float)
        .count();
    assert_eq!(float_failures, 0, "evaluations of class Float failed, see above");
}
