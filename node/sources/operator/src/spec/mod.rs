//! Converts the fields in the `spec` of an object to the corresponding keys of Prometheus and Alertmanager.

mod fields;
mod references;

pub(crate) use fields::{Fields, Keys, UNKNOWN, put, snake_case};
pub(crate) use references::References;
