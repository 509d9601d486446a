//! `label_replace` and `label_join`.

use quorate_series::{GoRegex, Labels, LabelsBuilder};

use crate::ast::Expr;
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::METRIC_NAME;
use crate::eval::relabel::relabel;
use crate::eval::vector::{Columns, Unlabelled, Vector};
use crate::value::EvalError;

/// A string argument's bytes.
fn bytes_of(argument: &Expr) -> Result<&[u8], EvalError> {
    match argument.without_parens() {
        Expr::String(literal) => Ok(&literal.value),
        _ => Err(EvalError::Execution("expected a string".to_owned())),
    }
}

/// Returns a string argument, which must be UTF-8, because it may become part of a label value.
pub(super) fn text_of<'q>(argument: &'q Expr, function: &str) -> Result<&'q str, EvalError> {
    std::str::from_utf8(bytes_of(argument)?)
        .map_err(|_| EvalError::Execution(format!("invalid UTF-8 in a string argument of {function}")))
}

/// A string argument that must be a label's name.
pub(super) fn name_of<'q>(argument: &'q Expr, what: &str, function: &str) -> Result<&'q str, EvalError> {
    let bytes = bytes_of(argument)?;
    match std::str::from_utf8(bytes) {
        Ok(name) if !name.is_empty() => Ok(name),
        _ => {
            let name = String::from_utf8_lossy(bytes);
            Err(EvalError::Execution(format!(
                "invalid {what} label name in {function}: {name}"
            )))
        }
    }
}

/// `label_replace(vector, destination, replacement, source, regex)`.
pub(super) fn replace<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    const FUNCTION: &str = "label_replace()";
    let pattern = text_of(&args[4], FUNCTION)?;
    let regex = GoRegex::new_anchored(pattern).map_err(|_| {
        EvalError::Execution(format!(
            "invalid regular expression in label_replace(): {pattern}"
        ))
    })?;
    let destination = name_of(&args[1], "destination", FUNCTION)?;
    let replacement = text_of(&args[2], FUNCTION)?;
    let source = text_of(&args[3], FUNCTION)?;
    let replace = regex
        .replacement(replacement)
        .map_err(|error| EvalError::Execution(format!("label_replace(): {error}")))?;
    let edit = |labels: &Labels| {
        let value = replace.of(labels.get(source).unwrap_or(""))?;
        Some(LabelsBuilder::from(labels).set(destination, &value).build())
    };
    edited(ctx, ctx.vector(&args[0], grid)?, destination, edit)
}

/// `label_join(vector, destination, separator, source, …)`.
pub(super) fn join<'q>(ctx: &'q Context<'q>, args: &'q [Expr], grid: Grid) -> Result<Vector<'q>, EvalError> {
    const FUNCTION: &str = "label_join()";
    let separator = text_of(&args[2], FUNCTION)?;
    let sources: Vec<&str> = args[3..]
        .iter()
        .map(|arg| name_of(arg, "source", FUNCTION))
        .collect::<Result<_, _>>()?;
    let destination = name_of(&args[1], "destination", FUNCTION)?;
    let edit = |labels: &Labels| {
        let values = sources.iter().map(|source| labels.get(source).unwrap_or(""));
        let value = values.collect::<Vec<_>>().join(separator);
        Some(LabelsBuilder::from(labels).set(destination, &value).build())
    };
    edited(ctx, ctx.vector(&args[0], grid)?, destination, edit)
}

/// Replaces the labels of each series for which `edit` returns new ones. A series that gets a metric name this way
/// keeps it, even if its name was due to be removed from the final result.
fn edited<'q>(
    ctx: &'q Context<'q>,
    vector: Vector<'q>,
    destination: &str,
    edit: impl Fn(&Labels) -> Option<Labels>,
) -> Result<Vector<'q>, EvalError> {
    let (mut labels, columns) = vector.split();
    let mut named = Vec::with_capacity(labels.len());
    for labels in &mut labels {
        let edited = edit(labels);
        named.push(edited.is_some() && destination == METRIC_NAME);
        if let Some(edited) = edited {
            *labels = edited;
        }
    }
    let named = named.into_iter();
    relabel(ctx, labels, Named { columns, named })
}

/// The columns of a vector in which some series were given a metric name.
struct Named<'q> {
    columns: Unlabelled<'q>,
    named: std::vec::IntoIter<bool>,
}

impl<'q> Columns<'q> for Named<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.columns.next(out)?;
        if self.named.next().unwrap_or_default() {
            out.set_loses_metadata(false);
        }
        Ok(())
    }
}
