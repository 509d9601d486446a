//! Tests of clusters with certificates: all certificates can be replaced under load, and no caller can do more than its
//! certificate allows.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quorate_client::{ErrorCode, ReadLevel, Series};
use quorate_jepsen_like_tests::certificates::{self, Login};
use quorate_jepsen_like_tests::cluster::{Node, client_of};
use quorate_jepsen_like_tests::history::{Recorder, Stage};
use quorate_jepsen_like_tests::process::{Process, quorate_binary};
use quorate_jepsen_like_tests::report::{number_from_env, say, skip};
use quorate_jepsen_like_tests::server::Server;
use quorate_jepsen_like_tests::workload::{Load, LoadOptions, now_ms};
use quorate_jepsen_like_tests::{mutants, readback, turn, wait};
use quorate_proto::internal::HelloRequest;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::{NODE_ID_HEADER, code_of};
use tempfile::TempDir;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

/// The load. `QUORATE_TEST_RATE` overrides it.
const SAMPLES_PER_SECOND: u64 = 50_000;
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const INIT: [&str; 5] = [
    "init",
    "--nodes",
    "1=127.0.0.1,2=127.0.0.1,3=127.0.0.1",
    "--cluster-id",
    "00112233445566778899aabbccddeeff",
];

/// Nodes that accept only encrypted connections. Their certificates are in the folder `live`.
struct Secured {
    servers: Vec<Server>,
    _processes: Vec<Process>,
    directory: TempDir,
}

impl Secured {
    fn start(program: &Path, nodes: u64, mutant: Option<&str>) -> Result<Secured> {
        let directory = tempfile::tempdir()?;
        let live = directory.path().join("live");
        certificates::make(program, &INIT, &live)?;
        let mut servers = Server::cluster(nodes, directory.path())?;
        let mut processes = Vec::new();
        for server in &mut servers {
            let folder = live.join(format!("node-{}", server.id));
            server
                .settings
                .push(("certificates_dir".into(), folder.display().to_string()));
            server
                .settings
                .extend(mutant.map(|name| ("mutant".into(), name.into())));
            processes.push(server.start_by(program)?);
        }
        let cluster = Secured {
            servers,
            _processes: processes,
            directory,
        };
        for node in cluster.seen_by("live/admin")? {
            node.await_ready(WAIT_LIMIT)?;
        }
        Ok(cluster)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> Result<String> {
        Ok(fs::read_to_string(self.path(name))?)
    }

    /// Replaces a file atomically, because a node may be reading it.
    fn replace(&self, name: &str, text: &str) -> Result<()> {
        fs::write(self.path("aside"), text)?;
        Ok(fs::rename(self.path("aside"), self.path(name))?)
    }

    /// Returns the nodes with the login of the client whose certificates are in `folder`.
    fn seen_by(&self, folder: &str) -> Result<Vec<Node>> {
        let login = Login::read(&self.path(folder))?;
        let node = |server: &Server| Node {
            login: Some(login.clone()),
            ..server.as_node()
        };
        Ok(self.servers.iter().map(node).collect())
    }

    /// Waits until each node accepts new connections that use the certificates in `folder`. If `is_taken` is false,
    /// waits until each node refuses them.
    fn await_taken(&self, folder: &str, is_taken: bool) -> Result<()> {
        self.seen_by(folder)?.iter().try_for_each(|node| {
            wait::until(
                format_args!("node {} to read its files", node.id),
                WAIT_LIMIT,
                || {
                    let response = node.http_client(WAIT_LIMIT).get("/-/healthy");
                    ensure!(response.is_ok() == is_taken, "{response:?}");
                    Ok(())
                },
            )
        })
    }
}

/// Follows the steps in `docs/operate/security.md`: trust both authorities, install new certificates, and then trust
/// only the new authority.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn certificates_and_authority_are_replaced_under_load() -> Result<()> {
    let _turn = turn::take()?;
    let program = quorate_binary()?;
    let cluster = Secured::start(&program, 3, None)?;
    certificates::make(&program, &INIT, &cluster.path("new"))?;
    let new = cluster.read("new/admin/ca.crt")?;
    let both = cluster.read("live/admin/ca.crt")? + &new;
    let trust = |authorities: &str| {
        (1..=3).try_for_each(|id| cluster.replace(&format!("live/node-{id}/ca.crt"), authorities))
    };
    // The senders use the new administrator's certificate from the start. The old administrator keeps its old
    // certificate, but now trusts only the new authority. So the old administrator can connect to a node only after the
    // node has loaded its own new certificate, and only until the node stops trusting the old authority.
    cluster.replace("new/admin/ca.crt", &both)?;
    cluster.replace("live/admin/ca.crt", &new)?;
    trust(&both)?;
    cluster.await_taken("new/admin", true)?;

