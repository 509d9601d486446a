//! Tests of the fair queue, in virtual time.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::*;

const SLOW: Duration = Duration::from_secs(10);

fn options(max_running: usize) -> QueueOptions {
    QueueOptions {
        max_running: Bound::set_by("max_all", max_running),
        ..QueueOptions::new("test", "requests")
    }
}

/// A request that is polled by hand.
struct Request<'a>(Pin<Box<dyn Future<Output = Result<Permit, QueueError>> + 'a>>);

impl Request<'_> {
    fn poll(&mut self) -> Option<Permit> {
        match self.0.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit.unwrap()),
            Poll::Pending => None,
        }
    }
}

fn start(queue: &FairQueue, tenant: &str) -> Permit {
    Request(Box::pin(queue.acquire(tenant, None))).poll().unwrap()
}

fn wait<'a>(queue: &'a FairQueue, tenant: &'a str) -> Request<'a> {
    let mut request = Request(Box::pin(queue.acquire(tenant, None)));
    assert!(request.poll().is_none(), "{tenant} got a permit");
    request
}

/// Starts `clients` clients. Each sends slow requests, one after the other.
fn flood(queue: &FairQueue, tenant: &'static str, clients: usize) -> JoinSet<()> {
    let client = |_| {
        let queue = queue.clone();
        async move {
            loop {
                let _permit = queue.acquire(tenant, None).await.unwrap();
                sleep(SLOW).await;
            }
        }
    };
    (0..clients).map(client).collect()
}

#[tokio::test(start_paused = true)]
async fn a_flood_delays_another_tenant_by_at_most_one_slow_request() {
    for permits in [1, 2, 20] {
        let queue = FairQueue::new(options(permits));
        let mut busy = flood(&queue, "busy", 200);
        for pause_ms in [1, 3_000, 9_999, 10_000, 25_000] {
            sleep(Duration::from_millis(pause_ms)).await;
            assert_eq!(queue.stats().running, permits);
            let began = Instant::now();
            drop(queue.acquire("calm", None).await.unwrap());
            assert!(
                began.elapsed() <= SLOW,
                "{permits} permits: {:?}",
                began.elapsed()
            );
        }
        busy.shutdown().await;
        assert!(queue.0.lock().is_empty());
    }
}

#[test]
fn a_free_permit_goes_to_the_tenant_with_the_fewest_running_requests() {
    let queue = FairQueue::new(options(4));
    let [_a1, _a2, _b1, c1] = ["a", "a", "b", "c"].map(|tenant| start(&queue, tenant));
    let [mut a3, mut b2] = ["a", "b"].map(|tenant| wait(&queue, tenant));
    drop(c1);
    assert!(a3.poll().is_none());
    drop(b2.poll().unwrap());
    assert!(a3.poll().is_some());
}

#[test]
fn ties_go_round_robin_and_a_tenants_requests_keep_their_order() {
    let queue = FairQueue::new(options(1));
    let mut running = start(&queue, "a");
    let names = ["a1", "a2", "a3", "b1", "b2", "c1", "c2"];
    let mut waiting = Vec::from(names.map(|name| (name, wait(&queue, &name[..1]))));
    for expected in ["b1", "c1", "a1", "b2", "c2", "a2", "a3"] {
        drop(running);
        let at = waiting.iter().position(|(name, _)| *name == expected).unwrap();
        running = waiting.remove(at).1.poll().expect(expected);
    }
}

#[test]
fn reserved_permits_are_for_tenants_that_run_nothing() {
    let queue = FairQueue::new(QueueOptions {
        reserve: Reserve::Permits(2),
        ..options(4)
    });
    let _busy = [start(&queue, "busy"), start(&queue, "busy")];
    let _flood = wait(&queue, "busy");
    let _first = start(&queue, "calm");
    let _second = wait(&queue, "calm");
    let _last = start(&queue, "third");
    let _beyond = wait(&queue, "fourth");
    assert_eq!((queue.stats().running, queue.stats().waiting), (4, 3));
}

#[test]
fn each_tenant_can_have_one_permit_beside_the_shared_ones() {
    let queue = FairQueue::new(QueueOptions {
        reserve: Reserve::OnePerTenant,
        ..options(1)
    });
    let [_a1, _b1, _c1, a2] = ["a", "b", "c", "a"].map(|tenant| start(&queue, tenant));
    let [mut a3, mut b2] = ["a", "b"].map(|tenant| wait(&queue, tenant));
    let _d1 = start(&queue, "d");
    drop(a2);
    assert!(a3.poll().is_none() && b2.poll().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_refuses_only_its_tenant_and_names_the_limit() {
    let queue = FairQueue::new(QueueOptions {
        max_running_per_tenant: Bound::fixed(1),
        max_waiting_per_tenant: Bound::set_by("max_waiting", 2),
        ..options(2)
    });
    let _running = start(&queue, "busy");
    let _waiting = [wait(&queue, "busy"), wait(&queue, "busy")];
    assert_eq!(
        queue.acquire("busy", None).await.unwrap_err().to_string(),
        "too many requests of this tenant are waiting on this node (the limit is 2, from max_waiting); retry later"
    );
    let _other = start(&queue, "calm");
    let stats = queue.stats();
    assert_eq!((stats.running, stats.waiting, stats.refused), (2, 2, 1));
}

#[tokio::test(start_paused = true)]
async fn a_timeout_names_the_limit_that_was_reached() {
    let queue = FairQueue::new(options(2));
    let own = Bound::set_by("max_own", 1);
    let soon = || Some(Instant::now() + SLOW);
    let _first = queue.acquire_within("a", own, soon()).await.unwrap();
    let error = queue.acquire_within("a", own, soon()).await.unwrap_err();
    assert_eq!(error, QueueError::TenantBusy("requests", own));
    let _second = start(&queue, "b");
    let error = queue.acquire("b", soon()).await.unwrap_err();
    assert_eq!(
        error,
        QueueError::NodeBusy("requests", Bound::set_by("max_all", 2))
    );
    assert_eq!((queue.stats().waiting, queue.stats().timed_out), (0, 2));
}

#[test]
fn a_raised_limit_starts_the_requests_that_wait() {
    let queue = FairQueue::new(options(9));
    let request = |max| Request(Box::pin(queue.acquire_within("a", Bound::fixed(max), None)));
    let _first = request(1).poll().unwrap();
    let mut second = request(1);
    let mut third = request(2);
    assert!(second.poll().is_none() && third.poll().is_none());
    assert!(second.poll().is_some());
}

#[test]
fn a_canceled_request_passes_its_permit_on_and_idle_tenants_are_forgotten() {
    let queue = FairQueue::new(options(1));
    let running = start(&queue, "a");
    let [while_waiting, after_its_start, mut last] = ["b", "c", "d"].map(|tenant| wait(&queue, tenant));
    drop(while_waiting);
    drop(running);
    assert!(last.poll().is_none());
    drop(after_its_start);
    drop(last.poll().unwrap());
    assert!(queue.0.lock().is_empty());
    assert_eq!((queue.stats().running, queue.stats().waiting), (0, 0));
}
