//! Incidents and routine events on 50 Nodes, with Kubernetes's own API server, scheduler and controllers, against the
//! chart's default rules. Each incident causes one notification, and routine events cause none.

mod machines;
mod release;

use std::fs;

use serde_json::{Value, json};

use self::machines::{Machines, State, name};
use self::release::Release;
use super::control_plane::{Api, NETWORK, spawn};
use super::namespaces;
use super::programs::run;
use super::sandbox::text;
use crate::support::{assert_contains, data, instant_value, wait_until};

/// The node controller only taints and evicts here. [`Machines::turn_off`] decides when a Node counts as dead.
const CONTROLLERS: &str = "serviceaccount,garbagecollector,deployment,replicaset,job,nodelifecycle,taint-eviction-controller \
    --node-monitor-period 1s --node-monitor-grace-period 1h";
const NODES: u8 = 50;
const DEAD: u8 = 1;
const DRAINED: u8 = 2;
/// The two Nodes that an autoscaler turns off. The autoscaler deletes the second Node promptly, but leaves the first
/// Node registered.
const REMOVED: [u8; 2] = [3, 4];
const WITH_FULL_CLAIM: u8 = 5;
const RESTARTED: std::ops::Range<u8> = 10..30;
const VIRTUAL: [(u8, &str, &str); 2] = [
    (49, "type", "virtual-kubelet"),
    (50, "eks.amazonaws.com/compute-type", "fargate"),
];
const ADDED: u8 = NODES + 1;
const FULL_CLAIM: &str = r#"
kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="models"} 0
kubelet_volume_stats_capacity_bytes{namespace="shop",persistentvolumeclaim="models"} 1e9
"#;

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_each_incident_notifies_once_and_routine_events_notify_nobody() {
    namespaces::run_in_own("chart::incidents::child_plays_the_incidents");
}

#[test]
#[ignore = "another test starts it"]
fn child_plays_the_incidents() {
    namespaces::enter();
    let site = Site::start();
    site.machines.turn_off(DEAD);
    site.restart_kubelets();
    site.drain();
    site.scale_down();
    site.scale_up();
    site.run_jobs();
    run("kubectl --namespace shop rollout restart deployment/web");
    run("kubectl --namespace shop rollout status deployment/web --timeout 2m");

    // This pod's alert stays pending longer than any alert that the events above could raise. So once its notification
    // arrives, no other notification can still be on its way.
    create(&pod(
        "shop",
        "too-large",
        &json!({"nodeSelector": {"pool": "none"}}),
    ));
    let is_last = |notification: &String| notification.contains("too-large");
    wait_until("the last notification", || {
        site.release.notifications().iter().any(is_last)
    });
    let expected = [
        "firing KubernetesNodeNotReady: The Node worker-1 is not ready",
        "firing KubernetesPodNotScheduled: The pod shop/too-large fits on no Node",
    ];
    assert_eq!(site.release.notifications(), expected);

    // The rules have stayed silent although these conditions hold, so their silence is not for lack of data.
    assert_eq!(
        site.count("up{job='kubelet'} == 0"),
        9,
        "three paths of three Nodes"
    );
    assert_eq!(site.count("up{job='coredns'} == 0"), 1);
    assert_eq!(site.count("up{job='apiserver'} == 0"), 1);
    assert!(site.count("up{job='shop/applications'} == 0") > 0);
    assert_eq!(site.count("kubelet_volume_stats_available_bytes == 0"), 1);
    assert_eq!(site.count("quorate_operator_failures == 0"), 3);
    assert_contains!(site.release.cluster.run("rules list --failed --json"), "[]");
    site.assert_events_are_in_order();
}

struct Site {
    machines: Machines,
    release: Release,
}

impl Site {
    /// Starts the site, and returns when everything is healthy and has been scraped.
    fn start() -> Site {
        let api = Api::start(CONTROLLERS);
        spawn("kube-scheduler --kubeconfig kubeconfig --secure-port 0 --leader-elect=false");
        let machines = Machines::start(&api);
        for node in 1..=NODES {
            match VIRTUAL.iter().find(|(number, ..)| *number == node) {
                Some((_, key, value)) => machines.add(node, State::Virtual, &json!({*key: value})),
                None => machines.add(node, State::Running, &json!({})),
            }
            machines.report(node, true);
        }
        machines.show(WITH_FULL_CLAIM, FULL_CLAIM);
        create_workloads(&api);
        let site = Site {
            machines,
            release: Release::start(),
        };
        // Each real kubelet has three targets, one for each path. The other targets are CoreDNS and the pods of `shop`.
        wait_until("the first scrapes", || site.count("up == 1") == 48 * 3 + 2 + 12);
        site
    }

    fn count(&self, query: &str) -> u64 {
        let value = instant_value(self.release.cluster.http(0), &format!("count({query})"));
        value.unwrap_or_default() as u64
    }

    fn restart_kubelets(&self) {
        for node in RESTARTED {
            self.machines.set(node, State::WithoutKubelet);
        }
        let query = "up{job='kubelet', node=~'worker-[12].'} == 0";
        wait_until("a failed scrape", || self.count(query) > 0);
        for node in RESTARTED {
            self.machines.set(node, State::Running);
            self.machines.report(node, false);
            self.machines.report(node, true);
        }
    }

