//! The single definition of "the same service, instance, pod or host" across series, lines and spans.
//!
//! OpenTelemetry, scraped targets, the agent and Kubernetes each use their own label names for these things.

use std::net::IpAddr;

use quorate_series::{Labels, LabelsBuilder};

/// One thing that a series, a log line and a span can have in common, such as a pod. Each field lists the labels or
/// attributes that hold it in one signal, in order of preference.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Aspect {
    series_labels: &'static [&'static str],
    pub(super) stream_labels: &'static [&'static str],
    pub(super) resource_attributes: &'static [&'static str],
}

// Without `honor_labels`, the labels `exported_*` describe the object that an exporter reports on, and the plain labels
// describe the exporter itself.
pub(super) const POD: Aspect = Aspect {
    series_labels: &[
        "exported_pod",
        "pod",
        "k8s_pod_name",
        "pod_name",
        "kubernetes_pod_name",
    ],
    stream_labels: &["pod", "k8s_pod_name", "pod_name", "kubernetes_pod_name"],
    resource_attributes: &["k8s.pod.name"],
};
const NAMESPACE_LABELS: &[&str] = &[
    "namespace",
    "k8s_namespace_name",
    "namespace_name",
    "kubernetes_namespace",
    "kubernetes_namespace_name",
];
pub(super) const NAMESPACE: Aspect = Aspect {
    series_labels: NAMESPACE_LABELS,
    stream_labels: NAMESPACE_LABELS,
    resource_attributes: &["k8s.namespace.name"],
};
const CONTAINER: Aspect = Aspect {
    // cAdvisor puts the name of a Docker container in `name`.
    series_labels: &[
        "exported_container",
        "container",
        "k8s_container_name",
        "container_name",
        "name",
    ],
    stream_labels: &[
        "container",
        "k8s_container_name",
        "container_name",
        "kubernetes_container_name",
    ],
    resource_attributes: &["k8s.container.name", "container.name"],
};
pub(super) const WORKLOAD: Aspect = Aspect {
    series_labels: &[
        "workload",
        "deployment",
        "statefulset",
        "daemonset",
        "cronjob",
        "job_name",
        "horizontalpodautoscaler",
        "k8s_deployment_name",
    ],
    stream_labels: &[
        "workload",
        "k8s_deployment_name",
        "k8s_statefulset_name",
        "k8s_daemonset_name",
        "k8s_job_name",
        "k8s_cronjob_name",
        "service_name",
    ],
    resource_attributes: &[
        "k8s.deployment.name",
        "k8s.statefulset.name",
        "k8s.daemonset.name",
        "k8s.job.name",
        "k8s.cronjob.name",
        "service.name",
    ],
};
const SERVICE: Aspect = Aspect {
    // The service graph names the service in `server`.
    series_labels: &["service_name", "service", "job", "app", "application", "server"],
    stream_labels: &["service_name", "job", "service", "app", "compose_service"],
    resource_attributes: &["service.name"],
};
const SERVICE_NAMESPACE: Aspect = Aspect {
    series_labels: &["service_namespace"],
    stream_labels: &["service_namespace"],
    resource_attributes: &["service.namespace"],
};
pub(super) const INSTANCE: Aspect = Aspect {
    series_labels: &["service_instance_id", "instance"],
    stream_labels: &["service_instance_id", "instance"],
    resource_attributes: &["service.instance.id"],
};
/// The number of labels at the start of the `series_labels` of [`HOST`] that hold a host name which the program itself
/// has reported.
const LABELS_OF_STATED_HOST: usize = 3;
pub(super) const HOST: Aspect = Aspect {
    series_labels: &[
        "host",
        "hostname",
        "host_name",
        "nodename",
        "node",
        "k8s_node_name",
        "instance",
    ],
    stream_labels: &[
        "host",
        "hostname",
        "node",
        "node_name",
        "kubernetes_host",
        "instance",
    ],
    resource_attributes: &["host.name", "k8s.node.name"],
};
const CLUSTER: Aspect = Aspect {
    series_labels: &["cluster", "k8s_cluster_name"],
    stream_labels: &["cluster", "k8s_cluster_name"],
    resource_attributes: &["k8s.cluster.name"],
};
const ENVIRONMENT: Aspect = Aspect {
    series_labels: &[
        "env",
        "environment",
        "deployment_environment_name",
        "deployment_environment",
    ],
    stream_labels: &[
        "env",
        "environment",
        "deployment_environment_name",
        "deployment_environment",
    ],
    resource_attributes: &["deployment.environment.name", "deployment.environment"],
};

