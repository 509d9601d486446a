//! Kubernetes's own API server and controllers, on a bridge in the test's network namespace. They end with that namespace.

use std::fs::{self, File};
use std::sync::Arc;

use serde_json::{Value, json};

use super::programs::{command, run};
use crate::support::wait_for;

pub(super) const BRIDGE: &str = "pods";
/// The first three bytes of all addresses.
pub(super) const NETWORK: &str = "192.0.2";
pub(super) const NAMESPACE: &str = "monitoring";
/// The number of Nodes, which are in three zones.
const NODES: u64 = 5;

/// The administrator's client.
#[derive(Clone)]
pub(super) struct Api(pub ureq::Agent);

pub(super) fn zone_of(node: u64) -> String {
    format!("zone-{}", node % 3)
}

#[expect(
    clippy::zombie_processes,
    reason = "it ends with the test's process namespace"
)]
pub(super) fn spawn(words: &str) {
    let log = File::create(format!("{}.log", words.split_once(' ').unwrap().0)).unwrap();
    command(words).stderr(log).spawn().unwrap();
}

impl Api {
    /// Starts everything in the working directory, and writes the file `kubeconfig` there. Flags of the controller manager
    /// may follow the names of its `controllers`.
    pub(super) fn start(controllers: &str) -> Api {
        run("ip link set lo up");
        run(&format!(
            "ip link add {BRIDGE} address 02:00:00:00:00:01 up type bridge"
        ));
        run(&format!("ip address add {NETWORK}.1/24 dev {BRIDGE}"));
        run("openssl genrsa -out sa.key 2048");
        fs::write("tokens.csv", "admin,admin,1,system:masters\n").unwrap();
        let url = format!("https://{NETWORK}.1:6443");
        spawn(
            "etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
             --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \
             --initial-cluster default=http://127.0.0.1:2380",
        );
        spawn(&format!(
            "kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address {NETWORK}.1 --advertise-address {NETWORK}.1 \
             --endpoint-reconciler-type none --cert-dir certs --service-account-key-file sa.key \
             --service-account-signing-key-file sa.key --service-account-issuer {url} --token-auth-file tokens.csv \
             --authorization-mode RBAC --service-cluster-ip-range 198.51.100.0/24"
        ));
        // Certificates aren't verified, just as the probes of Kubernetes don't verify them.
        let tls = ureq::tls::TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .disable_verification(true)
            .build();
        let agent = ureq::Agent::config_builder()
            .tls_config(tls)
            .http_status_as_error(false);
        let api = Api(agent.build().into());
        wait_for("the API server", || {
            let asked = api
                .0
                .get(format!("{url}/readyz"))
                .header("authorization", "Bearer admin")
                .call();
            asked.ok().filter(|response| response.status() == 200)
        });
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": "certs/apiserver.crt"}}],
            "users": [{"name": "test", "user": {"token": "admin"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
        });
        fs::write("kubeconfig", kubeconfig.to_string()).unwrap();
        spawn(&format!(
            "kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false \
             --root-ca-file certs/apiserver.crt --controllers {controllers}"
        ));
        let labels = json!({"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"});
        api.send(
            "POST",
            "/api/v1/namespaces",
            &json!({"metadata": {"name": NAMESPACE, "labels": labels}}),
        );
        api
    }

    pub(super) fn add_zoned_nodes(&self) {
        for node in 1..=NODES {
            let labels = json!({"topology.kubernetes.io/zone": zone_of(node)});
            self.send(
                "POST",
                "/api/v1/nodes",
                &json!({"metadata": {"name": format!("host-{node}"), "labels": labels}}),
            );
        }
    }

    /// Sends a request, and returns `None` if the object doesn't exist. A relative path is below the test's namespace.
    pub(super) fn send(&self, method: &str, path: &str, body: &Value) -> Option<Value> {
        let path = if path.starts_with('/') {
            path.to_owned()
        } else {
            format!("/api/v1/namespaces/{NAMESPACE}/{path}")
        };
        let kind = if method == "PATCH" {
            "application/merge-patch+json"
        } else {
            "application/json"
        };
        let request = http::Request::builder()
            .method(method)
            .uri(format!("https://{NETWORK}.1:6443{path}"))
            .header("authorization", "Bearer admin")
            .header("content-type", kind);
        let response = match body {
            Value::Null => self.0.run(request.body(()).unwrap()),
            body => self.0.run(request.body(body.to_string()).unwrap()),
        };
        let mut response = response.unwrap();
        let text = response.body_mut().read_to_string().unwrap();
        (response.status() != 404).then(|| {
            assert!(response.status().is_success(), "{method} {path}: {text}");
            serde_json::from_str(&text).unwrap()
        })
    }

    pub(super) fn get(&self, path: &str) -> Option<Value> {
        self.send("GET", path, &Value::Null)
    }
}
