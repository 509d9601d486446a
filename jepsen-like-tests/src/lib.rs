//! Black-box tests of real `quorate` processes: load, faults, and a check of what survived.
//!
//! A test starts a cluster ([`cluster`]) and puts load on it ([`workload`]), recording every write and its outcome
//! ([`history`]). It injects faults, heals them, reads everything back ([`readback`]) and checks the result
//! ([`checker`], [`failover`]). A write with an unknown outcome counts as neither stored nor lost.
//!
//! The fault suite runs on a [`testbed`], where nodes have networks, disks and clocks that can be broken. A [`nemesis`]
//! breaks them according to a seeded plan. A [`run`] covers everything from starting the testbed to the verdict, and
//! the program `jepsen` adds up the results of runs.

pub mod agents;
pub mod availability;
pub mod certificates;
pub mod checker;
pub mod cluster;
pub mod cpu_monitor;
pub mod failover;
pub mod history;
pub mod http;
pub mod lines;
pub mod membership;
pub mod mutants;
pub mod nemesis;
pub mod operator;
pub mod peers;
pub mod prometheus;
pub mod readback;
pub mod remote_write;
pub mod report;
pub mod report_html;
pub mod retention;
pub mod run;
pub mod server;
pub mod spans;
pub mod store;
pub mod test_programs;
pub mod testbed;
pub mod turn;
pub mod upgrade;
pub mod values;
pub mod workload;

pub use quorate_test_support::{ProcStat, command, ports, process, wait};
pub use workload::probes;