/// The scopes within which the name of a host is unique.
pub(super) const SCOPES_OF_HOST: &[&Aspect] = &[&CLUSTER, &ENVIRONMENT];
/// The scopes within which the name of a pod or a workload is unique. They also select the lines for a series that is a
/// total, such as the sum over a namespace.
pub(super) const SCOPES: &[&Aspect] = &[&NAMESPACE, &CLUSTER, &ENVIRONMENT];

/// A kind of object that a series may describe, such as a pod, and how the lines and spans of that object are
/// recognized.
pub(super) struct Identity {
    /// The aspect that names the object. Records must have the series' value for this aspect.
    pub(super) name: &'static Aspect,
    /// The scopes of the name. Names repeat from one scope to the next, so records must not have a different value for
    /// any of these aspects.
    pub(super) scopes: &'static [&'static Aspect],
    /// The aspects that narrow the records down further, if any record has the series' value for them.
    pub(super) parts: &'static [&'static Aspect],
}

/// The identities in the order in which they are tried. The first one that has lines or spans is used.
static IDENTITIES: [Identity; 5] = [
    Identity {
        name: &POD,
        scopes: SCOPES,
        parts: &[&CONTAINER],
    },
    Identity {
        name: &WORKLOAD,
        scopes: SCOPES,
        parts: &[&CONTAINER],
    },
    Identity {
        name: &SERVICE,
        scopes: &[
            &SERVICE_NAMESPACE,
            &NAMESPACE,
            &POD,
            &HOST,
            &CLUSTER,
            &ENVIRONMENT,
        ],
        parts: &[&INSTANCE, &CONTAINER],
    },
    Identity {
        name: &CONTAINER,
        scopes: &[&NAMESPACE, &POD, &HOST, &CLUSTER, &ENVIRONMENT],
        parts: &[],
    },
    Identity {
        name: &HOST,
        scopes: SCOPES_OF_HOST,
        parts: &[],
    },
];

/// The usual names of the jobs whose series describe the machine on which their exporter runs.
const EXPORTERS_OF_HOSTS: [&str; 6] = [
    "node",
    "node-exporter",
    "node_exporter",
    "unix",
    "windows",
    "windows_exporter",
];
/// The usual names of the jobs whose series describe another object than their exporter, and name that object in their
/// labels.
const EXPORTERS_OF_OBJECTS: [&str; 4] = ["cadvisor", "docker", "kube-state-metrics", "blackbox"];

/// The minimum number of digits in the timestamp that a CronJob appends to the names of its Jobs.
const MIN_DIGITS_OF_JOB_TIME: usize = 8;

