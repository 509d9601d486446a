//! Tests the objects of the Prometheus Operator on a real node. The tests of individual fields and of failures are in
//! `node/sources/operator/tests`.

use std::time::{Duration, Instant};

use super::kubernetes::ApiServer;
use super::*;
use crate::support::{assert_contains, get, wait_until};

const GROUP: &str = "/apis/monitoring.coreos.com/v1";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// A node that maps all namespaces to the default tenant, and trusts `monitoring`.
fn start(cluster: &Value, token: &str) -> Node {
    let dir = tempfile::tempdir().unwrap();
    let kubeconfig = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": token}}],
    });
    let path = dir.path().join("kubeconfig");
    std::fs::write(&path, kubeconfig.to_string()).unwrap();
    let store = dir.path().join("store");
    let key = dir.path().join("key");
    std::fs::create_dir(&store).unwrap();
    std::fs::write(&key, crate::backup::KEY).unwrap();
    let config = json!({"store": {"url": store, "key_file": key}});
    std::fs::write(dir.path().join("store.yaml"), config.to_string()).unwrap();
    let settings = [
        ("QUORATE_STORE_URL", store.to_str().unwrap()),
        ("QUORATE_STORE_KEY_FILE", key.to_str().unwrap()),
        ("QUORATE_BACKUP_INTERVAL", "0s"),
        ("QUORATE_OPERATOR_KUBECONFIG_FILE", path.to_str().unwrap()),
        ("QUORATE_OPERATOR_NAMESPACES", "*=default"),
        ("QUORATE_OPERATOR_TRUSTED_NAMESPACES", "monitoring"),
        ("QUORATE_OPERATOR_DASHBOARD_SELECTOR", "grafana_dashboard=1"),
        ("QUORATE_OPERATOR_STORE_EVENTS", "true"),
        ("QUORATE_OPERATOR_WRITE_STATUS", "true"),
        ("QUORATE_OPERATOR_SCRAPE_INTERVAL", "1s"),
        ("QUORATE_OPERATOR_SECRET_REFRESH_INTERVAL", "1s"),
    ];
    Node::start_in(dir, &settings)
}

fn start_with(server: &ApiServer, token: &str) -> Node {
    let authority = server.dir.path().join("certs/apiserver.crt");
    start(
        &json!({"server": server.url, "certificate-authority": authority}),
        token,
    )
}

/// Starts a target that accepts only the token `new`, and returns its address.
fn target() -> String {
    serve(|_, head| {
        if head.contains("Bearer new") {
            (200, "text/plain", "answer 42\n".into())
        } else {
            (401, "text/plain", String::new())
        }
    })
}

/// Returns an object of this kind, with the name `app` in the namespace `shop`.
fn custom(kind: &str, spec: &Value) -> Value {
    let metadata = json!({"namespace": "shop", "name": "app"});
    json!({"apiVersion": "monitoring.coreos.com/v1", "kind": kind, "metadata": metadata, "spec": spec})
}

/// Returns a monitor's endpoint that scrapes `target` instead of the pods, with the token from the Secret `login`.
fn endpoint(target: &str) -> Value {
    json!({
        "authorization": {"credentials": {"name": "login", "key": "token"}},
        "relabelings": [{"targetLabel": "__address__", "replacement": target}],
    })
}

fn rule() -> Value {
    let rules = json!([{"record": "twice", "expr": "2 * answer"}]);
    custom(
        "PrometheusRule",
        &json!({"groups": [{"name": "g", "interval": "1s", "rules": rules}]}),
    )
}

/// The number of rules that are copies of PrometheusRules.
fn count_rules(node: &Node) -> usize {
    let groups = data(node.http(), "/api/v1/rules", &[])["groups"].take();
    let copies = groups
        .as_array()
        .unwrap()
        .iter()
        .filter(|group| group["file"].as_str().unwrap().starts_with("kubernetes:"));
    copies.map(|group| group["rules"].as_array().unwrap().len()).sum()
}

