//! Puts a canary, the word `canary`, into each setting that takes a secret, and checks that no output shows it.

use std::path::Path;

use quorate_mocks::{MockServer, Response};
use quorate_test_support::Server;
use serde_json::{Value, json};

use super::{HASH, base64};
use crate::support::commands::{output, said, succeeded};
use crate::support::secured::{Node, certificates};
use crate::support::{assert_contains, get, get_with, post, quorate, wait_for, wait_until};

/// Starts a server that responds to every request with 401, and returns its address.
fn stranger() -> String {
    MockServer::start(|_| Response::new(401, "")).address()
}

/// Checks ACC-5.
#[test]
fn no_secret_is_shown_anywhere() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let pem = |name: &str| std::fs::read_to_string(dir.join("certificates/admin").join(name)).unwrap();
    let certificate = pem("tls.crt");
    let key = pem("tls.key");
    let indented = |text: &str| {
        text.lines()
            .map(|line| format!("    {line}\n"))
            .collect::<String>()
    };
    std::fs::write(
        dir.join("provider.yml"),
        format!(
            "basic_auth: {{username: quorate, password: canary-password}}\n\
             http_headers: {{x-key: {{secrets: [canary-header]}}}}\n\
             tls_config:\n  cert: |\n{}  key: |\n{}",
            indented(&certificate),
            indented(&key)
        ),
    )
    .unwrap();
    std::fs::write(
        dir.join("web.yml"),
        format!("basic_auth_users: {{ann: {HASH}}}\n"),
    )
    .unwrap();
    let settings = [
        "--insecure=true".to_owned(),
        "--log-level=debug".to_owned(),
        format!("--web-config-file={}", dir.join("web.yml").display()),
        format!("--oidc-issuer=http://{}", stranger()),
        "--oidc-audience=quorate".to_owned(),
        format!("--oidc-http-config-file={}", dir.join("provider.yml").display()),
    ];
    let node = Node::start(dir, &settings);
    let create = ["access", "token", "create", "a", "--role", "read@default"];
    let token = output(&mut node.admin(dir, &create));
    let login = format!("Basic {}", base64("ann:secret"));
    let ask = |path: &str, authorization: &str| get_with(&node.http, path, ("authorization", authorization));
    let log = || std::fs::read_to_string(dir.join("log")).unwrap();
    wait_until("the provider's refusal", || log().contains("answered 401"));

    let mut shown = vec![node.command_line()];
    for path in [
        "/metrics",
        "/api/v1/status/config",
        "/api/v1/status/flags",
        "/api/v1/status/runtimeinfo",
    ] {
        let (status, text) = ask(path, &login);
        assert_eq!(status, 200, "{path}: {text}");
        shown.push(text);
    }
    let wrong = format!("Basic {}", base64("ann:canary-wrong"));
    for authorization in [
        &wrong,
        "Bearer canary-bearer",
        "Bearer eyJjYW5hcnki.canary-claims.x",
        "canary-scheme",
    ] {
        let (status, text) = ask("/api/v1/labels", authorization);
        assert!(status == 401 || status == 503, "{authorization}: {status}");
        shown.push(text);
    }
    // Pass the token itself where its id is expected. The error must not repeat it.
    shown.push(printed(
        &mut node.admin(dir, &["access", "token", "revoke", token.trim()]),
    ));
    for arguments in [&["audit", "--json"][..], &["access", "token", "list", "--json"]] {
        shown.push(output(&mut node.admin(dir, arguments)));
    }
    for arguments in [
        &["--help"][..],
        &["server", "--help"],
        &["query", "--help"],
        &["export", "--help"],
    ] {
        shown.push(output(
            quorate().args(arguments).env("QUORATE_TOKEN", "canary-variable"),
        ));
    }
    shown.push(log());
    let secret = token.trim().rsplit('_').nth(1).unwrap();
    let key = key.lines().nth(1).unwrap();
    let logins = [login.as_str(), wrong.as_str()].map(|login| login.strip_prefix("Basic ").unwrap());
    for text in shown {
        assert!(!text.is_empty());
        for canary in ["canary", secret, key, HASH, logins[0], logins[1]] {
            assert!(!text.contains(canary), "{canary} is in {text}");
        }
    }
}

