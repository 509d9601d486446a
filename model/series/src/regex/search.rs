//! Unanchored regular expressions, which search within a text as Go's functions do. Templates and LogQL use them.

use regex_automata::meta;
use regex_syntax::hir::Hir;

use super::{GoRegexError, compile_part, expand, parse_hir};

/// An expression that may match any part of a text. By default, `.` doesn't match a newline.
#[derive(Debug)]
pub struct Search {
    regex: meta::Regex,
    /// The names of the groups, indexed by group number.
    group_names: Vec<Option<String>>,
}

impl Search {
    /// Compiles `pattern`.
    pub fn new(pattern: &str) -> Result<Search, GoRegexError> {
        Search::with_syntax(pattern).map(|(search, _)| search)
    }

    /// Compiles `pattern`, and also returns its syntax tree.
    pub fn with_syntax(pattern: &str) -> Result<(Search, Hir), GoRegexError> {
        // The pattern is first parsed without the enclosing `(?-s:…)`, so that an error quotes only what the user
        // wrote.
        parse_hir(pattern)?;
        let parsed = parse_hir(&format!("(?-s:{pattern})"))?;
        let search = Search {
            regex: compile_part(&parsed.piece)?,
            group_names: parsed.group_names,
        };
        Ok((search, parsed.piece))
    }

    /// The compiled expression, which also finds groups.
    pub fn automaton(&self) -> &meta::Regex {
        &self.regex
    }

    /// Whether any part of `text` matches.
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }

    /// Replaces every match with `template`, whose references to capture groups are expanded.
    pub fn replace_all(&self, text: &str, template: &str) -> String {
        let mut out = String::new();
        let mut copied = 0;
        for captures in self.regex.captures_iter(text) {
            let Some(whole) = captures.get_match() else {
                continue;
            };
            let group = |index: usize| captures.get_group(index).map(|span| &text[span.range()]);
            out.push_str(&text[copied..whole.start()]);
            out.push_str(&expand::expand(template, &self.group_names, group));
            copied = whole.end();
        }
        out.push_str(&text[copied..]);
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_every_match_as_go_does() {
        for (pattern, template, text, expected) in [
            ("(.*):\\d+", "$1", "host:9100", "host"),
            ("a(b*)", "<${1}>", "abba ac", "<bb><> <>c"),
            ("x*", "-", "abc", "-a-b-c-"),
            ("(?P<n>\\w+)@", "$n at ", "me@home", "me at home"),
            ("a.b", "", "a\nb", "a\nb"),
        ] {
            let search = Search::new(pattern).unwrap();
            assert_eq!(search.replace_all(text, template), expected, "{pattern}");
        }
        let search = Search::new("b+").unwrap();
        assert!(search.is_match("abba") && !search.is_match("aa"));
        let error = Search::new("(a").unwrap_err().to_string();
        assert_eq!(error, "error parsing regexp: missing closing ): `(a`");
    }
}
