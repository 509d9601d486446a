//! The loop on the leader of the meta group that makes the requested and the scheduled backups, and thins out old
//! backups.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::ApiError;
use quorate_archive::ItemRef;
use quorate_backup_store::{BackupId, BackupStore, Pass, Reason, Recheck, StoreError, Unwritten};
use quorate_cluster::meta::DocumentKind;
use quorate_cluster::{WorkKey, level};
use quorate_fault::mutant;
use tokio::time::{Instant, sleep, timeout};

use crate::archive::Calls;
use crate::background;
use crate::coordinator::back_up;
use crate::documents::{Document as _, Held, Outcome, Progress, Queue, Schedule, shortened};
use crate::error::BackupError;
use crate::node::Node;
use crate::order::Order;
use crate::uploads::Uploads;

/// The longest pause after a scheduled backup has failed.
const RETRY_MS: i64 = 5 * 60_000;
/// The longest time between two checks of the clock and the format level.
const MAX_SLEEP: Duration = Duration::from_secs(10);
/// The pause before a retry if the meta group hasn't responded.
const PAUSE: Duration = Duration::from_secs(1);
/// The assumed interval between backups if there is no schedule.
const UNSCHEDULED_INTERVAL_MS: i64 = 86_400_000;

/// Makes backups whenever this node leads the meta group. It never returns.
pub(crate) async fn run(node: &Node, local: &Uploads) {
    let ownership = &node.context.ownership;
    loop {
        let mut changes = ownership.subscribe();
        let term = ownership.acquired(WorkKey::Singleton).await;
        let deposed = async {
            while ownership.term(WorkKey::Singleton) == Some(term) && changes.changed().await.is_ok() {}
        };
        tokio::select! {
            () = deposed => {}
            () = lead(node, local) => {}
        }
    }
}

async fn lead(node: &Node, local: &Uploads) {
    let mut documents = node.context.documents.subscribe(DocumentKind::Backups);
    // Thinning depends on elapsed time. Each leader adds only the time of its own term, so that no time is counted
    // twice.
    let mut counted_until = Instant::now();
    let unwritten = Unwritten::default();
    loop {
        match step(node, local, &mut counted_until, &unwritten).await {
            Ok(idle) => drop(timeout(idle.min(MAX_SLEEP), documents.changed()).await),
            Err(error) => {
                tracing::warn!(%error, "the state of backups can't be read or stored; it is tried again");
                sleep(PAUSE).await;
            }
        }
    }
}

/// Makes a backup if one is requested or due. Returns how long the caller may sleep.
///
/// `counted_until` is the moment up to which thinning has recorded the elapsed time, either in the store or in
/// `unwritten`.
async fn step(
    node: &Node,
    local: &Uploads,
    counted_until: &mut Instant,
    unwritten: &Unwritten,
) -> Result<Duration, ApiError> {
    let documents = &node.context.documents;
    if Progress::read(&documents.local())?.is_some() {
        documents.compare_and_set(Progress::change(None), None).await?;
    }
    let queue = Queue::read(&documents.local())?.unwrap_or_default();
    if !documents.supports(level::BACKUPS) {
        return Ok(MAX_SLEEP);
    }
    let has_holds = documents.supports(level::BACKUP_HOLDS);
    let interval_ms = node.interval_ms();
    let is_scheduled = interval_ms > 0 && queue.newest.is_some();
    if has_holds && is_scheduled && Schedule::read(&documents.local())? != Some(Schedule { interval_ms }) {
        node.store(Some(Schedule { interval_ms }), None).await?;
    }
    let next = |queue: &Queue| next_order(queue, node.own_store(), interval_ms, node.now_ms());
    if let Err(idle) = next(&queue) {
        return Ok(idle);
    }
    // Read the queue again, this time from the latest state. A node that has just started may become the leader before
    // it has applied the entry that finished the last backup, and would otherwise repeat that backup.
    let queue = Queue::read(&*documents.latest().await?)?.unwrap_or_default();
    let (mut order, requests) = match next(&queue) {
        Ok(next) => next,
        Err(idle) => return Ok(idle),
    };
    let is_own_store = node.own_store().as_ref() == Some(&order.store);
    // A recheck verifies objects that earlier backups have uploaded. A backup that precedes a client's change skips the
    // recheck, because the client is waiting for that backup.
    let rechecks =
        is_own_store && order.recheck == Recheck::NONE && !matches!(order.reason, Reason::Before(_));
    if rechecks {
        order.recheck = due_recheck(&queue, interval_ms, node.now_ms());
    }
    let Attempt {
        outcome,
        is_store_open,
        held,
    } = attempt(node, local, &order).await;
    // The held backups aren't recorded, and nothing is thinned, until the format level supports holds. Below that
    // level, a node that ignores holds may become the leader at any time.
    let may_thin = is_own_store && has_holds;
    if let Some(held) = held.filter(|_| may_thin) {
        note_held(node, held).await?;
    }
    Queue::update(documents, None, |queue| {
        queue.finish(&requests, &outcome, is_own_store);
        if rechecks && outcome.result.is_ok() {
            queue.rechecked_ms = Some(order.recheck.until_ms);
        }
        Ok(())
    })
    .await?;
    // Thinning also runs after a failed backup, because the cause may be a full store.
    if may_thin && is_store_open {
        let elapsed = std::mem::replace(counted_until, Instant::now()).elapsed();
        match remove_old(local.calls(), elapsed, unwritten.clone()).await {
            Ok(held) => note_held(node, held).await?,
            Err(error) => note_unremoved(node, outcome, &error).await?,
        }
    }
    Ok(Duration::ZERO)
}

