//! ServiceMonitors and PodMonitors.

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{custom, node, object, pod, pod_monitor, service};

const ALL: &[(&str, &str)] = &[("*", "default")];

#[test]
fn service_monitors_have_the_operators_jobs_and_labels_and_follow_changes() {
    let server = ApiServer::start();
    let mut cart = pod("shop/cart-1", &json!({"app.io/tier": "front"}), "192.0.2.1");
    let mut ended = pod("shop/cart-0", &json!({}), "192.0.2.9");
    ended["status"]["phase"] = "Succeeded".into();
    let labels = json!({"app": "cart", "team": "a", "role": "basket"});
    let objects = service("shop/cart", &labels, &["http"], &[&cart, &ended]);
    let others = service("shop/other", &json!({"app": "other"}), &["http"], &[&cart]);
    for it in objects
        .iter()
        .chain(&others)
        .chain([&cart, &ended, &node("n1", "192.0.2.100", "True")])
    {
        server.put(it);
    }
    let relabelings = json!([
        {"action": "Replace", "sourceLabels": ["__meta_kubernetes_node_label_zone"], "targetLabel": "zone"},
        {"action": "Uppercase", "sourceLabels": ["service", "team"], "separator": "", "targetLabel": "loud"},
        {"targetLabel": "container", "replacement": ""},
    ]);
    let mut spec = json!({
        "selector": {"matchLabels": {"app": "cart"}},
        "jobLabel": "role", "targetLabels": ["team", "absent"], "podTargetLabels": ["app.io/tier"],
        "attachMetadata": {"node": true}, "sampleLimit": 5, "nativeHistogramMinBucketFactor": "1100m",
        "endpoints": [
            {"port": "http", "bearerTokenSecret": {"key": ""}, "tlsConfig": {"ca": {}, "cert": {}}},
            {"targetPort": 81, "scheme": "HTTPS", "path": "/m", "params": {"a": ["1"]}, "interval": "5s", "relabelings": relabelings},
        ],
    });
    server.put(&custom("ServiceMonitor", "shop/old", spec.clone()));
    spec["serviceDiscoveryRole"] = "EndpointSlice".into();
    server.put(&custom("ServiceMonitor", "shop/new", spec));
    let node = Node::start(&server, ALL, |_| {});
    let expected = [
        "http://192.0.2.1:80/metrics app_io_tier=front container=main endpoint=http instance=192.0.2.1:80 job=basket namespace=shop pod=cart-1 service=cart team=a",
        "https://192.0.2.1:81/m?a=1 app_io_tier=front endpoint=81 instance=192.0.2.1:81 job=basket loud=CARTA namespace=shop pod=cart-1 service=cart team=a",
    ];
    for job in ["serviceMonitor/shop/old/", "serviceMonitor/shop/new/"] {
        await_eq(|| node.lines("default", job), expected);
    }
    assert_eq!(
        node.scraper.jobs("default")[..2],
        ["serviceMonitor/shop/new/0", "serviceMonitor/shop/new/1"]
    );
    let targets = node.targets("default", "serviceMonitor/shop/old/");
    let times: Vec<_> = targets.iter().map(|it| (it.interval_ms, it.timeout_ms)).collect();
    assert_eq!(times, [(30_000, 10_000), (5_000, 5_000)]);
    assert_eq!(
        targets[0].discovered_labels["__meta_kubernetes_node_label_zone"],
        "z1"
    );
    assert_eq!(node.problems("default"), [""; 0]);

    // The targets must follow changes of the pod and of the Service, although neither change touches the Endpoints.
    cart["metadata"]["labels"]["app.io/tier"] = "back".into();
    server.put(&cart);
    await_eq(
        || {
            node.lines("default", "")
                .iter()
                .filter(|line| line.contains("tier=back"))
                .count()
        },
        4,
    );
    server.put(&object("Service", "shop/cart", &json!({}), json!({})));
    await_eq(|| node.targets("default", "").len(), 0);
    assert_eq!((server.watches().len(), server.lists().len()), (12, 12));
}

