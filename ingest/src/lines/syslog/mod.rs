//! Reads syslog. `docs/reference/logs.md` says how a message becomes a line.

mod frames;
mod message;
mod reader;
mod rfc3164;
mod rfc5424;
mod times;

pub use frames::{Framer, MAX_FRAME_BYTES};
pub(super) use reader::decode_one;
pub use reader::{Frame, decode, level_of_severity};
pub use times::Zone;
