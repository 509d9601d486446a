//! `/api/v1/rule_preview`: when the alerting rules of a group would have fired, and who would have been notified.

mod past;

use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use quorate_alerting::notify::{Firing, NotifyConfig, Overrides, Preview};
use quorate_alerting::rules::{ActivePeriod, AlertState, RuleKind, reads_alerts};
use quorate_api::{ApiError, Caller};
use quorate_http_server::app::App;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::query_call::within;
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_proto::ErrorCode;
use quorate_ruler_api::EvaluationSettings;
use quorate_runtime::off_worker;
use quorate_series::{DAY_MS, show_time_ms};
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::Serialize;

use self::past::{Past, Ticks, for_a_slice};
use crate::call::RulerCall;
use crate::checks::posted_group;
use crate::json::{LabelSet, Time};

/// The maximum number of evaluations of all rules together. It is enough for one day of a rule that is evaluated every
/// second.
const MAX_EVALUATIONS: i64 = 100_000;
/// The maximum number of alerts that are listed. The counts also include the alerts that aren't listed.
const MAX_LISTED: usize = 1_000;
/// The time limit for simulating the notifications.
const NOTIFICATIONS_WITHIN: Duration = Duration::from_secs(5);

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RulePreview<'a> {
    /// The first evaluation.
    start: Time,
    /// The last evaluation.
    end: Time,
    interval_ms: i64,
    /// How many alerts would have fired.
    fired: usize,
    /// How many alerts would have ended while they were pending, or would be pending now.
    only_pending: usize,
    /// At most 1,000 alerts, ordered by their start. If there are more, alerts that fired are preferred.
    alerts: Vec<PreviewedAlert<'a>>,
    notified: Vec<PreviewedRecipient>,
    /// Whether the tenant has a notification configuration.
    has_configuration: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PreviewedAlert<'a> {
    labels: LabelSet<'a>,
    active_at: Time,
    fired_at: Option<Time>,
    /// The time of the first evaluation that no longer returned the alert.
    ended_at: Option<Time>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PreviewedRecipient {
    receiver: String,
    /// Who was on call.
    person: Option<String>,
    /// The integration, or null if the receiver has none, so that nobody is notified.
    integration: Option<&'static str>,
    is_escalation: bool,
    /// The number of notifications with firing alerts. If the receiver has no integration, it is the number of alerts.
    count: usize,
    first: Time,
    last: Time,
}

/// Returns the evaluation times in the requested period. They are multiples of the interval, as in `quorate rules
/// replay`.
fn ticks(params: &Params, step_ms: i64, rules: usize, now_ms: i64) -> Result<Ticks, ApiError> {
    let end_ms = params.time_or("end", now_ms)?.min(now_ms);
    let start_ms = params.time_or("start", end_ms.saturating_sub(DAY_MS))?.max(0);
    let first_ms = start_ms.saturating_add((-start_ms).rem_euclid(step_ms));
    if first_ms > end_ms {
        return Err(invalid(
            "start",
            "the group has no evaluation between it and the end, or the present",
        ));
    }
    let count = (end_ms - first_ms) / step_ms + 1;
    if count.saturating_mul(rules as i64) > MAX_EVALUATIONS {
        let what = format!(
            "a preview has at most {MAX_EVALUATIONS} evaluations; take a shorter period, or fewer rules"
        );
        return Err(ApiError::new(ErrorCode::QueryLimit, what));
    }
    Ok(Ticks {
        first_ms,
        step_ms,
        count,
    })
}

