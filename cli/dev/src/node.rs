//! One node's process: its configuration file, its start and its end.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_access::hash_secret;
use quorate_config::{OptionalSha256, REMOVED_EXIT_STATUS, environment_variable};
use rustix::process::{Pid, Signal, getppid, kill_process, set_parent_process_death_signal};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;

use crate::ports::Addresses;

/// How long a node gets to stop before it is killed. Its graceful shutdown takes at most 20 s by default.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// The name of the file that holds a node's join token until the node has joined.
const TOKEN_FILE: &str = "join.token";

/// The number of shards of a development cluster.
pub(crate) const SHARDS: u32 = 8;

/// The configuration keys that the supervisor controls. Their environment variables are not passed on to the nodes,
/// because they would override the generated file.
const CONFIGURED: [&str; 18] = [
    "config",
    "node_id",
    "data_dir",
    "http_listen",
    "grpc_listen",
    "http_advertise",
    "grpc_advertise",
    "zone",
    "weight",
    "peers",
    "join",
    "join_token",
    "join_token_file",
    "authority_dir",
    "shards",
    "replication_factor",
    "certificates_dir",
    "insecure",
];

/// Rules that a new cluster begins with.
const RULES: [(&str, &str); 2] = [
    ("hosts.yml", include_str!("../../../deploy/rules/hosts.yml")),
    ("quorate.yml", include_str!("../../../deploy/rules/quorate.yml")),
];

/// How a node should end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// SIGTERM, and SIGKILL if it takes too long.
    Graceful,
    /// SIGKILL.
    Now,
}

/// The addresses of the nodes by id.
pub(crate) type Nodes = BTreeMap<u64, Addresses>;

/// Quotes a path as a JSON string, which is a valid YAML value whatever characters the path has.
fn quoted(path: &Path) -> serde_json::Value {
    path.to_string_lossy().into()
}

/// Returns the configuration of node `id`. With a `token_file`, the node joins the others.
fn configuration(
    id: u64,
    own: &Addresses,
    data_dir: &Path,
    nodes: &Nodes,
    token_file: Option<&Path>,
) -> String {
    let mut text = format!(
        "# Written by `quorate dev` at every start: changes are lost.\n\
         node_id: {id}\ndata_dir: {}\nhttp_listen: {}\ngrpc_listen: {}\n",
        quoted(data_dir),
        own.http,
        own.grpc
    );
    text.push_str(&match token_file {
        Some(file) => {
            let others = nodes.values().filter(|other| *other != own);
            let others: Vec<&str> = others.map(|other| other.grpc.as_str()).collect();
            format!("join: {}\njoin_token_file: {}\n", others.join(","), quoted(file))
        }
        None => format!("shards: {SHARDS}\nreplication_factor: {}\n", nodes.len().min(3)),
    });
    // Nodes that joined later are listed as peers too, because ports can change from one start to the next.
    text.push_str("peers:\n");
    for (peer, Addresses { http, grpc, .. }) in nodes {
        text.push_str(&format!("  - id: {peer}\n    grpc: {grpc}\n    http: {http}\n"));
    }
    for (protocol, address) in &own.also {
        text.push_str(&format!("{protocol}_also_listen: {address}\n"));
    }
    text
}

/// Creates the directory of a node that joins with `token`.
pub(crate) fn invite(dir: &Path, token: &str) -> anyhow::Result<()> {
    let path = dir.join(TOKEN_FILE);
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    fs::create_dir(dir)
        .and_then(|()| options.open(&path)?.write_all(token.as_bytes()))
        .with_context(|| format!("can't write {}", path.display()))
}

/// Whether the node has a token, and isn't a member yet.
fn is_joining(dir: &Path) -> bool {
    dir.join(TOKEN_FILE).exists() && !dir.join("data/IDENTITY").exists()
}

/// Whether a node has ended because the cluster has removed it, or has refused to admit it.
pub(crate) fn is_no_member(dir: &Path, status: &std::io::Result<ExitStatus>) -> bool {
    let code = status.as_ref().ok().and_then(ExitStatus::code);
    code == Some(REMOVED_EXIT_STATUS.into()) || (code == Some(1) && is_joining(dir))
}

