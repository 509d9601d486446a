//! Compiles the text of a TraceQL query to a [`Program`].

mod conditions;
mod lexer;
mod literals;
mod metrics;
mod parser;
mod stages;

use crate::error::QueryError;
use crate::function::MetricsProgram;
use crate::program::Program;
use crate::property::Property;

pub(crate) use metrics::attribute_label;

pub(crate) fn compile(query: &str) -> Result<Program, QueryError> {
    stages::check(query, &parser::parse(query)?)
}

pub(crate) fn compile_metrics(query: &str) -> Result<(Program, MetricsProgram), QueryError> {
    metrics::check(query, &parser::parse(query)?)
}

/// Reads the name of one attribute or intrinsic.
pub(crate) fn property(name: &str) -> Result<Property, QueryError> {
    let parsed = parser::parse(name)?;
    let mut checker = conditions::Checker::new(name);
    match parsed.hints.first() {
        Some(hint) => Err(checker.misplaced(hint, "only an attribute or an intrinsic")),
        None => checker.property(&parsed.root),
    }
}
