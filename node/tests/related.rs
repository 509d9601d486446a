//! Tests finding the lines and spans that belong to a series, when the series, lines and spans were all sent by OTLP.

use serde_json::{Value, json};

use crate::support::{Cluster, data, get, now_ms, post};

/// Sends a line and a span of an instance of the service `shop/cart`.
fn send(cluster: &Cluster, instance: &str, host: &str) {
    let attributes = [
        ("service.namespace", "shop"),
        ("service.name", "cart"),
        ("service.instance.id", instance),
        ("deployment.environment.name", "prod"),
        ("host.name", host),
        ("k8s.node.name", &format!("machine-of-{host}")),
    ];
    let attributes = attributes.map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}));
    let resource = json!({"attributes": attributes});
    let time_ns = ((now_ms() - 10_000) * 1_000_000).to_string();
    let line = json!({"timeUnixNano": time_ns, "body": {"stringValue": "served"}});
    let span = json!({
        "traceId": instance.repeat(32), "spanId": instance.repeat(16), "name": "GET",
        "startTimeUnixNano": time_ns, "endTimeUnixNano": time_ns,
    });
    for (path, body) in [
        (
            "/v1/logs",
            json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [line]}]}]}),
        ),
        (
            "/v1/traces",
            json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]}),
        ),
    ] {
        let headers = [("Content-Type", "application/json")];
        assert_eq!(post(cluster.http(0), path, &headers, body.to_string()).0, 200);
    }
}

