//! Tests with texts that are designed to exhaust the parser. They aren't unit tests, because a unit test would get its
//! own unoptimised copy of the parser, whose stack frames are many times larger than in the real program.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use quorate_yaml::Node;

#[test]
fn bombs_are_refused_in_plain_words() {
    let mut laughs = "a0: &a0 [x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..12 {
        let aliases = format!("*a{}, ", level - 1).repeat(9);
        laughs += &format!("a{level}: &a{level} [{aliases}]\n");
    }
    let long = format!("- &a {}\n{}", "x".repeat(100_000), "- *a\n".repeat(1_000));
    for (text, words) in [
        (laughs, "values once its aliases are replaced"),
        (long, "aliases add more than 64 MiB"),
        ("[".repeat(50_000), "nest more than 64 deep"),
        ("- ".repeat(50_000), "nest more than 64 deep"),
    ] {
        let message = Node::parse(&text).unwrap_err().message;
        assert!(message.contains(words), "{message}");
    }
}
