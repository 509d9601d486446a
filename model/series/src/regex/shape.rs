//! The forms in which an expression can be matched, and the choice of the fastest one.

use regex_automata::meta;
use regex_syntax::hir::{ClassUnicode, Hir, HirKind};

use super::alternatives::Alternatives;
use super::list::{ANY, CLASS, List};
use super::texts::Texts;

/// The maximum number of texts into which an expression's classes are expanded. For example, `[ab]c` expands to `ac`
/// and `bc`.
const WRITTEN_OUT_MAX: usize = 4096;
/// The maximum number of characters in a class that is expanded.
const WRITTEN_OUT_CLASS_MAX: usize = 64;

/// What an expression, anchored at both ends, accepts.
#[derive(Debug)]
pub(super) enum Shape {
    /// Everything (`.*`).
    Any,
    /// Everything but the empty text (`.+`).
    NonEmpty,
    /// Exactly these texts.
    Texts(Texts),
    /// One of these sequences.
    Alternatives(Alternatives),
    /// The texts that an automaton accepts.
    Automaton {
        regex: Box<meta::Regex>,
        /// A prefix that every match has. It is often empty.
        prefix: String,
    },
}

impl Shape {
    /// Returns the shape of a list, or `None` if matching needs an automaton.
    pub(super) fn of_list(list: &List, classes: Vec<ClassUnicode>) -> Option<Shape> {
        if let [only] = *list.items
            && only.tail() == Some(ANY)
            && !list.anywhere
        {
            match *list.bytes {
                [] => return Some(Shape::Any),
                [CLASS, ANY] => return Some(Shape::NonEmpty),
                _ => {}
            }
        }
        if let Some(texts) = texts(list, &classes) {
            return Some(Shape::Texts(texts));
        }
        Alternatives::new(list, classes).map(Shape::Alternatives)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Shape::Any | Shape::NonEmpty => 0,
            Shape::Texts(texts) => texts.memory_bytes(),
            Shape::Alternatives(alternatives) => alternatives.memory_bytes(),
            Shape::Automaton { regex, prefix } => regex.memory_usage() + prefix.len(),
        }
    }
}

/// Returns all texts that a list matches. Returns `None` if they are infinitely many, or if expanding the classes would
/// exceed `WRITTEN_OUT_MAX` or `WRITTEN_OUT_CLASS_MAX`.
fn texts(list: &List, classes: &[ClassUnicode]) -> Option<Texts> {
    let open = |item: &super::list::Item| item.tail().is_some();
    if list.anywhere || list.items.iter().any(open) {
        return None;
    }
    if let Ok(text) = std::str::from_utf8(&list.bytes) {
        let mut start = 0;
        let texts = list.items.iter().map(|item| {
            let one = &text[start..item.end()];
            start = item.end();
            one
        });
        return Some(Texts::new(texts.collect()));
    }
    let characters = classes.iter().map(characters).collect::<Vec<_>>();
    let mut all: Vec<String> = Vec::new();
    for (sequence, _) in list.sequences() {
        write_out(sequence, &characters, &mut all)?;
    }
    Some(Texts::new(all.iter().map(String::as_str).collect()))
}

/// Returns the characters of a class, or `None` if it has more than `WRITTEN_OUT_CLASS_MAX`.
fn characters(class: &ClassUnicode) -> Option<Vec<char>> {
    let all = class
        .ranges()
        .iter()
        .flat_map(|range| range.start()..=range.end());
    let some: Vec<char> = all.take(WRITTEN_OUT_CLASS_MAX + 1).collect();
    (some.len() <= WRITTEN_OUT_CLASS_MAX).then_some(some)
}

/// Appends the texts that a sequence stands for. Returns `None` if they are too many, or if a class is too large.
fn write_out(sequence: &[u8], characters: &[Option<Vec<char>>], all: &mut Vec<String>) -> Option<()> {
    let mut texts = vec![String::new()];
    let mut rest = sequence;
    while !rest.is_empty() {
        let literal = rest.iter().position(|byte| *byte == CLASS).unwrap_or(rest.len());
        let text = std::str::from_utf8(&rest[..literal]).ok()?;
        texts.iter_mut().for_each(|start| start.push_str(text));
        rest = &rest[literal..];
        if let [_, class, after @ ..] = rest {
            let next = characters.get(usize::from(*class))?.as_deref()?;
            if all.len() + texts.len() * next.len() > WRITTEN_OUT_MAX {
                return None;
            }
            let longer = |start: &String| {
                next.iter()
                    .map(move |c| format!("{start}{c}"))
                    .collect::<Vec<_>>()
            };
            texts = texts.iter().flat_map(longer).collect();
            rest = after;
        }
    }
    all.append(&mut texts);
    (all.len() <= WRITTEN_OUT_MAX).then_some(())
}

/// Returns the literal with which the expression begins, and which is therefore a prefix of all matches.
pub(super) fn prefix(hir: &Hir) -> &str {
    match hir.kind() {
        HirKind::Literal(literal) => std::str::from_utf8(&literal.0).unwrap_or_default(),
        HirKind::Capture(capture) => prefix(&capture.sub),
        HirKind::Concat(parts) => parts.first().map_or("", prefix),
        _ => "",
    }
}
