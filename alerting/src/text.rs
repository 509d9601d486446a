//! Template functions and encodings that rules and notifications share.

use base64::Engine as _;
use quorate_go_template::Value;
use quorate_go_template::go::{format_significant, to_lower, to_upper};

use crate::function_error::FunctionError;

pub(crate) use quorate_go_template::{cut, escape_query};

/// Calls a function that templates of rules and of notifications both have. Returns `None` if `name` is not such a
/// function.
pub(crate) fn function(name: &str, arguments: &[Value]) -> Option<Result<Value, FunctionError>> {
    use Value::{Html, Text};
    Some(match (name, arguments) {
        ("toUpper", [Text(text) | Html(text)]) => Ok(to_upper(text).into()),
        ("toLower", [Text(text) | Html(text)]) => Ok(to_lower(text).into()),
        ("safeHtml", [Text(text) | Html(text)]) => Ok(Html(text.clone())),
        ("humanizeDuration", [seconds]) => to_float(seconds).map(|seconds| humanize_duration(seconds).into()),
        _ => return None,
    })
}

/// Converts an argument to a number. A duration is converted to seconds.
pub(crate) fn to_float(value: &Value) -> Result<f64, FunctionError> {
    match value {
        Value::Float(number) => Ok(*number),
        Value::Int(number) => Ok(*number as f64),
        Value::Duration(nanoseconds) => Ok(*nanoseconds as f64 / 1e9),
        Value::Text(text) => text
            .parse()
            .map_err(|_| FunctionError::TextIsNoFloat(text.clone())),
        other => Err(FunctionError::TypeIsNoFloat(other.type_name())),
    }
}

/// Formats a number between 0 and 1 with an SI prefix, such as `12.3m`.
pub(crate) fn small(mut number: f64) -> String {
    let mut prefix = "";
    for next in ["m", "u", "n", "p", "f", "a", "z", "y"] {
        if number.abs() >= 1.0 {
            break;
        }
        prefix = next;
        number *= 1_000.0;
    }
    format!("{}{prefix}", format_significant(number, 4))
}

/// Formats seconds as `1d 2h 3m 4s`.
pub(crate) fn humanize_duration(seconds: f64) -> String {
    if seconds == 0.0 {
        return "0s".to_owned();
    }
    if !seconds.is_finite() {
        return format_significant(seconds, 4);
    }
    if seconds.abs() < 1.0 {
        return small(seconds) + "s";
    }
    let sign = if seconds < 0.0 { "-" } else { "" };
    let all = seconds.abs() as u64;
    let days = all / 86_400;
    let hours = all / 3_600 % 24;
    let minutes = all / 60 % 60;
    let rest = all % 60;
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{sign}{}s", format_significant(seconds.abs(), 4)),
        (0, 0, _) => format!("{sign}{minutes}m {rest}s"),
        (0, ..) => format!("{sign}{hours}h {minutes}m {rest}s"),
        _ => format!("{sign}{days}d {hours}h {minutes}m {rest}s"),
    }
}

/// Standard base64, padded.
pub(crate) fn base64(bytes: &[u8]) -> String {
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// Percent-encodes everything except letters, digits and `-_.~`, as RFC 3986 specifies.
pub(crate) fn escape_path(text: &str) -> String {
    escape_query(text).replace('+', "%20")
}

/// The URL of an expression's graph, in Prometheus's form.
pub(crate) fn chart_link(external_url: &str, expr: &str) -> String {
    let server = external_url.trim_end_matches('/');
    format!("{server}/graph?g0.expr={}&g0.tab=1", escape_query(expr))
}