#[test]
fn pod_monitors_select_by_expressions_and_ports() {
    let server = ApiServer::start();
    server.put(&pod("shop/a", &json!({"app": "a", "canary": ""}), "192.0.2.1"));
    server.put(&pod("shop/b", &json!({"app": "b"}), "192.0.2.2"));
    server.put(&pod("shop/c", &json!({}), "192.0.2.3"));
    server.put(&pod("elsewhere/d", &json!({"app": "b"}), "192.0.2.4"));
    let cases = [
        (
            "in",
            json!({"key": "app", "operator": "In", "values": ["b", "x"]}),
            vec!["b"],
        ),
        (
            "not-in",
            json!({"key": "app", "operator": "NotIn", "values": ["b"]}),
            vec!["a", "c"],
        ),
        (
            "exists",
            json!({"key": "canary", "operator": "Exists"}),
            vec!["a"],
        ),
        (
            "lacks",
            json!({"key": "app", "operator": "DoesNotExist"}),
            vec!["c"],
        ),
    ];
    for (name, term, _) in &cases {
        server.put(&pod_monitor(
            &format!("shop/{name}"),
            json!({}),
            json!({"selector": {"matchExpressions": [term]}}),
        ));
    }
    let spec = json!({"selector": {"matchLabels": {"app": "a"}}, "podMetricsEndpoints": [{"port": "web"}, {"portNumber": 81}]});
    let monitor = custom("PodMonitor", "shop/ports", spec);
    server.put(&monitor);
    let node = Node::start(&server, ALL, |_| {});
    for (name, _, pods) in cases {
        await_eq(
            || node.pods("default", &format!("podMonitor/shop/{name}/0")),
            pods,
        );
    }
    let expected = [
        "http://192.0.2.1:80/metrics container=main endpoint=web instance=192.0.2.1:80 job=shop/ports namespace=shop pod=a",
        "http://192.0.2.1:81/metrics container=main instance=192.0.2.1:81 job=shop/ports namespace=shop pod=a",
    ];
    await_eq(|| node.lines("default", "podMonitor/shop/ports/"), expected);
    server.delete(&monitor);
    await_eq(|| node.scraper.jobs("default").len(), 4);

    server.answer("pods", 503);
    server.answer("podmonitors", 403);
    await_eq(|| node.metric("quorate_operator_failures"), Some(2));
    node.await_problem("default", "can't watch /api/v1/pods");
    assert_eq!(node.targets("default", "").len(), 5);
}

#[test]
fn a_monitor_gets_nothing_of_other_tenants() {
    let server = ApiServer::start();
    let foreign = pod("pay/p", &json!({"hidden": "x"}), "192.0.2.3");
    for it in [
        &pod("shop/s", &json!({}), "192.0.2.1"),
        &pod("stock/t", &json!({}), "192.0.2.2"),
        &foreign,
    ] {
        server.put(it);
    }
    service("shop/borrowed", &json!({}), &["web"], &[&foreign])
        .iter()
        .for_each(|it| server.put(it));
    server.put(&custom(
        "ServiceMonitor",
        "shop/all",
        json!({"endpoints": [{"port": "web"}], "podTargetLabels": ["hidden"]}),
    ));
    server.put(&object(
        "Secret",
        "pay/login",
        &json!({}),
        json!({"data": {"token": "aHVzaA=="}}),
    ));
    let none = json!({});
    let any = json!({"namespaceSelector": {"any": true}});
    let secret = |name: &str| json!({"bearerTokenSecret": {"name": name, "key": "token"}});
    for (name, endpoint, spec) in [
        ("shop/any", none.clone(), any.clone()),
        (
            "monitoring/any",
            json!({"tlsConfig": {"caFile": "/etc/quorate/scrape/ca.crt"}}),
            any.clone(),
        ),
        ("stray/any", none.clone(), any),
        (
            "shop/named",
            none.clone(),
            json!({"namespaceSelector": {"matchNames": ["pay"]}}),
        ),
        (
            "shop/file",
            json!({"bearerTokenFile": "/etc/quorate/scrape/token"}),
            none.clone(),
        ),
        (
            "monitoring/file",
            json!({"bearerTokenFile": "/no/such/token"}),
            none.clone(),
        ),
        ("shop/secret", secret("login"), none.clone()),
        ("shop/climbs", secret("../../pay/secrets/login"), none.clone()),
    ] {
        server.put(&pod_monitor(name, endpoint, spec));
    }
    let node = Node::start(
        &server,
        &[("shop", "a"), ("stock", "a"), ("pay", "b"), ("monitoring", "ops")],
        |_| {},
    );
    await_eq(|| node.pods("a", "podMonitor"), ["s", "t"]);
    await_eq(|| node.pods("ops", ""), ["s", "t", "p"]);
    await_eq(
        || node.lines("a", "serviceMonitor"),
        [
            "http://192.0.2.3:80/metrics endpoint=web instance=192.0.2.3:80 job=borrowed namespace=shop service=borrowed",
        ],
    );
    node.await_problem("a", "shop/named is not scraped: spec.namespaceSelector.matchNames: \"pay\" is no namespace of this tenant");
    node.await_problem(
        "a",
        "bearerTokenFile: only monitors in operator.trusted_namespaces",
    );
    node.await_problem("a", "Secret shop/login doesn't exist");
    node.await_problem("a", "expected the name of a Secret");
    node.await_problem("ops", "/no/such/token is outside of the folders");
    node.await_problem("default", "the objects of namespace stray are not used");
    assert_eq!(
        (node.problems("b").len(), node.scraper.jobs("default").len()),
        (0, 0)
    );
    let count = |state| {
        node.metric(&format!(
            "quorate_operator_objects{{kind=\"PodMonitor\",state=\"{state}\"}}"
        ))
    };
    assert_eq!(["used", "refused", "unmapped"].map(count), [2, 5, 1].map(Some));
}

