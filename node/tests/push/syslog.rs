//! util-linux's `logger` and OpenSSL send syslog to a node with certificates.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use quorate_test_support::Server;

use crate::support::commands::{output, succeeded, with_input};
use crate::support::secured::{Node, certificates, certificates_of};
use crate::support::{assert_contains, free_address, is_missing, quorate, wait_for, wait_until};

/// Sends one message over TLS, with the certificate of a client or without any.
fn send_encrypted(dir: &Path, address: &str, client: Option<&str>, text: &str) {
    let mut openssl = Command::new("openssl");
    openssl.current_dir(dir).args(["s_client", "-connect", address]);
    openssl.args([
        "-nocommands",
        "-verify_return_error",
        "-CAfile",
        "certificates/admin/ca.crt",
    ]);
    if let Some(client) = client {
        openssl.args([
            "-cert",
            &format!("{client}/tls.crt"),
            "-key",
            &format!("{client}/tls.key"),
        ]);
    }
    let message = format!("<11>1 - web shop - - - {text}");
    with_input(&mut openssl, format!("{} {message}", message.len()));
}

#[test]
fn messages_come_by_udp_tcp_and_tls_and_outlive_a_shutdown() {
    if is_missing("syslog", &["logger", "openssl"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let plain = free_address();
    let tls = free_address();
    certificates(dir);
    for (name, role) in [("writer", "write@default"), ("reader", "read@default")] {
        let line =
            format!("cert client {name} --role {role} --authority certificates/authority --out {name}");
        output(quorate().current_dir(dir).args(line.split(' ')));
    }
    let mut settings = vec![
        format!("--sockets-syslog-listen={plain}"),
        format!("--sockets-syslog-tls-listen={tls}"),
        "--sockets-syslog-labels=job=syslog".into(),
    ];
    let mut node = Node::start(dir, &settings);
    let found = |node: &Node, query: &str, count: usize| {
        wait_for(&format!("{count} lines of {query}"), || {
            let lines = succeeded(&mut node.admin(dir, &["logs", "search", query, "--raw"]))?;
            (lines.lines().count() == count).then_some(lines)
        })
    };

    let (host, port) = plain.split_once(':').unwrap();
    for how in [
        "--udp --rfc5424",
        "--tcp --rfc5424 --octet-count --sd-id order@1 --sd-param id=\"7\"",
        "--tcp --rfc3164",
    ] {
        let mut logger = Command::new("logger");
        logger.env("TZ", "UTC").args(["--server", host, "--port", port]);
        output(
            logger
                .args(how.split(' '))
                .args(["-t", "shop", "-p", "local3.err", "failed"]),
        );
    }
    let errors = r#"{job="syslog", service_name="shop", facility="local3"} | detected_level="error""#;
    assert_eq!(found(&node, errors, 3), "failed\n".repeat(3));
    found(&node, &format!(r#"{errors} | order_1_id="7""#), 1);
    send_encrypted(dir, &tls, None, "anonymous");
    assert_eq!(found(&node, r#"{host="web"}"#, 1), "anonymous\n");

    // The second message has no end yet when the node is restarted. The node has read its beginning, and must store
    // that as it stops.
    let mut open = TcpStream::connect(&plain).unwrap();
    open.write_all(b"<14>last: whole\n<14>last: begun").unwrap();
    found(&node, r#"{app="last"}"#, 1);
    let server = Server {
        http: node.http.clone(),
        grpc: node.grpc.clone(),
        ..Server::new(dir, 1).unwrap()
    };
    settings.extend([
        "--replication-factor=1".to_owned(),
        certificates_of(dir, 1),
        "--sockets-syslog-client-certificates".to_owned(),
    ]);
    node.restart(dir, server, &settings);
    assert_contains!(found(&node, r#"{app="last"}"#, 2), "begun");

    for client in [None, Some("reader"), Some("writer")] {
        send_encrypted(dir, &tls, client, client.unwrap_or("stranger"));
    }
    wait_until("the refusal", || {
        let log = std::fs::read_to_string(dir.join("log")).unwrap();
        log.contains("no client certificate with the role write@default")
    });
    assert_contains!(found(&node, r#"{host="web"}"#, 2), "anonymous", "writer");
    found(&node, r#"{host=~".+"}"#, 7);
}
