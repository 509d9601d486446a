//! Records the requests that this node has refused. The records are not replicated, since anybody could otherwise fill
//! the Raft logs.

use std::collections::VecDeque;
use std::net::IpAddr;

use parking_lot::Mutex;
use quorate_api::RefusedRequests;
use quorate_runtime::{Clock as _, SystemClock};

const MAX_RECORDS: usize = 2_048;
/// Repetitions of a refusal are counted in the same record for this long after its first occurrence.
const SPAN_MS: i64 = 3_600_000;
/// The maximum number of records per sender within `SPAN_MS`. A sender is identified by its name, or by its address if
/// it has no name. Its further refusals share one record, so that no client can evict the records of other clients.
const MAX_PER_SENDER: usize = 32;
/// The maximum length of each text in a record. It is small enough that [`MAX_RECORDS`] records fit into one message.
const MAX_TEXT_BYTES: usize = 256;
/// The placeholders for the request and the reason in a shared record. Once a sender has `MAX_PER_SENDER` records, its
/// further refusals are counted in that one record.
const REST: [&str; 2] = ["other requests", "too many kinds to list"];

/// Who has sent a refused request.
pub(crate) enum Sender {
    /// A token, a user or a person that the cluster or its identity provider knows. Such senders are distinguished by
    /// name, because many share one address behind a proxy.
    Named(String),
    /// An identity that anybody can claim, such as the id of an unknown token. It may be empty.
    Unknown(String),
}

impl Sender {
    /// Returns the sender with the name `who`, or an unknown sender if `who` is empty.
    pub(crate) fn named(who: &str) -> Sender {
        match who {
            "" => Sender::Unknown(String::new()),
            who => Sender::Named(who.to_owned()),
        }
    }
}

struct Record {
    requests: RefusedRequests,
    is_named: bool,
}

/// The last refusals, the oldest first.
#[derive(Default)]
pub struct Refusals(Mutex<VecDeque<Record>>);

impl Refusals {
    /// Records a refusal. `who` is empty for an unknown client. No text may hold a secret.
    pub fn note(&self, from: Option<IpAddr>, who: &str, what: &str, why: &str) {
        self.note_of(from, Sender::named(who), what, why);
    }

    pub(crate) fn note_of(&self, from: Option<IpAddr>, sender: Sender, what: &str, why: &str) {
        self.note_at(SystemClock.now_ms(), from, sender, [what, why]);
    }

    /// Returns all refusals that are kept.
    pub fn all(&self) -> Vec<RefusedRequests> {
        self.0
            .lock()
            .iter()
            .map(|record| record.requests.clone())
            .collect()
    }

    fn note_at(&self, now_ms: i64, from: Option<IpAddr>, sender: Sender, texts: [&str; 2]) {
        let from = from.map(|address| address.to_string()).unwrap_or_default();
        let (mut who, is_named) = match sender {
            Sender::Named(who) => (short(&who), true),
            Sender::Unknown(who) => (short(&who), false),
        };
        let mut texts = texts.map(short);
        let mut kept = self.0.lock();
        let recent = kept
            .iter_mut()
            .skip_while(|record| now_ms - record.requests.first_ms >= SPAN_MS);
        let of_sender = recent
            .filter(|record| record.is_named == is_named)
            .map(|record| &mut record.requests)
            .filter(|known| {
                if is_named {
                    known.who == who
                } else {
                    known.from == from
                }
            });
        let mut others = 0;
        for known in of_sender {
            let said = [known.what.as_str(), known.why.as_str()];
            if (known.who == who && known.from == from && texts == said) || said == REST {
                known.last_ms = now_ms;
                known.times += 1;
                return;
            }
            others += 1;
        }
        if others >= MAX_PER_SENDER {
            texts = REST.map(str::to_owned);
            if !is_named {
                who.clear();
            }
        }
        let [what, why] = texts;
        tracing::info!(who, from, what, why, "refused");
        if kept.len() >= MAX_RECORDS {
            let oldest_unnamed = kept.iter().position(|record| !record.is_named);
            kept.remove(oldest_unnamed.unwrap_or(0));
        }
        let requests = RefusedRequests {
            first_ms: now_ms,
            last_ms: now_ms,
            times: 1,
            who,
            from,
            what,
            why,
        };
        kept.push_back(Record { requests, is_named });
    }
}

/// Shortens an untrusted text and removes its control characters, so that a terminal can show it.
fn short(text: &str) -> String {
    let first = text.char_indices().take_while(|(at, _)| *at < MAX_TEXT_BYTES);
    first.map(|(_, c)| c).filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_counted_and_a_flood_pushes_nothing_out() {
        let refusals = Refusals::default();
        let [one, other] = ["10.0.0.1", "10.0.0.2"].map(|address| address.parse().ok());
        let write = |now_ms| {
            refusals.note_at(
                now_ms,
                one,
                Sender::named("token a"),
                ["POST /api/v1/write", "expired"],
            )
        };
        write(1);
        for number in 0..5_000 {
            let sender = Sender::Unknown(format!("token {number}"));
            refusals.note_at(2, other, sender, ["GET /", "unknown"]);
        }
        write(3);
        write(1 + SPAN_MS);
        let all = refusals.all();
        assert_eq!((all[0].first_ms, all[0].last_ms, all[0].times), (1, 3, 2));
        assert_eq!(all.len(), MAX_PER_SENDER + 3);
        assert_eq!(all.iter().map(|known| known.times).sum::<u64>(), 5_003);
    }

    #[test]
    fn every_name_behind_one_proxy_is_kept_through_a_flood_from_many_addresses() {
        let refusals = Refusals::default();
        let proxy = "10.0.0.1".parse().ok();
        let people = 3 * MAX_PER_SENDER;
        for number in 0..people {
            let sender = Sender::named(&format!("person {number}"));
            refusals.note_at(1, proxy, sender, ["GET /sign-in/callback", "no role"]);
        }
        for address in 0..2 * MAX_RECORDS as u32 {
            let from = Some(IpAddr::from(address.to_be_bytes()));
            refusals.note_at(2, from, Sender::named(""), ["GET /", "missing"]);
        }
        let all = refusals.all();
        assert_eq!(all.len(), MAX_RECORDS);
        assert_eq!(all.iter().filter(|known| known.why == "no role").count(), people);
    }
}
