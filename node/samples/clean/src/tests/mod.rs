//! Cleaners of several nodes, in virtual time.

mod aggregation;
mod deduplication;
mod files;
mod lines;
mod world;
