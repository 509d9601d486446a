//! Decides which copy of a span is counted, and in which step (see the parent module).
//!
//! A sender may send a span when it starts, and again when it has ended. So a copy that may be unfinished waits for a
//! minute, and is counted only if no finished copy has arrived by then. A minute is also how long a client span waits
//! for its server span.

use quorate_records::{Arrival, Extension};
use quorate_span::Span;
use quorate_span_store::may_be_unfinished;

/// The properties of a step that counting depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// Earlier steps have counted the spans up to and including this log index.
    pub(super) after_index: u64,
    /// The additional state that a step has from format level 7 on, or `None` at earlier levels. A step without this
    /// state may be repeated by a node of an earlier release, so it has to be counted in the same way as in that
    /// release.
    pub(super) extension: Option<Extension>,
    pub(super) time_ms: i64,
}

/// The step in which a span counts, relative to the current step.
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
    /// Whether this copy may be unfinished, and so has to wait.
    pub(super) waits: bool,
    /// The step in which the wait of the first copy ends. `None` if that copy didn't have to wait.
    pub(super) end_of_wait: Option<Turn>,
}

impl Chosen<'_> {
    /// Whether the span is counted a second time in this step, because its finished copy arrived after its unfinished
    /// copy had been counted.
    pub(super) fn counts_again(&self) -> bool {
        self.turn == Turn::Now && self.end_of_wait == Some(Turn::Earlier)
    }
}

impl Bounds {
    /// Whether a span is counted by the rules of format level 8.
    pub(super) fn is_of_level_8(&self, arrival: Arrival) -> bool {
        let after_index = self.extension.and_then(|extension| extension.level_8_after_index);
        after_index.is_some_and(|after_index| arrival.index > after_index)
    }

    /// Chooses one copy of each span. In `spans`, copies must be adjacent and in the order of their arrival.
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
        let first = &copies[0];
        let finished = copies.iter().find(|copy| self.end_of_wait(copy).is_none());
        let chosen @ (arrival, span) = finished.unwrap_or(first);
        let on_arrival = if arrival.index > self.after_index {
            Turn::Now
        } else {
            Turn::Earlier
        };
        Chosen {
            span,
            arrival: *arrival,
            first: first.0,
            turn: self.end_of_wait(chosen).unwrap_or(on_arrival),
            waits: finished.is_none(),
            end_of_wait: self.end_of_wait(first),
        }
    }

    /// Returns the step in which the wait of a copy ends, or `None` if the copy counts at once.
    fn end_of_wait(&self, (arrival, span): &(Arrival, Span)) -> Option<Turn> {
        if !self.is_of_level_8(*arrival) || !may_be_unfinished(span) {
            return None;
        }
        let extension = self.extension?;
        Some(if arrival.index > extension.delayed_through_index {
            Turn::Later
        } else if arrival.index > extension.delayed_after_index {
            Turn::Now
        } else {
            Turn::Earlier
        })
    }
}
