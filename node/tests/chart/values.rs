//! Tests which objects the chart renders for given values, which values it refuses, and whether the API server accepts
//! the objects. No pod runs here.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::control_plane::NAMESPACE;
use super::programs::{command, run};
use super::release::CHART;
use super::sandbox::{list, text};
use crate::support::commands::{output, refusal, succeeded};
use crate::support::wait_until;

const ALL_VALUES: &str = include_str!("all_values.yaml");
const GUIDE: &str = include_str!("../../../docs/guides/from-kube-prometheus-stack.md");
/// A namespace whose security level allows the agent. The namespace of the test's release doesn't allow it.
const PRIVILEGED: &str = "privileged";
/// The test's API server lacks the CustomResourceDefinitions of these groups.
const FOREIGN_GROUPS: [&str; 2] = ["traefik.io", "gateway.networking.k8s.io"];
/// The values that `--reuse-values` leaves nil in an upgrade from the chart of 0.6.0.
const NEWER_VALUES: &str = "enabled fullnameOverride commonLabels scaleGuard allowBootstrap storage.annotations \
    hooks credentials service.ipFamilyPolicy service.ipFamilies ingress.traefik gateway networkPolicy kubernetes \
    kubeStateMetrics agent rules.kubernetes rules.kubernetesEvents rules.kubeStateMetrics dashboards.slos \
    dashboards.kubernetes monitors.secretNames monitors.dashboardSelector monitors.writeStatus extraVolumes \
    extraVolumeMounts";
/// Values for `--set` that the chart refuses, each with a part of the expected error.
const REFUSALS: &[(&str, &str)] = &[
    ("storage.sise=1Gi", "sise"),
    ("replicas=2", "at least 3, or 1"),
    ("enabled=false", "condition: quorate.enabled"),
    ("config.allow_bootstrap=false", "/config/allow_bootstrap"),
    ("config.peers=1=a:1", "/config/peers"),
    ("config.http_listen=0.0.0.0:80", "/config/http_listen"),
    (
        "config.operator.store_events=true",
        "/config/operator/store_events",
    ),
    ("backups.url=s3://b", "needs backups.keySecret"),
    ("monitors.secretNamespaces={privileged}", "the authority's key"),
    ("monitors.secretNames={quorate-authority}", "own Secret"),
    (
        "monitors.secretNames={sh.helm.release.v1.quorate.v1}",
        "own Secret",
    ),
    ("monitors.secretNames={ann},credentials={ann}", "own Secret"),
    ("scrapeSecrets={quorate-authority}", "own Secret"),
    (r"commonLabels.app\.kubernetes\.io/name=a", "for its selectors"),
    ("ingress.traefik=true", "need ingress.host"),
    ("gateway.host=a.example", "need each other"),
    (
        "networkPolicy.nodeCidrs={192.0.2.0/24}",
        "need networkPolicy.enabled",
    ),
    (
        "networkPolicy.enabled=true,networkPolicy.clients[0].ipBlock.cidr=192.0.2.0/24",
        "shut out the agents",
    ),
    (
        "kubeStateMetrics.image=a,kubeStateMetrics.existing.namespace=b",
        "choose one",
    ),
    (
        "agent.enabled=true,agent.logs=false,agent.hostMetrics=false",
        "needs agent.logs",
    ),
    ("agent.bufferDir=null", "--reset-then-reuse-values"),
    (
        r"receivers.config.templates={/etc/a/*.tmpl,b*.tmpl},receivers.templates.a\.tmpl=a",
        "loads a.tmpl",
    ),
];

pub(super) fn validate() {
    run(&format!("kubectl create namespace {PRIVILEGED}"));
    fs::write("all.yaml", ALL_VALUES).unwrap();
    check_defaults();
    check_all_values();
    check_switches();
    check_restricted_namespace();
    check_older_values();
    check_shards();
    check_guide();
    for (values, why) in REFUSALS {
        let error = refusal(&mut helm("template", &format!("--set {values}")));
        assert!(error.contains(why), "{values}: {error}");
    }
    guard_installed_release();
}

