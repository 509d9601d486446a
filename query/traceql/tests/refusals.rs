//! Tests which queries are refused, and which filter a query passes to the store.

use quorate_traceql::{QueryError, span_filter};

use crate::memory::plan;

#[test]
fn an_error_says_where_and_what_was_expected() {
    for (query, message) in [
        (
            "",
            "syntax error at 1:1: expected a span set, an attribute or a value, found the end of the query",
        ),
        ("{ .a = 1", "syntax error at 1:9: expected an operator or `}`"),
        (
            "{\n .é = }",
            "syntax error at 2:7: expected a span set, an attribute or a value, found `}`",
        ),
        ("{} {}", "syntax error at 1:4: expected an operator or the end"),
        (
            "{ name = web }",
            "syntax error at 1:10: expected a string in quotes",
        ),
        (
            "{ name = 'web' }",
            "syntax error at 1:10: expected an operator, a name, a number or a string in double",
        ),
        ("{ http.url = 1 }", "syntax error at 1:3: expected `.`, `span.`"),
        (
            r#"{ .a =~ "\d" }"#,
            "syntax error at 1:9: expected a string with valid escapes",
        ),
        (
            "{ .a = 9223372036854775808 }",
            "syntax error at 1:8: expected an integer",
        ),
        ("{} /*", "syntax error at 1:4: expected a comment that ends"),
        (
            "status=error",
            "syntax error at 1:1: expected a span set in braces such as { status = error }",
        ),
        (".a = 1", "syntax error at 1:1: expected a span set in braces"),
        (
            "{} | count()",
            "syntax error at 1:6: expected a span set in braces",
        ),
        ("{} | select(1)", "syntax error at 1:13: expected an intrinsic"),
        (
            "{ .a >> .b }",
            "syntax error at 1:3: expected span sets on both sides of `>>`",
        ),
        (
            r#"{ status = "error" }"#,
            "type error at 1:12: expected error, ok or unset, without quotes",
        ),
        (
            r#"{ duration > "1s" }"#,
            "type error at 1:14: expected a duration",
        ),
        ("{ .a = error }", "type error at 1:8: expected a string in quotes"),
        (
            "{ kind > client }",
            "type error at 1:3: expected a number, a duration or a string",
        ),
        ("{ name }", "type error at 1:3: expected a condition"),
        ("{ name + 1 = 2 }", "type error at 1:3: expected a number"),
        ("{ .a > nil }", "type error at 1:8: expected a value"),
        ("{ .a = 1 / 0 }", "type error at 1:12: expected a divisor"),
        ("{ .a =~ .b }", "type error at 1:9: expected a regular expression"),
        (r#"{ span:id = "xyz" }"#, "type error at 1:13: expected a span id"),
        ("{} | avg(name) > 1", "type error at 1:10: expected a number"),
        ("{} | by(1)", "type error at 1:9: expected an attribute"),
        ("{} | count() > .a", "type error at 1:16: expected a constant"),
        (
            "{} with(most_recent=1)",
            "type error at 1:21: expected true or false",
        ),
        (r#"{ .a =~ "(" }"#, "invalid regular expression at 1:9"),
        (
            "{} | rate() by(.a) | topk(3) > 1",
            "unsupported at 1:6: the metrics function rate() in a search",
        ),
        (
            "({} | count_over_time()) / ({} | rate())",
            "unsupported at 1:7: the metrics function count_over_time()",
        ),
        (
            "{} with(most_recent=true, sample=0.1)",
            "unsupported at 1:27: the hint `sample`",
        ),
        ("{ parent.span.a = 1 }", "unsupported at 1:3: the scope `parent`"),
        ("{ parent = nil }", "unsupported at 1:3: the scope `parent`"),
        (
            "{} | count() + 1 > 2",
            "unsupported at 1:6: arithmetic on aggregates",
        ),
        (
            "{} | min(.a) < max(.a)",
            "unsupported at 1:16: a comparison of two aggregates",
        ),
        ("({} | count()) > 1", "unsupported at 1:2: a pipeline as a number"),
    ] {
        let error = plan(query).unwrap_err().to_string();
        assert!(error.starts_with(message), "{query}: {error}");
    }
}

#[test]
fn a_deletion_takes_only_what_a_filter_expresses() {
    for query in [
        "{ .a = 1 } && { .b = 1 }",
        "{ .a = 1 } | count() > 1",
        "{ event.a = 1 && event.b = 1 }",
        "{ link.a != 1 }",
        "{ event.a = nil }",
        "{ .a + 1 = 2 }",
        "{ .a = .b }",
        r#"{ rootName = "x" }"#,
    ] {
        assert!(
            matches!(span_filter(query), Err(QueryError::NotASpanFilter { .. })),
            "{query}"
        );
    }
}

#[test]
fn the_filter_is_the_most_selective_part() {
    for (query, filter) in [
        (
            "{ !(kind = client || duration < 1s) }",
            "{ kind != client && duration >= 1s }",
        ),
        ("{ span.a = 1 && nestedSetParent > 0 }", "{ span.a = 1 }"),
        ("{ span.a + 1 > duration }", "{ span.a != nil }"),
        ("{ span.a = 1 } >> { kind = client }", "{ span.a = 1 }"),
        ("{ span.a = 1 } !>> { kind = client }", "{ kind = client }"),
        ("{ kind = client } && { status = error }", "{ status = error }"),
        (
            "{ kind = client } || { status = error }",
            "{ kind = client || status = error }",
        ),
        (
            "{ kind = client } | by(name) | { status = error }",
            "{ kind = client && status = error }",
        ),
        (
            "{ kind = client } | max(duration) > 1s",
            "{ kind = client && duration > 1s }",
        ),
        (
            "{ rootName = `a` && rootServiceName = `b` }",
            "{ name = `a` && resource.service.name = `b` }",
        ),
        ("{ span.a = nil } | count() > 1", "{ span.a = nil }"),
        ("{ event:name = `a` && event.a = nil }", "{ event:name = `a` }"),
        ("{ rootName != `a` }", "{}"),
    ] {
        let expected = span_filter(filter).unwrap();
        assert_eq!(
            format!("{:?}", plan(query).unwrap().filter()),
            format!("{expected:?}"),
            "{query}"
        );
    }
}
