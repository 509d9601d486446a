//! The functions that notification templates may call, besides Go's built-in ones.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use percent_encoding::percent_decode_str;
use quorate_go_template::go::{ZERO_TIME_S, local_zone, parse_time, title};
use quorate_go_template::{ExecError, Functions, Value};

use crate::function_error::FunctionError;
use crate::text;

const NAMES: &[&str] = &[
    "append",
    "base64decode",
    "base64encode",
    "date",
    "dict",
    "humanizeDuration",
    "join",
    "list",
    "match",
    "mustToDate",
    "now",
    "reReplaceAll",
    "safeHtml",
    "safeUrl",
    "since",
    "stringSlice",
    "title",
    "toDate",
    "toJson",
    "toLower",
    "toUpper",
    "trimSpace",
    "tz",
    "urlUnescape",
];

/// Alertmanager's template functions, with a fixed current time.
pub struct NotifyFunctions {
    /// The current time for the functions `now` and `since`, in Unix milliseconds.
    pub now_ms: i64,
}

impl Functions for NotifyFunctions {
    fn knows(&self, name: &str) -> bool {
        NAMES.contains(&name)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        if let Some(result) = text::function(name, arguments) {
            return Ok(result?);
        }
        match (name, arguments) {
            ("now", []) => Ok(match Value::time_ms(self.now_ms) {
                Value::Time(now) => now.with_time_zone(local_zone()).into(),
                other => other,
            }),
            ("since", [Value::Time(time)]) => {
                let since_ms = self.now_ms.saturating_sub(time.timestamp().as_millisecond());
                Ok(Value::Duration(since_ms.saturating_mul(1_000_000)))
            }
            ("mustToDate", [Value::Text(layout), Value::Text(text)]) => parse_time(layout, text)
                .map(Value::from)
                .map_err(ExecError::function),
            ("toDate", [Value::Text(layout), Value::Text(text)]) => Ok(
                parse_time(layout, text).map_or_else(|_| Value::time_ms(ZERO_TIME_S * 1_000), Value::from)
            ),
            (_, [Value::Text(text) | Value::Html(text)]) => Ok(of_text(name, text)?),
            _ => Err(FunctionError::Arguments.into()),
        }
    }
}

fn of_text(name: &str, text: &str) -> Result<Value, FunctionError> {
    Ok(Value::from(match name {
        "title" => title(text, true),
        "trimSpace" => text.trim().to_owned(),
        "safeUrl" => return Ok(Value::Url(text.into())),
        "urlUnescape" => unescape(text)?,
        // This uses the URL-safe alphabet, as Alertmanager does.
        "base64encode" => URL_SAFE.encode(text),
        "base64decode" => {
            let bytes = URL_SAFE.decode(text.replace(['\r', '\n'], ""));
            String::from_utf8_lossy(&bytes.map_err(|_| FunctionError::Base64)?).into_owned()
        }
        _ => return Err(FunctionError::Arguments),
    }))
}

/// Go's `url.QueryUnescape`.
fn unescape(text: &str) -> Result<String, FunctionError> {
    // The escapes are validated first, because Go refuses a `%` without two hexadecimal digits, while the decoding
    // library would keep it.
    let is_escape = |rest: &str| matches!(rest.as_bytes(), [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
    if !text.split('%').skip(1).all(is_escape) {
        return Err(FunctionError::UrlEscape);
    }
    Ok(percent_decode_str(&text.replace('+', " "))
        .decode_utf8_lossy()
        .into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_go_template::{Bounds, Template, Templates};

    #[test]
    fn nanoseconds_of_the_zero_time_wrap_as_in_go() {
        let functions = NotifyFunctions { now_ms: 0 };
        let template = Template::parse("t", "{{ .UnixNano }}", &[], &functions).unwrap();
        let zero = Value::time_ms(ZERO_TIME_S * 1_000);
        let text = template.text(&Templates::default(), &zero, &[], &functions, Bounds::default());
        assert_eq!(text.unwrap(), "-6795364578871345152");
    }
}
