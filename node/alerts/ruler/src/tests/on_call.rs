//! Tests of on-call hand-overs and overrides. Across the runs, the leader fails at each of the first few steps
//! (simulated operations) after a hand-over or override (ALR-9).

use std::ops::Range;
use std::time::Duration;

use quorate_alerting::notify::{Override, show_time};
use quorate_proto::ErrorCode;
use quorate_ruler_api::on_call::OnCallChange;
use quorate_ruler_api::{NotifySource, Precondition, RulerRequest, RulerResponse};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::world::{BEGIN_MS, DOWN_MS, Delivery, PERIOD_MS, RULES, Setting, Trouble, World};
use super::{LONGEST_ATTEMPT_MS, rounds};

const PEOPLE: [&str; 3] = ["ann", "bob", "cy"];
const HAND_OVERS: i64 = 9;
/// The leader is killed a few steps after each hand-over or override. The number of steps cycles from 1 to this value.
const STEPS: u32 = 8;

/// Returns the time of the hand-over with this number. Each hand-over falls in the middle of the outages of one period.
fn hand_over_ms(number: i64) -> i64 {
    BEGIN_MS + number * PERIOD_MS - DOWN_MS / 2 + 1_000
}

fn config() -> String {
    let layers = (0..=HAND_OVERS).map(|number| {
        let start = &show_time(hand_over_ms(number))[..19];
        format!(
            "{{people: [{}], start: {start}, shift: 1d}}",
            PEOPLE[number as usize % 2]
        )
    });
    let receivers =
        PEOPLE.map(|name| format!("- {{name: {name}, webhook_configs: [{{url: 'http://{name}.test'}}]}}\n"));
    format!(
        "route: {{receiver: db, group_by: [instance], group_wait: 0s, group_interval: 30s}}
people: [{{name: ann, receiver: ann}}, {{name: bob, receiver: bob}}, {{name: cy, receiver: cy}}]
receivers:
- {{name: db, on_call: {{fallback: cy, layers: [{}]}}}}
{}",
        Vec::from_iter(layers).join(", "),
        receivers.concat()
    )
}

fn add_override(id: impl ToString, period_ms: Range<i64>) -> RulerRequest {
    let taken = Override {
        schedule: "db".into(),
        person: "cy".into(),
        starts_at_ms: period_ms.start,
        ends_at_ms: period_ms.end,
        number: 0,
        created_by: "cy".into(),
        created_at_ms: 0,
        comment: String::new(),
    };
    RulerRequest::ChangeOnCall(OnCallChange::AddOverride(id.to_string(), taken))
}

/// An override that puts the person Cy on call. It may be in force at any time in its period, and is certainly in force
/// from `confirmed_ms` on.
#[derive(Debug)]
struct Taken {
    period_ms: Range<i64>,
    confirmed_ms: i64,
}

async fn take_over_at_random(world: &World, seed: u64, all: &mut Vec<Taken>) {
    let mut dice = StdRng::seed_from_u64(seed);
    for number in 0..=u32::MAX {
        sleep(Duration::from_millis(dice.random_range(20_000..200_000))).await;
        let start_ms = world.now_ms() + if dice.random() { 0 } else { 20_000 };
        let period_ms = start_ms..start_ms + dice.random_range(30_000..120_000);
        all.push(Taken {
            period_ms: period_ms.clone(),
            confirmed_ms: i64::MAX,
        });
        world.fail_within(1 + (seed as u32 + number) % STEPS);
        if world
            .message_to_any_node(add_override(number, period_ms))
            .await
            .is_ok()
        {
            all.last_mut().unwrap().confirmed_ms = world.now_ms();
        }
    }
}

async fn fail_at_hand_overs(world: &World, seed: u64) {
    for number in 1..=HAND_OVERS {
        sleep(Duration::from_millis(
            (hand_over_ms(number) - 1 - world.now_ms()).unsigned_abs(),
        ))
        .await;
        world.fail_within(1 + (seed as u32 + number as u32) % STEPS);
    }
    std::future::pending().await
}

/// Returns whether `person` may be on call at `time_ms`, and whether they are certainly on call.
fn is_on_call(person: &str, time_ms: i64, taken: &[Taken]) -> (bool, bool) {
    let number = (0..=HAND_OVERS)
        .rfind(|number| hand_over_ms(*number) <= time_ms)
        .unwrap();
    let mut covering = taken.iter().filter(|one| one.period_ms.contains(&time_ms));
    let may_be_taken = covering.clone().next().is_some();
    let is_taken = covering.any(|one| one.confirmed_ms <= time_ms);
    match person {
        "cy" => (may_be_taken, is_taken),
        _ if person == PEOPLE[number as usize % 2] => (!is_taken, !may_be_taken),
        _ => (false, false),
    }
}

