use std::path::{Path, PathBuf};

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;

use super::*;

struct Folders(tempfile::TempDir);

impl Folders {
    fn of(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn issue(&self, authority: &mut Authority, node: u64) -> PathBuf {
        let folder = self.of(&format!("node-{node}"));
        let issued = authority.node(node, &[], 1).unwrap();
        authority.save_issued(&issued, &folder).unwrap();
        folder
    }
}

fn open(folder: &Path, node_id: u64) -> Tls {
    let config = Config {
        node_id,
        certificates_dir: Some(folder.to_owned()),
        ..Config::default()
    };
    Tls::open(&config).unwrap()
}

impl Tls {
    /// Reloads the files that have changed, as [`Tls::watch`] does every few seconds.
    fn reload(&self, seen: &mut Option<Files>) {
        let own = self.certificates.as_ref().unwrap();
        own.reload(seen).unwrap().unwrap();
    }
}

/// The first frame that a gRPC server sends.
const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";

/// Dials a node that has no certificates.
async fn meet_plain(client: &Tls) -> io::Result<Socket> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let serve = async {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(SETTINGS).await.unwrap();
        }
    };
    tokio::select! {
        () = serve => unreachable!(),
        socket = client.dial(1, &address) => socket,
    }
}

/// Both ends of a new connection from `client` to node 1.
async fn meet(client: &Tls, server: &Tls) -> io::Result<(Socket, Socket)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let accept = async { server.accept(listener.accept().await?.0, Protocol::Grpc).await };
    let greet = async {
        let mut near = client.dial(1, &address).await?;
        // In every version of HTTP, the client sends the first bytes.
        near.write_all(b"PRI").await?;
        near.flush().await?;
        io::Result::Ok(near)
    };
    let (near, far) = tokio::join!(greet, accept);
    let mut near = near?;
    let mut far = far?;
    // With TLS 1.3 a client only learns from the first response whether its certificate was accepted.
    far.write_all(SETTINGS).await?;
    far.flush().await?;
    near.read_exact(&mut [0; SETTINGS.len()]).await?;
    Ok((near, far))
}

/// Checks ACC-4.
#[tokio::test]
async fn a_revoked_certificate_loses_its_connections_and_gets_no_others() {
    let folders = Folders(tempfile::tempdir().unwrap());
    let mut authority = Authority::new("c").unwrap();
    let one = folders.issue(&mut authority, 1);
    let two = folders.issue(&mut authority, 2);
    let server = open(&one, 1);
    let client = open(&two, 2);
    let mut seen = None;
    server.reload(&mut seen);
    let (_near, mut far) = meet(&client, &server).await.unwrap();
    let third = open(&folders.issue(&mut authority, 3), 3);
    let (_third, mut stays) = meet(&third, &server).await.unwrap();
    assert_eq!(
        far.remote().subject,
        Some(Subject::Node {
            cluster: "c".into(),
            node: 2,
        })
    );

    let two_itself = Subject::Node {
        cluster: "c".into(),
        node: 2,
    };
    assert_eq!(authority.revoke(&two_itself), 1);
    authority.save(&folders.of("authority")).unwrap();
    std::fs::copy(folders.of("authority/crl.pem"), one.join("crl.pem")).unwrap();
    server.reload(&mut seen);
    assert_eq!(
        far.read(&mut [0; 9]).await.unwrap(),
        0,
        "the connection is closed"
    );
    assert!(meet(&client, &server).await.is_err());
    assert_eq!(stays.read(&mut [0; 9]).await.unwrap(), 3, "others stay");
    assert_eq!(server.refusals().all()[0].why, "its certificate was revoked");

    // Reopen the saved authority, and issue another certificate for the same node.
    let mut authority = Authority::open(&folders.of("authority")).unwrap();
    folders.issue(&mut authority, 2);
    assert!(meet(&open(&two, 2), &server).await.is_ok());
}