/// All that a command prints, whether it succeeds or not.
fn printed(command: &mut std::process::Command) -> String {
    said(&command.output().unwrap())
}

/// Returns configurations that together use every secret of `http_config`. Their requests fail at `server`, or before
/// they reach it.
fn http_configs(server: &str) -> Vec<Value> {
    let proxy = format!("http://ann:canary@{server}");
    let url = format!("http://{server}/token");
    vec![
        json!({"basic_auth": {"username": "ann", "password": "canary"}}),
        json!({"authorization": {"credentials": "canary"}}),
        json!({"bearer_token": "canary", "http_headers": {"x-key": {"secrets": ["canary"]}}}),
        json!({"proxy_url": proxy, "proxy_connect_header": {"x-key": ["canary"]}}),
        json!({"oauth2": {"client_id": "ann", "client_secret": "canary", "token_url": proxy}}),
        json!({"oauth2": {
            "client_id": "ann", "token_url": format!("https://{server}"), "proxy_url": proxy,
            "proxy_connect_header": {"x-key": ["canary"]},
        }}),
        json!({"oauth2": {
            "client_id": "ann", "token_url": url, "client_certificate_key": "canary",
            "grant_type": "urn:ietf:params:oauth:grant-type:jwt-bearer",
        }}),
    ]
}

/// Returns two receivers. The receiver `all` sends only to `server`. The receiver `unused` has the integrations that
/// can't be pointed at `server`.
fn receivers(server: &str) -> Value {
    let api = format!("http://{server}/");
    let hook = format!("http://{server}/canary?key=canary");
    let hooks = http_configs(server)
        .into_iter()
        .map(|config| json!({"url": hook, "http_config": config}));
    let mut all = json!({
        "name": "all",
        "webhook_configs": hooks.collect::<Value>(),
        "email_configs": [{
            "to": "a@example.org", "from": "b@example.org", "smarthost": server, "force_implicit_tls": true,
            "auth_username": "ann", "auth_password": "canary", "auth_secret": "canary",
        }],
        "slack_configs": [{"api_url": hook}, {"app_url": api, "app_token": "canary"}],
        "pagerduty_configs": [{"url": api, "routing_key": "canary"}, {"url": api, "service_key": "canary"}],
        "opsgenie_configs": [{"api_url": api, "api_key": "canary"}],
        "telegram_configs": [{"api_url": api, "bot_token": "canary", "chat_id": 1}],
        "wechat_configs": [{"api_url": api, "api_secret": "canary", "corp_id": "a"}],
        "victorops_configs": [{"api_url": api, "api_key": "canary", "routing_key": "a"}],
        "rocketchat_configs": [{"api_url": api, "token": "canary", "token_id": "canary"}],
        "alertmanager_configs": [{"url": format!("http://ann:canary@{server}")}],
        "twilio_configs": [{"api_url": api, "account_sid": "a", "auth_token": "canary", "to": "1", "from": "2"}],
        "aliyun_sms_configs": [{
            "api_url": api, "access_key_id": "a", "access_key_secret": "canary", "to": "1", "sign_name": "a",
            "template_code": "a",
        }],
    });
    for kind in ["discord", "msteams", "msteamsv2", "mattermost", "wecom_robot"] {
        all[format!("{kind}_configs")] = json!([{"webhook_url": hook}]);
    }
    for kind in ["dingtalk_configs", "feishu_configs"] {
        all[kind] = json!([{"webhook_url": hook, "secret": "canary"}]);
    }
    let unused = json!({
        "name": "unused",
        "pushover_configs": [{"user_key": "canary", "token": "canary", "http_config": {"proxy_url": api}}],
        "incidentio_configs": [{"url": hook, "alert_source_token": "canary"}],
        "sns_configs": [{"api_url": api, "topic_arn": "a", "sigv4": {"access_key": "a", "secret_key": "canary"}}],
    });
    json!({
        "global": {"smtp_auth_password": "canary", "opsgenie_api_key": "canary"},
        "route": {"receiver": "all", "group_wait": "0s"},
        "receivers": [all, unused],
    })
}

