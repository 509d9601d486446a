//! The parts of a configuration that only Quorate supports, and Alertmanager doesn't.

use quorate_yaml::{Key, Node, Value};

use super::config::TemplateFile;
use super::newer::{entries, items};
use super::render::ACKNOWLEDGE;

const OF_ROUTES: [&str; 2] = ["escalations", "acknowledgement_timeout"];
/// The limit for the total size of the integrations that are copied from fallback receivers. After the limit is
/// reached, further receivers with a schedule get no integrations.
const MAX_COPIED_BYTES: usize = 4 << 20;

/// Converts a configuration to one that Alertmanager accepts. A receiver with a schedule gets the integrations of its
/// fallback.
pub(super) fn without_own_keys(mut root: Node) -> Node {
    let receivers = items(&root, "receivers").to_vec();
    let mut room = MAX_COPIED_BYTES;
    let mut fallback_of = |receiver: &Node| {
        let name = receiver.get("on_call")?.get("fallback")?.text();
        let fallback = receivers
            .iter()
            .find(|other| other.get("name").and_then(Node::text) == name);
        let fallback = fallback.filter(|_| room > 0)?;
        room = room.saturating_sub(quorate_yaml::write(fallback, &|_| None).len());
        Some(fallback)
    };
    if let Value::Mapping(sections) = &mut root.value {
        sections.retain(|(key, _)| key.name != "people");
        for (key, section) in sections {
            match (key.name.as_str(), &mut section.value) {
                ("route", _) => strip_route(section),
                ("receivers", Value::Sequence(all)) => {
                    for receiver in all {
                        let is_integration = |(key, _): &&(Key, Node)| key.name.ends_with("_configs");
                        let borrowed = fallback_of(receiver).map(entries).unwrap_or_default();
                        if let Value::Mapping(own) = &mut receiver.value {
                            own.retain(|entry| {
                                entry.0.name != "on_call" && (borrowed.is_empty() || !is_integration(&entry))
                            });
                            own.extend(borrowed.iter().filter(is_integration).cloned());
                        }
                    }
                }
                _ => {}
            }
        }
    }
    root
}

fn strip_route(route: &mut Node) {
    let Value::Mapping(keys) = &mut route.value else {
        return;
    };
    keys.retain(|(key, _)| !OF_ROUTES.contains(&key.name.as_str()));
    for (key, value) in keys {
        if let ("routes", Value::Sequence(children)) = (key.name.as_str(), &mut value.value) {
            children.iter_mut().for_each(strip_route);
        }
    }
}

/// Returns the first feature in a configuration that releases before format level 7 can't read.
pub fn level_7_feature(text: &str, files: &[TemplateFile]) -> Option<&'static str> {
    fn has_timeout(route: &Node) -> bool {
        route.get("acknowledgement_timeout").is_some() || items(route, "routes").iter().any(has_timeout)
    }
    let root = Node::parse(text).ok()?;
    let has_schedule = |receiver: &Node| receiver.get("on_call").is_some();
    if root.get("people").is_some() || items(&root, "receivers").iter().any(has_schedule) {
        return Some("a schedule");
    }
    if root.get("route").is_some_and(has_timeout) {
        return Some("`acknowledgement_timeout`");
    }
    // Only whole words count as calls, because a field such as `.Annotations.acknowledgeURL` is not a call of the
    // function.
    let calls = |text: &str, name: &str| {
        let actions = text
            .split("{{")
            .skip(1)
            .filter_map(|rest| rest.split("}}").next());
        let mut words = actions
            .flat_map(|action| action.split(|sign: char| sign.is_whitespace() || "()|".contains(sign)));
        words.any(|word| word == name)
    };
    let texts = || files.iter().map(|file| file.text.as_str()).chain([text]);
    ACKNOWLEDGE
        .into_iter()
        .find(|name| texts().any(|text| calls(text, name)))
}
