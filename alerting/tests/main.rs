//! Integration tests of templates, and comparisons of notifications with a real Alertmanager.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alertmanager;
mod templates;