/// Writes a node's configuration file and returns its path. Nodes use TLS if there are certificates next to their
/// directories.
pub(crate) fn configure(dir: &Path, id: u64, nodes: &Nodes) -> anyhow::Result<PathBuf> {
    let own = nodes.get(&id).with_context(|| format!("there is no node {id}"))?;
    let path = dir.join("quorate.yaml");
    let token_file = dir.join(TOKEN_FILE);
    let joins = is_joining(dir);
    if !joins && token_file.exists() {
        // The node has joined, so its single-use token is removed. It won't need one again, because a member that loses
        // its data rejoins through its peers.
        fs::remove_file(&token_file).with_context(|| format!("can't remove {}", token_file.display()))?;
    }
    let mut text = configuration(
        id,
        own,
        &dir.join("data"),
        nodes,
        joins.then_some(token_file.as_path()),
    );
    let all_certificates = dir.with_file_name("certificates");
    let certificates = all_certificates.join(format!("node-{id}"));
    let authority = all_certificates.join("authority");
    if certificates.exists() || (joins && authority.exists()) {
        text.push_str(&format!(
            "certificates_dir: {}\ninsecure: true\n",
            quoted(&certificates)
        ));
        // Only one node signs certificates, because two signing nodes would overwrite each other's records.
        if authority.exists() && nodes.keys().next() == Some(&id) {
            text.push_str(&format!("authority_dir: {}\n", quoted(&authority)));
        }
    }
    let rules = dir.with_file_name("rules");
    let pattern = quoted(&rules.join("*.yml"));
    text.push_str(&format!("alerting:\n  rule_files: {pattern}\n"));
    let written = fs::create_dir_all(&rules).and_then(|()| {
        RULES
            .iter()
            .try_for_each(|(name, text)| fs::write(rules.join(name), text))
    });
    written
        .and_then(|()| fs::create_dir_all(dir))
        .and_then(|()| fs::write(&path, text))
        .with_context(|| format!("can't write {}", path.display()))?;
    Ok(path)
}

/// Starts a node that accepts `token`, the supervisor's token. The node's output goes to `dir/log`.
///
/// Call this on a thread that lives as long as the supervisor: the kernel kills the node when that thread exits.
pub(crate) fn start(dir: &Path, token: &str, stores_own_logs: bool) -> anyhow::Result<Child> {
    let log_path = dir.join("log");
    let log = File::options().create(true).append(true).open(&log_path);
    let log = log.with_context(|| format!("can't open {}", log_path.display()))?;
    let own_program = std::env::current_exe().context("can't find the path of this executable")?;
    let mut command = Command::new(own_program);
    for key in CONFIGURED {
        command.env_remove(environment_variable(key));
    }
    let store_own = environment_variable("logs.store_own");
    if stores_own_logs && std::env::var_os(&store_own).is_none() {
        command.env(store_own, "true");
    }
    let hash = OptionalSha256(Some(hash_secret(token)));
    command
        .env(environment_variable("dev_token_sha256"), hash.to_string())
        .args([
            "dev",
            "exec",
            "--parent",
            &std::process::id().to_string(),
            "--config",
        ])
        .arg(dir.join("quorate.yaml"))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C in the terminal must reach only the supervisor, which then stops the nodes gracefully.
        .process_group(0)
        .spawn()
        .with_context(|| format!("can't start the node in {}", dir.display()))
}

/// Asks the kernel to kill this process when the supervisor dies, then executes the server. This is a subcommand of its
/// own, so that no code has to run between fork and exec.
pub fn become_server(parent: u32, config: &Path) -> anyhow::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL)).context("can't set the parent death signal")?;
    // Check that the supervisor is still the parent, because it may have died before the call above.
    let now = getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    ensure!(now == Some(parent), "the supervisor is gone");
    let own_program = std::env::current_exe().context("can't find the path of this executable")?;
    let error = std::process::Command::new(own_program)
        .arg("server")
        .arg("--config")
        .arg(config)
        .exec();
    Err(error).context("can't execute the server")
}

/// Waits for the node to exit. A message on `stop` terminates the node. If the sender is dropped, the node is killed.
pub(crate) async fn end(mut child: Child, mut stop: oneshot::Receiver<Stop>) -> std::io::Result<ExitStatus> {
    let requested = tokio::select! {
        status = child.wait() => return status,
        requested = &mut stop => requested.unwrap_or(Stop::Now),
    };
    if requested == Stop::Graceful {
        signal(&child, Signal::TERM)?;
        if let Ok(status) = tokio::time::timeout(STOP_TIMEOUT, child.wait()).await {
            return status;
        }
    }
    child.kill().await?;
    child.wait().await
}

