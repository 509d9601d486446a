//! The groups of the Pushgateway API. Each is a document of the meta group, so any node takes any push.
//!
//! A change first replaces the document, and then stores its samples at the document's time. Queries forget a sample
//! after some minutes, so the leader of the meta group writes all groups again, once in each interval.

mod gateway;
mod group;
mod histogram;
mod page;
#[cfg(test)]
mod tests;

pub use gateway::Pushgateway;
