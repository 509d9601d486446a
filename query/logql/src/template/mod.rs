//! The templates of `line_format` and `label_format`.

mod format;
mod functions;
mod numbers;
mod strings;

pub(crate) use format::Format;
pub(crate) use functions::LineFunctions;