/// Starts a node that logs at debug level, and accepts connections both with and without TLS.
fn verbose_node(dir: &Path) -> Node {
    certificates(dir);
    let settings = ["--insecure=true", "--log-level=debug,openraft=error"];
    Node::start(dir, &settings.map(String::from))
}

/// Asserts that no canary is in these texts or in the node's log.
fn assert_no_canary(dir: &Path, mut shown: Vec<String>) {
    shown.push(std::fs::read_to_string(dir.join("log")).unwrap());
    let login = base64("ann:canary");
    let lines = shown.iter().flat_map(|text| text.lines());
    let leaks: Vec<_> = lines
        .filter(|line| line.contains("canary") || line.contains(&login))
        .collect();
    assert!(leaks.is_empty(), "{leaks:#?}");
}

/// Checks ACC-5.
#[test]
fn no_secret_of_a_receiver_is_shown_anywhere() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let node = verbose_node(dir);
    let file = dir.join("alertmanager.yml");
    std::fs::write(&file, receivers(&stranger()).to_string()).unwrap();
    let mut shown = vec![output(quorate().args(["alerts", "config", "check"]).arg(&file))];
    wait_for("the group that holds receivers", || {
        succeeded(node.admin(dir, &["alerts", "config", "apply"]).arg(&file))
    });
    let alert = r#"[{"labels": {"alertname": "A"}}]"#;
    assert_eq!(post(&node.http, "/alertmanager/api/v2/alerts", &[], alert).0, 200);
    let run = |arguments: &[&str]| printed(&mut node.admin(dir, arguments));
    let tested = run(&["alerts", "test", "all"]);
    assert_contains!(tested, "telegram", "401");
    let history = wait_for("a failed notification", || {
        Some(run(&["alerts", "history", "--json"])).filter(|said| said.contains("401"))
    });
    shown.extend([
        tested,
        history,
        run(&["alerts", "config", "show"]),
        run(&["audit"]),
    ]);
    for path in [
        "/metrics",
        "/alertmanager/api/v2/status",
        "/alertmanager/api/v2/receivers",
        "/alertmanager/api/v1/alerts",
        "/api/v1/alert_events",
    ] {
        let (status, text) = get(&node.http, path, &[]);
        assert_eq!(status, 200, "{path}: {text}");
        shown.push(text);
    }
    assert_no_canary(dir, shown);
}

/// Returns jobs whose scrapes and discoveries fail at `server`, or before they reach it.
fn scrape_jobs(server: &str) -> Vec<Value> {
    let url = format!("http://{server}");
    let with_login = format!("http://ann:canary@{server}");
    let mut jobs = http_configs(server);
    jobs.push(json!({
        "params": {"token": ["canary"]},
        "http_sd_configs": [{"url": with_login}, {"url": url, "bearer_token": "canary"}],
        "consul_sd_configs": [
            {"server": server, "token": "canary"}, {"server": server, "username": "ann", "password": "canary"},
        ],
        "ec2_sd_configs": [{"region": "a", "endpoint": url, "access_key": "ann", "secret_key": "canary"}],
        "docker_sd_configs": [{"host": with_login}, {"host": url, "bearer_token": "canary"}],
        "kubernetes_sd_configs": [
            {"role": "node", "api_server": with_login}, {"role": "node", "api_server": url, "bearer_token": "canary"},
        ],
    }));
    for (number, job) in jobs.iter_mut().enumerate() {
        job["job_name"] = format!("job-{number}").into();
        job["scrape_interval"] = "1s".into();
        job["static_configs"] = json!([{"targets": [server], "labels": {"__param_password": "canary"}}]);
    }
    jobs
}

