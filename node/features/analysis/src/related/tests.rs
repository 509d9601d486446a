use quorate_series::Labels;

use super::fixed_labels;
use super::identity::{Names, is_same_host, services};
use super::narrow::Narrowing;
use super::signals::{Condition, Lines, Signal};

fn labels(text: &str) -> Labels {
    Labels::from_pairs(text.split(' ').filter_map(|pair| pair.split_once('='))).unwrap()
}

struct Streams(Vec<Labels>);

impl Signal for Streams {
    fn names(&self, aspect: &Names) -> Vec<&'static str> {
        aspect.stream_labels.to_vec()
    }

    async fn values(
        &self,
        name: &str,
        conditions: &[Condition],
    ) -> Result<Vec<String>, quorate_api::ApiError> {
        let meets = |stream: &Labels, condition: &Condition| {
            let value = stream.get(&condition.name);
            condition
                .values
                .iter()
                .any(|wanted| Some(wanted.as_str()) == value)
        };
        let streams = self
            .0
            .iter()
            .filter(|stream| conditions.iter().all(|one| meets(stream, one)));
        let mut values = Vec::from_iter(streams.filter_map(|stream| stream.get(name)).map(str::to_owned));
        values.dedup();
        Ok(values)
    }
}

#[tokio::test]
async fn each_way_in_finds_its_own_streams() {
    let streams = [
        "service_name=checkout service_namespace=shop service_instance_id=1",
        "service_name=checkout service_namespace=shop service_instance_id=2",
        "service_name=checkout service_namespace=test service_instance_id=1",
        "service_name=sshd host=web-1.example.com",
        "service_name=nginx host=web-1.example.com",
        "service_name=nginx host=10",
        "service_name=cart namespace=shop pod=cart-0 container=app",
        "service_name=mail k8s_namespace_name=post k8s_pod_name=mail-0",
        "service_name=kube-state-metrics namespace=monitoring pod=ksm-0",
    ];
    let streams = Streams(streams.map(labels).into());
    for (series, selector) in [
        ("job=checkout", r#"{service_name="checkout"}"#),
        (
            "job=shop/checkout instance=2",
            r#"{service_name="checkout", service_namespace="shop", service_instance_id="2"}"#,
        ),
        ("service=checkout span_name=pay", r#"{service_name="checkout"}"#),
        ("job=billing instance=1", "{}"),
        ("job=node instance=WEB-1:9100", r#"{host="web-1.example.com"}"#),
        (
            "job=nginx instance=web-1:9113",
            r#"{service_name="nginx", host="web-1.example.com"}"#,
        ),
        ("job=node instance=10.0.0.8:9100", "{}"),
        (
            "job=kube-state-metrics namespace=shop pod=cart-0 container=app",
            r#"{pod="cart-0", namespace="shop", container="app"}"#,
        ),
        (
            "job=kube-state-metrics namespace=shop deployment=cart",
            r#"{namespace="shop", service_name="cart"}"#,
        ),
        (
            "namespace=post pod=mail-0",
            r#"{k8s_pod_name="mail-0", k8s_namespace_name="post"}"#,
        ),
    ] {
        let narrowing = Narrowing::by_aspects(&streams, &labels(series)).await.unwrap();
        assert_eq!(Lines::selector(&narrowing.conditions), selector, "{series}");
    }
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
    assert_eq!(
        Vec::from_iter(services(&labels("job=shop/cart"))),
        ["shop/cart", "cart"]
    );
}

#[test]
fn an_expression_fixes_the_labels_on_which_its_selectors_agree() {
    let query = r#"sum(rate(a{job="shop", code="500", path=~"/"}[1m])) / sum(b{job="shop", code="200"})"#;
    let fixed = fixed_labels(&quorate_query::parse_with(query, quorate_query::Features::ALL).unwrap());
    assert_eq!(Vec::from_iter(fixed), [("job".to_owned(), "shop".to_owned())]);
}
