//! Child processes that never outlive the test, and facts about processes from `/proc`.

use std::fs::File;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::{ProcStat, wait};

/// The number of bytes at the end of a log that are shown when something fails.
const LOG_TAIL_BYTES: usize = 8_192;
/// The polling interval while a process starts. It is short compared with a restart, which benchmarks time.
const START_POLL: Duration = Duration::from_millis(10);
/// How long a starting process may take to respond to one request.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A child process that is killed when this value is dropped. Use it if you need the child's pipes, and a [`Process`]
/// otherwise.
#[derive(Debug)]
pub struct KillOnDrop(pub Child);

/// A child process whose output goes to a file. It is killed when this is dropped, or when the thread that started it
/// ends.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: KillOnDrop,
    log: PathBuf,
}

impl Process {
    /// Starts `command` with both outputs in `log`.
    pub fn spawn(name: &str, command: Command, log: &Path) -> Result<Process> {
        let out = File::create(log).with_context(|| format!("can't create {}", log.display()))?;
        Self::spawn_with_output(name, command, out, log)
    }

    /// Starts `command` with its standard output in `out` and its standard error in `log`.
    pub fn spawn_with_output(name: &str, command: Command, out: File, log: &Path) -> Result<Process> {
        let mut command = dying_with_this_process(&command);
        let errors = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(out).stderr(errors);
        let child = command
            .spawn()
            .with_context(|| format!("can't start {name}: {command:?}"))?;
        Ok(Process {
            name: name.to_owned(),
            child: KillOnDrop(child),
            log: log.to_owned(),
        })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.0.id()
    }

    /// Returns the exit status, or `None` if the process is still running.
    pub fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.0.try_wait()?)
    }

    /// Fails if the process has exited. The error includes the last lines of its log.
    pub fn check_running(&mut self) -> Result<()> {
        match self.try_wait()? {
            None => Ok(()),
            Some(status) => bail!("{} ended with {status}:\n{}", self.name, self.log_tail()),
        }
    }

    /// Repeats `check` until it succeeds. Fails at once if the process ends.
    pub fn await_that<T>(
        &mut self,
        what: &str,
        limit: Duration,
        mut check: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let outcome = wait::until_every(START_POLL, what, limit, || match self.check_running() {
            Ok(()) => check().map(Ok),
            Err(ended) => Ok(Err(ended)),
        });
        outcome.with_context(|| format!("the log of {}:\n{}", self.name, self.log_tail()))?
    }

    /// Waits until the process responds with 200 to GET of `path` at `address`.
    pub fn await_ok(&mut self, address: &str, path: &str, limit: Duration) -> Result<()> {
        self.await_that(path, limit, || probe(address, path))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        send(self.pid(), signal)
    }

    /// Waits for the process to end.
    pub fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        let status = wait::until(format_args!("the end of {}", self.name), limit, || {
            self.child.0.try_wait()?.context("it still runs")
        });
        status.map_err(|error| anyhow!("{error}; its log:\n{}", self.log_tail()))
    }

    /// Requires exit code 0 within `limit`.
    pub fn await_success(&mut self, limit: Duration) -> Result<()> {
        let status = self.wait(limit)?;
        ensure!(
            status.success(),
            "{} ended with {status}:\n{}",
            self.name,
            self.log_tail()
        );
        Ok(())
    }

    /// Sends SIGTERM and requires exit code 0 within `limit`.
    pub fn terminate(&mut self, limit: Duration) -> Result<()> {
        self.signal(Signal::TERM)?;
        self.await_success(limit)
    }

    /// Sends SIGKILL and waits until the process has ended. Fails if it had already ended for another reason.
    pub fn kill(&mut self) -> Result<()> {
        self.child.0.kill()?;
        let status = self.child.0.wait()?;
        ensure!(
            status.signal() == Some(9),
            "{} had ended before with {status}",
            self.name
        );
        Ok(())
    }

    /// The end of the log.
    pub fn log_tail(&self) -> String {
        tail(&self.log)
    }
}

/// Wraps a command so that the kernel kills it when the thread that started it ends. Then nothing is left behind, even
/// by a test that is killed itself.
fn dying_with_this_process(command: &Command) -> Command {
    let mut wrapped = Command::new("setpriv");
    wrapped.args(["--pdeathsig", "KILL", "--"]);
    wrapped.arg(command.get_program()).args(command.get_args());
    if let Some(directory) = command.get_current_dir() {
        wrapped.current_dir(directory);
    }
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapped.env(name, value),
            None => wrapped.env_remove(name),
        };
    }
    wrapped
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // Ignore errors, which mean that the process has ended already.
        let _ended = self.0.kill();
        let _reaped = self.0.wait();
    }
}

/// Fails, with the response, unless the server at `address` responds with 200 to GET of `path`.
pub fn probe(address: &str, path: &str) -> Result<()> {
    let request = ureq::get(format!("http://{address}{path}")).config().proxy(None);
    let request = request
        .http_status_as_error(false)
        .timeout_global(Some(PROBE_TIMEOUT));
    let mut response = request.build().call()?;
    let status = response.status();
    ensure!(
        status == 200,
        "{status}: {}",
        response.body_mut().read_to_string()?
    );
    Ok(())
}

/// Returns the last lines of a log file, or a message that says why it can't be read.
pub fn tail(log: &Path) -> String {
    match std::fs::read(log) {
        Ok(bytes) => {
            let from = bytes.len().saturating_sub(LOG_TAIL_BYTES);
            String::from_utf8_lossy(bytes.get(from..).unwrap_or_default()).into_owned()
        }
        Err(error) => format!("({}: {error})", log.display()),
    }
}

