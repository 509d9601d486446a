//! AlertmanagerConfigs.

use futures_util::FutureExt as _;
use quorate_alerting::notify::{NotifyConfig, mask_fragment};
use quorate_operator::ReadOnlyCopies;
use quorate_ruler_api::{RulerApi, RulerRequest};
use quorate_series::Labels;
use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{custom, secret};

fn names(node: &Node) -> Vec<String> {
    node.rules
        .fragments()
        .into_iter()
        .map(|fragment| fragment.name)
        .collect()
}

fn in_force(node: &Node) -> NotifyConfig {
    NotifyConfig::read_with_fragments(None, &[], &node.rules.fragments()).unwrap()
}

fn with_receiver(name: &str, mut receiver: Value) -> Value {
    receiver["name"] = "r".into();
    custom(
        "AlertmanagerConfig",
        name,
        json!({"route": {"receiver": "r"}, "receivers": [receiver]}),
    )
}

#[test]
fn a_route_takes_the_alerts_of_its_namespace_and_lets_them_go_on() {
    let server = ApiServer::start();
    let page = json!({
        "receiver": "page", "continue": false, "activeTimeIntervals": ["days"],
        "matchers": [{"name": "severity", "value": "crit.*", "regex": true}, {"name": "a", "matchType": "!=", "value": "\",b=\"\\"}],
    });
    let days = json!({"weekdays": ["Monday:Friday"], "daysOfMonth": [{"start": 1, "end": -1}], "times": [{"startTime": "08:00", "endTime": "17:00"}]});
    let spec = json!({
        "route": {"receiver": "chat", "groupBy": ["job"], "groupWait": "3s", "routes": [page, {"receiver": ""}]},
        "receivers": [{"name": "chat"}, {"name": "page"}],
        "muteTimeIntervals": [{"name": "days", "timeIntervals": [days]}],
        "inhibitRules": [{"sourceMatch": [{"name": "a", "value": "1"}], "equal": ["job"]}],
    });
    server.put(&custom("AlertmanagerConfig", "shop/team", spec));
    server.put(&with_receiver("ops/all", json!({})));
    let node = Node::start(&server, &[("*", "a")], |config| {
        config.operator.global_route_namespaces.0 = vec!["ops".into()]
    });
    node.lead();
    await_eq(|| names(&node), ["ops/all", "shop/team"]);
    let config = in_force(&node);
    let receivers = |namespace, severity, a| {
        let labels =
            Labels::from_pairs([("a", a), ("namespace", namespace), ("severity", severity)]).unwrap();
        let routes = config
            .routes
            .of(&labels)
            .into_iter()
            .map(|at| config.routes.get(at).unwrap());
        Vec::from_iter(routes.map(|route| format!("{} {}", route.receiver, route.group_wait_ms)))
    };
    assert_eq!(
        receivers("shop", "critical", "x"),
        ["ops/all/r 30000", "shop/team/page 3000"]
    );
    assert_eq!(
        receivers("shop", "critical", "\",b=\"\\"),
        ["ops/all/r 30000", "shop/team/chat 3000"]
    );
    assert_eq!(receivers("pay", "critical", "x"), ["ops/all/r 30000"]);
    assert!(config.intervals.contains_key("shop/team/days"));
    let text: Value = serde_json::from_str(&node.rules.fragments()[1].text).unwrap();
    let own = "namespace=\"shop\"";
    let rule = json!({"source_matchers": ["a=\"1\"", own], "target_matchers": [own], "equal": ["job"]});
    assert_eq!(text["inhibit_rules"], json!([rule]));
}