/// Returns a Helm command for the chart. A `--namespace` in `flags` overrides the default one.
fn helm(verb: &str, flags: &str) -> Command {
    let mut helm = command(&format!("helm {verb} --namespace {PRIVILEGED} {flags} quorate"));
    helm.arg(CHART);
    helm
}

/// The objects of a render, as the API server would store them.
struct Objects(Vec<Value>);

impl Objects {
    /// Checks that two renders are equal, and that the API server knows every field and warns of nothing.
    fn render(flags: &str) -> Objects {
        let render = || output(&mut helm("template", flags));
        let rendered = render();
        assert!(rendered == render(), "{flags}: a second render differs");
        let is_foreign = |object: &str| {
            FOREIGN_GROUPS
                .iter()
                .any(|group| object.contains(&format!("\napiVersion: {group}/")))
        };
        let known: Vec<&str> = rendered
            .split("\n---")
            .filter(|object| !is_foreign(object))
            .collect();
        fs::write("objects.yaml", known.join("\n---")).unwrap();
        let stored = run(
            "kubectl create --dry-run=server --validate=strict --warnings-as-errors --output json \
             --filename objects.yaml",
        );
        let objects = serde_json::Deserializer::from_str(&stored).into_iter::<Value>();
        Objects(objects.map(Result::unwrap).collect())
    }

    fn has(&self, kind: &str) -> bool {
        self.0.iter().any(|object| object["kind"] == kind)
    }

    fn get(&self, kind: &str, name: &str) -> &Value {
        let is_wanted = |object: &&Value| object["kind"] == kind && object["metadata"]["name"] == name;
        let found = self.0.iter().find(is_wanted);
        found.unwrap_or_else(|| panic!("there is no {kind} {name}"))
    }

    /// Returns the text of the nodes' file `config` or `objects`, or an empty text if they don't have that file.
    fn file(&self, name: &str) -> &str {
        let pod = &self.get("StatefulSet", "quorate")["spec"]["template"];
        let annotation = &pod["metadata"]["annotations"][format!("quorate/{name}")];
        annotation.as_str().unwrap_or_default()
    }

    /// Returns one line for each container of a hook, in order, with the container's arguments.
    fn commands(&self, job: &str) -> String {
        let mut lines = Vec::new();
        for container in containers(self.get("Job", job)) {
            let words: Vec<&str> = list(&container["args"]).iter().map(text).collect();
            lines.push(words.join(" "));
        }
        lines.join("\n")
    }

    /// Whether the last hook applies the image's file of this name.
    fn applies(&self, file: &str) -> bool {
        let path = format!("/examples/{file}");
        self.commands("quorate-apply").contains(&path)
    }
}

fn containers(workload: &Value) -> Vec<&Value> {
    let pod = &workload["spec"]["template"]["spec"];
    let first = list(&pod["initContainers"]).iter();
    first.chain(list(&pod["containers"])).collect()
}

/// The keys and operators of the first term of a workload's required affinity to Nodes.
fn node_conditions(workload: &Value) -> String {
    let affinity = &workload["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
    let term = &affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0];
    let shown = |one: &Value| format!("{} {}", text(&one["key"]), text(&one["operator"]));
    Vec::from_iter(list(&term["matchExpressions"]).iter().map(shown)).join(", ")
}

fn check_defaults() {
    let objects = Objects::render("");
    let monitors = objects.file("objects");
    for part in ["/metrics/cadvisor", "/metrics/probes", "-apiserver", "-coredns"] {
        assert!(monitors.contains(part), "{part}: {monitors}");
    }
    for file in [
        "rules/hosts.yml",
        "rules/kubernetes.yml",
        "rules/kubernetes-events.yml",
        "rules/kubernetes-objects.yml",
        "dashboards/kubernetes-workload.json",
    ] {
        assert!(objects.applies(file), "{file}");
    }
    assert!(!objects.applies("rules/kube-state-metrics.yml"));

    let agent = objects.get("DaemonSet", "quorate-agent");
    assert!(!agent.to_string().contains("quorate-authority"));
    assert_eq!(
        node_conditions(agent),
        "type NotIn, eks.amazonaws.com/compute-type NotIn"
    );
    for container in containers(agent) {
        for mount in list(&container["volumeMounts"]) {
            assert_ne!(
                mount["readOnly"] == true,
                text(&mount["name"]).ends_with("buffer"),
                "{mount}"
            );
            // A container that ran as root could read the Secrets of all pods through the host mount.
            assert!(mount["name"] != "host" || container["securityContext"]["runAsNonRoot"] == true);
        }
    }
    // `grow` must be the last step. A step that failed after `grow` would leave the pods without their StatefulSet.
    for job in ["quorate-prepare", "quorate-rollback"] {
        let commands = objects.commands(job);
        let last = commands.lines().last().unwrap();
        assert!(last.starts_with("stateful-set grow"), "{commands}");
        assert_eq!(last.contains("--allow-smaller"), job == "quorate-rollback");
    }
}

