//! Fragments of a notification configuration. Each `AlertmanagerConfig` resource in Kubernetes is converted to a
//! fragment.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node, Value};

use super::{NotifyConfig, read_intervals, read_receivers};
use crate::notify::inhibit::InhibitRule;
use crate::notify::receivers::{Globals, Report};
use crate::notify::route::Names;

/// A partial configuration: one route, its receivers and time intervals, and inhibition rules. A fragment is added to a
/// full configuration, and uses that configuration's `global` section and templates.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Fragment {
    /// The routes of fragments are tried in the order of their names.
    pub name: String,
    /// The fragment's YAML, which has the keys of a configuration except for `global` and `templates`.
    pub text: String,
}

/// What is wrong with a fragment. The messages have no line and column, because users never see the fragment's text.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FragmentProblems {
    /// The errors. A new fragment that has any is refused.
    pub errors: Vec<String>,
    /// Warnings about settings that are accepted but have no effect.
    pub warnings: Vec<String>,
}

impl FragmentProblems {
    /// Returns problems that consist of a single error.
    pub fn refusal(why: String) -> FragmentProblems {
        let errors = vec![why];
        let warnings = Vec::new();
        FragmentProblems { errors, warnings }
    }
}

impl NotifyConfig {
    /// Adds the fragments, whose routes are tried before the configuration's own. As in a stored configuration, an
    /// error in one part doesn't keep the other parts from working.
    pub(super) fn add_fragments(&mut self, fragments: &[Fragment], globals: &Globals) {
        let mut routes = Vec::new();
        let mut tree_bytes = 0;
        for fragment in fragments {
            let report = Report::default();
            let mut receivers = Vec::new();
            let read = Diagnostics::gather(&fragment.text, |root, _| {
                receivers = receiver_locations(root);
                self.parsed_bytes += root.memory_bytes();
                routes.extend(self.add_fragment(root, globals, &mut tree_bytes, &report));
            });
            report.diagnostics.extend(read.err().unwrap_or_default());
            report.diagnostics.extend(report.rejections.into_sorted());
            let located = |one: Diagnostic| {
                let within = receivers
                    .iter()
                    .find(|(_, location)| location.contains(&(one.line, one.column)));
                within.map_or(one.what.clone(), |(name, _)| {
                    format!("receiver {name:?}: {}", one.what)
                })
            };
            let [errors, warnings] = [report.diagnostics, report.warnings]
                .map(|all| Vec::from_iter(all.into_sorted().into_iter().map(located)));
            if !errors.is_empty() || !warnings.is_empty() {
                let problems = FragmentProblems { errors, warnings };
                self.fragment_problems.insert(fragment.name.clone(), problems);
            }
        }
        self.routes.try_first(routes);
    }

    /// Adds the parts of one fragment, and returns the index of its route.
    fn add_fragment(
        &mut self,
        root: &Node,
        globals: &Globals,
        tree_bytes: &mut usize,
        report: &Report,
    ) -> Option<usize> {
        let diagnostics = &report.diagnostics;
        let mut fields = Fields::of(root, diagnostics);
        let mut schedules = BTreeMap::new();
        let receivers = read_receivers(&mut fields, globals, &mut schedules, report);
        for node in schedules.values() {
            diagnostics.at(node, "a fragment can't have a schedule");
        }
        let intervals = read_intervals(&mut fields);
        let names = Names {
            receivers: receivers.keys().map(String::as_str).collect(),
            intervals: intervals.keys().map(String::as_str).collect(),
        };
        let route = fields.take("route");
        let route = route.and_then(|route| self.routes.read_child(route, &names, diagnostics, tree_bytes));
        let rules = fields.list("inhibit_rules").iter();
        self.inhibit_rules
            .extend(rules.map(|rule| InhibitRule::read(rule, diagnostics)));
        fields.finish();
        let taken = add_new(&mut self.receivers, receivers).into_iter();
        for name in taken.chain(add_new(&mut self.intervals, intervals)) {
            diagnostics.at(
                root,
                format!("the notification configuration has the name {name:?} already"),
            );
            self.shared_names.push(name);
        }
        route
    }
}

