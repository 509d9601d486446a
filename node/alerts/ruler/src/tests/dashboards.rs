//! Tests of dashboards together with alerts: no failure loses a change of a dashboard, and no such change delays an
//! alert.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_alerting::notify::show_time;
use quorate_cluster::table::{self, Row, Table};
use quorate_dashboards::{Change, DashboardGroup as _, Draft, Limits, PREFIX, Packed, Request, Response};
use quorate_dashboards_api::{Annotation, AnnotationChange, AnnotationFilter, Summary};
use quorate_raft_log::{LogPosition, Payload, StateMachine as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{sleep, timeout};

use super::check_deliveries;
use super::world::{CONFIG, RULES, Setting, Trouble, World, database};
use crate::{RULES_TABLE, rows};

/// The tenant whose alerts the simulated cluster evaluates.
const TENANT: &str = "default";

fn save(uid: &str, bytes: usize, expected_revision: u64, dice: &mut StdRng) -> Draft {
    let text: String = (0..bytes).map(|_| dice.random_range('!'..='~')).collect();
    Draft {
        id: dice.random(),
        expected_revision: Some(expected_revision),
        summary: Summary {
            uid: uid.to_owned(),
            ..Summary::default()
        },
        packed: Packed::new(&text).unwrap(),
    }
}

/// Sends a request to a random node. Returns `None` if the request's outcome is unknown.
async fn ask(world: &World, request: Request, dice: &mut StdRng) -> Option<Response> {
    let ruler = world.any_ruler(dice.random_range(0..6));
    match timeout(Duration::from_secs(15), ruler.ask(&request)).await.ok()? {
        Ok(response) => Some(response),
        Err(error) if error.code.retryable() => None,
        Err(error) => panic!("broken rule `dashboard_lost`, {error}"),
    }
}

/// Saves a dashboard, and then may replace or delete it. Returns the versions that must be stored afterwards, newest
/// first, or `None` if that is unknown.
async fn edit(world: &World, uid: &str, dice: &mut StdRng) -> Option<Vec<Response>> {
    let mut revision = 0;
    let mut stored = Vec::new();
    for _ in 0..dice.random_range(1..=2) {
        // Most of these dashboards take several log entries.
        let draft = save(uid, dice.random_range(1..4_000), revision, dice);
        let commit = Request::Commit(TENANT.into(), Change::Supersede(draft.clone()));
        let (Response::Saved(summary) | Response::Unchanged(summary)) = ask(world, commit, dice).await?
        else {
            panic!("a save has another response");
        };
        revision = summary.revision;
        stored.insert(0, Response::Found(summary, draft.packed));
    }
    if dice.random() {
        ask(
            world,
            Request::Commit(TENANT.into(), Change::Delete(uid.into(), None)),
            dice,
        )
        .await?;
        stored.clear();
    }
    Some(stored)
}

/// Calls `change` with increasing numbers until 40 leaders have failed, but at most `max_changes` times. Then waits
/// until the group has a stable leader.
async fn while_leaders_fail(world: &World, max_changes: usize, mut change: impl AsyncFnMut(u64)) {
    world.set_up(TENANT, CONFIG, RULES).await;
    world.let_leaders_fail(true);
    for number in 0..max_changes as u64 {
        if world.failures(0, i64::MAX).len() < 40 {
            change(number).await;
        }
    }
    assert!(world.failures(0, i64::MAX).len() > 20);
    world.let_leaders_fail(false);
    world.until_recovered().await;
}

const ANY_TROUBLE: Setting = Setting {
    trouble: Trouble::Any,
    ..Setting::USUAL
};

/// Checks DSH-1.
#[test]
fn no_acknowledged_save_or_deletion_is_lost_whatever_leaders_do() {
    for seed in 1..=3 {
        let world = World::with(seed, ANY_TROUBLE, async |world| {
            let mut dice = StdRng::seed_from_u64(seed);
            let mut acknowledged = BTreeMap::new();
            while_leaders_fail(world, Limits::STANDARD.tenant_dashboards, async |number| {
                let uid = number.to_string();
                let stored = edit(world, &uid, &mut dice).await;
                acknowledged.extend(stored.map(|stored| (uid, stored)));
                sleep(Duration::from_millis(dice.random_range(0..1_000))).await;
            })
            .await;
            assert!(acknowledged.len() > 100);
            for (uid, expected) in acknowledged {
                let ruler = world.any_ruler(dice.random_range(0..6));
                let mut found = Vec::new();
                if let Ok(Response::List(versions)) =
                    ruler.ask(&Request::Versions(TENANT.into(), uid.clone())).await
                {
                    for Summary { revision, .. } in versions {
                        let version = Request::Version(TENANT.into(), uid.clone(), revision);
                        found.extend(ruler.ask(&version).await.ok());
                    }
                }
                assert!(
                    found == expected,
                    "broken rule `dashboard_lost`, seed {seed}: {uid}"
                );
            }
        });
        check_deliveries(&world, seed);
    }
}

/// Checks DSH-3.
#[test]
fn each_acknowledged_annotation_is_stored_once_whatever_leaders_do() {
    let seed = 1;
    let world = World::with(seed, ANY_TROUBLE, async |world| {
        let mut dice = StdRng::seed_from_u64(seed);
        let mut acknowledged = BTreeMap::new();
        while_leaders_fail(world, Limits::STANDARD.annotations, async |number| {
            let annotation = Annotation {
                text: number.to_string(),
                ..Annotation::default()
            };
            let request = Request::Annotate(TENANT.into(), number, AnnotationChange::Add(annotation));
            // Sometimes send the call twice. A node whose call has failed can't know whether it was committed, so it
            // retries.
            for _ in 0..dice.random_range(1..=2) {
                if let Some(Response::Annotated(id)) = ask(world, request.clone(), &mut dice).await {
                    acknowledged.insert(id, number.to_string());
                }
            }
            sleep(Duration::from_millis(dice.random_range(0..2_000))).await;
        })
        .await;
        assert!(acknowledged.len() > 100);
        let all = AnnotationFilter {
            limit: usize::MAX,
            ..AnnotationFilter::default()
        };
        let Some(Response::Annotations(found)) =
            ask(world, Request::Annotations(TENANT.into(), all), &mut dice).await
        else {
            panic!("broken rule `annotation_lost`, there is no list");
        };
        let ids = BTreeMap::from_iter(found.iter().map(|found| (&found.text, found.id)));
        assert!(ids.len() == found.len(), "broken rule `annotation_doubled`");
        for (id, text) in acknowledged {
            assert!(
                ids.get(&text) == Some(&id),
                "broken rule `annotation_lost`, {text}"
            );
        }
    });
    check_deliveries(&world, seed);
}

/// Checks DSH-2. Each save needs about 50 Raft entries, and so takes more than a second.
#[test]
fn alerts_are_on_time_while_their_tenant_saves_large_dashboards_without_a_pause() {
    let world = World::with(1, Setting::USUAL, async |world| {
        let mut dice = StdRng::seed_from_u64(1);
        world.set_up(TENANT, CONFIG, RULES).await;
        let drafts = [(); 2].map(|()| Draft {
            expected_revision: None,
            ..save("large", 60_000, 0, &mut dice)
        });
        let saving = async {
            for draft in drafts.iter().cycle() {
                let commit = Request::Commit(TENANT.into(), Change::Save(draft.clone()));
                assert!(matches!(
                    ask(world, commit, &mut dice).await,
                    Some(Response::Saved(_))
                ));
            }
        };
        timeout(Duration::from_secs(330), saving).await.unwrap_err();
    });
    let delivered = world.deliveries();
    let outages = world.outages();
    assert!(!outages.is_empty());
    for (instance, tick_ms) in outages {
        let event = (instance, show_time(tick_ms), false);
        let first = delivered.iter().find(|delivery| delivery.alerts.contains(&event));
        let delay_ms = first.unwrap().at_ms - tick_ms;
        assert!(delay_ms <= 500, "{event:?} was notified after {delay_ms} ms");
    }
}

/// Prints the resources that the rules group uses for the dashboards of eight tenants that are all at their limit.
#[test]
#[ignore = "a measurement"]
fn manual_cost_of_a_full_budget_of_dashboards() {
    fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let done = work();
        println!("{what}: {:.1?}", began.elapsed());
        done
    }
    const ROW_BYTES: usize = 4 << 10;
    let folder = tempfile::tempdir().unwrap();
    let db = database(folder.path());
    let open = || Table::open(Arc::clone(&db), &RULES_TABLE, 1).unwrap();
    let row = |at: usize| {
        let value = Bytes::from_iter(rand::random_iter::<u8>().take(ROW_BYTES));
        Row::new([PREFIX, &at.to_be_bytes()].concat(), Some(value))
    };
    let change = table::Change {
        rows: (0..8 * Limits::STANDARD.tenant_bytes / ROW_BYTES)
            .map(row)
            .collect(),
        ..table::Change::default()
    };
    let table = open();
    let entry = change.encode().unwrap();
    table
        .apply(LogPosition::new(1, 1), Payload::Command(&entry), false)
        .unwrap();
    timed("the first flush", || table.flush().unwrap());
    timed("a further flush", || table.flush().unwrap());
    timed("a new leader's load", || rows::by_tenant(table.state().rows));
    timed("the rows for a save", || table.rows_with(&[PREFIX.to_vec()]));
    let mut chunks = table.snapshot().unwrap().chunks;
    timed("a snapshot", || while chunks.next_chunk().unwrap().is_some() {});
    timed("a start", open);
}
