//! Uses label filters to find the lines that no single stream selector finds.
//!
//! A line may name its host or its pod only in structured metadata, and two senders may use different labels for one
//! pod. A query with label filters is slower than a selector, so it is returned only if it changes the result.

use quorate_api::ApiError;
use quorate_line::SERVICE_NAME;
use quorate_series::Labels;
use quorate_series::quote::quote;

use super::identity::{
    Aspect, HOST, Identity, NAMESPACE, POD, SCOPES, SCOPES_OF_HOST, WORKLOAD, is_of_kubernetes_object,
    of_subject, pattern_of_host, pattern_of_pods, stated_host_name,
};
use super::narrow::Narrowing;
use super::signals::{Condition, Lines, Signal as _, has_condition_on};

/// The metadata in which a program states its own host name.
const HOST_METADATA: [&str; 2] = ["host_name", "hostname"];

/// Returns a query for all lines of the series' host. Returns `None` if the series names no host, or if no line of the
/// series' cluster and environment has that host in its metadata. The query also covers the streams that have the host
/// as a label, which `of_streams` selects.
pub(super) async fn all_of_host(
    lines: &Lines<'_>,
    labels: &Labels,
    of_streams: &[Condition],
) -> Result<Option<String>, ApiError> {
    let hosts = HOST.values_in(labels);
    if hosts.is_empty() {
        return Ok(None);
    }
    let patterns = Vec::from_iter(hosts.iter().map(|host| format!("({})", pattern_of_host(host))));
    let pattern = quote(patterns.join("|").as_bytes());
    let mut filter = format!("host_name=~{pattern} or hostname=~{pattern} or k8s_node_name=~{pattern}");

    let of_host = lines.passing(&filter);
    if !of_host.has(&all_streams()).await? {
        return Ok(None);
    }
    let mut narrowing = Narrowing::new(&of_host, labels);
    if !narrowing.add_scopes(SCOPES_OF_HOST).await? {
        return Ok(None);
    }
    // The conditions on the cluster and the environment go into the label filter instead of the stream selector,
    // because the streams of `of_streams` may have other labels for them.
    if !narrowing.conditions.is_empty() {
        filter = format!("(({filter}) and {})", all_of(&narrowing.conditions));
    }
    if !of_streams.is_empty() {
        filter = format!("{filter} or ({})", all_of(of_streams));
    }
    Ok(Some(lines.passing(&filter).query(&all_streams())))
}

/// Returns a query for all lines of the series' pod or workload, whichever label or metadata names it. Returns `None`
/// if there are no such lines beyond those of the streams that `of_streams` selects.
pub(super) async fn all_of_object(
    lines: &Lines<'_>,
    labels: &Labels,
    identity: &Identity,
    of_streams: &[Condition],
) -> Result<Option<String>, ApiError> {
    // Use only the first value. The further values are fallbacks, such as the CronJob of a Job.
    let Some(&value) = identity.name.values_in(labels).first() else {
        return Ok(None);
    };
    // Don't match on `service_name`. Programs outside Kubernetes have that label too, and have no namespace that would
    // exclude them.
    let names = identity
        .name
        .stream_labels
        .iter()
        .filter(|name| **name != SERVICE_NAME);
    let mut alternatives = Vec::from_iter(names.map(|name| Condition::one_of(name, &[value]).written()));
    if let Some(pattern) = pattern_of_pods(labels).filter(|_| *identity.name == WORKLOAD) {
        let pattern = quote(pattern.as_bytes());
        alternatives.extend(POD.stream_labels.iter().map(|name| format!("{name}=~{pattern}")));
    }
    let mut terms = vec![format!("({})", alternatives.join(" or "))];
    terms.extend(same_or_none(labels, identity.scopes));
    let in_scopes = terms.join(" and ");
    terms.extend(same_or_none(labels, identity.parts));
    let in_parts = terms.join(" and ");
    // Ignore `of_streams` if it selects by `service_name`, because such a selector may cover several workloads. It is
    // then used only if this function finds no lines.
    let is_by_service = of_streams.first().is_some_and(|first| first.name == SERVICE_NAME);
    let of_streams = if is_by_service { &[] } else { of_streams };

    let has_further_lines = async |filter: &str| {
        let further = lines.passing(filter).outside(of_streams.first());
        further.has(&all_streams()).await
    };
    if !has_further_lines(&in_scopes).await? {
        return Ok(None);
    }
    let mut filter = if has_further_lines(&in_parts).await? {
        in_parts
    } else if identity
        .parts
        .iter()
        .any(|part| has_condition_on(part, of_streams))
    {
        return Ok(None);
    } else {
        in_scopes
    };
    if !of_streams.is_empty() {
        filter = format!("({filter}) or ({})", all_of(of_streams));
    }
    Ok(Some(lines.passing(&filter).query(&all_streams())))
}

