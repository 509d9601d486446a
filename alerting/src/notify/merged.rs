//! Merges a configuration and its fragments into one document, as the Prometheus operator would generate it.

use quorate_yaml::{Key, Node, Value};

use super::config::Fragment;
use super::newer::items;

/// The top-level lists to which a fragment adds entries.
const LISTS: [&str; 3] = ["receivers", "inhibit_rules", "time_intervals"];

/// Inserts the routes of the fragments before the children of the root route, and appends their other parts to the
/// configuration's own.
pub(super) fn with_fragments(mut root: Node, fragments: &[Fragment]) -> Node {
    let mut routes = Vec::new();
    for fragment in fragments {
        // This isn't expected to fail, because each fragment was parsed before it was stored.
        let Ok(parts) = Node::parse(&fragment.text) else {
            continue;
        };
        routes.extend(parts.get("route").cloned());
        for name in LISTS {
            let added = items(&parts, name);
            if !added.is_empty()
                && let Some(list) = list_in(&mut root, name)
            {
                list.extend_from_slice(added);
            }
        }
    }
    if !routes.is_empty()
        && let Some(route) = entry_in(&mut root, "route")
        && let Some(children) = list_in(route, "routes")
    {
        children.splice(..0, routes);
    }
    root
}

/// Returns the list under `name` in a mapping, and adds an empty list if the key is missing or null. Returns `None` if
/// `mapping` isn't a mapping, or if the value isn't a list.
fn list_in<'a>(mapping: &'a mut Node, name: &str) -> Option<&'a mut Vec<Node>> {
    let entry = entry_in(mapping, name)?;
    if matches!(entry.value, Value::Null) {
        entry.value = Value::Sequence(Vec::new());
    }
    match &mut entry.value {
        Value::Sequence(items) => Some(items),
        _ => None,
    }
}

/// Returns the value under `name` in a mapping, adding it as null if it is missing.
fn entry_in<'a>(mapping: &'a mut Node, name: &str) -> Option<&'a mut Node> {
    let Value::Mapping(entries) = &mut mapping.value else {
        return None;
    };
    if !entries.iter().any(|(key, _)| key.name == name) {
        let key = Key {
            line: 1,
            column: 1,
            name: name.to_owned(),
        };
        entries.push((key, Node::parse("null").ok()?));
    }
    let (_, value) = entries.iter_mut().find(|(key, _)| key.name == name)?;
    Some(value)
}

#[cfg(test)]
mod tests {
    use quorate_series::Labels;

    use super::*;
    use crate::notify::{NotifyConfig, mask_for_amtool};

    #[test]
    fn the_merged_text_routes_as_the_configuration_with_its_fragments_does() {
        let fragments = ["a", "b"].map(|name| Fragment {
            name: name.into(),
            text: format!(
                "route: {{receiver: {name}, matchers: [namespace=shop], continue: true}}
receivers: [{{name: {name}, webhook_configs: [{{url: 'http://a.test/token', http_config: {{tls_config: {{cert: token}}}}}}]}}]
inhibit_rules: [{{source_matchers: [a=1], target_matchers: [b=1]}}]"
            ),
        });
        let receivers = |config: &NotifyConfig| {
            let routes = config
                .routes
                .of(&Labels::from_pairs([("namespace", "shop")]).unwrap());
            Vec::from_iter(
                routes
                    .into_iter()
                    .map(|at| config.routes.get(at).unwrap().receiver.clone()),
            )
        };
        for children in ["", ", routes: ", ", routes: [{receiver: all}]"] {
            let own = format!("route: {{receiver: all{children}}}\nreceivers: [{{name: all}}]");
            let shown = mask_for_amtool(&own, &fragments);
            assert!(!shown.contains("token"), "{shown}");
            let merged = NotifyConfig::read_stored(&shown, &[]).unwrap();
            let in_force = NotifyConfig::read_with_fragments(Some(&own), &[], &fragments).unwrap();
            assert_eq!(receivers(&merged), receivers(&in_force), "{shown}");
            assert_eq!(receivers(&merged)[..2], ["a", "b"]);
            assert_eq!((merged.receivers.len(), merged.inhibit_rules.len()), (3, 2));
        }
    }
}
