//! PrometheusRules.

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::custom;

fn rule(name: &str, group: &str, expr: impl Into<Value>) -> Value {
    let rules = json!([{"alert": "A", "expr": expr.into()}]);
    custom(
        "PrometheusRule",
        name,
        json!({"groups": [{"name": group, "rules": rules}]}),
    )
}

/// Returns the tenant, the name and the first expression of each rule namespace in the ruler.
fn stored(node: &Node) -> Vec<String> {
    let all = node.rules.0.lock();
    all.iter()
        .map(|((tenant, namespace), groups)| format!("{tenant} {namespace} {}", groups[0].rules[0].expr))
        .collect()
}

#[test]
fn the_leader_copies_rules_and_a_bad_one_keeps_its_last_version() {
    let server = ApiServer::start();
    for object in [
        rule("shop/a", "g", 1),
        rule("shop/big", "refused", 1),
        rule("pay/b", "g", "up"),
        rule("stray/c", "g", 1),
    ] {
        server.put(&object);
    }
    let node = Node::start(&server, &[("shop", "a"), ("pay", "b")], |_| {});
    node.await_problem("default", "namespace stray");
    assert_eq!(stored(&node), [""; 0]);
    node.lead();
    await_eq(
        || stored(&node),
        ["a kubernetes:shop/a 1", "b kubernetes:pay/b up"],
    );
    node.await_problem(
        "a",
        "PrometheusRule shop/big is refused (if an earlier version is still loaded, it stays in force): too many rules",
    );

    server.put(&rule("shop/a", "g", "sum("));
    server.put(&rule("shop/d", "g", 4));
    server.delete(&rule("pay/b", "g", "up"));
    await_eq(
        || stored(&node),
        ["a kubernetes:shop/a 1", "a kubernetes:shop/d 4"],
    );
    node.await_problem("a", "\"A\": could not parse expression");
}

#[test]
fn nothing_is_deleted_without_a_complete_list() {
    let run = |status| {
        let server = ApiServer::start();
        server.put(&rule("shop/kept", "g", 1));
        server.answer("prometheusrules", status);
        let node = Node::start(&server, &[("*", "a")], |_| {});
        let mut group = quorate_alerting::rules::RuleGroup::default();
        group.rules.push(Default::default());
        for namespace in ["by-hand", "kubernetes:shop/gone"] {
            node.rules
                .0
                .lock()
                .insert(("a".into(), namespace.into()), vec![group.clone()]);
        }
        node.lead();
        node.await_problem(
            "a",
            if status == 404 {
                "CustomResourceDefinition"
            } else {
                "can't watch"
            },
        );
        // Wait for the next attempt. By then, the leader has long since seen the failure.
        let requests = server.requests();
        await_eq(|| server.requests() > requests, true);
        assert_eq!(
            stored(&node),
            ["a by-hand ", "a kubernetes:shop/gone "],
            "{status}"
        );
        server.answer("prometheusrules", 200);
        await_eq(|| stored(&node), ["a by-hand ", "a kubernetes:shop/kept 1"]);
    };
    std::thread::scope(|scope| {
        for status in [403, 404, 503] {
            scope.spawn(move || run(status));
        }
    });
}

#[test]
fn large_objects_are_listed_in_smaller_pages() {
    let server = ApiServer::start();
    for at in 0..60 {
        server.put(&rule(&format!("shop/r{at}"), "g", 1));
    }
    let node = Node::start(&server, &[("*", "a")], |config| {
        config.scrape.max_body_bytes.0 = 2_000
    });
    node.lead();
    await_eq(|| stored(&node).len(), 60);
}