/// Returns a query for the streams that `of_streams` selects, plus the streams that differ only in having the namespace
/// under another label name. Returns `None` if there are no such additional streams.
pub(super) async fn under_all_namespace_labels(
    lines: &Lines<'_>,
    of_streams: &[Condition],
) -> Result<Option<String>, ApiError> {
    let is_of_namespace = |condition: &Condition| NAMESPACE.stream_labels.contains(&&*condition.name);
    let (of_namespace, others): (Vec<Condition>, Vec<Condition>) =
        of_streams.iter().cloned().partition(is_of_namespace);
    let ([found], [_, ..]) = (&of_namespace[..], &others[..]) else {
        return Ok(None);
    };
    let mut alternatives = vec![found.written()];
    let further = lines.clone().outside(Some(found));
    for name in lines
        .names(&NAMESPACE)
        .into_iter()
        .filter(|name| *name != found.name)
    {
        let renamed = Condition {
            name: name.to_owned(),
            values: found.values.clone(),
        };
        let written = renamed.written();
        if further.has(&[&others[..], &[renamed]].concat()).await? {
            alternatives.push(written);
        }
    }
    Ok((alternatives.len() > 1).then(|| lines.passing(&alternatives.join(" or ")).query(&others)))
}

/// Returns the label filters that exclude the lines which differ from the series in one of `aspects`.
fn same_or_none(labels: &Labels, aspects: &[&Aspect]) -> Vec<String> {
    let mut filters = Vec::new();
    for aspect in aspects {
        let mut values = aspect.values_in(labels);
        if values.is_empty() {
            continue;
        }
        values.push("");
        let names = aspect.stream_labels.iter();
        filters.extend(names.map(|name| Condition::one_of(name, &values).written()));
    }
    filters
}

/// Returns the label filter that excludes the lines whose namespace, cluster or environment differs from that of a
/// series. Returns `None` if the series has none of these labels.
pub(crate) fn filter_of_scopes(labels: &Labels) -> Option<String> {
    let filters = same_or_none(&of_subject(labels), SCOPES);
    (!filters.is_empty()).then(|| filters.join(" and "))
}

/// Returns the query for the streams that meet `conditions`. It leaves out lines whose metadata names a pod or a host
/// other than that of the series. Returns `None` if no line is left.
pub(super) async fn without_others(
    lines: &Lines<'_>,
    labels: &Labels,
    conditions: &[Condition],
) -> Result<Option<String>, ApiError> {
    let (names, pattern) = if let Some(pod) = POD.values_in(labels).first() {
        (POD.stream_labels, regex_syntax::escape(pod))
    } else if is_of_kubernetes_object(labels) {
        // Don't filter by host. The series of a workload may name a Node, but the workload's programs report their pods
        // as their hosts.
        return Ok(Some(lines.query(conditions)));
    } else if let Some(host) = stated_host_name(labels) {
        (&HOST_METADATA[..], pattern_of_host(host))
    } else if let Some(host) = host_in_metadata(lines, labels, conditions).await? {
        (&HOST_METADATA[..], pattern_of_host(host))
    } else {
        return Ok(Some(lines.query(conditions)));
    };
    let allowed = quote(format!("({pattern})?").as_bytes());
    let compared =
        |operator: &str| Vec::from_iter(names.iter().map(|name| format!("{name}{operator}{allowed}")));
    let of_others = lines.passing(&compared("!~").join(" or "));
    if !of_others.has(conditions).await? {
        return Ok(Some(lines.query(conditions)));
    }
    let own = lines.passing(&compared("=~").join(" and "));
    Ok(own.has(conditions).await?.then(|| own.query(conditions)))
}

/// Tries the possible host names of a series in order. Returns the first name that occurs in the metadata of a line,
/// among the streams that meet `conditions`.
pub(super) async fn host_in_metadata<'a>(
    lines: &Lines<'_>,
    labels: &'a Labels,
    conditions: &[Condition],
) -> Result<Option<&'a str>, ApiError> {
    for host in HOST.values_in(labels) {
        if has_host_in_metadata(lines, &pattern_of_host(host), conditions).await? {
            return Ok(Some(host));
        }
    }
    Ok(None)
}

/// Whether any line has a host name in its metadata that matches `pattern`, among the streams that meet `conditions`.
pub(super) async fn has_host_in_metadata(
    lines: &Lines<'_>,
    pattern: &str,
    conditions: &[Condition],
) -> Result<bool, ApiError> {
    let pattern = quote(pattern.as_bytes());
    let alternatives = HOST_METADATA.map(|name| format!("{name}=~{pattern}"));
    lines.passing(&alternatives.join(" or ")).has(conditions).await
}

/// Returns conditions that match every stream.
fn all_streams() -> [Condition; 1] {
    [Condition::exists(SERVICE_NAME)]
}

/// The label filter that requires all conditions.
fn all_of(conditions: &[Condition]) -> String {
    Vec::from_iter(conditions.iter().map(Condition::written)).join(" and ")
}
