//! A seeded simulation of the replicated core. It runs the production code of `raft-log`, its log device and `storage`
//! on one thread, in virtual time, over a network and disks that fail.
//!
//! A seed determines a [`plan`] of faults, clients and conditions. A [`run`](run::run()) carries the plan out in a
//! [`world`] of nodes. Every task belongs to a simulated process, which can be killed between any two polls of its
//! tasks ([`runtime`]). During the run, an [`observer`] checks invariants at every step against a simple [`model`] of
//! what a shard must hold. In the end all faults are healed, the group must serve again, and all data is read twice. A
//! failing run is [shrunk](shrink). Some plans run a group of [`records`] in place of the shard.
//!
//! `docs/internals/adr/0005-simulated-core.md` describes what the simulation can't detect.

mod availability;
pub mod batches;
pub mod clients;
pub mod command;
pub mod content;
pub mod disk;
pub mod extras;
pub mod impairments;
mod messages;
pub mod meta;
pub mod model;
pub mod move_counts;
pub mod moves;
pub mod nemesis;
pub mod network;
pub mod network_case;
pub mod observer;
pub mod operator;
pub mod plan;
mod quiescence;
pub mod random;
pub mod records;
pub mod replication;
pub mod run;
pub mod runtime;
pub mod seeds;
pub mod series;
pub mod shrink;
pub mod trace;
pub mod value;
mod violation;
mod votes;
pub mod world;

pub use world::{machine, node};
