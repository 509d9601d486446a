//! The table of all functions.

use super::evaluation::{
    Adjustment::*, BaselineFunction::*, Comparison::*, DatePart::*, Evaluation, Evaluation::*,
    HistogramFunction::*, NumberFunction::*, ScalarFunction::*, VectorFunction::*, WindowFunction::*,
};
use super::families::*;
use super::{Facts, FunctionSpec, Variadic, Variadic::*};
use crate::ast::ValueType;
use crate::ast::ValueType::{Matrix as M, Scalar as S, String as T, Vector as V};

const fn stable(
    name: &'static str,
    arg_types: &'static [ValueType],
    variadic: Variadic,
    facts: Facts,
    evaluation: Evaluation,
) -> FunctionSpec {
    FunctionSpec {
        name,
        arg_types,
        variadic,
        return_type: if matches!(evaluation, Scalar(_)) { S } else { V },
        experimental: false,
        facts,
        evaluation,
    }
}

const fn experimental(
    name: &'static str,
    arg_types: &'static [ValueType],
    variadic: Variadic,
    facts: Facts,
    evaluation: Evaluation,
) -> FunctionSpec {
    FunctionSpec {
        experimental: true,
        ..stable(name, arg_types, variadic, facts, evaluation)
    }
}

/// Every function, sorted by name.
#[rustfmt::skip]
pub static FUNCTIONS: &[FunctionSpec] = &[
    stable("abs", &[V], Fixed, EACH_SERIES, Number(Abs)),
    stable("absent", &[V], Fixed, OF_ALL, Vector(Absent)),
    stable("absent_over_time", &[M], Fixed, OF_ALL, Vector(AbsentOverTime)),
    stable("acos", &[V], Fixed, EACH_SERIES, Number(Acos)),
    stable("acosh", &[V], Fixed, EACH_SERIES, Number(Acosh)),
    stable("anomaly_expected", &[V], Fixed, COMPARING, Baseline(Expected)),
    stable("anomaly_lower", &[V], Fixed, COMPARING, Baseline(Lower)),
    stable("anomaly_score", &[V], Fixed, COMPARING, Baseline(Score)),
    stable("anomaly_upper", &[V], Fixed, COMPARING, Baseline(Upper)),
    stable("asin", &[V], Fixed, EACH_SERIES, Number(Asin)),
    stable("asinh", &[V], Fixed, EACH_SERIES, Number(Asinh)),
    stable("atan", &[V], Fixed, EACH_SERIES, Number(Atan)),
    stable("atanh", &[V], Fixed, EACH_SERIES, Number(Atanh)),
    stable("avg_over_time", &[M], Fixed, EACH_SERIES, Window(AvgOverTime)),
    stable("ceil", &[V], Fixed, EACH_SERIES, Number(Ceil)),
    stable("changes", &[M], Fixed, CHANGES, Window(Changes)),
    stable("clamp", &[V, S, S], Fixed, EACH_SERIES, Adjustment(Clamp)),
    stable("clamp_max", &[V, S], Fixed, EACH_SERIES, Adjustment(ClampMax)),
    stable("clamp_min", &[V, S], Fixed, EACH_SERIES, Adjustment(ClampMin)),
    stable("correlation_over_time", &[M, M], Fixed, COMPARING, Comparison(Correlation)),
    stable("cos", &[V], Fixed, EACH_SERIES, Number(Cos)),
    stable("cosh", &[V], Fixed, EACH_SERIES, Number(Cosh)),
    stable("count_over_time", &[M], Fixed, EACH_SERIES, Window(CountOverTime)),
    stable("covariance_over_time", &[M, M], Fixed, COMPARING, Comparison(Covariance)),
    stable("day_of_month", &[V], UpTo(1), AT_STEP, Date(DayOfMonth)),
    stable("day_of_week", &[V], UpTo(1), AT_STEP, Date(DayOfWeek)),
    stable("day_of_year", &[V], UpTo(1), AT_STEP, Date(DayOfYear)),
    stable("days_in_month", &[V], UpTo(1), AT_STEP, Date(DaysInMonth)),
    stable("deg", &[V], Fixed, EACH_SERIES, Number(Deg)),
    stable("delta", &[M], Fixed, DELTA, Window(Delta)),
    stable("deriv", &[M], Fixed, EACH_SERIES, Window(Deriv)),
    experimental("double_exponential_smoothing", &[M, S, S], Fixed, EACH_SERIES, Window(DoubleExponentialSmoothing)),
    experimental("end", &[], Fixed, OF_QUERY, Scalar(End)),
    stable("exp", &[V], Fixed, EACH_SERIES, Number(Exp)),
    stable("first_over_time", &[M], Fixed, CHOICE, Window(FirstOverTime)),
    stable("floor", &[V], Fixed, EACH_SERIES, Number(Floor)),
    stable("forecast", &[V, S], Fixed, COMPARING, Baseline(Forecast)),
    stable("histogram_avg", &[V], Fixed, OF_TOTALS, Histogram(Avg)),
    stable("histogram_count", &[V], Fixed, OF_TOTALS, Histogram(Count)),
    stable("histogram_fraction", &[S, S, V], Fixed, ANY_HISTOGRAM, Vector(HistogramFraction)),
    stable("histogram_quantile", &[S, V], Fixed, ANY_HISTOGRAM, Vector(HistogramQuantile)),
    experimental("histogram_quantiles", &[V, T, S, S], UpTo(9), ANY_HISTOGRAM, Vector(HistogramQuantiles)),
    stable("histogram_stddev", &[V], Fixed, OF_BUCKETS, Histogram(Stddev)),
    stable("histogram_stdvar", &[V], Fixed, OF_BUCKETS, Histogram(Stdvar)),
    stable("histogram_sum", &[V], Fixed, OF_TOTALS, Histogram(Sum)),
    stable("hour", &[V], UpTo(1), AT_STEP, Date(Hour)),
    stable("idelta", &[M], Fixed, EACH_SERIES, Window(Idelta)),
    stable("increase", &[M], Fixed, RATE, Window(Increase)),
    experimental("info", &[V, V], UpTo(1), INFO, Vector(Info)),
    stable("irate", &[M], Fixed, IRATE, Window(Irate)),
    stable("label_join", &[V, T, T, T], Unlimited, RELABELLING, Vector(LabelJoin)),
    stable("label_replace", &[V, T, T, T, T], Fixed, RELABELLING, Vector(LabelReplace)),
    stable("last_over_time", &[M], Fixed, CHOICE, Window(LastOverTime)),
    stable("ln", &[V], Fixed, EACH_SERIES, Number(Ln)),
    stable("log10", &[V], Fixed, EACH_SERIES, Number(Log10)),
    stable("log2", &[V], Fixed, EACH_SERIES, Number(Log2)),
    experimental("mad_over_time", &[M], Fixed, EACH_SERIES, Window(MadOverTime)),
    experimental("max_of", &[S, S], Fixed, OF_ALL, Scalar(MaxOf)),
    stable("max_over_time", &[M], Fixed, EACH_SERIES, Window(MaxOverTime)),
    experimental("min_of", &[S, S], Fixed, OF_ALL, Scalar(MinOf)),
    stable("min_over_time", &[M], Fixed, EACH_SERIES, Window(MinOverTime)),
    stable("minute", &[V], UpTo(1), AT_STEP, Date(Minute)),
    stable("month", &[V], UpTo(1), AT_STEP, Date(Month)),
    stable("outlier_score", &[M], Fixed, COMPARING, Comparison(Outliers)),
    stable("pi", &[], Fixed, OF_ALL, Scalar(Pi)),
    stable("predict_linear", &[M, S], Fixed, AT_STEP, Window(PredictLinear)),
    stable("present_over_time", &[M], Fixed, EACH_SERIES, Window(PresentOverTime)),
    stable("quantile_over_time", &[S, M], Fixed, EACH_SERIES, Window(QuantileOverTime)),
    stable("rad", &[V], Fixed, EACH_SERIES, Number(Rad)),
    experimental("range", &[], Fixed, OF_QUERY, Scalar(Range)),
    stable("rate", &[M], Fixed, RATE, Window(Rate)),
    stable("resets", &[M], Fixed, RESETS, Window(Resets)),
    stable("round", &[V, S], UpTo(1), EACH_SERIES, Adjustment(Round)),
    stable("scalar", &[V], Fixed, OF_ALL, Scalar(FromVector)),
    stable("sgn", &[V], Fixed, EACH_SERIES, Number(Sgn)),
    stable("sin", &[V], Fixed, EACH_SERIES, Number(Sin)),
    stable("sinh", &[V], Fixed, EACH_SERIES, Number(Sinh)),
    stable("sort", &[V], Fixed, SORTING, Vector(Sort)),
    experimental("sort_by_label", &[V, T], Unlimited, SORTING, Vector(SortByLabel)),
    experimental("sort_by_label_desc", &[V, T], Unlimited, SORTING, Vector(SortByLabelDesc)),
    stable("sort_desc", &[V], Fixed, SORTING, Vector(SortDesc)),
    stable("sqrt", &[V], Fixed, EACH_SERIES, Number(Sqrt)),
    experimental("start", &[], Fixed, OF_QUERY, Scalar(Start)),
    experimental("start_timestamp", &[V], Fixed, START_TIMESTAMP, Vector(StartTimestamp)),
    stable("stddev_over_time", &[M], Fixed, EACH_SERIES, Window(StddevOverTime)),
    stable("stdvar_over_time", &[M], Fixed, EACH_SERIES, Window(StdvarOverTime)),
    experimental("step", &[], Fixed, OF_QUERY, Scalar(Step)),
    stable("sum_over_time", &[M], Fixed, EACH_SERIES, Window(SumOverTime)),
    stable("tan", &[V], Fixed, EACH_SERIES, Number(Tan)),
    stable("tanh", &[V], Fixed, EACH_SERIES, Number(Tanh)),
    stable("time", &[], Fixed, TIME, Scalar(Time)),
    stable("timestamp", &[V], Fixed, TIMESTAMP, Vector(Timestamp)),
    experimental("ts_of_first_over_time", &[M], Fixed, EACH_SERIES, Window(TsOfFirstOverTime)),
    experimental("ts_of_last_over_time", &[M], Fixed, EACH_SERIES, Window(TsOfLastOverTime)),
    experimental("ts_of_max_over_time", &[M], Fixed, EACH_SERIES, Window(TsOfMaxOverTime)),
    experimental("ts_of_min_over_time", &[M], Fixed, EACH_SERIES, Window(TsOfMinOverTime)),
    stable("vector", &[S], Fixed, OF_ALL, Vector(FromScalar)),
    stable("year", &[V], UpTo(1), AT_STEP, Date(Year)),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const STABLE_IN_PROMETHEUS: &str = "abs absent absent_over_time acos acosh asin asinh atan atanh avg_over_time ceil \
        changes clamp clamp_max clamp_min cos cosh count_over_time day_of_month day_of_week day_of_year days_in_month deg \
        delta deriv exp first_over_time floor histogram_avg histogram_count histogram_fraction histogram_quantile \
        histogram_stddev histogram_stdvar histogram_sum hour idelta increase irate label_join label_replace last_over_time \
        ln log10 log2 max_over_time min_over_time minute month pi predict_linear present_over_time quantile_over_time rad \
        rate resets round scalar sgn sin sinh sort sort_desc sqrt stddev_over_time stdvar_over_time sum_over_time tan tanh \
        time timestamp vector year";
    const EXPERIMENTAL_IN_PROMETHEUS: &str = "double_exponential_smoothing end histogram_quantiles info mad_over_time max_of \
        min_of range sort_by_label sort_by_label_desc start start_timestamp step ts_of_first_over_time ts_of_last_over_time \
        ts_of_max_over_time ts_of_min_over_time";
    const OUR_OWN: &str = "anomaly_expected anomaly_lower anomaly_score anomaly_upper \
        correlation_over_time covariance_over_time forecast outlier_score";

    #[test]
    fn the_functions_are_those_of_prometheus_3_14_and_our_own() {
        for (is_experimental, names) in [(false, STABLE_IN_PROMETHEUS), (true, EXPERIMENTAL_IN_PROMETHEUS)] {
            let shared = FUNCTIONS
                .iter()
                .filter(|function| !OUR_OWN.split(' ').any(|name| name == function.name));
            let ours = shared.filter(|function| function.experimental == is_experimental);
            assert_eq!(
                BTreeSet::from_iter(ours.map(|function| function.name)),
                BTreeSet::from_iter(names.split(' '))
            );
        }
    }
}
