//! Creates, updates and expires silences.

use std::cmp::Reverse;

use quorate_alerting::notify::{MAX_SILENCE_BYTES, Silence, SilenceState};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{Precondition, RestoredSilence, RulerResponse, silence_revision};
use quorate_series::Matcher;
use quorate_sorting::Order as _;

use super::accounts::ENTRY_BYTES;
use super::changes::{check, refuse, too_large};
use super::worker::Worker;

/// How long silences are kept after their end, unless they are removed earlier to make room for new ones.
const KEEP_MS: i64 = 5 * 24 * 3_600_000;
/// A tenant's ended silences may together take at most `1 / POOL_PER_ENDED_BYTE` of the memory pool for silences. A
/// silence that is larger than that limit is removed as soon as somebody expires it, which frees its memory.
const POOL_PER_ENDED_BYTE: usize = 64;
/// The interval between two checks for old silences.
const SWEEP_EVERY_MS: i64 = 60_000;
/// The maximum length of a restored silence's id.
const MAX_ID_BYTES: usize = 100;

/// A silence that has ended by this node's clock.
struct Ended {
    ends_at_ms: i64,
    id: String,
    bytes: usize,
    /// Whether somebody has expired the silence explicitly. If so, it has ended even if this node's clock is wrong.
    was_expired: bool,
}

/// Returns the ids of the ended silences to remove. A silence is removed if it is old, or if it doesn't fit into
/// `room_bytes`. Silences that come earlier in `ended` get the room first.
fn to_forget(ended: Vec<Ended>, removal_ms: i64, mut room_bytes: usize) -> Vec<String> {
    let mut ids = Vec::new();
    for silence in ended {
        // Compare with the removal time, because a clock that is ahead must not remove a silence that is still active
        // (CLK-2).
        if silence.ends_at_ms > removal_ms && !silence.was_expired {
            continue;
        }
        if silence.ends_at_ms >= removal_ms - KEEP_MS && silence.bytes <= room_bytes {
            room_bytes -= silence.bytes;
        } else {
            ids.push(silence.id);
        }
    }
    ids
}

fn not_found(id: &str) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("silence {id} not found"))
}

impl Worker {
    /// Sets the time of the update, and validates the silence. Returns the memory of its compiled regular expressions.
    fn prepare_silence(&self, silence: &mut Silence, now_ms: i64) -> Result<usize, ApiError> {
        silence.updated_at_ms = now_ms;
        silence.clamp_times();
        let wrong = if silence.bytes() > MAX_SILENCE_BYTES {
            too_large::<String>
        } else {
            refuse::<String>
        };
        let matchers = silence.check().map_err(|error| wrong(error.to_string()))?;
        self.check_storable("a silence", silence)?;
        Ok(matchers.iter().map(Matcher::regex_bytes).sum())
    }

    pub(super) fn check_silence(&self, id: &String, precondition: &Precondition) -> Result<(), ApiError> {
        let stored = self.tenant.notifications.silences.rows().get(id);
        check(
            precondition,
            format_args!("the silence {id:.100}"),
            stored.map(silence_revision),
        )
    }

    /// Stores silences from a backup. They keep their ids, so that a second restore doesn't duplicate them.
    pub(super) fn restore_silences(
        &mut self,
        mut silences: Vec<RestoredSilence>,
    ) -> Result<RulerResponse, ApiError> {
        let now_ms = self.now_ms();
        let mut regex_bytes = Vec::new();
        for restored in &mut silences {
            if !(1..=MAX_ID_BYTES).contains(&restored.id.len()) {
                return Err(refuse(format!(
                    "the id of a silence must have 1 to {MAX_ID_BYTES} bytes"
                )));
            }
            self.check_silence(&restored.id, &restored.precondition)?;
            regex_bytes.push(self.prepare_silence(&mut restored.silence, now_ms)?);
        }
        self.uncommitted.is_large = true;
        for (RestoredSilence { id, silence, .. }, regex_bytes) in silences.into_iter().zip(regex_bytes) {
            let stored = self.tenant.notifications.silences.rows().get(&id);
            // An expired silence with this id doesn't count as stored, because `make_room` may remove it.
            let stored_bytes = stored.filter(|old| old.ends_at_ms > now_ms).map(Silence::bytes);
            let more_bytes = match stored_bytes {
                Some(stored_bytes) => silence.bytes().saturating_sub(stored_bytes),
                None => ENTRY_BYTES + silence.bytes() + regex_bytes,
            };
            self.make_room(usize::from(stored_bytes.is_none()), more_bytes)?;
            self.tenant.notifications.silences.put(id, silence, now_ms);
        }
        Ok(RulerResponse::Done)
    }

    pub(super) fn put_silence(
        &mut self,
        id: Option<String>,
        mut silence: Silence,
    ) -> Result<RulerResponse, ApiError> {
        let now_ms = self.now_ms();
        let regex_bytes = self.prepare_silence(&mut silence, now_ms)?;
        if silence.ends_at_ms <= now_ms {
            return Err(refuse("end time can't be in the past"));
        }
        let known = id.map(|id| match self.tenant.notifications.silences.rows().get(&id) {
            Some(known) => Ok((id, known.clone())),
            None => Err(not_found(&id)),
        });
        let known = known
            .transpose()?
            .filter(|(_, known)| known.state(now_ms) != SilenceState::Expired);
        // A silence must remain an accurate record of what it has muted. So a change of its matchers expires it and
        // creates a new silence.
        let id = match known {
            Some((id, known)) if known.matchers == silence.matchers => {
                if silence.bytes() > known.bytes() {
                    self.make_room(0, silence.bytes() - known.bytes())?;
                }
                let is_active = known.state(now_ms) == SilenceState::Active;
                silence.starts_at_ms = if is_active {
                    known.starts_at_ms
                } else {
                    silence.starts_at_ms.max(now_ms)
                };
                id
            }
            replaced => {
                let bytes = ENTRY_BYTES + silence.bytes() + regex_bytes;
                self.make_room(usize::from(replaced.is_none()), bytes)?;
                if let Some((id, _)) = replaced {
                    self.expire_silence(id)?;
                }
                silence.starts_at_ms = silence.starts_at_ms.max(now_ms);
                new_id()
            }
        };
        self.tenant
            .notifications
            .silences
            .put(id.clone(), silence, now_ms);
        Ok(RulerResponse::Silence(id))
    }

