//! Tests which filters are pushed down to the store.

use proptest::prelude::*;
use proptest::sample::select;
use quorate_attribute::Filter;
use quorate_attribute::{Test, Value};
use quorate_line::matches;
use quorate_line::{LineField, LineFilter};
use quorate_logql::parse_lines;
use quorate_logql_checks::{entries, line};

fn shown(filter: &LineFilter) -> String {
    let joined =
        |filters: &[LineFilter], between| filters.iter().map(shown).collect::<Vec<_>>().join(between);
    match filter {
        Filter::All(filters) => joined(filters, " & "),
        Filter::Any(filters) => format!("({})", joined(filters, " | ")),
        Filter::Not(filter) => format!("!{}", shown(filter)),
        Filter::Test(_, Test::Contains(part)) => part.to_string(),
        Filter::Test(_, Test::ContainsIgnoringCase(part)) => format!("i:{part}"),
        Filter::Test(LineField::Label(name), Test::Compare(_, Value::Text(value))) => {
            format!("{name}:{value}")
        }
        Filter::Test(LineField::Metadata(name), Test::Compare(_, Value::Text(value))) => {
            format!(".{name}:{value}")
        }
        Filter::Test(..) => "regex".to_owned(),
    }
}

#[test]
fn the_store_gets_what_its_index_serves() {
    for (query, filter) in [
        ("{a=`1`, b!=`2`, c=~`.*`, d=~`x.+`}", "a:1 & !b:2 & regex"),
        (
            "{} |= `a` or `b` | json != `c` | line_format `` |= `d`",
            "(a | b) & !c",
        ),
        (
            "{} |~ `.*(panic|fatal).*` !~ `(?i)Debug`",
            "(panic | fatal) & !i:debug",
        ),
        (
            r"{} |~ `took \d+ seconds(, retry)+` !~ `a.b`",
            "took  &  seconds & , retry",
        ),
        ("{} |~ `(?i)password`", "i:word"),
        ("{} |> `<_>GET <_> 200<_>`", "GET  &  200"),
        ("{} | id=`7` | json | b=`8`", "(id:7 | .id:7)"),
    ] {
        assert_eq!(
            shown(&parse_lines(query, true).unwrap().filter()),
            filter,
            "{query}"
        );
    }
}

#[test]
fn a_deletion_refuses_what_no_filter_expresses() {
    for stage in [
        "| json",
        "| a>1",
        "| __error__=\"\"",
        "|> \"<_>\"",
        "|= ip(\"::1\")",
        "!= anywhere(\"a\")",
    ] {
        let error = parse_lines(&format!("{{a=`b`}} {stage}"), false)
            .unwrap()
            .exact_filter()
            .unwrap_err();
        assert!(
            error.to_string().contains(&format!("the stage `{stage}`")),
            "{error}"
        );
    }
}

fn joined(pieces: &'static [&'static str], max: usize) -> impl Strategy<Value = String> {
    prop::collection::vec(select(pieces), 0..max).prop_map(|pieces| pieces.concat())
}

fn matcher() -> impl Strategy<Value = String> {
    let parts = (
        select(&["a", "b", "a_extracted"][..]),
        select(&["=", "!=", "=~", "!~"][..]),
        select(&["", "1", "1|2", "1|", ".*", ".+", "2.*"][..]),
    );
    parts.prop_map(|(name, op, value)| format!("{name}{op}`{value}`"))
}

fn stage() -> impl Strategy<Value = String> {
    const REGEX: &[&str] = &[
        "ab", "abc", "k", "S", "(?i)", "(?i:abc)", ".*", ".", "|", "^", "$", "(abc|k)", "(abc)+", "(cab)?",
        "é", r"\b",
    ];
    let negation = || select(&["|", "!"][..]);
    prop_oneof![
        1 => (negation(), joined(TEXT, 3), joined(TEXT, 3)).prop_map(|(sign, one, other)| format!("{sign}= `{one}` or `{other}`")),
        4 => (negation(), joined(REGEX, 5)).prop_map(|(sign, regex)| format!("{sign}~ `{regex}`")),
        1 => (negation(), joined(&["abc", "<_>abc", "<_>k"], 3)).prop_map(|(sign, pattern)| format!("{sign}> `{pattern}<_>`")),
        2 => (matcher(), select(&["and", "or"][..]), matcher()).prop_map(|(one, op, other)| format!("| {one} {op} {other}")),
        1 => select(&["| logfmt", "| drop a=`1`", "| label_format b=a", "| line_format `abc`"][..]).prop_map(String::from),
    ]
}

