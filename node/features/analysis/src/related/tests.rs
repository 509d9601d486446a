use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_attribute::Text;
use quorate_fakes::Fake;
use quorate_fakes::lines::{FakeLines, entry};
use quorate_fakes::traces::FakeTraces;
use quorate_proto::ErrorCode;
use quorate_records_api::{LineApi, LinePage, LineSearch, LineSelection, Listed, Reply};
use quorate_series::Labels;

use super::identity::{Aspect, SCOPES, instance, is_same_host, names_something, of_subject, services};
use super::narrow::Narrowing;
use super::signals::{Condition, Lines, Signal};
use super::{Relater, Scan, fixed_labels, only_host_name, window_of};

fn labels(text: &str) -> Labels {
    Labels::from_pairs(text.split(' ').filter_map(|pair| pair.split_once('='))).unwrap()
}

/// The maximum number of values of a label that [`Streams`] lists.
const MAX_VALUES: usize = 10;

struct Streams(Vec<Labels>);

impl Streams {
    fn meeting(&self, conditions: &[Condition]) -> impl Iterator<Item = &Labels> {
        let meets = |stream: &Labels, Condition { name, values }: &Condition| {
            let value = stream.get(name);
            value.is_some_and(|value| values.is_empty() || values.iter().any(|wanted| wanted == value))
        };
        self.0
            .iter()
            .filter(move |stream| conditions.iter().all(|one| meets(stream, one)))
    }
}

impl Signal for Streams {
    fn names(&self, aspect: &Aspect) -> Vec<&'static str> {
        aspect.stream_labels.to_vec()
    }

    async fn has(&self, conditions: &[Condition]) -> Result<bool, ApiError> {
        Ok(self.meeting(conditions).next().is_some())
    }

    async fn values(&self, name: &str, conditions: &[Condition]) -> Result<Listed<String>, ApiError> {
        let values = self.meeting(conditions).filter_map(|stream| stream.get(name));
        let values = BTreeSet::from_iter(values.map(str::to_owned));
        Ok(Listed {
            is_incomplete: values.len() > MAX_VALUES,
            entries: values.into_iter().take(MAX_VALUES).collect(),
        })
    }
}

