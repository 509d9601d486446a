//! Reads a mapping key by key. A key that is never read is an error.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::fmt;

use crate::error::SyntaxError;
use crate::{Key, Node, Value};

/// An error or a warning, with its position in a document.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    /// The line, counted from 1.
    pub line: u64,
    /// The column, counted from 1.
    pub column: u64,
    /// What is wrong, and what would be right.
    pub what: String,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.what)
    }
}

/// Collects the diagnostics of a document.
#[derive(Debug, Default)]
pub struct Diagnostics(RefCell<Vec<Diagnostic>>);

impl Diagnostics {
    /// Reports an error at the position of a node.
    pub fn at(&self, node: &Node, what: impl Into<String>) {
        self.note(node.line, node.column, what.into());
    }

    /// Reports an error at the position of a key.
    pub fn at_key(&self, key: &Key, what: impl Into<String>) {
        self.note(key.line, key.column, what.into());
    }

    /// Adds diagnostics that were collected elsewhere.
    pub fn extend(&self, diagnostics: Vec<Diagnostic>) {
        self.0.borrow_mut().extend(diagnostics);
    }

    /// All diagnostics, sorted by position.
    pub fn into_sorted(self) -> Vec<Diagnostic> {
        let mut all = self.0.into_inner();
        all.sort();
        all
    }

    fn note(&self, line: u64, column: u64, what: String) {
        self.0.borrow_mut().push(Diagnostic { line, column, what });
    }

    /// Parses `text` and passes its root to `read`. Fails if there is any diagnostic, and then returns all diagnostics,
    /// sorted by position.
    pub fn gather<T>(text: &str, read: impl FnOnce(&Node, &Diagnostics) -> T) -> Result<T, Vec<Diagnostic>> {
        let root = Node::parse(text).map_err(|error| vec![error.into()])?;
        let diagnostics = Diagnostics::default();
        let value = read(&root, &diagnostics);
        let mut all = diagnostics.0.into_inner();
        all.sort();
        if all.is_empty() { Ok(value) } else { Err(all) }
    }
}

impl From<SyntaxError> for Diagnostic {
    fn from(error: SyntaxError) -> Diagnostic {
        Diagnostic {
            line: error.line,
            column: error.column,
            what: error.message,
        }
    }
}

/// The entries of a mapping. Each entry can be taken once. For most methods, a key without a value counts as absent.
pub struct Fields<'a> {
    /// The mapping.
    pub node: &'a Node,
    entries: Vec<(&'a Key, &'a Node)>,
    diagnostics: &'a Diagnostics,
}

