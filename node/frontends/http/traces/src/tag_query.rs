//! Translates Tempo's search by `tags`, `minDuration` and `maxDuration` into TraceQL.

use quorate_span::{Kind, Status};

/// Returns the TraceQL query for traces whose duration is within the bounds, and that have a span with all `tags`. The
/// tags are in logfmt.
pub(super) fn traceql(tags: &str, min_ns: Option<u64>, max_ns: Option<u64>) -> Result<String, String> {
    let mut conditions = Vec::new();
    let mut rest = tags.trim_start();
    while !rest.is_empty() {
        let (key, value, after) = pair(rest)?;
        conditions.push(condition(key, &value)?);
        rest = after.trim_start();
    }
    conditions.extend(min_ns.map(|ns| format!("traceDuration >= {ns}ns")));
    conditions.extend(max_ns.map(|ns| format!("traceDuration <= {ns}ns")));
    Ok(format!("{{{}}}", conditions.join(" && ")))
}

/// The first key and value of `text`, and what follows them.
fn pair(text: &str) -> Result<(&str, String, &str), String> {
    let word = text.split(char::is_whitespace).next().unwrap_or_default();
    let Some((key, bare)) = word.split_once('=').filter(|(key, _)| !key.is_empty()) else {
        return Err(format!("expected KEY=VALUE, found {word:?}"));
    };
    if !bare.starts_with('"') {
        return Ok((key, bare.to_owned(), &text[word.len()..]));
    }
    // A quoted value of logfmt has the escapes of JSON.
    let quoted = &text[key.len() + 1..];
    let mut strings = serde_json::Deserializer::from_str(quoted).into_iter();
    match strings.next() {
        Some(Ok(value)) => Ok((key, value, &quoted[strings.byte_offset()..])),
        _ => Err(format!(
            "the value of {key:?} lacks its closing quote, or has an invalid escape"
        )),
    }
}

fn condition(key: &str, value: &str) -> Result<String, String> {
    let text = quoted(value).replace('\n', "\\n");
    Ok(match key {
        "name" => format!("name = {text}"),
        "service.name" => format!("resource.service.name = {text}"),
        "root.name" => format!("rootName = {text}"),
        "root.service.name" => format!("rootServiceName = {text}"),
        "error" if value == "true" => {
            "(status = error || span.error = true || resource.error = true)".to_owned()
        }
        "status" | "status.code" => {
            let wrong = || format!("expected {key} to be error, ok or unset, found {value:?}");
            format!("status = {}", Status::from_name(value).ok_or_else(wrong)?.name())
        }
        "kind" if Kind::from_name(value).is_some() => format!("kind = {value}"),
        _ => {
            // A tag has no type, so a value that is a boolean, or a number in its canonical spelling, also matches that
            // boolean or number.
            let spells = |shown: Option<String>| shown.is_some_and(|shown| shown == value);
            // Leave out `i64::MIN`, because TraceQL has no literal for it.
            let integer = value.parse::<i64>().ok().filter(|number| *number != i64::MIN);
            let is_typed = value.parse::<bool>().is_ok()
                || spells(integer.map(|number| number.to_string()))
                || value.contains('.') && spells(value.parse::<f64>().ok().map(|number| number.to_string()));
            // Both scopes are compared, because TraceQL's unscoped `.key` would ignore the resource's value if the span
            // has one too.
            let equal = |value: &str| format!("span.{0} = {value} || resource.{0} = {value}", quoted(key));
            if is_typed {
                format!("({} || {})", equal(&text), equal(value))
            } else {
                format!("({})", equal(&text))
            }
        }
    })
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_condition_is_valid_traceql() {
        let tags = r#"name="a\n\t\"\\" service.name=a root.name=b root.service.name=c error=true status.code=ok kind=client
                      a=-1 b=-0.5 c=false é"\=} d=-9223372036854775808 e=100000000000000000000.5"#;
        for tag in tags.split_whitespace().chain([tags]) {
            let query = traceql(tag, Some(1), Some(i64::MAX as u64)).unwrap();
            let plan = quorate_traceql::Plan::new(&quorate_traceql::Query::TraceQl(query.clone()));
            assert!(plan.is_ok(), "{query}: {:?}", plan.err());
        }
    }

    #[test]
    fn tags_become_conditions_and_stay_text() {
        for (tags, query) in [
            ("", "{}"),
            (
                " service.name=a  status=error ",
                r#"{resource.service.name = "a" && status = error}"#,
            ),
            (
                "code=500",
                r#"{(span."code" = "500" || resource."code" = "500" || span."code" = 500 || resource."code" = 500)}"#,
            ),
            ("a=007", r#"{(span."a" = "007" || resource."a" = "007")}"#),
            ("a=inf", r#"{(span."a" = "inf" || resource."a" = "inf")}"#),
            ("a=", r#"{(span."a" = "" || resource."a" = "")}"#),
            (
                r#"name="x\" || \\" é"=}"#,
                r#"{name = "x\" || \\" && (span."é\"" = "}" || resource."é\"" = "}")}"#,
            ),
        ] {
            assert_eq!(traceql(tags, None, None).as_deref(), Ok(query));
        }
        assert_eq!(
            traceql("", Some(1), Some(2)).as_deref(),
            Ok("{traceDuration >= 1ns && traceDuration <= 2ns}")
        );
        for wrong in ["a", "=b", "a=\"b", "status=x"] {
            assert!(traceql(wrong, None, None).is_err(), "{wrong}");
        }
    }
}
