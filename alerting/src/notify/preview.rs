//! Previews who would have been notified of past alerts. The preview assumes that nobody acknowledged or silenced the
//! alerts, and that every receiver worked.

use std::collections::BTreeMap;

use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::alert::Alert;
use super::config::NotifyConfig;
use super::group::DeliveryDetails;
use super::on_call::Overrides;
use super::state::{Context, Notifications};

/// The maximum number of alerts that one call of `step` routes or flushes.
const STEP_ALERTS: usize = 1_000;

/// An alert that has fired.
#[derive(Clone, Debug)]
pub struct Firing {
    /// The labels with which the alert is routed.
    pub labels: Labels,
    /// When the alert began to fire, in Unix milliseconds.
    pub start_ms: i64,
    /// When the alert resolved, or `None` if it still fires.
    pub end_ms: Option<i64>,
}

/// A receiver, together with the person on call and the integration through which it is notified.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Recipient {
    /// Whether the alerts were escalated to this recipient.
    pub is_escalation: bool,
    /// The receiver that the route names.
    pub receiver: String,
    /// Who was on call. `None` if the receiver has no schedule, or if nobody was on call.
    pub person: Option<String>,
    /// The kind of the integration. `None` if the receiver has none.
    pub integration: Option<&'static str>,
}

/// How often and when a recipient was notified of firing alerts. For a receiver without an integration, the alerts that
/// were routed to it are counted instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Notified {
    /// The number of notifications or alerts.
    pub count: usize,
    /// The time of the first notification or alert, in Unix milliseconds.
    pub first_ms: i64,
    /// The time of the last notification or alert, in Unix milliseconds.
    pub last_ms: i64,
}

/// Replays the ruler's notification decisions over a period in the past.
#[derive(Debug)]
pub struct Preview<'a> {
    config: &'a NotifyConfig,
    state: Notifications,
    /// The starts and ends of alerts that are still to come, the latest first.
    changes: Vec<Alert>,
    now_ms: i64,
    end_ms: i64,
    next_id: u64,
    /// The notifications of each recipient up to the time that the preview has reached.
    pub notified: BTreeMap<Recipient, Notified>,
}

impl<'a> Preview<'a> {
    /// Prepares a preview that ends at `end_ms`.
    pub fn new(
        config: &'a NotifyConfig,
        overrides: Overrides,
        alerts: Vec<Firing>,
        end_ms: i64,
    ) -> Preview<'a> {
        let changes = alerts.into_iter().flat_map(|firing| {
            let ends = [None].into_iter().chain(firing.end_ms.map(Some));
            ends.map(move |end_ms| Alert {
                labels: firing.labels.clone(),
                annotations: Default::default(),
                starts_at_ms: firing.start_ms,
                ends_at_ms: end_ms.unwrap_or(0),
                updated_at_ms: end_ms.unwrap_or(firing.start_ms),
                generator_url: "".into(),
            })
        });
        let mut changes: Vec<Alert> = changes.collect();
        changes.order_by_key(|alert| std::cmp::Reverse(alert.updated_at_ms));
        let mut state = Notifications::default();
        state.overrides = overrides;
        Preview {
            config,
            state,
            changes,
            now_ms: 0,
            end_ms,
            next_id: 0,
            notified: BTreeMap::new(),
        }
    }

    /// Returns the time that the preview has reached, in Unix milliseconds.
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Does a small part of the work. Returns `false` when there is none left.
    pub fn step(&mut self) -> bool {
        let change_ms = self.changes.last().map(|alert| alert.updated_at_ms);
        let next_ms = change_ms.into_iter().chain(self.state.next_flush_ms()).min();
        let Some(next_ms) = next_ms.filter(|next_ms| *next_ms <= self.end_ms) else {
            return false;
        };
        self.now_ms = self.now_ms.max(next_ms);
        let context = Context {
            config: self.config,
            external_url: "",
            now_ms: self.now_ms,
            max_events: 0,
        };
        if change_ms == Some(next_ms) {
            for _ in 0..STEP_ALERTS {
                if let Some(alert) = self.changes.pop_if(|alert| alert.updated_at_ms == next_ms) {
                    self.put(alert, context);
                }
            }
        } else {
            self.flush(context);
        }
        true
    }

    fn put(&mut self, alert: Alert, context: Context<'_>) {
        if alert.ends_at_ms == 0 {
            for (receiver, _) in Notifications::receivers_of(&alert.labels, context) {
                if self
                    .config
                    .integrations_at(&receiver, &self.state.overrides, self.now_ms)
                    .is_empty()
                {
                    self.count(receiver, None, false);
                }
            }
        }
        self.state.put(alert, context);
    }

    fn flush(&mut self, context: Context<'_>) {
        self.state.flush_some(STEP_ALERTS, context, &mut || {
            self.next_id += 1;
            self.next_id.to_string()
        });
        for id in self.state.take_opened() {
            let Some(intent) = self.state.intents.get(&id) else {
                continue;
            };
            let receiver = intent.group.receiver.to_string();
            let position = intent.integration;
            let is_counted =
                !intent.firing.is_empty() && !self.state.is_off_call(&intent.group, position, context);
            let Some(notification) = self.state.claim(&id, context) else {
                continue;
            };
            self.state.delivered(&id, 1, DeliveryDetails::default(), context);
            if is_counted {
                let route = self.config.routes.get(notification.route);
                let integration = self.config.integrations(&receiver).get(position as usize);
                let kind = integration.map(|integration| integration.kind());
                self.count(receiver, kind, route.is_some_and(|route| route.is_escalation));
            }
        }
    }

    fn count(&mut self, receiver: String, integration: Option<&'static str>, is_escalation: bool) {
        let timeline = self.config.on_call.timeline(&receiver, &self.state.overrides);
        let recipient = Recipient {
            person: timeline.and_then(|timeline| Some(timeline.at(self.now_ms).person?.to_owned())),
            receiver,
            integration,
            is_escalation,
        };
        let notified = self.notified.entry(recipient).or_insert(Notified {
            count: 0,
            first_ms: self.now_ms,
            last_ms: self.now_ms,
        });
        notified.count += 1;
        notified.last_ms = self.now_ms;
    }
}