#[tokio::test]
async fn a_series_finds_its_own_streams_or_none() {
    let streams = [
        "service_name=checkout service_namespace=shop service_instance_id=1",
        "service_name=checkout service_namespace=shop service_instance_id=2",
        "service_name=checkout service_namespace=test service_instance_id=1",
        "service_name=sshd host=web-1.example.com",
        "service_name=nginx host=web-1.example.com",
        "service_name=nginx host=10",
        "service_name=node host=web-9",
        "service_name=integrations/node_exporter instance=web-8",
        "service_name=main namespace_name=monitoring pod_name=kube-state-metrics-1",
        "service_name=app namespace=shop pod=cart-0 container=app workload=cart",
        "service_name=dump namespace=shop pod=backup-289-x container=dump workload=backup",
        "service_name=mail k8s_namespace_name=post k8s_pod_name=mail-0 env=staging",
        "service_name=kube-state-metrics namespace=monitoring pod=ksm-0 host=worker",
    ];
    let streams = Streams(streams.map(labels).into());
    let cart = r#"{pod="cart-0", namespace="shop"}"#;
    let web_1 = r#"{host="web-1.example.com"}"#;
    for (series, selector) in [
        ("job=checkout", r#"{service_name="checkout"}"#),
        (
            "job=shop/checkout instance=2",
            r#"{service_name="checkout", service_namespace="shop", service_instance_id="2"}"#,
        ),
        (
            "job=checkout instance=10.0.0.1:80",
            r#"{service_name="checkout"}"#,
        ),
        ("service=checkout span_name=pay", r#"{service_name="checkout"}"#),
        ("job=node instance=WEB-1:9100", web_1),
        ("name=app instance=web-1", r#"{container="app"}"#),
        (
            "job=nginx instance=web-1:9113",
            r#"{service_name="nginx", host="web-1.example.com"}"#,
        ),
        ("job=nginx instance=web-9:9113", r#"{host="web-9"}"#),
        ("job=kube-state-metrics namespace=shop pod=cart-0", cart),
        (
            "namespace=monitoring pod=ksm-0 exported_namespace=shop exported_pod=cart-0",
            cart,
        ),
        (
            "namespace=shop deployment=cart",
            r#"{workload="cart", namespace="shop"}"#,
        ),
        (
            "namespace=shop job_name=backup-28912345",
            r#"{workload="backup", namespace="shop"}"#,
        ),
        (
            "namespace=post pod=mail-0",
            r#"{k8s_pod_name="mail-0", k8s_namespace_name="post"}"#,
        ),
        (
            "job=node-exporter instance=web-1 namespace=monitoring pod=ksm-0 container=app",
            web_1,
        ),
        (
            "job=kube-state-metrics instance=worker:8080 pod=kube-state-metrics-0 node=web-1",
            web_1,
        ),
        (
            "job=integrations/node_exporter instance=web-1 workload=DaemonSet/exporter",
            web_1,
        ),
        (
            "app=api kubernetes_namespace=shop kubernetes_pod_name=cart-0",
            cart,
        ),
        (
            "__name__=up job=kube-state-metrics namespace=monitoring pod=kube-state-metrics-1",
            r#"{pod_name="kube-state-metrics-1", namespace_name="monitoring"}"#,
        ),
        ("job=nginx exported_job=checkout", r#"{service_name="checkout"}"#),
        (
            "namespace=shop pod=cart-0 exported_namespace=post ingress=mail",
            cart,
        ),
        (
            "namespace=monitoring pod=ksm-0 exported_namespace=shop deployment=cart",
            r#"{workload="cart", namespace="shop"}"#,
        ),
        // A program in a container doesn't know the name of its Node.
        ("job=nginx node=worker-7", r#"{service_name="nginx"}"#),
        // These series select nothing, because the only candidate streams belong to another service, host, namespace,
        // pod or environment.
        ("job=billing instance=1", "{}"),
        ("job=prod/checkout", "{}"),
        ("job=integrations/node_exporter instance=silent", "{}"),
        ("job=nginx service_name=quiet", "{}"),
        ("job=node instance=10.0.0.8:9100", "{}"),
        ("namespace=prod pod=cart-0", "{}"),
        (
            "job=kube-state-metrics instance=worker:8080 namespace=shop pod=cart-1 container=app",
            "{}",
        ),
        (
            "namespace=monitoring pod=ksm-0 exported_namespace=shop persistentvolumeclaim=data",
            "{}",
        ),
        ("job=mail env=prod", "{}"),
        ("job=nginx host=silent", "{}"),
        ("namespace=shop job_name=cart-2", "{}"),
    ] {
        let labels = of_subject(&labels(series));
        let mut narrowing = Narrowing::new(&streams, &labels);
        narrowing.identify().await.unwrap();
        assert_eq!(Lines::selector(&narrowing.conditions), selector, "{series}");
    }
}

#[tokio::test]
async fn a_total_finds_the_streams_of_its_scopes_or_none() {
    let streams = ["cluster=eu namespace=post", "cluster=eu k8s_namespace_name=bank"];
    let streams = Streams(streams.map(labels).into());
    for (series, selector) in [
        ("cluster=eu", Some(r#"{cluster="eu"}"#)),
        ("namespace=bank", Some(r#"{k8s_namespace_name="bank"}"#)),
        (
            "namespace=bank exported_namespace=post",
            Some(r#"{namespace="post"}"#),
        ),
        ("cluster=eu namespace=silent", None),
    ] {
        let labels = of_subject(&labels(series));
        let mut narrowing = Narrowing::new(&streams, &labels);
        let is_found = narrowing.add_scopes(SCOPES).await.unwrap();
        let found = is_found.then(|| Lines::selector(&narrowing.conditions));
        assert_eq!(found.as_deref(), selector, "{series}");
    }
}

#[tokio::test]
async fn a_host_beyond_the_listed_ones_is_not_reported_as_silent() {
    let streams = (10..=10 + MAX_VALUES).map(|number| labels(&format!("host=web-{number}")));
    let streams = Streams(streams.collect());
    let listed = labels("host=web-10");
    assert!(
        Narrowing::new(&streams, &listed)
            .identify()
            .await
            .unwrap()
            .is_some()
    );
    let unlisted = labels("host=WEB-20");
    let error = Narrowing::new(&streams, &unlisted).identify().await.unwrap_err();
    assert!(
        error.message.contains("not among the values of host"),
        "{error:?}"
    );
}

#[tokio::test]
async fn a_service_is_found_although_it_has_more_hosts_than_are_listed() {
    let stream = |number| labels(&format!("service_name=shop host=web-{number}"));
    let streams = Streams((10..=10 + MAX_VALUES).map(stream).collect());
    for (series, selector) in [
        ("job=shop instance=10.0.0.1:80", r#"{service_name="shop"}"#),
        (
            "job=shop instance=web-20:80",
            r#"{service_name="shop", host="web-20"}"#,
        ),
    ] {
        let labels = labels(series);
        let mut narrowing = Narrowing::new(&streams, &labels);
        narrowing.identify().await.unwrap();
        assert_eq!(Lines::selector(&narrowing.conditions), selector, "{series}");
    }
}

#[test]
fn a_volume_is_not_about_the_kubelet_that_reports_it() {
    let series =
        labels("job=kubelet instance=10.0.0.1:10250 node=a namespace=shop persistentvolumeclaim=data");
    assert!(!names_something(&of_subject(&series)));
}

/// A fake store of lines in which searches with a label filter time out.
struct SlowMetadata(FakeLines);

impl LineApi for SlowMetadata {
    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        search: LineSearch,
        read: ReadOptions,
    ) -> Reply<'a, LinePage> {
        if search.query.contains("} | ") {
            return Box::pin(async { Err(ApiError::new(ErrorCode::Timeout, "too slow")) });
        }
        self.0.search(caller, search, read)
    }

    fn label_names<'a>(
        &'a self,
        caller: &'a Caller,
        selection: LineSelection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Text>> {
        self.0.label_names(caller, selection, read)
    }
}

#[tokio::test]
async fn searches_that_time_out_are_warnings_beside_what_was_found() {
    let lines = FakeLines::default();
    lines.entries.lock().push(entry(1_000_000, "cart", "served"));
    let relater = Relater {
        query: Arc::new(Fake::default()),
        lines: Arc::new(SlowMetadata(lines)),
        traces: Arc::new(FakeTraces {
            is_incomplete: true,
            ..FakeTraces::default()
        }),
    };
    let caller = Caller {
        tenant: "default".into(),
        deadline: Instant::now() + Duration::from_secs(60),
    };
    let scan = Scan {
        caller: &caller,
        window: window_of(0, 10_000),
        read: ReadOptions::default(),
    };

    let related = relater.find(scan, &labels("job=cart pod=cart-0")).await;

    assert_eq!(related.lines.as_deref(), Some(r#"{service_name="cart"}"#));
    assert_eq!(related.spans, None);
    let [of_lines, of_spans] = &related.warnings[..] else {
        panic!("{:?}", related.warnings);
    };
    assert_eq!(
        of_lines,
        "The metadata of log lines could not be searched: too slow"
    );
    assert!(
        of_spans.starts_with("Spans could not be searched: "),
        "{of_spans}"
    );
}

#[test]
fn an_address_gives_a_host_name_only_if_one_machine_has_it() {
    let reports = [
        "instance=10.0.0.5:9100 cluster=eu nodename=paris",
        "instance=10.0.0.5:9100 cluster=us nodename=ohio",
        "instance=10.0.0.5:9101 cluster=us nodename=guest",
    ];
    let reports = reports.map(labels);
    for (series, name) in [
        ("instance=10.0.0.5:9100 cluster=us", Some("ohio")),
        ("instance=10.0.0.5:8080 cluster=eu", Some("paris")),
        ("instance=10.0.0.5:8080 cluster=us", None),
        ("instance=10.0.0.5:9100", None),
        ("instance=10.0.0.5:9100 cluster=asia", None),
    ] {
        assert_eq!(
            only_host_name(&labels(series), reports.iter().collect()),
            name,
            "{series}"
        );
    }
}

#[test]
fn the_pod_of_an_exporter_is_not_the_instance_of_its_series() {
    let series = labels("job=node-exporter pod=node-exporter-x7 instance=web-1:9100");
    assert_eq!(instance(&series).as_deref(), Some("web-1:9100"));
}

#[test]
fn a_host_is_the_same_with_a_port_or_without_its_domain() {
    for (one, other, is_same) in [
        ("web-1:9100", "web-1.example.com", true),
        ("[2001:db8::1]:9100", "2001:db8::1", true),
        ("web-1.example.org", "web-1.example.com", false),
        ("10.0.0.8:9100", "10", false),
        ("2001:db8::1", "2001", false),
    ] {
        assert_eq!(is_same_host(one, other), is_same, "{one} {other}");
    }
}

#[test]
fn the_job_of_opentelemetry_names_a_service() {
    assert_eq!(services(&labels("job=shop/cart")), ["shop/cart", "cart"]);
}

#[test]
fn an_expression_fixes_the_labels_of_its_first_selector() {
    let query = r#"sum({job="shop", path=~"/"}) unless on () b{job="pay", zone="a"}"#;
    let expr = quorate_query::parse_with(query, quorate_query::Features::ALL).unwrap();
    assert_eq!(fixed_labels(&expr), labels("job=shop"));
}
