//! Matches texts against many sequences at once, without an automaton.
//!
//! A *sequence* is one alternative of an expression, made of literal characters and character classes. The sequences
//! are sorted, so those with a common prefix are adjacent. Each character of the text narrows the range of candidates.
//! A dot in a list of hosts matches any character, so several branches may have to be followed. The worst case is
//! computed in advance.

use regex_syntax::hir::ClassUnicode;
use smallvec::SmallVec;

use super::list::{ANY, CLASS, Item, List};

/// The maximum number of steps that matching a text may take. An expression that could take more is compiled to an
/// automaton.
const STEPS_MAX: usize = 4096;
/// Like `STEPS_MAX`, but for sequences that may begin anywhere in the text. The limit applies to each starting
/// position.
const STEPS_FROM_ANYWHERE_MAX: usize = 512;
/// The maximum number of characters in a *narrow* class. A narrow class also must not overlap a different class of at
/// most this size. It usually holds the upper and lower case of one letter.
const NARROW_MAX: u32 = 4;

/// Sorted sequences of characters and classes.
#[derive(Debug)]
pub(super) struct Alternatives {
    list: List,
    classes: Vec<ClassUnicode>,
}

/// A range of adjacent sequences that match the text so far.
#[derive(Clone, Copy)]
struct Candidates {
    first: usize,
    /// The index after the last sequence of the range.
    end: usize,
    /// How many bytes of the sequences have been matched.
    depth: usize,
    /// How many bytes of the text have been matched.
    at: usize,
}

/// A prefix that matching texts may begin with.
#[derive(Debug, PartialEq, Eq)]
pub struct Start<'a> {
    /// The characters of the prefix.
    pub text: &'a str,
    /// Whether the prefix is the whole matching text, so that nothing may follow it.
    pub is_all: bool,
}

impl Alternatives {
    /// Sorts and deduplicates the sequences of `list`. Returns `None` if matching could take too many steps.
    pub(super) fn new(list: &List, classes: Vec<ClassUnicode>) -> Option<Alternatives> {
        let mut sequences: Vec<(&[u8], Item)> = list.sequences().collect();
        sequences.sort_unstable_by_key(|(bytes, item)| (*bytes, item.tail()));
        sequences.dedup_by_key(|(bytes, item)| (*bytes, item.tail()));
        let steps = Steps::new(&classes).of(&sequences);
        let max = if list.anywhere {
            STEPS_FROM_ANYWHERE_MAX
        } else {
            STEPS_MAX
        };
        (steps <= max).then(|| Alternatives {
            list: List::of(&sequences, list.anywhere),
            classes,
        })
    }

    fn len(&self) -> usize {
        self.list.items.len()
    }

    fn sequence(&self, at: usize) -> &[u8] {
        let start = at
            .checked_sub(1)
            .map_or(0, |before| self.list.items[before].end());
        &self.list.bytes[start..self.list.items[at].end()]
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        if !self.list.anywhere {
            return self.is_match_from(text);
        }
        let offsets = text.char_indices().map(|(at, _)| at).chain([text.len()]);
        offsets.into_iter().any(|at| self.is_match_from(&text[at..]))
    }

    fn is_match_from(&self, text: &str) -> bool {
        let mut open: SmallVec<Candidates, 8> = SmallVec::from([Candidates {
            first: 0,
            end: self.len(),
            depth: 0,
            at: 0,
        }]);
        while let Some(candidates) = open.pop() {
            if self.follow(text, candidates, &mut open) {
                return true;
            }
        }
        false
    }

    /// Follows the branch that continues with the text's characters as literals, and returns whether it matches.
    /// Branches that continue with a character class are added to `open`, to be followed later.
    fn follow(&self, text: &str, mut candidates: Candidates, open: &mut SmallVec<Candidates, 8>) -> bool {
        loop {
            if candidates.end - candidates.first == 1 {
                return self.is_rest(text, candidates);
            }
            // Sequences that end at this depth sort first.
            while candidates.first < candidates.end
                && self.sequence(candidates.first).len() == candidates.depth
            {
                if self.may_follow(self.list.items[candidates.first], &text[candidates.at..]) {
                    return true;
                }
                candidates.first += 1;
            }
            let Some(&byte) = text
                .as_bytes()
                .get(candidates.at)
                .filter(|_| candidates.first < candidates.end)
            else {
                return false;
            };
            let next = |at: usize| self.sequence(at)[candidates.depth];
            // Sequences that continue with a class sort last.
            if next(candidates.end - 1) == CLASS {
                let literals = partition(candidates.first, candidates.end, |at| next(at) < CLASS);
                self.open_classes(
                    text,
                    Candidates {
                        first: literals,
                        ..candidates
                    },
                    open,
                );
                candidates.end = literals;
            }
            if candidates.first == candidates.end {
                return false;
            }
            if next(candidates.first) != byte || next(candidates.end - 1) != byte {
                candidates = Candidates {
                    first: partition(candidates.first, candidates.end, |at| next(at) < byte),
                    end: partition(candidates.first, candidates.end, |at| next(at) <= byte),
                    ..candidates
                };
            }
            candidates.depth += 1;
            candidates.at += 1;
        }
    }