/// Checks ACC-5.
#[test]
fn no_secret_of_a_scrape_job_is_shown_anywhere() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let node = verbose_node(dir);
    let file = dir.join("prometheus.yml");
    let jobs = scrape_jobs(&stranger());
    let text = json!({"scrape_configs": jobs}).to_string();
    std::fs::write(&file, &text).unwrap();
    let check = || printed(quorate().args(["check", "scrape"]).arg(&file));
    let mut shown = vec![check(), output(node.admin(dir, &["scrape", "apply"]).arg(&file))];
    shown.push(wait_for("every target to fail", || {
        let (_, targets) = get(&node.http, "/api/v1/targets", &[]);
        let has_looked = ["http_sd", "consul_sd", "kubernetes_sd"]
            .iter()
            .all(|kind| targets.contains(kind));
        (has_looked && targets.matches(r#""health":"down""#).count() == jobs.len()).then_some(targets)
    }));
    for arguments in [
        &["scrape", "show"][..],
        &["scrape", "targets"],
        &["audit", "--json"],
    ] {
        shown.push(printed(&mut node.admin(dir, arguments)));
    }
    for path in ["/metrics", "/api/v1/status/config", "/api/v1/series?match[]=up"] {
        let (status, text) = get(&node.http, path, &[]);
        assert_eq!(status, 200, "{path}: {text}");
        shown.push(text);
    }
    for keys in [
        "authorization: canary",
        "basic_auth: 'ann:canary'",
        "http_headers: {x-key: canary}",
        "http_headers: {x-key: {secrets: canary}}",
        "params: {token: canary}",
        "bearer_token: 'canary",
        "tls_config: {cert: a, key: canary}",
        "static_configs: [{targets: ['ann:canary@127.0.0.1']}]",
    ] {
        std::fs::write(&file, format!("scrape_configs: [{{job_name: a, {keys}}}]")).unwrap();
        shown.push(check());
    }
    // This is the output that a failed `expect` or `assert` would print.
    shown.push(format!(
        "{:?}",
        quorate_scrape_discovery::ScrapeConfig::read(&text, &Default::default()).unwrap()
    ));
    assert_no_canary(dir, shown);
}

#[test]
fn a_mistake_in_a_file_shows_no_secret() {
    let tmp = tempfile::tempdir().unwrap();
    let file = tmp.path().join("file.yml");
    let web = "--web-config-file";
    let http = "--oidc-http-config-file";
    for (flag, text) in [
        (web, "tls_server_config: {key: canary, sert: a}"),
        (web, "basic_auth_users: {ann: canary}"),
        (web, "basic_auth_users: canary"),
        (http, "basic_auth: {password: canary, usr: ann}"),
        (http, "authorization: canary"),
        (http, "bearer_token: 'canary"),
        (http, "tls_config: {cert: a, key: canary}"),
        (http, "proxy_url: ftp://ann:canary/1@127.0.0.1"),
    ] {
        std::fs::write(&file, text).unwrap();
        let mut server = Server::new(tmp.path(), 1).unwrap().command(quorate());
        server.args(["--node-id=1", "--replication-factor=1", "--oidc-audience=a"]);
        server.arg(format!("--oidc-issuer=http://{}", stranger()));
        let said = printed(server.arg(flag).arg(&file));
        assert!(
            said.contains("_config_file") && !said.contains("canary"),
            "{text}: {said}"
        );
    }
}

/// Without this restriction, a tenant could make a node send out the node's private key.
#[test]
fn only_an_administrator_names_files_of_the_nodes() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let node = Node::start_as(
        dir,
        Server::new(dir, 1).unwrap(),
        &["--replication-factor=1".into()],
    );
    let command = |token: &str, arguments: &[&str]| {
        let mut command = quorate();
        command
            .args(arguments)
            .args(["--endpoint", &node.grpc])
            .env("QUORATE_TOKEN", token);
        command
    };
    wait_for("the node's start", || succeeded(&mut command("", &["alerts"])));
    let root = output(&mut command(
        "",
        &["access", "token", "create", "root", "--role", "admin@*"],
    ));
    let team = output(&mut command(
        &root,
        &["access", "token", "create", "team", "--role", "admin@default"],
    ));
    let config = "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url_file: url}]}]";
    let file = dir.join("alertmanager.yml");
    std::fs::write(&file, config).unwrap();
    let said = printed(command(&team, &["alerts", "config", "apply"]).arg(&file));
    assert_contains!(said, "url_file names a file of the nodes");
    let login = format!("Bearer {}", team.trim());
    let body = json!({"alertmanager_config": config}).to_string();
    let (status, _) = post(
        &node.http,
        "/alertmanager/api/v1/alerts",
        &[("authorization", &login)],
        body,
    );
    assert_eq!(status, 403);
    output(command(&root, &["alerts", "config", "apply"]).arg(&file));
}
