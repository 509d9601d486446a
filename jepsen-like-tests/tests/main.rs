//! Fault tests of real clusters, and tests of their harness. `README.md` says what each module shows.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alerts;
mod all_killed;
mod availability;
mod bad_input;
mod balance;
mod certificates;
mod chaos;
mod checkers;
mod degraded;
mod deletion;
mod harness;
mod leader_loss;
mod lifecycle;
mod limits;
mod log_senders;
mod membership;
mod migration;
mod operator;
mod peers;
mod push_down;
mod queries;
mod query_cache;
mod real_prometheus;
mod records;
mod snapshots;
mod takeover;
mod testbed;
mod testbed_disks;
mod testbed_wire;
mod traced_services;
mod wrong_clock;
