//! Lists who is on call, and builds the requests that change overrides and calendar links. An *override* puts a person
//! on call for a period, in place of the schedule. HTTP and gRPC share this code.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_alerting::notify::{
    Fragment, NotifyConfig, OnCall, Override, Overrides, Shift, ShiftSource, TemplateFile,
};
use quorate_api::{ApiError, Grant};
use quorate_proto::{ErrorCode, v1};
use quorate_series::{DAY_MS, show_time_ms};
use quorate_sorting::Order as _;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::author::author;

/// The maximum length of a listed period, and of an override.
pub const MAX_PERIOD_MS: i64 = 366 * DAY_MS;
/// The latest accepted time, which is in the year 9000. Not all date formats can represent much later times.
const LATEST_MS: i64 = 221_845_392_000_000;

/// The SHA-256 of the secret in a calendar's link.
pub type LinkHash = [u8; 32];

fn bad(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

/// The state from which a tenant's on-call shifts are computed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct OnCallState {
    /// The text of the notification configuration, with its secrets.
    pub config: Option<String>,
    /// The fragments of the notification configuration.
    pub fragments: Vec<Fragment>,
    /// The overrides with their ids.
    pub overrides: Vec<(String, Override)>,
    /// The people whose calendar has a link.
    pub linked: BTreeSet<String>,
    /// The external URL of the tenant's web UI.
    pub url: String,
}

/// A change of who is on call, or of a link to a person's on-call calendar.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum OnCallChange {
    /// Adds an override under this id. The leader sets the override's `number` and `created_at_ms`.
    AddOverride(String, Override),
    /// Ends an override now, or removes one that hasn't begun.
    EndOverride(String),
    /// Replaces or removes the link of a person's calendar.
    SetCalendarLink(String, Option<LinkHash>),
}

impl OnCallChange {
    /// Returns the change that adds an override, and the override's id. The id is derived from the request, so a retry
    /// of the request adds no second override.
    pub fn add_override(
        request: &v1::AddOverrideRequest,
        grant: &Grant,
    ) -> Result<(String, OnCallChange), ApiError> {
        check_period(&(request.start_ms..request.end_ms), "an override")?;
        let wanted = Override {
            schedule: request.schedule.clone(),
            person: request.person.clone(),
            starts_at_ms: request.start_ms,
            ends_at_ms: request.end_ms,
            number: 0,
            created_by: author(grant, &request.by, &request.comment)?,
            created_at_ms: 0,
            comment: request.comment.clone(),
        };
        let id = format!("{:016x}", xxh3_64(&postcard::to_vec(&wanted).unwrap_or_default()));
        Ok((id.clone(), OnCallChange::AddOverride(id, wanted)))
    }

    /// Describes the change for the audit log.
    pub fn words(&self) -> String {
        match self {
            OnCallChange::AddOverride(id, one) => format!(
                "put {:.200} on call for {:.200} from {} to {} (override {id})",
                one.person,
                one.schedule,
                show_time_ms(one.starts_at_ms),
                show_time_ms(one.ends_at_ms)
            ),
            OnCallChange::EndOverride(id) => format!("end override {id:.100}"),
            OnCallChange::SetCalendarLink(person, Some(_)) => {
                format!("make a calendar link for {person:.200}")
            }
            OnCallChange::SetCalendarLink(person, None) => {
                format!("revoke the calendar link of {person:.200}")
            }
        }
    }
}

fn check_period(period_ms: &Range<i64>, of: &str) -> Result<(), ApiError> {
    if period_ms.start < 0 || period_ms.end > LATEST_MS {
        return Err(bad(format!("{of} must lie between the years 1970 and 9000")));
    }
    match period_ms.end.saturating_sub(period_ms.start) {
        ..=0 => Err(bad(format!("the end of {of} must be after its start"))),
        1..=MAX_PERIOD_MS => Ok(()),
        _ => Err(bad(format!("{of} lasts at most {} days", MAX_PERIOD_MS / DAY_MS))),
    }
}

impl OnCallState {
    /// Parses the stored configuration and its fragments, without the template files. Returns `None` if there is
    /// neither a configuration nor a fragment.
    pub fn read_config(&self) -> Result<Option<NotifyConfig>, ApiError> {
        self.read_config_with(&[])
    }

