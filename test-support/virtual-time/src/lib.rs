//! An async runtime for tests, which runs openraft repeatably.
//!
//! All tasks run on the thread that calls `block_on`. When none can run, the clock jumps to the next timer. Random
//! numbers come from the seed, and so does the order of tasks that are woken together.

mod clock;
mod executor;
mod instant;
mod join;
mod runtime;
mod timers;

pub use instant::SimInstant;
pub use join::{SimJoinError, SimJoinHandle};
pub use runtime::SimRuntime;
pub use timers::{Elapsed, SimSleep, SimTimeout};
