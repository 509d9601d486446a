//! Turns the parser's errors into messages that the author of a YAML file understands. No message quotes the text,
//! which may hold secrets.

use serde_saphyr::granit_parser::{ErrorKind, Options, Parser, ScanError};
use serde_saphyr::{Error, ExternalMessageSource};

use crate::error::SyntaxError;
use crate::{budget, repair};

/// A no-break space looks like a space, but YAML treats it as part of the text.
pub(crate) const NO_BREAK_SPACE: char = '\u{a0}';
const NO_YAML: &str = "this is no valid YAML";
const INDENT: &str =
    "this line doesn't fit the lines above; indent it as far as the keys or dashes beside it";

/// Explains a parser error. `otherwise` is the message for valid YAML of the wrong shape.
pub(crate) fn explain(error: &Error, text: &str, otherwise: &str) -> SyntaxError {
    let mut explained = SyntaxError::of(error, String::new());
    if let Some(message) = budget::exceeded(error, text) {
        return SyntaxError { message, ..explained };
    }
    explained.message = match cause(error) {
        Error::ExternalMessage { source, .. } => match &**source {
            ExternalMessageSource::Parser(scan) => {
                let open_quote = open_quote(scan, text);
                let scan = open_quote.as_ref().unwrap_or(scan);
                if open_quote.is_some() {
                    explained.line = scan.marker().line() as u64;
                    explained.column = 1;
                }
                if let Some(line) = line_of_tab(scan, text) {
                    explained.line = line;
                    explained.column = 1;
                }
                of_syntax(scan.kind())
            }
            _ => otherwise.to_owned(),
        },
        other => of_value(other).unwrap_or(otherwise).to_owned(),
    };
    let number = usize::try_from(explained.line).unwrap_or(usize::MAX);
    // The line of the error, and the line above it.
    let near: Vec<&str> = text.lines().take(number).skip(number.saturating_sub(2)).collect();
    if near.last().is_some_and(|line| line.starts_with("```")) {
        "this line is Markdown, and no YAML; remove the lines with ```".clone_into(&mut explained.message);
    } else if near.iter().any(|line| line.contains(NO_BREAK_SPACE)) {
        explained.message += "; the cause may be a no-break space, as in text copied from a web page";
    } else if near.last().is_some_and(|line| has_placeholder(line)) {
        explained.message += "; if this is a template, fill in its placeholders first";
    }
    explained
}

fn cause(error: &Error) -> &Error {
    match error.without_snippet() {
        Error::AliasError { error, .. } => cause(error),
        other => other,
    }
}

/// Whether the line has a template placeholder before any quote. Within quotes, braces are ordinary text.
fn has_placeholder(line: &str) -> bool {
    let unquoted = line.split(['\'', '"']).next().unwrap_or_default();
    ["{{", "{%", "${"].iter().any(|mark| unquoted.contains(mark))
}

/// Returns a more exact error if `error` is caused by a missing closing quote.
///
/// Like Go's parser, ours reads a quoted text up to the next quote, however far away that is, and only fails there. So
/// the document is parsed again with strict indentation, which fails at the first line that the unclosed quoted text
/// runs into.
fn open_quote(error: &ScanError, text: &str) -> Option<ScanError> {
    let follows_quote = matches!(
        error.kind(),
        ErrorKind::InvalidTrailingSingleQuotedScalar | ErrorKind::InvalidTrailingDoubleQuotedScalar
    );
    if !follows_quote {
        return None;
    }
    let mut strict = Options::default();
    strict.strict_indentation = true;
    let strict_error = Parser::new_from_str_with_options(text, strict).find_map(Result::err)?;
    // The strict parser may also stop at an earlier quoted text that is properly closed. The normal parser has read
    // past such a text, so that text isn't the cause.
    let (_, last_read) = Parser::new_from_str(text).map_while(Result::ok).last()?;
    let is_same_text = last_read.end.line() < strict_error.marker().line();
    let runs_on = matches!(strict_error.kind(), ErrorKind::InvalidQuotedScalarIndent);
    (runs_on && is_same_text).then_some(strict_error)
}

