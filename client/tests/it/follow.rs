//! Strategies, and endpoints that follow the membership, against scripted servers.

use crate::fake::Fake;
use quorate_client::balance::{Policy, Strategy};
use quorate_client::{Client, Series};
use quorate_proto::v1::NodeEndpoint;
use std::time::{Duration, Instant};

fn sample(number: i64) -> Vec<Series> {
    vec![Series::new("up").sample(number, 1.0)]
}

fn stored(fake: &Fake) -> usize {
    fake.state.lock().unwrap().stored.len()
}

fn following(seed: &Fake) -> Client {
    let builder = Client::builder().endpoint(&seed.address).policy(Policy::Weighted);
    builder
        .follow_membership(Duration::from_millis(100))
        .connect()
        .unwrap()
}

/// Makes all `fakes` list each other as members with these weights, where weight 0 means draining. Waits until the
/// client has learned the list.
async fn announce(client: &Client, fakes: &[(&Fake, f64)]) {
    let node = |(id, (fake, weight)): (u64, &(&Fake, f64))| NodeEndpoint {
        id,
        grpc: fake.address.clone(),
        weight: weight.max(1.0),
        active: *weight > 0.0,
    };
    let nodes: Vec<NodeEndpoint> = (1..).zip(fakes).map(node).collect();
    for (fake, _) in fakes {
        fake.state.lock().unwrap().members.clone_from(&nodes);
    }
    let active = nodes.into_iter().filter(|node| node.active);
    let active: Vec<String> = active.map(|node| node.grpc).collect();
    let deadline = Instant::now() + Duration::from_secs(20);
    while client.members() != active {
        assert!(Instant::now() < deadline, "{:?}", client.members());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn calls_go_to_new_nodes_and_skip_draining_ones() {
    let seed = Fake::start([]);
    let second = Fake::start([]);
    let third = Fake::start([]);
    let client = following(&seed);
    announce(&client, &[(&seed, 0.0), (&second, 1.0), (&third, 1.0)]).await;
    for number in 0..40 {
        client.write(sample(number)).await.unwrap();
    }
    assert_eq!(stored(&seed), 0);
    assert!(stored(&second) > 0 && stored(&third) > 0);
    assert!(client.endpoints().eq([seed.address.as_str()]));

    drop((second, third));
    client.write(sample(40)).await.unwrap();
    assert_eq!(stored(&seed), 1, "the given endpoints are the last resort");
}

#[tokio::test]
async fn a_write_stream_leaves_a_draining_node() {
    let first = Fake::start([]);
    let second = Fake::start([]);
    let client = following(&first);
    announce(&client, &[(&first, 1.0)]).await;
    let stream = client.write_stream(8);
    stream.send(sample(0)).await.unwrap().await.unwrap();
    announce(&client, &[(&first, 0.0), (&second, 1.0)]).await;
    for number in 1..=10 {
        stream.send(sample(number)).await.unwrap().await.unwrap();
    }
    stream.close().await;
    assert_eq!((stored(&first), stored(&second)), (1, 10));
}

#[tokio::test]
async fn least_loaded_avoids_a_slow_endpoint() {
    let fast = Fake::start([]);
    let slow = Fake::start([]);
    slow.state.lock().unwrap().write_delay = Duration::from_secs(1);
    let builder = Client::builder().endpoints([&fast.address, &slow.address]);
    let client = builder.strategy(Strategy::LeastLoaded).connect().unwrap();
    for number in 0..50 {
        client.write(sample(number)).await.unwrap();
    }
    assert!(stored(&slow) <= 3, "{}", stored(&slow));
}