    pub(super) fn expire_silence(&mut self, id: String) -> Result<RulerResponse, ApiError> {
        let now_ms = self.now_ms();
        let silences = &mut self.tenant.notifications.silences;
        let mut silence = silences.rows().get(&id).cloned().ok_or_else(|| not_found(&id))?;
        silence.ends_at_ms = silence.ends_at_ms.min(now_ms);
        silence.starts_at_ms = silence.starts_at_ms.min(silence.ends_at_ms);
        silence.updated_at_ms = now_ms;
        silences.put(id, silence, now_ms);
        self.silences_swept_ms = 0;
        Ok(RulerResponse::Done)
    }

    /// Returns the silences that have ended, the most recently ended first.
    fn ended_silences(&self) -> Vec<Ended> {
        let now_ms = self.now_ms();
        let mut ended = Vec::new();
        for (id, silence) in self.tenant.notifications.silences.rows().iter() {
            if silence.ends_at_ms <= now_ms {
                ended.push(Ended {
                    ends_at_ms: silence.ends_at_ms,
                    id: id.clone(),
                    bytes: ENTRY_BYTES + silence.bytes(),
                    was_expired: silence.updated_at_ms >= silence.ends_at_ms,
                });
            }
        }
        ended.order_by_key(|silence| Reverse(silence.ends_at_ms));
        ended
    }

    /// Forgets the ended silences that are old, or take too much memory.
    pub(super) fn sweep_silences_if_due(&mut self) {
        let now_ms = self.now_ms();
        let ruler = &self.leadership.ruler;
        // A restored cluster removes no silences until it is resumed.
        if now_ms.abs_diff(self.silences_swept_ms) < SWEEP_EVERY_MS.unsigned_abs() || ruler.is_quiet() {
            return;
        }
        self.silences_swept_ms = now_ms;
        let removal_ms = ruler.view.removal_clock(now_ms).removal_ms();
        let room_bytes = self.accounts.silences.pool_bytes() / POOL_PER_ENDED_BYTE;
        for id in to_forget(self.ended_silences(), removal_ms, room_bytes) {
            self.tenant.notifications.silences.remove(&id);
        }
    }

    /// Reserves room for `count` more silences and `bytes` more memory. If a limit is reached, it removes the oldest
    /// ended silences, so that only silences that haven't ended can block a new one. If removing them would not free
    /// enough room, it removes none.
    pub(super) fn make_room(&mut self, count: usize, bytes: usize) -> Result<(), ApiError> {
        let Err(refusal) = self.take_room(count, bytes) else {
            return Ok(());
        };
        let account = &self.accounts.silences;
        let max_silences = self.leadership.ruler.options.max_silences;
        let max_bytes = account.limit_bytes();
        let mut held_count = self.tenant.notifications.silences.rows().len() + count;
        let mut held_bytes = account.used_bytes() + bytes;
        let mut ended = self.ended_silences();
        let mut forgotten = Vec::new();
        while (count > 0 && held_count > max_silences) || (bytes > 0 && held_bytes > max_bytes) {
            let Some(oldest) = ended.pop() else {
                return Err(refusal);
            };
            held_count -= 1;
            held_bytes = held_bytes.saturating_sub(oldest.bytes);
            forgotten.push(oldest.id);
        }
        for id in forgotten {
            self.tenant.notifications.silences.remove(&id);
        }
        self.take_room(count, bytes)
    }

    fn take_room(&self, count: usize, bytes: usize) -> Result<(), ApiError> {
        self.accounts.silences.set_used(self.silence_bytes());
        let max_silences = self.leadership.ruler.options.max_silences;
        if count > 0 && self.tenant.notifications.silences.rows().len() + count > max_silences {
            return Err(refuse(format!(
                "there are {max_silences} silences already (alerting.max_silences); expire one first"
            )));
        }
        self.accounts.silences.grow(bytes)
    }
}

/// Returns a new id for a silence. It is a random UUID, because clients expect that format.
fn new_id() -> String {
    let hex = format!("{:032x}", rand::random::<u128>());
    let parts = [&hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..]];
    format!(
        "{}-{}-4{}-8{}-{}",
        parts[0], parts[1], parts[2], parts[3], parts[4]
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_forgets_old_and_large_silences_but_none_that_only_a_wrong_clock_has_ended() {
        let silence = |id: &str, ends_at_ms, bytes, was_expired| Ended {
            ends_at_ms,
            id: id.to_owned(),
            bytes,
            was_expired,
        };
        let ended = vec![
            silence("in force", 1, 1_000, false),
            silence("expired by hand", 1, 1_000, true),
            silence("recent", 0, 60, false),
            silence("too much", -1, 41, false),
            silence("at both limits", -KEEP_MS, 40, false),
            silence("old", -KEEP_MS - 1, 0, false),
        ];
        assert_eq!(to_forget(ended, 0, 100), ["expired by hand", "too much", "old"]);
    }
}
