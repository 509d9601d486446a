//! Repairs syntax that YAML forbids but Go's parser accepts, and that therefore occurs in files of Prometheus and
//! Alertmanager:
//!
//! * a comment without a space before it
//! * lines within brackets or quotes that are indented with tabs
//! * `\'` within double quotes
//!
//! Each repair edits the text at the position of the parser's error. It changes no value, and each line keeps its
//! number.

use std::ops::Range;

use serde_saphyr::granit_parser::{
    ErrorKind, Event, Options, Parser, ScalarStyle, ScanError, StructureStyle,
};

/// The maximum number of bytes that are parsed in total. The limit is needed because the whole text is parsed again
/// after each repair.
const MAX_READ_BYTES: usize = 16 << 20;
/// The cap on the indentation that a repair uses. A line with a tab is repaired by indenting it deeper than the text's
/// most indented line, so this cap bounds the number of spaces that one repair inserts.
const MAX_INDENT: usize = 256;

/// Returns the repaired text. Returns `None` if the text needs no repair, needs too many repairs, or has a syntax error
/// that can't be repaired.
pub(crate) fn repaired(text: &str) -> Option<String> {
    let indent = |line: &str| line.len() - line.trim_start_matches([' ', '-', '?', ':']).len();
    let deepest = text.lines().map(indent).max()?.min(MAX_INDENT);
    let text = text.trim_start_matches('\u{feff}');
    let mut repaired = text.to_owned();
    let mut read_bytes = 0;
    let mut tabs = Vec::new();
    while read_bytes < MAX_READ_BYTES {
        let error = match brackets(&repaired) {
            Ok(brackets) => {
                // Tabs may be repaired only within brackets. Elsewhere, the indentation decides which node a line
                // belongs to.
                let is_within = |tab: &usize| brackets.iter().any(|range| range.contains(tab));
                return (repaired != text && tabs.iter().all(is_within)).then_some(repaired);
            }
            Err(error) => error,
        };
        read_bytes += repaired.len();
        let at = error.marker().byte_offset()?;
        let (before, rest) = repaired.split_at_checked(at)?;
        let line_start = before.rfind('\n').map_or(0, |end| end + 1);
        let (at, spaces) = match error.kind() {
            ErrorKind::CommentNotSeparated if rest.starts_with('#') => (at, 1),
            ErrorKind::TabInIndentation => (line_start, deepest + 1),
            ErrorKind::TabInBlockIndentation | ErrorKind::TabInPlainScalar => {
                let tab = line_start + line_with_tab(&repaired[line_start..], deepest)?;
                tabs.push(tab);
                (tab, deepest + 1)
            }
            ErrorKind::UnknownQuotedScalarEscape => {
                let backslash = at + escaped_apostrophe(rest)?;
                repaired.remove(backslash);
                continue;
            }
            _ => return None,
        };
        repaired.insert_str(at, &" ".repeat(spaces));
    }
    None
}

/// Returns the ranges of the outermost `[ ]` and `{ }`, or the first syntax error.
fn brackets(text: &str) -> Result<Vec<Range<usize>>, ScanError> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut found = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event?;
        let at = span.start.byte_offset().unwrap_or_default();
        match event {
            Event::SequenceStart { .. } | Event::MappingStart { .. } if depth > 0 => depth += 1,
            Event::SequenceStart {
                style: StructureStyle::Flow,
                ..
            }
            | Event::MappingStart {
                style: StructureStyle::Flow,
                ..
            } => {
                start = at;
                depth = 1;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } if depth > 0 => {
                depth -= 1;
                found.extend((depth == 0).then_some(start..at));
            }
            _ => {}
        }
    }
    Ok(found)
}

/// Whether any quoted text spans several lines. Only the part before the first syntax error is examined.
pub(crate) fn has_multiline_quotes(text: &str) -> bool {
    let mut events = Parser::new_from_str(text).map_while(Result::ok);
    events.any(|(event, span)| {
        let is_quoted = matches!(
            event,
            Event::Scalar {
                style: ScalarStyle::SingleQuoted { .. } | ScalarStyle::DoubleQuoted { .. },
                ..
            }
        );
        is_quoted && span.start.line() < span.end.line()
    })
}

/// Returns the number of a line's leading spaces, if a tab follows them and the line isn't blank.
pub(crate) fn spaces_before_tab(line: &str) -> Option<usize> {
    let rest = line.trim_start_matches(' ');
    (rest.starts_with('\t') && !rest.trim().is_empty()).then_some(line.len() - rest.len())
}

/// Returns the offset of the first line that has a tab after at most `deepest` spaces.
fn line_with_tab(text: &str, deepest: usize) -> Option<usize> {
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        if spaces_before_tab(line).is_some_and(|spaces| spaces <= deepest) {
            return Some(start);
        }
        start += line.len();
    }
    None
}

/// Returns the offset of the first `\'` within the double-quoted text that `text` begins with.
fn escaped_apostrophe(text: &str) -> Option<usize> {
    let mut bytes = (1..).zip(text.strip_prefix('"')?.bytes());
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => break,
            b'\\' if bytes.next()?.1 == b'\'' => return Some(at),
            _ => {}
        }
    }
    None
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
            (
                "- é:\n    b: [\n\tx,\n\t{y: z}, 'w',\n\tv\n\t]\n    c: |\n      \td\n",
                "[é: {b: [x, y: z, w, v], c: \"\\td\\n\"}]",
            ),
            ("a:\n  b: 'x\n\ty'\n", "a: {b: x y}"),
            (r#"a: "\\'é\'\"\'""#, r#"a: "\\'é'\"'""#),
        ] {
            let shown = |text| write(&Node::parse(text).unwrap(), &|_| None);
            assert_eq!(shown(loose), shown(strict));
            assert!(line_beyond_defaults(loose).is_some() && line_beyond_defaults(strict).is_none());
        }
        assert_eq!(line_beyond_defaults("a: [\n'x',\n]\n"), None);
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
    fn tabs_outside_of_brackets_stay_errors() {
        for text in ["a:\n  b:\n\tc\n", "a: [x]\nb:\n  c: d\n\te\n"] {
            let error = Node::parse(text).unwrap_err();
            assert!(error.message.contains("tabs"), "{error:?}");
        }
    }

    #[test]
    fn what_is_not_repaired_says_what_to_do() {
        let too_many = format!("{}#{}", "- 'x'#c\n".repeat(20), "z".repeat(1_000_000));
        for (text, line, advice) in [
            ("a: 'x\nb: 'y'\n", 2, "close the quote"),
            ("a: \"x\nb: y\nc: \"z\"\n", 2, "close the quote"),
            ("a: 'x\ny'\nb: 'it's'\n", 3, "is written ''"),
            ("a: 'x\n---\ny'\n", 1, "never closed"),
            (&too_many, 1, "space"),
        ] {
            let error = Node::parse(text).unwrap_err();
            assert!(error.line == line && error.message.contains(advice), "{error:?}");
        }
    }
}
