//! Finds lines by the host in their structured metadata. Lines that have arrived by OTLP have no label for their host.

use quorate_api::ApiError;
use quorate_series::Labels;
use quorate_series::quote::quote;

use super::identity::{HOST, SCOPES_OF_HOST, pattern_of_host, stated_host_name};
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

/// Returns the query for the streams that meet `conditions`. It leaves out lines whose metadata names a host other than
/// the series' host. Returns `None` if no line is left.
pub(super) async fn without_other_hosts(
    lines: &Lines<'_>,
    labels: &Labels,
    conditions: &[Condition],
) -> Result<Option<String>, ApiError> {
    let Some(host) = stated_host_name(labels) else {
        return Ok(Some(lines.query(conditions)));
    };
    let same_or_none = quote(format!("({})?", pattern_of_host(host)).as_bytes());
    let of_others = lines.passing(&format!("host_name!~{same_or_none}"));
    if !of_others.has(conditions).await? {
        return Ok(Some(lines.query(conditions)));
    }
    let own = lines.passing(&format!("host_name=~{same_or_none}"));
    Ok(own.has(conditions).await?.then(|| own.query(conditions)))
}

/// The label filter that requires all conditions.
fn all_of(conditions: &[Condition]) -> String {
    Vec::from_iter(conditions.iter().map(Condition::written)).join(" and ")
}
