//! Converts an expression to a list of sequences, if that is possible. A *sequence* is one alternative, made of literal
//! characters and character classes. Such a list can be matched without an automaton, however long it is.

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange, Look};

use super::build::{Build, Count};

/// In a sequence, marks that the next byte is the number of a character class. This byte never occurs in UTF-8.
pub(super) const CLASS: u8 = 0xff;
/// The number of the class that has every character.
pub(super) const ANY: u8 = 0;
/// The number that stands for no class.
const NONE: u8 = u8::MAX;
/// The maximum total size of the sequences of an expression, in bytes.
const LIST_BYTES_MAX: usize = 16 << 20;
/// The maximum number of bytes that may be written while the sequences are built.
const WORK_BYTES_MAX: usize = 64 << 20;
/// The maximum number of sequences that concatenating two lists of alternatives may produce, unless one list is short
/// (see `FEW`).
const PRODUCT_MAX: usize = 4096;
/// `PRODUCT_MAX` doesn't apply if one of the lists has at most this many sequences. For example, an optional port may
/// follow each of many hosts.
const FEW: usize = 16;

/// One sequence of a list: its end offset in the list's bytes, and the class of the characters that may follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    end: u32,
    tail: u8,
}

impl Item {
    pub(super) fn end(self) -> usize {
        self.end as usize
    }

    /// Returns the class whose characters may follow the sequence any number of times, such as `\d` in `a\d*`.
    pub(super) fn tail(self) -> Option<u8> {
        (self.tail != NONE).then_some(self.tail)
    }
}

/// Sequences of characters and classes. A text matches if it is one of them.
#[derive(Clone, Debug, Default)]
pub(super) struct List {
    /// The sequences, one after the other.
    pub(super) bytes: Vec<u8>,
    pub(super) items: Vec<Item>,
    /// Whether a sequence may be preceded by arbitrary text, as after a leading `.*`.
    pub(super) anywhere: bool,
    /// Whether the list is anchored with `^`, so that nothing may come before it.
    at_start: bool,
    /// Whether the list is anchored with `$`, so that nothing may come after it.
    at_end: bool,
}

/// A part of the expression.
pub(super) enum Piece {
    Class(u8),
    List(Box<List>),
    /// A part that can't be represented as a list, and so needs an automaton.
    Unlisted,
}

impl From<Option<List>> for Piece {
    fn from(list: Option<List>) -> Piece {
        list.map_or(Piece::Unlisted, |list| Piece::List(Box::new(list)))
    }
}

impl List {
    /// Returns a list with `bytes` as its only sequence.
    fn one(bytes: Vec<u8>, tail: u8) -> List {
        let end = bytes.len() as u32;
        List {
            bytes,
            items: vec![Item { end, tail }],
            ..List::default()
        }
    }

    /// Returns the list that matches only the empty text.
    fn empty() -> List {
        List::one(Vec::new(), NONE)
    }

    fn is_empty_text(&self) -> bool {
        self.bytes.is_empty() && !self.anywhere && matches!(*self.items, [Item { tail: NONE, .. }])
    }

    /// Whether this is `.*`, `.+` or the like.
    fn is_any_text(&self) -> bool {
        let any = |pair: &[u8]| pair == [CLASS, ANY];
        !self.anywhere && matches!(*self.items, [Item { tail: ANY, .. }]) && self.bytes.chunks(2).all(any)
    }

    /// Creates a list of the given sequences, in the same order.
    pub(super) fn of(sequences: &[(&[u8], Item)], anywhere: bool) -> List {
        let mut list = List {
            bytes: Vec::with_capacity(sequences.iter().map(|(bytes, _)| bytes.len()).sum()),
            items: Vec::with_capacity(sequences.len()),
            anywhere,
            ..List::default()
        };
        for (bytes, item) in sequences {
            list.bytes.extend_from_slice(bytes);
            let end = list.bytes.len() as u32;
            list.items.push(Item { end, tail: item.tail });
        }
        list
    }

    pub(super) fn sequences(&self) -> impl Iterator<Item = (&[u8], Item)> {
        let mut start = 0;
        self.items.iter().map(move |item| {
            let bytes = &self.bytes[start..item.end()];
            start = item.end();
            (bytes, *item)
        })
    }

