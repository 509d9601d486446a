//! Tests groups of three replicas in one process. All tests are in one binary, because compiling the code of a group
//! takes two minutes.

#![allow(clippy::unwrap_used)] // clippy knows test functions only, not what they call

mod assumptions;
mod bootstrap;
mod cluster;
mod departure;
mod hazards;
mod lanes;
mod matching;
mod progress;
mod quiescence;
mod reads;
mod simulated;
mod support;
mod torn_log;
mod transfers;

use quorate_raft_log::{TokioRuntime, WriterMode};

type Rt = TokioRuntime;
const THREAD: WriterMode = WriterMode::Thread;
