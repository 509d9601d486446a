//! The simulation itself: its disks, its processes, its rules.

mod disk;
mod keeping;
mod rules;
mod runtime;
