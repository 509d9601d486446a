//! Finds the parts of a configuration that releases before format level 6 can't read. During an upgrade, a node with
//! such a release would refuse the whole file, and its targets wouldn't be scraped.

use quorate_yaml::{Diagnostics, Fields};

use super::job::CONVERT;
use crate::keys::Keys as _;

/// The kinds of discovery that the older releases know.
const DISCOVERIES: [&str; 4] = [
    "file_sd_configs",
    "http_sd_configs",
    "dns_sd_configs",
    "consul_sd_configs",
];

/// Describes the first thing in a configuration that the older releases refuse. The configuration must be one that this
/// version accepts.
pub fn newer_feature(text: &str) -> Option<String> {
    let found = Diagnostics::gather(text, |root, diagnostics| {
        let mut file = Fields::of(root, diagnostics);
        let global = file.take("global").map(|node| Fields::of(node, diagnostics));
        global.and_then(in_global).or_else(|| {
            // The entries of `alertmanagers` are checked like jobs, because they have the same keys for discovery.
            let alerting = file.take("alerting");
            let sets = alerting.map(|node| Fields::of(node, diagnostics).list("alertmanagers"));
            let mut jobs = file.list("scrape_configs").iter().chain(sets.unwrap_or_default());
            jobs.find_map(|node| in_job(Fields::of(node, diagnostics)))
        })
    });
    found.ok().flatten()
}

fn in_settings(fields: &mut Fields<'_>) -> Option<String> {
    (fields.switch(CONVERT) == Some(true)).then(|| format!("`{CONVERT}`"))
}

fn in_global(mut global: Fields<'_>) -> Option<String> {
    let labels = global.map("external_labels");
    let has_dollar = labels.values().any(|value| value.contains('$'));
    in_settings(&mut global).or_else(|| has_dollar.then(|| "a $ in `external_labels`".to_owned()))
}

fn in_job(mut job: Fields<'_>) -> Option<String> {
    let diagnostics = job.diagnostics();
    let mut kubernetes = job.list("kubernetes_sd_configs").iter();
    if kubernetes.any(|node| has_idle_selector(Fields::of(node, diagnostics))) {
        return Some("a selector for nodes without `attach_metadata`".to_owned());
    }
    in_settings(&mut job).or_else(|| {
        let mut keys = job.rest().into_iter().map(|(key, _)| key.name.as_str());
        let newer = keys.find(|key| key.ends_with("_sd_configs") && !DISCOVERIES.contains(key))?;
        Some(format!("`{newer}`"))
    })
}

fn has_idle_selector(mut source: Fields<'_>) -> bool {
    let diagnostics = source.diagnostics();
    let is_for_nodes = |fields: &mut Fields<'_>| fields.text("role").eq_ignore_ascii_case("node");
    let attached = source.take("attach_metadata");
    let lists_nodes = is_for_nodes(&mut source)
        || attached.is_some_and(|node| Fields::of(node, diagnostics).switch("node") == Some(true));
    let mut selectors = source.list("selectors").iter();
    !lists_nodes && selectors.any(|node| is_for_nodes(&mut Fields::of(node, diagnostics)))
}
