//! Two forms that YAML forbids and Go's parser takes, so that files of Prometheus and Alertmanager have them: a quoted
//! text whose later lines aren't indented, and a comment without a space before it.
//!
//! Spaces are put where the parser stops. They are part of no value there, and each line keeps its number.

use serde_saphyr::granit_parser::{ErrorKind, Options, Parser};

/// The text is read again after each repair. This bounds the bytes of all those readings.
const MAX_READ_BYTES: usize = 16 << 20;
/// No line is indented by more than this at once.
const MAX_INDENT: usize = 256;

/// The text without those forms; `None` if it has none of them, too many, or another mistake in its syntax.
pub(crate) fn repaired(text: &str) -> Option<String> {
    let indent = |line: &str| line.len() - line.trim_start_matches([' ', '-', '?', ':']).len();
    let deepest = text.lines().map(indent).max()?.min(MAX_INDENT);
    let text = text.trim_start_matches('\u{feff}');
    let mut repaired = text.to_owned();
    let mut read_bytes = 0;
    while read_bytes < MAX_READ_BYTES {
        let mut options = Options::default();
        options.set_emit_comments(false);
        let Some(error) = Parser::new_from_str_with_options(&repaired, options).find_map(Result::err) else {
            return (repaired.len() > text.len()).then_some(repaired);
        };
        let at = error.marker().byte_offset()?;
        let rest = repaired.get(at..)?;
        let may_end_document =
            error.marker().col() == 0 && (rest.starts_with("---") || rest.starts_with("..."));
        let spaces = match error.kind() {
            ErrorKind::InvalidQuotedScalarIndent if !may_end_document => deepest + 1,
            ErrorKind::CommentNotSeparated if rest.starts_with('#') => 1,
            _ => return None,
        };
        repaired.insert_str(at, &" ".repeat(spaces));
        read_bytes += repaired.len();
    }
    None
}

/// What to do about the parser's `message`, if it is about one of those forms.
pub(crate) fn advice(message: &str) -> &'static str {
    if message.contains("indentation in multiline quoted scalar") {
        "; close the quote above, or indent this line deeper than its key"
    } else if message.contains("comments must be separated") {
        "; put a space before the #"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use crate::{Node, Value, deserialize, line_beyond_defaults, write};

    #[test]
    fn what_go_takes_means_the_same_here() {
        for (loose, strict) in [
            (
                "- é:\n  - b: 'one\n    two\n\nthree'\n",
                "[é: [b: \"one two\\nthree\"]]",
            ),
            ("\u{feff}a: \"x\r\n# y\r\nz\"\r\n", "a: 'x # y z'"),
            ("a: ['é#']#c\nb: 'r'#c\nc: d#e\n", "{a: ['é#'], b: r, c: 'd#e'}"),
            ("a: |\n  'x'#y\nb: 'c'#d\n", "{a: \"'x'#y\\n\", b: c}"),
        ] {
            let shown = |text| write(&Node::parse(text).unwrap(), &|_| None);
            assert_eq!(shown(loose), shown(strict));
            assert!(line_beyond_defaults(loose).is_some() && line_beyond_defaults(strict).is_none());
        }
        assert_eq!(deserialize("['a']#c", "a list"), Ok(Some(vec!["a".to_owned()])));
    }

    #[test]
    fn later_values_keep_their_lines_and_their_form() {
        let Value::Mapping(entries) = Node::parse("a: 'x\ny'\nb: 1.10\n").unwrap().value else {
            panic!("no mapping")
        };
        assert_eq!((entries[1].1.line, entries[1].1.text()), (3, Some("1.10")));
    }

    #[test]
    fn what_is_not_repaired_says_what_to_do() {
        let too_many = format!("a: 'x\n{}'\n#{}", "y\n".repeat(20), "z".repeat(1_000_000));
        for text in ["a: 'x\nb: 'y'\n", "a: 'x\n---\ny'\n", &too_many] {
            let error = Node::parse(text).unwrap_err();
            assert!(
                error.line == 2 && error.message.contains("close the quote"),
                "{error:?}"
            );
        }
    }
}