    /// Adds the sequences of `other` as alternatives. Returns `None` if the lists differ in `anywhere`, or if the
    /// result would be too large.
    fn or(&mut self, other: &List) -> Option<()> {
        if !self.items.is_empty() && self.anywhere != other.anywhere {
            return None;
        }
        let before = self.bytes.len();
        if before + other.bytes.len() > LIST_BYTES_MAX {
            return None;
        }
        self.anywhere = other.anywhere;
        self.at_start |= other.at_start;
        self.at_end |= other.at_end;
        self.bytes.extend_from_slice(&other.bytes);
        let moved = other.items.iter().map(|item| Item {
            end: item.end + before as u32,
            tail: item.tail,
        });
        self.items.extend(moved);
        Some(())
    }

    /// Appends `next` to each sequence. Returns `None` if the result can't be represented as a list.
    fn then(mut self, mut next: List) -> Option<List> {
        let first = self.is_empty_text();
        let last = next.is_empty_text();
        if (next.at_start && !first) || (self.at_end && !last) {
            return None;
        }
        let at_start = self.at_start || next.at_start;
        let at_end = self.at_end || next.at_end;
        let mut list = if first {
            next
        } else if last {
            self
        } else {
            if next.anywhere {
                return None;
            }
            if self.is_any_text() {
                self.anywhere = true;
                self.items[0].tail = NONE;
            }
            if self.items.iter().any(|item| item.tail != NONE) {
                return None;
            }
            match (&mut *self.items, &mut *next.items) {
                ([item], [after]) if self.bytes.len() + next.bytes.len() <= LIST_BYTES_MAX => {
                    item.end += after.end;
                    item.tail = after.tail;
                    self.bytes.append(&mut next.bytes);
                    self
                }
                _ => self.times(&next)?,
            }
        };
        list.at_start = at_start;
        list.at_end = at_end;
        Some(list)
    }

    /// Concatenates each sequence with each sequence of `next`. Returns `None` if the result would be too large.
    fn times(&self, next: &List) -> Option<List> {
        let ours = self.items.len();
        let theirs = next.items.len();
        let bytes = self.bytes.len().saturating_mul(theirs) + next.bytes.len().saturating_mul(ours);
        let many = ours.min(theirs) > FEW && ours.saturating_mul(theirs) > PRODUCT_MAX;
        if many || bytes > LIST_BYTES_MAX {
            return None;
        }
        let mut all = List {
            bytes: Vec::with_capacity(bytes),
            items: Vec::with_capacity(ours * theirs),
            anywhere: self.anywhere,
            ..List::default()
        };
        for (head, _) in self.sequences() {
            for (tail, item) in next.sequences() {
                all.bytes.extend_from_slice(head);
                all.bytes.extend_from_slice(tail);
                let end = all.bytes.len() as u32;
                all.items.push(Item { end, tail: item.tail });
            }
        }
        Some(all)
    }

    /// Repeats the list from `min` to `max` times. Returns `None` if the result can't be represented as a list.
    fn repeated(&self, min: u32, max: u32) -> Option<List> {
        if self.anywhere || self.at_start || self.at_end {
            return None;
        }
        let mut power = List::empty();
        for _ in 0..min {
            power = power.then(self.clone())?;
        }
        let mut all = power.clone();
        for _ in min..max {
            power = power.then(self.clone())?;
            all.or(&power)?;
        }
        Some(all)
    }
}

/// Makes [`List`]s.
pub(super) struct Lister {
    /// The character classes, indexed by their numbers.
    pub(super) classes: Vec<ClassUnicode>,
    /// How many more bytes may be written for repetitions and products.
    bytes_left: usize,
}

/// The alternatives of a group, as a list. It becomes `None` as soon as one alternative can't be listed.
pub(super) struct Many(Option<List>);

impl Default for Many {
    fn default() -> Many {
        Many(Some(List::default()))
    }
}

impl Lister {
    pub(super) fn new() -> Lister {
        let any = ClassUnicodeRange::new('\0', char::MAX);
        Lister {
            classes: vec![ClassUnicode::new([any])],
            bytes_left: WORK_BYTES_MAX,
        }
    }

    /// Charges the size of `list` to the work budget. Once the budget is used up, this piece and all later ones are
    /// `Unlisted`. A `list` of `None` stands for a piece that can't be represented as a list. The whole expression then
    /// needs an automaton, so such a piece uses up the entire budget.
    fn spend(&mut self, list: Option<List>) -> Piece {
        let bytes = list.as_ref().map_or(usize::MAX, |list| list.bytes.len());
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        list.filter(|_| self.bytes_left > 0).into()
    }

