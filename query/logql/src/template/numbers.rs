//! The template functions for numbers. A value that is not a number counts as 0, as in Loki.

use quorate_go_template::Value::{Bool, Float, Int, Text};
use quorate_go_template::go::parse_integer;
use quorate_go_template::{ExecError, Value};

use crate::text::units::{self, Unit};

/// `divf` rounds to this many decimals.
const QUOTIENT_DECIMALS: usize = 16;

fn integer(value: &Value) -> i64 {
    match value {
        Int(number) => *number,
        Text(text) => match text.split_once('.') {
            Some((whole, zeros)) if zeros.bytes().all(|digit| digit == b'0') => {
                parse_integer(whole).unwrap_or(0)
            }
            _ => parse_integer(text).unwrap_or(0),
        },
        _ => float(value) as i64,
    }
}

fn float(value: &Value) -> f64 {
    match value {
        Float(number) => *number,
        Int(number) => *number as f64,
        Bool(truth) => f64::from(*truth),
        Text(text) => units::number(text).unwrap_or(0.0),
        _ => 0.0,
    }
}

/// Calls a function for numbers. Returns `None` if no function has this name and takes these arguments.
pub(super) fn call(name: &str, arguments: &[Value]) -> Option<Result<Value, ExecError>> {
    let integers = arguments.iter().map(integer);
    let floats = arguments.iter().map(float);
    let read = |unit: Unit, text| Some(unit.read(text).map(Float).map_err(ExecError::function));
    let by_zero = Some(Err(ExecError::Expected("a divisor other than 0")));
    Some(Ok(match (name, arguments) {
        ("bytes", [Text(text)]) => return read(Unit::Bytes, text),
        ("duration" | "duration_seconds", [Text(text)]) => return read(Unit::Seconds, text),
        ("int", [value]) => Int(integer(value)),
        ("float64", [value]) => Float(float(value)),
        ("add", _) => Int(integers.fold(0, i64::wrapping_add)),
        ("sub", [_, _]) => Int(integers.reduce(i64::wrapping_sub)?),
        ("mul", _) => Int(integers.reduce(i64::wrapping_mul)?),
        ("div" | "mod", [_, divisor]) if integer(divisor) == 0 => return by_zero,
        ("div", [_, _]) => Int(integers.reduce(i64::wrapping_div)?),
        ("mod", [_, _]) => Int(integers.reduce(i64::wrapping_rem)?),
        ("max", _) => Int(integers.max()?),
        ("min", _) => Int(integers.min()?),
        ("addf", _) => Float(floats.fold(0.0, add)),
        ("subf", _) => Float(floats.reduce(|left, right| add(left, -right))?),
        ("mulf", _) => {
            Float(floats.reduce(|left, right| rounded(left * right, decimals(left) + decimals(right)))?)
        }
        ("divf", [_, divisors @ ..]) if divisors.iter().any(|divisor| float(divisor) == 0.0) => {
            return by_zero;
        }
        ("divf", _) => Float(floats.reduce(divide)?),
        ("maxf", _) => Float(floats.reduce(f64::max)?),
        ("minf", _) => Float(floats.reduce(f64::min)?),
        ("ceil", [value]) => Float(float(value).ceil()),
        ("floor", [value]) => Float(float(value).floor()),
        ("round", [value, Int(decimal_places)]) => Float(round(float(value), *decimal_places, 0.5)),
        ("round", [value, Int(decimal_places), up_from]) => {
            Float(round(float(value), *decimal_places, float(up_from)))
        }
        _ => return None,
    }))
}

fn decimals(value: f64) -> usize {
    value
        .to_string()
        .split_once('.')
        .map_or(0, |(_, decimals)| decimals.len())
}

/// Rounds a result to `decimals` decimal places. Loki uses decimal arithmetic, in which 0.1 + 0.2 is exactly 0.3.
/// Rounding a float to the number of decimal places of the exact result gives the same value as Loki.
fn rounded(value: f64, decimals: usize) -> f64 {
    format!("{value:.decimals$}").parse().unwrap_or(value)
}

fn add(left: f64, right: f64) -> f64 {
    rounded(left + right, decimals(left).max(decimals(right)))
}

/// Divides with decimal arithmetic, as Loki does. Falls back to floating-point division if the numbers have too many
/// digits for an `i128`.
fn divide(left: f64, right: f64) -> f64 {
    let shift = decimals(left).max(decimals(right));
    let digits = |value: f64, zeros: usize| {
        let zeros = "0".repeat(zeros + shift - decimals(value));
        (value.to_string().replace('.', "") + &zeros).parse::<i128>().ok()
    };
    let exact = || {
        let doubled = digits(left, QUOTIENT_DECIMALS)?
            .checked_mul(2)?
            .checked_div(digits(right, 0)?)?;
        format!("{}e-{QUOTIENT_DECIMALS}", doubled / 2 + doubled % 2)
            .parse()
            .ok()
    };
    exact().unwrap_or(left / right)
}

fn round(value: f64, decimal_places: i64, up_from: f64) -> f64 {
    let scale = 10_f64.powf(decimal_places as f64);
    let scaled = value * scale;
    (if scaled.fract() >= up_from {
        scaled.ceil()
    } else {
        scaled.floor()
    }) / scale
}
