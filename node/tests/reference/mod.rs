//! Generates the reference pages and the example configuration from the code, and compares them with the files.

mod agent_metrics;
mod commands;
mod configuration;
mod exposition;
mod generated;
mod metrics;
