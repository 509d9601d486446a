//! Runs a test in network, mount and process namespaces of its own, so that all its programs end with it.

use super::programs::{command, run};
use crate::support::{not_run, say};

/// Runs the ignored test of this name in new namespaces and a new working directory.
pub(super) fn run_in_own(test: &str) {
    if !run("id -u").starts_with('0') {
        return not_run(test, "it needs root to create namespaces");
    }
    let dir = tempfile::tempdir().unwrap();
    let mut variables = vec![
        ("HOME", dir.path().into()),
        ("KUBECONFIG", dir.path().join("kubeconfig").into()),
    ];
    let inherited = ["PATH", "QUORATE_BIN"].into_iter();
    variables.extend(inherited.filter_map(|name| Some((name, std::env::var_os(name)?))));
    let mut unshare =
        command("setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child");
    unshare.arg(std::env::current_exe().unwrap());
    unshare.args(["--ignored", "--nocapture", "--exact", test]);
    unshare.current_dir(&dir).env_clear().envs(variables);
    let status = unshare.status().unwrap();
    assert!(status.success(), "the logs are in {}", dir.keep().display());
}

/// Begins a test that [`run_in_own`] has started. A failure in any thread then ends the namespaces.
pub(super) fn enter() {
    let why = "it changes the network and the mounts, so it runs only in namespaces of its own";
    assert_eq!(std::process::id(), 1, "{why}");
    std::panic::set_hook(Box::new(|panic| {
        say(panic);
        std::process::exit(1);
    }));
}
