//! Sends the requests of Grafana, KEDA and prometheus-adapter as the recipes in `examples/kubernetes` make them do. The
//! programs themselves don't run.

use quorate_client::Series;
use serde_json::Value;

use super::{Installed, ROOT, request};
use crate::chart::control_plane::NAMESPACE;
use crate::chart::programs::run;
use crate::chart::release::with_client;
use crate::chart::sandbox::{list, text};
use crate::support::{assert_contains, now_ms};

/// The declared token of the Secret `client`.
pub(super) const TOKEN: &str = "0123456789abcdef0123";

/// Returns the last YAML document of a recipe, with its addresses changed to those of the test's release.
fn recipe(file: &str) -> Value {
    let text = std::fs::read_to_string(format!("{ROOT}/examples/kubernetes/{file}")).unwrap();
    let text = text.replace("quorate.quorate.svc", &format!("quorate.{NAMESPACE}.svc"));
    serde_saphyr::from_str(text.rsplit("\n---\n").next().unwrap()).unwrap()
}

/// The value of each series.
fn query(url: &str, query: &str, time: &str) -> Vec<f64> {
    let body = request(
        &format!("{url}/api/v1/query"),
        TOKEN,
        &[("query", query), ("time", time)],
    )
    .unwrap();
    let response: Value = serde_json::from_str(&body).unwrap();
    let series = list(&response["data"]["result"]).iter();
    series
        .map(|one| text(&one["value"][1]).parse::<f64>().unwrap().round())
        .collect()
}

pub(super) fn follow_the_recipes(quorate: &Installed) {
    let published = run(r"kubectl get configmap/quorate-ca --output jsonpath={.data.ca\.crt}");
    assert_eq!(published, std::fs::read_to_string("ca.crt").unwrap());
    // Each of two pods serves ten requests a second.
    let now_s = now_ms() / 1_000;
    let series = ["a", "b"].map(|pod| {
        let series = Series::new("http_requests_total").label("namespace", "shop");
        let series = series.label("job", "cart").label("pod", pod);
        (0..=4).fold(series, |series, at| {
            series.sample((now_s - 120 + 30 * at) * 1_000, (1_000 + 300 * at) as f64)
        })
    });
    with_client(&quorate.token, async |client| client.write(series.into()).await).unwrap();

    let keda = &recipe("keda.yaml")["spec"]["triggers"][0]["metadata"];
    let time = jiff::Timestamp::from_second(now_s).unwrap().to_string();
    assert_eq!(
        query(text(&keda["serverAddress"]), text(&keda["query"]), &time),
        [20.0]
    );

    let adapter = recipe("prometheus-adapter-values.yaml");
    let url = format!(
        "{}:{}",
        text(&adapter["prometheus"]["url"]),
        adapter["prometheus"]["port"]
    );
    let rule = &adapter["rules"]["custom"][0];
    let start = (now_s - 60).to_string();
    let parameters = [("match[]", text(&rule["seriesQuery"])), ("start", &start)];
    assert_contains!(
        request(&format!("{url}/api/v1/series"), TOKEN, &parameters).unwrap(),
        r#""pod":"b""#
    );
    let filled = text(&rule["metricsQuery"])
        .replace("<<.GroupBy>>", "pod")
        .replace("<<.Series>>", "http_requests_total")
        .replace("<<.LabelMatchers>>", r#"namespace="shop",pod=~"a|b""#);
    assert_eq!(query(&url, &filled, &now_s.to_string()), [10.0, 10.0]);

    let file = recipe("grafana-datasources.yaml");
    let sources: Value = serde_saphyr::from_str(text(&file["data"]["quorate.yaml"])).unwrap();
    assert_eq!(list(&sources["datasources"]).len(), 4);
    for source in list(&sources["datasources"]) {
        let path = match text(&source["type"]) {
            "prometheus" => "/api/v1/labels",
            "alertmanager" => "/alertmanager/api/v2/alerts",
            "loki" => "/loki/api/v1/labels",
            _ => "/api/search/tags",
        };
        let url = format!("{}{path}", text(&source["url"]));
        serde_json::from_str::<Value>(&request(&url, TOKEN, &[]).unwrap()).unwrap();
        assert!(request(&url, &TOKEN[1..], &[]).is_err());
    }
}
