//! Adds and ends on-call overrides, and maintains the links to people's calendars.

use quorate_alerting::notify::Override;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::RulerResponse;
use quorate_ruler_api::on_call::{LinkHash, OnCallChange};
use quorate_series::DAY_MS;

use super::accounts::override_bytes;
use super::changes::refuse;
use super::worker::Worker;

const MAX_OVERRIDES: usize = 1_000;
/// How long overrides are kept after their end, unless they are removed earlier to make room for new ones. Calendars
/// show the same length of time into the past.
const KEEP_MS: i64 = 31 * DAY_MS;

fn not_found(what: String) -> ApiError {
    ApiError::new(ErrorCode::NotFound, what)
}

impl Worker {
    pub(super) fn change_on_call(&mut self, change: OnCallChange) -> Result<RulerResponse, ApiError> {
        match change {
            OnCallChange::AddOverride(id, wanted) => self.add_override(id, wanted)?,
            OnCallChange::EndOverride(id) => self.end_override(id)?,
            OnCallChange::SetCalendarLink(person, hash) => self.set_calendar_link(person, hash)?,
        }
        Ok(RulerResponse::Done)
    }

    fn add_override(&mut self, id: String, mut wanted: Override) -> Result<(), ApiError> {
        let now_ms = self.now_ms();
        if let Some(why) = wanted.why_unused(&self.tenant.config.on_call) {
            return Err(refuse(format!("{why:.300} in the notification configuration")));
        }
        if wanted.ends_at_ms <= now_ms {
            return Err(refuse("the end of an override can't be in the past"));
        }
        let overrides = &self.tenant.notifications.overrides;
        wanted.number = overrides.iter().map(|(_, other)| other.number).max().unwrap_or(0) + 1;
        wanted.created_at_ms = now_ms;
        // A new override starts now at the earliest, because it must not change who was on call in the past.
        wanted.starts_at_ms = match overrides.get(&id) {
            Some(known) => known.starts_at_ms,
            None => {
                self.make_room_for_override(now_ms)?;
                wanted.starts_at_ms.max(now_ms)
            }
        };
        let known = self.tenant.notifications.overrides.get(&id);
        let more_bytes = override_bytes(&wanted).saturating_sub(known.map_or(0, override_bytes));
        self.make_room(0, more_bytes)?;
        self.set_override(id, Some(wanted));
        Ok(())
    }

    fn make_room_for_override(&mut self, now_ms: i64) -> Result<(), ApiError> {
        let removal_ms = self.leadership.ruler.view.removal_clock(now_ms).removal_ms();
        let overrides = &mut self.tenant.notifications.overrides;
        let ended = overrides.iter().filter(|(_, old)| old.ends_at_ms <= now_ms);
        let mut ended: Vec<(i64, String)> = ended.map(|(id, old)| (old.ends_at_ms, id.clone())).collect();
        ended.sort_unstable();
        for (ends_at_ms, id) in ended {
            if ends_at_ms < removal_ms - KEEP_MS || overrides.len() >= MAX_OVERRIDES {
                overrides.remove(&id);
            }
        }
        if overrides.len() >= MAX_OVERRIDES {
            return Err(refuse(format!(
                "the tenant has {MAX_OVERRIDES} overrides that haven't ended, which is the most; end one first"
            )));
        }
        Ok(())
    }

    fn end_override(&mut self, id: String) -> Result<(), ApiError> {
        let now_ms = self.now_ms();
        let known = self.tenant.notifications.overrides.get(&id);
        let mut known = known
            .cloned()
            .ok_or_else(|| not_found(format!("there is no override {id:.100}")))?;
        known.ends_at_ms = known.ends_at_ms.min(now_ms);
        self.set_override(
            id,
            Some(known).filter(|known| known.starts_at_ms < known.ends_at_ms),
        );
        Ok(())
    }

    fn set_override(&mut self, id: String, value: Option<Override>) {
        self.with_notifications(|notifications, context| notifications.set_override(id, value, context));
        self.cancel_needless();
    }

    fn set_calendar_link(&mut self, person: String, hash: Option<LinkHash>) -> Result<(), ApiError> {
        if !self.tenant.config.on_call.people.contains_key(&person) {
            return Err(not_found(format!(
                "there is no person \"{person:.200}\" in the notification configuration"
            )));
        }
        match hash {
            Some(hash) => self.tenant.calendar_links.put(person, hash),
            None => drop(self.tenant.calendar_links.remove(&person)),
        }
        Ok(())
    }

    /// Deletes the calendar links of people who are no longer configured. Somebody who has left must not see the shifts
    /// of a later person with the same name.
    pub(super) fn revoke_links_of_former_people(&mut self) {
        let links = &mut self.tenant.calendar_links;
        let people = &self.tenant.config.on_call.people;
        let former = links
            .iter()
            .map(|(person, _)| person)
            .filter(|person| !people.contains_key(*person));
        for person in former.cloned().collect::<Vec<_>>() {
            links.remove(&person);
        }
    }
}
