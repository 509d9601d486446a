//! Limits on the parser's work, and the messages for a text that exceeds them.
//!
//! The parser's default limits refuse valid files, such as those with many comments in a row, with an anchor that is
//! used often, or with a long list. The real danger is a small text whose aliases expand to a huge one, so the limits
//! here are relative to the text's size.

use serde::de::IgnoredAny;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{Error, Options};

use crate::error::SyntaxError;

/// The number of values that a text may have after its aliases are expanded, however short the text is.
const BASE_VALUES: usize = 250_000;
/// In addition to `BASE_VALUES`, a text may have one value for every this many of its bytes. Four bytes is the length
/// of the shortest list item: `- a` and a line break.
const BYTES_PER_VALUE: usize = 4;
/// The number of bytes that aliases may add to the scalars of a text. It is large because texts that earlier releases
/// have stored may need that much.
const ALIASED_BYTES: usize = 64 << 20;
/// The number of bytes that aliases may add to a text that a tenant submits, however short the text is. Such a text is
/// called *new* here, as opposed to one that is already stored.
const BASE_NEW_ALIASED_BYTES: usize = 2 << 20;
/// Aliases may add this many more bytes for each byte of a new text.
const NEW_ALIASED_BYTES_PER_BYTE: usize = 4;
/// How deep lists and mappings may nest.
const MAX_DEPTH: usize = 64;

fn max_values(text: &str) -> usize {
    BASE_VALUES + text.len() / BYTES_PER_VALUE
}

/// Fails if the aliases in a tenant's new text expand to too many bytes. Call this before parsing the text, because the
/// check stops reading at the limit. Any other error in the text is left to the parser.
pub fn check_aliases(text: &str) -> Result<(), SyntaxError> {
    if !text.contains('&') || !text.contains('*') {
        return Ok(());
    }
    let aliased_bytes = ALIASED_BYTES.min(BASE_NEW_ALIASED_BYTES + NEW_ALIASED_BYTES_PER_BYTE * text.len());
    let mut options = options_within(text, aliased_bytes);
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::PassThrough;
    let read = serde_saphyr::from_str_multiple_with_options::<IgnoredAny, Vec<_>>(text, options);
    match read {
        Err(error) if adds_too_much(&error) => Err(SyntaxError::of(&error, too_much_added(aliased_bytes))),
        _ => Ok(()),
    }
}

fn adds_too_much(error: &Error) -> bool {
    match error.without_snippet() {
        Error::AliasError { error, .. } => adds_too_much(error),
        Error::Budget { breach, .. } => matches!(
            breach,
            BudgetBreach::ScalarBytes { .. } | BudgetBreach::RecordedAnchorBytes { .. }
        ),
        _ => false,
    }
}

fn too_much_added(aliased_bytes: usize) -> String {
    format!(
        "aliases add more than {} MiB of text to the file; use fewer aliases",
        aliased_bytes >> 20
    )
}

/// The parser's options for `text`.
pub(crate) fn options(text: &str) -> Options {
    options_within(text, ALIASED_BYTES)
}

fn options_within(text: &str, aliased_bytes: usize) -> Options {
    let values = max_values(text);
    // At worst, a value takes four parser events: two for the start and end of a list or a mapping, and two more if the
    // value is a whole document.
    let events = 4 * values;
    let mut options = serde_saphyr::options! {
        with_snippet: false,
        emit_comments: false,
        // Documents that were stored with quoted numbers or tagged keys have to stay readable.
        coerce_quoted_scalars: true,
        reject_tagged_field_names: false,
        budget: serde_saphyr::budget! {
            max_nodes: values,
            max_aliases: values,
            max_anchors: values,
            max_merge_keys: values,
            max_documents: values,
            max_events: events,
            max_recorded_anchor_events: events,
            max_total_scalar_bytes: aliased_bytes + text.len(),
            max_recorded_anchor_bytes: aliased_bytes + text.len(),
            max_depth: MAX_DEPTH,
            enforce_alias_anchor_ratio: false,
        },
    };
    options.alias_limits.max_total_replayed_events = events;
    options
}

