//! Tests of rule groups in LogQL: failover, evaluation slots, the log lines of alerts, and changes to a tenant that has
//! groups in both LogQL and PromQL.

use std::time::Duration;

use quorate_alerting::rules::{ActiveAlert, Language, RuleGroup};
use quorate_ruler_api::RulerRequest;
use tokio::time::sleep;

use super::world::{CONFIG, RULES, Setting, Trouble, World};
use super::{check_deliveries, group};
use crate::alert_lines::{LINES_WITHIN, MAX_ALERTS, MAX_READS, REFRESH_MS};
use crate::languages::without_languages;
use crate::rows::Formats;

const INTERVAL: Duration = Duration::from_secs(15);
const WITH_LINES: &str = "annotations: {lines: '{{ range lines }}{{ .Text }}{{ end }}'}";

/// Returns the YAML of a rule group whose alert counts the lines that contain `word`. `keys` are further YAML keys of
/// the rule.
fn rules(name: &str, word: &str, keys: &str) -> String {
    let expr = format!(r#"sum by (instance) (count_over_time({{job="a"}} |= "{word}" [1m]))"#);
    format!("{{name: {name}, rules: [{{alert: Down, expr: '{expr}', {keys}}}]}}")
}

/// The alerts of the first rule of a tenant, just after its next evaluation.
async fn next_alerts(world: &World, tenant: &str) -> Vec<ActiveAlert> {
    let before_ms = world.loaded_groups(tenant).await[0].last_tick_ms;
    let deadline = tokio::time::Instant::now() + 10 * INTERVAL;
    loop {
        assert!(
            tokio::time::Instant::now() < deadline,
            "the group is not evaluated"
        );
        sleep(Duration::from_millis(200)).await;
        let mut group = world.loaded_groups(tenant).await.remove(0);
        if group.last_tick_ms > before_ms {
            return group.rules.remove(0).alerts;
        }
    }
}

fn with_lines(alerts: &[ActiveAlert]) -> usize {
    alerts
        .iter()
        .filter(|alert| !alert.annotations["lines"].is_empty())
        .count()
}

/// Checks ALR-1, ALR-2 and ALR-3.
#[test]
fn alerts_on_lines_are_notified_once_whatever_leaders_do() {
    let setting = Setting {
        trouble: Trouble::Any,
        ..Setting::USUAL
    };
    let world = World::with(1, setting, async |world| {
        world
            .set_up("default", CONFIG, &rules("hosts", "outage", WITH_LINES))
            .await;
        world.fail_leaders(30).await;
    });
    check_deliveries(&world, 1);
}

/// Checks ALR-6.
#[test]
fn slow_scans_delay_no_other_group() {
    World::with(1, Setting::USUAL, async |world| {
        world.put_rules("a", RULES).await;
        world.put_rules("a", &rules("quick", "x", "")).await;
        world.put_rules("b", &rules("quick", "x", "")).await;
        sleep(2 * INTERVAL).await;
        for number in 0..8 {
            world
                .put_rules("a", &rules(&format!("slow{number}"), "slow", ""))
                .await;
        }
        for _ in 0..180 {
            sleep(Duration::from_secs(1)).await;
            let a = world.loaded_groups("a").await;
            let b = world.loaded_groups("b").await;
            for quick in a[..2].iter().chain(&b) {
                let late_ms = world.now_ms() - quick.last_tick_ms - quick.interval_ms;
                assert!(late_ms < 1_000, "{:?} is {late_ms} ms late", quick.group.name);
            }
        }
        for slow in &world.loaded_groups("a").await[2..] {
            assert!(slow.rules[0].last_error.contains("stopped after 15s"), "{slow:?}");
        }
    });
}

#[test]
fn lines_are_read_when_an_alert_fires_and_then_seldom() {
    World::with(1, Setting::USUAL, async |world| {
        world.put_rules("without", &rules("g", "x", "")).await;
        world
            .put_rules("a", &rules("g", "x", &format!("for: 15s, {WITH_LINES}")))
            .await;
        assert_eq!(with_lines(&next_alerts(world, "a").await), 0, "it is pending");
        let fired = next_alerts(world, "a").await;
        assert_eq!(with_lines(&fired), 1);
        sleep(Duration::from_millis(REFRESH_MS.unsigned_abs()) - 2 * INTERVAL).await;
        assert_eq!(next_alerts(world, "a").await, fired);
        assert_eq!(world.searches(), [r#"{job="a"} |= "x" | instance="0""#]);
        assert_ne!(next_alerts(world, "a").await[0].annotations, fired[0].annotations);
    });
}

#[test]
fn a_storm_reads_few_lines_at_a_time() {
    World::with(1, Setting::USUAL, async |world| {
        world.put_rules("a", &rules("g", "storm", WITH_LINES)).await;
        for tick in 1..=7 {
            let alerts = next_alerts(world, "a").await;
            let expected = MAX_ALERTS.min(tick * MAX_READS);
            assert!(alerts.len() > MAX_ALERTS);
            assert_eq!(
                (with_lines(&alerts), world.searches().len()),
                (expected, expected)
            );
        }
    });
}

#[test]
fn an_alert_goes_on_without_lines_that_cannot_be_read() {
    World::with(1, Setting::USUAL, async |world| {
        world
            .set_up("a", CONFIG, &rules("g", "unreadable", WITH_LINES))
            .await;
        let alerts = next_alerts(world, "a").await;
        sleep(3 * INTERVAL).await;
        let waited_ms = world.deliveries()[0].at_ms - alerts[0].fired_at_ms;
        assert!(u128::from(waited_ms.unsigned_abs()) < LINES_WITHIN.as_millis() + 1_000);
        assert_eq!((with_lines(&alerts), world.searches().len()), (0, 1));
    });
}

fn replace(groups: Vec<RuleGroup>) -> RulerRequest {
    let namespace = "rules".to_owned();
    RulerRequest::ReplaceRules { namespace, groups }
}

#[test]
fn a_change_touches_only_groups_in_its_languages() {
    World::with(1, Setting::USUAL, async |world| {
        let prune = || RulerRequest::ApplyRules {
            namespaces: Default::default(),
            prune: true,
        };
        for (request, languages, left) in [
            (prune(), &[Language::PromQl][..], &["logs"][..]),
            (prune(), &[Language::LogQl], &["hosts"]),
            (replace(Vec::new()), &[Language::PromQl], &["logs"]),
            (replace(Vec::new()), &[Language::LogQl], &["hosts"]),
            (replace(Vec::new()), &Language::ALL, &[]),
        ] {
            world.put_rules("a", RULES).await;
            world.put_rules("a", &rules("logs", "x", "")).await;
            world.message("a", request.in_languages(languages)).await.unwrap();
            let groups = world.loaded_groups("a").await;
            assert_eq!(Vec::from_iter(groups.iter().map(|one| &*one.group.name)), left);
        }
        world.put_rules("a", RULES).await;
        let same_name = || replace(vec![group(&rules("hosts", "x", ""))]);
        let refused = world
            .message("a", same_name().in_languages(&[Language::LogQl]))
            .await;
        assert!(refused.unwrap_err().message.contains("in PromQL already"));
        world
            .message("a", same_name().in_languages(&Language::ALL))
            .await
            .unwrap();
    });
}

#[test]
fn logql_is_refused_before_level_7() {
    let logql = || replace(vec![group(&rules("logs", "x", ""))]);
    let setting = Setting {
        formats: Formats::Level6,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        for error in [
            world.message("a", logql()).await.unwrap_err(),
            without_languages(logql()).unwrap_err(),
            without_languages(replace(Vec::new()).in_languages(&[Language::LogQl])).unwrap_err(),
        ] {
            assert!(error.message.contains("quorate cluster finalize"), "{error}");
        }
    });
    let of_all = replace(Vec::new()).in_languages(&Language::ALL);
    assert_eq!(without_languages(of_all).unwrap(), replace(Vec::new()));
}

#[test]
fn the_lines_of_an_alert_are_those_of_its_series() {
    let series = quorate_series::Labels::from_pairs([("pod", "a\"b")]).unwrap();
    let errors = r#"rate({app="x"} |= "error" [1m])"#;
    let all = r#"rate({app="x"}[1m])"#;
    let of_errors = r#"{app="x"} |= "error" | pod="a\"b""#;
    for (expr, expected) in [
        (
            format!("sum by (pod) ({errors}) / sum by (pod) ({all}) > 1"),
            vec![of_errors.to_owned()],
        ),
        (
            format!("1 < topk(3, sum by (pod, zone) ({errors}))"),
            vec![format!(r#"{of_errors} | zone="""#)],
        ),
        (
            format!("{errors} or {all}"),
            vec![of_errors.into(), r#"{app="x"} | pod="a\"b""#.into()],
        ),
        (
            format!(r#"label_replace({all}, "pod", "$1", "app", "(.*)")"#),
            vec![r#"{app="x"}"#.into()],
        ),
        (
            r#"max_over_time({app="x"} | json | unwrap took [1m])"#.into(),
            vec![r#"{app="x"} | json | took!="" | pod="a\"b""#.into()],
        ),
        (r#"absent_over_time({app="x"}[1m])"#.into(), Vec::new()),
    ] {
        let Ok(quorate_logql::Query::Metrics(query)) = quorate_logql::parse(&expr) else {
            panic!("{expr}")
        };
        let sources = query.sources(&series, 100_000);
        assert_eq!(
            Vec::from_iter(sources.iter().map(|source| source.query.clone())),
            expected
        );
        for source in sources {
            quorate_logql::parse_lines(&source.query, false).unwrap();
            assert_eq!(
                (source.window.start_ns, source.window.end_ns),
                (40_000_000_001, 100_000_000_000)
            );
        }
    }
}
