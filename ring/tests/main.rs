//! Integration tests of slots and placement.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod corruption;
mod golden;
mod placement_properties;
mod planner;
mod table_properties;