    /// Returns whether the only remaining candidate matches the rest of the text.
    fn is_rest(&self, text: &str, candidates: Candidates) -> bool {
        let mut sequence = &self.sequence(candidates.first)[candidates.depth..];
        let mut at = candidates.at;
        loop {
            let literal = sequence
                .iter()
                .position(|byte| *byte == CLASS)
                .unwrap_or(sequence.len());
            if !text.as_bytes()[at..].starts_with(&sequence[..literal]) {
                return false;
            }
            at += literal;
            sequence = match sequence[literal..] {
                [_, class, ref after @ ..] => {
                    let character = text[at..].chars().next().filter(|found| self.has(class, *found));
                    let Some(character) = character else { return false };
                    at += character.len_utf8();
                    after
                }
                _ => return self.may_follow(self.list.items[candidates.first], &text[at..]),
            };
        }
    }

    fn open_classes(&self, text: &str, candidates: Candidates, open: &mut SmallVec<Candidates, 8>) {
        // A class always follows whole characters, so `candidates.at` is on a character boundary.
        let Some(character) = text[candidates.at..].chars().next() else {
            return;
        };
        let class = |at: usize| self.sequence(at)[candidates.depth + 1];
        let mut first = candidates.first;
        while first < candidates.end {
            let number = class(first);
            let end = partition(first, candidates.end, |at| class(at) <= number);
            if self.has(number, character) {
                open.push(Candidates {
                    first,
                    end,
                    depth: candidates.depth + 2,
                    at: candidates.at + character.len_utf8(),
                });
            }
            first = end;
        }
    }

    fn has(&self, class: u8, character: char) -> bool {
        class == ANY || has(&self.classes[usize::from(class)], character)
    }

    /// Whether `rest` may follow the sequence of `item`.
    fn may_follow(&self, item: Item, rest: &str) -> bool {
        match item.tail() {
            None => rest.is_empty(),
            Some(ANY) => true,
            Some(class) => rest.chars().all(|character| self.has(class, character)),
        }
    }

    /// Returns the prefixes that matching texts begin with, usually without duplicates. Returns `None` if the sequences
    /// may begin anywhere in the text.
    pub(super) fn starts(&self) -> Option<impl Iterator<Item = Start<'_>>> {
        let mut covered: Option<&str> = None;
        // A sequence such as `a[0-9]` has the literal prefix `a`, which covers longer prefixes such as `ab`. It sorts
        // after the sequences with those longer prefixes, because `CLASS` is the highest byte. Iterating backwards
        // therefore yields the short prefix first, so the longer ones can be skipped.
        let starts = (0..self.len()).rev().filter_map(move |at| {
            let text = start_of(self.sequence(at));
            if covered.is_some_and(|covered| text.starts_with(covered)) {
                return None;
            }
            let is_all = text.len() == self.sequence(at).len() && self.list.items[at].tail().is_none();
            if !is_all {
                covered = Some(text);
            }
            Some(Start { text, is_all })
        });
        (!self.list.anywhere).then_some(starts)
    }

    /// Returns an upper bound of the number of prefixes that [`Self::starts`] returns.
    pub(super) fn starts_max(&self) -> usize {
        self.len()
    }

    /// Returns the prefix that all matches share.
    pub(super) fn prefix(&self) -> &str {
        if self.list.anywhere || self.len() == 0 {
            return "";
        }
        let first = start_of(self.sequence(0));
        let last = start_of(self.sequence(self.len() - 1));
        let mut same = shared(first.as_bytes(), last.as_bytes());
        while !first.is_char_boundary(same) {
            same -= 1;
        }
        &first[..same]
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let ranges: usize = self.classes.iter().map(|class| class.ranges().len()).sum();
        self.list.bytes.capacity() + self.list.items.capacity() * size_of::<Item>() + ranges * 8
    }
}

/// The characters before the first class.
fn start_of(sequence: &[u8]) -> &str {
    let end = sequence.iter().position(|byte| *byte == CLASS);
    std::str::from_utf8(&sequence[..end.unwrap_or(sequence.len())]).unwrap_or_default()
}

