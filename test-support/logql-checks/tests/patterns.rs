//! Patterns of lines.

use proptest::prelude::*;
use quorate_attribute::Window;
use quorate_line::Line;
use quorate_line::matches;
use quorate_logql::{MAX_PATTERNS, PatternCounter, PatternSteps, Patterns, QueryError, parse_lines};
use quorate_logql_checks::{batch, entries, line};

const ALL: &str = "{service_name!=\"\"}";
/// The steps are so short that each line falls into a separate step. The counts thus show under which pattern each line
/// was counted.
const STEPS: PatternSteps = PatternSteps {
    window: Window {
        start_ns: 0,
        end_ns: 11_000_000_000,
    },
    origin_ns: 0,
    step_ns: 1_000_000,
};

fn lines_of<T: AsRef<str>>(service: &str, texts: impl IntoIterator<Item = T>) -> Vec<Line> {
    let stream = format!("service_name={service}");
    let numbered = (0..11_000).cycle().zip(texts);
    Vec::from_iter(
        numbered.map(|(time_ms, text)| line(&stream, "detected_level=info", time_ms, text.as_ref())),
    )
}

fn find(query: &str, groups: &[&[Line]]) -> Patterns {
    let query = parse_lines(query, false).unwrap();
    let count = |lines: &&[Line]| {
        let mut counter = PatternCounter::new(&query, STEPS, usize::MAX).unwrap();
        let filter = query.filter();
        for lines in lines.chunks(100) {
            let selected = lines.iter().filter(|line| matches(&filter, line));
            counter.add(&batch(selected, &counter.needs())).unwrap();
        }
        counter.finish()
    };
    Patterns::of(groups.iter().map(count).collect(), false)
}

/// Returns the patterns of at most 11,000 lines. Asserts that each pattern matches the lines that are counted under it.
fn checked(lines: &[Line]) -> Patterns {
    let found = find(ALL, &[lines]);
    for one in &found.patterns {
        let counted = Vec::from_iter(one.steps.iter().map(|(step, _)| lines[*step as usize].clone()));
        let query = parse_lines(&format!("{ALL} {}", one.filter()), false).unwrap();
        assert_eq!(entries(&query, &counted).len() as u64, one.lines, "{one:?}");
    }
    assert_eq!(total(&found), lines.len() as u64);
    found
}

fn total(found: &Patterns) -> u64 {
    found.patterns.iter().map(|one| one.lines).sum()
}

fn patterns<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Vec<String> {
    let found = checked(&lines_of("a", texts)).patterns;
    found.into_iter().map(|one| one.pattern).collect()
}

/// A word without digits that differs for each number.
fn word(number: usize) -> String {
    let digits = format!("{number:05}").into_bytes();
    digits
        .iter()
        .map(|digit| char::from(digit - b'0' + b'k'))
        .collect()
}

#[test]
fn what_varies_is_masked_in_a_single_line() {
    for (text, pattern) in [
        ("2024-05-01 10:11:12,345 took 1.5s", "<_> took <_>"),
        (
            "Jul  1 09:00:55 db sshd[42]: from 10.0.0.1:22",
            "<_> db sshd[<_>]: from <_>",
        ),
        ("mail to ann@example.com, id deadbeefcafe", "mail to <_>, id <_>"),
        (
            r#""GET /orders/17/items HTTP/1.1" 503 12"#,
            r#""GET /orders/<_>/items HTTP/<_>" 503 <_>"#,
        ),
        (
            r#"{"ts":17.5,"msg":"paid 3 times","status":402}"#,
            r#"{"ts":<_>,"msg":"paid <_> times","status":402}"#,
        ),
        (
            r#"at=10:11 msg="got 2" to="a 7""#,
            r#"at=<_> msg="got <_>" to="a <_>""#,
        ),
        ("\x1b[31mERROR\x1b[0m 7", "\x1b[31mERROR\x1b[0m <_>"),
        ("in A.<init> <_> 1<2", "in A.<<_>> <<_>> <_><<_>"),
        (
            "failed\n\tat a.B(B.java:1)\n\tat c\nCaused by: X\n\tat d",
            "failed<_>\nCaused by: X<_>",
        ),
        (
            "Traceback:\n  File \"KeyError: 'a'\"\nKeyError: 'a'",
            "Traceback:<_>\nKeyError: 'a'",
        ),
        (
            r#"{"error":"boom\n\tat \"x\",\"a\":b}","a":"b"}"#,
            r#"{"error":"boom<_>","a":"b"}"#,
        ),
        (
            "org.example.http2.Handler: status: 404 in 3",
            "org.example.http2.Handler: status: 404 in <_>",
        ),
        ("", ""),
    ] {
        assert_eq!(patterns([text]), [pattern]);
    }
}

