//! The errors of parsing and executing templates.

use std::error::Error;
use std::fmt;

use quorate_series::GoRegexError;
use quorate_series::number::format_number;

use crate::value::Value;

/// The maximum length of an error message, in characters. Messages are truncated because they quote users' texts, which
/// may have any length.
const MAX_ERROR_CHARS: usize = 500;

/// Why a template can't be parsed or executed, with the template's name and the line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("template: {name}:{line}: {what}")]
pub struct TemplateError {
    name: String,
    line: u32,
    what: String,
    over_budget: bool,
}

impl TemplateError {
    /// An error at a line of the template `name`.
    pub fn at(name: &str, line: u32, what: impl fmt::Display) -> TemplateError {
        TemplateError {
            name: name.to_owned(),
            line,
            what: cut(&what.to_string(), MAX_ERROR_CHARS),
            over_budget: false,
        }
    }

    pub(crate) fn executing(name: &str, line: u32, error: &ExecError) -> TemplateError {
        TemplateError {
            over_budget: error.is_over_budget(),
            ..TemplateError::at(name, line, format_args!("executing {name:?}: {error}"))
        }
    }

    /// Whether the run exceeded its limit on steps, memory or output. The template may be correct, and may succeed with
    /// less data or larger [`Bounds`](crate::Bounds).
    pub fn is_over_budget(&self) -> bool {
        self.over_budget
    }
}

/// Why the execution of a template failed. Where Go has the same error, the message is Go's.
///
/// Variants are kept small, because every frame of the recursive execution holds results of this type.
#[derive(Debug, thiserror::Error)]
pub enum ExecError {
    /// The run exceeds its limit on steps.
    #[error("it takes more than {0} steps")]
    TooManySteps(u32),
    /// The run exceeds its limit on memory.
    #[error("its values take more than {0} bytes")]
    ValuesTooLarge(usize),
    /// The run exceeds its limit on output.
    #[error("it writes more than {0} bytes")]
    OutputTooLarge(usize),
    /// The run exceeds the depth that the stack allows.
    #[error("actions, calls and values nest more than {0} deep")]
    TooDeep(usize),
    /// A function or a method failed.
    #[error("error calling {name}: {source}")]
    Call {
        /// The name of the function or method.
        name: Box<str>,
        /// The error that it returned.
        source: Box<ExecError>,
    },
    /// A function that the user of this crate provides through `Functions` has failed.
    #[error("{0}")]
    Function(Box<dyn Error + Send + Sync>),
    /// `template` names an unknown template.
    #[error("template {0:?} not defined")]
    UndefinedTemplate(Box<str>),
    /// A variable has no value in this run.
    #[error("undefined variable {0:?}")]
    UndefinedVariable(Box<str>),
    /// A value has no such field or method.
    #[error("can't evaluate field {name} in type {of}")]
    NoField {
        /// The name of the field.
        name: Box<str>,
        /// The type of the value.
        of: &'static str,
    },
    /// A field is given arguments.
    #[error("{0} has arguments but cannot be invoked as function")]
    FieldWithArguments(Box<str>),
    /// A value that is not a function is given arguments.
    #[error("can't give argument to non-function of type {0}")]
    NotAFunction(&'static str),
    /// `call` was used. It always fails, because no value is a function.
    #[error("no value of a template is a function")]
    NotCallable,
    /// `range` is given a value without items.
    #[error("range can't iterate over a value of type {0}")]
    NotIterable(&'static str),
    /// A function is given too many or too few arguments.
    #[error("wrong number of args: want {want} got {got}")]
    ArgumentCount {
        /// The number of arguments that the function takes.
        want: usize,
        /// The number of arguments that it was given.
        got: usize,
    },
    /// A function that takes exactly one argument is given another number.
    #[error("wrong number of args: want 1")]
    NotOneArgument,
    /// A function that needs at least one argument is given none.
    #[error("wrong number of args: want at least 1 got 0")]
    NoArguments,
    /// The arguments have the wrong types.
    #[error("expected {0}")]
    Expected(&'static str),
    /// `eq` has fewer than two arguments.
    #[error("missing argument for comparison")]
    NothingToCompare,
    /// Values of this type have no order.
    #[error("invalid type for comparison")]
    NotComparable,
    /// Two values have different types.
    #[error("incompatible types for comparison")]
    IncompatibleTypes,
    /// `len` is given a value without a length.
    #[error("len of type {0}")]
    NoLength(&'static str),
    /// An index of `index` or `slice` is out of range.
    #[error("index out of range: {0}")]
    IndexOutOfRange(i64),
    /// `index` is given nil.
    #[error("index of untyped nil")]
    IndexOfNil,
    /// `index` is given a key that doesn't fit the value.
    #[error("can't index item of type {item} with {key}")]
    NotIndexable {
        /// The type of the value.
        item: &'static str,
        /// The type of the key.
        key: &'static str,
    },
    /// `slice` is given neither a list nor a text.
    #[error("can't slice item of type {0}")]
    NotSliceable(&'static str),
    /// An index of `slice` is not an integer.
    #[error("cannot index slice with type {0}")]
    SliceIndexType(&'static str),
    /// A slice ends before it starts.
    #[error("invalid slice index: {start} > {end}")]
    SliceBounds {
        /// The first index.
        start: usize,
        /// The second index.
        end: usize,
    },
    /// A key of `dict` has no value.
    #[error("dict requires an even number of arguments")]
    OddDictArguments,
    /// A key of `dict` is not a text.
    #[error("dict keys must be strings")]
    DictKey,
    /// A NaN or an infinity is to be written as JSON, which can't represent them.
    #[error("json: unsupported value: {}", format_number(*.0))]
    UnsupportedInJson(f64),
    /// A regular expression is invalid.
    #[error("{0}")]
    Regex(Box<GoRegexError>),
    /// Arithmetic on a time overflows.
    #[error("the time is outside of the years -9999 to 9999")]
    TimeOutOfRange,
    /// The time zone database has no such name.
    #[error("unknown time zone {0}")]
    UnknownTimeZone(Box<str>),
    /// A value can't be formatted.
    #[error("{0}")]
    Format(fmt::Error),
}

impl ExecError {
    /// Wraps the error of a function that the user of this crate provides through `Functions`.
    pub fn function(error: impl Error + Send + Sync + 'static) -> ExecError {
        ExecError::Function(Box::new(error))
    }

    fn is_over_budget(&self) -> bool {
        matches!(
            self,
            ExecError::TooManySteps(_) | ExecError::ValuesTooLarge(_) | ExecError::OutputTooLarge(_)
        )
    }

    /// Adds the name of the function that failed. An error about an exhausted budget is returned unchanged, because it
    /// is not that function's fault.
    pub(crate) fn in_call(self, name: &str) -> ExecError {
        if self.is_over_budget() {
            return self;
        }
        ExecError::Call {
            name: name.into(),
            source: Box::new(self),
        }
    }
}

/// Fails if a method that takes no arguments is given some.
pub(crate) fn check_no_arguments(arguments: &[Value]) -> Result<(), ExecError> {
    match arguments.len() {
        0 => Ok(()),
        got => Err(ExecError::ArgumentCount { want: 0, got }),
    }
}

/// Truncates a text to at most `longest` characters. A truncated text ends in an ellipsis.
pub fn cut(text: &str, longest: usize) -> String {
    if text.chars().count() <= longest {
        return text.to_owned();
    }
    let kept = text.chars().take(longest.saturating_sub(1));
    kept.chain(['…']).collect()
}