const TEXT: &[&str] = &[
    "ab", "abc", "ABC", "c", "k", "K", "\u{212a}", "s", "S", "ſ", "é", "É", "\n", " b=1 ",
];
const LABELS: &[&str] = &["a=1,", "a=2,", "b=1,", "b=22,", "b=,"];

proptest! {
    #[test]
    fn push_down_never_changes_an_answer(
        stages in prop::collection::vec(stage(), 1..3),
        lines in prop::collection::vec((joined(LABELS, 3), joined(LABELS, 2), joined(TEXT, 6)), 30),
    ) {
        let lines: Vec<_> = (0..).zip(&lines).map(|(time, (stream, own, text))| line(stream, own, time, text)).collect();
        let stages = stages.join(" ");
        let pushed = parse_lines(&format!("{{}} {stages}"), true).unwrap();
        // The two added stages change nothing, but they keep all later stages from being pushed down.
        let plain = parse_lines(&format!("{{}} | line_format `{{{{__line__}}}}` | label_format x=y {stages}"), true).unwrap();
        prop_assert_eq!(shown(&plain.filter()), "");
        let expected = entries(&plain, &lines);
        prop_assert_eq!(&entries(&pushed, &lines), &expected);
        if let Ok(exact) = pushed.exact_filter() {
            let deleted = lines.iter().filter(|line| matches(&exact, line)).map(|line| line.time_ns);
            prop_assert!(deleted.eq(expected.iter().map(|entry| entry.time_ns)));
        }
    }

    #[test]
    fn a_selector_takes_a_missing_label_as_empty(matcher in matcher(), stream in joined(LABELS, 3)) {
        let lines = [line(&stream, "", 0, "")];
        let selector = parse_lines(&format!("{{{matcher}}}"), true).unwrap();
        let stage = parse_lines(&format!("{{}} | label_format x=y | {matcher}"), true).unwrap();
        prop_assert_eq!(entries(&selector, &lines), entries(&stage, &lines));
    }
}

/// The store refuses a deletion whose filter is nested deeply, so a long chain of `or` must become one flat list.
#[test]
fn the_alternatives_of_a_deletion_are_one_list() {
    let alternatives = Vec::from_iter((0..130).map(|user| format!("user=`{user}`"))).join(" or ");
    let query = parse_lines(&format!("{{a=`b`}} | {alternatives}"), false).unwrap();
    let Filter::All(filters) = query.exact_filter().unwrap() else {
        panic!("the selector and the alternatives are two conditions");
    };
    assert!(matches!(&filters[1], Filter::Any(each) if each.len() == 2 * 130));
}

#[test]
fn anywhere_searches_the_stored_text_the_labels_and_the_metadata() {
    let lines = [
        line("app=shop", "", 1, "Ärger\nbei a.b"),
        line("app=shop", "trace_id=7C1E", 2, "charged"),
        line("app=Mail", "", 3, "sent"),
    ];
    for (stages, times_ms) in [
        (r#"|= anywhere("7c1e")"#, &[2][..]),
        (r#"|= anywhere("mail")"#, &[3]),
        (r#"|= anywhere("äRGER\nbei a.")"#, &[1]),
        (r#"|= anywhere("ä.ger")"#, &[]),
        (r#"|= anywhere("trace_id")"#, &[]),
        (r#"!= anywhere("shop")"#, &[3]),
        (r#"| line_format "x" |= anywhere("sent")"#, &[3]),
    ] {
        let text = format!(r#"{{app=~".+"}} {stages}"#);
        let query = parse_lines(&text, false).unwrap();
        let found = entries(&query, &lines)
            .into_iter()
            .map(|entry| entry.time_ns / 1_000_000);
        assert_eq!(Vec::from_iter(found), times_ms, "{stages}");
        assert_eq!(quorate_logql::parse(&text).unwrap().to_string(), text);
    }
}