/// Sends a signal to any process.
pub fn send(pid: u32, signal: Signal) -> Result<()> {
    let raw = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let pid = raw.with_context(|| format!("{pid} is no process id"))?;
    kill_process(pid, signal).with_context(|| format!("can't signal process {pid:?}"))
}

/// Sends SIGKILL to all these processes at once, and waits until they are gone.
pub fn kill_and_wait(pids: &[u32]) -> Result<()> {
    pids.iter().try_for_each(|pid| send(*pid, Signal::KILL))?;
    await_deaths(pids)
}

pub(crate) fn await_deaths(pids: &[u32]) -> Result<()> {
    wait::until(
        format_args!("the death of {pids:?}"),
        Duration::from_secs(30),
        || {
            ensure!(!pids.iter().any(|pid| is_alive(*pid)), "a process still runs");
            Ok(())
        },
    )
}

/// Whether the process exists and is no zombie.
pub fn is_alive(pid: u32) -> bool {
    ProcStat::of(pid).is_some_and(|stat| !stat.has_ended())
}

/// A size in the process's `/proc/PID/status`, such as `VmHWM`.
pub fn status_bytes(pid: u32, name: &str) -> Result<u64> {
    let path = format!("/proc/{pid}/status");
    let status = std::fs::read_to_string(&path).with_context(|| path.clone())?;
    let prefix = format!("{name}:");
    let size = status.lines().find_map(|line| line.strip_prefix(&prefix));
    let size = size.with_context(|| format!("{path} has no {name}"))?;
    let kib: u64 = size.trim().trim_end_matches(" kB").parse()?;
    Ok(kib * 1_024)
}

/// Returns the processes with `text` on their command line, except for this one.
pub fn mentioning(text: &str) -> Vec<u32> {
    let own = std::process::id();
    let Ok(entries) = std::fs::read_dir("/proc") else {
        return Vec::new();
    };
    let pids = entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| *pid != own && is_alive(*pid))
        .filter(|pid| {
            let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&line).contains(text)
        })
        .collect()
}

/// The process that listens on a TCP port of 127.0.0.1.
pub(crate) fn listening_on(address: &str) -> Result<u32> {
    let port: u16 = address
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse().ok())
        .context("no port")?;
    let local = format!(":{port:04X}");
    let table = std::fs::read_to_string("/proc/net/tcp")?;
    let inodes: Vec<String> = table
        .lines()
        .skip(1)
        .map(|line| line.split_ascii_whitespace().collect::<Vec<_>>())
        // 0A is LISTEN.
        .filter(|fields| fields.get(1).is_some_and(|at| at.ends_with(&local)) && fields.get(3) == Some(&"0A"))
        .filter_map(|fields| fields.get(9).map(|inode| format!("socket:[{inode}]")))
        .collect();
    ensure!(!inodes.is_empty(), "no process listens on {address}");
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse::<u32>().ok())
        else {
            continue;
        };
        let Ok(files) = std::fs::read_dir(entry.path().join("fd")) else {
            continue;
        };
        let mut targets = files
            .flatten()
            .filter_map(|file| std::fs::read_link(file.path()).ok());
        if targets.any(|target| inodes.iter().any(|inode| target.as_os_str() == inode.as_str())) {
            return Ok(pid);
        }
    }
    bail!("the process that listens on {address} is not to be seen")
}

/// Returns the directory with the programs of the build that the running program or test belongs to.
pub fn programs_directory() -> Result<PathBuf> {
    let own = std::env::current_exe()?;
    let is_test = own.parent().is_some_and(|directory| directory.ends_with("out"));
    // Cargo puts a test binary into `build/PACKAGE/HASH/out`, below the directory with the programs.
    let levels = if is_test { 5 } else { 1 };
    let directory = own.ancestors().nth(levels);
    let directory = directory.with_context(|| format!("{} is not in a build of Cargo", own.display()))?;
    Ok(directory.to_owned())
}

/// Returns the path of the `quorate` binary: `QUORATE_BIN`, or else the one that `cargo test --workspace` builds.
pub fn quorate_binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("QUORATE_BIN") {
        let path = PathBuf::from(path);
        ensure!(
            path.is_file(),
            "QUORATE_BIN names {}, which is no file",
            path.display()
        );
        return Ok(path);
    }
    let path = programs_directory()?.join("quorate");
    ensure!(
        path.is_file(),
        "there is no {}: run `make build` or set QUORATE_BIN",
        path.display()
    );
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper(directory: &Path) -> Process {
        let mut command = Command::new("sleep");
        command.arg("1000");
        Process::spawn("sleep", command, &directory.join("log")).unwrap()
    }

    #[test]
    fn dropping_kills() {
        let directory = tempfile::tempdir().unwrap();
        let process = sleeper(directory.path());
        let pid = process.pid();
        assert!(is_alive(pid));
        drop(process);
        assert!(!is_alive(pid));
    }

    #[test]
    fn a_process_that_dies_of_sigterm_did_not_exit_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let error = sleeper(directory.path())
            .terminate(Duration::from_secs(10))
            .unwrap_err();
        assert!(error.to_string().contains("signal: 15"), "{error}");
    }

    #[test]
    fn a_wait_ends_with_the_process_and_shows_its_log() {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new("cat");
        command.arg("reason").current_dir(&directory);
        std::fs::write(directory.path().join("reason"), "the disk is full").unwrap();
        let mut process = Process::spawn("cat", command, &directory.path().join("log")).unwrap();
        let waited = process.await_that::<()>("nothing", Duration::from_secs(3_600), || bail!("not yet"));
        assert!(waited.unwrap_err().to_string().ends_with("the disk is full"));
    }

    #[test]
    fn listeners_are_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        assert_eq!(listening_on(&address).unwrap(), std::process::id());
        drop(listener);
        assert!(listening_on(&address).is_err());
    }
}