/// Returns a message that names the limit which `text` exceeds, or `None` if the error is of another kind.
pub(crate) fn exceeded(error: &Error, text: &str) -> Option<String> {
    let too_deep = || format!("lists and mappings nest more than {MAX_DEPTH} deep");
    let too_many = || {
        format!(
            "the file has more than {} values once its aliases are replaced; use fewer aliases, or split it",
            max_values(text)
        )
    };
    if adds_too_much(error) {
        return Some(too_much_added(ALIASED_BYTES));
    }
    match error.without_snippet() {
        Error::AliasError { error, .. } => exceeded(error, text),
        Error::Budget { breach, .. } => match breach {
            BudgetBreach::SequenceUnbalanced => None,
            BudgetBreach::Depth { .. } => Some(too_deep()),
            _ => Some(too_many()),
        },
        Error::AliasReplayLimitExceeded { .. } | Error::AliasReplayCounterOverflow { .. } => Some(too_many()),
        Error::AliasReplayStackDepthExceeded { .. } => Some(too_deep()),
        // This error also means too much nesting. The scanner looks ahead, so it hits its own limit before the parser
        // hits ours.
        Error::ExternalMessage { msg, .. } if msg.contains("recursion limit") => Some(too_deep()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Node, Value, deserialize};

    #[test]
    fn good_files_are_within_the_limits() {
        let comments = "  # - old\n".repeat(5_000);
        for text in [
            format!("targets:\n{comments}  - new\n"),
            format!("targets:\n-\n{comments}  a: [\n{comments}  b]\n"),
            format!("- &login {{user: a}}\n{}", "- *login\n".repeat(2_000)),
            format!("- &base {{a: 1}}\n{}", "- {<<: *base}\n".repeat(10_001)),
            "---\na: 1\n---\n".to_owned(),
            "---\n# nothing\n---\na: 1\n...\n---\n# nothing\n".to_owned(),
        ] {
            let root = Node::parse(&text).unwrap();
            assert!(matches!(root.value, Value::Mapping(_) | Value::Sequence(_)));
        }
    }

    #[test]
    fn aliases_add_only_a_small_multiple_of_a_new_text() {
        let repeated = |count| {
            format!(
                "- &same {{text: {}}}\n{}",
                "x".repeat(100_000),
                "- *same\n".repeat(count)
            )
        };
        assert_eq!(check_aliases(&repeated(24)), Ok(()));
        let error = check_aliases(&repeated(26)).unwrap_err();
        assert!(error.message.contains("aliases add more than 2 MiB"), "{error:?}");
        // `Node::parse` has a higher limit than `check_aliases`, so that texts that are already stored stay readable.
        let root = Node::parse(&repeated(100)).unwrap();
        assert!((10_100_000..10_200_000).contains(&root.memory_bytes()));
        assert_eq!(check_aliases("a: &x [*y"), Ok(()));
    }

    #[test]
    fn a_longer_text_may_have_more_values() {
        let text = "- a\n".repeat(BASE_VALUES + 1);
        let items: Vec<String> = deserialize(&text, "a list").unwrap().unwrap();
        assert_eq!(items.len(), BASE_VALUES + 1);
    }

    #[test]
    fn typed_reading_quotes_nothing() {
        let read =
            |text| deserialize::<Vec<u8>>(text, "numbers").map_err(|error| (error.line, error.message));
        assert_eq!(read("# nothing\n"), Ok(None));
        assert_eq!(read("- 1\n---\n"), Ok(Some(vec![1])));
        assert_eq!(read("- 1\n- secret\n"), Err((2, "expected numbers".to_owned())));
        assert_eq!(read("- 1\n---\n- 2\n").unwrap_err().0, 3);
    }
}
