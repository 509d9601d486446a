//! Tests of credentials, headers, redirects, and the limits on size and time.

use std::fs;
use std::time::Duration;

use http::Method;
use quorate_outgoing::{Client, Error, HttpConfig};

use crate::server::{Server, answer, client, leads_to, request, send};

#[tokio::test]
async fn logins_are_sent_as_their_files_say_now() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    let server = Server::plain(|_| answer(200, "")).await;
    let url = server.url("/x");
    write("a", "one\n");
    write("b", "1");
    let basic = client(dir.path(), "basic_auth: {username: ann, password_file: a}");
    let typed = client(dir.path(), "authorization: {type: Key, credentials_file: a}");
    let bearer = client(
        dir.path(),
        "{bearer_token: hush, http_headers: {x-key: {values: [v], secrets: [s], files: [b]}}}",
    );
    for client in [&basic, &typed, &bearer] {
        send(client, &url).await.unwrap();
    }
    write("a", "two\n");
    for client in [&basic, &typed] {
        send(client, &url).await.unwrap();
    }
    let asked = server.asked();
    let logins: Vec<&str> = asked.iter().map(|asked| asked.header("authorization")).collect();
    let expected = [
        "Basic YW5uOm9uZQ==",
        "Key one",
        "Bearer hush",
        "Basic YW5uOnR3bw==",
        "Key two",
    ];
    assert_eq!(logins, expected);
    let values: Vec<_> = asked[2].headers.get_all("x-key").iter().collect();
    assert_eq!(values, ["v", "s", "1"]);
    assert_eq!(
        (asked[0].method.as_str(), asked[0].body.as_str()),
        ("POST", "hello")
    );

    fs::remove_file(dir.path().join("a")).unwrap();
    let error = send(&basic, &url).await.unwrap_err();
    assert!(
        error.is_passing() && error.to_string().contains("/a: No such file"),
        "{error}"
    );
    let in_url = url.replace("http://", "http://ann:one@");
    send(&client(dir.path(), "{}"), &in_url).await.unwrap();
    assert_eq!(server.asked()[0].header("authorization"), "Basic YW5uOm9uZQ==");
}

#[tokio::test]
async fn redirects_are_followed_without_giving_secrets_away() {
    let elsewhere = Server::plain(|_| answer(200, "elsewhere")).await;
    let away = format!("http://localhost:{}/", elsewhere.address.port());
    let server = Server::plain(move |asked| match asked.uri.as_str() {
        "/moved" => leads_to(302, "found"),
        "/kept" => leads_to(307, "/found"),
        "/away" => leads_to(308, &away),
        "/round" => leads_to(302, "/round"),
        _ => answer(200, "here"),
    })
    .await;
    let config = "{bearer_token: hush, http_headers: {x-key: {secrets: [hush]}}}";
    let following = client("".as_ref(), config);
    assert_eq!(
        send(&following, &server.url("/moved")).await.unwrap().body,
        "here"
    );
    assert_eq!(send(&following, &server.url("/kept")).await.unwrap().body, "here");
    let asked = server.asked();
    let shape: Vec<_> = asked
        .iter()
        .map(|asked| (asked.method.as_str(), asked.body.as_str()))
        .collect();
    assert_eq!(
        shape,
        [
            ("POST", "hello"),
            ("GET", ""),
            ("POST", "hello"),
            ("POST", "hello")
        ]
    );
    assert!(
        asked
            .iter()
            .all(|asked| asked.header("authorization") == "Bearer hush")
    );

    assert_eq!(
        send(&following, &server.url("/away")).await.unwrap().body,
        "elsewhere"
    );
    let asked = &elsewhere.asked()[0];
    assert_eq!(
        (
            asked.body.as_str(),
            asked.header("authorization"),
            asked.header("x-key")
        ),
        ("hello", "", "")
    );
    let error = send(&following, &server.url("/round")).await.unwrap_err();
    assert!(matches!(error, Error::Redirect { .. }), "{error}");
    let staying = client("".as_ref(), "follow_redirects: false");
    assert_eq!(send(&staying, &server.url("/moved")).await.unwrap().status, 302);
}

#[tokio::test]
async fn answers_have_bounds() {
    let server = Server::plain(|_| answer(500, "x".repeat(1_000))).await;
    let client = client("".as_ref(), "{}");
    let mut request = request(&server.url("/hush"));
    request.method = Method::GET;
    assert_eq!(client.send(request.clone()).await.unwrap().status, 500);
    request.max_response_bytes = 999;
    let error = client.send(request.clone()).await.unwrap_err();
    assert!(matches!(error, Error::TooLong { max_bytes: 999, .. }), "{error}");

    // This listener accepts connections and never responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    request.url = format!("http://{}/hush", silent.local_addr().unwrap());
    request.timeout = Duration::from_millis(50);
    let late = client.send(request.clone()).await.unwrap_err();
    // The socket is bound but doesn't listen, so connections are refused and no other process can take the port.
    let deaf = tokio::net::TcpSocket::new_v4().unwrap();
    deaf.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    request.url = format!("http://{}/hush", deaf.local_addr().unwrap());
    request.timeout = Duration::from_secs(60);
    let absent = client.send(request).await.unwrap_err();
    assert!(
        matches!(late, Error::Timeout { .. }) && matches!(absent, Error::Connect { .. }),
        "{late} {absent}"
    );
    for error in [late, absent] {
        assert!(
            error.is_passing() && !error.to_string().contains("hush"),
            "{error}"
        );
    }
}

