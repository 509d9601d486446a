//! The signature and the properties of each PromQL function.
//!
//! To add a function, add a row to the module `table`. The row either takes its facts from a constant in the module
//! `families`, or lists its own. It also names a variant in the module `evaluation`, for which the compiler then
//! requires an implementation.

mod evaluation;
mod facts;
mod families;
mod table;

use crate::ast::ValueType;

pub use evaluation::{
    Adjustment, BaselineFunction, Comparison, DatePart, Evaluation, HistogramFunction, NumberFunction,
    ScalarFunction, VectorFunction, WindowFunction,
};
pub use facts::{Facts, HistogramUse, Results, SelectorUse, StartTimeUse, TimeUse};
pub use table::FUNCTIONS;

/// How often the last listed argument of a function may occur.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Variadic {
    /// The function takes exactly the listed arguments.
    Fixed,
    /// The last listed argument may be missing, or occur up to this many times.
    UpTo(usize),
    /// The last listed argument may be missing or repeated without limit.
    Unlimited,
}

/// A function.
#[derive(PartialEq, Eq, Debug)]
pub struct FunctionSpec {
    /// The name in PromQL.
    pub name: &'static str,
    /// The types of the arguments; the last one repeats as `variadic` says.
    pub arg_types: &'static [ValueType],
    /// How often the last argument may occur.
    pub variadic: Variadic,
    /// What a call evaluates to.
    pub return_type: ValueType,
    /// Whether Prometheus hides the function behind a feature flag.
    pub experimental: bool,
    /// The properties of the function that planning relies on.
    pub facts: Facts,
    /// Which code evaluates the function.
    pub evaluation: Evaluation,
}

impl FunctionSpec {
    /// Whether the function compares series with their past, and so evaluates its first argument over the past weeks.
    pub fn has_baseline(&self) -> bool {
        matches!(self.evaluation, Evaluation::Baseline(_))
    }

    /// Whether the function is Quorate's own, which Prometheus doesn't know.
    pub fn is_extension(&self) -> bool {
        matches!(
            self.evaluation,
            Evaluation::Baseline(_) | Evaluation::Comparison(_)
        )
    }
}

/// The function with this name, which is case-sensitive.
pub fn find_function(name: &str) -> Option<&'static FunctionSpec> {
    FUNCTIONS
        .binary_search_by(|spec| spec.name.cmp(name))
        .ok()
        .map(|index| &FUNCTIONS[index])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_and_every_name_is_found() {
        assert!(FUNCTIONS.is_sorted_by(|a, b| a.name < b.name));
        for spec in FUNCTIONS {
            assert_eq!(find_function(spec.name), Some(spec));
        }
        assert_eq!(find_function("Rate"), None);
    }

    #[test]
    fn no_two_functions_are_evaluated_by_the_same_code() {
        for (index, spec) in FUNCTIONS.iter().enumerate() {
            let same = FUNCTIONS[..index]
                .iter()
                .find(|other| other.evaluation == spec.evaluation);
            assert_eq!(same.map(|other| other.name), None, "{}", spec.name);
        }
    }
}
