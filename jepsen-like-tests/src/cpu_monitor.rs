//! Records which processes used the machine's processors, so that checkers can distinguish a starved machine from a
//! stalled cluster.
//!
//! The run consists of this process and its descendants. `/proc/pressure/cpu` is of no use here, because it doesn't say
//! who has waited for whom.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{read_dir, read_to_string};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::thread::{CpuSet, sched_getaffinity};

use crate::ProcStat;
use crate::history::{Action, CpuSample, Recorder, Stage};
use crate::report::say;

/// The time between two samples. The shortest time bound of a checker spans five samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// Adds a [`CpuSample`] to a history every second, until it is dropped.
#[derive(Debug)]
pub struct CpuMonitor {
    _stop: Sender<()>,
}

impl CpuMonitor {
    /// Starts the monitor. If the kernel lacks a counter, the history gets no samples, so checkers never attribute a
    /// missed time bound to starvation.
    pub fn start(recorder: &Recorder) -> CpuMonitor {
        let (stop, stopped) = mpsc::channel();
        let recorder = recorder.clone();
        std::thread::spawn(move || {
            if let Err(error) = record(&recorder, &stopped) {
                say(format_args!("starvation can't be measured: {error:#}"));
            }
        });
        CpuMonitor { _stop: stop }
    }
}

fn record(recorder: &Recorder, stopped: &Receiver<()>) -> Result<()> {
    read_to_string("/proc/self/schedstat").context("can't read /proc/self/schedstat")?;
    let tick_us = 1_000_000 / rustix::param::clock_ticks_per_second();
    let mut before = Counters::read(recorder.now_us())?;
    while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let now = Counters::read(recorder.now_us())?;
        recorder.record(Stage::Info, Action::Cpu(now.since(&before, tick_us)));
        before = now;
    }
    Ok(())
}

/// The kernel's counters at one moment.
#[derive(Debug, Clone, Default)]
struct Counters {
    time_us: u64,
    machine: Machine,
    own_pid: u32,
    processes: BTreeMap<u32, ProcStat>,
    /// For each descendant of this process, how long each of its threads has waited for a processor.
    waited_ns: BTreeMap<u32, BTreeMap<u32, u64>>,
}

impl Counters {
    fn read(time_us: u64) -> Result<Counters> {
        let allowed = sched_getaffinity(None).context("can't read the affinity")?;
        let stat = read_to_string("/proc/stat").context("can't read /proc/stat")?;
        let machine = Machine::parse(&stat, |cpu| cpu < CpuSet::MAX_CPU && allowed.is_set(cpu));
        let processes = read_each("/proc", "stat", ProcStat::parse);
        let own_pid = std::process::id();
        let run_delay_ns = |schedstat: &str| schedstat.split(' ').nth(1)?.parse().ok();
        let threads = |pid| {
            (
                pid,
                read_each(&format!("/proc/{pid}/task"), "schedstat", run_delay_ns),
            )
        };
        Ok(Counters {
            time_us,
            machine: machine.context("/proc/stat lists none of this process's processors")?,
            own_pid,
            waited_ns: descendants(&processes, own_pid)
                .into_iter()
                .map(threads)
                .collect(),
            processes,
        })
    }

    /// Returns the sample for the time since `before`. The difference is taken for each process and thread, because a
    /// sum would decrease when one exits.
    fn since(&self, before: &Counters, tick_us: u64) -> CpuSample {
        let mut nodes_ticks = 0;
        let mut inside_ticks = 0;
        for (pid, process) in &self.processes {
            let earlier_ticks = before.processes.get(pid).map_or(0, |earlier| earlier.ticks);
            let ticks = process.ticks.saturating_sub(earlier_ticks);
            let is_node = self.waited_ns.contains_key(pid);
            if is_node {
                nodes_ticks += ticks;
            }
            if is_node || process.is_kernel || *pid == self.own_pid {
                inside_ticks += ticks;
            }
        }
        let waited_ns = self.waited_ns.iter().map(|(pid, threads)| {
            let earlier_ns = |thread: &u32| before.waited_ns.get(pid)?.get(thread).copied();
            let threads = threads.iter();
            threads
                .map(|(thread, ns)| ns.saturating_sub(earlier_ns(thread).unwrap_or(0)))
                .sum::<u64>()
        });
        // All other busy time counts as outside the run. It includes processes that were too short-lived to be listed,
        // such as those of a compiler.
        let busy_ticks = self.machine.busy_ticks.saturating_sub(before.machine.busy_ticks);
        CpuSample {
            since_us: before.time_us,
            cpus: self.machine.cpus,
            nodes_us: nodes_ticks * tick_us,
            waited_us: waited_ns.max().unwrap_or(0) / 1_000,
            outside_us: busy_ticks.saturating_sub(inside_ticks) * tick_us,
            steal_us: self
                .machine
                .steal_ticks
                .saturating_sub(before.machine.steal_ticks)
                * tick_us,
        }
    }
}

