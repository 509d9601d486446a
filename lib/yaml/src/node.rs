//! A YAML document as a tree. Deserialising straight into structs would stop at the first error.

use std::fmt;
use std::ops::Range;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;

use crate::error::SyntaxError;
use crate::explain::{NO_BREAK_SPACE, explain};
use crate::{budget, repair};

/// Largest configuration file, in bytes.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// One value of the document.
#[derive(Debug, Clone)]
pub struct Node {
    /// The line of the value, counted from 1.
    pub line: u64,
    /// The column of the value, counted from 1.
    pub column: u64,
    /// The value.
    pub value: Value,
    /// The original spelling of a number or a boolean, if it differs from the canonical form. It is kept so that
    /// version `1.10` doesn't become 1.1.
    written: Option<String>,
    /// The byte range of the node in the text.
    bytes: Range<usize>,
}

/// What a node is.
#[derive(Debug, Clone)]
pub enum Value {
    /// Nothing: `key:` or `key: null`.
    Null,
    /// Text, a number or a boolean, as text.
    Scalar(String),
    /// A list.
    Sequence(Vec<Node>),
    /// A mapping, with its entries in the order of the file. Duplicate keys are kept, so that they can be reported.
    Mapping(Vec<(Key, Node)>),
}

/// A key of a mapping.
#[derive(Debug, Clone)]
pub struct Key {
    /// The line of the key, counted from 1.
    pub line: u64,
    /// The column of the key, counted from 1.
    pub column: u64,
    /// The key's text.
    pub name: String,
}

/// The message for valid YAML that can't be read as a tree. That happens only if a key is not a text, or a value
/// doesn't match its tag.
const NO_TREE: &str = "a text that begins with {, [ or !! needs quotes";

impl Key {
    /// The message for an unknown key.
    pub fn unknown(&self) -> String {
        let visible = self.name.replace(NO_BREAK_SPACE, "<no-break space>");
        format!("unknown key `{visible}`")
    }
}

impl Node {
    /// Parses a file that has one document. An empty file gives [`Value::Null`]. Empty documents are ignored, and a
    /// second document that isn't empty is an error.
    pub fn parse(text: &str) -> Result<Node, SyntaxError> {
        let mut documents = Node::parse_all(text)?.into_iter();
        match (documents.next(), documents.next()) {
            (_, Some(second)) => Err(SyntaxError::second_document(second.line)),
            (Some(root), None) => Ok(root),
            (None, None) => Ok(Node {
                line: 1,
                column: 1,
                value: Value::Null,
                written: None,
                bytes: 0..0,
            }),
        }
    }

    /// Parses all documents of a file, and returns those that aren't empty. Line numbers are counted from the beginning
    /// of the file. Fails if the file is larger than `MAX_FILE_BYTES`.
    pub fn parse_all(text: &str) -> Result<Vec<Node>, SyntaxError> {
        Node::parse_all_within(text, MAX_FILE_BYTES)
    }

    /// Like [`Node::parse_all`], for a kind of file that may have up to `max_bytes`.
    pub fn parse_all_within(text: &str, max_bytes: usize) -> Result<Vec<Node>, SyntaxError> {
        if text.len() > max_bytes {
            return Err(SyntaxError {
                line: 1,
                column: 1,
                message: format!("the file has {} bytes, more than {max_bytes}", text.len()),
            });
        }
        Node::parse_strictly(text)
            .or_else(|error| Node::parse_strictly(&repair::repaired(text).ok_or(error)?))
    }

    /// The value of a key, if this is a mapping that has it.
    pub fn get(&self, name: &str) -> Option<&Node> {
        let Value::Mapping(entries) = &self.value else {
            return None;
        };
        let found = entries.iter().find(|(key, _)| key.name == name);
        found.map(|(_, value)| value)
    }

    fn parse_strictly(text: &str) -> Result<Vec<Node>, SyntaxError> {
        let options = as_written(budget::options(text));
        let documents: Vec<Spanned<Value>> = serde_saphyr::from_str_multiple_with_options(text, options)
            .map_err(|error| explain(&error, text, NO_TREE))?;
        let mut roots: Vec<Node> = documents.into_iter().map(Node::from).collect();
        roots.retain(|root| !matches!(root.value, Value::Null));
        roots.iter_mut().for_each(|root| root.find_written(text));
        Ok(roots)
    }

