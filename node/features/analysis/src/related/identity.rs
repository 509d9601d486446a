//! The one definition of "the same service, instance, pod or host" across series, lines and spans.
//!
//! OpenTelemetry, scraped targets, the agent and Kubernetes each have their own names for these.

use std::net::IpAddr;

use quorate_series::Labels;

/// One thing that a series, a line and a span can have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aspect {
    Pod,
    Namespace,
    Deployment,
    StatefulSet,
    DaemonSet,
    Container,
    Service,
    /// OpenTelemetry's `service.namespace`, which series have as the part of `job` before a slash.
    ServiceNamespace,
    Instance,
    Host,
}

/// The names that an aspect has in each signal, the best first.
pub(super) struct Names {
    pub(super) aspect: Aspect,
    series_labels: &'static [&'static str],
    pub(super) stream_labels: &'static [&'static str],
    pub(super) resource_attributes: &'static [&'static str],
}

/// If no line or span has all aspects of a series, the earlier ones are kept. Those of Kubernetes come first, because the
/// `job` and `instance` of an exporter such as kube-state-metrics are its own, and not those of the object.
pub(super) const ASPECTS: [Names; 10] = [
    Names {
        aspect: Aspect::Pod,
        series_labels: &["pod", "k8s_pod_name", "pod_name"],
        stream_labels: &["pod", "k8s_pod_name"],
        resource_attributes: &["k8s.pod.name"],
    },
    Names {
        aspect: Aspect::Namespace,
        series_labels: &["namespace", "k8s_namespace_name"],
        stream_labels: &["namespace", "k8s_namespace_name"],
        resource_attributes: &["k8s.namespace.name"],
    },
    Names {
        aspect: Aspect::Deployment,
        series_labels: &["deployment", "k8s_deployment_name"],
        stream_labels: &["deployment", "k8s_deployment_name", "service_name"],
        resource_attributes: &["k8s.deployment.name", "service.name"],
    },
    Names {
        aspect: Aspect::StatefulSet,
        series_labels: &["statefulset", "k8s_statefulset_name"],
        stream_labels: &["statefulset", "k8s_statefulset_name", "service_name"],
        resource_attributes: &["k8s.statefulset.name", "service.name"],
    },
    Names {
        aspect: Aspect::DaemonSet,
        series_labels: &["daemonset", "k8s_daemonset_name"],
        stream_labels: &["daemonset", "k8s_daemonset_name", "service_name"],
        resource_attributes: &["k8s.daemonset.name", "service.name"],
    },
    Names {
        aspect: Aspect::Container,
        // cAdvisor has the name of a container of Docker in `name`.
        series_labels: &["container", "k8s_container_name", "container_name", "name"],
        stream_labels: &["container", "k8s_container_name", "container_name"],
        resource_attributes: &["k8s.container.name", "container.name"],
    },
    Names {
        aspect: Aspect::Service,
        // The service graph has `server`.
        series_labels: &["service_name", "service", "job", "app", "application", "server"],
        stream_labels: &["service_name", "job", "service", "app"],
        resource_attributes: &["service.name"],
    },
    Names {
        aspect: Aspect::ServiceNamespace,
        series_labels: &["service_namespace"],
        stream_labels: &["service_namespace"],
        resource_attributes: &["service.namespace"],
    },
    Names {
        aspect: Aspect::Instance,
        series_labels: &["service_instance_id", "instance"],
        stream_labels: &["service_instance_id", "instance"],
        resource_attributes: &["service.instance.id"],
    },
    Names {
        aspect: Aspect::Host,
        series_labels: &[
            "host",
            "hostname",
            "host_name",
            "nodename",
            "node",
            "k8s_node_name",
            "instance",
        ],
        stream_labels: &["host", "hostname", "node", "node_name", "instance"],
        resource_attributes: &["host.name", "k8s.node.name"],
    },
];

impl Names {
    /// The values that lines and spans may have for this aspect of a series, the best first.
    pub(super) fn values_in<'a>(&self, labels: &'a Labels) -> Vec<&'a str> {
        let mut values = Vec::from_iter(self.series_labels.iter().filter_map(|name| labels.get(name)));
        let parts_of_job = labels.get("job").and_then(|job| job.rsplit_once('/'));
        match (self.aspect, parts_of_job) {
            (Aspect::Service, Some((_, service))) => values.push(service),
            (Aspect::ServiceNamespace, Some((namespace, _))) => values.push(namespace),
            _ => {}
        }
        values.dedup();
        values
    }
}

/// The values that the `service_name` of the lines of a series may have.
pub(crate) fn services(labels: &Labels) -> impl Iterator<Item = &str> {
    let naming = ASPECTS
        .iter()
        .filter(|names| names.stream_labels.contains(&"service_name"));
    naming.flat_map(|names| names.values_in(labels))
}

/// Whether a label of series names one of the aspects.
pub(super) fn is_aspect(label: &str) -> bool {
    ASPECTS.iter().any(|names| names.series_labels.contains(&label))
}

/// Whether two names or addresses are those of one machine. Either may have a port, and one may lack the domain.
pub(super) fn is_same_host(one: &str, other: &str) -> bool {
    let one = without_port(one);
    let other = without_port(other);
    one.eq_ignore_ascii_case(other) || is_short_for(one, other) || is_short_for(other, one)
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