#[test]
fn a_new_leader_with_a_silent_watch_undoes_nothing() {
    let server = ApiServer::start();
    let path = "/apis/monitoring.coreos.com/v1/prometheusrules";
    server.put(&rule("shop/edited", "g", 1));
    server.put(&rule("shop/same", "g", 1));
    let [former, next] = [(); 2].map(|()| Node::start(&server, &[("*", "a")], |_| {}));
    await_eq(|| server.watches().iter().filter(|it| *it == path).count(), 2);
    server.stall(path);
    former.lead();
    await_eq(|| stored(&former).len(), 2);

    // The former leader has copied an edit and a new object. The next leader hasn't seen either of them yet.
    let mut groups = former.rules.0.lock().values().next().unwrap().clone();
    drop(former);
    groups[0].rules[0].expr = "2".into();
    for name in ["shop/edited", "shop/new"] {
        server.put(&rule(name, "g", 2));
        next.rules
            .0
            .lock()
            .insert(("a".into(), format!("kubernetes:{name}")), groups.clone());
    }
    next.lead();
    // All changes of one pass of the copier are made in one request. So when the missing copy appears, the pass is
    // over.
    let expected = [
        "a kubernetes:shop/edited 2",
        "a kubernetes:shop/new 2",
        "a kubernetes:shop/same 1",
    ];
    await_eq(|| stored(&next), expected);

    server.resume();
    server.delete(&rule("shop/new", "g", 2));
    await_eq(|| stored(&next), [expected[0], expected[2]]);
}

#[test]
fn copies_of_namespaces_that_are_left_out_or_given_to_another_tenant_go() {
    let server = ApiServer::start();
    let node = Node::start(&server, &[("shop", "b"), ("*", "a")], |config| {
        config.operator.watched_namespaces.0 = vec!["shop".into()];
    });
    let mut group = quorate_alerting::rules::RuleGroup::default();
    group.rules.push(Default::default());
    for name in ["shop/moved", "pay/unwatched"] {
        server.put(&rule(name, "g", 1));
        node.rules
            .0
            .lock()
            .insert(("a".into(), format!("kubernetes:{name}")), vec![group.clone()]);
    }
    node.lead();
    await_eq(|| stored(&node), ["b kubernetes:shop/moved 1"]);
}

#[test]
fn empty_durations_and_unknown_keys_refuse_no_rule() {
    let server = ApiServer::start();
    let rules = json!([{"alert": "A", "expr": "up", "for": "", "future": 1}]);
    let spec = json!({"groups": [{"name": "g", "interval": "", "rules": rules}]});
    server.put(&custom("PrometheusRule", "shop/a", spec));
    let node = Node::start(&server, &[("*", "a")], |_| {});
    node.lead();
    await_eq(|| stored(&node), ["a kubernetes:shop/a up"]);
    await_eq(
        || node.problems("a"),
        ["PrometheusRule shop/a: unknown key `future`"],
    );
}

#[test]
fn an_alert_on_the_absence_of_a_job_that_only_a_trusted_monitor_scrapes_waits_for_that_job() {
    let server = ApiServer::start();
    let absent = r#"absent(up{job="kube-scheduler"} == 1)"#;
    for (name, alert) in [
        ("monitoring/a", "KubeSchedulerDown"),
        ("stack/a", "KubeSchedulerDown"),
        ("stack/b", "Other"),
    ] {
        let mut object = rule(name, "g", absent);
        object["spec"]["groups"][0]["rules"][0]["alert"] = alert.into();
        server.put(&object);
    }
    let modes = "kube_persistentvolumeclaim_access_mode";
    let mut filling_up = rule("stack/c", "g", format!("full unless {modes}"));
    filling_up["spec"]["groups"][0]["rules"][0]["alert"] = "KubePersistentVolumeFillingUp".into();
    server.put(&filling_up);
    let node = Node::start(&server, &[("*", "t")], |_| {});
    node.lead();
    let expected = [
        format!("t kubernetes:monitoring/a {absent}"),
        format!(
            "t kubernetes:stack/a ({absent}\n) and on () last_over_time(up{{job=\"kube-scheduler\"}}[1d])"
        ),
        format!("t kubernetes:stack/b {absent}"),
        format!("t kubernetes:stack/c (full unless {modes}\n) and on () last_over_time({modes}[1d])"),
    ];
    await_eq(|| stored(&node), expected);
}
