//! Tests in which the clocks of all nodes jump (CLK-3).

use std::time::Duration;

use quorate_alerting::notify::show_time;
use tokio::time::sleep;

use super::world::{CONFIG, RULES, Setting, World};

const YEARS_MS: i64 = 5 * 365 * 86_400_000;

#[test]
fn rules_and_notifications_follow_a_clock_that_is_set_back() {
    for (error_ms, restarts) in [(YEARS_MS, false), (YEARS_MS, true), (-3_600_000, false)] {
        let mut corrected_ms = 0;
        let world = World::with(1, Setting::USUAL, async |world| {
            world.set_up("default", CONFIG, RULES).await;
            sleep(Duration::from_secs(3_800)).await;
            world.set_clock_error(error_ms);
            let before = world.deliveries().len();
            let wrong_ms = world.now_ms();
            sleep(Duration::from_secs(480)).await;
            assert!(
                world.deliveries().len() > before + 4,
                "nobody is notified after {wrong_ms}"
            );
            world.set_clock_error(0);
            corrected_ms = world.now_ms();
            if restarts {
                world.kill_leader().await;
            }
            sleep(Duration::from_secs(600)).await;
        });
        let mut outages = world.outages();
        outages.retain(|(_, tick_ms)| *tick_ms > corrected_ms);
        assert!(outages.len() >= 4);
        for (instance, tick_ms) in outages {
            let event = (instance, show_time(tick_ms), false);
            let first = world
                .deliveries()
                .into_iter()
                .find(|one| one.alerts.contains(&event));
            assert!(
                first.is_some_and(|one| one.at_ms - tick_ms <= 2_000),
                "{event:?} is late"
            );
        }
    }
}
