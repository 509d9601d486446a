//! One test for each hazard of the consensus library that this crate guards against. Each test fails without its guard.

mod durability;
mod flow;
mod leadership;
mod no_quorum;
mod stalled_device;
