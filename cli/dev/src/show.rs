//! The human-readable output of `quorate dev`.

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use comfy_table::{Table, presets};
use quorate_terminal::print;

use crate::cluster_file::{ClusterFile, default_dir};
use crate::ports::Addresses;
use crate::ready::Progress;

/// A status line on stderr that is overwritten in place. If stderr is not a terminal, each change is printed on a new
/// line.
#[derive(Debug, Default)]
pub(crate) struct LiveLine {
    last: String,
    open: bool,
}

impl LiveLine {
    pub(crate) fn show(&mut self, text: &str) {
        if text == self.last {
            return;
        }
        let mut stderr = std::io::stderr();
        let shown = if stderr.is_terminal() {
            self.open = true;
            write!(stderr, "\r\x1b[K{text}").and_then(|()| stderr.flush())
        } else {
            writeln!(stderr, "{text}")
        };
        // Errors are ignored: if stderr is closed, there is nowhere to report them.
        let _unread = shown;
        text.clone_into(&mut self.last);
    }

    pub(crate) fn close(&mut self) {
        if std::mem::take(&mut self.open) {
            print::note("");
        }
    }
}

/// Formats a table of the running cluster's nodes, and some commands to try.
pub(crate) fn overview(
    dir: &Path,
    cluster: &ClusterFile,
    progress: &Progress,
    addresses: &[Addresses],
) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED);
    table.set_header(["node", "pid", "HTTP", "gRPC", "leads shards"]);
    for node in &cluster.nodes {
        let led = progress
            .leaders
            .range(1..)
            .filter(|(_, leader)| **leader == node.id);
        let led: Vec<String> = led.map(|(shard, _)| shard.to_string()).collect();
        table.add_row([
            node.id.to_string(),
            node.pid.to_string(),
            node.http.clone(),
            node.grpc.clone(),
            led.join(" "),
        ]);
    }
    let mut text = format!(
        "{table}\n\nData, configuration and logs are under {}.\n\n",
        dir.display()
    );
    let (Some(first), Some(last)) = (cluster.nodes.first(), cluster.nodes.last()) else {
        return text;
    };
    let endpoint = if is_default(dir) {
        String::new()
    } else {
        format!(" --endpoint {}", first.grpc)
    };
    let quorate = program();
    text.push_str(&format!("  {:<12} http://{}/\n", "web UI", first.http));
    for (protocol, address) in addresses.iter().flat_map(|node| &node.also) {
        text.push_str(&format!("  OTLP by {protocol} http://{address}\n"));
    }
    for (what, command) in [
        (
            "query",
            format!(
                "{quorate} query 'rate(node_cpu_seconds_total{{mode!=\"idle\"}}[1m])' --since 15m{endpoint}"
            ),
        ),
        (
            "over HTTP",
            format!("curl 'http://{}/api/v1/query?query=up'", first.http),
        ),
        ("status", format!("{quorate} cluster status{endpoint}")),
        ("kill a node", format!("kill -9 {}", last.pid)),
        ("restart it", restart_command(dir, last.id)),
        (
            "stop all",
            format!("kill {} (or Ctrl-C here)", std::process::id()),
        ),
    ] {
        text.push_str(&format!("  {what:<12} {command}\n"));
    }
    text
}

/// The command that starts a node of the cluster in `dir` again.
pub(crate) fn restart_command(dir: &Path, id: u64) -> String {
    let dir_flag = if is_default(dir) {
        String::new()
    } else {
        format!(" --dir {}", quoted(dir))
    };
    format!("{} dev restart{dir_flag} {id}", program())
}

/// Returns how to call this binary from a shell: by its name if `PATH` finds it, and otherwise by its path.
fn program() -> String {
    let Ok(own) = std::env::current_exe() else {
        return "quorate".into();
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|dir| dir.join("quorate"))
        .find(|file| file.is_file());
    match found.and_then(|file| file.canonicalize().ok()) {
        Some(file) if own.canonicalize().is_ok_and(|own| own == file) => "quorate".into(),
        _ => quoted(&own),
    }
}

/// Whether the commands find the cluster in `dir` by themselves.
fn is_default(dir: &Path) -> bool {
    default_dir()
        .ok()
        .and_then(|default| default.canonicalize().ok())
        .is_some_and(|default| default == dir)
}

/// Quotes a path for a shell.
fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+".contains(c);
    if text.chars().all(plain) {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_file::NodeEntry;

    #[test]
    fn the_overview_has_every_command_ready_to_paste() {
        let node = |id: u64| NodeEntry {
            id,
            pid: 100 + id as u32,
            http: format!("127.0.0.1:{id}"),
            grpc: format!("127.0.0.1:{}", id + 50),
            dir: "/d".into(),
        };
        let cluster = ClusterFile {
            nodes: vec![node(1), node(2)],
        };
        let progress = Progress {
            leaders: [(0, 1), (1, 2), (2, 1)].into(),
            ..Progress::default()
        };
        let text = overview(Path::new("/it's here"), &cluster, &progress, &[]);
        for part in [
            "127.0.0.1:51 ┆ 2 ",
            "kill -9 102",
            r" dev restart --dir '/it'\''s here' 2",
            "--endpoint 127.0.0.1:51",
            "web UI       http://127.0.0.1:1/",
        ] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
    }
}
