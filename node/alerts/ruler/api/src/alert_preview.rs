//! Previews what a notification configuration would do with alerts. A node uses this to preview the current
//! configuration, and the command line uses it to preview a file.

use std::sync::Arc;

use quorate_alerting::notify::{Alert, Notification, NotifyConfig, Overrides, Reason};
use quorate_api::ApiError;
use quorate_proto::{ErrorCode, v1};
use quorate_series::Labels;

use crate::on_call::shift_message;

/// The maximum number of alerts that a template is rendered with.
pub const MAX_EXAMPLE_ALERTS: usize = 10_000;

fn bad(what: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::BadData, what.to_string())
}

/// Returns the routes that handle an alert with these labels.
pub fn routes(
    config: &NotifyConfig,
    overrides: &Overrides,
    request: &v1::FindRoutesRequest,
    now_ms: i64,
) -> Result<Vec<v1::FoundRoute>, ApiError> {
    let labels = Labels::from_pairs(&request.labels).map_err(bad)?;
    let time_ms = request.time_ms.unwrap_or(now_ms);
    let is_in = |name: &&String| {
        let mut intervals = config.intervals.get(*name).into_iter().flatten();
        intervals.any(|interval| interval.contains(time_ms))
    };
    let routes = config.routes.of(&labels).into_iter();
    let routes = routes.filter_map(|at| config.routes.get(at)).map(|route| {
        let active = &route.active_time_intervals;
        let muted = match route.mute_time_intervals.iter().find(is_in) {
            Some(name) => format!("in the time interval {name}"),
            None if active.is_empty() || active.iter().any(|name| is_in(&name)) => String::new(),
            None => format!("outside of the time intervals {}", active.join(", ")),
        };
        let integrations = config.integrations_at(&route.receiver, overrides, time_ms).iter();
        let timeline = config.on_call.timeline(&route.receiver, overrides);
        let group = route.group_labels(&labels);
        let group = group
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let escalations = route.escalations.iter().map(|step| v1::Escalation {
            after_ms: step.after_ms,
            receiver: step.receiver.clone(),
        });
        v1::FoundRoute {
            on_call: timeline.map(|timeline| shift_message(timeline.at(time_ms))),
            escalations: escalations.collect(),
            key: route.key.clone(),
            receiver: route.receiver.clone(),
            integrations: integrations
                .map(|integration| integration.kind().to_owned())
                .collect(),
            group_labels: group.collect(),
            group_wait_ms: route.group_wait_ms,
            group_interval_ms: route.group_interval_ms,
            repeat_interval_ms: route.repeat_interval_ms,
            muted,
        }
    });
    Ok(routes.collect())
}

/// Renders a template as if all the alerts were sent in one notification. The notification uses the first route that
/// matches the first alert.
pub fn render(
    config: &NotifyConfig,
    request: &v1::RenderTemplateRequest,
    now_ms: i64,
) -> Result<String, ApiError> {
    if request.alerts.len() > MAX_EXAMPLE_ALERTS {
        return Err(bad(format!(
            "a template is rendered with at most {MAX_EXAMPLE_ALERTS} alerts"
        )));
    }
    let alerts = request.alerts.iter().map(|alert| example(alert, now_ms));
    let alerts: Vec<Arc<Alert>> = alerts.collect::<Result<_, _>>()?;
    let first = alerts
        .first()
        .ok_or_else(|| bad("a notification needs an alert"))?;
    let number = config
        .routes
        .of(&first.labels)
        .first()
        .copied()
        .unwrap_or_default();
    let route = config
        .routes
        .get(number)
        .ok_or_else(|| bad("the configuration has no route"))?;
    let group_labels = if request.has_group_labels {
        Labels::from_pairs(&request.group_labels).map_err(bad)?
    } else {
        route.group_labels(&first.labels)
    };
    let all_resolved = alerts.iter().all(|alert| alert.is_resolved(now_ms));
    let notification = Notification {
        id: "example".to_owned(),
        receiver: route.receiver.clone(),
        route: number,
        group_key: format!("{}:{group_labels}", route.key),
        group_labels,
        alerts,
        reason: if all_resolved {
            Reason::AllResolved
        } else {
            Reason::First
        },
        external_url: request.external_url.as_str().into(),
        decided_at_ms: now_ms,
        receipt: None,
    };
    config
        .render(&request.text, request.is_html, &notification)
        .map_err(bad)
}

fn example(alert: &v1::ExampleAlert, now_ms: i64) -> Result<Arc<Alert>, ApiError> {
    Ok(Arc::new(Alert {
        labels: Labels::from_pairs(&alert.labels).map_err(bad)?,
        annotations: Arc::new(alert.annotations.clone().into_iter().collect()),
        starts_at_ms: if alert.starts_at_ms == 0 {
            now_ms
        } else {
            alert.starts_at_ms
        },
        ends_at_ms: alert.ends_at_ms,
        updated_at_ms: now_ms,
        generator_url: alert.generator_url.as_str().into(),
    }))
}
