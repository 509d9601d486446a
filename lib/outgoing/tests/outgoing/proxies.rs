//! Tests of requests through each kind of proxy.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::certificates::{Authority, tls};
use crate::server::{Server, answer, client, send};

/// Starts a proxy that opens tunnels, and records the head of each `CONNECT` request in `heads`. Returns its address.
async fn tunnels(heads: Arc<Mutex<Vec<String>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let mut client = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                assert!(client.read_line(&mut head).await.unwrap() > 0, "{head}");
            }
            let to = head.split(' ').nth(1).unwrap().to_owned();
            let is_known = head.contains("Basic YW5uOmh1c2g=");
            heads.lock().unwrap().push(head);
            if !is_known {
                client.write_all(b"HTTP/1.1 407 Who?\r\n\r\n").await.unwrap();
                continue;
            }
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut server = TcpStream::connect(to).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    address
}

/// Starts a minimal SOCKS 5 proxy for clients without a password. Returns its address.
async fn socks() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        client.read_exact(&mut [0; 3]).await.unwrap();
        client.write_all(&[5, 0]).await.unwrap();
        // The head has the version, the command, a reserved byte, the address type (a name) and the name's length.
        let mut head = [0; 5];
        client.read_exact(&mut head).await.unwrap();
        assert_eq!(head[..4], [5, 1, 0, 3]);
        let mut name = vec![0; usize::from(head[4])];
        client.read_exact(&mut name).await.unwrap();
        assert_eq!(name, b"inside.example");
        let port = client.read_u16().await.unwrap();
        let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await.unwrap();
        copy_bidirectional(&mut client, &mut server).await
    });
    address
}

#[tokio::test]
async fn a_proxy_reads_plain_requests_and_passes_encrypted_ones_on() {
    let dir = tempfile::tempdir().unwrap();
    let proxy = Server::plain(|_| answer(200, "by the proxy")).await;
    let config = format!("proxy_url: http://ann:hush@{}", proxy.address);
    let plain = client(dir.path(), &config);
    assert_eq!(
        send(&plain, "http://inside.example/x").await.unwrap().body,
        "by the proxy"
    );
    let asked = &proxy.asked()[0];
    assert_eq!(asked.uri, "http://inside.example/x");
    assert_eq!(asked.header("proxy-authorization"), "Basic YW5uOmh1c2g=");

    let authority = Authority::new();
    std::fs::write(dir.path().join("ca.crt"), &authority.pem).unwrap();
    let server = Server::start(Some(tls(&authority.issue("127.0.0.1"), None)), |_| {
        answer(200, "inside")
    })
    .await;
    let url = format!("https://{}/x", server.address);
    let heads = Arc::new(Mutex::new(Vec::new()));
    let proxy = tunnels(heads.clone()).await;
    let config = |login: &str| {
        format!(
            "{{proxy_url: 'http://{login}@{proxy}', proxy_connect_header: {{x-key: [v]}}, bearer_token: b, tls_config: {{ca_file: ca.crt}}}}"
        )
    };
    assert_eq!(
        send(&client(dir.path(), &config("ann:hush")), &url)
            .await
            .unwrap()
            .body,
        "inside"
    );
    let head = heads.lock().unwrap().remove(0);
    assert!(
        head.starts_with(&format!("CONNECT {} ", server.address)) && head.contains("x-key: v"),
        "{head}"
    );
    assert!(!head.contains("Bearer"), "{head}");
    assert_eq!(server.asked()[0].header("proxy-authorization"), "");
    let said = send(&client(dir.path(), &config("bob:hush")), &url)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        said.contains(&format!("the proxy http://{proxy}/: ")) && !said.contains("hush"),
        "{said}"
    );
}

#[tokio::test]
async fn socks_proxies_find_names_themselves() {
    let server = Server::plain(|_| answer(200, "inside")).await;
    let config = format!("proxy_url: socks5://{}", socks().await);
    let url = format!("http://inside.example:{}/", server.address.port());
    assert_eq!(
        send(&client("".as_ref(), &config), &url).await.unwrap().body,
        "inside"
    );
    assert_eq!(server.asked()[0].uri, "/");
}
