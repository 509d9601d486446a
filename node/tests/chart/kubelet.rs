//! Acts as the scheduler and the kubelet: binds pods, runs their containers and probes, and reports their status.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::control_plane::Api;
use super::sandbox::{Sandbox, list, text};
use crate::support::commands::output;

const ROUND: Duration = Duration::from_millis(250);

/// The threads that run the pods. They end with the process.
pub(super) struct Kubelet {
    api: Api,
    /// The latest sandbox and the main container of each pod, keyed by the pod's name.
    pods: Mutex<BTreeMap<String, (Arc<Sandbox>, Value)>>,
    /// The lowest number of pods that were ready at the same time.
    fewest_ready: AtomicUsize,
}

pub(super) fn is_ready(pod: &Value) -> bool {
    let is_set = |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
    pod["metadata"]["deletionTimestamp"].is_null() && list(&pod["status"]["conditions"]).iter().any(is_set)
}

impl Kubelet {
    pub(super) fn start(api: Api) -> Arc<Kubelet> {
        let kubelet = Arc::new(Kubelet {
            api,
            pods: Mutex::default(),
            fewest_ready: AtomicUsize::new(usize::MAX),
        });
        let watching = kubelet.clone();
        std::thread::spawn(move || watching.watch());
        kubelet
    }

    /// Returns the lowest number of pods that were ready at the same time since the last call.
    pub(super) fn take_fewest_ready(&self) -> usize {
        self.fewest_ready.swap(usize::MAX, Ordering::Relaxed)
    }

    /// Runs a command as `kubectl exec POD -- /usr/bin/quorate WORDS` would.
    pub(super) fn exec(&self, pod: &str, words: &str) -> String {
        let (sandbox, container) = self.pods.lock()[pod].clone();
        let args: Vec<Value> = words
            .split(' ')
            .map(|word| word.trim_matches('\'').into())
            .collect();
        output(&mut sandbox.command(&container, &args))
    }

    fn watch(self: Arc<Self>) {
        let mut seen = BTreeSet::new();
        loop {
            let pods = self.api.get("pods").unwrap();
            let pods = list(&pods["items"]);
            self.fewest_ready
                .fetch_min(pods.iter().filter(|pod| is_ready(pod)).count(), Ordering::Relaxed);
            for pod in pods {
                if seen.insert(text(&pod["metadata"]["uid"]).to_owned()) {
                    let kubelet = self.clone();
                    let pod = pod.clone();
                    std::thread::spawn(move || kubelet.run(pod));
                }
            }
            std::thread::sleep(ROUND);
        }
    }

    fn run(&self, mut pod: Value) {
        let name = text(&pod["metadata"]["name"]).to_owned();
        let number = pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"].as_str();
        let host = format!("host-{}", number.unwrap_or("1"));
        let binding = json!({"metadata": {"name": name}, "target": {"kind": "Node", "name": host}});
        self.api.send("POST", &format!("pods/{name}/binding"), &binding);
        pod["spec"]["nodeName"] = host.into();
        let sandbox = Arc::new(Sandbox::new(&self.api, pod.clone()));
        let spec = &pod["spec"];
        self.pods
            .lock()
            .insert(name.clone(), (sandbox.clone(), spec["containers"][0].clone()));
        let worker = Worker {
            api: &self.api,
            name: &name,
            spec,
            sandbox: &sandbox,
        };
        if spec["restartPolicy"] == "Never" {
            let mut containers = list(&spec["initContainers"])
                .iter()
                .chain(list(&spec["containers"]));
            let has_succeeded = containers.all(|container| worker.spawn(container).wait().unwrap().success());
            return worker.report(if has_succeeded { "Succeeded" } else { "Failed" }, false);
        }
        while worker.supervise(&spec["containers"][0]) {}
        self.api.send(
            "DELETE",
            &format!("pods/{name}?gracePeriodSeconds=0"),
            &Value::Null,
        );
    }
}

