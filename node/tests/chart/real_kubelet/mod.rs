//! The Helm chart under a real kubelet, in the cluster of `scripts/test-cluster.sh`. `make test-kubelet` runs this.

mod clients;
mod lifecycle;
mod monitoring;

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;

use super::control_plane::NAMESPACE;
use super::programs::{command, run};
use super::release::await_rollout;
use crate::support::commands::output;
use crate::support::{binary, say};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
#[ignore = "needs root and programs from conda-forge: make test-kubelet"]
fn a_crashing_pod_is_seen_on_ipv4() {
    in_cluster(&[], "monitoring::child_sees_a_crashing_pod");
}

#[test]
#[ignore = "needs root and programs from conda-forge: make test-kubelet"]
fn a_crashing_pod_is_seen_on_ipv6() {
    in_cluster(&["--ipv6"], "monitoring::child_sees_a_crashing_pod");
}

#[test]
#[ignore = "needs root and programs from conda-forge: make test-kubelet"]
fn nothing_is_lost_from_the_released_chart_to_a_recovery() {
    in_cluster(&[], "lifecycle::child_changes_the_cluster_under_load");
}

#[test]
#[ignore = "it measures: make test-kubelet ARGS=manual_the_agent"]
fn manual_the_agent_ships_the_lines_of_100_pods() {
    in_cluster(&[], "monitoring::child_measures_the_agent");
}

/// Writes the image of a program as an archive, and returns the image's name.
fn build_image(program: &Path, archive: &Path) -> String {
    let storage = tempfile::tempdir().unwrap();
    let buildah = format!(
        "buildah --root={0}/store --runroot={0}/run --storage-driver=vfs",
        storage.path().display()
    );
    let mut script = Command::new(format!("{ROOT}/scripts/image.sh"));
    let name = output(
        script
            .arg(program)
            .arg("localhost/quorate")
            .args(buildah.split(' ')),
    );
    let name = name.trim();
    run(&format!(
        "{buildah} push --quiet {name} docker-archive:{}:{name}",
        archive.display()
    ));
    name.to_owned()
}

/// Runs the test `child` in a new cluster. The child finds the tag of the image to upgrade from in `RELEASED_TAG`. That
/// image has the binary that `QUORATE_RELEASED_BIN` names, or the current binary if the variable isn't set.
fn in_cluster(flags: &[&str], child: &str) {
    let dir = tempfile::tempdir().unwrap();
    let mut script = Command::new(format!("{ROOT}/scripts/test-cluster.sh"));
    let released = std::env::var_os("QUORATE_RELEASED_BIN").map(Into::into);
    for (at, program) in [binary()].into_iter().chain(released).enumerate() {
        let archive = dir.path().join(format!("image-{at}.tar"));
        let name = build_image(&program, &archive);
        script
            .arg("--image")
            .arg(archive)
            .env("RELEASED_TAG", name.split_once(':').unwrap().1);
    }
    script
        .args(flags)
        .arg(dir.path())
        .arg(std::env::current_exe().unwrap());
    script.args([
        "--ignored",
        "--nocapture",
        "--exact",
        &format!("chart::real_kubelet::{child}"),
    ]);
    assert!(
        script.status().unwrap().success(),
        "the logs are in {}/logs",
        dir.keep().display()
    );
}

/// An installed release, and an administrator's token for it.
struct Installed {
    token: String,
    began: Instant,
}

impl Installed {
    fn new(chart: &str, flags: &str) -> Installed {
        assert!(
            Path::new("cluster/environment").exists(),
            "it runs only in scripts/test-cluster.sh"
        );
        let began = Instant::now();
        output(command(&format!("helm install --wait --timeout 10m {flags} quorate")).arg(chart));
        await_rollout();
        let ca = r#"{{index .data "tls.crt" | base64decode}}"#;
        let ca = output(command("kubectl get secret/quorate-authority --template").arg(ca));
        std::fs::write("ca.crt", ca).unwrap();
        let token = exec("access token add test --role admin@*").trim().to_owned();
        let installed = Installed { token, began };
        installed.done("installed");
        installed
    }

    fn done(&self, step: &str) {
        say(format_args!("{:.0?}: {step}", self.began.elapsed()));
    }

    fn get(&self, path: &str, parameters: &[(&str, &str)]) -> anyhow::Result<Value> {
        let body = request(&format!("{}{path}", service_url()), &self.token, parameters)?;
        Ok(serde_json::from_str::<Value>(&body)?["data"].take())
    }

    /// The value of a query that has exactly one series.
    fn value(&self, query: &str) -> anyhow::Result<f64> {
        let data = self.get("/api/v1/query", &[("query", query)])?;
        match data["result"].as_array().map(Vec::as_slice) {
            Some([one]) => Ok(one["value"][1].as_str().unwrap().parse()?),
            _ => anyhow::bail!("{query} gives {data}"),
        }
    }
}

fn service_url() -> String {
    format!("https://quorate.{NAMESPACE}.svc:7400")
}

/// Runs a command of Quorate in the first pod.
fn exec(words: &str) -> String {
    run(&format!("kubectl exec quorate-1 -- /usr/bin/quorate {words}"))
}

/// Returns the body of a successful `GET`. The Service's host name is resolved with the suffix `.cluster.local`, as it
/// would be in a pod, but the certificate must match the name in `url`.
fn request(url: &str, token: &str, parameters: &[(&str, &str)]) -> anyhow::Result<String> {
    let mut curl = command("curl --silent --show-error --fail-with-body --max-time 20 --cacert ca.crt --get");
    let host = format!("quorate.{NAMESPACE}.svc");
    curl.args(["--connect-to", &format!("{host}:7400:{host}.cluster.local:7400")]);
    for (name, value) in parameters {
        curl.args(["--data-urlencode", &format!("{name}={value}")]);
    }
    let done = curl.args(["--oauth2-bearer", token, url]).output()?;
    let body = String::from_utf8(done.stdout)?;
    anyhow::ensure!(
        done.status.success(),
        "{url}: {body} {}",
        String::from_utf8_lossy(&done.stderr)
    );
    Ok(body)
}
