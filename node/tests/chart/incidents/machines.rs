//! Stands in for the kubelets of many Nodes. No container runs: a pod consists only of a status, and an address that
//! serves metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use quorate_mocks::{Incoming, Response};
use serde_json::{Value, json};

use crate::chart::control_plane::Api;
use crate::chart::programs::run;
use crate::chart::sandbox::{list, text};

/// Node N has the address 198.18.N.1, and its pods have the addresses after that.
const NETWORK: &str = "198.18";
/// The ports of kubelets, of CoreDNS and of the test's applications.
const PORTS: [u16; 3] = [10250, 9153, 8080];
/// The time between two rounds over all pods.
const ROUND: Duration = Duration::from_secs(1);
/// How long it takes until a Node that was turned off is marked as down. This is a tenth of the time that Kubernetes
/// waits for heartbeats.
const GRACE: Duration = Duration::from_secs(5);

/// What a Node does.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum State {
    Running,
    /// The Node's pods run, but its kubelet doesn't.
    WithoutKubelet,
    /// The Node runs pods, and has no metrics of its own.
    Virtual,
    Off,
}

#[derive(Default)]
struct Machine {
    state: Option<State>,
    /// The metrics that the Node's kubelet serves.
    metrics: String,
    pods: u8,
}

#[derive(Clone)]
pub(super) struct Machines {
    api: Api,
    all: Arc<Mutex<BTreeMap<u8, Machine>>>,
}

pub(super) fn name(node: u8) -> String {
    format!("worker-{node}")
}

fn now() -> String {
    format!("{:.6}", Timestamp::now())
}

impl Machines {
    pub(super) fn start(api: &Api) -> Machines {
        run(&format!("ip route add local {NETWORK}.0.0/16 dev lo"));
        let machines = Machines {
            api: api.clone(),
            all: Arc::default(),
        };
        for port in PORTS {
            let machines = machines.clone();
            std::thread::spawn(move || machines.serve(port));
        }
        let kubelets = machines.clone();
        std::thread::spawn(move || {
            loop {
                kubelets.run_pods();
                std::thread::sleep(ROUND);
            }
        });
        machines
    }

    /// Registers a Node that is not ready yet.
    pub(super) fn add(&self, node: u8, state: State, labels: &Value) {
        let resources = json!({"cpu": "4", "memory": "16Gi", "pods": "110"});
        let addresses = json!([{"type": "InternalIP", "address": format!("{NETWORK}.{node}.1")}]);
        let status = json!({"addresses": addresses, "capacity": resources, "allocatable": resources});
        let object = json!({"metadata": {"name": name(node), "labels": labels}, "status": status});
        self.api.send("POST", "/api/v1/nodes", &object);
        self.report(node, false);
        self.set(node, state);
    }

    pub(super) fn set(&self, node: u8, state: State) {
        self.all.lock().entry(node).or_default().state = Some(state);
    }

    /// Turns a Node off, by writing the condition that the node controller would write. The fake kubelets send no
    /// heartbeats at all, because a busy machine would delay them.
    pub(super) fn turn_off(&self, node: u8) {
        self.set(node, State::Off);
        let machines = self.clone();
        std::thread::spawn(move || {
            std::thread::sleep(GRACE);
            machines.write_condition(node, "Unknown");
        });
    }

    fn write_condition(&self, node: u8, status: &str) {
        let ready = json!({"type": "Ready", "status": status, "lastHeartbeatTime": now(), "lastTransitionTime": now()});
        let path = format!("/api/v1/nodes/{}/status", name(node));
        self.api
            .send("PATCH", &path, &json!({"status": {"conditions": [ready]}}));
    }

    pub(super) fn show(&self, node: u8, metrics: &str) {
        self.all.lock().entry(node).or_default().metrics = metrics.to_owned();
    }

    /// Writes the condition Ready and its Event, as a kubelet does.
    pub(super) fn report(&self, node: u8, is_ready: bool) {
        let (status, reason) = if is_ready {
            ("True", "NodeReady")
        } else {
            ("False", "NodeNotReady")
        };
        self.write_condition(node, status);
        let event = json!({
            "metadata": {"generateName": name(node)}, "involvedObject": {"kind": "Node", "name": name(node)},
            "type": "Normal", "reason": reason, "lastTimestamp": now(), "source": {"component": "kubelet"},
        });
        self.api.send("POST", "/api/v1/namespaces/default/events", &event);
    }

    fn with_kubelets(&self) -> Vec<u8> {
        let all = self.all.lock();
        let has_kubelet = |machine: &Machine| matches!(machine.state, Some(State::Running | State::Virtual));
        let running = all.iter().filter(|(_, machine)| has_kubelet(machine));
        running.map(|(node, _)| *node).collect()
    }

    /// Starts new pods, marks the running pods of Jobs as succeeded, and removes the pods that are being deleted.
    fn run_pods(&self) {
        let running = self.with_kubelets();
        for pod in list(&self.api.get("/api/v1/pods").unwrap()["items"]) {
            let Some(&node) = running
                .iter()
                .find(|node| pod["spec"]["nodeName"] == name(**node))
            else {
                continue;
            };
            let metadata = &pod["metadata"];
            let path = format!(
                "/api/v1/namespaces/{}/pods/{}",
                text(&metadata["namespace"]),
                text(&metadata["name"])
            );
            let is_of_job = metadata["labels"]["job-name"].is_string();
            let status = match text(&pod["status"]["phase"]) {
                _ if metadata["deletionTimestamp"].is_string() => {
                    self.api
                        .send("DELETE", &format!("{path}?gracePeriodSeconds=0"), &Value::Null);
                    continue;
                }
                "Pending" => self.running_status(node),
                "Running" if is_of_job => json!({"phase": "Succeeded"}),
                _ => continue,
            };
            self.api
                .send("PATCH", &format!("{path}/status"), &json!({"status": status}));
        }
    }

    fn running_status(&self, node: u8) -> Value {
        let mut all = self.all.lock();
        let machine = all.get_mut(&node).unwrap();
        machine.pods += 1;
        let ip = format!("{NETWORK}.{node}.{}", machine.pods + 1);
        let conditions = ["PodScheduled", "Ready"].map(|kind| json!({"type": kind, "status": "True"}));
        json!({"phase": "Running", "podIP": ip, "conditions": conditions})
    }

    fn serve(self, port: u16) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(async {
            let listener = tokio::net::TcpListener::bind(("0.0.0.0", port)).await.unwrap();
            let respond = move |incoming: Incoming| std::future::ready(self.respond(&incoming));
            quorate_mocks::serve(listener, respond).await;
        });
    }

    fn respond(&self, incoming: &Incoming) -> Response {
        let address: Vec<&str> = incoming.head.header("host").split(['.', ':']).collect();
        let all = self.all.lock();
        let machine = &all[&address[2].parse::<u8>().unwrap()];
        let is_kubelet = address[3] == "1";
        let page =
            |text: String| Response::new(200, text).header("content-type", "text/plain; version=0.0.4");
        match machine.state {
            None | Some(State::Off) => Response::hang_up(),
            Some(State::WithoutKubelet) if is_kubelet => Response::hang_up(),
            Some(State::Virtual) if is_kubelet => Response::new(404, ""),
            _ if is_kubelet && incoming.head.path() == "/metrics" => page(machine.metrics.clone()),
            _ => page(String::new()),
        }
    }
}