pub(crate) async fn preview(State(app): State<App>, request: Request) -> JsonResult<RulePreview<'static>> {
    let call = RulerCall::read(&app, request).await?;
    let group = posted_group(&app, &call)?.map_err(|errors| crate::ruler::refusal(&errors))?;
    let rules = Vec::from_iter(group.rules.iter().filter(|rule| rule.kind == RuleKind::Alerting));
    if rules.is_empty() {
        return Err(ApiError::new(ErrorCode::BadData, "the group has no alerting rule").into());
    }
    let apis = app.backend.apis()?;
    let timeout = app.limits.query_timeout;
    let settings = apis.ruler.evaluation_settings(&call.grant.tenant, &group);
    let ticks = ticks(
        &call.params()?,
        settings.interval_ms.max(1),
        rules.len(),
        app.clock.now_ms(),
    )?;
    let caller = Caller {
        tenant: call.grant.tenant.clone(),
        deadline: Instant::now() + timeout,
    };
    let mut past = Past::new(&app, &caller, &settings);
    if rules.len() < group.rules.len() || rules.iter().any(|rule| reads_alerts(&rule.expr)) {
        past.warn(
            "the rules see the stored series, not what this group would have recorded or written to ALERTS"
                .to_owned(),
        );
    }
    let replayed = async {
        for rule in rules {
            past.replay(&group, rule, ticks).await?;
        }
        call.on_call(&app).await
    };
    let state = within(caller.deadline, timeout, replayed)
        .await
        .map_err(|mut error| {
            if error.code == ErrorCode::Timeout {
                error.message += "; preview a shorter period or fewer rules";
            }
            error
        })?;
    let mut periods = past.periods;
    let mut warnings = past.warnings;
    let config = off_worker(true, || state.read_config())?;
    let notified = match &config {
        Some(config) => {
            let firing = off_worker(true, || firing(&periods, &settings));
            notified(config, state.overrides(), firing, ticks.last_ms(), &mut warnings).await
        }
        None => Vec::new(),
    };
    off_worker(true, || {
        let all = periods.len();
        let fired = periods.iter().filter(|period| has_fired(period)).count();
        periods.order_by_key(|period| (!has_fired(period), period.alert.active_at_ms));
        periods.truncate(MAX_LISTED);
        periods.order_by_key(|period| period.alert.active_at_ms);
        let alerts = periods.iter().map(|period| PreviewedAlert {
            labels: LabelSet(&period.alert.labels),
            active_at: Time(period.alert.active_at_ms),
            fired_at: has_fired(period).then_some(Time(period.alert.fired_at_ms)),
            ended_at: period.ended_at_ms.map(Time),
        });
        let preview = RulePreview {
            start: Time(ticks.first_ms),
            end: Time(ticks.last_ms()),
            interval_ms: ticks.step_ms,
            fired,
            only_pending: all - fired,
            alerts: alerts.collect(),
            notified,
            has_configuration: config.is_some(),
        };
        Envelope::with_warnings(&preview, warnings)
    })
}

fn has_fired(period: &ActivePeriod) -> bool {
    period.alert.state == AlertState::Firing
}

fn firing(periods: &[ActivePeriod], settings: &EvaluationSettings) -> Vec<Firing> {
    let routed = periods
        .iter()
        .filter(|period| has_fired(period))
        .filter_map(|period| {
            let labels = match &settings.labeling {
                Some(labeling) => labeling.apply(&period.alert.labels)?,
                None => period.alert.labels.clone(),
            };
            Some(Firing {
                labels,
                start_ms: period.alert.fired_at_ms,
                end_ms: period.ended_at_ms,
            })
        });
    routed.collect()
}

async fn notified(
    config: &NotifyConfig,
    overrides: Overrides,
    firing: Vec<Firing>,
    end_ms: i64,
    warnings: &mut Vec<String>,
) -> Vec<PreviewedRecipient> {
    let began = Instant::now();
    // Extend the simulation by the longest `group_wait`, so that an alert that fired just before the end gets its first
    // notification.
    let wait_ms = config.routes.iter().map(|route| route.group_wait_ms).max();
    let end_ms = end_ms.saturating_add(wait_ms.unwrap_or(0).min(quorate_series::HOUR_MS));
    let mut preview = off_worker(true, || Preview::new(config, overrides, firing, end_ms));
    while off_worker(true, || for_a_slice(|| preview.step())) {
        if began.elapsed() > NOTIFICATIONS_WITHIN {
            let until = show_time_ms(preview.now_ms());
            warnings.push(format!(
                "there are too many notifications, so they are counted only until {until}"
            ));
            break;
        }
        tokio::task::yield_now().await;
    }
    let all = preview
        .notified
        .into_iter()
        .map(|(to, notified)| PreviewedRecipient {
            receiver: to.receiver,
            person: to.person,
            integration: to.integration,
            is_escalation: to.is_escalation,
            count: notified.count,
            first: Time(notified.first_ms),
            last: Time(notified.last_ms),
        });
    all.collect()
}