/// The thread of one pod.
struct Worker<'a> {
    api: &'a Api,
    name: &'a str,
    spec: &'a Value,
    sandbox: &'a Sandbox,
}

impl Worker<'_> {
    fn spawn(&self, container: &Value) -> Child {
        let log = File::options()
            .create(true)
            .append(true)
            .open(format!("{}.log", self.name))
            .unwrap();
        let mut command = self.sandbox.command(container, list(&container["args"]));
        command
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap()
    }

    fn report(&self, phase: &str, is_ready: bool) {
        let now = jiff::Timestamp::now().strftime("%FT%TZ").to_string();
        let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": now});
        let status = json!({"status": {"phase": phase, "podIP": self.sandbox.ip, "conditions": [ready]}});
        self.api
            .send("PATCH", &format!("pods/{}/status", self.name), &status);
    }

    /// Runs the container until it exits, or until the pod is deleted. Returns whether the container must be restarted.
    fn supervise(&self, container: &Value) -> bool {
        let mut child = self.spawn(container);
        self.report("Running", false);
        let [mut startup, mut liveness, mut readiness] =
            ["startupProbe", "livenessProbe", "readinessProbe"].map(|kind| Probe::new(container, kind));
        let mut was_ready = false;
        loop {
            std::thread::sleep(ROUND);
            let pod = self.api.get(&format!("pods/{}", self.name)).unwrap();
            if !pod["metadata"]["deletionTimestamp"].is_null() {
                self.stop(child);
                return false;
            }
            if let Some(status) = child.try_wait().unwrap() {
                let removed = i32::from(quorate_config::REMOVED_EXIT_STATUS);
                assert_eq!(status.code(), Some(removed), "{} has crashed", self.name);
                return true;
            }
            if startup.result.is_none() {
                startup.run(self);
                continue;
            }
            liveness.run(self);
            readiness.run(self);
            assert_ne!(liveness.result, Some(false), "{} would be killed", self.name);
            if was_ready != (readiness.result == Some(true)) {
                was_ready = !was_ready;
                self.report("Running", was_ready);
            }
        }
    }

    fn stop(&self, mut child: Child) {
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        let grace = Duration::from_secs(self.spec["terminationGracePeriodSeconds"].as_u64().unwrap());
        let began = Instant::now();
        child.wait().unwrap();
        assert!(
            began.elapsed() < grace,
            "{} would be killed while it stops",
            self.name
        );
    }
}

/// A probe by HTTP.
struct Probe<'a> {
    spec: &'a Value,
    port: &'a Value,
    due: Instant,
    failures: u64,
    /// The probe's result. It is `None` until the probe has succeeded, or has reached its threshold of failures.
    result: Option<bool>,
}

impl<'a> Probe<'a> {
    fn new(container: &'a Value, kind: &str) -> Probe<'a> {
        let spec = &container[kind];
        let port = list(&container["ports"])
            .iter()
            .find(|port| port["name"] == spec["httpGet"]["port"]);
        Probe {
            spec,
            port: &port.unwrap()["containerPort"],
            due: Instant::now(),
            failures: 0,
            result: None,
        }
    }

    fn run(&mut self, worker: &Worker<'_>) {
        if Instant::now() < self.due {
            return;
        }
        let seconds = |key: &str| Duration::from_secs(self.spec[key].as_u64().unwrap());
        self.due = Instant::now() + seconds("periodSeconds");
        let get = &self.spec["httpGet"];
        let ip = &worker.sandbox.ip;
        let url = format!(
            "{}://{ip}:{}{}",
            text(&get["scheme"]).to_lowercase(),
            self.port,
            text(&get["path"])
        );
        let request = worker
            .api
            .0
            .get(url)
            .config()
            .timeout_global(Some(seconds("timeoutSeconds")));
        if request
            .build()
            .call()
            .is_ok_and(|response| response.status() == 200)
        {
            self.failures = 0;
            self.result = Some(true);
        } else {
            self.failures += 1;
        }
        if self.spec["failureThreshold"] == self.failures {
            self.result = Some(false);
        }
    }
}
