//! Notifications as mail servers and services get them, and beside those of the real Alertmanager.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alertmanager;
mod differences;
mod groups;
mod incidentio;
mod jira;
mod mail;
mod mocks;
mod sns;
