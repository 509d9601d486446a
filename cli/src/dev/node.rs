//! One node's process: its configuration file, its start and its end.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_access::hash_secret;
use quorate_config::{OptionalSha256, environment_variable};
use rustix::process::{Pid, Signal, getppid, kill_process, set_parent_process_death_signal};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;

use super::ports::Addresses;

/// A node's graceful shutdown takes at most 20 s by default.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// Shards of a development cluster.
pub(super) const SHARDS: u32 = 8;

/// Keys that the generated file sets. Their environment variables are removed, because they would override it.
const CONFIGURED: [&str; 14] = [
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
pub(super) enum Stop {
    /// SIGTERM, and SIGKILL if it takes too long.
    Graceful,
    /// SIGKILL.
    Now,
}

/// The configuration of node `id`; `nodes` are the addresses of the nodes 1, 2, 3…
pub(super) fn configuration(id: u64, own: &Addresses, data_dir: &Path, nodes: &[Addresses]) -> String {
    let replication_factor = nodes.len().min(3);
    // YAML takes JSON's strings, whatever is in the path.
    let data_dir = serde_json::Value::from(data_dir.to_string_lossy());
    let mut text = format!(
        "# Written by `quorate dev` at every start: changes are lost.\n\
         node_id: {id}\ndata_dir: {data_dir}\nhttp_listen: {}\ngrpc_listen: {}\n\
         shards: {SHARDS}\nreplication_factor: {replication_factor}\npeers:\n",
        own.http, own.grpc
    );
    for (peer, addresses) in (1..).zip(nodes) {
        let Addresses { http, grpc, .. } = addresses;
        text.push_str(&format!("  - id: {peer}\n    grpc: {grpc}\n    http: {http}\n"));
    }
    for (protocol, address) in &own.also {
        text.push_str(&format!("{protocol}_also_listen: {address}\n"));
    }
    text
}

/// Writes a node's configuration file and returns its path. Nodes use TLS if there are certificates next to their
/// directories.
pub(super) fn configure(dir: &Path, id: u64, nodes: &[Addresses]) -> anyhow::Result<PathBuf> {
    let own = usize::try_from(id)
        .ok()
        .and_then(|id| nodes.get(id.checked_sub(1)?));
    let own = own.with_context(|| format!("there is no node {id}"))?;
    let path = dir.join("quorate.yaml");
    let mut text = configuration(id, own, &dir.join("data"), nodes);
    let certificates = dir.with_file_name("certificates").join(format!("node-{id}"));
    if certificates.exists() {
        let certificates = serde_json::Value::from(certificates.to_string_lossy());
        text.push_str(&format!("certificates_dir: {certificates}\ninsecure: true\n"));
    }
    let rules = dir.with_file_name("rules");
    let pattern = serde_json::Value::from(rules.join("*.yml").to_string_lossy());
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

/// Starts a node that knows the supervisor's token. Its output goes to `dir/log`.
///
/// Call this on a thread that lives as long as the supervisor: the kernel kills the node when that thread exits.
pub(super) fn start(dir: &Path, token: &str) -> anyhow::Result<Child> {
    let log_path = dir.join("log");
    let log = File::options().create(true).append(true).open(&log_path);
    let log = log.with_context(|| format!("can't open {}", log_path.display()))?;
    let own_program = std::env::current_exe().context("can't find the path of this executable")?;
    let mut command = Command::new(own_program);
    for key in CONFIGURED {
        command.env_remove(environment_variable(key));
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

/// Asks the kernel to kill this process when the supervisor dies, then executes the server. Doing this in a subcommand
/// avoids running code between fork and exec.
pub(super) fn become_server(parent: u32, config: &Path) -> anyhow::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL)).context("can't set the parent death signal")?;
    // The supervisor may have died before the call above.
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

/// Waits for the node to exit. A message on `stop` terminates it.
pub(super) async fn end(mut child: Child, mut stop: oneshot::Receiver<Stop>) -> std::io::Result<ExitStatus> {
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
    // A child that has been reaped has no id, because its pid may have been reused.
    let pid = child
        .id()
        .and_then(|id| i32::try_from(id).ok())
        .and_then(Pid::from_raw);
    match pid {
        Some(pid) => Ok(kill_process(pid, signal)?),
        None => Ok(()),
    }
}

/// The last lines of a node's log, for an error message.
pub(super) fn log_tail(dir: &Path, lines: usize) -> anyhow::Result<String> {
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

    fn addresses(count: u16) -> Vec<Addresses> {
        let address = |port: u16| format!("127.0.0.1:{port}");
        (0..count)
            .map(|node| Addresses {
                http: address(100 + node),
                grpc: address(200 + node),
                also: Vec::new(),
            })
            .collect()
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
            let text = configuration(1, &nodes[0], Path::new("/tmp/a b"), &nodes);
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