#[test]
fn a_series_leads_to_the_lines_and_spans_of_its_instance_or_its_host() {
    let cluster = Cluster::temporary(1, &[]);
    send(&cluster, "1", "web-1.example.com");
    send(&cluster, "2", "web-2.example.com");
    let uname = r#"node_uname_info{instance="10.0.0.2:9100", nodename="WEB-2"} 1"#;
    assert_eq!(
        post(
            cluster.http(0),
            "/api/v1/import/prometheus",
            &[],
            format!("{uname}\n")
        )
        .0,
        204
    );
    let related = |parameters: &[(&str, &str)]| -> Value {
        data(cluster.http(0), "/api/v1/analysis/related", parameters)
    };

    let of_instance = related(&[
        ("query", r#"sum by (instance) (orders{job="shop/cart"})"#),
        ("series", r#"{instance="2"}"#),
    ]);
    assert_eq!(
        of_instance,
        json!({
            "lines": r#"{service_name="cart", service_namespace="shop", service_instance_id="2"}"#,
            "spans": r#"resource.service.name="cart" && resource.service.namespace="shop" && resource.service.instance.id="2""#,
        })
    );

    let of_operation = related(&[("series", r#"{service="cart", span_name="GET"}"#)]);
    assert_eq!(
        of_operation["spans"],
        r#"resource.service.name="cart" && name="GET""#
    );

    let of_host = related(&[("series", r#"{job="postgres", instance="10.0.0.2:9187"}"#)]);
    assert_eq!(of_host["spans"], r#"resource.host.name="web-2.example.com""#);
    // Returns the instance ids of the lines that are related to a series.
    let instances_of = |series: &str| -> Vec<Value> {
        let found = related(&[("series", series)]);
        assert_eq!(found.get("warnings"), None, "{series}");
        let Some(query) = found["lines"].as_str() else {
            return Vec::new();
        };
        let lines = data(cluster.http(0), "/loki/api/v1/query_range", &[("query", query)]);
        let streams = lines["result"].as_array().unwrap().iter();
        streams
            .map(|one| one["stream"]["service_instance_id"].clone())
            .collect()
    };
    for (series, instances) in [
        (r#"{job="postgres", instance="10.0.0.2:9187"}"#, &["2"][..]),
        (r#"{job="node", instance="web-1", env="prod"}"#, &["1"]),
        (r#"{job="node", instance="web-1", env="test"}"#, &[]),
        (r#"{node="machine-of-web-2.example.com"}"#, &["2"]),
        (r#"{job="cart", host="web-1"}"#, &["1"]),
        (r#"{job="cart", instance="web-1:80"}"#, &["1"]),
        (r#"{job="cart", host="web-9"}"#, &[]),
        (r#"{env="test"}"#, &[]),
    ] {
        assert_eq!(instances_of(series), instances, "{series}");
    }

    assert_eq!(
        related(&[("series", r#"{job="shop/cart", env="test"}"#)]),
        json!({})
    );
    assert_eq!(
        get(cluster.http(0), "/api/v1/analysis/related", &[("series", "{")]).0,
        400
    );
}

#[test]
fn a_pod_is_found_in_metadata_and_by_the_labels_of_each_sender() {
    let cluster = Cluster::temporary(1, &[]);
    let time_ns = ((now_ms() - 10_000) * 1_000_000).to_string();
    let streams = [
        (
            "agent",
            json!({"service_name": "app", "namespace": "shop", "pod": "cart-0", "workload": "cart"}),
            json!({}),
        ),
        (
            "sdk",
            json!({"service_name": "cart", "k8s_namespace_name": "shop", "k8s_pod_name": "cart-0", "k8s_deployment_name": "cart"}),
            json!({}),
        ),
        (
            "test",
            json!({"service_name": "cart", "k8s_namespace_name": "test", "k8s_pod_name": "cart-0"}),
            json!({}),
        ),
        (
            "mail-0",
            json!({"service_name": "mail", "namespace": "post"}),
            json!({"pod": "mail-0"}),
        ),
        (
            "mail-1",
            json!({"service_name": "mail", "namespace": "post", "container": "app"}),
            json!({"pod": "mail-1"}),
        ),
        (
            "no pod",
            json!({"service_name": "cart", "host": "db-1"}),
            json!({}),
        ),
        (
            "web",
            json!({"app": "site", "namespace": "site", "pod": "web-6d8f7b9c5d-x7k2p"}),
            json!({}),
        ),
        (
            "worker",
            json!({"app": "site", "namespace": "site", "pod": "web-worker-7c9d8f6b4-q2w4z"}),
            json!({}),
        ),
        (
            "site's sdk",
            json!({"service_name": "site", "k8s_namespace_name": "site"}),
            json!({}),
        ),
        (
            "first run",
            json!({"k8s_cronjob_name": "dump", "k8s_job_name": "dump-29000100"}),
            json!({}),
        ),
        (
            "second run",
            json!({"k8s_cronjob_name": "dump", "k8s_job_name": "dump-29000160"}),
            json!({}),
        ),
        (
            "bank",
            json!({"service_name": "bank", "namespace": "bank", "pod": "bank-0"}),
            json!({}),
        ),
    ];
    let streams = streams
        .map(|(text, labels, metadata)| json!({"stream": labels, "values": [[time_ns, text, metadata]]}));
    let headers = [("Content-Type", "application/json")];
    let body = json!({"streams": streams}).to_string();
    assert_eq!(post(cluster.http(0), "/loki/api/v1/push", &headers, body).0, 204);
    let query_of = |series: &str| -> Option<String> {
        let found = data(cluster.http(0), "/api/v1/analysis/related", &[("series", series)]);
        assert_eq!(found.get("warnings"), None, "{series}");
        found["lines"].as_str().map(str::to_owned)
    };

    for (series, texts) in [
        (r#"{namespace="shop", pod="cart-0"}"#, &["agent", "sdk"][..]),
        (r#"{namespace="shop", deployment="cart"}"#, &["agent", "sdk"]),
        (
            r#"{namespace="shop", pod="cart-0", container="silent"}"#,
            &["agent", "sdk"],
        ),
        (r#"{namespace="site", deployment="web"}"#, &["web"]),
        (r#"{namespace="site", horizontalpodautoscaler="web"}"#, &["web"]),
        (r#"{job_name="dump-29000100"}"#, &["first run"]),
        (r#"{cronjob="dump"}"#, &["first run", "second run"]),
        (
            r#"{namespace="site", job="site"}"#,
            &["site's sdk", "web", "worker"],
        ),
        (r#"{namespace="test", pod="cart-0"}"#, &["test"]),
        (r#"{namespace="post", pod="mail-1"}"#, &["mail-1"]),
        (
            r#"{namespace="post", pod="mail-1", container="silent"}"#,
            &["mail-1"],
        ),
        (r#"{job="mail", namespace="post", pod="mail-0"}"#, &["mail-0"]),
        (
            r#"{job="kubelet", namespace="post", persistentvolumeclaim="data"}"#,
            &["mail-0", "mail-1"],
        ),
    ] {
        let query = query_of(series).unwrap_or_else(|| panic!("{series}"));
        let lines = data(cluster.http(0), "/loki/api/v1/query_range", &[("query", &query)]);
        let streams = lines["result"].as_array().unwrap().iter();
        let mut found = Vec::from_iter(streams.map(|stream| stream["values"][0][1].as_str().unwrap()));
        found.sort_unstable();
        assert_eq!(found, texts, "{series}: {query}");
    }
    assert_eq!(query_of(r#"{job="mail", namespace="post", pod="mail-9"}"#), None);
    assert_eq!(query_of(r#"{namespace="shop", pod="mail-0"}"#), None);
    assert_eq!(
        query_of(r#"{namespace="bank", pod="bank-0"}"#).as_deref(),
        Some(r#"{pod="bank-0", namespace="bank"}"#)
    );
}

#[test]
fn lines_that_may_be_of_other_pods_or_hosts_come_with_a_warning() {
    let cluster = Cluster::temporary(1, &[]);
    let path = "/api/v1/import/logs?extra_label=service_name=nginx&extra_label=host=web-1";
    assert_eq!(post(cluster.http(0), path, &[], "served").0, 204);

    for (series, warnings) in [
        (r#"{job="nginx", instance="web-1:9113"}"#, json!(null)),
        (
            r#"{job="nginx", instance="web-3:9113"}"#,
            json!(["No log line names web-3:9113, so the lines may come from other hosts."]),
        ),
        (
            r#"{job="nginx", pod="nginx-0"}"#,
            json!(["No log line names the pod nginx-0, so the lines may come from other pods."]),
        ),
    ] {
        let end = (now_ms() / 1_000 + 60).to_string();
        let found = data(
            cluster.http(0),
            "/api/v1/analysis/related",
            &[("series", series), ("end", &end)],
        );
        assert!(found["lines"].is_string(), "{series}");
        assert_eq!(found["warnings"], warnings, "{series}");
    }
}