#[test]
fn words_with_many_values_are_merged_and_a_rare_one_among_few_is_not() {
    let logins = (0..50).map(|at| format!("login of {} from {} accepted", word(at), word(at + 50)));
    let texts = logins.chain(["login of ann from home refused".to_owned()]);
    assert_eq!(
        patterns(texts),
        ["login of <_> from <_> accepted", "login of ann from home refused"]
    );
    let messages = (0..10).map(|at| format!(r#"{{"app":"a","msg":"{}"}}"#, word(at)));
    assert_eq!(patterns(messages).len(), 10);
}

#[test]
fn fields_divide_a_message_into_few_patterns() {
    let value = |at: usize, field: usize| ["x", "y", "z"][at / 3usize.pow(field as u32) % 3];
    let text = |at| {
        format!(
            "msg=done a={} b={} c={} d={}",
            value(at, 0),
            value(at, 1),
            value(at, 2),
            value(at, 3)
        )
    };
    assert_eq!(patterns((0..81).map(text)).len(), 3);
}

#[test]
fn stages_select_and_rewrite_the_lines() {
    let lines = lines_of("a", ["n=1 msg=one", "n=2 msg=two", "n=3 msg=two"]);
    let query = format!("{ALL} | logfmt | n > 1 | line_format `{{{{.msg}}}} {{{{.n}}}}`");
    let [one] = &find(&query, &[&lines]).patterns[..] else {
        panic!("expected one pattern");
    };
    assert_eq!(
        (&*one.pattern, &*one.level, &*one.example),
        ("two <_>", "info", "two 3")
    );
    assert_eq!((&*one.steps, one.first_ns), (&[(1, 1), (2, 1)][..], 1_000_000));
}

#[test]
fn rare_lines_survive_a_flood_of_lines_that_all_differ() {
    // Their punctuation differs, so they can't be merged.
    let junk = |at: usize| format!("got {}", format!("{at:b}").replace('0', "a,").replace('1', "a;"));
    let texts = (0..10_999).map(junk).chain(["the disk is full".to_owned()]);
    let mut lines = lines_of("noisy", texts);
    let found = checked(&lines);
    assert!(found.is_folded && found.patterns.len() <= MAX_PATTERNS);
    assert_eq!(found.warnings().len(), 1);

    lines.rotate_right(1);
    lines.splice(..0, lines_of("quiet", (0..20).map(junk)));
    let found = find(ALL, &[&lines]);
    assert!(found.patterns.iter().any(|one| one.pattern == "the disk is full"));
    let of_quiet = found
        .patterns
        .iter()
        .filter(|one| one.services.contains(&"quiet".into()));
    assert_eq!(of_quiet.count(), 20);
}

#[test]
fn too_many_services_are_joined() {
    let lines = Vec::from_iter((0..=MAX_PATTERNS).flat_map(|at| lines_of(&word(at), ["up"])));
    let found = find(ALL, &[&lines]);
    assert_eq!(
        (found.patterns.len(), total(&found), found.is_folded),
        (1, 5_001, true)
    );
}

#[test]
fn steps_and_memory_are_bounded() {
    let query = parse_lines(ALL, false).unwrap();
    let steps = PatternSteps {
        step_ns: 999_000,
        ..STEPS
    };
    assert!(matches!(steps.check(), Err(QueryError::Invalid(_))));
    let mut counter = PatternCounter::new(&query, STEPS, 10_000).unwrap();
    let added = counter.add(&batch(&lines_of("a", ["up"; 1_000]), &counter.needs()));
    assert!(matches!(added, Err(QueryError::TooLarge(_))));
}

/// Generates the lines that one logging statement could write. Their parameters often contain the same text as the
/// statement's literals.
fn statement() -> impl Strategy<Value = Vec<String>> {
    let pieces = vec![
        " ", " ", "  ", "a", "b", "ab", "1", "2.5", "é", "<", ">", "_", "<_>", "<a>", "\"", "\\\"", "\\",
        "\\n ", "\n", "\n ", ":", ",", "/", "=", "msg=", "x=", "\"msg\":", "\"x\":", "code=", "}", "`",
        "\x1b[", "May",
    ];
    let text = |max| {
        prop::collection::vec(prop::sample::select(pieces.clone()), 0..max).prop_map(|all| all.concat())
    };
    let parameter = prop_oneof![text(4), "[ab1/.]{1,4}", text(4).prop_map(|text| text.repeat(90))];
    let parameters = prop::collection::vec([parameter.clone(), parameter], 1..30);
    ([text(6), text(6), text(6)], parameters).prop_map(|([start, middle, end], parameters)| {
        let line = |[one, other]: &[String; 2]| format!("{start}{one}{middle}{other}{end}");
        parameters.iter().map(line).collect()
    })
}

proptest! {
    #[test]
    fn patterns_match_their_lines_whatever_the_order_and_the_groups(texts in statement(), cut: prop::sample::Index) {
        let mut lines = lines_of("a", texts);
        let found = checked(&lines);
        lines.reverse();
        let (one, other) = lines.split_at(cut.index(lines.len()));
        prop_assert_eq!(find(ALL, &[one, other]), found);
    }
}
