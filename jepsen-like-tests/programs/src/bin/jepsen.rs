//! Runs mixes of faults in turn, for as long as asked, and adds up their results.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Parser, ValueEnum};
use quorate_jepsen_like_tests::nemesis::mixes::{self, Mix, ROTATION};
use quorate_jepsen_like_tests::operator::{self, Scenario, ScenarioOptions, full};
use quorate_jepsen_like_tests::run::{CRASH_FILE, RunOptions, Totals, run};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed};
use quorate_jepsen_like_tests::{process, turn};
use serde_json::{Value, json};

/// The part of each mix's time that is reserved for healing, reading back and checking.
const AFTERMATH: Duration = Duration::from_secs(60);
/// The shortest time for which faults are injected. Every kind of fault gets its turn even if that takes longer.
const MIN_FAULTS: Duration = Duration::from_secs(45);

/// Injects faults into clusters of real processes, and reports whether an acknowledged sample was lost.
#[derive(Debug, Parser)]
struct Args {
    /// The total duration, in minutes.
    #[arg(long, default_value_t = 90)]
    minutes: u64,
    /// The seed of all random choices. Default: a random one. It is always printed.
    #[arg(long)]
    seed: Option<u64>,
    /// The mixes of faults to run: `all`, or names separated by commas. `operator` simulates an operator's mistakes,
    /// and `full` simulates full disks, memory and stores. `archive` needs `quorate-mutant` next to the binary, so it
    /// runs only if it is named.
    #[arg(long, default_value = "all")]
    mixes: String,
    /// Instead of mixes, play these scenarios of `operator` or `full` once each: names separated by commas.
    #[arg(long, alias = "scenes", value_delimiter = ',', value_parser = scenario_named, conflicts_with_all = ["mixes", "minutes"])]
    scenarios: Vec<Scenario>,
    /// Where the nodes' disk images are stored.
    #[arg(long, value_enum, default_value_t = Where::Disk)]
    medium: Where,
    /// Give nodes and clients certificates, so that all connections are encrypted.
    #[arg(long)]
    certificates: bool,
    /// The load, in samples per second. The mixes `months`, `archive`, `operator` and `full` have a light load of their
    /// own. A rate below the default also slows down the load of `archive`.
    #[arg(long, default_value_t = 20_000)]
    rate: u64,
    /// The length of one run, in minutes. A mix gets several runs if its share of the total time is longer.
    #[arg(long, default_value_t = 8)]
    run_minutes: u64,
    /// The binary under test. Default: `QUORATE_BIN`, or the one beside this program.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// The directory for results, reports, and the files of failed runs. Each invocation appends a line to `runs.jsonl`
    /// in it.
    #[arg(long, default_value = "jepsen-runs")]
    out: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Where {
    /// Images in the temporary directory.
    Disk,
    /// Images in shared memory: syncs take no time.
    Memory,
}

impl From<Where> for Medium {
    fn from(location: Where) -> Medium {
        match location {
            Where::Disk => Medium::Disk,
            Where::Memory => Medium::Memory,
        }
    }
}

/// What `--mixes` names.
#[derive(Debug, Clone, Copy)]
enum Chosen {
    /// Faults that share one cluster and one history.
    Faults(Mix),
    /// The mix of scenarios with this name. Each scenario has its own cluster.
    Scenarios(&'static str),
}

fn main() -> ExitCode {
    match run_faults(&Args::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("jepsen: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs everything. Returns false if a run failed.
fn run_faults(args: &Args) -> Result<bool> {
    if let Some(missing) = Testbed::missing() {
        bail!("this machine can't: {missing}");
    }
    let binary = args.binary.clone().map_or_else(process::quorate_binary, Ok)?;
    let seed = args.seed.unwrap_or_else(rand::random);
    let scenario_options = |seed, out_dir| ScenarioOptions {
        seed,
        binary: binary.clone(),
        medium: args.medium.into(),
        certificates: args.certificates,
        environment: Vec::new(),
        out_dir,
    };
    let mut totals = Totals::default();
    if !args.scenarios.is_empty() {
        let options = scenario_options(seed, std::path::absolute(&args.out)?);
        play_scenarios(args.scenarios.iter().copied(), &options, &mut totals)?;
        return Ok(totals.is_good());
    }
    let mixes = chosen(&args.mixes)?;
    let total = Duration::from_secs(60 * args.minutes);
    let one = Duration::from_secs(60 * args.run_minutes).min(total / mixes.len() as u32);
    let started = Instant::now();
    println!(
        "jepsen: seed {seed}, {} mixes, {} minutes",
        mixes.len(),
        args.minutes
    );

    // Each run of scenarios continues where the last one ended, so that every scenario has its turn.
    let mut mistakes = Scenario::round(seed).into_iter().cycle();
    let mut shortages = Scenario::round_of_full(seed).into_iter().cycle();
    for (number, mix) in (0u64..).zip(mixes.iter().cycle()) {
        if number >= mixes.len() as u64 && started.elapsed() + one / 2 >= total {
            break;
        }
        let out_dir =
            |name| anyhow::Ok(std::path::absolute(&args.out)?.join(format!("{seed}-{number:03}-{name}")));
        let mix = match *mix {
            Chosen::Faults(mix) => mix,
            Chosen::Scenarios(name) => {
                let scenarios = if name == full::NAME {
                    &mut shortages
                } else {
                    &mut mistakes
                };
                // If this is the only mix, it gets all the time.
                let end = if mixes.len() == 1 {
                    started + total
                } else {
                    Instant::now() + one
                };
                let mut begun = 0;
                let in_time = std::iter::from_fn(|| {
                    begun += 1;
                    (begun <= Scenario::KINDS || Instant::now() < end).then(|| scenarios.next())?
                });
                let options = scenario_options(seed.wrapping_add(1_000 * number), out_dir(name)?);
                play_scenarios(in_time, &options, &mut totals)?;
                continue;
            }
        };
        let out_dir = out_dir(mix.name)?;
        let crashes = mix.has_crash_points();
        let options = RunOptions {
            seed: seed.wrapping_add(number),
            duration: one.saturating_sub(AFTERMATH).max(MIN_FAULTS),
            mix,
            medium: args.medium.into(),
            rate: args.rate,
            certificates: args.certificates,
            // Only `quorate-mutant` has crash points.
            binary: if crashes {
                binary.with_file_name("quorate-mutant")
            } else {
                binary.clone()
            },
            environment: if crashes {
                vec![(
                    CRASH_FILE.to_owned(),
                    out_dir.join("crash-at").display().to_string(),
                )]
            } else {
                Vec::new()
            },
            out_dir,
        };
        one_run(&options, &mut totals);
    }
    let minutes = started.elapsed().as_secs() / 60;
    println!("\n{totals}");
    append(&args.out, &record(args, seed, minutes, &totals))?;
    Ok(totals.is_good())
}

fn one_run(options: &RunOptions, totals: &mut Totals) {
    let result = turn::take().and_then(|_turn| run(options));
    match result {
        Ok(result) => {
            println!("{result}");
            if !result.is_good() {
                println!("  kept in {}:", options.out_dir.display());
                result.troubles.iter().for_each(|what| println!("  {what}"));
                result
                    .shown
                    .iter()
                    .for_each(|(checker, what)| println!("  {checker}: {what}"));
            }
            totals.add(&result);
        }
        Err(error) => {
            println!("mix {} seed {}: VOID: {error:#}", options.mix.name, options.seed);
            totals.void += 1;
        }
    }
}

fn play_scenarios(
    scenarios: impl Iterator<Item = Scenario> + Send,
    options: &ScenarioOptions,
    totals: &mut Totals,
) -> Result<()> {
    let _turn = turn::take()?;
    operator::play_all(scenarios, options, |result| {
        println!("{result}");
        totals.add_scenario(&result);
    });
    Ok(())
}

fn scenario_named(name: &str) -> Result<Scenario> {
    Scenario::named(name).with_context(|| {
        let known: Vec<String> = Scenario::all().map(|scenario| scenario.to_string()).collect();
        format!("no such scenario; there are {}", known.join(", "))
    })
}

fn chosen(names: &str) -> Result<Vec<Chosen>> {
    if names == "all" {
        return Ok(ROTATION
            .map(Chosen::Faults)
            .into_iter()
            .chain([operator::NAME, full::NAME].map(Chosen::Scenarios))
            .collect());
    }
    let known = || ROTATION.map(|mix| mix.name).join(", ");
    let find = |name: &str| match name {
        operator::NAME => Ok(Chosen::Scenarios(operator::NAME)),
        full::NAME => Ok(Chosen::Scenarios(full::NAME)),
        _ => mixes::by_name(name).map(Chosen::Faults).with_context(|| {
            format!(
                "no mix {name:?}; there are {}, {}, {}, {}",
                known(),
                mixes::ARCHIVE.name,
                operator::NAME,
                full::NAME
            )
        }),
    };
    let mixes: Vec<Chosen> = names.split(',').map(find).collect::<Result<_>>()?;
    ensure!(!mixes.is_empty(), "no mix");
    Ok(mixes)
}

/// Returns the settings and the totals of the runs, for one line of JSON.
fn record(args: &Args, seed: u64, minutes: u64, totals: &Totals) -> Value {
    let commit = Command::new("git")
        .args(["rev-parse", "--short", "HEAD"])
        .output();
    let commit = commit.map(|out| String::from_utf8_lossy(&out.stdout).trim().to_owned());
    let medium = match args.medium {
        Where::Disk => "disk",
        Where::Memory => "memory",
    };
    json!({
        "date": jiff::ZonedDateTime::now().date().to_string(),
        "commit": commit.unwrap_or_else(|_| "?".to_owned()),
        "arguments": format!("--seed {seed} --minutes {} --mixes {} --medium {medium}", args.minutes, args.mixes),
        "certificates": args.certificates,
        "minutes": minutes,
        "totals": totals.to_json(),
    })
}

fn append(out: &Path, line: &Value) -> Result<()> {
    // Create the directory, because it doesn't exist if no run could begin.
    std::fs::create_dir_all(out)?;
    let path = out.join("runs.jsonl");
    let file = std::fs::File::options().create(true).append(true).open(&path);
    let mut file = file.with_context(|| format!("can't open {}", path.display()))?;
    Ok(writeln!(file, "{line}")?)
}
