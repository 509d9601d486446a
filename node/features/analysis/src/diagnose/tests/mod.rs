//! Diagnoses of made-up incidents.

mod doubts;
mod generated;
mod incidents;
mod line_store;
mod lines;
mod properties;
mod requests;
mod store;
mod times;
mod world;
