use proptest::prelude::*;

use super::*;

fn regex(pattern: &str) -> GoRegex {
    GoRegex::new_anchored(pattern).unwrap_or_else(|e| panic!("{pattern}: {e}"))
}

fn accepts(pattern: &str, text: &str) -> bool {
    regex(pattern).is_match(text)
}

#[test]
fn go_meanings() {
    assert!(accepts(".*", "a\nb"));
    assert!(!accepts("(?-s).*", "a\nb"));
    assert!(!accepts(r"\d", "٣"), "digits are ASCII");
    assert!(!accepts(r"\w+", "é"), "words are ASCII");
    assert!(accepts(r"\W", "é"));
    assert!(!accepts(r"\s", "\x0b"), "\\v is not in \\s");
    assert!(accepts("[[:space:]]", "\x0b"));
    assert!(accepts("[a&&b]", "&"), "no intersection");
    assert!(accepts("[[a]", "["), "an open bracket is a literal in a class");
    assert!(accepts("[]a]", "]"));
    assert!(accepts("[a-]", "-"));
    assert!(accepts(r"\Qa.b\E+", "a.bb"));
    assert!(accepts(r"\Qa.b", "a.b"));
    assert!(accepts("a{,2}", "a{,2}"), "not a repetition");
    assert!(accepts("a{2}", "aa"));
    assert!(accepts("a{2,}", "aaaa"));
    assert!(!accepts("a{2,3}", "aaaa"));
    assert!(accepts("(?i)straße", "STRAßE"));
    assert!(accepts("(?i:k)", "\u{212a}"), "Kelvin sign folds to k");
    assert!(accepts("(?i)a|B", "b"), "flags last until the group ends");
    assert!(!accepts("((?i)a)b", "aB"));
    assert!(accepts(r"\x41\x{1F600}\101\_", "A😀A_"));
    assert!(accepts(r"\pL\p{Greek}\P{Greek}\p{^Greek}", "aαaa"));
    assert!(accepts("(?m)^a$\n^b$", "a\nb"));
    assert!(!accepts("a$\nb", "a\nb"));
    assert!(accepts("", ""));
    assert!(accepts("a||b", ""));
    assert!(accepts("(?P<x>a)(?<y>b)", "ab"));
    assert!(accepts("^*", ""));
    assert!(accepts(r"\<a\>", "<a>"), "not a word boundary");
}

#[test]
fn refused() {
    let patterns = [
        "a**",
        "a++",
        "a+*",
        "a??+",
        "*",
        "a|*",
        "(*)",
        "(",
        "a)",
        "(a",
        "[a",
        "[",
        "[z-a]",
        "[a--b]x(",
        "(?x)a",
        "(?u)a",
        "(?i-)a",
        "(?<n",
        "(?<>a)",
        "(?P=n)",
        "(?<n>a)(?<n>b)",
        r"\1",
        r"\8",
        r"\C",
        r"\Z",
        r"\q",
        r"\é",
        r"\",
        r"\x",
        r"\x{110000}",
        r"\xZ1",
        r"\p{Nope}",
        r"\p{",
        r"\p",
        "a{1001}",
        "a{2,1}",
        "(a{100}){100}",
        "[[:nope:]]",
        r"[\b]",
        "(?=a)",
        "(?!a)",
        "(?>a)",
        r"\u0041",
        "a{99999999999}",
    ];
    for pattern in patterns {
        assert!(
            GoRegex::new_anchored(pattern).is_err(),
            "{pattern} should be refused"
        );
    }
    assert!(GoRegex::new_anchored(&"(".repeat(500)).is_err());
    assert!(GoRegex::new_anchored(&format!("{}a{}", "(".repeat(300), ")".repeat(300))).is_err());
    let deep = format!("{}a{}", "(?:".repeat(199), ")".repeat(199));
    assert!(accepts(&deep, "a"));
    assert!(matches!(
        GoRegex::new_anchored(&"a".repeat(MAX_PATTERN_BYTES + 1)),
        Err(GoRegexError::TooLong(_))
    ));
    assert_eq!(
        GoRegex::new_anchored(r"([\pL\pN]{1000}[\pL])*").err(),
        Some(GoRegexError::TooLarge)
    );
    let long = format!("(ab)*{}", "c".repeat(MAX_AUTOMATON_PATTERN_BYTES));
    assert_eq!(
        GoRegex::new_anchored(&long).err(),
        Some(GoRegexError::TooComplex(long.len()))
    );
}

fn texts(pattern: &str) -> Vec<String> {
    let regex = regex(pattern);
    let texts = regex.texts().unwrap_or_else(|| panic!("{pattern} is no list"));
    texts.iter().map(str::to_owned).collect()
}

fn takes_automaton(pattern: &str) -> bool {
    matches!(regex(pattern).inner.shape, Shape::Automaton { .. })
}

