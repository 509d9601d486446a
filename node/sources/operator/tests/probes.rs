//! Probes, ScrapeConfigs, and the monitors of a file.

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{custom, object, pod, secret};

fn probe(name: &str, targets: Value) -> Value {
    let params = json!([{"name": "module", "values": ["lost"]}, {"name": "debug", "values": ["1"]}]);
    let spec =
        json!({"prober": {"url": "prober:9115"}, "module": "http_2xx", "params": params, "targets": targets});
    custom("Probe", name, spec)
}

#[test]
fn a_probe_asks_its_prober_about_listed_targets_and_ingresses() {
    let server = ApiServer::start();
    let relabelings = json!([{"sourceLabels": ["instance"], "targetLabel": "copy"}]);
    let mut listed = probe(
        "shop/listed",
        json!({"staticConfig": {"static": ["a.test"], "relabelingConfigs": relabelings}}),
    );
    listed["spec"]["jobName"] = "doors".into();
    server.put(&listed);
    server.put(&probe(
        "shop/found",
        json!({"ingress": {"selector": {"matchLabels": {"probe": "yes"}}}}),
    ));
    let rules = json!([{"host": "b.test", "http": {"paths": [{"path": "/in"}]}}]);
    for (name, label) in [("shop/door", "yes"), ("shop/other", "no"), ("pay/door", "yes")] {
        let spec = json!({"spec": {"tls": [{"hosts": ["b.test"]}], "rules": rules}});
        server.put(&object("Ingress", name, &json!({"probe": label}), spec));
    }
    let mut with_scheme = probe("shop/scheme", json!({}));
    with_scheme["spec"]["prober"]["url"] = "http://prober".into();
    server.put(&with_scheme);
    let node = Node::start(&server, &[("*", "a")], |_| {});
    await_eq(
        || node.lines("a", "probe/"),
        [
            "http://prober:9115/probe?debug=1&module=http_2xx&target=https%3A%2F%2Fb.test%2Fin ingress=door \
             instance=https://b.test/in job=probe/shop/found namespace=shop",
            "http://prober:9115/probe?debug=1&module=http_2xx&target=a.test copy=a.test instance=a.test job=doors \
             namespace=shop",
        ],
    );
    node.await_problem(
        "a",
        "Probe shop/scheme is not scraped: spec.prober.url: expected HOST or HOST:PORT",
    );
    node.await_problem("a", "spec.targets: expected `staticConfig` or `ingress`");
}

#[test]
fn a_scrape_config_discovers_with_its_secrets_and_within_its_tenant() {
    let server = ApiServer::start();
    let list = quorate_mocks::MockServer::start(|request| {
        let targets =
            json!([{"targets": [format!("{}.test:1", request.header("authorization").replace(' ', "-"))]}]);
        quorate_mocks::Response::new(200, targets.to_string()).header("content-type", "application/json")
    });
    server.put(&secret("shop/login", "token", "abc"));
    server.put(&pod("shop/p", &json!({}), "10.0.0.1"));
    let login = json!({"credentials": {"name": "login", "key": "token"}});
    let port = "__meta_kubernetes_pod_container_port_name";
    let discover = |namespaces: Value| json!({"kubernetesSDConfigs": [{"role": "Pod", "namespaces": {"names": namespaces}}]});
    for (name, spec) in [
        (
            "shop/a-static",
            json!({
                "jobName": "old", "scheme": "HTTPS", "metricsPath": "/m", "nameEscapingScheme": "AllowUTF8",
                "staticConfigs": [{"targets": ["h.test:1"], "labels": {"rackName": "r"}}],
            }),
        ),
        (
            "shop/b-http",
            json!({"httpSDConfigs": [{"url": list.url("/"), "authorization": login, "enableHTTP2": false}]}),
        ),
        (
            "shop/c-pods",
            json!({
                "kubernetesSDConfigs": [{"role": "Pod", "apiServer": server.server.url(""), "selectors": [{"role": "Pod", "label": "a"}]}],
                "relabelings": [{"action": "Keep", "sourceLabels": [port], "regex": "web"}],
            }),
        ),
        ("shop/own", discover(json!(["shop"]))),
        ("shop/many", discover(json!(vec!["shop"; 33]))),
        (
            "shop/often",
            json!({"dnsSDConfigs": [{"names": ["a"], "refreshInterval": "999ms"}]}),
        ),
        (
            "shop/selector",
            json!({"kubernetesSDConfigs": [{"role": "Pod", "apiServer": server.server.url(""), "selectors": [{"role": "Node"}]}], "relabelings": [{"action": "drop"}]}),
        ),
        ("shop/all", discover(json!([]))),
        ("shop/foreign", discover(json!(["shop", "pay"]))),
        (
            "shop/file",
            json!({"fileSDConfigs": [{"files": ["/etc/a.json"]}]}),
        ),
        (
            "shop/token",
            json!({"kubernetesSDConfigs": [{"role": "Pod", "apiServer": server.server.url(""), "bearer_token_file": "/etc/token"}]}),
        ),
        (
            "shop/units",
            json!({"httpSDConfigs": [{"url": server.server.url(""), "refreshInterval": "0s1ms"}]}),
        ),
        (
            "shop/spelling",
            json!({"dnsSDConfigs": [{"names": ["a"]}, {"names": ["a"], "refresh_interval": "1ms"}]}),
        ),
        (
            "shop/meta",
            json!({"consulSDConfigs": [{"server": server.server.url(""), "nodeMeta": {"log_file": "a"}, "noSuchKey": 1}]}),
        ),
        ("shop/azure", json!({"azureSDConfigs": [{"subscriptionID": "s"}]})),
        (
            "shop/dns32",
            json!({"dnsSDConfigs": vec![json!({"names": ["a"], "type": "NO"}); 32]}),
        ),
        (
            "shop/dns33",
            json!({"dnsSDConfigs": vec![json!({"names": ["a"], "type": "NO"}); 33]}),
        ),
    ] {
        server.put(&custom("ScrapeConfig", name, spec));
    }
    let node = Node::start(&server, &[("shop", "a"), ("*", "b")], |_| {});
    await_eq(
        || node.lines("a", "scrapeConfig/"),
        [
            "https://h.test:1/m instance=h.test:1 job=old rackName=r",
            "http://Bearer-abc.test:1/metrics instance=Bearer-abc.test:1 job=scrapeConfig/shop/b-http",
            "http://10.0.0.1:80/metrics instance=10.0.0.1:80 job=scrapeConfig/shop/c-pods",
        ],
    );
    for problem in [
        "shop/many is not scraped: spec.kubernetesSDConfigs: an object may have at most 32",
        "spec.dnsSDConfigs[0].refreshInterval: expected at least 1s",
        "shop/selector: spec: `kubernetes_sd_configs`: the selector for nodes is ignored",
        "shop/own is not scraped: spec.kubernetesSDConfigs: this node runs in no pod",
        "shop/all is not scraped: spec.kubernetesSDConfigs: it would find objects of other tenants",
        "shop/foreign is not scraped: spec.kubernetesSDConfigs: it would find objects of other tenants",
        "shop/file is not scraped: spec.fileSDConfigs: only objects in operator.trusted_namespaces",
        "shop/token is not scraped: spec.kubernetesSDConfigs: only objects in operator.trusted_namespaces",
        "spec.httpSDConfigs[0].refreshInterval: expected at least 1s",
        "spec.dnsSDConfigs[1].refreshInterval: expected at least 1s",
        "no_such_key",
        "shop/azure is not scraped: spec.azureSDConfigs: this service discovery is not supported",
        "shop/dns32 is not scraped: spec: `type`",
        "shop/dns33 is not scraped: spec.dnsSDConfigs: an object may have at most 32",
    ] {
        node.await_problem("a", problem);
    }
}

