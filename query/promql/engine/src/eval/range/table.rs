//! Maps each function of a range vector to its kernel.

use std::sync::Arc;

use quorate_series::SampleColumns;

use super::counter::{Count, Instantaneous, Transition};
use super::extended::{AnchoredCount, Extended, boundary_of};
use super::extrapolated::Extrapolated;
use super::histograms;
use super::over_time::{self, Largest, Simple, SimpleHistograms, Smallest};
use super::regression::{Deriv, DoubleExponentialSmoothing, PredictLinear};
use super::spread::{self, MedianAbsoluteDeviation, Quantile};
use super::{CounterNames, InputLabels, Kernel, RangeVector, Rolling, Window};
use crate::ast::functions::{Results, WindowFunction};
use crate::ast::{Call, ValueType};
use crate::eval::context::Context;
use crate::eval::format::fixed_six;
use crate::eval::grid::Grid;
use crate::eval::relabel::nameless;
use crate::eval::scalar::{self, Scalar};
use crate::eval::vector::Vector;
use crate::value::EvalError;

/// Evaluates a function of a range vector.
// This function is not inlined, because nested calls recurse through its caller, and inlining would enlarge the
// caller's stack frame.
#[inline(never)]
pub(in crate::eval) fn call<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    function: WindowFunction,
) -> Result<Vector<'q>, EvalError> {
    use SimpleHistograms::{Alike, By, Ignored};
    use WindowFunction as Function;
    let simple = |looks_at_all, function: fn(&Window<'_>) -> f64, histograms| {
        let kernel = Simple {
            function,
            looks_at_all,
            histograms,
        };
        rolling(ctx, call, grid, kernel)
    };
    match function {
        Function::Rate => gain(ctx, call, grid, Gain::PerSecond),
        Function::Increase => gain(ctx, call, grid, Gain::OfCounter),
        Function::Delta => gain(ctx, call, grid, Gain::OfGauge),
        Function::Irate => rolling(ctx, call, grid, Instantaneous { is_rate: true }),
        Function::Idelta => rolling(ctx, call, grid, Instantaneous { is_rate: false }),
        Function::Changes => count(ctx, call, grid, Transition::CHANGE),
        Function::Resets => count(ctx, call, grid, Transition::RESET),
        Function::Deriv => rolling(ctx, call, grid, Deriv),
        Function::PredictLinear => {
            let seconds = Arc::new(scalar::evaluate(ctx, &call.args[1], grid)?);
            rolling(ctx, call, grid, PredictLinear { seconds })
        }
        Function::DoubleExponentialSmoothing => smooth(ctx, call, grid),
        Function::SumOverTime => simple(true, over_time::sum, By(histograms::sum)),
        Function::AvgOverTime => simple(true, over_time::avg, By(histograms::avg)),
        Function::CountOverTime => simple(false, over_time::count, Alike),
        Function::PresentOverTime => simple(false, over_time::present, Alike),
        Function::FirstOverTime => simple(false, over_time::first, By(histograms::first)),
        Function::LastOverTime => simple(false, over_time::last, By(histograms::last)),
        Function::StddevOverTime => simple(true, spread::standard_deviation, Ignored),
        Function::StdvarOverTime => simple(true, spread::variance, Ignored),
        Function::TsOfFirstOverTime => simple(false, over_time::timestamp_of_first, Alike),
        Function::TsOfLastOverTime => simple(false, over_time::timestamp_of_last, Alike),
        Function::TsOfMaxOverTime => simple(true, over_time::timestamp_of_max, Ignored),
        Function::TsOfMinOverTime => simple(true, over_time::timestamp_of_min, Ignored),
        Function::MaxOverTime => rolling(ctx, call, grid, Largest::default()),
        Function::MinOverTime => rolling(ctx, call, grid, Smallest::default()),
        Function::MadOverTime => rolling(ctx, call, grid, MedianAbsoluteDeviation::default()),
        Function::QuantileOverTime => {
            let kernel = Quantile {
                ctx,
                phi: Arc::new(scalar::evaluate(ctx, &call.args[0], grid)?),
                span: call.args[0].without_parens().span(),
                sliding: Default::default(),
            };
            rolling(ctx, call, grid, kernel)
        }
    }
}

/// What `rate`, `increase` and `delta` compute from a window.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gain {
    PerSecond,
    OfCounter,
    OfGauge,
}

