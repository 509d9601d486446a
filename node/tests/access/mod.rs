//! Certificates and tokens, tested with the real server and commands.

mod declared;
mod logins;
mod new_ca;
mod rotation;
mod secrets;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::support::commands::{output, refusal, write_text};
use crate::support::secured::{self, Node, Stop, certificates, certificates_of, write_until};
use crate::support::{
    Prometheus, agent, assert_contains, get_with, is_missing, quorate, wait_for, wait_until,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_test_support::Server;
use serde_json::Value;

/// The bcrypt hash of the password `secret`.
const HASH: &str = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

#[test]
fn a_node_with_certificates_knows_its_callers() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let node = Node::start(dir, &[]);
    let mut agent = node.admin(dir, &["access", "token", "create", "a", "--role", "read@default"]);
    let token = output(&mut agent);
    let as_client = |arguments: &[&str], token: Option<&str>| {
        let authorities = dir.join("authorities");
        std::fs::create_dir_all(&authorities).unwrap();
        std::fs::copy(dir.join("certificates/admin/ca.crt"), authorities.join("ca.crt")).unwrap();
        let mut command = quorate();
        command
            .args(arguments)
            .args(["--endpoint", &node.grpc, "--certificates-dir"])
            .arg(authorities);
        let done = command
            .envs(token.map(|token| ("QUORATE_TOKEN", token)))
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        (done.status.success(), said)
    };
    assert!(as_client(&["query", "1"], Some(&token)).0);
    let (done, said) = as_client(&["query", "1"], None);
    assert!(!done && said.contains("unauthenticated"), "{said}");
    let (done, said) = as_client(&["cluster", "status"], Some(&token));
    assert!(!done && said.contains("it needs read@*"), "{said}");
    assert_contains!(
        refusal(quorate().args(["query", "1", "--endpoint", &node.grpc])),
        "--certificates-dir"
    );
    let (status, said) = crate::support::get(&node.http, "/-/ready", &[]);
    assert!(status == 503 && said.contains("https://"), "{said}");
    let secret = token.trim().rsplit('_').nth(1).unwrap();
    for shown in [
        std::fs::read_to_string(dir.join("log")).unwrap(),
        output(&mut node.admin(dir, &["access", "token", "list", "--json"])),
        output(&mut node.admin(dir, &["audit", "--json"])),
    ] {
        assert!(!shown.is_empty() && !shown.contains(secret), "{shown}");
    }
    let audit = output(&mut node.admin(dir, &["audit", "--since", "1h", "--who", "admin"]));
    assert_contains!(audit, "127.0.0.1", "make token a with read@default");
    let listed = output(&mut node.admin(dir, &["access", "token", "list", "--json"]));
    let id = serde_json::from_str::<Value>(&listed).unwrap()[0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    output(&mut node.admin(dir, &["access", "token", "revoke", &id]));
    let (done, said) = as_client(&["query", "1"], Some(&token));
    assert!(!done && said.contains("revoked"), "{said}");
    let audit = output(&mut node.admin(dir, &["audit", "--json"]));
    for why in [
        "this needs a credential",
        "token a may not do this: it needs read@*",
        "the token is unknown or was revoked",
    ] {
        assert!(audit.contains(&format!("\"why\":\"{why}\"")), "{audit}");
    }
}

#[test]
fn a_user_logs_in_with_a_password_until_removed() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let settings = ["--replication-factor=1".to_owned()];
    let node = Node::start_as(dir, Server::new(dir, 1).unwrap(), &settings);
    let ask = |login: &str| {
        let request = agent().get(format!("http://{}/api/v1/labels", node.http));
        let request = request.header("authorization", format!("Basic {}", base64(login)));
        request.call().ok().map(|answer| answer.status().as_u16())
    };
    // Nodes learn of changed credentials after a short delay, so wait for the expected status.
    let comes_to = |login: &str, status: u16| wait_until(login, || ask(login) == Some(status));
    comes_to("ann:any", 200);
    let command = |arguments: &[&str]| {
        let mut command = quorate();
        command
            .args(["access"])
            .args(arguments)
            .args(["--endpoint", &node.grpc]);
        command
    };
    let early = refusal(&mut command(&["user", "add", "ann", "--role", "read@*"]));
    assert_contains!(early, "make a token");
    let token = output(&mut command(&["token", "create", "root", "--role", "admin@*"]));
    let admin = |arguments: &[&str]| output(command(arguments).env("QUORATE_TOKEN", &token));

    let password = admin(&["user", "add", "ann", "--role", "read@default"]);
    let first = format!("ann:{}", password.trim());
    comes_to(&first, 200);
    assert_eq!((ask("ann:other"), ask("bob:other")), (Some(401), Some(401)));
    let listed = admin(&["user", "list", "--json"]);
    assert!(
        listed.contains("read@default") && !listed.contains(password.trim()),
        "{listed}"
    );
    reads_own_login_but_no_credentials(&node, &first, token.trim());
    let file = dir.join("password");
    std::fs::write(&file, "correct horse\n").unwrap();
    let file = file.to_str().unwrap();
    let printed = admin(&[
        "user",
        "add",
        "ann",
        "--role",
        "read@default",
        "--password-file",
        file,
    ]);
    assert_eq!(printed, "");
    comes_to("ann:correct horse", 200);
    assert_eq!(ask(&first), Some(401));
    admin(&["user", "remove", "ann"]);
    comes_to("ann:correct horse", 401);

    let mut guesses = 0..;
    wait_for("the limit on wrong passwords", || {
        (ask(&format!("bob:{}", guesses.next()?)) == Some(503)).then_some(())
    });
    let audit = output(
        quorate()
            .args(["audit", "--json", "--endpoint", &node.grpc])
            .env("QUORATE_TOKEN", &token),
    );
    assert_contains!(audit, "ten wrong passwords", "remove user ann");
    assert!(
        !audit.contains("ann: read@*"),
        "what wasn't done has no record: {audit}"
    );
}