/// Returns the number of the line whose tab caused the error. The parser itself reports the position of the value
/// before that line.
fn line_of_tab(error: &ScanError, text: &str) -> Option<u64> {
    let first = error.marker().line();
    let mut later = (1..).zip(text.lines()).skip(first);
    let is_tab = matches!(error.kind(), ErrorKind::TabInPlainScalar);
    let (number, _) = later.find(|(_, line)| is_tab && repair::spaces_before_tab(line).is_some())?;
    Some(number)
}

fn of_value(error: &Error) -> Option<&'static str> {
    Some(match error {
        Error::UnknownAnchor { .. } => {
            "no anchor above has this name; a text that begins with * needs quotes"
        }
        Error::RecursiveReferencesRequireWeakTypes { .. } => "an alias can't stand within its own anchor",
        Error::MergeValueNotMapOrSeqOfMaps { .. } => "`<<` takes a mapping, or a list of mappings",
        Error::DuplicateMappingKey { .. } => "this key stands here twice",
        Error::NullIntoString { .. } => "expected a text, found nothing; null and ~ need quotes to be texts",
        Error::InvalidBinaryBase64 { .. } | Error::BinaryNotUtf8 { .. } => {
            "`!!binary` takes a text in UTF-8, written in base64"
        }
        Error::FoldedBlockScalarMustIndentContent { .. } => "the lines behind > have to be indented",
        _ => return None,
    })
}

fn of_syntax(kind: &ErrorKind) -> String {
    use ErrorKind as Kind;
    let words = match kind {
        Kind::UnclosedFlowCollection { open } => return format!("this {open} is never closed"),
        Kind::MismatchedFlowCollectionEnd { open, close } => {
            return format!("this {open} is closed by {close}");
        }
        Kind::UnexpectedCharacter { character } if character.is_control() => {
            let code = u32::from(*character);
            return format!("the control character U+{code:04X} can't stand in YAML; remove it");
        }
        Kind::UnexpectedCharacter { .. }
        | Kind::PlainScalarStartsWithDashFlowIndicator
        | Kind::MissingAnchorOrAliasName
        | Kind::InvalidGlobalTagCharacter
        | Kind::InvalidTagTerminator
        | Kind::InvalidTagEscape
        | Kind::UndeclaredTagHandle
        | Kind::InvalidBlockScalarHeader
        | Kind::MappingKeyNotAllowed => "a text that begins with this sign needs quotes",
        Kind::TabNotAllowed
        | Kind::TabInBlockIndentation
        | Kind::TabAtBlockScalarStart
        | Kind::TabInIndentation
        | Kind::TabInPlainScalar
        | Kind::InvalidBlockEntryWhitespace
        | Kind::InvalidMappingValueWhitespace => "YAML can't be indented with tabs; use spaces",
        Kind::ExpectedBlockMappingKey
        | Kind::ExpectedBlockSequenceEntry
        | Kind::ExpectedDocumentStart
        | Kind::InvalidIndentation
        | Kind::InvalidBlockScalarIndent
        | Kind::InvalidFlowScalarIndent
        | Kind::CommentInterceptedScalar => INDENT,
        Kind::SimpleKeyExpected | Kind::InvalidSimpleKey => {
            "expected `key: value`, with a space behind the colon"
        }
        Kind::MappingValueNotAllowed | Kind::InvalidColonPlacement => {
            "no key can begin here; check how this line and the one above are indented, or put quotes around a text with `: `"
        }
        Kind::FlowMappingValueAdjacentCollection => "put a space behind the colon",
        Kind::BlockSequenceEntryNotAllowed => "an item of a list with - has to begin its line",
        Kind::BlockEntryInFlowCollection => "items within [ ] or { } have commas between them, and no -",
        Kind::ExpectedFlowSequenceSeparator => {
            "expected a comma or ]; a text with brackets needs quotes here"
        }
        Kind::ExpectedFlowMappingSeparator => "expected a comma or }; a text with brackets needs quotes here",
        Kind::MisplacedFlowCollectionEnd => "this bracket closes nothing",
        Kind::ExpectedNodeContent
        | Kind::UnexpectedEof
        | Kind::UnexpectedEofFlowSequence
        | Kind::UnexpectedEofFlowMapping
        | Kind::UnexpectedEofImplicitFlowMapping
        | Kind::UnexpectedEofBlockSequence
        | Kind::UnexpectedEofBlockMapping => "expected a value; look for a spare comma or a missing bracket",
        Kind::UnclosedQuotedScalar | Kind::DocumentIndicatorInQuotedScalar => "this quote is never closed",
        Kind::InvalidQuotedScalarIndent => {
            "a quoted text runs on into this line; close the quote above, or indent this line deeper than its key"
        }
        Kind::InvalidTrailingSingleQuotedScalar => {
            "more follows the closing quote; a comma or an earlier closing quote may be missing, and within single quotes a ' is written ''"
        }
        Kind::InvalidTrailingDoubleQuotedScalar => {
            "more follows the closing quote; a comma or an earlier closing quote may be missing, and within double quotes a \" is written \\\""
        }
        Kind::UnknownQuotedScalarEscape
        | Kind::InvalidQuotedScalarHexEscape
        | Kind::InvalidLowSurrogateHexEscape
        | Kind::InvalidLowSurrogate
        | Kind::MissingLowSurrogate
        | Kind::UnpairedLowSurrogate
        | Kind::InvalidUnicodeEscape => {
            "a backslash in these double quotes begins no valid escape; write \\\\, or use single quotes"
        }
        Kind::CommentNotSeparated => "put a space before the #",
        Kind::BomInsideDocument => "a byte-order mark stands here, as when files were joined; remove it",
        _ => NO_YAML,
    };
    words.to_owned()
}

