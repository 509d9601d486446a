//! The builders that the parser calls for the parts of an expression.

use regex_syntax::hir::{Capture, Class, ClassBytes, ClassBytesRange, ClassUnicode, Hir, Look, Repetition};

/// How often a piece is repeated.
#[derive(Clone, Copy)]
pub(super) struct Count {
    pub(super) min: u32,
    /// The maximum number of repetitions, or `None` if there is no limit.
    pub(super) max: Option<u32>,
    pub(super) greedy: bool,
}

/// Builds an expression from the pieces that the parser finds, beginning with the innermost ones.
pub(super) trait Build {
    type Piece;
    /// Collects alternatives. The default value holds none.
    type Many: Default;

    /// Builds a piece from literal characters. `text` is not empty.
    fn literal(&mut self, text: &str) -> Self::Piece;
    fn class(&mut self, class: ClassUnicode) -> Self::Piece;
    fn look(&mut self, look: Look) -> Self::Piece;
    fn repetition(&mut self, count: Count, piece: Self::Piece) -> Self::Piece;
    fn capture(&mut self, index: u32, name: Option<String>, piece: Self::Piece) -> Self::Piece;
    fn concat(&mut self, pieces: Vec<Self::Piece>) -> Self::Piece;
    fn gather(&mut self, many: &mut Self::Many, piece: Self::Piece);
    fn alternation(&mut self, many: Self::Many) -> Self::Piece;
}

/// Builds the HIR from which an automaton is compiled.
pub(super) struct ToHir;

impl Build for ToHir {
    type Piece = Hir;
    type Many = Vec<Hir>;

    fn literal(&mut self, text: &str) -> Hir {
        Hir::literal(text.as_bytes())
    }

    fn class(&mut self, class: ClassUnicode) -> Hir {
        match class.ranges() {
            [all] if (all.start(), all.end()) == ('\0', char::MAX) => any_character(),
            _ => Hir::class(Class::Unicode(class)),
        }
    }

    fn look(&mut self, look: Look) -> Hir {
        Hir::look(look)
    }

    fn repetition(&mut self, Count { min, max, greedy }: Count, piece: Hir) -> Hir {
        Hir::repetition(Repetition {
            min,
            max,
            greedy,
            sub: Box::new(piece),
        })
    }

    fn capture(&mut self, index: u32, name: Option<String>, piece: Hir) -> Hir {
        Hir::capture(Capture {
            index,
            name: name.map(Into::into),
            sub: Box::new(piece),
        })
    }

    fn concat(&mut self, pieces: Vec<Hir>) -> Hir {
        Hir::concat(pieces)
    }

    fn gather(&mut self, many: &mut Vec<Hir>, piece: Hir) {
        many.push(piece);
    }

    fn alternation(&mut self, many: Vec<Hir>) -> Hir {
        Hir::alternation(many)
    }
}

/// Returns an expression for any one character of a valid UTF-8 text: a leading byte and its continuation bytes.
/// Accepting only valid encodings would take several times as many states.
fn any_character() -> Hir {
    let bytes = |low, high| Hir::class(Class::Bytes(ClassBytes::new([ClassBytesRange::new(low, high)])));
    let more = Repetition {
        min: 0,
        max: None,
        greedy: true,
        sub: Box::new(bytes(0x80, 0xbf)),
    };
    let long = Hir::concat(vec![bytes(0xc0, 0xff), Hir::repetition(more)]);
    Hir::alternation(vec![bytes(0, 0x7f), long])
}