#[test]
fn lists_are_recognised() {
    assert_eq!(texts("b|a|foo|far|a"), ["a", "b", "far", "foo"]);
    assert_eq!(texts("a(b|c)?"), ["a", "ab", "ac"]);
    assert_eq!(texts(""), [""]);
    assert_eq!(texts("abc"), ["abc"]);
    assert_eq!(
        texts(r"^(?:(web-1|web-2)\.example\.com)$"),
        ["web-1.example.com", "web-2.example.com"]
    );
    assert_eq!(texts("^a$|^b$"), ["a", "b"]);
    assert_eq!(texts("(?i)a1|b"), ["A1", "B", "a1", "b"]);
    assert_eq!(texts("[ab][0-2]"), ["a0", "a1", "a2", "b0", "b1", "b2"]);
    for pattern in [
        "web-1.prod|web-2.prod",
        "(web-1|web-2|db):.*",
        "(web-1|web-2)(:[0-9]+)?",
        ".*(web-1|web-2).*",
        "web-1.*|web-2.+|db",
        r"(?i)(alpha|bravo|charlie|delta|echo|foxtrot)\.example\.com:\d{2,5}",
        "^.*[^:]$",
    ] {
        assert!(!takes_automaton(pattern), "{pattern}");
    }
    for pattern in ["a.*b", "(ab)*", r"a\b.", "a^b", "a$b", "(a|.*b)", "(?m)^a"] {
        assert!(takes_automaton(pattern), "{pattern}");
    }
    assert!(matches!(regex(".*").inner.shape, Shape::Any));
    assert!(matches!(regex("(.+)").inner.shape, Shape::NonEmpty));
    assert!(accepts("foo.*", "foo\n"));
    assert!(!accepts("(?-s)foo.*", "foo\n"));
    assert!(!accepts("foo.+", "foo"));
}

#[test]
fn beginnings() {
    for (pattern, prefix) in [
        ("foo.*", "foo"),
        ("foo.+x", "foo"),
        ("foo.a|fo.b", "fo"),
        ("é.*|è.*", ""),
        (".*foo", ""),
    ] {
        assert_eq!(regex(pattern).prefix(), prefix, "{pattern}");
    }
    let starts = |pattern: &str, max| {
        let regex = regex(pattern);
        let starts = regex.starts(max)?;
        Some(
            starts
                .map(|start| (start.text.to_owned(), start.is_all))
                .collect::<Vec<_>>(),
        )
    };
    let start = |text: &str, is_all| (text.to_owned(), is_all);
    let found = starts("web-1.prod|web-10.prod|db|a+", 10).unwrap();
    assert_eq!(found, [start("", false)], "anything with an a comes last");
    let found = starts("web-1.prod|web-10.prod|web-2.prod|db", 10).unwrap();
    assert_eq!(
        found,
        [start("web-2", false), start("web-1", false), start("db", true)]
    );
    assert_eq!(starts("web-1.prod|web-2.prod", 2), None);
    assert_eq!(starts(".*(a|b.c)", 10), None);
}

/// Returns the expression that a dashboard sends for `count` selected hosts. Its dots aren't escaped.
fn hosts(count: usize) -> String {
    let names: Vec<String> = (0..count)
        .map(|i| format!("web-{i}.prod.example.com:9100"))
        .collect();
    names.join("|")
}

#[test]
fn many_hosts_are_a_list() {
    for (pattern, more) in [
        (hosts(30_000), ""),
        (format!("({}):.*", hosts(30_000)), ":x"),
        (format!("({})(:[0-9]+)?", hosts(30_000)), ":1"),
        (format!(".*({}).*", hosts(3_000)), ""),
        (format!("(?i){}", hosts(30_000)), ""),
        (format!("^(?:{})$", hosts(30_000).replace('.', r"\.")), ""),
    ] {
        let start = &pattern[..20];
        let regex = regex(&pattern);
        assert!(!matches!(regex.inner.shape, Shape::Automaton { .. }), "{start}");
        let bytes = regex.memory_bytes();
        assert!(bytes < 6 * pattern.len(), "{start}: {bytes}");
        for (host, found) in [
            ("web-0.prod.example.com:9100", true),
            ("web-2999.prod.example.com:9100", true),
            ("web-30000.prod.example.com:9100", false),
            ("web-12.prod.example.com:910", false),
            ("db-12.prod.example.com:9100", false),
        ] {
            assert_eq!(regex.is_match(&format!("{host}{more}")), found, "{start} {host}");
        }
    }
}

#[test]
fn what_could_be_followed_in_too_many_ways_takes_an_automaton() {
    let both_ways = |letters: usize| {
        let sequence = |bits: usize| -> String {
            (0..letters)
                .map(|at| if bits >> at & 1 == 0 { 'a' } else { '.' })
                .collect()
        };
        (0..1 << letters).map(sequence).collect::<Vec<_>>().join("|")
    };
    assert!(!takes_automaton(&both_ways(4)));
    assert!(takes_automaton(&both_ways(11)));
    assert!(takes_automaton(&format!(".*({})", both_ways(9))));
}

