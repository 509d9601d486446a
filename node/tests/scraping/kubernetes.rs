//! Tests service discovery against a real Kubernetes API server. `make test-conda` installs the server and runs these
//! tests.

use std::fs::File;
use std::process::{Child, Command};

use quorate_test_support::process::KillOnDrop;

use super::discovery::{await_addresses, found, start};
use super::*;
use crate::support::free_address;
use crate::support::unverifying_agent;

/// The API server's token file. Each line has a token, a user name, a user id and, optionally, groups.
const TOKENS: &str = "admin,admin,1,\"system:masters\"\nscraper,scraper,2\n";

/// An API server with its etcd. Both end with the test.
pub(super) struct ApiServer {
    pub url: String,
    programs: Vec<KillOnDrop>,
    agent: ureq::Agent,
    pub dir: tempfile::TempDir,
}

impl ApiServer {
    pub(super) fn start() -> ApiServer {
        let [own, clients, peers] = [(); 3].map(|()| free_address());
        let mut server = ApiServer {
            url: format!("https://{own}"),
            programs: Vec::new(),
            // Skip the verification of the certificate, because the server creates it only when it starts.
            agent: unverifying_agent(),
            dir: tempfile::tempdir().unwrap(),
        };
        std::fs::write(server.dir.path().join("tokens.csv"), TOKENS).unwrap();
        assert!(
            server
                .spawn("openssl genrsa -out sa.key 2048")
                .wait()
                .unwrap()
                .success()
        );
        server.spawn(&format!(
            "etcd --data-dir etcd --listen-client-urls http://{clients} --advertise-client-urls http://{clients} \
             --listen-peer-urls http://{peers} --initial-advertise-peer-urls http://{peers} \
             --initial-cluster default=http://{peers}"
        ));
        let url = server.url.clone();
        let port = own.rsplit_once(':').unwrap().1;
        server.spawn(&format!(
            "kube-apiserver --etcd-servers http://{clients} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
             --secure-port {port} --endpoint-reconciler-type none --cert-dir certs --service-account-key-file sa.key \
             --service-account-signing-key-file sa.key --service-account-issuer {url} --token-auth-file tokens.csv \
             --authorization-mode RBAC --disable-admission-plugins ServiceAccount --service-cluster-ip-range 192.0.2.0/24"
        ));
        wait_for("the API server", || {
            let log = std::fs::read_to_string(server.dir.path().join("kube-apiserver.log")).unwrap();
            assert!(server.programs[2].0.try_wait().unwrap().is_none(), "{log}");
            let request = server.agent.get(format!("{url}/readyz"));
            request.header("authorization", "Bearer admin").call().ok()
        });
        server
    }

    fn spawn(&mut self, words: &str) -> &mut Child {
        let (program, arguments) = words.split_once(' ').unwrap();
        let log = File::create(self.dir.path().join(format!("{program}.log"))).unwrap();
        let mut command = Command::new(program);
        command
            .args(arguments.split(' '))
            .current_dir(&self.dir)
            .stderr(log);
        self.programs.push(KillOnDrop(command.spawn().unwrap()));
        &mut self.programs.last_mut().unwrap().0
    }

    pub(super) fn create(&self, path: &str, object: &Value) {
        self.send("POST", path, &object.to_string());
    }

    /// Sends YAML, or JSON, as the administrator.
    pub(super) fn send(&self, method: &str, path: &str, body: &str) -> String {
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header("authorization", "Bearer admin")
            .header("content-type", "application/yaml");
        let mut response = self.agent.run(request.body(body).unwrap()).unwrap();
        response.body_mut().read_to_string().unwrap()
    }

    /// Creates a namespace, a Kubernetes node, a pod on that node, and an Endpoints object that refers to the pod.
    pub(super) fn add_pod(&self, namespace: &str, node: &str, ip: &str) {
        let path = format!("/api/v1/namespaces/{namespace}");
        let metadata = json!({"name": "app"});
        self.create("/api/v1/namespaces", &json!({"metadata": {"name": namespace}}));
        self.create(
            "/api/v1/nodes",
            &json!({"metadata": {"name": node, "labels": {"floor": node}}}),
        );
        let containers = json!([{"name": "c", "image": "i", "ports": [{"containerPort": 80}]}]);
        let pod = json!({"metadata": metadata, "spec": {"nodeName": node, "containers": containers}, "status": {"podIP": ip}});
        self.create(&format!("{path}/pods"), &pod);
        let status = self.agent.put(format!("{}{path}/pods/app/status", self.url));
        let status = status.header("authorization", "Bearer admin");
        status
            .content_type("application/json")
            .send(pod.to_string())
            .unwrap();
        let address = json!({"ip": ip, "targetRef": {"kind": "Pod", "namespace": namespace, "name": "app"}});
        let subsets = json!([{"addresses": [address], "ports": [{"port": 80}]}]);
        self.create(
            &format!("{path}/endpoints"),
            &json!({"metadata": metadata, "subsets": subsets}),
        );
    }

    /// Lets the scraper list and watch these kinds in a namespace.
    fn allow(&self, namespace: &str, resources: &[&str]) {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}");
        let name = resources.concat();
        let rule = json!({"apiGroups": [""], "resources": resources, "verbs": ["list", "watch"]});
        self.create(
            &format!("{path}/roles"),
            &json!({"metadata": {"name": name}, "rules": [rule]}),
        );
        let role = json!({"kind": "Role", "name": name});
        let user = json!({"kind": "User", "name": "scraper"});
        let binding = json!({"metadata": {"name": name}, "roleRef": role, "subjects": [user]});
        self.create(&format!("{path}/rolebindings"), &binding);
    }

    /// Starts a Quorate node that discovers targets from this API server. It logs in with `token`, and `keys` are added
    /// to its entry in `kubernetes_sd_configs`.
    fn scraper(&self, token: &str, keys: &str) -> Node {
        let ca = std::fs::read_to_string(self.dir.path().join("certs/apiserver.crt")).unwrap();
        let login = format!(
            "api_server: '{}', bearer_token: {token}, tls_config: {{ca: {ca:?}}}",
            self.url
        );
        start(&format!("kubernetes_sd_configs: [{{{login}, {keys}}}]"), &[])
    }
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_a_real_api_server_forbids_and_selects() {
    let server = ApiServer::start();
    server.add_pod("shop", "ground", "192.0.2.1");
    server.add_pod("payroll", "top", "192.0.2.2");
    server.allow("shop", &["endpoints", "pods", "services"]);

    let keys = "role: endpoints, namespaces: {names: [shop, payroll]}, attach_metadata: {node: true}";
    let node = server.scraper("scraper", keys);
    await_addresses(&node, &["192.0.2.1:80"]);
    assert_eq!(found(&node)[0]["__meta_kubernetes_pod_node_name"], "ground");
    node.await_words("scrape targets", "/api/v1/nodes, /api/v1/namespaces/payroll/pods");
    server.allow("payroll", &["endpoints"]);
    await_addresses(&node, &["192.0.2.2:80", "192.0.2.1:80"]);
    assert!(!found(&node)[0].contains_key("__meta_kubernetes_pod_name"));

    let keys = "role: pod, attach_metadata: {node: true}, selectors: [{role: node, label: floor=top}]";
    await_addresses(&server.scraper("admin", keys), &["192.0.2.2:80"]);
}
