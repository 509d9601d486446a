//! Tests with a tenant at its limits, with full storage, and with a rule that crashes nodes. In each case, another
//! tenant must keep working.

use std::time::Duration;

use quorate_alerting::notify::{Alert, Silence, parse_matchers};
use quorate_proto::ErrorCode;
use quorate_ruler_api::{LoadedRule, RulerRequest, RulerResponse};
use quorate_series::Labels;
use tokio::time::sleep;

use super::world::{CONFIG, Setting, Storage, World};
use crate::api::refuse_own_functions;
use crate::rows::Formats;

/// Waits until every rule group has been evaluated, and the resulting notifications have arrived.
async fn tick() {
    sleep(Duration::from_secs(25)).await;
}

async fn rules(world: &World, tenant: &str) -> Vec<LoadedRule> {
    let groups = world.loaded_groups(tenant).await;
    groups.into_iter().flat_map(|group| group.rules).collect()
}

/// Returns how many alerts were reported as firing in notifications, and how many as resolved.
fn notified(world: &World) -> (usize, usize) {
    let alerts: Vec<_> = world
        .deliveries()
        .into_iter()
        .flat_map(|delivery| delivery.alerts)
        .collect();
    let resolved = alerts.iter().filter(|(.., is_over)| *is_over).count();
    (alerts.len() - resolved, resolved)
}

/// Checks that the alert of another tenant is still delivered.
async fn another_tenant_goes_on(world: &World) {
    let (before, _) = notified(world);
    world
        .set_up("other", CONFIG, "{name: g, rules: [{alert: A, expr: '1'}]}")
        .await;
    tick().await;
    assert_eq!(notified(world).0, before + 1);
}

/// Checks ALR-4.
#[test]
fn a_rule_at_the_limit_is_delivered_and_one_past_it_fails_alone() {
    World::with(1, Setting::USUAL, async |world| {
        let group = "{name: g, rules: [{alert: Past, expr: '201'}, {alert: At, expr: '200'}]}";
        world.set_up("t", CONFIG, group).await;
        tick().await;
        let found = rules(world, "t").await;
        assert!(
            found[0]
                .last_error
                .contains("201 alerts, more than the limit of 200 (alerting.max_alerts)")
        );
        assert_eq!((found[1].last_error.as_str(), notified(world)), ("", (200, 0)));
        another_tenant_goes_on(world).await;
        let namespaces = Default::default();
        let prune = true;
        world
            .message("t", RulerRequest::ApplyRules { namespaces, prune })
            .await
            .unwrap();
        tick().await;
        assert_eq!(notified(world), (201, 200));
    });
}

/// Checks ALR-4.
#[test]
fn large_annotations_fail_their_rule_and_leave_room_for_a_small_one() {
    World::with(1, Setting::USUAL, async |world| {
        let rule = |name, count| {
            format!(
                "{{alert: {name}, expr: '{count}', annotations: {{a: '{}'}}}}",
                "x".repeat(5_000)
            )
        };
        let group = format!(
            "{{name: g, rules: [{}, {}, {}]}}",
            rule("A", 50),
            rule("B", 10),
            rule("C", 1)
        );
        world
            .set_up("t", &CONFIG.replace("[instance]", "['...']"), &group)
            .await;
        tick().await;
        let found = rules(world, "t").await;
        assert!(
            found[1].last_error.contains("alerting.max_alerts_bytes"),
            "{found:?}"
        );
        assert_eq!(notified(world), (51, 0));
        another_tenant_goes_on(world).await;
    });
}

#[test]
fn own_functions_are_found_in_every_change_of_rules() {
    for (expr, is_refused) in [
        ("abs(anomaly_score(a))", true),
        ("outlier_score(a[1h])", true),
        ("forecast{a=\"forecast(a, 1)\"}", false),
    ] {
        let group = super::group(&format!("{{name: g, rules: [{{record: r, expr: '{expr}'}}]}}"));
        let namespace = String::from("n");
        let groups = vec![group.clone()];
        for request in [
            RulerRequest::ApplyRules {
                namespaces: [(namespace.clone(), groups.clone())].into(),
                prune: false,
            },
            RulerRequest::ReplaceRules {
                namespace: namespace.clone(),
                groups,
            },
            RulerRequest::PutRules { namespace, group },
        ] {
            let response = refuse_own_functions(&request);
            assert_eq!(
                response.is_err_and(|error| error.message.contains("finalize")),
                is_refused,
                "{expr}"
            );
        }
    }
}