#[test]
fn monitors_are_scraped_with_rotated_secrets_and_copied_rules_are_read_only() {
    static TOKEN: Mutex<&str> = Mutex::new("b2xk");
    let monitor = custom(
        "PodMonitor",
        &json!({"podMetricsEndpoints": [endpoint(&target())]}),
    );
    let server = serve(move |path, head| {
        let pod = json!({"metadata": {"namespace": "shop", "name": "p"}, "spec": {"containers": [{}]}, "status": {"podIP": "p.invalid"}});
        let body = match path.rsplit('/').next().unwrap() {
            _ if head.contains("watch=true") => return (200, "application/json", String::new()),
            "login" => json!({"data": {"token": *TOKEN.lock()}}),
            "podmonitors" => json!({"items": [monitor]}),
            "prometheusrules" => json!({"items": [rule()]}),
            "pods" => json!({"items": [pod]}),
            _ => json!({"items": []}),
        };
        (200, "application/json", body.to_string())
    });
    let node = start(&json!({"server": format!("http://{server}")}), "t");
    node.await_words("scrape targets --job podMonitor/shop/app/0", "401");
    *TOKEN.lock() = "bmV3";
    wait_for("the recorded series", || {
        query(node.http(), "twice{job='shop/app', pod='p'}").pop()
    });

    node.write(
        "own.yml",
        "groups: [{name: own, rules: [{record: one, expr: '1'}]}]",
    );
    for words in [
        "rules delete kubernetes:shop/app",
        "rules apply own.yml --namespace kubernetes:shop/app",
    ] {
        let said = node.run(words).unwrap_err();
        assert_contains!(said, "change or delete the PrometheusRule shop/app");
    }
    let said = node.run("rules apply own.yml --prune").unwrap();
    assert!(!said.contains("shop/app"), "{said}");
    assert_eq!(count_rules(&node), 1);
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_objects_of_a_real_api_server_are_followed() {
    let server = ApiServer::start();
    let target = target();
    let node = start_with(&server, "scraper");
    server.add_pod("shop", "ground", "192.0.2.1");
    server.create(
        "/api/v1/namespaces/shop/services",
        &json!({"metadata": {"name": "app"}, "spec": {"ports": [{"port": 80}]}}),
    );
    server.create(
        "/api/v1/namespaces/shop/secrets",
        &json!({"metadata": {"name": "login"}, "stringData": {"token": "new"}}),
    );
    node.await_words("scrape targets", "the account needs `list` and `watch`");

    let rules = json!([
        {"apiGroups": ["monitoring.coreos.com"], "resources": ["*"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["pods", "services", "endpoints", "nodes", "persistentvolumeclaims", "configmaps", "events"], "verbs": ["list", "watch"]},
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]},
    ]);
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let metadata = json!({"name": "scraper"});
    server.create(
        &format!("{rbac}/clusterroles"),
        &json!({"metadata": metadata, "rules": rules}),
    );
    let role = json!({"kind": "ClusterRole", "name": "scraper"});
    let user = json!({"kind": "User", "name": "scraper"});
    server.create(
        &format!("{rbac}/clusterrolebindings"),
        &json!({"metadata": metadata, "roleRef": role, "subjects": [user]}),
    );
    for kind in ["ServiceMonitor", "PrometheusRule"] {
        define(&server, kind, "v1");
    }
    await_problems(&node, &["doesn't know the kind PodMonitor"]);

    let monitor = custom(
        "ServiceMonitor",
        &json!({"selector": {}, "endpoints": [endpoint(&target)]}),
    );
    server.create(&format!("{GROUP}/namespaces/shop/servicemonitors"), &monitor);
    server.create(&format!("{GROUP}/namespaces/shop/prometheusrules"), &rule());
    let series = "twice{job='app', namespace='shop', service='app', pod='app', container='c'}";
    wait_for("the recorded series", || query(node.http(), series).pop());

    let began = Instant::now();
    server.send("DELETE", "/api/v1/namespaces/shop/endpoints/app", "");
    server.send(
        "DELETE",
        &format!("{GROUP}/namespaces/shop/prometheusrules/app"),
        "",
    );
    wait_until("the end of the target and the rule", || {
        let targets = data(node.http(), "/api/v1/targets", &[]);
        targets["activeTargets"] == json!([]) && count_rules(&node) == 0
    });
    assert!(began.elapsed() < Duration::from_secs(5));
}

