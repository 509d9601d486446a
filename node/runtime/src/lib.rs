//! What the tasks of a node need from the process: the clock, timers, and ways to do long work, such as
//! decompression, without blocking other tasks.

mod clock;
mod priority;
mod rounds;
mod turns;
mod unpack;
mod worker;

pub use clock::{Clock, SystemClock};
pub use priority::{at_low_priority, lower_priority, off_worker_at_low_priority};
pub use rounds::{next_round, round_time, unix_time, until_multiple};
pub use turns::TenantTurns;
pub use unpack::{Encoding, LARGE_BODY_BYTES, MemoryAccount, UnpackError};
pub use worker::off_worker;