#[test]
fn a_storm_during_an_upgrade_is_delivered() {
    let setting = Setting {
        formats: Formats::Level3,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world
            .set_up("t", CONFIG, "{name: g, rules: [{alert: Storm, expr: '200'}]}")
            .await;
        tick().await;
        assert_eq!(notified(world), (200, 0));
        another_tenant_goes_on(world).await;
    });
}

#[test]
fn without_room_in_storage_alerts_are_sent_and_rules_say_what_is_lost() {
    let setting = Setting {
        storage: Storage::Full,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world
            .set_up(
                "t",
                CONFIG,
                "{name: a, rules: [{record: r, expr: '1'}, {alert: A, expr: '1'}]}",
            )
            .await;
        world
            .put_rules("t", "{name: b, rules: [{record: s, expr: '1'}]}")
            .await;
        tick().await;
        tick().await;
        let found = rules(world, "t").await;
        for (rule, error) in found
            .iter()
            .zip(["samples are not stored", "ALERTS is not stored", "postponed"])
        {
            assert!(rule.last_error.contains(error), "{rule:?}");
        }
        assert_eq!(notified(world), (1, 0));
    });
}

#[test]
fn only_the_recording_rule_whose_samples_are_refused_fails() {
    World::with(1, Setting::USUAL, async |world| {
        world
            .put_rules(
                "t",
                "{name: g, rules: [{record: taken, expr: '1'}, {record: refused, expr: '1'}]}",
            )
            .await;
        tick().await;
        let errors: Vec<String> = rules(world, "t")
            .await
            .into_iter()
            .map(|rule| rule.last_error)
            .collect();
        assert_eq!(
            errors,
            ["", "samples are not stored: the limit of series is reached"]
        );
    });
}

/// Checks ALR-5.
#[test]
fn a_group_under_whose_evaluation_three_leaders_die_is_suspended_until_it_is_changed() {
    World::with(1, Setting::USUAL, async |world| {
        world
            .set_up("t", CONFIG, "{name: g, rules: [{alert: A, expr: hangs}]}")
            .await;
        for _ in 0..5 {
            tick().await;
            world.transfer_lead();
        }
        tick().await;
        for _ in 0..3 {
            assert_eq!(rules(world, "t").await[0].last_error, "");
            world.kill_leader().await;
        }
        assert!(rules(world, "t").await[0].last_error.starts_with("suspended"));
        another_tenant_goes_on(world).await;
        world
            .put_rules("t", "{name: g, rules: [{alert: A, expr: '1'}]}")
            .await;
        tick().await;
        assert_eq!(
            (rules(world, "t").await[0].last_error.as_str(), notified(world).0),
            ("", 2)
        );
    });
}

#[test]
fn nodes_that_evaluate_no_rules_say_so() {
    let setting = Setting {
        evaluates_rules: false,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world
            .set_up("t", CONFIG, "{name: g, rules: [{alert: A, expr: '1'}]}")
            .await;
        tick().await;
        assert!(
            rules(world, "t").await[0]
                .last_error
                .contains("alerting.evaluate_rules: false")
        );
        let Ok(RulerResponse::Rules(groups)) = world.message("t", RulerRequest::RuleGroups).await else {
            panic!("no rules")
        };
        let why = crate::health::of_rules(&groups).unwrap();
        assert!(why.starts_with("rules are not evaluated: node"), "{why}");
        assert_eq!(notified(world), (0, 0));
    });
}

#[test]
fn a_slow_receiver_gets_its_notification_once() {
    let setting = Setting {
        respond_after_ms: 40_000,
        ..Setting::USUAL
    };
    for (from, to) in [
        ("group_interval: 5s", "group_interval: 1m"),
        ("test'", "test', timeout: 1m"),
    ] {
        World::with(1, setting, async |world| {
            world
                .set_up(
                    "t",
                    &CONFIG.replace(from, to),
                    "{name: g, rules: [{alert: A, expr: '1'}]}",
                )
                .await;
            sleep(Duration::from_secs(300)).await;
            assert_eq!(notified(world), (1, 0));
        });
    }
}

#[test]
fn an_alert_of_two_rules_ends_with_the_second() {
    World::with(1, Setting::USUAL, async |world| {
        let group = |name, count| format!("{{name: {name}, rules: [{{alert: A, expr: '{count}'}}]}}");
        world.set_up("t", CONFIG, &group("a", 1)).await;
        for (name, count, expected) in [("b", 1, (1, 0)), ("a", 0, (1, 0)), ("b", 0, (1, 1))] {
            world.put_rules("t", &group(name, count)).await;
            tick().await;
            assert_eq!(notified(world), expected);
        }
    });
}

