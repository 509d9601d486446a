//! The [`RemovalClock`] as a document of the meta group, so that it outlives restarts and leaders, and is in backups.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use quorate_series::MAX_CLOCK_LAG_MS;

use super::clock::RemovalClock;
use crate::framed;
use crate::meta::{DocumentBody, DocumentChange, DocumentKind, Documents};

const MAGIC: &[u8; 4] = b"QCLK";
const VERSION: u8 = 1;
const NAME: &str = "removal";
/// How often the clock is stored. A restart loses the time that has elapsed since the last save, which delays removal
/// by that amount for one day.
const SAVE_INTERVAL: Duration = Duration::from_secs(600);
/// How often the clock is stored while removal is held back. The interval is short, so that elapsed time adds up even
/// if the cluster only runs briefly between restarts.
const HOLDING_SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum elapsed time that is counted between two saves. The limit is needed because the monotonic clock of a
/// virtual machine can jump too.
const MAX_ELAPSED: Duration = SAVE_INTERVAL.saturating_mul(2);

/// The stored clock, as a node knows it.
#[derive(Debug)]
pub(crate) struct StoredClock {
    clock: RemovalClock,
    revision: u64,
    /// When this node first saw this revision of the document. The clock in it was computed earlier, so the time since
    /// `seen_at` is a lower bound on the elapsed time.
    seen_at: OnceLock<Instant>,
}

impl StoredClock {
    pub(crate) fn read(documents: &Documents) -> Option<StoredClock> {
        let document = documents.get(DocumentKind::Clock, "", NAME)?;
        let clock = framed::decode(MAGIC, VERSION, &document.body.0)
            .inspect_err(|why| tracing::error!("the stored removal time can't be read: {why}"));
        Some(StoredClock {
            clock: clock.ok()?,
            revision: document.revision,
            seen_at: OnceLock::new(),
        })
    }

    /// Starts to count elapsed time. If `previous` is the same revision of the document, the count continues from
    /// `previous` instead.
    pub(crate) fn follow(&self, previous: Option<&StoredClock>) {
        let same = previous.filter(|other| (other.revision, &other.clock) == (self.revision, &self.clock));
        let seen_at = same.and_then(|other| other.seen_at.get().copied());
        self.seen_at.get_or_init(|| seen_at.unwrap_or_else(Instant::now));
    }

    fn elapsed(&self) -> Duration {
        let elapsed = self.seen_at.get().map(Instant::elapsed);
        elapsed.unwrap_or_default().min(MAX_ELAPSED)
    }

    /// The clock at the present moment, at which the wall clock shows `wall_ms`.
    pub(crate) fn at(&self, wall_ms: i64) -> RemovalClock {
        let mut clock = self.clock.clone();
        clock.advance(wall_ms, self.elapsed().as_millis() as i64);
        clock
    }

    /// Whether the stored reading of the wall clock is much later than `wall_ms`.
    pub(crate) fn is_ahead_of(&self, wall_ms: i64) -> bool {
        self.clock.wall_ms().saturating_sub(wall_ms) > MAX_CLOCK_LAG_MS
    }

    /// Whether `current` has to be stored. That is the case if the save interval has passed, if the clock has begun or
    /// ceased to hold removal back, or if the wall clock has stepped back. A step back is stored at once, because a
    /// later jump ahead would otherwise count as a continuation of the jump that was just corrected.
    pub(crate) fn is_outdated_by(&self, current: &RemovalClock) -> bool {
        let interval = if current.is_holding() {
            HOLDING_SAVE_INTERVAL
        } else {
            SAVE_INTERVAL
        };
        self.is_ahead_of(current.wall_ms())
            || current.is_holding() != self.clock.is_holding()
            || self.elapsed() >= interval
    }
}

/// Returns the change that replaces the clock in `documents`. It applies only if the document's revision is still the
/// same.
pub(crate) fn replacement(documents: &Documents, clock: &RemovalClock) -> DocumentChange {
    // Numbers can always be encoded.
    let body = framed::encode(MAGIC, VERSION, clock).unwrap_or_default();
    let stored = documents.get(DocumentKind::Clock, "", NAME);
    DocumentChange {
        kind: DocumentKind::Clock,
        tenant: String::new(),
        name: NAME.into(),
        body: Some(DocumentBody(body.into())),
        expected: Some(stored.map_or(0, |document| document.revision)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_MS: i64 = 1_700_000_000_000;
    const YEAR_MS: i64 = 365 * 86_400_000;

    fn stored(clock: &RemovalClock) -> StoredClock {
        let mut documents = Documents::default();
        documents.change(replacement(&documents, clock));
        StoredClock::read(&documents).unwrap()
    }

    #[test]
    fn the_document_keeps_its_bytes_and_damage_is_seen() {
        let mut clock = RemovalClock::new(1);
        clock.advance(9, 2);
        let bytes = replacement(&Documents::default(), &clock).body.unwrap().0;
        assert_eq!(*bytes, *b"QCLK\x01\xcd\xf2\xc7\x99\x12\x06\x01\x12\x00\x06\x00");
        assert_eq!(stored(&clock).clock, clock);
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 0x10;
            assert!(framed::decode::<RemovalClock>(MAGIC, VERSION, &damaged).is_err());
        }
    }

    #[test]
    fn jumps_and_corrections_are_stored_at_once() {
        let right = stored(&RemovalClock::new(START_MS));
        assert!(!right.is_outdated_by(&right.at(START_MS + 60_000)));
        assert!(right.is_outdated_by(&right.at(START_MS - YEAR_MS)));
        assert!(right.is_outdated_by(&right.at(START_MS + YEAR_MS)));
        let wrong = stored(&right.at(START_MS + YEAR_MS));
        assert!(!wrong.is_outdated_by(&wrong.at(START_MS + YEAR_MS)));
        assert!(wrong.is_outdated_by(&wrong.at(START_MS)));
    }

    #[test]
    fn elapsed_time_counts_from_when_a_revision_was_first_seen() {
        let clock = RemovalClock::new(START_MS);
        let first = stored(&clock);
        let same = stored(&clock);
        let next = stored(&RemovalClock::new(5));
        first.follow(None);
        same.follow(Some(&first));
        assert_eq!(same.seen_at, first.seen_at);
        let before = Instant::now();
        next.follow(Some(&same));
        assert!(next.seen_at.get() >= Some(&before));
    }
}