    let nodes = cluster.seen_by("new/admin")?;
    let recorder = Recorder::default();
    let samples_per_second = number_from_env("QUORATE_TEST_RATE", SAMPLES_PER_SECOND);
    let load = Load::start(
        &nodes,
        LoadOptions {
            samples_per_second,
            writers: 9,
            series: 500,
        },
        &recorder,
    )?;
    let await_writes = || {
        let from = recorder.len() + 400;
        wait::until("some hundred writes", WAIT_LIMIT, || {
            ensure!(recorder.len() > from && recorder.any_since(from, |write| write.stage == Stage::Ok));
            Ok(())
        })
    };
    await_writes()?;
    let begun = recorder.len();
    let terms_before = terms(&nodes).await?;
    for id in 1..=3 {
        for file in ["tls.key", "tls.crt"] {
            let text = cluster.read(&format!("new/node-{id}/{file}"))?;
            cluster.replace(&format!("live/node-{id}/{file}"), &text)?;
        }
    }
    cluster.await_taken("live/admin", true)?;
    // Trusting only the new authority ends all connections between the nodes.
    trust(&new)?;
    cluster.await_taken("live/admin", false)?;
    await_writes()?;
    load.stop().await?;
    let loaded_s = recorder.now_us() as f64 / 1e6;
    let elections = terms(&nodes).await? - terms_before;

    let history = recorder.operations();
    let failed = history[begun..]
        .iter()
        .filter(|write| matches!(write.stage, Stage::Fail | Stage::Info));
    let failed: Vec<_> = failed.collect();
    let verdict = readback::check(&nodes, ReadLevel::Linearizable, &history).await?;
    say(format_args!(
        "certificates: {:.0} acknowledged samples/s over {loaded_s:.0} s; {} writes failed, {elections} changes of leaders; {verdict}",
        verdict.acked as f64 / loaded_s,
        failed.len()
    ));
    // Failed writes are tolerated on an overloaded machine, which may refuse writes for reasons that have nothing to do
    // with the certificates.
    let is_overloaded = verdict.acked as f64 / loaded_s < 0.9 * samples_per_second as f64;
    verdict.into_result()?;
    ensure!(
        failed.is_empty() || elections > 0 || is_overloaded,
        "{:?}",
        failed.first()
    );
    Ok(())
}

/// The sum of all groups' terms, which grows when a leader changes.
async fn terms(nodes: &[Node]) -> Result<u64> {
    let status = client_of(&nodes[0])?.status().await?;
    Ok(status.groups.iter().map(|group| group.term).sum())
}

/// Returns the calls that a node allows although it must refuse them.
async fn holes(program: &Path, mutant: Option<&str>) -> Result<Vec<&'static str>> {
    let cluster = Secured::start(program, 1, mutant)?;
    let mut found = Vec::new();
    let authority = cluster.path("live/authority").display().to_string();
    let words = [
        "client",
        "reader",
        "--role",
        "read@default",
        "--authority",
        &authority,
    ];
    certificates::make(program, &words, &cluster.path("reader"))?;
    let reader = client_of(&cluster.seen_by("reader")?[0])?;
    match reader
        .write(vec![Series::new("intruded").sample(now_ms(), 1.0)])
        .await
    {
        Ok(_) => found.push("a reader writes"),
        Err(error) => ensure!(error.code() == Some(ErrorCode::Forbidden), "{error}"),
    }
    for (folder, hole) in [
        ("live/node-2", "node 2 speaks as node 3"),
        ("live/admin", "a client speaks as node 3"),
    ] {
        let file = |name: &str| cluster.read(&format!("{folder}/{name}"));
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(file("ca.crt")?))
            .identity(Identity::from_pem(file("tls.crt")?, file("tls.key")?));
        let channel =
            Channel::from_shared(format!("https://{}", cluster.servers[0].grpc))?.tls_config(tls)?;
        let mut hello = tonic::Request::new(HelloRequest::default());
        hello.metadata_mut().insert(NODE_ID_HEADER, 3.into());
        match PeerClient::new(channel.connect().await?).hello(hello).await {
            Ok(_) => found.push(hole),
            Err(status) if code_of(&status) == ErrorCode::UnknownCaller => {}
            Err(status) => bail!("{folder}: {status}"),
        }
    }
    Ok(found)
}

/// Checks ACC-2.
#[tokio::test(flavor = "multi_thread")]
async fn nobody_gets_further_than_a_certificate_allows() -> Result<()> {
    let _turn = turn::take()?;
    let found = holes(&quorate_binary()?, None).await?;
    ensure!(found.is_empty(), "{found:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn planted_holes_are_found() -> Result<()> {
    let program = match mutants::program(mutants::NODE) {
        Ok(program) => program,
        Err(missing) => {
            skip("planted_holes_are_found", missing);
            return Ok(());
        }
    };
    let _turn = turn::take()?;
    for (mutant, hole) in [
        ("any_role", "a reader writes"),
        ("any_node_certificate", "node 2 speaks as node 3"),
    ] {
        assert_eq!(holes(&program, Some(mutant)).await?, [hole], "{mutant}");
    }
    Ok(())
}
