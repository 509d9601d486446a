//! Nodes join, are drained, are removed and die, in a cluster of real processes with certificates and under load.
//!
//! Each scenario is a series of changes in a run, which ends with all checkers. [`load`] and [`nine`] measure the
//! changes, and [`kills`] interrupts them.

mod change;
mod figures;
pub mod kills;
pub mod load;
mod machines;
pub mod nine;
mod run;
mod steps;
mod survey;

pub use machines::Programs;