#[test]
fn whoever_is_on_call_is_notified_whatever_leaders_do() {
    let mut notified = [0; 3];
    for seed in 1..=rounds().max(u64::from(STEPS)) {
        // `late_ms` is how long after a person has gone off call an attempt to notify that person may still begin.
        // `wait_ms` is how long a person may be on call during an outage without having been notified of it.
        let (trouble, late_ms, wait_ms) = match seed % 4 {
            0 => (Trouble::Any, LONGEST_ATTEMPT_MS, DOWN_MS),
            _ => (Trouble::Kills, 1_000, 5_000),
        };
        let mut taken = Vec::new();
        let world = World::with(
            seed,
            Setting {
                trouble,
                ..Setting::USUAL
            },
            async |world| {
                world.set_up("default", &config(), RULES).await;
                tokio::select! {
                    biased;
                    () = world.fail_leaders(50) => {}
                    () = take_over_at_random(world, seed, &mut taken) => {}
                    () = fail_at_hand_overs(world, seed) => {}
                }
            },
        );
        let deliveries = world.deliveries();
        for (instance, tick_ms) in world.outages() {
            let about = |is_over| {
                let event = (instance.clone(), show_time(tick_ms), is_over);
                Vec::from_iter(deliveries.iter().filter(|sent| sent.alerts.contains(&event)))
            };
            let firing = about(false);
            let resolved = about(true);
            let check = |is_kept: bool, rule: &str, person: &str| {
                let failures = world.failures(tick_ms, tick_ms + DOWN_MS);
                assert!(
                    is_kept,
                    "broken rule `{rule}`, seed {seed}: {person}, instance {instance} at {tick_ms}\n{firing:?}\n{taken:?}\n{failures:?}"
                );
            };
            check(!firing.is_empty(), "untold", "anybody");
            for (person, count) in PEOPLE.into_iter().zip(&mut notified) {
                let is_own = |sent: &&&Delivery| sent.owner.as_deref() == Some(person);
                let own: Vec<_> = firing.iter().filter(is_own).collect();
                let during = |from_ms: i64, to_ms: i64| {
                    (from_ms..=to_ms)
                        .step_by(100)
                        .map(|at_ms| is_on_call(person, at_ms, &taken))
                };
                let was_on_call =
                    |sent: &&&Delivery| during(sent.began_ms - late_ms, sent.began_ms).any(|(may, _)| may);
                check(own.iter().all(was_on_call), "wrong_person", person);
                for from_ms in (tick_ms..tick_ms + DOWN_MS - wait_ms).step_by(1_000) {
                    let is_due = during(from_ms, from_ms + wait_ms).all(|(_, is)| is);
                    check(
                        !is_due || own.iter().any(|sent| sent.at_ms <= from_ms + wait_ms),
                        "untold",
                        person,
                    );
                }
                check(
                    own.is_empty() || resolved.iter().any(|sent| is_own(&sent)),
                    "untold",
                    person,
                );
                *count += own.len();
            }
        }
    }
    println!("{PEOPLE:?} got {notified:?} notifications");
    assert!(notified.iter().all(|count| *count > 0));
}

#[test]
fn overrides_and_links_keep_their_limits_and_their_tenant() {
    World::with(1, Setting::USUAL, async |world| {
        let code = async |tenant, request| world.message(tenant, request).await.err().map(|error| error.code);
        let change = RulerRequest::ChangeOnCall;
        for tenant in ["default", "other"] {
            world.set_up(tenant, &config(), RULES).await;
        }
        let tomorrow_ms = world.now_ms() + quorate_series::DAY_MS;
        for number in 0..1_000 {
            assert_eq!(code("default", add_override(number, 0..tomorrow_ms)).await, None);
        }
        assert_eq!(
            code("default", add_override("more", 0..tomorrow_ms)).await,
            Some(ErrorCode::BadData)
        );
        assert_eq!(code("other", add_override("more", 0..tomorrow_ms)).await, None);
        assert_eq!(
            code("other", add_override("past", 0..1)).await,
            Some(ErrorCode::BadData)
        );
        let end = || change(OnCallChange::EndOverride("7".into()));
        assert_eq!(
            [code("other", end()).await, code("default", end()).await],
            [Some(ErrorCode::NotFound), None]
        );
        assert_eq!(code("default", add_override("more", 0..tomorrow_ms)).await, None);

        let owner = async |tenant| match world.message(tenant, RulerRequest::Calendar([1; 32])).await {
            Ok(RulerResponse::Calendar(found)) => found.map(|(person, _)| person),
            other => panic!("{other:?}"),
        };
        let link = change(OnCallChange::SetCalendarLink("cy".into(), Some([1; 32])));
        assert_eq!(code("default", link).await, None);
        assert_eq!(
            [owner("default").await, owner("other").await],
            [Some("cy".into()), None]
        );
        world
            .set_up(
                "default",
                &config().replace("name: cy, receiver", "name: di, receiver"),
                RULES,
            )
            .await;
        assert_eq!(owner("default").await, None);
    });
}

#[test]
fn a_configuration_of_the_web_ui_is_replaced_only_at_its_revision() {
    World::with(1, Setting::USUAL, async |world| {
        world
            .set_up("default", &format!("# managed-by: web-ui\n{}", config()), RULES)
            .await;
        let source = NotifySource {
            text: config(),
            templates: Vec::new(),
        };
        let refused = world
            .message("default", RulerRequest::PutConfig(source.clone()))
            .await;
        assert_eq!(refused.unwrap_err().code, ErrorCode::Conflict);
        let Ok(RulerResponse::ConfigWithRevision(_, Some(revision))) =
            world.message("default", RulerRequest::ConfigWithRevision).await
        else {
            panic!("there is no revision");
        };
        let replace = RulerRequest::PutConfigIf(source, Precondition::revision(revision));
        world.message("default", replace).await.unwrap();
    });
}
