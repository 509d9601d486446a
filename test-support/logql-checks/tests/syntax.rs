//! What is accepted, how it is formatted, and what is refused.

use quorate_logql::{MetricPlan, Partial, Query, QueryError, parse, parse_lines};
use quorate_logql_checks::check;

/// Replaces `S` in a query by a selector.
fn expanded(query: &str) -> String {
    query.replace('S', r#"{app="a"}"#)
}

#[test]
fn queries_are_formatted_as_in_loki() {
    for (query, formatted) in [
        ("(( {a=`b\\`,c!~\"\\u00e9\"} )) # why", r#"{a="b\\", c!~"é"}"#),
        (
            "S /* one */ |= `a` OR `b` // two\n != `c` or `d`",
            r#"S |= "a" or "b" != "c" != "d""#,
        ),
        (
            "S|>`<_> a`!>`b`!=ip(`::1`)",
            r#"S |> "<_> a" !> "b" != ip("::1")"#,
        ),
        ("S | JsOn a, b=`c[0]` != `x`", r#"S | json a="a",b="c[0]" != "x""#),
        (
            "S | logfmt --keep-empty --strict a",
            r#"S | logfmt --strict --keep-empty a="a""#,
        ),
        (
            "S | a=1 or b>1.5h and c<=2KB",
            "S | ( a==1 or ( b>1h30m0s , c<=2.0kB ) )",
        ),
        (
            "S | a=1 and b>-1d or c!=1KiB",
            "S | ( ( a==1 , b>-24h0m0s ) or c!=1024B )",
        ),
        (
            "S | a=1, b=2 or c=3 d=4",
            "S | ( a==1 , ( b==2 or ( c==3 , d==4 ) ) )",
        ),
        (
            "S | rate > 1e3 | ip = ip(`10.0.0.0/8`)",
            r#"S | rate>1000 | ip=ip("10.0.0.0/8")"#,
        ),
        (
            "S | drop a, b=~`c` | keep d | label_format a=b, c=`d`",
            r#"S | drop a,b=~"c" | keep d | label_format a=b,c="d""#,
        ),
        (
            "rate(S[90s] offset 1h |= `a`)",
            r#"rate(S |= "a"[1m30s] offset 1h0m0s)"#,
        ),
        ("rate(((S | json)[1m]))", "rate(S | json[1m])"),
        ("sum(rate(S[1m])) BY (a, b)", "sum by (a,b)(rate(S[1m]))"),
        (
            "topk without () (3, rate(S[1m]))",
            "topk without ()(3,rate(S[1m]))",
        ),
        (
            "quantile_over_time(.5, S | unwrap bytes(b) | a=`` [1m]) by ()",
            r#"quantile_over_time(0.5,S | unwrap bytes(b) | a=""[1m]) by ()"#,
        ),
        (
            "max_over_time(S[1m] | unwrap duration)",
            "max_over_time(S | unwrap duration[1m])",
        ),
        ("1 + 2 * 3 ^ 2 ^ 0 - -1", "8"),
        ("1 / 0", "(1 / 0)"),
        (
            "vector(1) > bool on (a) group_left (b) vector(2)",
            "(vector(1.000000) > bool on (a) group_left (b) vector(2.000000))",
        ),
        (
            "label_replace(rate(S[1m]), `a`, `$1`, `b`, `(.*)`)",
            r#"label_replace(rate(S[1m]),"a","$1","b","(.*)")"#,
        ),
    ] {
        let query = expanded(query);
        assert_eq!(parse(&query).unwrap().to_string(), expanded(formatted), "{query}");
    }
}

#[test]
fn a_long_query_is_split() {
    let long = "x".repeat(80);
    let query = expanded(&format!(
        "topk by (a, b) (5, sum_over_time(S |= `{long}` | json | unwrap n [5m] offset 1h)) / 2"
    ));
    let formatted = format!(
        "  topk by (a, b)(\n    5,\n    sum_over_time(\n      S\n        |= \"{long}\"\n        | json\n        \
         | unwrap n [5m] offset 1h\n    )\n  )\n/\n  2"
    );
    assert_eq!(parse(&query).unwrap().to_string(), expanded(&formatted));
    assert!(check(
        expanded(&format!("2 * (rate(S |= `{long}` [1m]) - 1) * 3")).as_bytes()
    ));
}

#[test]
fn errors_say_where_and_what() {
    for (query, part) in [
        ("", "line 1, col 1: syntax error: unexpected end of the query"),
        (
            "S\n  |= 5",
            "line 2, col 6: syntax error: unexpected 5, expecting a string",
        ),
        ("{a='b'}", "col 4: syntax error: unexpected '\\''"),
        ("{a=\"\\d\"}", "invalid escape"),
        ("{a=~`.*`, b!=`c`}", "a matcher that the empty value fails"),
        ("rate({}[1m])", "a matcher that the empty value fails"),
        ("S |~ `(`", "col 14: error parsing regexp: missing closing )"),
        ("S | jsn", "because jsn is no stage"),
        ("S | json a=`b..c`", "no path into"),
        ("S | regexp `(a)`", "named capture"),
        ("S | pattern `<a><b>`", "<b> follows another capture"),
        ("S | pattern `<a> <a>`", "occurs twice"),
        ("S |> `<a>`", "write <_>"),
        ("S |= ip(`1.2.3`)", "ip() takes"),
        ("S | line_format `{{ sha1sum . }}`", "sha1sum"),
        ("S | label_format a=b, a=c", "set twice"),
        ("S | label_format __error__=b", "can't be formatted"),
        ("S | unwrap a", "expecting the end"),
        ("rate(S)", "a range such as [5m]"),
        ("rate(S[0s])", "longer than 0"),
        ("rate(S[1m]) by (a)", "grouping not allowed for rate"),
        (
            "sum_over_time(S[1m])",
            "invalid aggregation sum_over_time without unwrap",
        ),
        (
            "count_over_time(S | unwrap a [1m])",
            "invalid aggregation count_over_time with unwrap",
        ),
        ("topk(0, rate(S[1m]))", "a whole number above 0"),
        ("sort by (a) (rate(S[1m]))", "grouping not allowed for sort"),
        ("rate(S[1m]) or 0", "write vector(0)"),
        ("approx_topk(1, rate(S[1m]))", "approx_topk is not supported"),
        ("variants(rate(S[1m])) of (S[1m])", "variants is not supported"),
    ] {
        let error = parse(&expanded(query)).unwrap_err();
        assert!(
            matches!(&error, QueryError::Invalid(message) if message.contains(part)),
            "{query}: {error}"
        );
    }
    assert!(parse_lines("{}", true).is_ok() && parse_lines("{}", false).is_err());
    assert!(parse_lines("vector(1)", true).is_err());
}

#[test]
fn queries_at_the_limits_fit_the_stack_of_a_node() {
    type Shape = fn(usize) -> String;
    let shapes: [(Shape, usize, &str); 7] = [
        (
            |count| format!("S |= `{}`", "x".repeat(count - 15)),
            128 << 10,
            "131072 bytes",
        ),
        (
            |count| "sum(".repeat(count) + "rate(S[1m])" + &")".repeat(count),
            99,
            "100 levels",
        ),
        (
            |count| format!("S | {}a=1{}", "(".repeat(count), ")".repeat(count)),
            99,
            "100 levels",
        ),
        (|count| format!("S{}", " | json".repeat(count)), 499, "500 stages"),
        (
            |count| format!("S | a=1{}", " or a=1".repeat(count)),
            498,
            "500 stages",
        ),
        (
            |count| format!("rate(S[1m]){}", "+1".repeat(count)),
            499,
            "500 stages",
        ),
        (
            |count| vec!["rate(S[1m])"; count].join("+"),
            64,
            "64 range aggregations",
        ),
    ];
    let run = move || {
        for (shape, count, limit) in shapes {
            assert!(check((expanded(&shape(count)) + "\n{}").as_bytes()), "{limit}");
            let error = parse(&expanded(&shape(count + 1))).unwrap_err();
            assert!(
                matches!(&error, QueryError::TooLarge(message) if message.contains(limit)),
                "{error}"
            );
        }
    };
    std::thread::Builder::new()
        .stack_size(2 << 20)
        .spawn(run)
        .unwrap()
        .join()
        .unwrap();
}

#[test]
fn the_regular_expressions_of_a_query_share_a_limit() {
    let error = parse(&expanded(&format!("S{}", r" |~ `\pL{60}`".repeat(100)))).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("bytes of compiled regular expressions"),
        "{error}"
    );
}

// Checks at compile time that these types can be shared between threads, as the node requires.
const _: () = {
    const fn is_shared<T: Send + Sync>() {}
    is_shared::<(Query, MetricPlan, Partial)>();
};