const ALL: &str = "
basic_auth: {username: u, username_file: /u, password: hush, password_file: /p}
authorization: {type: Bearer, credentials: hush, credentials_file: /c}
oauth2:
  client_id: id
  client_secret: hush
  client_secret_file: /s
  scopes: [a]
  token_url: https://u:hush@host/token
  endpoint_params: {a: b}
  tls_config: {key: hush}
  proxy_url: http://u:hush@proxy
  proxy_connect_header: {x: [hush]}
bearer_token: hush
bearer_token_file: /b
tls_config: {ca: pem, ca_file: /ca, cert: pem, cert_file: /crt, key: hush, key_file: /key, server_name: n, insecure_skip_verify: false, min_version: TLS12, max_version: TLS13}
follow_redirects: true
enable_http2: true
http_headers: {x: {values: [v], secrets: [hush], files: [/f]}}
proxy_url: http://u:hush@proxy
no_proxy: a
proxy_from_environment: false
proxy_connect_header: {x: [hush]}
";

#[test]
fn every_key_is_read_and_no_secret_is_written() {
    let config: HttpConfig = serde_saphyr::from_str(ALL).unwrap();
    for shown in [format!("{config:?}"), serde_saphyr::to_string(&config).unwrap()] {
        assert!(shown.contains("<secret>") && !shown.contains("hush"), "{shown}");
    }
    let unknown = serde_saphyr::from_str::<HttpConfig>("basic_auth: {user: a}").unwrap_err();
    assert!(unknown.to_string().contains("user"), "{unknown}");
    let default: HttpConfig = serde_saphyr::from_str("{}").unwrap();
    assert!(default == HttpConfig::default() && default.follow_redirects && default.enable_http2);
}

#[test]
fn what_makes_no_sense_is_refused() {
    for (config, expected) in [
        (
            "{basic_auth: {username: a}, bearer_token: b}",
            "basic_auth and bearer_token",
        ),
        (
            "basic_auth: {password: a, password_file: b}",
            "basic_auth.password_file",
        ),
        ("authorization: {type: basic, credentials: a}", "basic_auth"),
        ("oauth2: {client_id: a}", "token_url"),
        ("http_headers: {Host: {values: [a]}}", "Host"),
        ("tls_config: {cert_file: a}", "key_file"),
        ("tls_config: {ca_file: missing.crt}", "/folder/missing.crt"),
        ("tls_config: {ca: nothing}", "no certificate"),
        (
            "tls_config: {min_version: TLS13, max_version: TLS12}",
            "min_version",
        ),
        ("tls_config: {min_version: SSL3}", "SSL3"),
        ("proxy_url: 'ftp://a'", "proxy"),
        ("proxy_url: 'socks4://a'", "proxy"),
        ("proxy_url: 'http://ann:hush@'", "is no URL"),
        (
            "{proxy_url: 'http://a', proxy_from_environment: true}",
            "leave proxy_url",
        ),
        ("no_proxy: a", "needs proxy_url"),
        ("proxy_connect_header: {x: [hush]}", "needs proxy_url"),
    ] {
        let read: HttpConfig = serde_saphyr::from_str(config).unwrap();
        let said = Client::new(&read, "/folder".as_ref()).unwrap_err().to_string();
        assert!(
            said.contains(expected) && !said.contains("hush"),
            "{config}: {said}"
        );
    }
}

#[test]
fn a_file_may_have_many_comments_and_its_mistakes_are_named() {
    let text = format!("basic_auth:\n{}  username: ann\n---\n", "  # old\n".repeat(100));
    let login = HttpConfig::from_yaml(&text).unwrap().basic_auth.unwrap();
    assert_eq!(login.username.unwrap(), "ann");
    assert_eq!(
        HttpConfig::from_yaml("# nothing\n").unwrap(),
        HttpConfig::default()
    );
    for (text, expected) in [
        (
            "enable_http2: true\nbasic_auth: {password: hush, usr: ann}",
            "`usr`",
        ),
        ("enable_http2: true\nauthorization: hush", "`authorization`"),
        ("enable_http2: true\nbearer: hush", "unknown key `bearer`"),
    ] {
        let said = HttpConfig::from_yaml(text).unwrap_err().to_string();
        assert!(
            said.starts_with("2:") && said.contains(expected) && !said.contains("hush"),
            "{said}"
        );
    }
}
