//! Finds alerts by labels, receiver and the state of their notifications.

use quorate_alerting::notify::{DeliveryState, all_match, parse_matchers};
use quorate_api::ApiError;
use quorate_proto::v1::{self, AlertCounts, AlertStatus, SearchAlertsRequest};
use quorate_ruler_api::DispatchedAlert;
use quorate_sorting::Order as _;

use super::bad;

/// The delivery states, the most urgent first. An alert takes the most urgent state among its notifications. Alerts are
/// listed in this order too.
const BY_URGENCY: [DeliveryState; 4] = [
    DeliveryState::Retrying,
    DeliveryState::Pending,
    DeliveryState::Delivered,
    DeliveryState::Muted,
];

/// Returns the matching alerts up to the request's limit, the most urgent first, and the counts of all matches.
pub(super) fn search(
    alerts: Vec<DispatchedAlert>,
    wanted: &SearchAlertsRequest,
) -> Result<(Vec<DispatchedAlert>, AlertCounts), ApiError> {
    let mut matchers = Vec::new();
    for text in &wanted.matchers {
        matchers.extend(parse_matchers(text).map_err(|error| bad(error.to_string()))?);
    }
    let state = BY_URGENCY
        .into_iter()
        .find(|state| state.as_str() == wanted.state);
    if state.is_none() && !wanted.state.is_empty() {
        let found = &wanted.state;
        return Err(bad(format!(
            "the state is pending, delivered, retrying or muted, not {found:?}"
        )));
    }
    let mut found = Vec::new();
    let mut counts = AlertCounts::default();
    for mut alert in alerts {
        if !wanted.receiver.is_empty() {
            alert.receivers.retain(|(name, _)| *name == wanted.receiver);
            alert
                .deliveries
                .retain(|delivery| delivery.receiver == wanted.receiver);
        }
        let has = |state| alert.deliveries.iter().any(|delivery| delivery.state == state);
        let has_receiver = wanted.receiver.is_empty() || !alert.receivers.is_empty();
        if !has_receiver || !state.is_none_or(has) || !all_match(&matchers, &alert.alert.labels) {
            continue;
        }
        let rank = BY_URGENCY.into_iter().position(has);
        counts.total += 1;
        match rank.and_then(|at| BY_URGENCY.get(at)) {
            Some(DeliveryState::Retrying) => counts.retrying += 1,
            Some(DeliveryState::Pending) => counts.pending += 1,
            Some(DeliveryState::Delivered) => counts.delivered += 1,
            Some(DeliveryState::Muted) => counts.muted += 1,
            None => {}
        }
        found.push((rank, alert));
    }
    found.order_by(|(rank, one), (other_rank, other)| {
        let one = &one.alert.labels;
        let other = &other.alert.labels;
        let by_name = || one.get("alertname").cmp(&other.get("alertname"));
        rank.cmp(other_rank)
            .then_with(by_name)
            .then_with(|| one.cmp(other))
    });
    let limit = wanted.limit.map_or(usize::MAX, |limit| limit as usize);
    Ok((
        found.into_iter().take(limit).map(|(_, alert)| alert).collect(),
        counts,
    ))
}

/// An alert with the state of its notifications.
pub(super) fn status(mut alert: DispatchedAlert) -> AlertStatus {
    let deliveries = std::mem::take(&mut alert.deliveries).into_iter();
    let deliveries = deliveries.map(|delivery| v1::Delivery {
        receiver: delivery.receiver,
        integration: delivery.integration,
        state: delivery.state.as_str().to_owned(),
        detail: delivery.detail,
        time_ms: delivery.at_ms,
    });
    AlertStatus {
        deliveries: deliveries.collect(),
        alert: Some(message(alert)),
    }
}