/// Sums over processors, from `/proc/stat`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Machine {
    cpus: u64,
    /// The busy time, not counting interrupts. They are left out because they handle the run's own network packets.
    busy_ticks: u64,
    steal_ticks: u64,
}

impl Machine {
    fn parse(stat: &str, is_allowed: impl Fn(usize) -> bool) -> Option<Machine> {
        let mut machine = Machine::default();
        for (name, rest) in stat.lines().filter_map(|line| line.split_once(' ')) {
            let cpu = name.strip_prefix("cpu").and_then(|number| number.parse().ok());
            if !cpu.is_some_and(&is_allowed) {
                continue;
            }
            let ticks: Vec<u64> = rest
                .split_whitespace()
                .map_while(|ticks| ticks.parse().ok())
                .collect();
            let [user, nice, system, _idle, _iowait, _irq, _softirq, steal] = *ticks.first_chunk()?;
            machine.cpus += 1;
            machine.busy_ticks += user + nice + system;
            machine.steal_ticks += steal;
        }
        (machine.cpus > 0).then_some(machine)
    }
}

/// Parses `file` in the subdirectory of each process or thread in `directory`. Processes and threads that exit
/// meanwhile are left out.
fn read_each<T>(directory: &str, file: &str, parse: impl Fn(&str) -> Option<T>) -> BTreeMap<u32, T> {
    let entries = read_dir(directory).into_iter().flatten().flatten();
    let parsed = entries.filter_map(|entry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        Some((id, parse(&read_to_string(entry.path().join(file)).ok()?)?))
    });
    parsed.collect()
}

fn descendants(processes: &BTreeMap<u32, ProcStat>, root: u32) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    let mut parents = vec![root];
    while let Some(parent) = parents.pop() {
        for (pid, process) in processes {
            if process.parent == parent && found.insert(*pid) {
                parents.push(*pid);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;
    use crate::process::KillOnDrop;

    const TICK_US: u64 = 10_000;
    const OWN: u32 = 10;
    const NODE: u32 = 11;
    const COMPILER: u32 = 20;
    const KERNEL: u32 = 30;

    /// Returns counters in which each process has used `ticks`, and each of the node's threads has waited for the time
    /// in `waited_ns`.
    fn counters(ticks: u64, waited_ns: &[(u32, u64)]) -> Counters {
        let process = |pid| ProcStat {
            parent: if pid == NODE { OWN } else { 1 },
            is_kernel: pid == KERNEL,
            ticks,
            ..ProcStat::default()
        };
        Counters {
            time_us: 5,
            machine: Machine {
                cpus: 2,
                busy_ticks: 4 * ticks,
                steal_ticks: ticks / 10,
            },
            own_pid: OWN,
            processes: [OWN, NODE, COMPILER, KERNEL]
                .map(|pid| (pid, process(pid)))
                .into(),
            waited_ns: [(NODE, waited_ns.iter().copied().collect())].into(),
        }
    }

    #[test]
    fn only_the_time_of_other_programs_is_outside() {
        let before = counters(100, &[(1, 1_000), (2, 900_000)]);
        // Thread 2 has exited, and thread 3 is new.
        let now = counters(140, &[(1, 5_000), (3, 2_000)]);
        let expected = CpuSample {
            since_us: 5,
            cpus: 2,
            nodes_us: 400_000,
            waited_us: 6,
            outside_us: 400_000,
            steal_us: 40_000,
        };
        assert_eq!(now.since(&before, TICK_US), expected);
    }

    #[test]
    fn a_paused_or_killed_node_neither_runs_nor_waits() {
        let before = counters(100, &[(1, 900_000)]);
        let mut killed = before.clone();
        killed.processes.remove(&NODE);
        killed.waited_ns.clear();
        for now in [&before, &killed] {
            let sample = now.since(&before, TICK_US);
            assert_eq!([sample.nodes_us, sample.waited_us, sample.outside_us], [0; 3]);
        }
    }

    #[test]
    fn only_the_processors_of_the_run_are_summed() {
        let stat =
            "cpu  9 9 9 9 9 9 9 9 0 0\ncpu0 1 2 4 8 16 32 64 128 0 0\ncpu1 9 9 9 9 9 9 9 9 0 0\nctxt 5\n";
        let expected = Machine {
            cpus: 1,
            busy_ticks: 7,
            steal_ticks: 128,
        };
        assert_eq!(Machine::parse(stat, |cpu| cpu == 0), Some(expected));
        assert_eq!(Machine::parse(stat, |_| false), None);
    }

    #[test]
    fn a_child_of_this_process_belongs_to_the_run() {
        let child = KillOnDrop(Command::new("cat").stdin(Stdio::piped()).spawn().unwrap());
        let counters = Counters::read(0).unwrap();
        assert!(counters.waited_ns.contains_key(&child.0.id()));
        assert!(!counters.waited_ns.contains_key(&counters.own_pid));
        assert!(counters.machine.busy_ticks > 0);
    }
}
