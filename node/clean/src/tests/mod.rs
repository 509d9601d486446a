//! Cleaners of several nodes, in virtual time.

mod aggregation;
mod files;
mod pairs;
mod world;
