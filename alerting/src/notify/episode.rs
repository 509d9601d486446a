//! What has been done about an alert since it began to fire: its acknowledgement and its escalations.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::group::GroupId;

/// A person's statement that they are handling an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// Who acknowledged the alert.
    pub by: String,
    /// When the alert was acknowledged, in Unix milliseconds.
    pub at_ms: i64,
    /// A comment, which may be empty.
    pub comment: String,
    /// When the acknowledgement expires, in Unix milliseconds. Serde skips this field, because it is stored separately,
    /// after the other fields, from format level 7 on.
    #[serde(skip)]
    pub expires_at_ms: Option<i64>,
}

/// A step of an alert's escalation that was taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenEscalation {
    /// When the step was taken, in Unix milliseconds.
    pub at_ms: i64,
    /// Who was notified.
    pub receiver: String,
}

/// The next step of an alert's escalation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NextEscalation {
    /// When the step is due, in Unix milliseconds.
    pub at_ms: i64,
    /// Who is notified then.
    pub receiver: String,
}

/// How long an alert has waited for an acknowledgement. Time in which it is muted or acknowledged doesn't count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The time that the alert waited before `since_ms`, in milliseconds.
    pub earlier_ms: i64,
    /// When the wait last started or resumed, in Unix milliseconds. `None` while it is paused.
    pub since_ms: Option<i64>,
}

impl Wait {
    pub(super) fn total_ms(self, now_ms: i64) -> i64 {
        // The difference is clamped to 0, because the clock of a new leader may be behind the previous leader's.
        let running_ms = self
            .since_ms
            .map_or(0, |since_ms| now_ms.saturating_sub(since_ms).max(0));
        self.earlier_ms.saturating_add(running_ms)
    }

    pub(super) fn paused(self, now_ms: i64) -> Wait {
        Wait {
            earlier_ms: self.total_ms(now_ms),
            since_ms: None,
        }
    }

    pub(super) fn resumed(self, now_ms: i64) -> Wait {
        Wait {
            since_ms: self.since_ms.or(Some(now_ms)),
            ..self
        }
    }

    /// Returns the time at which the total wait reaches `after_ms`. A paused wait is assumed to resume at `now_ms`.
    pub(super) fn reaches_ms(self, after_ms: i64, now_ms: i64) -> i64 {
        let since_ms = self.since_ms.unwrap_or(now_ms);
        since_ms.saturating_add(after_ms.saturating_sub(self.earlier_ms))
    }
}

/// An alert's membership in the group of an escalation step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escalated {
    /// The group.
    pub group: GroupId,
    /// When the alert was escalated to the group, in Unix milliseconds. `None` if the alert has resolved since then. In
    /// that case the alert stays in the group only so that the receiver is notified of the resolution.
    pub at_ms: Option<i64>,
    /// Whether a notification of the alert was withdrawn although it may have arrived. If so, the receiver is notified
    /// when the alert resolves. The firing notification is not sent again: if the withdrawn one never arrived, sending
    /// it would page the receiver for an alert that is already being handled.
    pub is_in_doubt: bool,
}

/// The acknowledgement and the escalations of an alert. An episode is stored as a row of its own, and only for an alert
/// that needs one. After the alert resolves, the row stays until the resolution is delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// The acknowledgement, which says who handles the alert.
    pub acknowledgement: Option<Arc<Acknowledgement>>,
    /// When an acknowledgement last ended, in Unix milliseconds, or 0 if none has. A notification that was sent before
    /// that time is sent again.
    pub reopened_at_ms: i64,
    /// The alert's wait in each group whose route has escalations.
    pub waits: Vec<(GroupId, Wait)>,
    /// The escalation groups that the alert is in.
    pub escalated: Vec<Escalated>,
}

impl Episode {
    /// Returns the size that counts against `alerting.max_alerts_bytes`, without the labels in the row's key.
    pub(super) fn bytes(&self) -> usize {
        let texts = self
            .acknowledgement
            .iter()
            .map(|one| one.by.len() + one.comment.len());
        let waits = self.waits.iter().map(|(id, _)| id);
        let groups = waits.chain(self.escalated.iter().map(|step| &step.group));
        let groups = groups.map(|id| size_of::<Escalated>() + id.key.len() + id.receiver.len());
        size_of::<Episode>() + texts.chain(groups).sum::<usize>()
    }

    /// Returns when the acknowledgement expires, in Unix milliseconds.
    pub fn expires_at_ms(&self) -> Option<i64> {
        self.acknowledgement.as_ref()?.expires_at_ms
    }

    pub(super) fn wait(&self, id: &GroupId) -> Option<Wait> {
        let mut waits = self.waits.iter();
        waits.find(|(group, _)| group == id).map(|(_, wait)| *wait)
    }

    pub(super) fn set_wait(&mut self, id: &GroupId, wait: Wait) {
        self.waits.retain(|(group, _)| group != id);
        self.waits.push((id.clone(), wait));
    }

    pub(super) fn escalated_to(&self, id: &GroupId) -> Option<&Escalated> {
        self.escalated.iter().find(|step| step.group == *id)
    }

    pub(super) fn escalated_at_ms(&self, id: &GroupId) -> Option<i64> {
        self.escalated_to(id)?.at_ms
    }

    /// Returns the time since which the alert has needed attention from the group's receiver. Returns `None` if the
    /// alert is acknowledged, or if it has resolved since it was last escalated to the group. In these cases the alert
    /// causes neither a repeated notification nor an escalation.
    pub(super) fn needs_attention_since_ms(&self, id: &GroupId) -> Option<i64> {
        let escalated_at_ms = self.escalated_to(id).map_or(Some(0), |step| step.at_ms)?;
        self.acknowledgement
            .is_none()
            .then(|| self.reopened_at_ms.max(escalated_at_ms))
    }
}