fn signal(child: &Child, signal: Signal) -> std::io::Result<()> {
    // `id` returns `None` for a child that has been reaped, so a pid that was reused is never signalled.
    let pid = child
        .id()
        .and_then(|id| i32::try_from(id).ok())
        .and_then(Pid::from_raw);
    match pid {
        Some(pid) => Ok(kill_process(pid, signal)?),
        None => Ok(()),
    }
}

/// Returns the last lines of a node's log, for an error message.
pub(crate) fn log_tail(dir: &Path, lines: usize) -> anyhow::Result<String> {
    const TAIL_BYTES: u64 = 16 << 10;
    use std::io::{Read as _, Seek as _, SeekFrom};
    let mut file = File::open(dir.join("log"))?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.lines().collect();
    if all.is_empty() {
        bail!("the log is empty");
    }
    Ok(all[all.len().saturating_sub(lines)..].join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(count: u16) -> Nodes {
        let address = |port: u16| format!("127.0.0.1:{port}");
        let of_node = |node| Addresses {
            http: address(100 + node),
            grpc: address(200 + node),
            also: Vec::new(),
        };
        (1..).zip((0..count).map(of_node)).collect()
    }

    #[test]
    fn a_configuration_names_every_peer() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("node: \"2\"");
        let nodes = addresses(3);
        let text = fs::read_to_string(configure(&dir, 2, &nodes).unwrap()).unwrap();
        let data_dir = serde_json::Value::from(dir.join("data").to_string_lossy());
        for line in [
            "node_id: 2".to_owned(),
            format!("data_dir: {data_dir}"),
            "http_listen: 127.0.0.1:101".to_owned(),
            "grpc_listen: 127.0.0.1:201".to_owned(),
            "replication_factor: 3".to_owned(),
            "  - id: 3".to_owned(),
            "    grpc: 127.0.0.1:202".to_owned(),
        ] {
            assert!(
                text.lines().any(|found| found == line),
                "{line} is not in\n{text}"
            );
        }
        assert!(configure(&dir, 4, &nodes).is_err());
        assert!(configure(&dir, 0, &nodes).is_err());
    }

    #[test]
    fn the_servers_own_reader_takes_the_configuration() {
        for count in [1, 2, 3, 5] {
            let nodes = addresses(count);
            let text = configuration(1, &nodes[&1], Path::new("/tmp/a b"), &nodes, None);
            let sources = quorate_config::Sources {
                file: Some(("dev", &text)),
                ..Default::default()
            };
            let loaded = quorate_config::load(&sources).unwrap();
            assert_eq!(loaded.config.peers.0.len(), usize::from(count));
            assert_eq!(loaded.config.advertised_grpc().to_string(), "127.0.0.1:200");
        }
    }

    #[tokio::test]
    async fn a_node_ends_by_the_signal_asked_for() {
        let graceful = Command::new("sleep").arg("1000").spawn().unwrap();
        let (stop, stopped) = oneshot::channel();
        stop.send(Stop::Graceful).unwrap();
        let status = end(graceful, stopped).await.unwrap();
        assert_eq!(
            std::os::unix::process::ExitStatusExt::signal(&status),
            Some(Signal::TERM.as_raw())
        );

        let killed = Command::new("sleep").arg("1000").spawn().unwrap();
        let (stop, stopped) = oneshot::channel();
        stop.send(Stop::Now).unwrap();
        let status = end(killed, stopped).await.unwrap();
        assert_eq!(
            std::os::unix::process::ExitStatusExt::signal(&status),
            Some(Signal::KILL.as_raw())
        );
    }

    #[test]
    fn the_tail_of_a_log() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("log"), "a\nb\nc\n").unwrap();
        assert_eq!(log_tail(temp.path(), 2).unwrap(), "b\nc");
        fs::write(temp.path().join("log"), "x".repeat(100_000)).unwrap();
        assert!(log_tail(temp.path(), 2).unwrap().len() <= 16 << 10);
    }
}
