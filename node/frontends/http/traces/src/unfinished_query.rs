//! TraceQL that is still being typed.

/// Returns the query without the comparisons that lack a right side, or `None` if it has no such comparison.
///
/// Each such comparison is replaced by the constant that excludes no span: `true`, or `false` inside a negation.
pub(super) fn without_open_comparisons(query: &str) -> Option<String> {
    let mut out = String::new();
    let mut has_changed = false;
    // `start` is where the current operand starts in `out`. `negations` says for each open parenthesis whether its
    // content is negated.
    let mut start = 0;
    let mut negations = Vec::new();
    let mut quote = None;
    let mut is_escaped = false;
    let mut is_in_braces = false;
    for sign in query.chars() {
        let is_negated = negations.last() == Some(&true);
        match (quote, sign) {
            (Some(_), _) if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(open), _) => quote = (open != sign).then_some(open),
            (None, '"' | '`') => quote = Some(sign),
            (None, '{' | '}' | '(' | ')' | '&' | '|') => {
                let operand = out[start..].trim();
                if sign == '(' {
                    negations.push(is_negated != operand.ends_with('!'));
                } else if is_in_braces && operand.ends_with(['=', '<', '>', '~']) {
                    out.replace_range(start.., if is_negated { " false " } else { " true " });
                    has_changed = true;
                }
                match sign {
                    '{' | '}' => is_in_braces = sign == '{',
                    ')' => _ = negations.pop(),
                    _ => {}
                }
                start = out.len() + 1;
            }
            (None, _) => {}
        }
        out.push(sign);
    }
    has_changed.then_some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_comparisons_without_a_right_side_are_replaced() {
        for (query, expected) in [
            ("{name=}", "{ true }"),
            ("{.é !~ && .b = (1) && .c >= }", "{ true && .b = (1) && true }"),
            ("{!(.a= || .b=1) && (.c<)}", "{!( false || .b=1) && ( true )}"),
            (
                r#"{.a="\"=}" && .b=`\`} &> {.c=}"#,
                r#"{.a="\"=}" && .b=`\`} &> { true }"#,
            ),
        ] {
            assert_eq!(without_open_comparisons(query).as_deref(), Some(expected));
            let plan = quorate_traceql::Plan::new(&quorate_traceql::Query::TraceQl(expected.into()));
            assert!(plan.is_ok(), "{expected}");
        }
        for other in ["", "{", "))}", "{.a=1} > ({})", r#"{.a="=}"#] {
            assert_eq!(without_open_comparisons(other), None, "{other}");
        }
    }
}