#[test]
fn every_kind_of_receiver_of_the_definition_is_accepted() {
    let server = ApiServer::start();
    server.put(&secret("shop/url", "k", "https://hooks.test/hush\n"));
    server.put(&secret("shop/key", "k", "hush"));
    let url = json!({"name": "url", "key": "k"});
    let key = json!({"name": "key", "key": "k"});
    let pairs = json!([{"key": "runBook", "value": "{{ .Status }}"}]);
    let http = json!({"bearerTokenSecret": key, "proxyURL": "http://proxy.test", "tlsConfig": {"insecureSkipVerify": true}});
    let receiver = json!({
        "discordConfigs": [{"apiURL": url, "avatarURL": "https://a.test"}],
        "emailConfigs": [{
            "to": "a@b.test", "from": "c@b.test", "smarthost": "mail.test:25", "authUsername": "u", "authPassword": key,
            "requireTLS": false, "forceImplicitTLS": false, "headers": pairs, "html": "", "threading": {"threadByDate": "Daily"},
            "tlsConfig": {"serverName": "mail.test"},
        }],
        "msteamsConfigs": [{"webhookUrl": url, "httpConfig": {"basicAuth": {"username": key, "password": key}}}],
        "msteamsv2Configs": [{"webhookURL": url}],
        "opsgenieConfigs": [{"apiKey": key, "apiURL": "https://a.test", "details": pairs, "updateAlerts": true, "responders": [{"name": "n", "type": "team"}]}],
        "pagerdutyConfigs": [{
            "routingKey": key, "clientURL": "https://a.test", "details": pairs,
            "pagerDutyImageConfigs": [{"src": "https://a.test", "alt": "a"}], "pagerDutyLinkConfigs": [{"href": "https://a.test", "alt": "a"}],
        }],
        "pushoverConfigs": [{"token": key, "userKey": key, "urlTitle": "t"}],
        "rocketchatConfigs": [{"token": key, "tokenID": key, "iconURL": "https://a.test", "fields": [{"title": "t", "value": "v"}]}],
        "slackConfigs": [{
            "apiURL": url, "callbackId": "c", "mrkdwnIn": ["text"], "sendResolved": true,
            "actions": [{"type": "button", "text": "t", "name": "n", "confirm": {"text": "t", "okText": "o"}}],
        }],
        "snsConfigs": [{
            "topicARN": "arn:aws:sns:eu-west-1:1:t", "attributes": {"myKey": "v"},
            "sigv4": {"region": "eu-west-1", "accessKey": key, "secretKey": key, "useFIPSSTSEndpoint": false},
        }],
        "telegramConfigs": [{"botToken": key, "chatID": -100, "messageThreadID": 2, "parseMode": "HTML"}],
        "victoropsConfigs": [{"apiKey": key, "apiUrl": "https://a.test/", "routingKey": "r", "customFields": pairs}],
        "webexConfigs": [{"roomID": "r", "httpConfig": {"authorization": {"credentials": key}}}],
        "webhookConfigs": [{"url": "http://lost.test", "urlSecret": url, "maxAlerts": 3, "httpConfig": http}],
        "wechatConfigs": [{"apiSecret": key, "corpID": "c", "agentID": "1", "toUser": "u"}],
    });
    server.put(&with_receiver("shop/all", receiver));
    let node = Node::start(&server, &[("*", "a")], |_| {});
    node.lead();
    await_eq(|| names(&node).len() + node.problems("a").len(), 1);
    assert_eq!(node.problems("a"), [""; 0]);
    assert_eq!(in_force(&node).integrations("shop/all/r").len(), 15);
    let shown = mask_fragment(&node.rules.fragments()[0]).text;
    assert!(
        shown.contains("mail.test:25") && !shown.contains("hush"),
        "{shown}"
    );
    let text: Value = serde_json::from_str(&node.rules.fragments()[0].text).unwrap();
    for (pointer, expected) in [
        ("webhook_configs/0/url", "https://hooks.test/hush"),
        ("webhook_configs/0/http_config/bearer_token", "hush"),
        ("opsgenie_configs/0/details/runBook", "{{ .Status }}"),
        ("sns_configs/0/attributes/myKey", "v"),
        ("pagerduty_configs/0/links/0/text", "a"),
        ("email_configs/0/html", ""),
    ] {
        assert_eq!(
            text.pointer(&format!("/receivers/0/{pointer}")).unwrap(),
            expected
        );
    }
}

#[test]
fn a_fragment_follows_its_secret_and_keeps_its_last_good_version() {
    let server = ApiServer::start();
    let hook = |name| {
        with_receiver(
            name,
            json!({"webhookConfigs": [{"urlSecret": {"name": "hook", "key": "url"}}]}),
        )
    };
    server.put(&secret("shop/hook", "url", "http://one.test"));
    server.put(&hook("shop/a"));
    server.put(&hook("pay/foreign"));
    server.put(&with_receiver(
        "shop/file",
        json!({"telegramConfigs": [{"botTokenFile": "/etc/passwd", "chatID": 1}]}),
    ));
    let mut mistyped = with_receiver("shop/mistyped", json!({}));
    mistyped["spec"]["route"]["routes"] = json!([{"receiver": "r", "match": {"alertname": "Watchdog"}}]);
    server.put(&mistyped);
    let node = Node::start(&server, &[("*", "a")], |_| {});
    node.lead();
    node.await_problem("a", "spec.route.routes[0].match: this field is unknown");
    let has = |url: &str| {
        Vec::from_iter(
            node.rules
                .fragments()
                .iter()
                .map(|fragment| fragment.text.contains(url)),
        )
    };
    await_eq(|| has("one.test"), [true]);
    node.await_problem("a", "urlSecret.name: Secret pay/hook doesn't exist");
    node.await_problem("a", "`bot_token_file` would name a file of the nodes");
    server.put(&secret("shop/hook", "url", "http://two.test"));
    await_eq(|| has("two.test"), [true]);
    server.put(&secret("shop/hook", "url", "hunter2"));
    node.await_problem("a", "AlertmanagerConfig shop/a is refused");
    assert!(!node.problems("a").concat().contains("hunter2"));
    assert_eq!(has("two.test"), [true]);
    server.delete(&hook("shop/a"));
    await_eq(|| names(&node), [""; 0]);
}

/// Stores a fragment of which Kubernetes knows nothing.
fn leave_behind(ruler: &dyn RulerApi) {
    let request = RulerRequest::ChangeFragments([("shop/old".into(), Some("{}".into()))].into());
    ruler.ask("a".into(), request).now_or_never().unwrap().unwrap();
}

#[test]
fn fragments_that_are_left_behind_go_with_their_definition_or_with_the_configuration() {
    let server = ApiServer::start();
    server.answer("alertmanagerconfigs", 404);
    let node = Node::start(&server, &[("*", "a")], |_| {});
    leave_behind(&*node.rules);
    node.lead();
    await_eq(|| names(&node), [""; 0]);

    node.set_lead(false);
    let unmapped = ReadOnlyCopies::new(node.rules.clone(), &Default::default());
    leave_behind(&unmapped);
    let deleted = unmapped.ask("a".into(), RulerRequest::PutConfig(Default::default()));
    deleted.now_or_never().unwrap().unwrap();
    assert_eq!(names(&node), [""; 0]);
}