fn check_all_values() {
    let objects = Objects::render("--values all.yaml");
    let label = "example.com/cost-center";
    for object in &objects.0 {
        let name = &object["metadata"]["name"];
        assert!(text(name).contains("metrics"), "{name}");
        assert_eq!(object["metadata"]["labels"][label], "42", "{name}");
        for immutable in ["selector", "volumeClaimTemplates"] {
            assert!(!object["spec"][immutable].to_string().contains(label), "{name}");
        }
        // A quota may demand both a CPU request and a memory limit of every container.
        for container in containers(object) {
            let resources = &container["resources"];
            assert!(resources["requests"]["cpu"].is_string(), "{name}");
            assert!(resources["limits"]["memory"].is_string(), "{name}");
        }
    }
    let agent = objects.get("DaemonSet", "metrics-agent");
    assert_eq!(node_conditions(agent), "virtual DoesNotExist, pool NotIn");
    let exporter = objects.get("ClusterRole", "privileged:metrics-kube-state-metrics");
    assert!(!exporter["rules"].to_string().contains("secrets"));
    let annotations = &objects.get("Service", "metrics")["metadata"]["annotations"];
    assert_eq!(
        annotations["traefik.ingress.kubernetes.io/service.serverstransport"],
        "privileged-metrics@kubernetescrd"
    );
}

fn check_switches() {
    let off = ["kubelet", "cadvisor", "probes", "apiServer", "coreDns", "events"];
    let off = off.map(|part| format!("kubernetes.{part}=false")).join(",");
    let objects = Objects::render(&format!("--set {off},agent.enabled=false,scaleGuard=false"));
    assert!(!objects.has("DaemonSet") && !objects.has("ValidatingAdmissionPolicy"));
    assert_eq!(objects.file("objects"), "");
    assert!(!objects.applies("dashboards/kubernetes-cluster.json"));
    for file in [
        "hosts.yml",
        "kubernetes.yml",
        "kubernetes-events.yml",
        "kubernetes-objects.yml",
    ] {
        let empty = format!("/etc/quorate/files/{file}");
        assert!(objects.commands("quorate-apply").contains(&empty), "{file}");
        assert!(objects.get("Secret", "quorate-settings")["data"][file].is_string());
    }

    let objects = Objects::render("--set replicas=1,kubeStateMetrics.existing.namespace=kube-system");
    assert!(objects.file("config").contains("replication_factor: 1"));
    assert!(objects.applies("rules/kube-state-metrics.yml") && !objects.has("Deployment"));

    // With these values, nothing is cluster-wide, and no hook needs a permission.
    let objects = Objects::render("--set rbac.create=false,authority.existingSecret=ca");
    for object in &objects.0 {
        assert!(object["metadata"]["namespace"].is_string(), "{object}");
        let account = &object["spec"]["template"]["spec"]["serviceAccountName"];
        assert!(account.is_null() || account == "quorate", "{account}");
    }
}

/// Checks that Helm detects the namespace's security level and leaves the agent out, and that the restricted profile
/// allows every other pod.
fn check_restricted_namespace() {
    let flags = format!("--namespace {NAMESPACE} --dry-run=server --set kubeStateMetrics.image=localhost/a");
    let objects = Objects::render(&flags);
    assert!(objects.has("Deployment") && !objects.has("DaemonSet"));
    let notes = output(&mut helm("install", &flags));
    assert!(notes.contains("this one is restricted"), "{notes}");
}

