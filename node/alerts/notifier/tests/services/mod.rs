//! Tests of notifications as mail servers and services get them, and comparisons with those of the real Alertmanager.

mod alertmanager;
mod differences;
mod groups;
mod incidentio;
mod jira;
mod mail;
mod mocks;
mod sns;
