//! Tests the errors and warnings of receivers' settings, and which errors a stored configuration tolerates.

use std::time::Duration;

use super::*;
use crate::notify::{file_key, mask_secrets};

fn shown(diagnostics: &[crate::Diagnostic]) -> String {
    diagnostics
        .iter()
        .map(|diagnostic| format!("{diagnostic}\n"))
        .collect()
}

fn diagnostics(text: &str) -> String {
    shown(&NotifyConfig::read(text, &[]).expect_err(text))
}

#[test]
fn all_errors_of_a_configuration_are_reported() {
    let text = "global: {slack_api_url: ftp://x, nonsense: 1}\nroute: {receiver: a, routes: [{receiver: b, \
                match_re: {x: }}]}\nreceivers:\n- name: a\n  slack_configs: [{text: '{{ .x'}]\n  \
                wechat_configs: [{}]\n- name: a\n";
    let diagnostics = NotifyConfig::read(text, &[]).unwrap_err();
    let messages: Vec<String> = diagnostics.iter().map(ToString::to_string).collect();
    let messages = messages.join("\n");
    for part in [
        "`slack_api_url` takes an address",
        "unknown key `nonsense`",
        "undefined receiver \"b\"",
        "`x` needs a regular expression",
        "unclosed action",
        "missing api_secret, and no wechat_api_secret in `global`",
        "\"a\" is not unique",
    ] {
        assert!(messages.contains(part), "{part}\n{messages}");
    }
}

#[test]
fn an_undefined_name_has_its_line() {
    let text = "receivers: [{name: r}]\nroute:\n  receiver: r\n  routes:\n  - receiver: x\n    routes: [{}]\n    mute_time_intervals: [night]\n";
    assert_eq!(
        diagnostics(text),
        "5:15: undefined receiver \"x\" used in route\n7:27: undefined time interval \"night\" used in route\n"
    );
}

#[test]
fn http_config_is_checked_and_keeps_its_texts() {
    for (keys, part) in [
        ("basic_auth: {user: u}", "unknown field `user`"),
        (
            "basic_auth: [u, null, null, /etc/passwd]",
            "`basic_auth`: invalid type",
        ),
        ("authorization: hush-hush", "`authorization`: invalid type"),
        ("proxy: x", "unknown key `proxy`"),
        (
            "bearer_token: a, basic_auth: {username: u}",
            "one login is enough",
        ),
        ("basic_auth: {password: a, password_file: b}", "keep one"),
        ("tls_config: {cert_file: a}", "needs its key"),
        ("tls_config: {min_version: SSL3}", "unknown version"),
        ("tls_config: {ca: /etc/ca.pem}", "there is ca_file"),
        ("oauth2: {client_id: a}", "token_url"),
        ("no_proxy: a", "needs proxy_url"),
        ("http_headers: {Host: {values: [a]}}", "can't be set here"),
    ] {
        for text in [
            usual_file("webhook", &format!("http_config: {{{keys}}}")),
            format!(
                "global: {{http_config: {{{keys}}}}}\n{}",
                usual_file("webhook", "")
            ),
        ] {
            let diagnostics = diagnostics(&text);
            assert!(
                diagnostics.contains(part) && !diagnostics.contains("hush"),
                "{keys}: {diagnostics}"
            );
        }
    }
    let read =
        quorate_yaml::Diagnostics::gather("basic_auth: {username: NO, password: 12e4}", HttpConfig::read);
    let login = read.unwrap().basic_auth.unwrap();
    assert_eq!(
        (login.username.unwrap().as_str(), login.password.unwrap().reveal()),
        ("NO", "12e4")
    );
}