/// Checks that a user may read its own login, but not the list of credentials or the audit log. `login` has the role
/// `read@default`, and `admin_token` has `admin@*`.
fn reads_own_login_but_no_credentials(node: &Node, login: &str, admin_token: &str) {
    let ask = |authorization: &str, path: &str| {
        let (status, text) = get_with(
            &node.http,
            &format!("/api/v1/{path}"),
            ("authorization", authorization),
        );
        (
            status,
            serde_json::from_str::<Value>(&text).unwrap()["data"].take(),
        )
    };
    let user = format!("Basic {}", base64(login));
    let admin = format!("Bearer {admin_token}");
    let (_, caller) = ask(&user, "status/caller");
    assert_eq!(caller["name"], "user ann");
    assert_eq!(caller["scopes"].to_string(), r#"["read@default"]"#);
    assert_eq!(caller["tenants"].to_string(), r#"["default"]"#);
    let limits = ask(&user, "status/limits").1.to_string();
    assert_contains!(limits, "\"15d\"");
    for (path, expected) in [
        ("tokens", "root"),
        ("users", "ann"),
        ("changes", "ann"),
        ("refusals", "admin@*"),
    ] {
        assert_eq!(ask(&user, &format!("access/{path}")).0, 403);
        let shown = ask(&admin, &format!("access/{path}")).1.to_string();
        assert!(
            shown.contains(expected) && !shown.contains(admin_token),
            "{path}: {shown}"
        );
    }
}

#[test]
fn a_command_goes_through_the_proxy_of_the_environment() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    output(
        quorate()
            .args(["cert", "init", "--nodes=1=node.localhost", "--out=certificates"])
            .current_dir(dir),
    );
    let node = Node::start(dir, &[]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = listener.local_addr().unwrap();
    let grpc = node.grpc.clone();
    // A proxy that connects every tunnel to the node, whatever address the client asks for.
    std::thread::spawn(move || {
        for near in listener.incoming() {
            let mut near = near.unwrap();
            let far = TcpStream::connect(&grpc).unwrap();
            BufReader::new(&near)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            // Errors are ignored, because a client may hang up.
            let _ = near.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
            for (mut from, mut to) in [(near.try_clone().unwrap(), far.try_clone().unwrap()), (far, near)] {
                std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            }
        }
    });
    // No node listens on this port, so the command can succeed only through the tunnel.
    let endpoint = format!("--endpoint=node.localhost:{}", proxy.port());
    let mut command = quorate();
    command
        .args(["query", "1", &endpoint, "--certificates-dir=certificates/admin"])
        .current_dir(dir);
    output(
        command
            .env("HTTPS_PROXY", format!("http://{proxy}"))
            .env("NO_PROXY", ""),
    );
}

/// The export's login is configured with the keys that Prometheus's users know.
#[test]
fn an_export_logs_in_where_it_sends() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    certificates(dir);
    let node = Node::start(dir, &[]);
    let token = ["access", "token", "create", "copy", "--role", "write@copy"];
    std::fs::write(dir.join("token"), output(&mut node.admin(dir, &token))).unwrap();
    write_text(&mut node.admin(dir, &["write"]), "moved 7\n");
    let config = dir.join("there.yml");
    std::fs::write(
        &config,
        "tls_config: {ca_file: certificates/admin/ca.crt}\nauthorization: {credentials_file: token}\n",
    )
    .unwrap();
    let url = format!("https://{}/api/v1/write", node.http);
    let path = config.to_str().unwrap();
    let export = ["export", "--remote-write", &url, "--http-config-file", path];
    output(&mut node.admin(dir, &export));
    let copied = output(&mut node.admin(dir, &["query", "moved", "--tenant", "copy", "--json"]));
    assert_contains!(copied, "\"7\"");
    std::fs::write(dir.join("token"), "qrt_notknown_yet_00000000").unwrap();
    std::fs::write(&config, "authorization: {credentials_file: token}\n").unwrap();
    assert_contains!(refusal(&mut node.admin(dir, &export)), "tls_config.ca_file");
}

/// The nodes are reconfigured one at a time while samples are written. First they get certificates, and then they
/// refuse all clients without a certificate.
#[test]
#[ignore = "long: make test-long"]
fn an_open_cluster_becomes_a_safe_one_without_losing_a_sample() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let servers = [1, 2, 3].map(|id| Server::new(dir, id).unwrap());
    let peers = Server::peers_flag(&servers);
    let mut nodes = servers
        .clone()
        .map(|server| Node::start_as(dir, server, std::slice::from_ref(&peers)));
    let endpoints: Vec<_> = nodes.iter().map(|node| node.grpc.clone()).collect();
    let endpoints = endpoints.join(",");
    let open = |arguments: &[&str]| {
        let mut command = quorate();
        command.args(arguments).args(["--endpoint", &endpoints]);
        command
    };
    let safe = |arguments: &[&str]| secured::admin(dir, &endpoints, arguments);
    let status = wait_for("the cluster", || {
        let answer = open(&["cluster", "status", "--json"]).output().unwrap();
        let status: Value = serde_json::from_slice(&answer.stdout).ok()?;
        let groups = status["groups"].as_array()?;
        groups
            .iter()
            .all(|group| group["leader"].is_u64())
            .then_some(status)
    });
    let cluster = status["cluster"].as_str().unwrap();
    let init = [
        "cert",
        "init",
        "--nodes",
        "1=127.0.0.1,2=127.0.0.1,3=127.0.0.1",
        "--cluster-id",
        cluster,
        "--out",
    ];
    output(quorate().args(init).arg(dir.join("certificates")));

    let written = AtomicU64::new(0);
    let mut change = |settings: &[&str], command: &(dyn Fn() -> Command + Sync)| {
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_until(&stop, &written, command));
            let _stop = Stop(&stop);
            for (server, node) in servers.iter().zip(&mut nodes) {
                let mut all = vec![peers.clone(), certificates_of(dir, server.id)];
                all.extend(settings.iter().map(|setting| (*setting).to_owned()));
                node.restart(dir, server.clone(), &all);
                wait_for("the node's return", || {
                    let answer = safe(&["cluster", "status", "--json"]).output().unwrap();
                    let status: Value = serde_json::from_slice(&answer.stdout).ok()?;
                    let mut all = status["nodes"].as_array()?.iter();
                    all.all(|node| node["reachable"] == true).then_some(())
                });
                // Wait for two writes. The first may have begun before the node was back, but the second began
                // afterwards.
                let before = written.load(Ordering::Relaxed);
                wait_until("two writes beside the changed node", || {
                    assert!(!writer.is_finished(), "a write failed");
                    written.load(Ordering::Relaxed) >= before + 2
                });
            }
        });
    };
    change(&["--insecure=true"], &|| open(&["write"]));
    change(&[], &|| safe(&["write"]));
    let written = written.into_inner();
    let found = output(&mut safe(&[
        "query",
        "count(last_over_time(acknowledged[1h]))",
        "--json",
    ]));
    let found: Value = serde_json::from_str(&found).unwrap();
    assert_eq!(found["data"]["result"][0]["value"][1], written.to_string());
    // The audit log that one node shows includes the requests that other nodes have refused.
    let stranger = dir.join("certificates/authority");
    let asked = quorate()
        .args(["query", "1", "--endpoint", &nodes[2].grpc, "--certificates-dir"])
        .arg(stranger)
        .output();
    assert!(!asked.unwrap().status.success());
    wait_until("the refusal by node 3", || {
        output(&mut nodes[0].admin(dir, &["audit", "--json"])).contains("Query/Instant")
    });
    let refused = open(&["query", "1"]).output().unwrap();
    assert!(
        !refused.status.success(),
        "nothing goes without encryption any more"
    );
}

