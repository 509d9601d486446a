//! Selection of series and their samples.

mod archived;
mod ended;
pub(crate) mod exemplars_and_metadata;
pub(crate) mod held;
mod labels;
pub(crate) mod select;
pub(crate) mod starts;
