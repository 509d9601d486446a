//! Tokens and users of `credentials_dir`, and the expiry of short-lived tokens.

use std::fs;

use super::{Server, base64};
use crate::support::commands::output;
use crate::support::secured::Node;
use crate::support::{agent, assert_contains, quorate, wait_until};

const TOKEN: &str = "0123456789abcdef";

#[test]
fn declared_credentials_follow_their_files() {
    let tmp = tempfile::tempdir().unwrap();
    let dir = tmp.path();
    let declared = tmp.path().join("declared");
    let write = |path: &str, text: &str| {
        fs::create_dir_all(declared.join(path).parent().unwrap()).unwrap();
        fs::write(declared.join(path), text).unwrap();
    };
    write("ops/token", &format!("{TOKEN}\n"));
    write("ops/roles", "admin@*");
    fs::create_dir(declared.join("deleted-secret")).unwrap();
    let settings = [
        "--replication-factor=1".to_owned(),
        format!("--credentials-dir={}", declared.display()),
    ];
    let node = Node::start_as(dir, Server::new(dir, 1).unwrap(), &settings);
    let ask = |authorization: &str, tenant: &str, path: &str| {
        let request = agent().get(format!("http://{}{path}", node.http));
        let request = request
            .header("authorization", authorization)
            .header("x-scope-orgid", tenant);
        let mut response = request.call().ok()?;
        Some((
            response.status().as_u16(),
            response.body_mut().read_to_string().ok()?,
        ))
    };
    let comes_to = |authorization: &str, tenant: &str, status: u16| {
        let has_status =
            || ask(authorization, tenant, "/api/v1/labels").is_some_and(|(own, _)| own == status);
        wait_until(&format!("{status} for {authorization}"), has_status);
    };
    let token = format!("Bearer {TOKEN}");
    let ann = format!("Basic {}", base64("ann:correct horse"));
    comes_to(&token, "a", 200);
    comes_to(&format!("Basic {}", base64(&format!("any:{TOKEN}"))), "a", 200);
    comes_to("Bearer 0123456789abcdeX", "a", 401);

    for (file, text) in [
        ("username", "ann"),
        ("password", "correct horse"),
        ("roles", "read@a"),
    ] {
        write(&format!("person/{file}"), text);
    }
    wait_until("the user", || {
        fs::read_to_string(dir.join("log")).unwrap().contains("users=1")
    });
    comes_to(&ann, "a", 200);
    comes_to(&ann, "b", 403);

    let mut add = quorate();
    add.args("access token add scaler --role admin@* --expires 30m --endpoint".split(' '));
    output(add.arg(&node.grpc).env("QUORATE_TOKEN", TOKEN));
    let metrics = || ask(&token, "a", "/metrics").unwrap().1;
    wait_until("the expiry", || {
        metrics().contains("quorate_token_expiry_timestamp_seconds{name=\"scaler\"}")
    });
    assert_contains!(metrics(), "quorate_declared_credential_errors 1");

    write("ops/token", &TOKEN.repeat(2));
    fs::remove_dir_all(declared.join("person")).unwrap();
    comes_to(&format!("{token}{TOKEN}"), "a", 200);
    comes_to(&token, "a", 401);
    comes_to(&ann, "a", 401);
}