#[test]
fn a_role_without_the_newer_kinds_is_named_and_is_no_failure() {
    let server = ApiServer::start();
    server.answer("probes", 403);
    server.answer("scrapeconfigs", 404);
    let node = Node::start(&server, &[("*", "a")], |_| {});
    let problem = "no Probe is used, because the account lacks `list` and `watch` for /apis/monitoring.coreos.com/v1/probes";
    await_eq(|| node.problems("a"), [problem]);
    assert_eq!(node.metric("quorate_operator_failures"), Some(0));
}

#[test]
fn neither_warnings_nor_the_refusals_of_one_namespace_hide_another_refusal() {
    let server = ApiServer::start();
    for at in 0..101 {
        server.put(&custom("ScrapeConfig", &format!("a/{at}"), json!({"unknown": 1})));
        server.put(&probe(&format!("b/{at}"), json!({})));
    }
    server.put(&custom("PrometheusRule", "shop/z", json!({"groups": 1})));
    let node = Node::start(&server, &[("*", "a")], |_| {});
    node.await_problem("a", "more problems");
    await_eq(
        || node.problems("a")[1].starts_with("PrometheusRule shop/z is refused"),
        true,
    );
    assert_eq!(node.problems("a").len(), 101);
}

const MONITOR: &str = "kind: PodMonitor
metadata: {namespace: ours, name: dns}
spec:
  namespaceSelector: {matchNames: [kube-system]}
  podMetricsEndpoints: [{port: web, bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token}]
";

#[test]
fn the_monitors_of_a_file_need_neither_definitions_nor_mapped_namespaces() {
    let server = ApiServer::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("---\n{MONITOR}---\n")).unwrap();
    server.put(&pod("kube-system/dns-1", &json!({}), "10.0.0.1"));
    let node = Node::start(&server, &[], |config| {
        config.operator.objects_file = Some(file.path().into())
    });
    await_eq(|| node.pods("default", "podMonitor/ours/dns"), ["dns-1"]);
    assert_eq!(
        (server.lists(), node.problems("default")),
        (vec!["/api/v1/pods".to_owned()], vec![])
    );

    let mut config = quorate_config::Config::default();
    config.operator.objects_file = Some(file.path().into());
    for (text, why) in [
        (
            MONITOR.replace("PodMonitor", "PrometheusRule"),
            "line 1: expected the `kind`",
        ),
        (MONITOR.replace("namespace: ours, ", ""), "metadata.namespace"),
        (
            MONITOR.replace("port:", "prot:"),
            "spec.podMetricsEndpoints[0].prot",
        ),
        (MONITOR.replace("port: web", "interval: soon"), "`interval`"),
        (
            format!("{MONITOR}---\n{MONITOR}"),
            "line 7: PodMonitor ours/dns is in the file twice",
        ),
    ] {
        std::fs::write(&file, text).unwrap();
        let error = quorate_operator::check_objects_file(&config)
            .unwrap_err()
            .to_string();
        assert!(error.contains(why), "{error}");
    }
}