fn has(class: &ClassUnicode, character: char) -> bool {
    let ranges = class.ranges();
    let after = ranges.partition_point(|range| range.start() <= character);
    after > 0 && character <= ranges[after - 1].end()
}

/// Returns the first index in `first..end` for which `before` is false, or `end` if there is none. `before` must be
/// false for all later indexes too.
fn partition(mut first: usize, mut end: usize, before: impl Fn(usize) -> bool) -> usize {
    while first < end {
        let middle = first.midpoint(end);
        if before(middle) {
            first = middle + 1
        } else {
            end = middle
        }
    }
    first
}

fn shared(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Counts the steps that matching takes in the worst case. Wherever sequences diverge, a text can follow at most one
/// branch with a literal character, one branch with a narrow class, and all branches with wider classes.
struct Steps {
    is_narrow: Vec<bool>,
}

/// A point at which sequences diverge.
#[derive(Default)]
struct Fork {
    depth: usize,
    /// The number of steps in the worst branch that begins with a literal character. `narrow` is the same for branches
    /// that begin with a narrow class. `wide` is the sum of the steps of all other branches.
    character: usize,
    narrow: usize,
    wide: usize,
}

impl Steps {
    fn new(classes: &[ClassUnicode]) -> Steps {
        let size = |class: &ClassUnicode| -> u32 {
            let sizes = class.ranges().iter();
            sizes.fold(0, |sum, range| {
                sum.saturating_add(range.end() as u32 - range.start() as u32 + 1)
            })
        };
        let small: Vec<&ClassUnicode> = classes.iter().filter(|class| size(class) <= NARROW_MAX).collect();
        let apart = |class: &ClassUnicode| {
            small.iter().all(|other| {
                let mut common = class.clone();
                common.intersect(other);
                *other == class || common.ranges().is_empty()
            })
        };
        let is_narrow = classes
            .iter()
            .map(|class| size(class) <= NARROW_MAX && apart(class));
        Steps {
            is_narrow: is_narrow.collect(),
        }
    }

    /// Returns the worst-case number of steps for `sequences`, which must be sorted.
    fn of(&self, sequences: &[(&[u8], Item)]) -> usize {
        let mut forks = vec![Fork::default()];
        for (at, (sequence, item)) in sequences.iter().enumerate() {
            let next = sequences.get(at + 1).map_or(&[][..], |(next, _)| next);
            let mut same = shared(sequence, next);
            if same > 0 && sequence[same - 1] == CLASS {
                // The common prefix ends in a class marker, so the two sequences have different classes here. The fork
                // is before the marker.
                same -= 1;
            }
            // `steps` is the worst-case number of steps from the depth `bottom` on.
            let mut bottom = sequence.len();
            let mut steps = Self::of_tail(*item);
            while let Some(fork) = forks.pop_if(|fork| fork.depth > same) {
                (bottom, steps) = (fork.depth, self.add(fork, sequence, bottom, steps).steps());
            }
            let fork = match forks.pop_if(|fork| fork.depth == same) {
                Some(fork) => fork,
                None => Fork {
                    depth: same,
                    ..Fork::default()
                },
            };
            forks.push(self.add(fork, sequence, bottom, steps));
        }
        let root = forks.pop().unwrap_or_default();
        root.steps()
    }

    fn of_tail(item: Item) -> usize {
        match item.tail() {
            None | Some(ANY) => 1,
            // A tail of any other class has to scan the rest of the text, which is charged as a fixed number of steps.
            Some(_) => 32,
        }
    }

    /// Adds a branch to `fork`: the bytes of `sequence` from the fork to `bottom`, and `steps` further steps.
    fn add(&self, mut fork: Fork, sequence: &[u8], bottom: usize, steps: usize) -> Fork {
        let steps = steps.saturating_add(bottom - fork.depth);
        match sequence.get(fork.depth) {
            // The sequence ends at the fork. In the other cases it continues after it.
            None => fork.wide = fork.wide.saturating_add(steps),
            Some(&CLASS) => {
                let class = usize::from(sequence[fork.depth + 1]);
                match self.is_narrow.get(class) {
                    Some(true) => fork.narrow = fork.narrow.max(steps),
                    _ => fork.wide = fork.wide.saturating_add(steps),
                }
            }
            Some(_) => fork.character = fork.character.max(steps),
        }
        fork
    }
}

impl Fork {
    fn steps(&self) -> usize {
        self.character
            .saturating_add(self.narrow)
            .saturating_add(self.wide)
    }
}
