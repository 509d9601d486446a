//! `absent` and `absent_over_time`.

use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};

use super::range;
use crate::ast::{Call, Expr};
use crate::eval::bits::Bits;
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::METRIC_NAME;
use crate::eval::packed::Packed;
use crate::eval::range::RangeVector;
use crate::eval::relabel::Nameless;
use crate::eval::vector::{Columns, Ready, Vector};
use crate::part::PartSeries;
use crate::value::EvalError;

/// `absent(vector)`: 1 where no series has a sample.
pub(super) fn absent<'q>(
    ctx: &'q Context<'q>,
    argument: &'q Expr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let vector = ctx.vector(argument, grid)?;
    Vector::new(&ctx.memory, vec![labels_of(argument)], Absent { ctx, vector })
}

/// `absent_over_time(range vector)`: 1 where no series has a sample in its window.
pub(super) fn absent_over_time<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let argument = &call.args[0];
    let input = RangeVector::open(ctx, argument, grid, Some(call.func))?;
    range::absent_over_time(ctx, labels_of(argument), input, grid)
}

/// Computes `absent_over_time(argument)` from the answers of shards. `present` has the steps at which they found a
/// sample.
pub(in crate::eval) fn absent_from_parts<'q>(
    ctx: &'q Context<'q>,
    argument: &'q Expr,
    present: &[PartSeries],
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let _charge = ctx.memory.charge(Bits::bytes(grid.count), 0)?;
    let mut found = Bits::new(grid.count);
    for step in present.iter().flat_map(|series| &series.steps) {
        found.set(*step as usize);
    }
    let mut column = Column::new(&ctx.memory, grid.count)?;
    set_others(&found, &mut column);
    let columns = Ready::new(vec![Packed::of(&ctx.memory, &column)?]);
    Vector::new(&ctx.memory, vec![labels_of(argument)], Nameless { ctx, columns })
}

/// Overwrites `out` with a 1 at each step that is not in `found`.
fn set_others(found: &Bits, out: &mut Column<'_>) {
    out.clear();
    (0..out.len())
        .filter(|step| !found.get(*step))
        .for_each(|step| out.set(step, 1.0));
}

struct Absent<'q> {
    ctx: &'q Context<'q>,
    vector: Vector<'q>,
}

impl<'q> Columns<'q> for Absent<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let steps = out.len();
        let _charge = self.ctx.memory.charge(Bits::bytes(steps), 0)?;
        let mut found = Bits::new(steps);
        for _ in 0..self.vector.labels.len() {
            self.vector.next(out)?;
            found.union(out.present());
        }
        set_others(&found, out);
        Ok(())
    }
}

/// Returns the labels that the missing series would have, without the metric name. A label is set by its first `=`
/// matcher, and is removed again by any later matcher for the same label.
fn labels_of(argument: &Expr) -> Labels {
    let matchers: &[Matcher] = match argument.without_parens() {
        Expr::VectorSelector(selector) => &selector.matchers,
        Expr::MatrixSelector(matrix) => &matrix.selector.matchers,
        _ => &[],
    };
    let mut builder = LabelsBuilder::new();
    let mut set: Vec<&str> = Vec::new();
    for matcher in matchers.iter().filter(|matcher| matcher.name() != METRIC_NAME) {
        if matcher.op() == MatchOp::Eq && !set.contains(&matcher.name()) {
            builder.set(matcher.name(), matcher.value());
            set.push(matcher.name());
        } else {
            builder.del(matcher.name());
        }
    }
    builder.build()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(query: &str) -> String {
        labels_of(&crate::parse(query).unwrap()).to_string()
    }

    #[test]
    fn only_single_equalities_count() {
        assert_eq!(labels(r#"x{a="1", b!="2", c=~"3", d="4"}"#), r#"{a="1", d="4"}"#);
        assert_eq!(labels(r#"x{a="1", a="1", b="2"}[5m]"#), r#"{b="2"}"#);
        assert_eq!(labels(r#"x{a="1"} + 1"#), "{}");
    }
}
