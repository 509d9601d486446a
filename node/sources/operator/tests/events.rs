//! Events as log lines, and what is written to Kubernetes about refused objects.

use quorate_proto::ErrorCode;
use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{object, pod_monitor};

fn back_off(name: &str, count: u64, time: &str) -> Value {
    let about =
        json!({"kind": "Pod", "namespace": "shop", "name": "cart", "fieldPath": "spec.containers{web}"});
    let rest = json!({
        "involvedObject": about, "type": "Warning", "reason": "BackOff", "message": "Again\n", "count": count,
        "lastTimestamp": time, "source": {"component": "kubelet", "host": "n1"},
    });
    let mut event = object("Event", &format!("shop/{name}"), &json!({}), rest);
    event["metadata"]["uid"] = name.into();
    event["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    event
}

/// Returns, for each stored line, the seconds since the event's creation and the event's count.
fn stored(node: &Node) -> Vec<String> {
    let shown = |line: &quorate_line::Line| {
        let (_, count) = line.metadata.iter().find(|(name, _)| &**name == "count").unwrap();
        format!("{}s x{count}", line.time_ns / 1_000_000_000 - 1_577_836_800)
    };
    node.lines.all.lock().iter().map(shown).collect()
}

#[test]
fn each_occurrence_is_stored_once_through_an_outage_and_a_change_of_the_leader() {
    let server = ApiServer::start();
    server.put(&back_off("a", 1, "2020-01-01T00:00:01Z"));
    let node = Node::start(&server, &[], |config| config.operator.store_events = true);
    node.lead();
    await_eq(|| stored(&node), ["1s x1"]);
    let line = node.lines.all.lock()[0].clone();
    let show = |pairs: &[quorate_line::Label]| {
        Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
    };
    assert_eq!(
        [
            line.text.clone(),
            show(line.stream.labels()),
            show(&line.metadata)
        ],
        [
            "Pod shop/cart: BackOff: Again",
            "job=kubernetes-events kind=Pod namespace=shop service_name=kubernetes-events type=Warning",
            "name=cart reason=BackOff count=1 source=kubelet node=n1 container=web level=warn detected_level=warn",
        ]
    );

    *node.lines.error.lock() = Some(ErrorCode::Overloaded);
    server.put(&back_off("a", 2, "2020-01-01T00:00:02Z"));
    node.await_problem("default", "can't store events: not now");
    *node.lines.error.lock() = None;
    await_eq(|| stored(&node), ["1s x1", "2s x2"]);

    // The new leader finds an event that equals a stored one, and one with an impossible time.
    *node.lines.error.lock() = Some(ErrorCode::Overloaded);
    server.put(&back_off("b", 2, "2020-01-01T00:00:02Z"));
    node.await_problem("default", "can't store events");
    node.set_lead(false);
    await_eq(|| node.problems("default"), [""; 0]);
    server.put(&back_off("c", 3, "2200-01-01T00:00:00Z"));
    *node.lines.error.lock() = None;
    node.lead();
    await_eq(|| stored(&node), ["1s x1", "2s x2", "0s x3", "2s x2"]);
    assert_eq!(node.metric("quorate_operator_failures"), Some(0));
}

#[test]
fn the_events_of_one_second_are_in_the_order_of_their_versions() {
    let server = ApiServer::start();
    for count in 1..=20 {
        // Neither the events' names nor the fractional seconds of their times are in the order of their versions.
        let time = format!("2020-01-01T00:00:01.{:06}Z", count * 7 % 20);
        server.put(&back_off(&format!("e{}", count * 7 % 20), count, &time));
    }
    let node = Node::start(&server, &[], |config| config.operator.store_events = true);
    node.lead();
    await_eq(
        || stored(&node),
        Vec::from_iter((1..=20).map(|count| format!("1s x{count}"))),
    );
}

#[test]
fn a_refusal_is_an_event_and_a_binding_until_the_object_is_mended() {
    let server = ApiServer::start();
    let mut monitor = pod_monitor("shop/m", json!({"interval": "soon"}), json!({}));
    monitor["metadata"]["uid"] = "u1".into();
    monitor["status"] = json!({"bindings": [{"name": "prometheus"}]});
    server.put(&monitor);
    server.put(&pod_monitor("shop/right", json!({}), json!({})));
    server.answer("events", 403);
    let node = Node::start(&server, &[("*", "default")], |config| {
        config.operator.write_status = true
    });
    node.lead();
    node.await_problem("default", "can't write the status of PodMonitor shop/m");
    server.answer("events", 200);
    await_eq(
        || {
            (
                server.all("events").len(),
                node.metric("quorate_operator_failures"),
            )
        },
        (1, Some(0)),
    );
    let event = &server.all("events")[0];
    let [mut refused, right] = <[Value; 2]>::try_from(server.all("podmonitors")).unwrap();
    assert_eq!(
        (&event["involvedObject"]["uid"], &event["type"]),
        (&json!("u1"), &json!("Warning"))
    );
    assert_eq!(event["message"], node.problems("default")[0]);
    let condition = &refused["status"]["bindings"][1]["conditions"][0];
    assert_eq!(
        (&condition["status"], &condition["message"]),
        (&json!("False"), &event["message"])
    );
    assert!(right["status"].is_null());

    refused["spec"]["podMetricsEndpoints"][0]["interval"] = "1m".into();
    server.put(&refused);
    await_eq(
        || server.all("podmonitors")[0]["status"].take(),
        monitor["status"].take(),
    );
    assert_eq!(server.all("events").len(), 1);
}
