//! Helpers that connect to the Helm release `quorate` and change it, under either the fake or the real kubelet. The
//! working directory has the release's CA as `ca.crt`.

use quorate_client::{Client, ClientBuilder, MembershipStatus, TlsConfig};

use super::control_plane::NAMESPACE;
use super::programs::{command, run};
use crate::support::commands::output;
use crate::support::wait_for;

pub(super) const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/helm/quorate");

pub(super) fn host(pod: u64) -> String {
    format!("quorate-{pod}.quorate-nodes.{NAMESPACE}.svc.cluster.local")
}

/// Requests a path from pod 1, and returns the response's body followed by its status. Unlike the nodes, curl verifies
/// certificates with OpenSSL.
pub(super) fn curl(flags: &str, path: &str) -> String {
    let words = format!(
        "curl --silent --max-time 10 --cacert ca.crt --write-out %{{http_code}} {flags} https://{}:7400{path}",
        host(1)
    );
    String::from_utf8(command(&words).output().unwrap().stdout).unwrap()
}

pub(super) fn helm_upgrade(flags: &str) {
    output(
        command("helm upgrade quorate")
            .arg(CHART)
            .args(format!("--reuse-values --timeout 10m {flags}").split(' ')),
    );
    await_rollout();
}

pub(super) fn await_rollout() {
    run("kubectl rollout status statefulset/quorate --timeout 10m");
}

pub(super) fn client(token: &str) -> ClientBuilder {
    let tls = TlsConfig {
        ca_file: Some("ca.crt".into()),
        ..TlsConfig::default()
    };
    let endpoints = (1..=3).map(|pod| format!("{}:7401", host(pod)));
    Client::builder()
        .endpoints(endpoints)
        .tls_config(tls)
        .token(token)
        .unwrap()
}

/// Calls the cluster from a thread without a runtime.
pub(super) fn with_client<T>(token: &str, call: impl AsyncFnOnce(&Client) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime
        .unwrap()
        .block_on(async { call(&client(token).connect().unwrap()).await })
}

/// Waits until these nodes are the members, and each is up, has replicas, and is in the zone of its pod.
pub(super) fn await_members(token: &str, ids: &[u64], zone_of: fn(u64) -> String) {
    let is_settled = |status: &MembershipStatus| {
        let mut members = status.members.iter();
        members.clone().map(|member| member.id).eq(ids.iter().copied())
            && members
                .all(|member| member.up && member.replicas > 0 && member.zone == zone_of(member.id % 1_000))
            && status.moves.is_empty()
    };
    wait_for(&format!("the members {ids:?}"), || {
        with_client(token, async |client| client.membership().await)
            .ok()
            .filter(is_settled)
    });
}