/// Converts an alert to the message that `ListAlerts` returns.
pub(super) fn message(routed: DispatchedAlert) -> v1::ToldAlert {
    let labels = routed.alert.labels.iter();
    v1::ToldAlert {
        labels: labels
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        annotations: (*routed.alert.annotations).clone().into_iter().collect(),
        starts_at_ms: routed.alert.starts_at_ms,
        receivers: routed.receivers.into_iter().map(|(name, _)| name).collect(),
        silenced_by: routed.silenced_by,
        is_inhibited: routed.inhibited_by.is_some(),
        fingerprint: format!("{:016x}", routed.alert.fingerprint()),
        acknowledgement: routed.acknowledgement.map(|acknowledgement| v1::Acknowledgement {
            by: acknowledgement.by.clone(),
            time_ms: acknowledgement.at_ms,
            comment: acknowledgement.comment.clone(),
            expires_at_ms: acknowledgement.expires_at_ms,
        }),
        escalations: Vec::from_iter(routed.escalations.into_iter().map(|step| v1::TakenEscalation {
            receiver: step.receiver,
            time_ms: step.at_ms,
        })),
        next_escalation: routed.next_escalation.map(|next| v1::NextEscalation {
            receiver: next.receiver,
            time_ms: next.at_ms,
        }),
    }
}

#[cfg(test)]
mod tests {
    use quorate_alerting::notify::{Alert, Delivery};
    use quorate_series::Labels;

    use super::DeliveryState::{Delivered, Muted, Retrying};
    use super::*;

    fn alert(name: &str, deliveries: &[(&str, DeliveryState)]) -> DispatchedAlert {
        let delivery = |(receiver, state): &(&str, DeliveryState)| Delivery {
            receiver: (*receiver).to_owned(),
            integration: "webhook".to_owned(),
            state: *state,
            detail: String::new(),
            at_ms: 0,
            muted_by: Vec::new(),
        };
        DispatchedAlert {
            escalations: Vec::new(),
            alert: Alert {
                labels: Labels::from_pairs([("alertname", name)]).unwrap(),
                annotations: Default::default(),
                starts_at_ms: 1,
                ends_at_ms: 0,
                updated_at_ms: 1,
                generator_url: "".into(),
            },
            receivers: deliveries
                .iter()
                .map(|(name, _)| ((*name).to_owned(), Default::default()))
                .collect(),
            silenced_by: Vec::new(),
            inhibited_by: None,
            acknowledgement: None,
            next_escalation: None,
            deliveries: deliveries.iter().map(delivery).collect(),
        }
    }

    #[test]
    fn failing_alerts_come_first_and_all_that_match_are_counted() {
        let find = |change: fn(&mut SearchAlertsRequest)| {
            let alerts = vec![
                alert("A", &[("chat", Muted)]),
                alert("B", &[("chat", Delivered)]),
                alert("C", &[("chat", Delivered), ("pager", Retrying)]),
            ];
            let mut wanted = SearchAlertsRequest::default();
            change(&mut wanted);
            let (found, counts) = search(alerts, &wanted).ok()?;
            let names = found
                .iter()
                .filter_map(|found| found.alert.labels.get("alertname"));
            Some((names.collect::<String>(), counts.total, counts.retrying))
        };
        assert_eq!(find(|_| {}), Some(("CBA".into(), 3, 1)));
        assert_eq!(find(|wanted| wanted.limit = Some(1)), Some(("C".into(), 3, 1)));
        assert_eq!(
            find(|wanted| wanted.receiver = "chat".into()),
            Some(("BCA".into(), 3, 0))
        );
        assert_eq!(
            find(|wanted| wanted.receiver = "pager".into()),
            Some(("C".into(), 1, 1))
        );
        assert_eq!(
            find(|wanted| wanted.state = "muted".into()),
            Some(("A".into(), 1, 0))
        );
        assert_eq!(
            find(|wanted| wanted.matchers = vec!["alertname!=C".into()]),
            Some(("BA".into(), 2, 0))
        );
        assert_eq!(find(|wanted| wanted.state = "no such state".into()), None);
    }
}