impl<'a> Fields<'a> {
    /// Returns the entries of `node`. A null node counts as an empty mapping.
    pub fn of(node: &'a Node, diagnostics: &'a Diagnostics) -> Fields<'a> {
        let mut entries: Vec<(&Key, &Node)> = Vec::new();
        match &node.value {
            Value::Null => {}
            Value::Mapping(all) => {
                let mut seen = HashSet::with_capacity(all.len());
                for (key, value) in all {
                    if seen.insert(key.name.as_str()) {
                        entries.push((key, value));
                    } else {
                        diagnostics.at_key(key, format!("key `{}` stands here twice", key.name));
                    }
                }
            }
            _ => diagnostics.at(node, format!("expected a mapping, found {}", node.kind())),
        }
        Fields {
            node,
            entries,
            diagnostics,
        }
    }

    /// Returns an empty mapping at the position of `node`, so that every key has its default.
    pub fn none(node: &'a Node, diagnostics: &'a Diagnostics) -> Fields<'a> {
        Fields {
            node,
            entries: Vec::new(),
            diagnostics,
        }
    }

    /// The collector of this document's diagnostics.
    pub fn diagnostics(&self) -> &'a Diagnostics {
        self.diagnostics
    }

    /// Reports an error of the whole mapping.
    pub fn error(&self, what: impl Into<String>) {
        self.diagnostics.at(self.node, what);
    }

    /// Takes the value of a key. Returns `None` if the key is absent or its value is null.
    pub fn take(&mut self, name: &str) -> Option<&'a Node> {
        self.section(name)
            .filter(|node| !matches!(node.value, Value::Null))
    }

    /// Takes the value of a key even if it is null, for keys whose presence alone means something.
    pub fn section(&mut self, name: &str) -> Option<&'a Node> {
        let at = self.entries.iter().position(|(key, _)| key.name == name)?;
        Some(self.entries.remove(at).1)
    }

    /// Takes a single value, and returns its node and its text.
    pub fn scalar(&mut self, name: &str) -> Option<(&'a Node, &'a str)> {
        let node = self.take(name)?;
        match node.text() {
            Some(text) => Some((node, text)),
            None => {
                let what = format!("`{name}` takes a single value, found {}", node.kind());
                self.diagnostics.at(node, what);
                None
            }
        }
    }

    /// Takes a text. Returns an empty text if the key is absent.
    pub fn text(&mut self, name: &str) -> String {
        self.scalar(name)
            .map(|(_, text)| text.to_owned())
            .unwrap_or_default()
    }

    /// Takes a single value and parses it with `read`. An error is reported as a diagnostic.
    pub fn read<T, E: fmt::Display>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let (node, text) = self.scalar(name)?;
        match read(node.scalar().unwrap_or(text)) {
            Ok(value) => Some(value),
            Err(error) => {
                self.diagnostics.at(node, format!("`{name}`: {error}"));
                None
            }
        }
    }

    /// Takes a boolean, which must be `true` or `false`.
    pub fn flag(&mut self, name: &str) -> Option<bool> {
        self.read(name, |text| match text {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(format!("expected true or false, found {text:?}")),
        })
    }

    /// Takes a list, and returns its items. An absent key gives an empty list.
    pub fn list(&mut self, name: &str) -> &'a [Node] {
        let Some(node) = self.take(name) else { return &[] };
        match &node.value {
            Value::Sequence(items) => items,
            _ => {
                let what = format!("`{name}` takes a list, found {}", node.kind());
                self.diagnostics.at(node, what);
                &[]
            }
        }
    }

    /// Takes a list of texts, and returns each with its node.
    pub fn texts(&mut self, name: &str) -> Vec<(&'a Node, &'a str)> {
        let mut texts = Vec::new();
        for item in self.list(name) {
            match item.text() {
                Some(text) => texts.push((item, text)),
                None => {
                    let what = format!("`{name}` takes a list of texts, found {} in it", item.kind());
                    self.diagnostics.at(item, what);
                }
            }
        }
        texts
    }

    /// Takes a whole number. The value 0 is treated like an absent key.
    pub fn count(&mut self, name: &str) -> Option<usize> {
        let parse = |text: &str| {
            text.replace('_', "")
                .parse()
                .map_err(|_| format!("expected a whole number, found {text:?}"))
        };
        self.read(name, parse).filter(|count| *count > 0)
    }

    /// Takes a text, or returns `default` if the mapping doesn't have the key. A key without a value gives an empty
    /// text.
    pub fn text_or(&mut self, name: &str, default: &str) -> String {
        let is_written =
            matches!(&self.node.value, Value::Mapping(all) if all.iter().any(|(key, _)| key.name == name));
        if is_written {
            self.text(name)
        } else {
            default.to_owned()
        }
    }

    /// Takes a list of texts, and returns the texts without their nodes.
    pub fn strings(&mut self, name: &str) -> Vec<String> {
        self.texts(name)
            .into_iter()
            .map(|(_, text)| text.to_owned())
            .collect()
    }

    /// Takes a text or a list of texts, and returns each with its node.
    pub fn one_or_more(&mut self, name: &str) -> Vec<(&'a Node, &'a str)> {
        if self.has_list(name) {
            self.texts(name)
        } else {
            self.scalar(name).into_iter().collect()
        }
    }

    /// Whether this key hasn't been read yet and has a list as its value.
    pub fn has_list(&self, name: &str) -> bool {
        self.entries
            .iter()
            .any(|(key, node)| key.name == name && matches!(node.value, Value::Sequence(_)))
    }

    /// Takes a mapping from names to texts. An entry without a value gives an empty text.
    pub fn map(&mut self, name: &str) -> BTreeMap<String, String> {
        let Some(node) = self.take(name) else {
            return BTreeMap::new();
        };
        let fields = Fields::of(node, self.diagnostics);
        let mut map = BTreeMap::new();
        for (key, value) in &fields.entries {
            match &value.value {
                Value::Null => {
                    map.insert(key.name.clone(), String::new());
                }
                Value::Scalar(text) => {
                    map.insert(key.name.clone(), value.text().unwrap_or(text).to_owned());
                }
                _ => {
                    let what = format!("`{}` takes a single value, found {}", key.name, value.kind());
                    self.diagnostics.at(value, what);
                }
            }
        }
        map
    }

    /// Reports each key that was not read as unknown.
    pub fn finish(self) {
        for (key, _) in &self.entries {
            self.diagnostics.at_key(key, key.unknown());
        }
    }

    /// Returns the entries that were not read, without reporting them.
    pub fn rest(self) -> Vec<(&'a Key, &'a Node)> {
        self.entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_is_reported_with_its_location() {
        let text = "a: 1\nb: [x]\nc: maybe\nd:\n  e: 1\n  f: [2]\ng: 5\na: 2\nh: {}\ni:\n";
        let read = Diagnostics::gather(text, |root, diagnostics| {
            let mut fields = Fields::of(root, diagnostics);
            assert_eq!(fields.text("a"), "1");
            assert_eq!(fields.text("b"), "");
            assert_eq!(fields.flag("c"), None);
            assert_eq!(
                fields.map("d"),
                BTreeMap::from([("e".to_owned(), "1".to_owned())])
            );
            assert!(fields.list("h").is_empty());
            assert!(fields.take("i").is_none());
            fields.finish();
        });
        let messages: Vec<String> = read.unwrap_err().iter().map(ToString::to_string).collect();
        assert_eq!(
            messages,
            [
                "2:4: `b` takes a single value, found a list",
                "3:4: `c`: expected true or false, found \"maybe\"",
                "6:6: `f` takes a single value, found a list",
                "7:1: unknown key `g`",
                "8:1: key `a` stands here twice",
                "9:4: `h` takes a list, found a mapping",
            ]
        );
    }
}