    /// Records the original spelling of each number and boolean in `written`.
    fn find_written(&mut self, text: &str) {
        match &mut self.value {
            Value::Sequence(items) => items.iter_mut().for_each(|item| item.find_written(text)),
            Value::Mapping(entries) => entries.iter_mut().for_each(|(_, value)| value.find_written(text)),
            Value::Scalar(value) => {
                let written = text.get(self.bytes.clone()).unwrap_or_default();
                let is_word = written
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
                if is_word && !written.is_empty() && written != value {
                    self.written = Some(written.to_owned());
                }
            }
            Value::Null => {}
        }
    }

    /// Returns roughly how much memory the value takes, with all aliases expanded.
    pub fn memory_bytes(&self) -> usize {
        let content_bytes = match &self.value {
            Value::Null => 0,
            Value::Scalar(text) => text.len(),
            Value::Sequence(items) => items.iter().map(Node::memory_bytes).sum(),
            Value::Mapping(entries) => {
                let bytes_of = |(key, value): &(Key, Node)| key.name.len() + value.memory_bytes();
                entries.iter().map(bytes_of).sum()
            }
        };
        size_of::<Node>() + content_bytes
    }

    /// A scalar as it was written, without quotes.
    pub fn text(&self) -> Option<&str> {
        self.written.as_deref().or(self.scalar())
    }

    /// Returns a scalar, with numbers and booleans in their canonical form. For example, `yes` becomes `true`.
    pub fn scalar(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the kind of the value, for messages such as "found …".
    pub fn kind(&self) -> &'static str {
        match &self.value {
            Value::Null => "nothing",
            Value::Scalar(text) if text.contains(NO_BREAK_SPACE) => "a single value with a no-break space",
            Value::Scalar(_) => "a single value",
            Value::Sequence(_) => "a list",
            Value::Mapping(_) => "a mapping",
        }
    }
}

/// Sets the options that keep scalars as close as possible to what was written, because the code that reads a key
/// parses its text itself.
fn as_written(mut options: serde_saphyr::Options) -> serde_saphyr::Options {
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::PassThrough;
    options.non_finite_float_policy = serde_saphyr::NonFiniteFloatPolicy::AsString;
    options.leading_zero_numbers_as_strings = true;
    options.allow_numeric_underscores = false;
    options
}

/// Returns the line at which earlier releases would fail to parse the text, or `None` if they can parse it. Those
/// releases have the parser limits that this function sets, and don't repair texts.
pub fn line_beyond_defaults(text: &str) -> Option<u64> {
    let options = as_written(serde_saphyr::options! {
        with_snippet: false,
        // Earlier releases require indentation for the continuation lines of a quoted text, but not for lines within
        // brackets. This option requires indentation in both cases, so it is set only if the document has a quoted text
        // that spans several lines.
        strict_indentation: repair::has_multiline_quotes(text),
        budget: serde_saphyr::budget! { max_nodes: 250_000, max_buffered_comment_events: 32 },
    });
    let error = serde_saphyr::from_str_with_options::<Option<Spanned<Value>>>(text, options).err()?;
    Some(SyntaxError::of(&error, String::new()).line)
}