#[test]
fn a_sender_at_the_limit_can_repeat_its_alerts_but_add_none() {
    let alerts = |numbers: std::ops::Range<u32>| {
        let alerts = numbers.map(|number| Alert {
            labels: Labels::from_pairs([("instance", number.to_string())]).unwrap(),
            annotations: Default::default(),
            starts_at_ms: 0,
            ends_at_ms: 0,
            updated_at_ms: 0,
            generator_url: "".into(),
        });
        RulerRequest::PutAlerts(alerts.collect())
    };
    World::with(1, Setting::USUAL, async |world| {
        for (numbers, refusal) in [
            (0..201, Some(ErrorCode::TooLarge)),
            (0..200, None),
            (0..200, None),
            (200..201, Some(ErrorCode::Overloaded)),
        ] {
            assert_eq!(
                world
                    .message("t", alerts(numbers))
                    .await
                    .err()
                    .map(|error| error.code),
                refusal
            );
        }
        // This loop lasts longer than `resolve_timeout`.
        for _ in 0..20 {
            world.message("t", alerts(0..201)).await.unwrap_err();
            tick().await;
        }
        let listed = world.message("t", RulerRequest::Alerts).await.unwrap();
        assert!(matches!(listed, RulerResponse::Alerts(alerts) if alerts.len() == 200));
        another_tenant_goes_on(world).await;
    });
}

#[test]
fn only_silences_in_force_keep_another_out_and_they_may_last_for_ever() {
    let silence = |id| RulerRequest::PutSilence {
        id,
        silence: Silence {
            matchers: parse_matchers("a=b").unwrap().iter().map(Into::into).collect(),
            starts_at_ms: i64::MIN,
            ends_at_ms: i64::MAX,
            updated_at_ms: 0,
            created_by: "me".to_owned(),
            comment: String::new(),
        },
    };
    World::with(1, Setting::USUAL, async |world| {
        let mut last = String::new();
        for _ in 0..10 {
            let Ok(RulerResponse::Silence(id)) = world.message("t", silence(None)).await else {
                panic!("no silence")
            };
            last = id;
        }
        assert!(
            world
                .message("t", silence(None))
                .await
                .unwrap_err()
                .message
                .contains("alerting.max_silences")
        );
        world.message("other", silence(None)).await.unwrap();
        world.message("t", silence(Some(last.clone()))).await.unwrap();
        world
            .message("t", RulerRequest::ExpireSilence(last))
            .await
            .unwrap();
        world.message("t", silence(None)).await.unwrap();
    });
}

#[test]
fn the_link_to_a_long_expression_counts_for_each_alert() {
    World::with(1, Setting::USUAL, async |world| {
        let group = format!(
            "{{name: g, rules: [{{alert: A, expr: '{}100'}}]}}",
            "0".repeat(5_000)
        );
        world.set_up("t", CONFIG, &group).await;
        tick().await;
        assert!(
            rules(world, "t").await[0]
                .last_error
                .contains("alerting.max_alerts_bytes")
        );
    });
}

#[test]
fn a_sender_does_not_end_the_alert_of_a_rule() {
    World::with(1, Setting::USUAL, async |world| {
        world
            .set_up("t", CONFIG, "{name: g, rules: [{alert: A, expr: '1'}]}")
            .await;
        tick().await;
        let Ok(RulerResponse::Alerts(mut alerts)) = world.message("t", RulerRequest::Alerts).await else {
            panic!("no alerts")
        };
        let ended = Alert {
            ends_at_ms: 1,
            ..alerts.remove(0).alert
        };
        world
            .message("t", RulerRequest::PutAlerts(vec![ended]))
            .await
            .unwrap();
        tick().await;
        assert_eq!(notified(world), (1, 0));
    });
}

#[test]
fn alerts_do_not_wait_long_for_the_recording_rules_of_their_group() {
    let setting = Setting {
        storage: Storage::Silent,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world
            .set_up(
                "t",
                CONFIG,
                "{name: g, rules: [{record: r, expr: '1'}, {alert: A, expr: '1'}]}",
            )
            .await;
        tick().await;
        assert!(
            rules(world, "t").await[0]
                .last_error
                .contains("samples are not stored")
        );
        assert_eq!(notified(world), (1, 0));
    });
}