    /// Drains a Node and turns it off. It stays off, as during a repair.
    fn drain(&self) {
        run(&format!("kubectl drain {} --force --timeout 2m", name(DRAINED)));
        self.machines.turn_off(DRAINED);
    }

    fn scale_down(&self) {
        run("kubectl --namespace shop scale deployment/web --replicas 6");
        for node in REMOVED {
            let taint = "ToBeDeletedByClusterAutoscaler=1:NoSchedule";
            run(&format!("kubectl taint node {} {taint}", name(node)));
            self.machines.turn_off(node);
        }
        run(&format!("kubectl delete node {}", name(REMOVED[1])));
    }

    /// Creates a pod that has to wait for a new Node, and then adds that Node, which is not ready at first.
    fn scale_up(&self) {
        create(&pod("shop", "waiting", &json!({"nodeSelector": {"pool": "new"}})));
        self.await_pending("KubernetesPodNotScheduled", "pod='waiting'");
        self.machines.add(ADDED, State::Running, &json!({"pool": "new"}));
        self.await_pending("KubernetesNodeNotReady", &format!("node='{}'", name(ADDED)));
        self.machines.report(ADDED, true);
        run("kubectl --namespace shop wait pod/waiting --for condition=Ready --timeout 2m");
    }

    /// Runs two Jobs. One finishes, and the other fits on no Node and is cancelled.
    fn run_jobs(&self) {
        for (name, selector) in [("finished", json!({})), ("cancelled", json!({"pool": "none"}))] {
            let template = pod(
                "shop",
                name,
                &json!({"nodeSelector": selector, "restartPolicy": "Never"}),
            );
            let metadata = json!({"namespace": "shop", "name": name});
            let spec = json!({"template": {"spec": template["spec"]}});
            create(&json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}));
        }
        self.await_pending("KubernetesPodNotScheduled", "pod=~'cancelled.*'");
        run("kubectl --namespace shop delete job/cancelled");
        run("kubectl --namespace shop wait job/finished --for condition=Complete --timeout 2m");
    }

    fn await_pending(&self, alert: &str, matcher: &str) {
        let query = format!("ALERTS{{alertname='{alert}', {matcher}}}");
        wait_until(&query, || self.count(&query) == 1);
    }

    /// Each restarted kubelet has reported "not ready" and then "ready" within a second. Asserts that "ready" is stored
    /// as the newer event.
    fn assert_events_are_in_order(&self) {
        for node in RESTARTED {
            let query = format!(
                r#"{{job="kubernetes-events", kind="Node"}} | name="{}" | source="kubelet""#,
                name(node)
            );
            let parameters = [("query", query.as_str()), ("limit", "1")];
            let newest = data(
                self.release.cluster.http(0),
                "/loki/api/v1/query_range",
                &parameters,
            );
            assert_contains!(text(&newest["result"][0]["values"][0][1]), ": NodeReady");
        }
    }
}

fn create(object: &Value) {
    fs::write("object.json", object.to_string()).unwrap();
    run("kubectl create --filename object.json");
}

/// A pod whose specification has the keys of `spec`, and one container with the port `web`.
fn pod(namespace: &str, name: &str, spec: &Value) -> Value {
    let mut spec = spec.clone();
    spec["containers"] = json!([{"name": "main", "image": "localhost/app", "ports": [{"name": "web", "containerPort": 8080}]}]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "name": name}, "spec": spec})
}

fn create_workloads(api: &Api) {
    run("kubectl create namespace shop");
    for namespace in ["shop", "kube-system"] {
        let account = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default");
        wait_until("a service account", || api.get(&account).is_some());
    }
    for node in [DEAD, DRAINED] {
        create(&pod(
            "shop",
            &format!("on-{node}"),
            &json!({"nodeName": name(node)}),
        ));
    }
    for node in [DEAD, WITH_FULL_CLAIM] {
        let mut dns = pod(
            "kube-system",
            &format!("coredns-{node}"),
            &json!({"nodeName": name(node)}),
        );
        dns["metadata"]["labels"] = json!({"k8s-app": "kube-dns"});
        dns["spec"]["containers"][0]["ports"][0] = json!({"name": "metrics", "containerPort": 9153});
        create(&dns);
    }

    let labels = json!({"app": "web"});
    let template = json!({"metadata": {"labels": labels}, "spec": pod("shop", "web", &json!({"nodeSelector": {"pool": "web"}}))["spec"]});
    let spec = json!({"replicas": 10, "selector": {"matchLabels": labels}, "template": template});
    let metadata = json!({"namespace": "shop", "name": "web"});
    create(&json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}));
    for node in [DRAINED, 30, 31, 32] {
        run(&format!("kubectl label node {} pool=web", name(node)));
    }

    let spec = json!({"accessModes": ["ReadOnlyMany"], "resources": {"requests": {"storage": "1G"}}});
    let metadata = json!({"namespace": "shop", "name": "models"});
    create(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}));

    // Imitate a managed control plane, whose Endpoints list an address that nobody can scrape.
    let subset =
        json!({"addresses": [{"ip": format!("{NETWORK}.1")}], "ports": [{"name": "https", "port": 443}]});
    let metadata = json!({"namespace": "default", "name": "kubernetes"});
    create(&json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": [subset]}));
}