async fn note_held(node: &Node, backups: Vec<BackupId>) -> Result<(), ApiError> {
    let held = Held::newest_of(backups);
    if Held::read(&node.context.documents.local())?.unwrap_or_default() == held {
        return Ok(());
    }
    node.store(Some(held), None).await
}

/// Adds a warning that old backups couldn't be removed to the outcome of the last attempt.
async fn note_unremoved(node: &Node, mut outcome: Outcome, error: &StoreError) -> Result<(), ApiError> {
    let advice = if error.is_damage() {
        "; `quorate backup verify` names the backups that are damaged, and `quorate backup delete BACKUP` deletes them"
    } else {
        ""
    };
    outcome.warn(&format!(
        "old backups take space, because they can't be removed: {error}{advice}"
    ));
    Queue::update(&node.context.documents, None, |queue| {
        queue.finish(&[], &outcome, true);
        Ok(())
    })
    .await
}

/// Selects the objects that have become due for a recheck since the last one. A backup rechecks at most four backup
/// intervals' worth of objects, so rechecks catch up gradually after an outage.
fn due_recheck(queue: &Queue, interval_ms: i64, now_ms: i64) -> Recheck {
    let interval_ms = if interval_ms > 0 {
        interval_ms
    } else {
        UNSCHEDULED_INTERVAL_MS
    };
    let from_ms = queue.rechecked_ms.unwrap_or(now_ms).min(now_ms);
    let until_ms = from_ms.saturating_add(interval_ms.saturating_mul(4)).min(now_ms);
    Recheck { from_ms, until_ms }
}

