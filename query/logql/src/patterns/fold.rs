//! Bounds the number of shapes while still counting every line. Shapes with a common prefix are *folded*: they are
//! replaced by one shape that consists of the prefix and a hole.
//!
//! A *class* is all shapes of one service and level, and a *family* is the shapes of a class that share a prefix. Only
//! the classes with the most shapes are folded, and within a class the largest families are folded first. So a rare
//! line keeps its pattern even among many lines that all differ.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_attribute::Text;
use quorate_sorting::Order as _;

use super::byte_set::ByteSet;
use super::shape::{FIXED, Shape, WORD};
use super::similar::merge_similar;
use super::variant::{Variant, join_equal};

/// The prefix lengths, in words and values, that a folded shape keeps. If folding to one length leaves too many shapes,
/// the next length is tried.
const KEPT_WORDS: [usize; 6] = [24, 12, 6, 3, 2, 1];
/// Families with at least this many shapes are folded first. Smaller families are folded only after all prefix lengths
/// have been tried on the large ones.
const LARGE_FAMILY: usize = 16;
/// The minimum number of shapes that each class is allowed to keep. There must be room for the shape of the empty line,
/// and for the shape that matches all other lines.
const MIN_SHARE: usize = 4;

/// Reduces `variants` to at most `max` variants, which together still count every line. Also returns whether any had to
/// be folded.
pub(super) fn at_most(variants: Vec<Variant>, max: usize) -> (Vec<Variant>, bool) {
    let mut variants = merge_similar(variants);
    if variants.len() <= max {
        return (variants, false);
    }
    let mut share = fair_share(&variants, max);
    // If there are too many classes, stop distinguishing services first, and then levels.
    for gives_up_levels in [false, true] {
        if share < MIN_SHARE {
            let none = Text::from("");
            for variant in &mut variants {
                variant.service = none.clone();
                if gives_up_levels {
                    variant.level = none.clone();
                }
            }
            variants = merge_similar(variants);
            share = fair_share(&variants, max);
        }
    }
    let mut folded = Vec::new();
    let mut rest = variants.into_iter().peekable();
    while let Some(first) = rest.next() {
        let mut class = vec![first];
        while let Some(next) = rest.next_if(|next| next.class() == class[0].class()) {
            class.push(next);
        }
        folded.extend(fold_class(class, share));
    }
    (folded, true)
}

/// Returns the maximum number of variants that each class may keep, so that all classes together have at most `max`.
fn fair_share(variants: &[Variant], max: usize) -> usize {
    let classes = variants.chunk_by(|one, next| one.class() == next.class());
    let mut sizes = Vec::from_iter(classes.map(<[Variant]>::len));
    sizes.sort_unstable();
    let mut left = max;
    for (at, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - at);
        if *size > share {
            return share;
        }
        left -= size;
    }
    max
}

fn fold_class(mut class: Vec<Variant>, share: usize) -> Vec<Variant> {
    for min_family in [LARGE_FAMILY, 2] {
        for words in KEPT_WORDS {
            if class.len() <= share {
                return class;
            }
            fold_families(&mut class, words, min_family, share);
        }
    }
    // The remaining shapes have no common prefix, so replace the rarest ones with one shape that is only a hole.
    class.order_by_key(|variant| Reverse(variant.tally.lines));
    for variant in class.iter_mut().skip(share.saturating_sub(2)) {
        cut(&mut variant.shape, 0);
    }
    join_equal(&mut class);
    class
}

fn fold_families(class: &mut Vec<Variant>, words: usize, min_family: usize, share: usize) {
    let mut families = BTreeMap::<&[u8], Vec<usize>>::new();
    for (at, Variant { shape, .. }) in class.iter().enumerate() {
        if let Some(length) = start_length(shape, words) {
            families.entry(&shape.key[..length]).or_default().push(at);
        }
    }
    let families = families
        .into_iter()
        .map(|(start, members)| (start.len(), members));
    let mut families = Vec::from_iter(families.filter(|(_, members)| members.len() >= min_family));
    families.order_by_key(|(_, members)| Reverse(members.len()));
    let mut count = class.len();
    for (length, members) in families {
        if count > share {
            count -= members.len() - 1;
            members
                .into_iter()
                .for_each(|at| cut(&mut class[at].shape, length));
        }
    }
    join_equal(class);
}

/// Skips the first `words` words and values of a shape, and returns the offset in the key at which the next one begins.
/// Returns `None` if there is no next one.
fn start_length(shape: &Shape, words: usize) -> Option<usize> {
    let starts = shape.tokens().scan(0, |end, token| {
        let start = std::mem::replace(end, *end + 1 + token.text.len());
        Some((start, token.kind))
    });
    let mut starts = starts.filter(|(_, kind)| *kind != FIXED);
    starts.nth(words).map(|(start, _)| start)
}

/// Truncates the shape's key at the offset `length`, and replaces the removed tokens with one hole.
fn cut(shape: &mut Shape, length: usize) {
    if length < shape.key.len() {
        shape.key.truncate(length);
        let holes = shape.tokens().map(|token| token.holes.len()).sum();
        shape.holes.truncate(holes);
        shape.push_merged(WORD, ByteSet::ALL);
    }
}