/// Checks that with the values of 0.6.0, the newer parts of the chart are off, and the immutable fields are the same as
/// in 0.6.0.
fn check_older_values() {
    let names = NEWER_VALUES.split_whitespace();
    let values: Vec<String> = names.map(|name| format!("{name}=null")).collect();
    let objects = Objects::render(&format!("--set {},rules.hosts=false", values.join(",")));
    assert!(!objects.has("DaemonSet") && !objects.has("ValidatingAdmissionPolicy"));
    assert_eq!(objects.file("objects"), "");
    assert!(!objects.commands("quorate-apply").contains("kubernetes.yml"));
    let spec = &objects.get("StatefulSet", "quorate")["spec"];
    let selector = json!({
        "app.kubernetes.io/name": "quorate",
        "app.kubernetes.io/instance": "quorate",
        "app.kubernetes.io/component": "node",
    });
    assert_eq!(spec["selector"]["matchLabels"], selector);
    let claim = &spec["volumeClaimTemplates"][0]["metadata"];
    assert!(claim["labels"].is_null() && claim["annotations"].is_null());
}

fn check_shards() {
    for (values, shards) in [
        ("replicas=3", None),
        ("config.shards=12", Some("12")),
        ("config.restore_from=s3://b", None),
        ("env[0].name=QUORATE_RESTORE_FROM,env[0].value=s3://b", None),
        ("config.restore_from=s3://b,config.shards=64", Some("64")),
    ] {
        let objects = output(&mut helm("template", &format!("--set {values}")));
        let after_key = objects.split_once("\\nshards: ").map(|(_, rest)| rest);
        assert_eq!(
            after_key.and_then(|rest| rest.split(['\\', '"']).next()),
            shards,
            "{values}"
        );
    }
}

/// Checks that with the guide's `beside-stack.yaml`, the chart collects nothing that the existing monitoring stack
/// collects already. Without that file, the chart does collect it.
fn check_guide() {
    let mut blocks = GUIDE.split("```yaml\n").skip(1);
    for file in ["guide.yaml", "beside-stack.yaml"] {
        let (values, _) = blocks.next().unwrap().split_once("```").unwrap();
        fs::write(file, values).unwrap();
    }
    for (flags, collects) in [("--values beside-stack.yaml", false), ("", true)] {
        let objects = Objects::render(&format!("--values guide.yaml {flags}"));
        let agent = objects.get("DaemonSet", "quorate-agent").to_string();
        assert_eq!(agent.contains("--host-job"), collects);
        assert_eq!(objects.file("objects").contains("-kubelet"), collects);
        assert_eq!(objects.applies("rules/kubernetes.yml"), collects);
    }
}

/// Checks the admission policy, and the refusals that depend on what is already installed. The pods stay pending.
fn guard_installed_release() {
    let flags = "--no-hooks --set authority.existingSecret=ca,replicas=5";
    output(&mut helm("install", flags));
    let upgrade = |values: &str| helm("upgrade", &format!("--no-hooks --reuse-values --set {values}"));
    let kubectl = |words: &str| command(&format!("kubectl --namespace {PRIVILEGED} {words}"));
    let scale = |replicas: u64| kubectl(&format!("scale statefulset/quorate --replicas {replicas}"));
    wait_until("the policy", || {
        succeeded(scale(4).arg("--dry-run=server")).is_none()
    });
    output(&mut upgrade("replicas=3"));

    wait_until("the first claim", || {
        succeeded(&mut kubectl("get pvc/data-quorate-1")).is_some()
    });
    for (values, why) in [
        ("replicas=1", "several pods"),
        ("fullnameOverride=other", "set fullnameOverride=quorate"),
    ] {
        let error = refusal(&mut upgrade(values));
        assert!(error.contains(why), "{values}: {error}");
    }

    output(&mut scale(4));
    let error = refusal(&mut scale(0));
    let advice = error.split('`').nth(3).expect(&error);
    run(advice);
    wait_until("the annotation", || succeeded(&mut scale(0)).is_some());
    run(&format!("helm uninstall --namespace {PRIVILEGED} quorate"));
}