#[inline(never)] // keeps the stack frames of nested expressions small
fn gain<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid, gain: Gain) -> Result<Vector<'q>, EvalError> {
    let input = open(ctx, call, grid)?;
    let is_counter = gain != Gain::OfGauge;
    let is_rate = gain == Gain::PerSecond;
    match boundary_of(&call.args[0]) {
        Some(boundary) => {
            let kernel = Extended {
                boundary,
                is_counter,
                range_seconds: is_rate.then_some(input.range_ms as f64 / 1000.0),
            };
            rolling_over(ctx, call, grid, input, kernel)
        }
        None => {
            let kernel = Extrapolated::new(is_counter, is_rate, input.range_ms);
            rolling_over(ctx, call, grid, input, kernel)
        }
    }
}

/// `changes` and `resets`.
#[inline(never)] // keeps the stack frames of nested expressions small
fn count<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    transition: Transition,
) -> Result<Vector<'q>, EvalError> {
    match boundary_of(&call.args[0]) {
        Some(_) => rolling(ctx, call, grid, AnchoredCount { transition }),
        None => rolling(ctx, call, grid, Count::new(transition)),
    }
}

/// `double_exponential_smoothing`.
#[inline(never)] // keeps the stack frames of nested expressions small
fn smooth<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<Vector<'q>, EvalError> {
    let smoothing = scalar::evaluate(ctx, &call.args[1], grid)?;
    let trend = scalar::evaluate(ctx, &call.args[2], grid)?;
    let input = open(ctx, call, grid)?;
    if !input.labels.is_empty() {
        check_factor("smoothing factor. Expected: 0 < sf < 1", &smoothing, grid)?;
        check_factor("trend factor. Expected: 0 < tf < 1", &trend, grid)?;
    }
    let kernel = DoubleExponentialSmoothing {
        smoothing: Arc::new(smoothing),
        trend: Arc::new(trend),
    };
    rolling_over(ctx, call, grid, input, kernel)
}

fn check_factor(what: &str, factor: &Scalar<'_>, grid: Grid) -> Result<(), EvalError> {
    let wrong = (0..grid.count)
        .map(|step| factor.get(step))
        .find(|factor| !(*factor > 0.0 && *factor < 1.0));
    match wrong {
        Some(factor) => Err(EvalError::Execution(format!(
            "invalid {what}, got: {}",
            fixed_six(factor)
        ))),
        None => Ok(()),
    }
}

/// The call's range vector.
fn open<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<RangeVector<'q>, EvalError> {
    let argument = call.args.iter().find(|arg| arg.value_type() == ValueType::Matrix);
    let argument = argument.ok_or_else(|| EvalError::Execution("expected a range vector".to_owned()))?;
    RangeVector::open(ctx, argument, grid, Some(call.func))
}

/// Slides `kernel` over the call's range vector.
#[inline(never)] // keeps the stack frames of nested expressions small
fn rolling<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    kernel: impl Kernel + 'q,
) -> Result<Vector<'q>, EvalError> {
    rolling_over(ctx, call, grid, open(ctx, call, grid)?, kernel)
}

/// Slides `kernel` over `input`.
#[inline(never)] // keeps the stack frames of nested expressions small
fn rolling_over<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    input: RangeVector<'q>,
    kernel: impl Kernel + 'q,
) -> Result<Vector<'q>, EvalError> {
    let labels = input.labels.clone();
    // Prometheus's annotations point at the first argument, even for `quantile_over_time`.
    let span = call
        .args
        .first()
        .map_or(call.span, |argument| argument.without_parens().span());
    let facts = &call.func.facts;
    let counters = facts.expects_counters.then_some(CounterNames {
        span,
        annotated: None,
    });
    let rolling = Rolling {
        ctx,
        grid,
        input: Arc::new(InputLabels {
            labels: input.labels,
            _charge: input.charge,
        }),
        times: input.times,
        range_ms: input.range_ms,
        outside_ms: input.outside_ms,
        kernel,
        span,
        counters,
        numbers: SampleColumns::new(),
    };
    let columns = rolling.over(input.samples);
    match facts.results {
        Results::Each { keeps_name: true } => Vector::new(&ctx.memory, labels, columns),
        _ => nameless(ctx, labels, columns),
    }
}