#[test]
fn a_stored_configuration_works_with_what_a_new_one_may_not_have() {
    for (text, part) in [
        (
            usual_file("slack", "fields: [{title: a, value: b, long: true}]"),
            "unknown key `long` in slack_configs.fields",
        ),
        (
            usual_file("slack", "app_token: t"),
            "at most one of api_url & app_token",
        ),
        (usual_file("telegram", "parse_mode: html"), "`parse_mode` takes"),
        (file("telegram", "bot_token: t, chat_id: ops"), "`chat_id` takes"),
        (
            usual_file("victorops", "custom_fields: {entity_id: a}"),
            "`entity_id` is a field of every message",
        ),
        (
            usual_file("opsgenie", "details: {a: [b]}"),
            "takes a single value",
        ),
        (file("webex", "room_id: r"), "missing http_config.authorization"),
    ] {
        assert!(diagnostics(&text).contains(part), "{}", diagnostics(&text));
        let stored = NotifyConfig::read_stored(&text, &[]).unwrap();
        assert!(shown(&stored.warnings).contains(part));
        assert_eq!(
            Service::default()
                .attempt(&stored, &of_team("db"))
                .outcome
                .verdict,
            Verdict::Delivered
        );
    }
}

#[test]
fn a_wrong_integration_of_a_stored_configuration_fails_alone() {
    let text = "global: {http_config: {basic_auth: {user: u}}}\nroute: {receiver: r}\n\
                receivers: [{name: r, webhook_configs: [{url: 'http://h'}, {url: 'http://h', http_config: {}}]}]";
    let mut config = NotifyConfig::read_stored(text, &[]).unwrap();
    let wrong = Service::default().attempt(&config, &of_team("db"));
    assert!(
        matches!(&wrong.outcome.verdict, Verdict::Never(why) if why.contains("of `global`: `basic_auth`: unknown field `user`"))
    );
    assert!(wrong.requests.is_empty());
    config.receivers.get_mut("r").unwrap().remove(0);
    assert_eq!(
        Service::default()
            .attempt(&config, &of_team("db"))
            .outcome
            .verdict,
        Verdict::Delivered
    );
    assert!(NotifyConfig::read_stored("receivers: []", &[]).is_err());
}

#[test]
fn keys_without_effect_are_named() {
    for (text, key) in [
        (usual_file("webhook", "") + "tracing: {endpoint: a}", "`tracing`"),
        (
            usual_file("webhook", "") + "event_recorder: {}",
            "`event_recorder`",
        ),
        (usual_file("rocketchat", "link_names: true"), "`link_names`"),
        (
            usual_file("slack", "actions: [{type: button, text: a, url: b, name: c}]"),
            "`name`",
        ),
        (usual_file("pagerduty", "service_key: k"), "`routing_key`"),
        (
            usual_file("mattermost", "title: a, attachments: [{text: b}]"),
            "`title`",
        ),
    ] {
        let warnings = shown(&read(&text).warnings);
        assert!(warnings.contains(&format!("{key} has no effect")), "{warnings}");
    }
    for (kind, _) in KINDS {
        assert_eq!(shown(&read(&usual_file(kind, "")).warnings), "");
    }
}

#[test]
fn integrations_keep_their_order() {
    let all = KINDS
        .iter()
        .rev()
        .map(|(kind, keys)| format!("  {kind}_configs: [{{{keys}}}]\n"));
    let config = read(&format!(
        "route: {{receiver: r}}\nreceivers:\n- name: r\n{}",
        all.collect::<String>()
    ));
    assert!(
        config.receivers["r"]
            .iter()
            .map(|integration| integration.kind())
            .eq(KINDS.iter().map(|(kind, _)| *kind))
    );
}

#[test]
fn timeouts_and_doubts() {
    let first = |kind, more| read(&usual_file(kind, more)).receivers["r"][0].clone();
    assert_eq!(first("webhook", "timeout: 0s").timeout(), None);
    assert_eq!(
        first("slack", "timeout: 1m30s").timeout(),
        Some(Duration::from_secs(90))
    );
    assert_eq!(
        first("pagerduty", "timeout: 1.5s").timeout(),
        Some(Duration::from_millis(1_500))
    );
    assert!(diagnostics(&usual_file("webhook", "timeout: -1s")).contains("`timeout`"));
    assert!(first("twilio", "").drops_on_doubt() && !first("twilio", "on_doubt: repeat").drops_on_doubt());
}

#[test]
fn slack_takes_the_token_of_global_unless_it_has_a_login() {
    let global = "global: {slack_app_token: T, slack_api_url: 'https://slack.com/api/chat.postMessage'}\n";
    assert_eq!(
        send(&(global.to_owned() + &file("slack", "")), &of_team("db")).header("Authorization"),
        "Bearer T"
    );
    let own = send(&(global.to_owned() + &usual_file("slack", "")), &of_team("db"));
    assert!(own.last().headers.iter().all(|(name, _)| name != "Authorization"));
    assert!(
        diagnostics(&(global.replace("chat.postMessage", "hook") + &file("slack", "")))
            .contains("beside slack_app_token")
    );
}

