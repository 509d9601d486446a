//! Integration tests of the assembled node, mostly as real `quorate` processes.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod addresses;
mod advice;
mod alerts;
mod anomalies;
mod backup;
mod chart;
mod clients;
mod commands;
mod dashboards;
mod deploy;
mod diagnose;
mod disk_space;
mod escalation;
mod extras;
mod fairness;
mod grpc;
mod health;
mod histograms;
mod hostile;
mod image;
mod import_text;
mod joining;
mod large_traces;
mod lifecycle;
mod limits;
mod log_reader;
mod membership;
mod moving;
mod no_mutants;
mod open_files;
mod own_metrics;
mod pandas;
mod push;
mod query_memory;
mod reference;
mod released;
mod remote_write_2;
mod revisions;
mod rule_commands;
mod scraping;
mod support;
mod traces;
mod write_answers;