/// Returns the labels of a series, except those that only describe the exporter or collector that reported it.
pub(super) fn of_subject(labels: &Labels) -> Labels {
    let mut kept = LabelsBuilder::from(labels);
    // Prometheus 3 may keep the dots in the names of OpenTelemetry's attributes.
    for (name, value) in labels.iter().filter(|(name, _)| name.contains('.')) {
        kept.set(&name.replace('.', "_"), value);
    }
    let job = without_integration(labels.get("job").unwrap_or_default());
    let is_of_host = EXPORTERS_OF_HOSTS.contains(&job);
    let is_of_volume = job == "kubelet" && labels.get("persistentvolumeclaim").is_some();
    // The series `up` is an exception: it is about the exporter itself, and not about an object.
    let is_up = labels.get("__name__") == Some("up") && labels.get("pod").is_some();
    let is_of_object = EXPORTERS_OF_OBJECTS.contains(&job) && !is_up || is_of_volume;
    if is_of_host || is_of_object {
        kept.del("job").del("service");
    }
    if is_of_host {
        kept.del("name").del("workload");
    }
    if is_of_volume {
        kept.del("instance").del("node");
    }
    let pod = labels.get("pod");
    let is_pod_of_exporter = is_of_host || is_of_object && pod.is_some_and(|pod| pod.contains(job));
    if is_pod_of_exporter {
        kept.del("pod").del("container");
    }
    // For an ingress controller, `namespace` is the namespace of the controller's pod, while `exported_namespace` is
    // the namespace of an Ingress.
    let names_other_object = labels.get("exported_pod").is_some() || !WORKLOAD.values_in(labels).is_empty();
    let is_of_ingress = labels.get("ingress").is_some() && !names_other_object;
    let is_of_controller_pod = is_of_ingress && pod.is_some() && !is_pod_of_exporter;
    if !is_of_controller_pod && let Some(exported) = labels.get("exported_namespace") {
        kept.set("namespace", exported);
    }
    if job == "kube-state-metrics" {
        kept.del("instance");
    }
    if let Some(exported) = labels.get("exported_job") {
        kept.set("job", exported);
        kept.set("instance", labels.get("exported_instance").unwrap_or_default());
    }
    kept.build()
}

/// Returns the name of the exporter in a job of Grafana Alloy, such as `integrations/kubernetes/cadvisor`.
fn without_integration(job: &str) -> &str {
    match job.rsplit_once('/') {
        Some((_, exporter)) if job.starts_with("integrations/") => exporter,
        _ => job,
    }
}

impl Aspect {
    /// Returns the values that lines and spans may have for this aspect if they belong to the series with these labels.
    /// The likeliest value is first.
    pub(super) fn values_in<'a>(&self, labels: &'a Labels) -> Vec<&'a str> {
        let mut values = Vec::from_iter(self.series_labels.iter().filter_map(|name| labels.get(name)));
        // OpenTelemetry's `job` is `service.namespace/service.name`.
        let parts_of_job = labels.get("job").and_then(|job| job.rsplit_once('/'));
        match *self {
            // If the series has `service_name`, use only that, because its `job` may name a collector.
            SERVICE if labels.get("service_name").is_some() => values.truncate(1),
            SERVICE => values.extend(parts_of_job.map(|(_, service)| service)),
            SERVICE_NAMESPACE => values.extend(parts_of_job.map(|(namespace, _)| namespace)),
            WORKLOAD => values.extend(labels.get("job_name").and_then(cron_job_of)),
            POD | NAMESPACE | CONTAINER => values.truncate(1),
            _ => {}
        }
        values.dedup();
        values
    }
}

/// Returns the name of the CronJob that created a Job. A CronJob names its Jobs `<its name>-<timestamp>`.
fn cron_job_of(job: &str) -> Option<&str> {
    let (name, time) = job.rsplit_once('-')?;
    let is_time = time.len() >= MIN_DIGITS_OF_JOB_TIME && time.parse::<u64>().is_ok();
    is_time.then_some(name)
}

/// Returns a regular expression for the names that Kubernetes gives to the pods of the series' workload.
pub(super) fn pattern_of_pods(labels: &Labels) -> Option<String> {
    // The suffixes that Kubernetes generates have no vowels, which distinguishes them from most words.
    const GENERATED: &str = "[b-df-hj-np-tv-z2-9]";
    let (label, name) = WORKLOAD
        .series_labels
        .iter()
        .find_map(|label| Some((*label, labels.get(label)?)))?;
    let of_deployment = format!("{GENERATED}{{6,10}}-{GENERATED}{{5}}");
    let suffix = match label {
        "deployment" | "k8s_deployment_name" => of_deployment,
        "statefulset" => "[0-9]+".to_owned(),
        "daemonset" | "job_name" => format!("{GENERATED}{{5}}"),
        "cronjob" => format!("[0-9]+-{GENERATED}{{5}}"),
        _ => format!("({of_deployment}|[0-9]+|{GENERATED}{{5}})"),
    };
    Some(format!("{}-{suffix}", regex_syntax::escape(name)))
}

