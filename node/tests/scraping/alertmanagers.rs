//! The section `alerting` of a `prometheus.yml`, on a real node.

use super::*;

#[test]
fn alertmanagers_are_found_listed_and_deleted() {
    let node = Node::start(&[]);
    let list = || data(node.http(), "/api/v1/alertmanagers", &[]);
    let none = json!({"activeAlertmanagers": [], "droppedAlertmanagers": []});
    assert_eq!(list(), none);
    node.write("found.json", "not yet");
    node.apply(
        "
scrape_configs: [{job_name: idle}]
alerting:
  alertmanagers:
  - file_sd_configs: [{files: [found.json], refresh_interval: 100ms}]
    authorization: {credentials: hush}
    relabel_configs: [{source_labels: [spare], regex: 'yes', action: drop}]
",
    );
    wait_for("the failure of discovery", || {
        let (_, answer) = support::get(node.http(), "/api/v1/alertmanagers", &[]);
        answer
            .contains(r#""warnings":["node 1: file_sd_configs: "#)
            .then_some(())
    });
    node.await_words(
        "scrape targets",
        "warning: alerting: node 1: `alertmanagers` has found no",
    );
    let shown = node.run("scrape show").unwrap();
    assert!(shown.contains("found.json") && !shown.contains("hush"), "{shown}");

    let own = serve(|_, _| (200, "text/plain", String::new()));
    let found = json!([{"targets": [own]}, {"targets": ["b.invalid:9093"], "labels": {"spare": "yes"}}]);
    node.write("found.json", &found.to_string());
    let expected = json!({
        "activeAlertmanagers": [{"url": format!("http://{own}/api/v2/alerts")}],
        "droppedAlertmanagers": [{"url": "http://b.invalid:9093/api/v2/alerts"}],
    });
    wait_for("the Alertmanagers", || (list() == expected).then_some(()));
    let (_, metrics) = support::get(node.http(), "/metrics", &[]);
    assert!(metrics.contains("quorate_alertmanagers_discovered{tenant=\"default\"} 1\n"));
    node.run("scrape delete").unwrap();
    wait_for("their end", || (list() == none).then_some(()));
}
