//! What clients send to a group of records. Every span follows from its number.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use quorate_record_machine::STORED;
use quorate_records::{Checkpoint, Command, Store, encode_entry};
use quorate_span::{Attribute, Field, Filter, Scope, Span, SpanId, TraceId, Window};
use quorate_span_store::{SPANS, encode_part, stored_filter};

use crate::random::Random;

/// Nothing of the last one is deleted, so the group never forgets its recent parts.
pub const TENANTS: [&str; 3] = ["a", "b", "c"];
const NAMES: [&str; 3] = ["get", "put", "scan"];
const SHADE: &str = "shade";
const SHADES: u64 = 5;
const TRACES: u64 = 40;
/// Spans start in one of this many time slots.
const SLOTS: u64 = 100;
/// A sender may repeat one of this many of its latest parts.
const RESENT_PARTS: usize = 40;

/// The trace of a span.
pub fn trace_of(number: u64) -> TraceId {
    TraceId((1 + number / 4 % TRACES).into())
}

/// Some spans lack the attribute, which only a negation selects.
fn shade_of(number: u64) -> Option<i64> {
    (!number.is_multiple_of(7)).then_some((number % SHADES).cast_signed())
}

/// The span with this number, which is also its id.
pub fn span(number: u64) -> Span {
    Span {
        trace_id: trace_of(number),
        span_id: SpanId(number),
        name: NAMES[number as usize % NAMES.len()].into(),
        start_ns: 2 * (number % SLOTS) + 1,
        attributes: shade_of(number)
            .into_iter()
            .map(|shade| Attribute::new(SHADE, shade))
            .collect(),
        ..Span::default()
    }
}

/// Spans of one tenant that are sent together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Whose they are.
    pub tenant: &'static str,
    /// Their numbers.
    pub numbers: Range<u64>,
}

/// The spans that a deletion or a search selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// Whose they are.
    pub tenant: &'static str,
    shade: i64,
    is_negated: bool,
    slots: Range<u64>,
}

impl Choice {
    /// A random choice among the spans of one of these tenants.
    pub fn new(random: &mut Random, tenants: &[&'static str]) -> Choice {
        let first = random.below(SLOTS);
        Choice {
            tenant: random.pick::<&str>(tenants),
            shade: random.below(SHADES).cast_signed(),
            is_negated: random.permille(400),
            slots: first..first + random.between(1, SLOTS / 2),
        }
    }

    /// Whether it selects a span.
    pub fn takes(&self, tenant: &str, number: u64) -> bool {
        tenant == self.tenant
            && self.slots.contains(&(number % SLOTS))
            && (shade_of(number) == Some(self.shade)) != self.is_negated
    }

    /// Its condition, for the store.
    pub fn filter(&self) -> Filter {
        let equal = Filter::equal(Field::Attribute(Scope::Span, SHADE.into()), self.shade);
        if self.is_negated {
            Filter::Not(Box::new(equal))
        } else {
            equal
        }
    }

    /// Its time slots, for the store.
    pub fn window(&self) -> Window {
        Window {
            start_ns: 2 * self.slots.start,
            end_ns: 2 * self.slots.end,
        }
    }
}

/// A [`Command`] as the model knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordOrder {
    /// Stores spans.
    Write(Vec<Part>),
    /// Hides the spans of a tenant, or of all, through an index.
    Watermark(Option<&'static str>, u64),
    /// Hides the chosen spans.
    Delete(Choice),
    /// Says how far span metrics are.
    Checkpoint(Checkpoint),
    /// Sets the time of the log back.
    SetBack,
}

impl RecordOrder {
    /// The entry's bytes.
    pub fn encode(&self, now_ms: i64) -> Bytes {
        let encode = |part: &Part| {
            let spans = Vec::from_iter(part.numbers.clone().map(span));
            encode_part(part.tenant, &Vec::from_iter(&spans))
        };
        let command = match self {
            Self::Write(parts) => Command::Write(parts.iter().map(encode).collect()),
            Self::Watermark(tenant, through_index) => Command::Watermark {
                tenant: tenant.map(str::to_owned),
                through_index: *through_index,
            },
            Self::Delete(choice) => Command::Delete {
                tenant: choice.tenant.to_owned(),
                filter: stored_filter(&choice.filter()),
                window: choice.window(),
            },
            Self::Checkpoint(checkpoint) => Command::Checkpoint(*checkpoint),
            Self::SetBack => Command::SetBack,
        };
        encode_entry(&SPANS, now_ms, &command)
    }

    /// The reply that it must get.
    pub fn reply(&self) -> Vec<u8> {
        match self {
            Self::Write(parts) => vec![STORED; parts.len()],
            _ => Vec::new(),
        }
    }

    /// A deletion, or a watermark that `store` finds for a disk limit or for spans that arrived before `expired_ms`.
    pub fn of_operator(random: &mut Random, store: Option<&Store>, expired_ms: i64) -> RecordOrder {
        let tenant = random.permille(600).then(|| *random.pick(&TENANTS));
        let watermark = match random.below(10) {
            0 => return Self::SetBack,
            1 => store
                .and_then(|store| store.watermark_for_bytes(8 << 10))
                .map(|index| Self::Watermark(None, index)),
            2..5 => store
                .and_then(|store| store.watermark_for_age(tenant, expired_ms))
                .map(|index| Self::Watermark(tenant, index)),
            _ => None,
        };
        watermark.unwrap_or_else(|| Self::Delete(Choice::new(random, &TENANTS[..2])))
    }
}

/// Makes the writes of one client.
pub struct Sender {
    next: u64,
    sent: VecDeque<Part>,
}

impl Sender {
    /// The sender of the client with this number.
    pub fn new(client: u64) -> Sender {
        Sender {
            next: client * 1_000_000 + 1,
            sent: VecDeque::new(),
        }
    }

    /// New parts, and some that were sent before.
    pub fn write(&mut self, random: &mut Random) -> RecordOrder {
        RecordOrder::Write((0..random.between(1, 3)).map(|_| self.part(random)).collect())
    }

    fn part(&mut self, random: &mut Random) -> Part {
        if !self.sent.is_empty() && random.permille(250) {
            return random.pick(self.sent.make_contiguous()).clone();
        }
        let numbers = self.next..self.next + random.between(1, 4);
        self.next = numbers.end;
        let part = Part {
            tenant: random.pick::<&str>(&TENANTS),
            numbers,
        };
        self.sent.push_front(part.clone());
        self.sent.truncate(RESENT_PARTS);
        part
    }
}