#[test]
fn expansion() {
    let expand =
        |pattern: &str, text: &str, template: &str| regex(pattern).replacement(template).unwrap().of(text);
    assert_eq!(
        expand("(.*)-(.*)", "a-b", "$2_${1}x$$"),
        Some("ax$".into()),
        "the group is named 2_"
    );
    assert_eq!(expand("(.*)-(.*)", "a-b", "${2}_${1}x"), Some("b_ax".into()));
    assert_eq!(
        expand("(.*)-(.*)", "a-b", "$1x"),
        Some(String::new()),
        "the group is named 1x"
    );
    assert_eq!(
        expand("(?P<n>.*)-.*", "a-b", "$n ${n} $9 $"),
        Some("a a  $".into())
    );
    assert_eq!(expand("a", "a", "${x $- $01"), Some("${x $- ".into()));
    assert_eq!(expand("a(b)?", "a", "[$1]"), Some("[]".into()));
    assert_eq!(expand("a", "b", "$0"), None);
    assert_eq!(expand("a.*", "abc", "$0"), Some("abc".into()));
    assert_eq!(expand("(.)(.?)é", "éüé", "$2$1"), Some("üé".into()));
    assert_eq!(
        expand(&hosts(30_000), "web-7.prod.example.com:9100", "mine"),
        Some("mine".into())
    );
}

/// Compiles `pattern` to an automaton, even if it could be matched without one.
fn automaton(pattern: &str) -> Option<meta::Regex> {
    compile(parse_hir(pattern).ok()?.piece).ok()
}

/// Alternatives as dashboards and people write them.
fn alternatives() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        10 => "[ab]",
        4 => Just(".".to_owned()),
        2 => prop::sample::select(vec![
            "é", r"\.", "[ab]", "[^a]", "a?", "a*", ".*", ".+", "b+", "a{2}", "[ab]{1,2}", "(a|b)", "(a.|b)?", "(?i:a)",
            "^", "$", "", "(?-s:.)", "(|a)",
        ])
        .prop_map(str::to_owned),
    ];
    let sequence = prop::collection::vec(piece, 0..5).prop_map(|pieces| pieces.concat());
    let list = prop::collection::vec(sequence, 1..12).prop_map(|all| all.join("|"));
    let wrapper = prop::sample::select(vec![
        ("", ""),
        ("", ""),
        ("^(?:", ")$"),
        ("(", ")"),
        ("(?i)", ""),
        ("a(", ")"),
        ("(", ")b.a"),
        ("(", "):.*"),
        ("(", ")(a|b)"),
        (".*(", ")"),
        (".*(", ").*"),
        (".+(", ")a?"),
    ]);
    (list, wrapper).prop_map(|(list, (before, after))| format!("{before}{list}{after}"))
}

proptest! {
    #[test]
    fn never_panics(pattern in "[a-c()|*+?{}0-9,\\[\\]^$.\\\\dwsbpPQExLi:<>=!&-]{0,24}", text in "[a-c\n]{0,6}") {
        if let Ok(regex) = GoRegex::new_anchored(&pattern) {
            let found = regex.is_match(&text);
            if let Some(automaton) = automaton(&pattern) {
                prop_assert_eq!(found, automaton.is_match(&text), "fast path differs for {}", pattern);
            }
            if let Ok(replacement) = regex.replacement("$1$$${x}") {
                prop_assert_eq!(replacement.of(&text).is_some(), found);
            }
        }
    }

    #[test]
    fn lists_match_what_the_regex_crate_matches(pattern in alternatives(), texts in prop::collection::vec("[abAé:.\n]{0,7}", 20)) {
        let ours = regex(&pattern);
        let theirs = meta::Regex::new(&format!("^(?s:{pattern})$")).unwrap();
        for text in &texts {
            let found = ours.is_match(text);
            prop_assert_eq!(found, theirs.is_match(text.as_str()), "{:?} {:?}", &pattern, text);
            prop_assert!(!found || text.starts_with(ours.prefix()), "{:?} {:?}", &pattern, text);
            if let Some(mut starts) = ours.starts(usize::MAX).filter(|_| found) {
                let begins = |start: Start<'_>| if start.is_all { text == start.text } else { text.starts_with(start.text) };
                prop_assert!(starts.any(begins), "{:?} {:?}", &pattern, text);
            }
        }
    }

    #[test]
    fn agrees_with_the_regex_crate_on_shared_syntax(
        pattern in "(a|b|[a-c]|\\(a\\|b\\)|\\(?:ab\\|c\\)|a\\*|b\\?|c\\{1,2\\}|\\.){0,6}", text in "[a-c]{0,6}"
    ) {
        let ours = GoRegex::new_anchored(&pattern);
        let theirs = meta::Regex::new(&format!("^(?s:{pattern})$"));
        if let (Ok(ours), Ok(theirs)) = (ours, theirs) {
            prop_assert_eq!(ours.is_match(&text), theirs.is_match(text.as_str()));
        }
    }
}