/// Returns the next backup to make, with the numbers of the requests that it serves. If no backup is due, the `Err` is
/// the time until one is.
fn next_order(
    queue: &Queue,
    own: Option<String>,
    interval_ms: i64,
    now_ms: i64,
) -> Result<(Order, Vec<u64>), Duration> {
    let newest = |store: &str| queue.newest.as_ref().filter(|newest| newest.store == store);
    if let Some(first) = queue.requests.first() {
        let requests = queue
            .requests
            .iter()
            .filter(|request| request.store == first.store);
        let mut reasons = requests.clone().map(|request| &request.reason);
        let order = Order {
            store: first.store.clone(),
            reason: reasons
                .find(|reason| **reason != Reason::Request)
                .unwrap_or(&first.reason)
                .clone(),
            take_over: requests.clone().any(|request| request.take_over),
            was_used: newest(&first.store).is_some(),
            recheck: if requests.clone().any(|request| request.repair) {
                Recheck::ALL
            } else {
                Recheck::NONE
            },
        };
        return Ok((order, requests.map(|request| request.number).collect()));
    }
    let store = own.filter(|_| interval_ms > 0).ok_or(Duration::MAX)?;
    // Use the absolute difference, so that a time far in the future, which a wrong clock has recorded, doesn't delay
    // backups.
    let left_ms =
        |since_ms: i64, pause_ms: i64| pause_ms.unsigned_abs().saturating_sub(now_ms.abs_diff(since_ms));
    let failed = queue.failed.as_ref().filter(|failed| failed.store == store);
    let idle_ms = [
        newest(&store).map(|newest| left_ms(newest.started_ms, interval_ms)),
        failed.map(|failed| left_ms(failed.finished_ms, interval_ms.min(RETRY_MS))),
    ];
    if let Some(idle_ms @ 1..) = idle_ms.into_iter().flatten().max() {
        return Err(Duration::from_millis(idle_ms));
    }
    let order = Order {
        was_used: newest(&store).is_some(),
        store,
        reason: Reason::Schedule,
        take_over: false,
        recheck: Recheck::NONE,
    };
    Ok((order, Vec::new()))
}

struct Attempt {
    outcome: Outcome,
    /// Whether the store could be opened and claimed. Also true if the backup failed because the store is full.
    is_store_open: bool,
    /// The held backups of former histories (see `Held`), if they were listed.
    held: Option<Vec<BackupId>>,
}

async fn attempt(node: &Node, local: &Uploads, order: &Order) -> Attempt {
    let started_ms = node.now_ms();
    let finished = back_up(node, local, order).await;
    let manifest = finished.as_ref().map(|finished| &finished.manifest);
    let mut outcome = Outcome {
        store: order.store.clone(),
        started_ms,
        finished_ms: node.now_ms(),
        result: manifest
            .map(|manifest| manifest.id)
            .map_err(|error| shortened(&error.to_string())),
        bytes: manifest.map_or(0, |manifest| manifest.bytes()),
        uploaded_bytes: manifest.map_or(0, |manifest| manifest.uploaded_bytes()),
        warnings: Vec::new(),
    };
    match finished {
        Ok(finished) => {
            let backup = finished.manifest.id;
            let bytes = outcome.bytes;
            let uploaded_bytes = outcome.uploaded_bytes;
            tracing::info!(%backup, store = order.store, bytes, uploaded_bytes, "made a backup");
            finished.warnings.iter().for_each(|warning| outcome.warn(warning));
            Attempt {
                outcome,
                is_store_open: true,
                held: finished.held,
            }
        }
        Err(error) => {
            tracing::error!(store = order.store, %error, "a backup has failed");
            Attempt {
                outcome,
                is_store_open: match &error {
                    BackupError::Group { .. } => true,
                    BackupError::Store(error) => error.is_full(),
                    _ => false,
                },
                held: None,
            }
        }
    }
}

/// Thins old backups and deletes unused objects. This runs between backups, so that it deletes no object that an upload
/// relies on (BAK-3). Returns the last backup of each former history. These backups are held.
async fn remove_old(
    calls: Calls<'_>,
    elapsed: Duration,
    unwritten: Unwritten,
) -> Result<Vec<BackupId>, StoreError> {
    let node = calls.node;
    let Some(url) = node.context.config.store.url.clone() else {
        return Ok(Vec::new());
    };
    let config = node.context.config.clone();
    let own = node.services.instance.clone();
    let now_ms = node.now_ms();
    let thinning = background::run(async move {
        let store = BackupStore::open(&config.store, &url).await?;
        store.claim(&own, |_| false).await?;
        let store = store.freeing(unwritten);
        let thinned = store.thin_out(&config.backup, now_ms, elapsed).await?;
        for backup in thinned.removed {
            tracing::info!(%backup, "removed an old backup");
        }
        let pass = store.due_pass().await?;
        Ok::<_, StoreError>((store, pass, thinned.ends_of_histories))
    });
    let (store, pass, held) = thinning.await?;
    if let Some(pass) = pass {
        let listing = calls.listing().await.ok().filter(|listing| listing.is_whole);
        let items = listing.map(|listing| listing.items);
        background::run(collect(store, pass, items)).await?;
    }
    Ok(held)
}

