//! Defines a *variant*: the lines that have the same service, level and shape. Variants with the same service and level
//! form a *class*.

use quorate_attribute::Text;
use quorate_sorting::Order as _;
use serde::{Deserialize, Serialize};

use super::shape::Shape;

/// The maximum length of an example. A longer line is truncated.
const MAX_EXAMPLE_BYTES: usize = 1024;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Variant {
    pub(super) service: Text,
    pub(super) level: Text,
    pub(super) shape: Shape,
    pub(super) tally: Tally,
}

/// The counts and the example of some lines. A tally doesn't depend on the order in which the lines were added.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) lines: u64,
    /// The steps that have lines, in ascending order, each with its number of lines.
    pub(super) steps: Vec<(u32, u64)>,
    pub(super) first_ns: u64,
    last_ns: u64,
    /// The start of the newest line.
    pub(super) example: String,
}

/// Returns the longest prefix of `text` that has at most `max_bytes` and doesn't split a character.
fn start_of(text: &str, max_bytes: usize) -> &str {
    let end = (0..=max_bytes.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

impl Tally {
    pub(super) const EMPTY: Tally = Tally {
        lines: 0,
        steps: Vec::new(),
        first_ns: u64::MAX,
        last_ns: 0,
        example: String::new(),
    };

    pub(super) fn add(&mut self, time_ns: u64, step: u32, text: &str) {
        self.count(step, 1);
        self.first_ns = self.first_ns.min(time_ns);
        self.offer(time_ns, start_of(text, MAX_EXAMPLE_BYTES));
    }

    pub(super) fn merge(&mut self, other: &Tally) {
        other
            .steps
            .iter()
            .for_each(|(step, lines)| self.count(*step, *lines));
        self.first_ns = self.first_ns.min(other.first_ns);
        self.offer(other.last_ns, &other.example);
    }

    fn count(&mut self, step: u32, lines: u64) {
        self.lines += lines;
        match self.steps.last_mut() {
            Some((last, count)) if *last == step => *count += lines,
            _ => match self.steps.binary_search_by_key(&step, |(step, _)| *step) {
                Ok(at) => self.steps[at].1 += lines,
                Err(at) => self.steps.insert(at, (step, lines)),
            },
        }
    }

    fn offer(&mut self, time_ns: u64, example: &str) {
        if (time_ns, example) > (self.last_ns, &self.example) {
            self.last_ns = time_ns;
            self.example.clear();
            self.example.push_str(example);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.steps.capacity() * size_of::<(u32, u64)>() + self.example.capacity()
    }
}

impl Variant {
    pub(super) fn class(&self) -> (&str, &str) {
        (&self.service, &self.level)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Variant>()
            + self.shape.key.len()
            + size_of_val(&*self.shape.holes)
            + self.tally.memory_bytes()
    }

    /// Returns one variant with this shape for the lines of all `parts`, which must belong to one class. Returns `None`
    /// if there are no parts.
    pub(super) fn joining<'a>(shape: Shape, parts: impl IntoIterator<Item = &'a Variant>) -> Option<Variant> {
        let mut parts = parts.into_iter();
        let first = parts.next()?;
        let mut tally = first.tally.clone();
        parts.for_each(|part| tally.merge(&part.tally));
        Some(Variant {
            service: first.service.clone(),
            level: first.level.clone(),
            shape,
            tally,
        })
    }
}

/// Sorts variants by class and shape, and joins equal ones.
pub(super) fn join_equal(variants: &mut Vec<Variant>) {
    variants.order_by(|one, other| (one.class(), &one.shape.key).cmp(&(other.class(), &other.shape.key)));
    variants.dedup_by(|later, first| {
        let are_equal = later.class() == first.class() && later.shape.key == first.shape.key;
        if are_equal {
            first.shape.widen(&later.shape.holes);
            first.tally.merge(&later.tally);
        }
        are_equal
    });
}
