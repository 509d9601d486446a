//! Checks of the repository itself. They link none of our crates, so they are built in seconds.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod architecture;
mod crates;
mod cycles;
mod documentation;
mod features;
mod first_build;
mod licences;
mod modules;
mod planted_bugs;
mod profiled;
mod repository;
mod shared_target;
mod sizes;
mod test_layout;
mod tokens;
mod words;