#[tokio::test]
async fn an_authority_is_replaced_while_nodes_run() {
    let folders = Folders(tempfile::tempdir().unwrap());
    let mut old = Authority::new("c").unwrap();
    let mut new = Authority::new("c").unwrap();
    // The old authority's list of revoked certificates stays in the folders.
    folders.issue(&mut old, 3);
    old.revoke(&Subject::Node {
        cluster: "c".into(),
        node: 3,
    });
    let one = folders.issue(&mut old, 1);
    let two = folders.issue(&mut old, 2);
    let server = open(&one, 1);
    let client = open(&two, 2);
    let mut seen_by_server = None;
    let mut seen_by_client = None;
    server.reload(&mut seen_by_server);
    client.reload(&mut seen_by_client);
    new.save(&folders.of("new")).unwrap();
    let read = |path: &Path| std::fs::read_to_string(path).unwrap();
    let both = read(&one.join("ca.crt")) + &read(&folders.of("new/ca.crt"));
    std::fs::write(one.join("ca.crt"), &both).unwrap();
    std::fs::write(two.join("ca.crt"), &both).unwrap();
    server.reload(&mut seen_by_server);
    client.reload(&mut seen_by_client);
    let (_near, mut far) = meet(&client, &server).await.unwrap();
    folders.issue(&mut new, 1);
    server.reload(&mut seen_by_server);
    assert_eq!(
        far.read(&mut [0; 9]).await.unwrap(),
        0,
        "connections end with their authority"
    );
    std::fs::write(one.join("ca.crt"), &both).unwrap();
    server.reload(&mut seen_by_server);
    assert!(
        meet(&client, &server).await.is_ok(),
        "one node has the new certificate, the other the old one"
    );
    folders.issue(&mut new, 2);
    client.reload(&mut seen_by_client);
    assert!(meet(&client, &server).await.is_ok());
}

#[tokio::test]
async fn while_clients_change_over_both_kinds_of_connections_are_taken() {
    let folders = Folders(tempfile::tempdir().unwrap());
    let mut authority = Authority::new("c").unwrap();
    let mut mixed = open(&folders.issue(&mut authority, 1), 1);
    mixed.plain = true;
    let secured = open(&folders.issue(&mut authority, 2), 2);
    let (near, far) = meet(&secured, &mixed).await.unwrap();
    assert!(far.remote().subject.is_some());
    drop(near);
    let (_near, far) = meet(&Tls::none(), &mixed).await.unwrap();
    assert_eq!(far.remote().subject, None);
    assert_eq!(mixed.is_node(None, Some(2)), None, "the node is asked");
    // A node without certificates is still reached.
    assert!(meet_plain(&mixed).await.is_ok());
    assert!(meet_plain(&secured).await.is_err());
}

#[test]
fn a_certificate_of_another_node_is_named() {
    let folders = Folders(tempfile::tempdir().unwrap());
    let folder = folders.issue(&mut Authority::new("c").unwrap(), 2);
    let config = Config {
        node_id: 1,
        certificates_dir: Some(folder),
        ..Config::default()
    };
    let error = format!("{:#}", Tls::open(&config).err().unwrap());
    assert!(error.contains("for node 2, and node_id is 1"), "{error}");
}

#[test]
fn a_certificate_is_validated_as_others_will() {
    use quorate_series::DAY_MS;
    let folders = Folders(tempfile::tempdir().unwrap());
    let mut authority = Authority::new("c").unwrap();
    let folder = folders.of("node");
    let issued = authority.node(1, &["host-1".to_owned()], 40).unwrap();
    authority.save_issued(&issued, &folder).unwrap();
    let now_ms = quorate_runtime::Clock::now_ms(&quorate_runtime::SystemClock);
    let said = |host, days: i64| match open(&folder, 1).check(&[host], now_ms + days * DAY_MS) {
        Ok(warnings) => warnings.join("\n"),
        Err(error) => format!("error: {error:#}"),
    };
    assert_eq!(said("host-1", 0), "");
    assert!(said("10.0.0.1", 0).starts_with("tls.crt isn't for 10.0.0.1"));
    assert!(said("host-1", 20).starts_with("a certificate in tls.crt expires within 2"));
    assert!(said("host-1", 41).contains(": tls.crt has expired"));
    assert!(said("host-1", -1).contains(": tls.crt isn't valid yet"));
    let foreign = folders.issue(&mut Authority::new("c").unwrap(), 1);
    std::fs::copy(foreign.join("ca.crt"), folder.join("ca.crt")).unwrap();
    assert!(said("host-1", 0).contains(": tls.crt isn't signed by an authority in ca.crt"));
}
