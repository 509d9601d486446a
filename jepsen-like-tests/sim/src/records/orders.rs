//! What clients send to a group of records.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use quorate_record_machine::STORED;
use quorate_records::{Checkpoint, Command, Store, encode_entry, encode_part};

use super::record::{Choice, SimulatedSignal, TENANTS};
use crate::random::Random;

/// The number of recent parts that a sender remembers, and from which it picks parts to resend.
const RESENT_PARTS: usize = 40;

/// Records of one tenant that are sent together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The tenant of the records.
    pub tenant: &'static str,
    /// The numbers of the records.
    numbers: Range<u64>,
    /// How many copies of each record the part has.
    copies: usize,
    /// The fingerprint of the request that carried the part. A part with the same records but a different `salt` is not
    /// a resend.
    salt: u64,
}

impl Part {
    /// Returns the numbers of the part's records, once for each copy.
    pub fn records(&self) -> impl Iterator<Item = u64> {
        self.numbers
            .clone()
            .flat_map(|number| std::iter::repeat_n(number, self.copies))
    }
}

/// A [`Command`] in the form that the model uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordOrder {
    /// Stores records.
    Write(Vec<Part>),
    /// Hides the records of one tenant, or of all tenants, up to and including a log index.
    Watermark(Option<&'static str>, u64),
    /// Hides the chosen records.
    Delete(Choice),
    /// Records how far span metrics have been counted.
    Checkpoint(Checkpoint),
    /// Sets the time of the log back.
    SetBack,
}

impl RecordOrder {
    /// The entry's bytes.
    pub fn encode(&self, signal: &dyn SimulatedSignal, now_ms: i64) -> Bytes {
        let encode = |part: &Part| {
            encode_part(
                part.tenant,
                signal.table(&Vec::from_iter(part.records())),
                part.salt,
            )
        };
        let command = match self {
            Self::Write(parts) => Command::Write(parts.iter().map(encode).collect()),
            Self::Watermark(tenant, through_index) => Command::Watermark {
                tenant: tenant.map(str::to_owned),
                through_index: *through_index,
            },
            Self::Delete(choice) => Command::Delete {
                tenant: choice.tenant.to_owned(),
                filter: signal.stored_filter(choice),
                window: choice.window(),
            },
            Self::Checkpoint(checkpoint) => Command::Checkpoint(*checkpoint),
            Self::SetBack => Command::SetBack,
        };
        encode_entry(signal.signal(), now_ms, &command)
    }

    /// Returns the reply that the command must get.
    pub fn reply(&self) -> Vec<u8> {
        match self {
            Self::Write(parts) => vec![STORED; parts.len()],
            _ => Vec::new(),
        }
    }

    /// Returns a random operator command: a deletion, a step back of the log's time, or a watermark. `store` computes
    /// the watermark, either for a disk limit or to expire the records that arrived before `expired_ms`.
    pub fn of_operator(random: &mut Random, store: Option<&Store>, expired_ms: i64) -> RecordOrder {
        let tenant = random.permille(600).then(|| *random.pick(&TENANTS));
        let watermark = match random.below(10) {
            0 => return Self::SetBack,
            1 => store.and_then(|store| match store.disk_usage(8 << 10).relief.commands.pop()? {
                Command::Watermark {
                    tenant,
                    through_index,
                } => {
                    let tenant = TENANTS
                        .into_iter()
                        .find(|known| Some(*known) == tenant.as_deref());
                    Some(Self::Watermark(tenant, through_index))
                }
                _ => None,
            }),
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
    sends_equal_records: bool,
    next: u64,
    sent: VecDeque<Part>,
}

impl Sender {
    /// The sender of the client with this number.
    pub fn new(client: u64, signal: &dyn SimulatedSignal) -> Sender {
        Sender {
            sends_equal_records: signal.keeps_equal_records(),
            next: client * 1_000_000 + 1,
            sent: VecDeque::new(),
        }
    }

    /// Returns a write of new parts, and sometimes of parts that were sent before.
    pub fn write(&mut self, random: &mut Random) -> RecordOrder {
        RecordOrder::Write((0..random.between(1, 3)).map(|_| self.part(random)).collect())
    }

    fn part(&mut self, random: &mut Random) -> Part {
        if !self.sent.is_empty() && random.permille(250) {
            let mut part = random.pick(self.sent.make_contiguous()).clone();
            if self.sends_equal_records {
                part.salt = random.below(2);
            }
            return part;
        }
        let numbers = self.next..self.next + random.between(1, 4);
        self.next = numbers.end;
        let part = Part {
            tenant: random.pick::<&str>(&TENANTS),
            numbers,
            copies: 1 + usize::from(self.sends_equal_records && random.permille(300)),
            salt: 0,
        };
        self.sent.push_front(part.clone());
        self.sent.truncate(RESENT_PARTS);
        part
    }
}
