//! Decides which copy of a span counts, and in which step.
//!
//! A sender may send a span when it starts, and again when it has ended. So a span that may be unfinished waits for a minute,
//! like an unanswered call. It counts as it is only if no finished copy has arrived by then.

use quorate_records::{Arrival, Extension};
use quorate_span::Span;
use quorate_span_store::may_be_unfinished;

/// What counting has to know of its step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// Earlier steps have counted the spans through this entry.
    pub(super) after_index: u64,
    /// It is `None` before format level 7: a node of an earlier release may repeat such a step, so it has to be counted as
    /// that release does.
    pub(super) extension: Option<Extension>,
    pub(super) time_ms: i64,
}

/// In which step a span counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Earlier,
    Now,
    Later,
}

/// The copy of a span that counts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Chosen<'a> {
    pub(super) span: &'a Span,
    pub(super) arrival: Arrival,
    /// When the first copy arrived.
    pub(super) first: Arrival,
    pub(super) turn: Turn,
}

impl Bounds {
    /// Whether a span is counted by the rules of format level 8.
    pub(super) fn is_revised(&self, arrival: Arrival) -> bool {
        let after_index = self.extension.and_then(|extension| extension.revised_after_index);
        after_index.is_some_and(|after_index| arrival.index > after_index)
    }

    /// One copy of each span. Copies are next to each other, in the order of their arrival.
    pub(super) fn choose<'a>(&self, spans: &'a [(Arrival, Span)]) -> Vec<Chosen<'a>> {
        let is_copy = |(_, one): &(Arrival, Span), (_, other): &(Arrival, Span)| {
            (one.span_id, one.kind) == (other.span_id, other.kind)
        };
        spans
            .chunk_by(is_copy)
            .map(|copies| self.choose_among(copies))
            .collect()
    }

    fn choose_among<'a>(&self, copies: &'a [(Arrival, Span)]) -> Chosen<'a> {
        let waits = |(arrival, span): &(Arrival, Span)| self.is_revised(*arrival) && may_be_unfinished(span);
        let copy @ (arrival, span) = copies.iter().find(|copy| !waits(copy)).unwrap_or(&copies[0]);
        let turn = match self.extension.filter(|_| waits(copy)) {
            Some(extension) if arrival.index > extension.delayed_through_index => Turn::Later,
            Some(extension) if arrival.index > extension.delayed_after_index => Turn::Now,
            None if arrival.index > self.after_index => Turn::Now,
            _ => Turn::Earlier,
        };
        Chosen {
            span,
            arrival: *arrival,
            first: copies[0].0,
            turn,
        }
    }
}
