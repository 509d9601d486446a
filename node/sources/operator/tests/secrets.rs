//! Reading the Secrets that monitors name.

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{pod, pod_monitor};

fn secret(name: &str) -> Value {
    crate::objects::secret(name, "token", "hush")
}

fn monitor(name: &str, secret: &str) -> Value {
    let endpoint = json!({"bearerTokenSecret": {"name": secret, "key": "token"}});
    pod_monitor(name, endpoint, json!({}))
}

#[test]
fn a_tenant_has_a_limit_of_secrets_and_holds_up_no_other() {
    let server = ApiServer::start();
    server.stall("/api/v1/namespaces/shop/secrets");
    for at in 0..16 {
        let names = (0..64).map(|header| json!({"name": format!("s{at}-{header}"), "key": "k"}));
        let endpoint = json!({"proxyConnectHeader": {"X": names.collect::<Vec<_>>()}});
        server.put(&pod_monitor(&format!("shop/m{at}"), endpoint, json!({})));
    }
    let mut newer = monitor("stock/newer", "login");
    newer["metadata"]["creationTimestamp"] = "2021".into();
    for it in [newer, secret("stock/login"), secret("pay/login")] {
        server.put(&it);
    }
    let node = Node::start(&server, &[("pay", "b"), ("*", "a")], |_| {});
    let refusal = "PodMonitor stock/newer is not scraped: the tenant would have more than 1024 Secrets and ConfigMaps in its monitors and AlertmanagerConfigs";
    await_eq(|| node.problems("a"), [refusal]);
    server.put(&monitor("pay/other", "login"));
    await_eq(|| node.scraper.jobs("b"), ["podMonitor/pay/other/0"]);

    for at in 0..16 {
        server.delete(&monitor(&format!("shop/m{at}"), ""));
    }
    await_eq(|| node.scraper.jobs("a"), ["podMonitor/stock/newer/0"]);
}

#[test]
fn jobs_go_on_while_a_new_secret_fails_to_be_read() {
    let server = ApiServer::start();
    server.put(&pod("shop/s", &json!({}), "192.0.2.1"));
    // A token without a name counts as absent.
    let nameless = json!({"name": "", "key": "token"});
    server.put(&monitor("shop/m", ""));
    server.put(&pod_monitor(
        "shop/n",
        json!({"authorization": {"credentials": nameless}}),
        json!({}),
    ));
    let node = Node::start(&server, &[("*", "a")], |_| {});
    await_eq(|| node.pods("a", ""), ["s", "s"]);

    server.answer("secrets", 429);
    server.put(&monitor("shop/m", "login"));
    node.await_problem("a", "waits for Secret shop/login, which can't be read");
    assert_eq!(node.pods("a", ""), ["s", "s"]);
    assert_eq!(node.metric("quorate_operator_failures"), Some(1));

    server.answer("secrets", 403);
    node.await_problem("a", "the account needs `get`");
    assert_eq!(node.scraper.jobs("a"), ["podMonitor/shop/n/0"]);
}

#[test]
fn an_error_names_the_field_that_is_wrong() {
    let server = ApiServer::start();
    server.put(&secret("shop/login"));
    server.put(&monitor("shop/name", "other"));
    let endpoint = json!({"bearerTokenSecret": {"name": "login", "key": "other"}});
    server.put(&pod_monitor("shop/key", endpoint, json!({})));
    let node = Node::start(&server, &[("*", "a")], |_| {});
    node.await_problem("a", "bearerTokenSecret.name: Secret shop/other doesn't exist");
    node.await_problem("a", "bearerTokenSecret.key: Secret shop/login has no text");
}