/// Deletes unused objects, but only if the newest backup references all `items` of the archive (ARC-6). `items` is
/// `None` if the items are unknown, and then nothing is deleted.
///
/// The newest backup in the store may lack some items for three reasons: the last backup has failed, somebody has
/// removed manifests, or this cluster was restored from an older backup and the newest one belongs to the original
/// cluster.
async fn collect(store: BackupStore, pass: Pass, items: Option<BTreeSet<ItemRef>>) -> Result<(), StoreError> {
    let names_archive = match items {
        Some(items) => store.newest_names(&items).await?,
        None => false,
    };
    if !names_archive && !mutant!("collector_trusts_old_backup") {
        tracing::warn!(
            "no objects are deleted until all groups respond, and a backup names all their archived data"
        );
        return Ok(());
    }
    let collected = store.collect(pass).await?;
    if collected.objects > 0 {
        tracing::info!(
            collected.objects,
            collected.bytes,
            "deleted objects that no backup needs"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::Request;

    const HOUR_MS: i64 = 3_600_000;

    fn ended(queue: &mut Queue, at_ms: i64, result: Result<BackupId, String>) {
        let outcome = Outcome {
            store: "/own".into(),
            started_ms: at_ms,
            finished_ms: at_ms,
            result,
            bytes: 0,
            uploaded_bytes: 0,
            warnings: Vec::new(),
        };
        queue.finish(&[], &outcome, true);
    }

    #[test]
    fn a_backup_is_due_after_the_interval_and_sooner_after_a_failure() {
        let idle_ms = |queue: &Queue, store: &str, now_ms| {
            let next = next_order(queue, Some(store.into()), HOUR_MS, now_ms);
            next.err().map(|idle| idle.as_millis() as i64)
        };
        let mut queue = Queue::default();
        let start_ms = 100 * HOUR_MS;
        assert_eq!(idle_ms(&queue, "/own", start_ms), None);
        ended(&mut queue, start_ms, Ok(BackupId(0)));
        assert_eq!(idle_ms(&queue, "/own", start_ms + 1), Some(HOUR_MS - 1));
        assert_eq!(idle_ms(&queue, "/other", start_ms + 1), None);
        assert_eq!(idle_ms(&queue, "/own", start_ms - 2 * HOUR_MS), None);
        ended(&mut queue, start_ms + HOUR_MS, Err("full".into()));
        assert_eq!(idle_ms(&queue, "/own", start_ms + HOUR_MS), Some(RETRY_MS));
        assert_eq!(next_order(&queue, None, 0, 0).err(), Some(Duration::MAX));
    }

    #[test]
    fn a_recheck_goes_on_where_the_last_has_ended() {
        let due = |rechecked_ms| {
            let due = due_recheck(
                &Queue {
                    rechecked_ms,
                    ..Queue::default()
                },
                10,
                1_000,
            );
            (due.from_ms, due.until_ms)
        };
        assert_eq!([due(Some(983)), due(Some(100))], [(983, 1_000), (100, 140)]);
        assert_eq!([due(None), due(Some(5_000))], [(1_000, 1_000); 2]);
    }

    #[test]
    fn one_backup_answers_all_waiting_requests_for_its_store() {
        let request = |number, store: &str, reason| Request {
            number,
            store: store.into(),
            reason,
            take_over: store == "/b",
            repair: number == 3,
        };
        let before = Reason::Before("delete".into());
        let queue = Queue {
            requests: vec![
                request(1, "/a", Reason::Request),
                request(2, "/b", Reason::Request),
                request(3, "/a", before.clone()),
            ],
            ..Queue::default()
        };
        let (order, requests) = next_order(&queue, None, 0, 0).unwrap();
        assert_eq!(
            (order.reason, order.take_over, order.recheck, requests),
            (before, false, Recheck::ALL, vec![1, 3])
        );
    }
}