/// Returns the name of each receiver, and the range of lines and columns from its start to its last value.
fn receiver_locations(root: &Node) -> Vec<(String, RangeInclusive<(u64, u64)>)> {
    fn end(node: &Node) -> (u64, u64) {
        let last = match &node.value {
            Value::Sequence(items) => items.last(),
            Value::Mapping(entries) => entries.last().map(|(_, value)| value),
            Value::Null | Value::Scalar(_) => None,
        };
        last.map_or((node.line, node.column), end)
    }
    let Some(Value::Sequence(receivers)) = root.get("receivers").map(|all| &all.value) else {
        return Vec::new();
    };
    let location = |node: &Node| {
        Some((
            node.get("name")?.text()?.to_owned(),
            (node.line, node.column)..=end(node),
        ))
    };
    receivers.iter().filter_map(location).collect()
}

/// Adds the entries of `new` whose names are free. Returns the names that `all` already has, whose entries stay
/// unchanged.
fn add_new<T>(all: &mut BTreeMap<String, T>, new: BTreeMap<String, T>) -> Vec<String> {
    let (taken, free): (Vec<_>, Vec<_>) = new.into_iter().partition(|(name, _)| all.contains_key(name));
    all.extend(free);
    taken.into_iter().map(|(name, _)| name).collect()
}

#[cfg(test)]
mod tests {
    use quorate_series::Labels;

    use super::*;

    const OWN: &str = "
global: {slack_api_url: 'http://slack.test/hook'}
route: {receiver: all, group_wait: 7s, routes: [{receiver: db, matchers: [team=db]}]}
receivers: [{name: all}, {name: db}]";

    fn fragment(name: &str, integrations: &str) -> Fragment {
        let route = format!("{{receiver: {name}, matchers: [namespace=shop], continue: true}}");
        Fragment {
            name: name.into(),
            text: format!("{{route: {route}, receivers: [{{name: {name}, {integrations}}}]}}"),
        }
    }

    fn receivers(config: &NotifyConfig, labels: &[(&str, &str)]) -> Vec<String> {
        let routes = config
            .routes
            .of(&Labels::from_pairs(labels.iter().copied()).unwrap());
        let receiver = |at| config.routes.get(at).unwrap().receiver.clone();
        routes.into_iter().map(receiver).collect()
    }

    #[test]
    fn the_routes_of_fragments_come_first_and_inherit_from_the_configuration() {
        let fragments = ["a", "b"].map(|name| fragment(name, "slack_configs: [{channel: c}]"));
        let config = NotifyConfig::read_with_fragments(Some(OWN), &[], &fragments).unwrap();
        assert_eq!(config.fragment_problems, BTreeMap::new());
        let shop = ("namespace", "shop");
        assert_eq!(receivers(&config, &[shop, ("team", "db")]), ["a", "b", "db"]);
        assert_eq!(receivers(&config, &[shop]), ["a", "b"]);
        assert_eq!(receivers(&config, &[("namespace", "pay")]), ["all"]);
        assert!(config.routes.iter().all(|route| route.group_wait_ms == 7_000));
    }

    #[test]
    fn an_error_is_its_fragments_alone() {
        let mut fragments = vec![
            fragment("db", "webhook_configs: [{url: 'http://a.test'}]"),
            fragment("good", "webhook_configs: [{url: 'http://a.test'}]"),
            fragment("no-url", "webhook_configs: [{max_alerts: 1}]"),
        ];
        for (name, text) in [
            ("other-receiver", "route: {receiver: all}"),
            ("syntax", "route: ["),
        ] {
            let name = name.into();
            let text = text.into();
            fragments.push(Fragment { name, text });
        }
        let config = NotifyConfig::read_with_fragments(Some(OWN), &[], &fragments).unwrap();
        let refused = Vec::from_iter(config.fragment_problems.keys());
        assert_eq!(refused, ["db", "no-url", "other-receiver", "syntax"]);
        let error = &config.fragment_problems["no-url"].errors[0];
        assert!(error.starts_with("receiver \"no-url\": "), "{error}");
        assert_eq!(["db", "good"].map(|name| config.integrations(name).len()), [0, 1]);
    }

    #[test]
    fn what_has_no_effect_is_a_warning() {
        let sns = fragment(
            "a",
            "sns_configs: [{topic_arn: 'arn:aws:sns:eu-west-1:1:t', sigv4: {region: eu-west-1}}]",
        );
        let problems = NotifyConfig::read_with_fragments(None, &[], &[sns])
            .unwrap()
            .fragment_problems;
        assert!(problems["a"].errors.is_empty() && problems["a"].warnings[0].contains("sigv4.access_key"));
    }

    #[test]
    fn fragments_need_no_configuration() {
        let config = NotifyConfig::read_with_fragments(None, &[], &[fragment("a", "")]).unwrap();
        assert_eq!(receivers(&config, &[("namespace", "shop")]), ["a"]);
    }
}
