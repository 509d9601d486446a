//! Tests how much the ruler logs during an outage.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::world::{CONFIG, Setting, World, until};

/// Counts the warnings of the ruler's task.
#[derive(Default)]
struct Warnings(AtomicUsize);

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN && metadata.target() == "quorate_ruler::run"
    }

    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[test]
fn a_leader_without_a_quorum_warns_ever_more_rarely_and_anew_in_the_next_outage() {
    // Register a second subscriber. With only one, `tracing` would disable a warning for all threads if another test
    // reached that warning first.
    let _second = Dispatch::new(NoSubscriber::default());
    let warnings = Arc::new(Warnings::default());
    let _default = tracing::subscriber::set_default(warnings.clone());
    World::with(1, Setting::USUAL, async |world| {
        world
            .set_up("t", CONFIG, "{name: g, rules: [{record: r, expr: '1'}]}")
            .await;
        for outage in 1..=2 {
            world.cut_off_leader_for(Duration::from_mins(8)).await;
            // One warning says that the leader restarts. Confirming the leadership then fails about 210 times, and the
            // other eight warnings are for failures number 1, 2, 4, ..., 128.
            assert_eq!(warnings.0.swap(0, Ordering::Relaxed), 9, "outage {outage}");
            let is_leading = || (0..3).any(|node| world.any_ruler(node).metrics.leading.get() == 1);
            until("the leader to resume", Duration::from_millis(100), is_leading).await;
        }
    });
}