/// Adds a CustomResourceDefinition that allows any field.
fn define(server: &ApiServer, kind: &str, version: &str) {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let spec = json!({
        "group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
        "versions": [{"name": version, "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}}],
    });
    server.create(
        DEFINITIONS,
        &json!({"metadata": {"name": format!("{plural}.monitoring.coreos.com")}, "spec": spec}),
    );
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_routes_dashboards_and_refusals_pass_between_a_real_api_server_and_a_node() {
    static NOTIFIED: Mutex<usize> = Mutex::new(0);
    let hook = serve(|_, _| {
        *NOTIFIED.lock() += 1;
        (200, "text/plain", String::new())
    });
    let server = ApiServer::start();
    server.add_pod("shop", "ground", "192.0.2.1");
    for (kind, version) in [
        ("AlertmanagerConfig", "v1alpha1"),
        ("PrometheusRule", "v1"),
        ("Probe", "v1"),
    ] {
        define(&server, kind, version);
    }
    let node = start_with(&server, "admin");
    let create = |version: &str, kind: &str, spec: Value| {
        let mut object = custom(kind, &spec);
        object["apiVersion"] = format!("monitoring.coreos.com/{version}").into();
        let path = format!(
            "/apis/monitoring.coreos.com/{version}/namespaces/shop/{}s",
            kind.to_lowercase()
        );
        server.create(&path, &object);
    };
    server.create(
        "/api/v1/namespaces/shop/secrets",
        &json!({"metadata": {"name": "hook"}, "stringData": {"url": format!("http://{hook}\n")}}),
    );
    let receiver = json!({"name": "team", "webhookConfigs": [{"urlSecret": {"name": "hook", "key": "url"}}]});
    let route = json!({"receiver": "team", "groupWait": "0s"});
    create(
        "v1alpha1",
        "AlertmanagerConfig",
        json!({"route": route, "receivers": [receiver]}),
    );
    let rules = json!([{"alert": "Always", "expr": "vector(1)", "labels": {"namespace": "shop"}}]);
    create(
        "v1",
        "PrometheusRule",
        json!({"groups": [{"name": "g", "interval": "1s", "rules": rules}]}),
    );
    create("v1", "Probe", json!({"prober": {"url": "prober"}}));
    let dashboard = json!({"uid": "shop", "title": "Shop", "panels": []}).to_string();
    let metadata = json!({"name": "boards", "labels": {"grafana_dashboard": "1"}});
    server.create(
        "/api/v1/namespaces/shop/configmaps",
        &json!({"metadata": metadata, "data": {"a.json": dashboard}}),
    );

    wait_until("the notification", || *NOTIFIED.lock() > 0);
    assert_contains!(node.run("alerts route namespace=shop").unwrap(), "shop/app/team");
    assert_contains!(
        get(node.http(), "/alertmanager/api/v2/receivers", &[]).1,
        "shop/app/team"
    );
    let status = get(node.http(), "/alertmanager/api/v2/status", &[]).1;
    for shown in [node.run("alerts config show").unwrap(), status] {
        assert_contains!(shown, "shop/app/team");
        assert!(
            !shown.contains(&hook.to_string()) && !shown.contains("no receivers"),
            "{shown}"
        );
    }
    node.await_words("dashboards list", "ConfigMap shop/boards");
    assert_contains!(
        node.run("dashboards delete shop").unwrap_err(),
        "in the ConfigMap shop/boards"
    );
    node.run("backup create").unwrap();
    let restored = node.run("backup restore --config=store.yaml --kind dashboards --to-tenant copy");
    assert_contains!(restored.unwrap(), "it is the copy of a ConfigMap");
    // The Kubernetes Event about the Probe is stored as a log line.
    node.await_words(
        r#"logs search {job="kubernetes-events",kind="Probe"}"#,
        "InvalidConfiguration: Probe shop/app is not",
    );
    wait_until("the status of the Probe", || {
        let probe = server.send("GET", &format!("{GROUP}/namespaces/shop/probes/app"), "");
        probe.contains("spec.targets: expected")
    });
    server.send("DELETE", "/api/v1/namespaces/shop/configmaps/boards", "");
    wait_until("the end of the dashboard", || {
        !node.run("dashboards list").unwrap().contains("Shop")
    });
}

/// Waits until `quorate scrape targets` has these warnings and no others.
fn await_problems(node: &Node, expected: &[&str]) {
    wait_for(&format!("the warnings {expected:?}"), || {
        std::thread::sleep(Duration::from_millis(200));
        let said = node.run("scrape targets").ok()?;
        (said.matches("warning:").count() == expected.len()
            && expected.iter().all(|words| said.contains(words)))
        .then_some(())
    });
}

/// The test creates no Service with endpoints, so the node loads the objects but scrapes nothing.
#[test]
#[ignore = "needs programs from conda-forge, and the manifests of kube-prometheus in QUORATE_KUBE_PROMETHEUS_DIR"]
fn manual_a_node_takes_the_objects_of_kube_prometheus() {
    let folder = std::path::PathBuf::from(std::env::var("QUORATE_KUBE_PROMETHEUS_DIR").unwrap());
    let files = |folder: &std::path::Path| {
        let paths = std::fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        paths
            .filter(|path| path.is_file())
            .map(|path| std::fs::read_to_string(path).unwrap())
            .collect::<Vec<_>>()
    };
    let server = ApiServer::start();
    server.create("/api/v1/namespaces", &json!({"metadata": {"name": "monitoring"}}));
    for definition in files(&folder.join("setup")) {
        server.send("POST", DEFINITIONS, &definition);
    }
    let node = start_with(&server, "admin");
    let mut jobs = 0;
    let mut rules = 0;
    await_problems(&node, &[]);
    for text in files(&folder) {
        let object: Value = serde_saphyr::from_str(&text).unwrap();
        let count = |list: &Value| list.as_array().map_or(0, Vec::len);
        jobs += count(&object["spec"]["endpoints"]);
        rules += object["spec"]["groups"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|group| count(&group["rules"]))
            .sum::<usize>();
        let plural = format!("{}s", object["kind"].as_str().unwrap().to_lowercase());
        server.send("POST", &format!("{GROUP}/namespaces/monitoring/{plural}"), &text);
    }
    assert!(jobs > 0 && rules > 0);
    wait_for("all jobs and rules", || {
        let pools = data(node.http(), "/api/v1/scrape_pools", &[]);
        (pools["scrapePools"].as_array()?.len() == jobs && count_rules(&node) == rules).then_some(())
    });
    await_problems(&node, &[]);
    println!("{jobs} jobs and {rules} rules");
}
