//! Cleans up when a testbed ends, however it ends. A shell in its own session waits for a pipe to close. Only the
//! orchestrator holds the pipe's other end, so the kernel closes it even when the orchestrator is killed.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::disk::Image;
use super::names::Names;

/// A script that waits for the end of its input and then runs the clean-up. It ignores the signals that a terminal may
/// send to all its processes.
const WAIT: &str = r#"trap '' HUP INT TERM; word=$(cat); exec sh "$0" "$word""#;

/// The waiting shell.
#[derive(Debug)]
pub(super) struct Reaper {
    shell: Child,
}

impl Reaper {
    /// Writes the script and starts the shell, before there is anything to clean up.
    pub(super) fn start(names: &Names, nodes: &[u64], images: &Path, keep: bool) -> Result<Reaper> {
        let script = names.directory.join("cleanup.sh");
        std::fs::write(&script, cleanup(names, nodes, images, keep))?;
        let mut command = Command::new("setsid");
        command.args(["sh", "-c", WAIT]);
        command.arg(&script).current_dir("/");
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let shell = command.spawn().context("can't run setsid")?;
        Ok(Reaper { shell })
    }

    /// Starts the clean-up, and waits until it has finished.
    pub(super) fn finish(&mut self) -> Result<()> {
        if let Some(mut pipe) = self.shell.stdin.take() {
            // If this write fails, the shell cleans up as if the orchestrator had been killed, which only takes longer.
            let _sent = pipe.write_all(b"done");
        }
        let status = self.shell.wait()?;
        ensure!(
            status.success(),
            "cleaning up the testbed left something behind: {status}"
        );
        Ok(())
    }
}

/// Returns the clean-up script. It removes what exists and skips what doesn't, and exits with 0 if nothing is left.
fn cleanup(names: &Names, nodes: &[u64], images: &Path, keep: bool) -> String {
    let mut script = String::from(PREAMBLE);
    let mut line = |text: String| {
        let _infallible = writeln!(script, "{text}");
    };
    for node in nodes {
        line(format!("kill_all {}", names.namespace(*node)));
    }
    for node in nodes {
        line(format!("unmount {}", quoted(&names.mountpoint(*node))));
        line(format!("detach {}", quoted(&Image::path_in(images, *node))));
        line(format!("ip link delete {}", names.port(*node)));
        line(format!("ip netns delete {}", names.namespace(*node)));
        for hierarchy in super::cgroup::ROOTS {
            line(format!("rmdir {hierarchy}/{}/n{node}", names.base()));
        }
    }
    for hierarchy in super::cgroup::ROOTS {
        line(format!("rmdir {hierarchy}/{}", names.base()));
    }
    line(format!("nft delete table bridge {}", names.table()));
    line(format!("ip link delete {}", names.bridge()));
    if !keep {
        line(format!("rm -rf --one-file-system {}", quoted(images)));
    }
    line("exec 2>&1".to_owned());
    for node in nodes {
        line(format!(
            "check_gone {} {}",
            quoted(&names.mountpoint(*node)),
            names.namespace(*node)
        ));
    }
    if !keep {
        line(format!(
            "[ $left = 0 ] && rm -rf --one-file-system {}",
            quoted(&names.directory)
        ));
    }
    line("exit $left".to_owned());
    script
}

/// Returns a path in single quotes, for a shell. No escaping is needed, because the paths of testbeds contain no
/// quotes.
fn quoted(path: &Path) -> String {
    format!("'{}'", path.display())
}

const PREAMBLE: &str = r#"#!/bin/sh
# Removes everything of a testbed. Can be run again.
exec 2>/dev/null
left=0
# A killed orchestrator may have left tools running that are about to make something.
[ "$1" = done ] || sleep 1
kill_all() { # kill_all NAMESPACE: until nothing runs in it
    for _ in $(seq 200); do
        pids=$(ip netns pids "$1") || return
        [ -n "$pids" ] || return
        kill -KILL $pids
        sleep 0.02
    done
}
unmount() { # unmount PATH: a process that is about to end may hold it for a moment
    for _ in $(seq 100); do
        mountpoint -q "$1" || return
        umount "$1" || sleep 0.05
    done
    umount --lazy "$1"
}
detach() { # detach IMAGE
    for device in $(losetup --noheadings --output NAME --associated "$1"); do losetup --detach "$device"; done
}
check_gone() { # check_gone MOUNTPOINT NAMESPACE
    if mountpoint -q "$1" || [ -e "/run/netns/$2" ]; then left=1; fi
}
"#;