#[test]
fn an_empty_group_by_is_not_inherited() {
    let config =
        read("receivers: [{name: r}]\nroute: {receiver: r, group_by: [a], routes: [{group_by: []}, {}]}");
    let sizes = config
        .routes
        .iter()
        .map(|route| route.group_by.as_ref().unwrap().len());
    assert_eq!(sizes.collect::<Vec<_>>(), [1, 0, 1]);
}

#[test]
fn a_route_has_at_most_100_labels() {
    let with = |count| {
        let labels: String = (1..count).map(|at| format!("l{at}: a,")).collect();
        format!(
            "receivers: [{{name: r}}]\nroute: {{receiver: r, labels: {{l0: a}}, routes: [{{labels: {{{labels}}}}}]}}"
        )
    };
    read(&with(100));
    assert!(diagnostics(&with(101)).contains("at most 100 labels"));
}

#[test]
fn what_is_inherited_is_bounded() {
    let large = "x".repeat(500_000);
    let many = "{},".repeat(600);
    let integrations = format!(
        "global: {{slack_api_url: 'http://h/{large}'}}\nroute: {{receiver: r}}\nreceivers: [{{name: r, slack_configs: [{many}]}}]"
    );
    assert!(diagnostics(&integrations).ends_with("at most 519 integrations\n"));
    let routes =
        format!("receivers: [{{name: r}}]\nroute: {{receiver: r, group_by: [{large}], routes: [{many}]}}");
    assert_eq!(
        diagnostics(&routes).matches("the routes have more than").count(),
        1
    );
}

#[test]
fn addresses_are_checked_as_far_as_they_are_known() {
    for url in [
        "h/a",
        "http://",
        "http://h:port/",
        "http://h:99999",
        "http://a b/",
        "ftp://{{ .Status }}",
    ] {
        assert!(diagnostics(&file("webhook", &format!("url: '{url}'"))).contains("`url` takes an address"));
    }
    for url in [
        "http://[::1]",
        "http://[::1]:1/a b",
        "https://u:p@h",
        "http://u:p{{ .Status }}@h",
        "{{ .Status }}",
    ] {
        read(&file("webhook", &format!("url: '{url}'")));
    }
}

#[test]
fn secrets_are_masked_and_the_rest_reads_the_same() {
    for (kind, _) in KINDS {
        let masked = mask_secrets(&usual_file(kind, "send_resolved: false"));
        assert!(
            !masked.contains("hush") && masked.contains("send_resolved: false\n"),
            "{masked}"
        );
        assert!(!read(&masked).receivers["r"][0].send_resolved);
    }
    let text = "route: {receiver: r, routes: [{match: {url: a, key: 1.10}, continue: true}]}\n\
                tracing: {headers: {x: hush}}\n\
                receivers: [{name: r, webhook_configs: [{url: 'http://h/hush/{{ .Status }}', max_alerts: 3, \
                http_config: {http_headers: {X: {secrets: [hush]}}}}]}]";
    let expected = r#"route:
  receiver: r
  routes:
    - match:
        url: a
        key: "1.10"
      continue: true
tracing:
  headers:
    x: "<secret>"
receivers:
  - name: r
    webhook_configs:
      - url: "https://<secret>"
        max_alerts: 3
        http_config:
          http_headers:
            X:
              secrets:
                - "<secret>"
"#;
    assert_eq!(mask_secrets(text), expected);
}

#[test]
fn every_key_that_reads_a_file_is_found() {
    for (keys, key) in [
        ("url_file: a", "url_file"),
        ("http_config: {http_headers: {X: {files: [a]}}}", "files"),
        ("http_config: {oauth2: {tls_config: {ca_file: a}}}", "ca_file"),
        ("<<: {url_file: a}", "url_file"),
    ] {
        assert_eq!(file_key(&file("webhook", keys)).unwrap().as_deref(), Some(key));
    }
    assert_eq!(file_key("route: {match: {log_file: a}}"), Ok(None));
}
