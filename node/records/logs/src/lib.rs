//! Log lines in record groups (`docs/internals/adr/0036-lines.md`): the service that frontends call, and what a replica does
//! for it.

mod execute;
mod message;
mod metrics;
mod service;
mod signal;
mod token;

pub use service::Logs;
pub use signal::LINE_GROUPS;