#[test]
fn a_bad_monitor_is_named_and_stops_no_other() {
    let server = ApiServer::start();
    server.put(&pod("shop/s", &json!({}), "192.0.2.1"));
    let none = || json!({});
    let headers: Vec<Value> = (0..65)
        .map(|at| json!({"name": format!("s{at}"), "key": "k"}))
        .collect();
    let cases = [
        (
            json!({"relabelings": [{"regex": "("}]}),
            none(),
            "spec.podMetricsEndpoints[0].relabelings[0]: `regex`",
        ),
        (
            json!({"metricRelabelings": [{"targetLabel": "a"}, {"targetLabel": "a", "regex": "("}]}),
            none(),
            "[0].metricRelabelings[1]: `regex`",
        ),
        (
            json!({"scrapeTimeout": "1h"}),
            none(),
            "`scrapeTimeout` is longer than the default interval, operator.scrape_interval: 1h > ",
        ),
        (
            json!({"interval": "5s", "scrapeTimeout": "6s"}),
            none(),
            "`scrapeTimeout` is longer than `interval`: 6s > 5s",
        ),
        (json!({"relabelings": 7}), none(), "relabelings: expected a list"),
        (json!({"noProxy": "a"}), none(), "no_proxy needs proxy_url"),
        (
            json!({"proxyConnectHeader": {"X": headers}}),
            none(),
            "at most 64 Secrets",
        ),
        (
            none(),
            json!({"scrapeClass": "x"}),
            "scrape classes are not supported",
        ),
        (
            none(),
            json!({"selector": {"matchExpressions": [{"key": "a", "operator": "In"}]}}),
            "In needs at least one",
        ),
    ];
    for (at, (endpoint, spec, _)) in cases.iter().enumerate() {
        server.put(&pod_monitor(
            &format!("shop/bad-{at}"),
            endpoint.clone(),
            spec.clone(),
        ));
    }
    for at in 0..65 {
        server.put(&object(
            "Secret",
            &format!("shop/s{at}"),
            &none(),
            json!({"data": {"k": ""}}),
        ));
    }
    server.put(&custom("PodMonitor", "shop/empty", Value::Null));
    server.put(&custom(
        "PodMonitor",
        "shop/long",
        json!({"podMetricsEndpoints": vec![none(); 257]}),
    ));
    let odd = "\u{85}\u{7f}\u{2028}: \"null\" # \u{1f600}";
    for (name, created) in [("shop/older", "2020"), ("shop/newer", "2021")] {
        let endpoint = json!({"futureField": 1, "relabelings": [{"targetLabel": "odd", "replacement": odd}]});
        let mut monitor = pod_monitor(name, endpoint, none());
        monitor["metadata"]["creationTimestamp"] = created.into();
        server.put(&monitor);
    }
    server.answer("servicemonitors", 404);
    let node = Node::start(&server, ALL, |config| config.operator.max_jobs_per_tenant = 1);
    await_eq(|| node.pods("default", ""), ["s"]);
    assert_eq!(
        node.targets("default", "podMonitor/shop/older/0")[0].labels["odd"],
        odd
    );
    for words in cases.iter().map(|case| case.2).chain([
        "shop/empty is not scraped: spec: expected a mapping",
        "a monitor may have at most 256",
        "shop/older: spec.podMetricsEndpoints[0].futureField: this field is unknown",
        "shop/newer is not scraped: the tenant would have more than operator.max_jobs_per_tenant=1",
        "Kubernetes doesn't know the kind ServiceMonitor",
    ]) {
        node.await_problem("default", words);
    }
    assert_eq!(node.metric("quorate_operator_failures"), Some(0));
}

