//! Splits Rust source into tokens, and drops the comments. That is enough to follow imports, and a full parser would
//! take a minute to compile.

/// Splits source code into names, `::` and single characters of punctuation. A string is one token, including its
/// quotes.
pub(crate) fn tokens(mut source: &str) -> Vec<&str> {
    let mut found = Vec::new();
    loop {
        source = source.trim_start();
        if source.is_empty() {
            return found;
        }
        let (token, rest) = source.split_at(first_length(source));
        if !token.starts_with("//") && !token.starts_with("/*") {
            found.push(token);
        }
        source = rest;
    }
}

pub(crate) fn is_name(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphabetic() || c == '_') && !token.contains('"')
}

/// The length in bytes of the token or comment that `source` begins with.
fn first_length(source: &str) -> usize {
    let through = |end: &str, from: usize| {
        source[from..]
            .find(end)
            .map_or(source.len(), |at| from + at + end.len())
    };
    let raw = source.trim_start_matches(['b', 'c']).strip_prefix('r');
    if let Some(raw) = raw.filter(|raw| raw.trim_start_matches('#').starts_with('"')) {
        let hashes = &raw[..raw.find('"').unwrap()];
        return through(&format!("\"{hashes}"), through("\"", 0));
    }
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut characters = source.chars();
    match (characters.next().unwrap(), characters.next(), characters.next()) {
        ('/', Some('/'), _) => through("\n", 2),
        ('/', Some('*'), _) => through("*/", 2),
        (':', Some(':'), _) => 2,
        ('\'', Some('\\'), _) => through("'", 3),
        ('\'', Some(letter), Some('\'')) => letter.len_utf8() + 2,
        ('"', ..) => {
            let mut at = 1;
            while source.as_bytes()[at] != b'"' {
                at += if source.as_bytes()[at] == b'\\' { 2 } else { 1 };
            }
            at + 1
        }
        (first, ..) if is_word(first) => source.find(|c| !is_word(c)).unwrap_or(source.len()),
        (first, ..) => first.len_utf8(),
    }
}

/// Returns how many tokens the first pair of brackets spans, including the brackets. `tokens` must begin with the
/// opening one.
pub(crate) fn bracketed(tokens: &[&str]) -> usize {
    let mut depth = 0;
    let last = tokens.iter().position(|token| {
        match *token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    last.unwrap() + 1
}

#[test]
fn comments_and_literals_hide_what_is_in_them() {
    let source = r##"a::b // c::d
        /* { */ "\"}" r#"e"{"# '"' '\'' &'f g"##;
    let literals = [r#""\"}""#, r##"r#"e"{"#"##, "'\"'", r"'\''"];
    assert_eq!(
        tokens(source),
        [&["a", "::", "b"][..], &literals, &["&", "'", "f", "g"]].concat()
    );
}