/// Returns the values that `service_name` may have in the lines that belong to a series. The likeliest value is first.
pub(crate) fn services(labels: &Labels) -> Vec<String> {
    let labels = of_subject(labels);
    let values = [WORKLOAD, SERVICE].map(|aspect| aspect.values_in(&labels));
    values.into_iter().flatten().map(str::to_owned).collect()
}

/// Returns the pod of a series, or else its instance, or else its host.
pub(crate) fn instance(labels: &Labels) -> Option<String> {
    let labels = of_subject(labels);
    let values = [POD, INSTANCE, HOST].map(|aspect| aspect.values_in(&labels));
    values.into_iter().flatten().next().map(str::to_owned)
}

/// Returns the host name that the program of a series has reported. The program's lines and spans can't have a
/// different host name.
///
/// The other labels of [`HOST`] may differ from the host name in lines and spans. An `instance` is often an id or an
/// address, and a program in a container doesn't know the name of its `node`.
pub(super) fn stated_host_name(labels: &Labels) -> Option<&str> {
    let names = &HOST.series_labels[..LABELS_OF_STATED_HOST];
    names.iter().find_map(|name| labels.get(name))
}

/// Whether two series name different clusters or environments.
pub(super) fn are_in_different_scopes(one: &Labels, other: &Labels) -> bool {
    SCOPES_OF_HOST.iter().any(|scope| {
        let values = scope.values_in(one);
        let other_values = scope.values_in(other);
        let is_shared = values.iter().any(|value| other_values.contains(value));
        !values.is_empty() && !other_values.is_empty() && !is_shared
    })
}

/// Returns the identities to try for a series, in order. For a series of a pod or a workload, the host is left out,
/// because most lines of a Kubernetes Node are about other objects.
pub(super) fn identities_of(labels: &Labels) -> Vec<&'static Identity> {
    let skips_host = is_of_kubernetes_object(labels);
    let is_tried = |identity: &&Identity| !skips_host || *identity.name != HOST;
    IDENTITIES.iter().filter(is_tried).collect()
}

/// Whether a series is about a pod or a workload.
pub(super) fn is_of_kubernetes_object(labels: &Labels) -> bool {
    [POD, WORKLOAD]
        .iter()
        .any(|aspect| !aspect.values_in(labels).is_empty())
}

/// Whether a series names a pod, a workload, a service, a container or a host.
pub(super) fn names_something(labels: &Labels) -> bool {
    IDENTITIES
        .iter()
        .any(|identity| !identity.name.values_in(labels).is_empty())
}

/// Whether the series label `label` holds the name of an identity, such as a pod, or the name of one of the [`SCOPES`].
pub(super) fn is_name(label: &str) -> bool {
    let identities = IDENTITIES.iter().map(|identity| &identity.name);
    let mut aspects = identities.chain(SCOPES);
    aspects.any(|aspect| aspect.series_labels.contains(&label))
}

/// Whether two names or addresses are those of one machine. Either may have a port, and one may lack the domain.
pub(super) fn is_same_host(one: &str, other: &str) -> bool {
    let one = without_port(one);
    let other = without_port(other);
    one.eq_ignore_ascii_case(other) || is_short_for(one, other) || is_short_for(other, one)
}

/// A regular expression for the names that [`is_same_host`] accepts, without ports.
pub(super) fn pattern_of_host(host: &str) -> String {
    let host = without_port(host);
    let literal = regex_syntax::escape(host);
    match host.split_once('.') {
        _ if host.parse::<IpAddr>().is_ok() => literal,
        Some((short, _)) => format!("(?i){literal}|{}", regex_syntax::escape(short)),
        None => format!(r"(?i){literal}(\..+)?"),
    }
}

fn is_short_for(short: &str, long: &str) -> bool {
    let first_part = long.split('.').next().unwrap_or_default();
    long.parse::<IpAddr>().is_err() && first_part.eq_ignore_ascii_case(short)
}

pub(super) fn without_port(address: &str) -> &str {
    if let Some(bracketed) = address.strip_prefix('[') {
        return bracketed.split(']').next().unwrap_or_default();
    }
    match address.split_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => address,
    }
}
