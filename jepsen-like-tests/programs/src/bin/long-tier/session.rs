//! Runs a step in its own Unix session, so that all its processes can be found by their session id.
//!
//! A process group isn't enough, because nextest puts each test in a separate group. The reaper process of a testbed (a
//! cluster of real processes for fault tests) leaves the session, so that it survives the end of the step and can clean
//! up.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::process::{self, Process};
use quorate_jepsen_like_tests::{ProcStat, turn, wait};
use rustix::process::Signal;

use crate::journal::Outcome;
use crate::step::Step;

/// How long processes get to end after SIGTERM, and again after SIGKILL. It is longer than the 10 s that nextest gives
/// its tests.
const GRACE: Duration = Duration::from_secs(20);

/// Runs a step until it ends, exceeds its limit or `stop` is set. None of its processes is left afterwards.
pub(crate) fn execute(step: &Step, log: &Path, stop: &AtomicBool) -> Result<Outcome> {
    std::fs::write(log, format!("$ {}\n", step.command.join(" ")))
        .with_context(|| format!("can't write {}", log.display()))?;
    let mut output = File::options().append(true).open(log)?;
    let mut command = Command::new("setsid");
    command.args(&step.command);
    // Keep Python from writing its caches into the checkout, because that would change the key of the results.
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    command.env(turn::LOCK_VARIABLE, log.with_extension("lock"));
    let mut leader = Process::spawn_with_output(&step.name, command, output.try_clone()?, log)?;
    let outcome = await_outcome(&mut leader, step.limit, stop);
    let remaining = members(leader.pid())?;
    if !remaining.is_empty() {
        end(leader.pid())?;
        writeln!(output, "long-tier: ended the remaining processes {remaining:?}")?;
    }
    outcome
}

fn await_outcome(leader: &mut Process, limit: Duration, stop: &AtomicBool) -> Result<Outcome> {
    let deadline = Instant::now() + limit;
    // Exceeding the limit is an outcome of the step, and not an error of the runner. So the closure returns that
    // outcome at the deadline, before `wait::until` times out.
    wait::until("the end of the step", limit + GRACE, || {
        let outcome = match leader.try_wait()? {
            Some(status) if status.success() => Outcome::Passed,
            _ if stop.load(Ordering::Relaxed) => Outcome::Stopped,
            Some(status) => Outcome::Failed {
                reason: status.to_string(),
            },
            None => {
                ensure!(Instant::now() >= deadline, "it still runs");
                Outcome::Failed {
                    reason: format!("exceeded its limit of {limit:?}"),
                }
            }
        };
        Ok(outcome)
    })
}

/// Ends all processes of a session: with SIGTERM, so that scripts clean up, and then with SIGKILL.
fn end(session: u32) -> Result<()> {
    let signal_all = |signal| -> Result<()> {
        for pid in members(session)? {
            // Ignore errors, which mean that the process has just ended. A process that survives is reported below.
            let _ended = process::send(pid, signal);
        }
        Ok(())
    };
    let ensure_empty = || -> Result<()> {
        let remaining = members(session)?;
        ensure!(remaining.is_empty(), "{remaining:?} still run");
        Ok(())
    };
    let what = "the end of the step's processes";
    signal_all(Signal::TERM)?;
    wait::until(what, GRACE, ensure_empty).or_else(|_| {
        wait::until(what, GRACE, || {
            signal_all(Signal::KILL)?;
            ensure_empty()
        })
    })
}

/// Returns the running processes of a session. The session's leader is included even before it has called `setsid`.
fn members(session: u32) -> Result<Vec<u32>> {
    let entries = std::fs::read_dir("/proc").context("can't list processes")?;
    let is_member = |pid: &u32| {
        ProcStat::of(*pid)
            .is_some_and(|stat| !stat.has_ended() && (*pid == session || stat.session == session))
    };
    Ok(entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(is_member)
        .collect())
}
