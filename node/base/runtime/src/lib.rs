//! What the tasks of a node need from the process: the clock, timers, a fair queue for tenants, and ways to do long
//! work, such as decompression, without blocking other tasks.

mod clock;
mod fair_queue;
mod rate_limits;
mod ticks;
mod unpack;
mod worker;

pub use clock::{Clock, SystemClock};
pub use fair_queue::{Bound, FairQueue, Permit, QueueError, QueueOptions, QueueStats, Reserve};
pub use quorate_lanes::{at_low_priority, lower_priority};
pub use rate_limits::RateLimits;
pub use ticks::{next_tick, tick_time, unix_time, until_multiple};
pub use unpack::{Encoding, LARGE_BODY_BYTES, MemoryAccount, UnpackError};
pub use worker::{off_worker, off_worker_at_low_priority};
