//! Tests of the fragments of a notification configuration: their limits, and the notifications to their receivers while
//! leaders fail.

use std::collections::BTreeMap;

use quorate_alerting::notify::show_time;
use quorate_ruler_api::{NotifySource, RulerRequest, RulerResponse};

use super::rounds;
use super::world::{RULES, Setting, World};

const CONFIG: &str = "route: {receiver: nobody, group_by: [instance], group_wait: 0s, group_interval: 30s}
receivers: [{name: nobody}]";

fn fragment(receiver: &str, integration: &str) -> String {
    format!(
        "{{route: {{receiver: {receiver}, continue: true}}, receivers: [{{name: {receiver}, {integration}}}]}}"
    )
}

/// Changes fragments, and returns the errors of those that are refused.
async fn change(
    world: &World,
    tenant: &str,
    changes: impl IntoIterator<Item = (String, Option<String>)>,
) -> BTreeMap<String, Vec<String>> {
    let request = RulerRequest::ChangeFragments(changes.into_iter().collect());
    match world.message(tenant, request).await {
        Ok(RulerResponse::FragmentProblems(all)) => {
            all.into_iter().map(|(name, own)| (name, own.errors)).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_receiver_of_a_fragment_is_notified_whatever_leaders_do() {
    for seed in 1..=rounds() {
        let world = World::with(seed, Setting::USUAL, async |world| {
            world.set_up("default", CONFIG, RULES).await;
            let text = fragment("team", "webhook_configs: [{url: 'http://team.test'}]");
            assert!(
                change(world, "default", [("shop/a".into(), Some(text))])
                    .await
                    .is_empty()
            );
            world.fail_leaders(20).await;
        });
        let deliveries = world.deliveries();
        let outages = world.outages();
        assert!(!outages.is_empty());
        for (instance, tick_ms) in outages {
            let event = (instance.clone(), show_time(tick_ms), false);
            assert!(
                deliveries.iter().any(|sent| sent.alerts.contains(&event)),
                "broken rule `untold`, seed {seed}: instance {instance} at {tick_ms}"
            );
        }
    }
}

#[test]
fn a_fragment_is_checked_against_the_configuration_and_keeps_its_last_good_text() {
    World::with(1, Setting::USUAL, async |world| {
        let configure = async |text: String| {
            let templates = Vec::new();
            let request = RulerRequest::PutConfig(NotifySource { text, templates });
            world.message("default", request).await.unwrap();
        };
        let stored = async || match world.message("default", RulerRequest::Fragments).await.unwrap() {
            RulerResponse::Fragments(all, errors) => {
                (Vec::from_iter(all.into_iter().map(|one| one.text)), errors.len())
            }
            other => panic!("{other:?}"),
        };
        let slack = fragment("r", "slack_configs: [{channel: c}]");
        let put = async |text: &str| change(world, "default", [("n/a".into(), Some(text.into()))]).await;
        assert!(put(&slack).await["n/a"][0].contains("url"));
        configure(format!(
            "global: {{slack_api_url: 'http://slack.test'}}\n{CONFIG}"
        ))
        .await;
        assert!(put(&slack).await.is_empty());
        assert!(!put("route: {receiver: nobody}").await.is_empty());
        assert_eq!(stored().await, (vec![slack.clone()], 0));
        configure(CONFIG.into()).await;
        assert_eq!(stored().await, (vec![slack], 1));
    });
}

#[test]
fn a_configuration_may_not_take_the_name_of_a_fragments_receiver() {
    World::with(1, Setting::USUAL, async |world| {
        let text = fragment("team", "webhook_configs: [{url: 'http://team.test'}]");
        let refused = change(world, "default", [("shop/a".into(), Some(text))]).await;
        assert!(refused.is_empty());
        let text = CONFIG.replace("nobody", "team");
        let templates = Vec::new();
        let request = RulerRequest::PutConfig(NotifySource { text, templates });
        let error = world.message("default", request).await.unwrap_err();
        assert!(error.message.contains("has the name \"team\" already"), "{error}");
    });
}

#[test]
fn a_tenant_has_1000_fragments_and_2_mib() {
    World::with(1, Setting::USUAL, async |world| {
        let one = |at: usize, bytes: usize| {
            (
                format!("n/{at:04}"),
                Some(format!("{{}} #{}", "x".repeat(bytes - 4))),
            )
        };
        let refused = change(world, "default", (0..=1_000).map(|at| one(at, 10))).await;
        assert_eq!(Vec::from_iter(refused.keys()), ["n/1000"]);
        assert!(refused["n/1000"][0].contains("1000 of them"));
        assert!(
            change(world, "default", [("n/0007".into(), None), one(1_000, 10)])
                .await
                .is_empty()
        );
        for at in 0..4 {
            assert!(change(world, "other", [one(at, 512 << 10)]).await.is_empty());
        }
        assert!(change(world, "other", [one(4, 4)]).await["n/0004"][0].contains("2 MiB"));
    });
}
