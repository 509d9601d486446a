//! Maps functions to the code that evaluates them. Each enum here has one exhaustive `match`, in the engine module that
//! its documentation names. So a new function doesn't compile until it is implemented.

#![allow(missing_docs, reason = "each variant is named after its function")]

/// The kind of input that a function works on, and which function of that kind it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evaluation {
    /// A function from one number to another.
    Number(NumberFunction),
    /// A function of one number and some scalars.
    Adjustment(Adjustment),
    /// A function from one native histogram to a number.
    Histogram(HistogramFunction),
    /// A function that takes one number as a date, or uses the step's time if there is no argument.
    Date(DatePart),
    /// A function of the samples in a window of one series.
    Window(WindowFunction),
    /// A function that compares each series with its own past.
    Baseline(BaselineFunction),
    /// A function that compares the windows of several series.
    Comparison(Comparison),
    /// A function of whole vectors.
    Vector(VectorFunction),
    /// Any function that returns a scalar.
    Scalar(ScalarFunction),
}

/// See `eval::functions::math`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NumberFunction {
    Abs,
    Acos,
    Acosh,
    Asin,
    Asinh,
    Atan,
    Atanh,
    Ceil,
    Cos,
    Cosh,
    Deg,
    Exp,
    Floor,
    Ln,
    Log10,
    Log2,
    Rad,
    Sgn,
    Sin,
    Sinh,
    Sqrt,
    Tan,
    Tanh,
}

/// See `eval::functions::math`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Adjustment {
    Clamp,
    ClampMax,
    ClampMin,
    Round,
}

/// See `eval::functions::native`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HistogramFunction {
    Avg,
    Count,
    Stddev,
    Stdvar,
    Sum,
}

/// See `eval::functions::dates`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DatePart {
    DayOfMonth,
    DayOfWeek,
    DayOfYear,
    DaysInMonth,
    Hour,
    Minute,
    Month,
    Year,
}

/// See `eval::range::table`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WindowFunction {
    AvgOverTime,
    Changes,
    CountOverTime,
    Delta,
    Deriv,
    DoubleExponentialSmoothing,
    FirstOverTime,
    Idelta,
    Increase,
    Irate,
    LastOverTime,
    MadOverTime,
    MaxOverTime,
    MinOverTime,
    PredictLinear,
    PresentOverTime,
    QuantileOverTime,
    Rate,
    Resets,
    StddevOverTime,
    StdvarOverTime,
    SumOverTime,
    TsOfFirstOverTime,
    TsOfLastOverTime,
    TsOfMaxOverTime,
    TsOfMinOverTime,
}

/// See `eval::functions::baseline`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BaselineFunction {
    Expected,
    Forecast,
    Lower,
    Score,
    Upper,
}

/// See `eval::functions`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Comparison {
    Correlation,
    Covariance,
    Outliers,
}

/// See `eval::functions`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum VectorFunction {
    Absent,
    AbsentOverTime,
    HistogramFraction,
    HistogramQuantile,
    HistogramQuantiles,
    Info,
    LabelJoin,
    LabelReplace,
    Sort,
    SortByLabel,
    SortByLabelDesc,
    SortDesc,
    StartTimestamp,
    Timestamp,
    FromScalar,
}

/// See `eval::scalar`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScalarFunction {
    End,
    MaxOf,
    MinOf,
    Pi,
    Range,
    FromVector,
    Start,
    Step,
    Time,
}
