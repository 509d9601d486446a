//! Tests how a node reports targets that exceed the limits of their job.

use super::*;
use crate::support::own_metric;

#[test]
fn only_scrapes_over_the_sample_limit_are_counted_as_such() {
    let node = Node::start(&[]);
    let target = serve(|_, _| (200, "text/plain", "a{one=\"1\"} 1\nb 1\n".into()));
    let apply = |limit: &str| {
        node.apply(&format!(
            "scrape_configs: [{{job_name: j, scrape_interval: 1s, {limit}, static_configs: [{{targets: ['{target}']}}]}}]"
        ));
    };
    let exceeded = || own_metric(node.http(), "quorate_scrapes_exceeded_sample_limit_total");

    apply("label_limit: 1");
    node.await_words("scrape targets", "label_limit exceeded");
    assert_eq!(exceeded(), 0.0);

    apply("sample_limit: 1");
    node.await_words("scrape targets", "sample_limit exceeded");
    assert!(exceeded() > 0.0);
}
