//! Finds the lines that no single stream selector finds, with label filters.
//!
//! A line may name its host or its pod only in structured metadata, and two senders may use different labels for one
//! pod. The searches here read all streams, so their queries are used only if they change the result.

use quorate_api::ApiError;
use quorate_series::Labels;
use quorate_series::quote::quote;

use super::identity::{
    HOST, Identity, POD, SCOPES_OF_HOST, is_of_kubernetes_object, pattern_of_host, stated_host_name,
};
use super::narrow::Narrowing;
use super::signals::{Condition, Lines, Signal as _};

/// Returns a query for all lines of the series' host, or `None` if no line has that host in its metadata. The query
/// also covers the streams that have the host as a label, which `of_streams` selects.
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
    let mut filter = format!("host_name=~{pattern} or k8s_node_name=~{pattern}");

    let all_streams = [Condition::exists("service_name")];
    let of_host = lines.passing(&filter);
    if !of_host.has(&all_streams).await? {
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
    Ok(Some(lines.passing(&filter).query(&all_streams)))
}

/// Returns a query for all lines of the series' pod or workload, whichever label or metadata names it. Returns `None`
/// if there are no such lines beyond those of the streams that `of_streams` selects.
pub(super) async fn all_of_object(
    lines: &Lines<'_>,
    labels: &Labels,
    identity: &Identity,
    of_streams: &[Condition],
) -> Result<Option<String>, ApiError> {
    let values = identity.name.values_in(labels);
    if values.is_empty() {
        return Ok(None);
    }
    let names = identity.name.stream_labels.iter();
    let alternatives = Vec::from_iter(names.map(|name| Condition::one_of(name, &values).written()));
    let mut filter = format!("({})", alternatives.join(" or "));
    for aspect in identity.scopes.iter().chain(identity.parts) {
        let values = aspect.values_in(labels);
        if !values.is_empty() {
            let same_or_none = [&values[..], &[""]].concat();
            let names = aspect.stream_labels.iter();
            let conditions = Vec::from_iter(names.map(|name| Condition::one_of(name, &same_or_none)));
            filter = format!("{filter} and {}", all_of(&conditions));
        }
    }

    let all_streams = [Condition::exists("service_name")];
    let mut of_further_lines = filter.clone();
    if !of_streams.is_empty() {
        let negations = Vec::from_iter(of_streams.iter().map(Condition::negated));
        of_further_lines = format!("({}) and {filter}", negations.join(" or "));
        filter = format!("({filter}) or ({})", all_of(of_streams));
    }
    let has_further_lines = lines.passing(&of_further_lines).has(&all_streams).await?;
    Ok(has_further_lines.then(|| lines.passing(&filter).query(&all_streams)))
}

/// Returns the query for the streams that meet `conditions`. It leaves out lines whose metadata names a pod or a host
/// other than that of the series. Returns `None` if no line is left.
pub(super) async fn without_others(
    lines: &Lines<'_>,
    labels: &Labels,
    conditions: &[Condition],
) -> Result<Option<String>, ApiError> {
    let (names, pattern) = match (POD.values_in(labels).first(), stated_host_name(labels)) {
        (Some(pod), _) => (POD.stream_labels, regex_syntax::escape(pod)),
        // The host name of a program in a pod is the pod's name, whereas a series of its workload may name a Node.
        (None, Some(host)) if !is_of_kubernetes_object(labels) => (&["host_name"][..], pattern_of_host(host)),
        _ => return Ok(Some(lines.query(conditions))),
    };
    let same_or_none = quote(format!("({pattern})?").as_bytes());
    let compared =
        |operator: &str| Vec::from_iter(names.iter().map(|name| format!("{name}{operator}{same_or_none}")));
    let of_others = lines.passing(&compared("!~").join(" or "));
    if !of_others.has(conditions).await? {
        return Ok(Some(lines.query(conditions)));
    }
    let own = lines.passing(&compared("=~").join(" and "));
    Ok(own.has(conditions).await?.then(|| own.query(conditions)))
}

/// The label filter that requires all conditions.
fn all_of(conditions: &[Condition]) -> String {
    Vec::from_iter(conditions.iter().map(Condition::written)).join(" and ")
}
