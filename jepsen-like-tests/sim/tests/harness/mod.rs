//! Tests of the simulation itself: its disks, its processes and the rules of its observer.

mod disk;
mod retention;
mod rules;
mod runtime;