/// With the same file, Quorate and Prometheus respond alike. Health probes are the exception: Quorate requires no login
/// for them, because they can't log in.
#[test]
fn a_web_configuration_file_means_what_it_means_to_prometheus() {
    const TEST: &str = "a_web_configuration_file_means_what_it_means_to_prometheus";
    if is_missing(TEST, &["prometheus"]) {
        return;
    }
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let file = dir.join("web.yml");
    let text = format!(
        "basic_auth_users: {{ann: {HASH}}}\nhttp_server_config: {{headers: {{X-Frame-Options: deny}}}}\n"
    );
    std::fs::write(&file, text).unwrap();
    let settings = [
        "--replication-factor=1".to_owned(),
        format!("--web-config-file={}", file.display()),
    ];
    let node = Node::start_as(dir, Server::new(dir, 1).unwrap(), &settings);
    let flag = format!("--web.config.file={}", file.display());
    let prometheus = Prometheus::start(&dir.join("prometheus"), "global: {}\n", &[&flag]);
    wait_for("the node's start", || {
        quorate_test_support::process::probe(&node.http, "/-/ready").ok()
    });
    let paths = [
        "/api/v1/query?query=1",
        "/api/v1/labels",
        "/api/v1/status/buildinfo",
        "/api/v1/status/config",
        "/api/v1/status/tsdb",
        "/api/v1/targets",
        "/api/v1/rules",
        "/metrics",
        "/nothing-here",
    ];
    // No login, a wrong password, an unknown user, and the right login.
    let logins = [None, Some("ann:other"), Some("bob:secret"), Some("ann:secret")];
    for path in paths {
        for login in logins {
            let ask = |address: &str| {
                let mut request = agent().get(format!("http://{address}{path}"));
                if let Some(login) = login {
                    request = request.header("authorization", format!("Basic {}", base64(login)));
                }
                let answer = request.call().unwrap();
                let header = answer
                    .headers()
                    .get("x-frame-options")
                    .map(|value| value.to_str().unwrap().to_owned());
                (answer.status().as_u16(), header)
            };
            assert_eq!(ask(&node.http), ask(&prometheus.address), "{path} {login:?}");
        }
    }
}

fn base64(text: &str) -> String {
    STANDARD.encode(text)
}