    fn number(&mut self, class: ClassUnicode) -> Option<u8> {
        let known = self.classes.iter().position(|known| *known == class);
        let number = known.unwrap_or(self.classes.len());
        let number = u8::try_from(number).ok().filter(|number| *number != NONE)?;
        if known.is_none() {
            self.classes.push(class);
        }
        Some(number)
    }

    pub(super) fn list(piece: Piece) -> Option<List> {
        match piece {
            Piece::Class(class) => Some(List::one(vec![CLASS, class], NONE)),
            Piece::List(list) => Some(*list),
            Piece::Unlisted => None,
        }
    }

    fn join(pieces: Vec<Piece>) -> Option<List> {
        // Consecutive pieces that have a single sequence are first joined in `run`, so that the large list `all` is
        // copied only once for all of them.
        let mut all = List::empty();
        let mut run = List::empty();
        for piece in pieces {
            if let (Piece::Class(class), [item @ Item { tail: NONE, .. }]) = (&piece, &mut *run.items)
                && !run.at_end
            {
                run.bytes.extend([CLASS, *class]);
                item.end += 2;
                continue;
            }
            let next = Self::list(piece)?;
            if next.items.len() == 1 {
                run = run.then(next)?;
            } else {
                all = all.then(std::mem::replace(&mut run, List::empty()))?.then(next)?;
            }
        }
        all.then(run)
    }

    /// Returns the number of the class that `piece` stands for, if the piece matches exactly one character.
    fn character(&mut self, piece: &Piece) -> Option<u8> {
        match piece {
            Piece::Class(class) => Some(*class),
            Piece::List(list) => {
                let plain = !(list.anywhere || list.at_start || list.at_end);
                let mut characters = std::str::from_utf8(&list.bytes).ok()?.chars();
                match (&*list.items, characters.next(), characters.next()) {
                    ([Item { tail: NONE, .. }], Some(only), None) if plain => {
                        self.number(ClassUnicode::new([ClassUnicodeRange::new(only, only)]))
                    }
                    _ => None,
                }
            }
            Piece::Unlisted => None,
        }
    }
}

impl Build for Lister {
    type Piece = Piece;
    type Many = Many;

    fn literal(&mut self, text: &str) -> Piece {
        Some(List::one(text.into(), NONE)).into()
    }

    fn class(&mut self, class: ClassUnicode) -> Piece {
        match class.ranges() {
            [only] if only.start() == only.end() => self.literal(only.start().encode_utf8(&mut [0; 4])),
            _ => self.number(class).map_or(Piece::Unlisted, Piece::Class),
        }
    }

    fn look(&mut self, look: Look) -> Piece {
        let list = match look {
            Look::Start => List {
                at_start: true,
                ..List::empty()
            },
            Look::End => List {
                at_end: true,
                ..List::empty()
            },
            _ => return Piece::Unlisted,
        };
        Some(list).into()
    }

    fn repetition(&mut self, Count { min, max, .. }: Count, piece: Piece) -> Piece {
        if self.bytes_left == 0 {
            return Piece::Unlisted;
        }
        let list = match max {
            Some(max) => Self::list(piece).and_then(|list| list.repeated(min, max)),
            None => self
                .character(&piece)
                .map(|class| List::one([CLASS, class].repeat(min as usize), class)),
        };
        self.spend(list)
    }

    fn capture(&mut self, _index: u32, _name: Option<String>, piece: Piece) -> Piece {
        piece
    }

    fn concat(&mut self, pieces: Vec<Piece>) -> Piece {
        if self.bytes_left == 0 {
            return Piece::Unlisted;
        }
        match <[Piece; 1]>::try_from(pieces) {
            Ok([only]) => only,
            Err(pieces) => {
                let list = Self::join(pieces);
                self.spend(list)
            }
        }
    }

    fn gather(&mut self, many: &mut Many, piece: Piece) {
        let added = match (&mut many.0, Self::list(piece)) {
            (Some(all), Some(list)) => all.or(&list),
            _ => None,
        };
        if added.is_none() {
            many.0 = None;
        }
    }

    fn alternation(&mut self, many: Many) -> Piece {
        many.0.into()
    }
}