impl From<Spanned<Value>> for Node {
    fn from(spanned: Spanned<Value>) -> Self {
        let span = spanned.defined.span();
        let number = |number: Option<u64>| usize::try_from(number.unwrap_or_default()).unwrap_or_default();
        let begin = number(span.byte_offset());
        Node {
            line: spanned.referenced.line(),
            column: spanned.referenced.column(),
            value: spanned.value,
            written: None,
            bytes: begin..begin + number(span.byte_len()),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a YAML value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        Value::deserialize(deserializer)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_i128<E>(self, value: i128) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::Scalar(value.to_string()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut out = Vec::new();
        while let Some(item) = items.next_element::<Spanned<Value>>()? {
            out.push(Node::from(item));
        }
        Ok(Value::Sequence(out))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut out = Vec::new();
        while let Some(key) = entries.next_key::<Spanned<String>>()? {
            let value = Node::from(entries.next_value::<Spanned<Value>>()?);
            let key = Key {
                line: key.referenced.line(),
                column: key.referenced.column(),
                name: key.value,
            };
            out.push((key, value));
        }
        Ok(Value::Mapping(out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembers_locations() {
        let root = Node::parse("a: 1\nb:\n  c: [x, 2.5]\n  d: null\n  c: true\n").unwrap();
        let Value::Mapping(entries) = &root.value else {
            panic!("{root:?}")
        };
        let [(a, one), (b, section)] = entries.as_slice() else {
            panic!("{entries:?}")
        };
        assert_eq!(
            (a.name.as_str(), a.line, one.scalar(), one.line, one.column),
            ("a", 1, Some("1"), 1, 4)
        );
        assert_eq!((b.name.as_str(), b.line), ("b", 2));
        let Value::Mapping(entries) = &section.value else {
            panic!("{section:?}")
        };
        let [(_, list), (_, null), (again, _)] = entries.as_slice() else {
            panic!("{entries:?}")
        };
        let Value::Sequence(items) = &list.value else {
            panic!("{list:?}")
        };
        assert_eq!(
            items
                .iter()
                .map(|item| (item.scalar(), item.line, item.column))
                .collect::<Vec<_>>(),
            [(Some("x"), 3, 7), (Some("2.5"), 3, 10)]
        );
        assert_eq!(null.kind(), "nothing");
        assert_eq!((again.name.as_str(), again.line, again.column), ("c", 5, 3));
    }

    #[test]
    fn scalars_stay_as_written() {
        for text in [
            "007",
            "1_000",
            ".nan",
            "5m",
            "0.0.0.0:80",
            "true",
            "~x",
            "-1",
            "2026-11-21",
        ] {
            assert_eq!(Node::parse(text).unwrap().scalar(), Some(text));
        }
    }

    #[test]
    fn texts_may_look_like_numbers() {
        for (written, text, scalar) in [
            ("1.10", "1.10", "1.1"),
            ("0x1F", "0x1F", "31"),
            ("1e3", "1e3", "1000"),
            ("+5", "+5", "5"),
            ("True", "True", "true"),
            ("'1.10'", "1.10", "1.10"),
            ("é 1.10 # x", "é 1.10", "é 1.10"),
        ] {
            let node = Node::parse(&format!("é: [é, {written}\n]")).unwrap();
            let Value::Mapping(entries) = &node.value else {
                panic!("{node:?}")
            };
            let Value::Sequence(items) = &entries[0].1.value else {
                panic!("{node:?}")
            };
            assert_eq!(
                (items[1].text(), items[1].scalar()),
                (Some(text), Some(scalar)),
                "{written}"
            );
        }
    }

    #[test]
    fn a_no_break_space_is_named() {
        let Value::Mapping(entries) = Node::parse("\u{a0}a:\n  b:\u{a0}1").unwrap().value else {
            panic!("no mapping")
        };
        assert_eq!(entries[0].0.unknown(), "unknown key `<no-break space>a`");
        assert!(entries[0].1.kind().ends_with("no-break space"));
    }

    #[test]
    fn empty_documents_are_null() {
        for text in ["", "# nothing\n", "---\n"] {
            assert!(
                matches!(Node::parse(text).unwrap().value, Value::Null),
                "{text:?}"
            );
        }
    }

    #[test]
    fn documents_keep_their_lines() {
        let text = "---\na: 1\n---\n# empty\n---\n\nb: 1.10\n---\n";
        let roots = Node::parse_all(text).unwrap();
        assert_eq!(roots.iter().map(|root| root.line).collect::<Vec<_>>(), [2, 7]);
        let Value::Mapping(entries) = &roots[1].value else {
            panic!("{roots:?}")
        };
        assert_eq!(entries[0].1.text(), Some("1.10"));
        let error = Node::parse(text).unwrap_err();
        assert_eq!(error.line, 7);
        assert!(error.message.starts_with("a second YAML document"), "{error:?}");
    }

    #[test]
    fn broken_yaml_has_a_location() {
        let error = Node::parse("a: 1\nb: [1, 2\nc: 3\n").unwrap_err();
        assert!(error.line >= 2, "{error:?}");
        assert!(!error.message.contains('\n'));
    }
}