#[test]
fn secrets_are_followed_and_outlast_a_failure() {
    let server = ApiServer::start();
    server.put(&pod("shop/s", &json!({}), "192.0.2.1"));
    let secret = object(
        "Secret",
        "shop/login",
        &json!({}),
        json!({"data": {"token": "aHVzaA=="}}),
    );
    let token = json!({"name": "login", "key": "token"});
    let id = json!({"name": "client", "key": "id"});
    let proxy = "http://proxy.invalid";
    let oauth2 = json!({"clientId": {"configMap": id}, "clientSecret": token, "tokenUrl": "http://login.invalid", "scopes": ["a"]});
    let endpoint = json!({"oauth2": oauth2, "proxyUrl": proxy, "proxyConnectHeader": {"X-Token": [token]}});
    server.put(&pod_monitor("shop/good", endpoint, json!({})));
    server.put(&pod_monitor(
        "shop/mixed-up",
        json!({"tlsConfig": {"ca": {"secret": token}}}),
        json!({}),
    ));
    server.put(&secret);
    server.put(&object(
        "ConfigMap",
        "shop/client",
        &json!({}),
        json!({"data": {"id": "me"}}),
    ));
    let node = Node::start(&server, ALL, |_| {});
    await_eq(|| node.pods("default", ""), ["s"]);
    node.await_problem("default", "ca holds no certificate");
    assert!(!format!("{:?}", node.scraper.targets("default", true)).contains("hush"));

    server.answer("secrets", 403);
    node.await_problem("default", "keeps the last values of Secret shop/login");
    assert_eq!(node.pods("default", ""), ["s"]);
    server.delete(&secret);
    server.answer("secrets", 200);
    await_eq(|| node.scraper.jobs("default").len(), 0);
}

#[test]
fn kubelets_are_found_without_the_operator_and_only_once() {
    let server = ApiServer::start();
    let labels = json!({"k8s-app": "kubelet", "app.kubernetes.io/managed-by": "prometheus-operator"});
    let stale = pod("kube-system/x", &json!({}), "192.0.2.9");
    service("kube-system/left-behind", &labels, &["https-metrics"], &[&stale])
        .iter()
        .for_each(|it| server.put(it));
    server.put(&node("n1", "192.0.2.1", "True"));
    server.put(&node("replaced", "192.0.2.1", "Unknown"));
    for role in ["Endpoints", "EndpointSlice"] {
        let spec = json!({
            "selector": {"matchLabels": {"k8s-app": "kubelet"}}, "namespaceSelector": {"matchNames": ["kube-system"]},
            "jobLabel": "k8s-app", "serviceDiscoveryRole": role, "endpoints": [{"port": "https-metrics"}],
        });
        server.put(&custom("ServiceMonitor", &format!("monitoring/{role}"), spec));
    }
    let watched = ["kube-system", "monitoring"].map(String::from);
    let own = Node::start(&server, ALL, |config| {
        config.operator.watched_namespaces.0 = watched.into()
    });
    let line = "http://192.0.2.1:10250/metrics endpoint=https-metrics instance=192.0.2.1:10250 job=kubelet namespace=kube-system node=n1 service=kubelet";
    await_eq(|| own.lines("default", ""), [line; 2]);
    server.put(&node("n2", "192.0.2.2", "False"));
    await_eq(|| own.targets("default", "").len(), 4);
    let mut whole_cluster = server.lists();
    whole_cluster.retain(|path| !path.contains("/namespaces/"));
    assert_eq!(whole_cluster, ["/api/v1/nodes"]);
}
