//! The dashboards of ConfigMaps.

use quorate_api::Grant;
use quorate_config::{NamespaceTenant, OperatorConfig};
use quorate_dashboards_api::DashboardApi as _;
use quorate_operator::ReadOnlyDashboards;
use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::object;

fn dashboard(uid: &str, title: &str) -> String {
    json!({"uid": uid, "title": title, "panels": []}).to_string()
}

fn config_map(name: &str, data: Value) -> Value {
    object(
        "ConfigMap",
        name,
        &json!({"grafana_dashboard": "1"}),
        json!({"data": data}),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_follow_their_config_maps_and_spare_what_users_have_stored() {
    let server = ApiServer::start();
    let mut config = OperatorConfig::default();
    let node = Node::start(&server, &[("*", "a")], |own| {
        own.operator.dashboard_selector = "grafana_dashboard=1".into()
    });
    let namespace = "*".into();
    let tenant = "a".into();
    config.namespaces.0.push(NamespaceTenant { namespace, tenant });
    config.dashboard_selector = "grafana_dashboard=1".into();
    let ann = Grant {
        who: "user ann".into(),
        is_admin: true,
        reads_all: true,
        from: None,
        tenant: "a".into(),
    };
    let users = ReadOnlyDashboards::new(node.dashboards.clone(), &config);
    users.save(&ann, &dashboard("own", "Own"), None).await.unwrap();
    server.put(&config_map(
        "shop/a",
        json!({"x.json": dashboard("x", "X"), "y.json": dashboard("y", "Y"), "z.url": "u"}),
    ));
    server.put(&config_map(
        "shop/b",
        json!({"own.json": dashboard("own", "Theirs")}),
    ));
    server.put(&config_map(
        "shop/c",
        json!({"h.json": dashboard("quorate-hosts", "Hosts")}),
    ));
    node.lead();
    node.await_problem("a", "those of the standard dashboards");
    let own = "own Own by user ann";
    await_eq(
        || node.dashboards.shown(),
        [own, "x X by ConfigMap shop/a", "y Y by ConfigMap shop/a"],
    );
    node.await_problem("a", "ConfigMap shop/a: data.z.url: it has no effect");
    node.await_problem("a", "user ann has stored a dashboard with the uid own");
    let edited = users.save(&ann, &dashboard("x", "Mine"), None).await;
    let deleted = users.delete(&ann, "y", None).await;
    for error in [edited.unwrap_err(), deleted.unwrap_err()] {
        assert!(error.message.contains("in the ConfigMap shop/a"), "{error}");
    }

    server.put(&config_map(
        "shop/a",
        json!({"x.json": "{", "z.json": dashboard("z", "Z")}),
    ));
    node.await_problem("a", "data.x.json: the dashboard is not valid JSON");
    await_eq(|| node.dashboards.shown().len(), 4);
    let moved = config_map("pay/first", json!({"y.json": dashboard("y", "Y")}));
    server.put(&moved);
    server.put(&config_map("shop/a", json!({"x.json": dashboard("x", "X2")})));
    await_eq(
        || node.dashboards.shown(),
        [own, "x X2 by ConfigMap shop/a", "y Y by ConfigMap pay/first"],
    );
    server.delete(&moved);
    await_eq(|| node.dashboards.shown(), [own, "x X2 by ConfigMap shop/a"]);
    // A runtime can't be dropped in a task.
    tokio::task::spawn_blocking(move || drop(node)).await.unwrap();
}