    /// Like `read_config`, but with these template files.
    pub fn read_config_with(&self, files: &[TemplateFile]) -> Result<Option<NotifyConfig>, ApiError> {
        if self.config.is_none() && self.fragments.is_empty() {
            return Ok(None);
        }
        let what = "this node can't read the stored notification configuration";
        NotifyConfig::read_with_fragments(self.config.as_deref(), files, &self.fragments)
            .map(Some)
            .map_err(|_| ApiError::new(ErrorCode::Internal, what))
    }

    /// Returns the overrides in the form that is needed to compute shifts.
    pub fn overrides(&self) -> Overrides {
        Overrides::stored(self.overrides.iter().cloned())
    }

    /// Lists the people, shifts and overrides of a period.
    pub fn list(&self, period_ms: Range<i64>) -> Result<v1::GetOnCallResponse, ApiError> {
        check_period(&period_ms, "the period")?;
        let on_call = self
            .read_config()?
            .map(|config| config.on_call)
            .unwrap_or_default();
        let mut listed = v1::GetOnCallResponse::default();
        for (name, receiver) in &on_call.people {
            listed.people.push(v1::OnCallPerson {
                name: name.clone(),
                receiver: receiver.clone(),
                has_calendar_link: self.linked.contains(name),
            });
        }
        for (name, schedule, shifts) in on_call.shifts(&self.overrides(), period_ms.clone()) {
            if let Some(last) = shifts.last().filter(|last| last.end_ms < period_ms.end) {
                listed.warnings.push(format!(
                    "the schedule of {name:?} changes so often that it is listed only until {}; ask for a shorter period",
                    show_time_ms(last.end_ms)
                ));
            }
            listed.schedules.push(v1::OnCallSchedule {
                name: name.to_owned(),
                location: schedule.location_name().to_owned(),
                fallback: schedule.fallback.clone(),
                shifts: shifts.into_iter().map(shift_message).collect(),
            });
        }
        for (id, one) in &self.overrides {
            if one.starts_at_ms < period_ms.end && one.ends_at_ms > period_ms.start {
                listed.overrides.push(v1::Override {
                    id: id.clone(),
                    schedule: one.schedule.clone(),
                    person: one.person.clone(),
                    start_ms: one.starts_at_ms,
                    end_ms: one.ends_at_ms,
                    created_by: one.created_by.clone(),
                    created_at_ms: one.created_at_ms,
                    comment: one.comment.clone(),
                    unused: one.why_unused(&on_call),
                });
            }
        }
        listed.overrides.order_by_key(|one| one.start_ms);
        Ok(listed)
    }
}

/// Returns warnings about how a new configuration affects current shifts, overrides and calendar links. `before` lists
/// the shifts, overrides and links under the old configuration, from `now_ms` on.
pub fn side_effects(before: &v1::GetOnCallResponse, new: &OnCall, now_ms: i64) -> Vec<String> {
    let none = Overrides::default();
    let hand_overs = before.schedules.iter().filter_map(|schedule| {
        let shift = schedule.shifts.first()?;
        let was = shift.person.as_deref()?;
        let is = new.timeline(&schedule.name, &none)?.at(now_ms).person;
        (shift.override_id.is_none() && is != Some(was)).then(|| {
            format!(
                "{} is on call for {:?} at once, in place of {was}; to change a rotation from a date on, add a layer that starts then",
                is.unwrap_or("nobody"),
                schedule.name
            )
        })
    });
    let overrides = before.overrides.iter().filter(|one| {
        let stays = new.schedules.contains_key(&one.schedule) && new.people.contains_key(&one.person);
        one.unused.is_none() && !stays
    });
    let overrides = overrides.map(|one| {
        format!(
            "the override that puts {} on call for {:?} until {} loses its effect, because one of these names is gone",
            one.person,
            one.schedule,
            show_time_ms(one.end_ms)
        )
    });
    let links = before.people.iter();
    let links = links.filter(|person| person.has_calendar_link && !new.people.contains_key(&person.name));
    let links = links.map(|person| {
        format!(
            "the calendar link of {} is revoked, because this name is gone",
            person.name
        )
    });
    hand_overs.chain(overrides).chain(links).collect()
}

pub(crate) fn shift_message(shift: Shift<'_>) -> v1::Shift {
    let (layer, override_id) = match shift.source {
        ShiftSource::Layer(name) => (Some(name.to_owned()), None),
        ShiftSource::Override(id) => (None, Some(id.to_owned())),
        ShiftSource::Fallback => (None, None),
    };
    v1::Shift {
        start_ms: shift.start_ms,
        end_ms: shift.end_ms,
        person: shift.person.map(str::to_owned),
        receiver: shift.receiver.to_owned(),
        layer,
        override_id,
    }
}