#[cfg(test)]
mod tests {
    use crate::{Node, deserialize};

    #[test]
    fn usual_slips_are_named_and_nothing_is_quoted() {
        for (slip, line, words) in [
            ("\n\tb: hush", 4, "indented with tabs"),
            ("   b: hush", 3, "no key can begin here"),
            (" b: hush", 3, "doesn't fit the lines above"),
            ("  b:hush\n  c: 1", 3, "a space behind the colon"),
            ("  b: *hush", 3, "begins with * needs quotes"),
            ("  b: @hush", 3, "this sign needs quotes"),
            ("  b: \"\\hush\"", 3, "use single quotes"),
            ("  b: 'hush's'", 3, "is written ''"),
            ("  b: [hush}", 3, "this [ is closed by }"),
            ("  b: [hush,,]", 3, "a spare comma"),
            ("  b: - hush", 3, "has to begin its line"),
            ("  b: hush\u{1b}", 3, "U+001B"),
            ("  b: {{ hush }}", 3, "fill in its placeholders"),
            ("  b: [${hush}:1]", 3, "fill in its placeholders"),
            ("  b: [[::1]:80]", 3, "needs quotes"),
            ("  b: &b [*b]", 3, "within its own anchor"),
            ("```", 3, "Markdown"),
            ("  b:\u{a0}hush\n  c: 1", 3, "no-break space"),
            ("  <<: hush", 3, "takes a mapping"),
            ("  ~: hush", 3, "found nothing"),
        ] {
            let error = Node::parse(&format!("list:\n- a: x\n{slip}\n")).unwrap_err();
            assert!(
                error.line == line && error.message.contains(words) && !error.message.contains("hush"),
                "{slip:?}: {error:?}"
            );
        }
    }

    #[test]
    fn typed_reading_separates_syntax_from_shape() {
        let message = |text| deserialize::<Vec<u8>>(text, "numbers").unwrap_err().message;
        assert_eq!(message("[1, 2"), "this [ is never closed");
        assert!(message("```yaml\n- 1\n```").contains("Markdown"));
        assert_eq!(message("a: 1"), "expected numbers");
    }
}
