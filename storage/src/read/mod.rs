//! Selection of series and their samples.

pub(crate) mod extras;
pub(crate) mod select;
pub(crate) mod starts;
