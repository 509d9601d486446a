//! What users ask about rules and alerts, and what they change.

use std::collections::BTreeSet;

use quorate_alerting::notify::{Notifications, NotifyConfig, Silence, SilenceState, fingerprint};
use quorate_alerting::rules::RuleGroup;
use quorate_api::{ApiError, NotifySource, ToldAlert, WatchAnswer, WatchRequest, WatchedGroup, WatchedRule};
use quorate_proto::ErrorCode;

use crate::leader::Leader;
use crate::table::Table;
use crate::tenant::{GroupName, Progress, Tenant, load_for, prefix, read_config};
use crate::{Watch, send};

/// How long silences are kept after their end.
const KEEP_SILENCES_MS: i64 = 5 * 24 * 3_600_000;

fn refuse(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

/// Answers a question from what this replica has.
pub(crate) async fn look(
    watch: &Watch,
    table: &Table,
    tenant_name: &str,
    request: &WatchRequest,
) -> Result<WatchAnswer, ApiError> {
    let rows = table.rows_with(&prefix(tenant_name));
    let tenant = load_for(&rows, request).map_err(|what| ApiError::new(ErrorCode::Internal, what))?;
    Ok(match request {
        WatchRequest::Rules => WatchAnswer::Rules(watched(watch, &tenant)),
        WatchRequest::Alerts => WatchAnswer::Alerts(told(watch, tenant)),
        WatchRequest::Silences => {
            let silences = tenant.notifications.silences.iter();
            WatchAnswer::Silences(
                silences
                    .map(|(id, silence)| (id.clone(), silence.clone()))
                    .collect(),
            )
        }
        WatchRequest::Config => WatchAnswer::Config(tenant.source.get(&()).cloned()),
        WatchRequest::Events => {
            let events = tenant.notifications.events.iter();
            WatchAnswer::Events(events.map(|(_, event)| event.clone()).collect())
        }
        WatchRequest::Test { receiver } => {
            WatchAnswer::Tested(send::test(watch, &tenant.config, receiver).await?)
        }
        _ => return Err(ApiError::new(ErrorCode::NotLeader, "a change is for the leader")),
    })
}

fn watched(watch: &Watch, tenant: &Tenant) -> Vec<WatchedGroup> {
    let groups = tenant.rules.iter();
    groups
        .map(|(name, group)| {
            let progress = tenant.progress.get(name).cloned().unwrap_or_default();
            let rules = (0..).zip(&group.rules).map(|(at, _)| {
                let (last_error, evaluation_us) =
                    progress.rules.get(at as usize).cloned().unwrap_or_default();
                let alerts = tenant
                    .active
                    .get(&(name.clone(), at))
                    .cloned()
                    .unwrap_or_default();
                WatchedRule {
                    last_error,
                    evaluation_us,
                    alerts,
                }
            });
            WatchedGroup {
                namespace: name.namespace.clone(),
                interval_ms: watch.interval_ms(group),
                // Before its first evaluation, a group knows only when it was made.
                last_tick_ms: if progress.rules.is_empty() {
                    0
                } else {
                    progress.last_tick_ms
                },
                rules: rules.collect(),
                group: group.clone(),
            }
        })
        .collect()
}

fn told(watch: &Watch, tenant: Tenant) -> Vec<ToldAlert> {
    let now_ms = watch.clock.now_ms();
    let config = tenant.config.clone();
    let context = watch.context(&config, now_ms);
    let notifications = &tenant.notifications;
    let silences = notifications.silences.iter();
    let active = silences.filter(|(_, silence)| silence.state(now_ms) == SilenceState::Active);
    let active: Vec<_> = active
        .filter_map(|(id, silence)| Some((id, silence.check().ok()?)))
        .collect();
    let alerts = notifications
        .alerts
        .iter()
        .filter(|(_, alert)| !alert.is_resolved(now_ms));
    alerts
        .map(|(labels, alert)| ToldAlert {
            alert: alert.clone(),
            deliveries: Vec::new(),
            receivers: Notifications::receivers_of(labels, context),
            silenced_by: active
                .iter()
                .filter(|(_, matchers)| quorate_alerting::notify::all_match(matchers, labels))
                .map(|(id, _)| (*id).clone())
                .collect(),
            inhibited_by: notifications
                .inhibitor(labels, context)
                .map(|source| fingerprint(&source)),
        })
        .collect()
}

/// Makes a change at the leader. It counts once it is committed.
pub(crate) async fn answer(
    leader: &mut Leader<'_>,
    tenant: &str,
    request: WatchRequest,
) -> Result<WatchAnswer, ApiError> {
    match request {
        WatchRequest::PutRules { namespace, group } => {
            let name = GroupName {
                namespace,
                group: group.name.clone(),
            };
            put_rules(leader, tenant, vec![(name, Some(group))])
        }
        WatchRequest::ReplaceRules { namespace, groups } => {
            let new: BTreeSet<String> = groups.iter().map(|group| group.name.clone()).collect();
            let known = leader.tenants.get(tenant).map(|tenant| {
                let names = tenant.rules.iter().map(|(name, _)| name.clone());
                names
                    .filter(|name| name.namespace == namespace && !new.contains(&name.group))
                    .collect()
            });
            let gone: Vec<GroupName> = known.unwrap_or_default();
            let name = |group: String| GroupName {
                namespace: namespace.clone(),
                group,
            };
            let groups = groups
                .into_iter()
                .map(|group| (name(group.name.clone()), Some(group)));
            put_rules(
                leader,
                tenant,
                gone.into_iter().map(|name| (name, None)).chain(groups).collect(),
            )
        }
        WatchRequest::PutAlerts(alerts) => {
            let max_alerts = leader.watch.options.max_alerts;
            leader.with_notifications(tenant, |notifications, context| {
                if notifications.alerts.len() + alerts.len() > max_alerts {
                    let what = format!("there would be more than {max_alerts} alerts (alerting.max_alerts)");
                    return Err(ApiError::new(ErrorCode::Overloaded, what));
                }
                for mut alert in alerts {
                    alert.updated_at_ms = context.now_ms;
                    if alert.starts_at_ms == 0 {
                        alert.starts_at_ms = context.now_ms;
                    }
                    if alert.ends_at_ms == 0 {
                        alert.ends_at_ms = context.now_ms + context.config.resolve_timeout_ms;
                    }
                    notifications.put(alert, context);
                }
                Ok(WatchAnswer::Done)
            })
        }
        WatchRequest::PutSilence { id, silence } => put_silence(leader, tenant, id, silence),
        WatchRequest::ExpireSilence(id) => leader.with_notifications(tenant, |notifications, context| {
            let ended = notifications.silences.change(&id, |silence| {
                silence.ends_at_ms = silence.ends_at_ms.min(context.now_ms);
                silence.starts_at_ms = silence.starts_at_ms.min(silence.ends_at_ms);
                silence.updated_at_ms = context.now_ms;
            });
            match ended {
                Some(()) => Ok(WatchAnswer::Done),
                None => Err(ApiError::new(
                    ErrorCode::NotFound,
                    format!("silence {id} not found"),
                )),
            }
        }),
        WatchRequest::PutConfig(source) => put_config(leader, tenant, source),
        _ => Err(ApiError::new(ErrorCode::Internal, "a question came as a change")),
    }
}

fn put_rules(
    leader: &mut Leader<'_>,
    tenant_name: &str,
    groups: Vec<(GroupName, Option<RuleGroup>)>,
) -> Result<WatchAnswer, ApiError> {
    let (now_ms, max_rules) = (leader.watch.clock.now_ms(), leader.watch.options.max_rules);
    let tenant = leader.tenants.entry(tenant_name.to_owned()).or_default();
    let replaced: BTreeSet<&GroupName> = groups.iter().map(|(name, _)| name).collect();
    let kept = tenant.rules.iter().filter(|(name, _)| !replaced.contains(name));
    let kept: usize = kept.map(|(_, group)| group.rules.len()).sum();
    let new: usize = groups
        .iter()
        .flat_map(|(_, group)| group)
        .map(|group| group.rules.len())
        .sum();
    if new > 0 && kept + new > max_rules {
        let what = format!(
            "there would be {} rules, more than {max_rules} (alerting.max_rules)",
            kept + new
        );
        return Err(refuse(what));
    }
    for (name, group) in groups {
        let old = tenant_rules(leader, tenant_name, &name);
        // The same again must not begin anew.
        if group == old {
            continue;
        }
        let tenant = leader.tenants.entry(tenant_name.to_owned()).or_default();
        match group {
            Some(group) => {
                if tenant.progress.get(&name).is_none() {
                    let begins = Progress {
                        last_tick_ms: now_ms,
                        rules: Vec::new(),
                    };
                    tenant.progress.put(name.clone(), begins);
                }
                tenant.rules.put(name.clone(), group);
            }
            None => drop(tenant.rules.remove(&name)),
        }
        leader.replaced(tenant_name, &name, &old.unwrap_or_default());
    }
    Ok(WatchAnswer::Done)
}

fn tenant_rules(leader: &Leader<'_>, tenant: &str, name: &GroupName) -> Option<RuleGroup> {
    leader.tenants.get(tenant)?.rules.get(name).cloned()
}

fn put_silence(
    leader: &mut Leader<'_>,
    tenant: &str,
    id: Option<String>,
    mut silence: Silence,
) -> Result<WatchAnswer, ApiError> {
    let max_silences = leader.watch.options.max_silences;
    leader.with_notifications(tenant, |notifications, context| {
        let now_ms = context.now_ms;
        silence.updated_at_ms = now_ms;
        silence.check().map_err(refuse)?;
        if silence.ends_at_ms <= now_ms {
            return Err(refuse("end time can't be in the past"));
        }
        let old = notifications
            .silences
            .iter()
            .filter(|(_, old)| old.ends_at_ms + KEEP_SILENCES_MS < now_ms);
        let old: Vec<String> = old.map(|(id, _)| id.clone()).collect();
        for id in old {
            notifications.silences.remove(&id);
        }
        let known = match &id {
            Some(id) => match notifications.silences.get(id) {
                Some(known) => Some((id.clone(), known.clone())),
                None => {
                    return Err(ApiError::new(
                        ErrorCode::NotFound,
                        format!("silence {id} not found"),
                    ));
                }
            },
            None => None,
        };
        if notifications.silences.len() >= max_silences {
            let what = format!("there are {max_silences} silences already (alerting.max_silences)");
            return Err(refuse(what));
        }
        // Who looks at an old silence must find what it was: other matchers make another silence.
        let id = match known {
            Some((id, known))
                if known.matchers == silence.matchers && known.state(now_ms) != SilenceState::Expired =>
            {
                if known.state(now_ms) == SilenceState::Active {
                    silence.starts_at_ms = known.starts_at_ms;
                }
                id
            }
            other => {
                if let Some((id, _)) = other {
                    notifications
                        .silences
                        .change(&id, |old| old.ends_at_ms = old.ends_at_ms.min(now_ms));
                }
                silence.starts_at_ms = silence.starts_at_ms.max(now_ms);
                new_id()
            }
        };
        notifications.silences.put(id.clone(), silence);
        Ok(WatchAnswer::Silence(id))
    })
}

/// A random UUID, since clients expect one.
fn new_id() -> String {
    let hex = format!("{:032x}", rand::random::<u128>());
    let parts = [&hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..]];
    format!(
        "{}-{}-4{}-8{}-{}",
        parts[0], parts[1], parts[2], parts[3], parts[4]
    )
}

fn put_config(
    leader: &mut Leader<'_>,
    tenant_name: &str,
    source: NotifySource,
) -> Result<WatchAnswer, ApiError> {
    let source = Some(source).filter(|source| !source.text.trim().is_empty());
    if let Some(source) = &source {
        let config = NotifyConfig::read(&source.text, &source.templates).map_err(|mistakes| {
            let told: Vec<String> = mistakes.iter().take(20).map(ToString::to_string).collect();
            refuse(told.join("\n"))
        })?;
        if let Some(unreachable) = config.unreachable().first() {
            return Err(refuse(unreachable.clone()));
        }
    }
    let tenant = leader.tenants.entry(tenant_name.to_owned()).or_default();
    tenant.config = read_config(source.as_ref());
    match source {
        Some(source) => tenant.source.put((), source),
        None => drop(tenant.source.remove(&())),
    }
    leader.with_notifications(tenant_name, |notifications, context| {
        notifications.regroup(context)
    });
    Ok(WatchAnswer::Done)
}
