//! Puts the stored secrets back into a configuration that was read with masks, edited, and sent again.
//!
//! Whoever may edit a configuration may not read its secrets. So a secret is kept only while it is sent to the same place, by
//! the same proxy and with the same check of certificates.

use std::collections::{BTreeMap, BTreeSet};

use quorate_yaml::{Diagnostic, Node, Value};

use super::mask::{Hide, MASK, MASKED_URL, Replaced, has_mask, parse, write_all};
use super::newer::{entries, items};

/// Addresses that are only shown in a notification.
const SHOWN_URLS: [&str; 5] = ["avatar_url", "client_url", "icon_url", "image_url", "thumb_url"];
/// How the keys end that decide who gets a request, or who can read it.
const DESTINATIONS: [&str; 9] = [
    "url",
    "smarthost",
    "endpoint",
    "region",
    "require_tls",
    "force_implicit_tls",
    "follow_redirects",
    "no_proxy",
    "proxy_from_environment",
];
/// The values that a client may add or leave out, because they are the defaults.
const DEFAULTS: [(&str, &str); 4] = [
    ("insecure_skip_verify", "false"),
    ("follow_redirects", "true"),
    ("proxy_from_environment", "false"),
    ("smtp_require_tls", "true"),
];

/// The scalars of an integration or of a section, by their paths.
struct Unit<'a> {
    node: &'a Node,
    leaves: BTreeMap<String, Leaf<'a>>,
}

struct Leaf<'a> {
    node: &'a Node,
    text: &'a str,
    is_secret: bool,
}

/// Paths with their values.
type Settings<'a> = BTreeSet<(String, &'a str)>;

impl<'a> Unit<'a> {
    fn new(node: &'a Node, hide: Hide) -> Unit<'a> {
        let (mut leaves, mut left) = (BTreeMap::new(), vec![(String::new(), node, hide)]);
        while let Some((path, node, hide)) = left.pop() {
            match &node.value {
                Value::Mapping(entries) => left.extend(entries.iter().map(|(key, value)| {
                    // A key may have a slash, and must not pass for a path then.
                    let name = key.name.replace('/', "\\");
                    (format!("{path}/{name}"), value, hide.below(&key.name, value))
                })),
                Value::Sequence(items) => {
                    left.extend(
                        items
                            .iter()
                            .enumerate()
                            .map(|(at, item)| (format!("{path}/{at}"), item, hide)),
                    );
                }
                _ => {
                    let is_secret = matches!(hide, Hide::All(_));
                    let text = node.text().filter(|text| !text.is_empty());
                    leaves.extend(text.map(|text| {
                        (
                            path,
                            Leaf {
                                node,
                                text,
                                is_secret,
                            },
                        )
                    }));
                }
            }
        }
        Unit { node, leaves }
    }

    fn masks(&self) -> impl Iterator<Item = (&String, &Leaf<'a>)> {
        let is_mask = |leaf: &Leaf<'_>| [MASK, MASKED_URL].contains(&leaf.text);
        self.leaves.iter().filter(move |(_, leaf)| is_mask(leaf))
    }

    /// What an editor sees of a stored unit, and what stays of it if it is sent back unchanged.
    fn appearance(&self) -> Settings<'a> {
        let is_hidden = |leaf: &Leaf<'_>| leaf.is_secret || has_mask(leaf.text);
        let leaves = self
            .leaves
            .iter()
            .filter(|(path, leaf)| !is_default(path, leaf.text));
        leaves
            .map(|(path, leaf)| (path.clone(), if is_hidden(leaf) { MASK } else { leaf.text }))
            .collect()
    }

    /// The settings below `prefix` that decide where its requests go.
    fn destination(&self, prefix: &str, replaced: &Replaced<'a>) -> Settings<'a> {
        let leaves = self
            .leaves
            .iter()
            .filter(|(path, _)| path.starts_with(prefix) && is_destination(path));
        let text = |leaf: &Leaf<'a>| *replaced.get(&std::ptr::from_ref(leaf.node)).unwrap_or(&leaf.text);
        let settings = leaves.map(|(path, leaf)| (path.clone(), text(leaf)));
        settings.filter(|(path, text)| !is_default(path, text)).collect()
    }

    /// Replaces its masks by the secrets that `old` has at the same paths.
    fn take_secrets(&self, old: &Unit<'a>, replaced: &mut Replaced<'a>) -> Result<(), Diagnostic> {
        for (path, mask) in self.masks() {
            let secret = old.leaves.get(path).filter(|leaf| leaf.is_secret);
            replaced.insert(
                mask.node,
                secret.ok_or_else(|| refusal(mask.node, NOT_STORED))?.text,
            );
        }
        Ok(())
    }

    /// The same, if they go to the same place.
    fn restore(&self, old: &Unit<'a>, replaced: &mut Replaced<'a>) -> Result<(), Diagnostic> {
        self.take_secrets(old, replaced)?;
        match self.masks().next() {
            Some((_, mask)) if self.destination("", replaced) != old.destination("", replaced) => {
                Err(refusal(mask.node, MOVED))
            }
            _ => Ok(()),
        }
    }
}

const NOT_STORED: &str = "no secret is stored in this place";
const MOVED: &str =
    "an address, a proxy or a setting of TLS has changed, so the stored secret would go elsewhere";
const AMBIGUOUS: &str = "it is not clear which of the stored integrations this is";

fn refusal(node: &Node, why: &str) -> Diagnostic {
    Diagnostic {
        line: node.line,
        column: node.column,
        what: format!("a value reads {MASK}, but {why}; write the secret itself"),
    }
}

fn last_key(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn is_destination(path: &str) -> bool {
    let is_shown = SHOWN_URLS.contains(&last_key(path)) || path.starts_with("/actions/");
    path.contains("tls_config/") || (!is_shown && DESTINATIONS.iter().any(|end| path.ends_with(end)))
}

fn is_default(path: &str, text: &str) -> bool {
    DEFAULTS.contains(&(last_key(path), text))
}

/// The integrations of each receiver, by the key of their kind.
type Receivers<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Vec<Unit<'a>>>>;

fn receivers_of(root: &Node) -> Receivers<'_> {
    let mut all = Receivers::new();
    for receiver in items(root, "receivers") {
        let kinds = all
            .entry(receiver.get("name").and_then(Node::text).unwrap_or_default())
            .or_default();
        for (key, _) in entries(receiver) {
            let units = items(receiver, &key.name)
                .iter()
                .map(|item| Unit::new(item, Hide::Secrets));
            kinds.entry(&key.name).or_insert_with(|| units.collect());
        }
    }
    all
}

/// Restores the integrations of one kind in one receiver. They have no names, so they are known by their order and looks.
fn restore_integrations<'a>(
    new: &[Unit<'a>],
    old: &[Unit<'a>],
    replaced: &mut Replaced<'a>,
) -> Result<(), Diagnostic> {
    let masked = Vec::from_iter(new.iter().filter(|unit| unit.masks().next().is_some()));
    let old = Vec::from_iter(
        old.iter()
            .filter(|unit| unit.leaves.values().any(|leaf| leaf.is_secret)),
    );
    let mut by_looks = BTreeMap::<_, Vec<usize>>::new();
    for (at, unit) in old.iter().enumerate() {
        by_looks.entry(unit.appearance()).or_default().push(at);
    }
    let alike = Vec::from_iter(
        masked
            .iter()
            .map(|unit| by_looks.get(&unit.appearance()).map_or(&[][..], Vec::as_slice)),
    );
    // One that looks like another may have been edited. If two do, they may as well have changed places.
    let is_moved = |(at, alike): &(usize, &&[usize])| !alike.is_empty() && alike.binary_search(at).is_err();
    let is_in_order = masked.len() == old.len() && alike.iter().enumerate().filter(is_moved).count() < 2;
    for (at, unit) in masked.iter().enumerate() {
        let stored = match alike[at] {
            _ if old.is_empty() => return Err(refusal(unit.node, NOT_STORED)),
            _ if is_in_order => at,
            _ if old.len() == 1 => 0,
            [only] if masked.len() != old.len() => *only,
            _ => return Err(refusal(unit.node, AMBIGUOUS)),
        };
        unit.restore(old[stored], replaced)?;
    }
    Ok(())
}

/// What the keys of `global` begin with that apply to a kind of integration.
fn service_of(key: &str) -> &str {
    match key.split('_').next().unwrap_or_default() {
        "email" => "smtp",
        service => service,
    }
}

/// A configuration, as far as it has secrets that are used.
struct Config<'a> {
    global: Unit<'a>,
    receivers: Receivers<'a>,
}

impl<'a> Config<'a> {
    fn new(root: &'a Node) -> Config<'a> {
        let global = match root.get("global") {
            Some(global) => Unit::new(global, Hide::Secrets),
            None => Unit {
                node: root,
                leaves: BTreeMap::new(),
            },
        };
        Config {
            global,
            receivers: receivers_of(root),
        }
    }

    /// The global settings that decide where the requests of a service go.
    fn global_destination(&self, service: &str, replaced: &Replaced<'a>) -> Settings<'a> {
        let mut settings = self.global.destination(&format!("/{service}_"), replaced);
        settings.extend(self.global.destination("/http_config/", replaced));
        settings
    }

    /// Where the integrations send their requests that may inherit a key of `global`.
    fn heirs(&self, key: &str, replaced: &Replaced<'a>) -> BTreeSet<Settings<'a>> {
        let mut found = BTreeSet::new();
        for (kind, units) in self.receivers.values().flatten() {
            let inherits = |unit: &&Unit<'_>| match key {
                "http_config" => unit.node.get(key).is_none_or(|own| entries(own).is_empty()),
                _ => service_of(key) == service_of(kind),
            };
            for unit in units.iter().filter(inherits) {
                let mut settings = unit.destination("", replaced);
                settings.extend(self.global_destination(service_of(kind), replaced));
                found.insert(settings);
            }
        }
        found
    }

    fn restore(&self, old: &Config<'a>, replaced: &mut Replaced<'a>) -> Result<(), Diagnostic> {
        self.global.take_secrets(&old.global, replaced)?;
        let gone = Vec::from_iter(
            old.receivers
                .iter()
                .filter(|(name, _)| !self.receivers.contains_key(*name)),
        );
        let renamed = gone.first().filter(|_| gone.len() == 1).map(|(_, kinds)| *kinds);
        for (name, kinds) in &self.receivers {
            for (kind, units) in kinds {
                let Some((_, mask)) = units.iter().flat_map(Unit::masks).next() else {
                    continue;
                };
                let stored = old
                    .receivers
                    .get(name)
                    .or(renamed)
                    .and_then(|kinds| kinds.get(kind));
                restore_integrations(units, stored.map_or(&[], Vec::as_slice), replaced)?;
                if self.global_destination(service_of(kind), replaced)
                    != old.global_destination(service_of(kind), replaced)
                {
                    return Err(refusal(mask.node, MOVED));
                }
            }
        }
        let masks = self
            .global
            .masks()
            .map(|(path, mask)| (path.split('/').nth(1).unwrap_or_default(), mask));
        for (key, mask) in BTreeMap::from_iter(masks) {
            let mut known = old.heirs(key, replaced);
            known.insert(old.global_destination(service_of(key), replaced));
            // Without an heir, a new address could otherwise be stored first and be used by the next edit.
            let own = self.global_destination(service_of(key), replaced);
            if own != old.global_destination(service_of(key), replaced)
                || !self.heirs(key, replaced).is_subset(&known)
            {
                return Err(refusal(mask.node, MOVED));
            }
        }
        Ok(())
    }
}

/// The configuration `text` with the secrets of the `stored` one in place of its masks.
pub fn restore_secrets(text: &str, stored: &str) -> Result<String, Diagnostic> {
    let (root, old_root) = (parse(text)?, parse(stored)?);
    let mut replaced = Replaced::new();
    Config::new(&root).restore(&Config::new(&old_root), &mut replaced)?;
    for (key, section) in entries(&root) {
        let hide = Hide::at_root(&key.name, Hide::Nothing);
        if let Some(old) = old_root
            .get(&key.name)
            .filter(|_| matches!(hide, Hide::SecretsAndHeaders))
        {
            Unit::new(section, hide).restore(&Unit::new(old, hide), &mut replaced)?;
        }
    }
    let all = Unit::new(&root, Hide::Nothing).leaves;
    let is_left =
        |leaf: &&Leaf<'_>| has_mask(leaf.text) && !replaced.contains_key(&std::ptr::from_ref(leaf.node));
    match all.values().find(is_left) {
        Some(leaf) => Err(refusal(leaf.node, NOT_STORED)),
        None => Ok(write_all(&root, |_| Hide::Nothing, &replaced)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::mask_secrets;
    use super::*;

    const STORED: &str =
        "global: {smtp_smarthost: 'mail:25', smtp_auth_password: hunter2, opsgenie_api_key: genie}
route: {receiver: desk, group_wait: 45s}
receivers:
- name: desk
  webhook_configs: [{url: 'http://a/one', max_alerts: 1}, {url: 'http://a/two', max_alerts: 2}]
  email_configs: [{to: a@example.org}]
- name: pager
  pagerduty_configs: [{routing_key: '0123', url: 'https://pager/v2'}]
  opsgenie_configs: [{message: m}]
";

    /// The secrets that the stored configuration has after an edit of its masked form, in their order.
    fn after(edits: &[(&str, &str)]) -> Result<String, String> {
        let mut text = mask_secrets(STORED);
        for (old, new) in edits {
            assert!(text.contains(old), "{old} is not in {text}");
            text = text.replacen(old, new, 1);
        }
        let restored = restore_secrets(&text, STORED).map_err(|diagnostic| diagnostic.what)?;
        let secrets = ["hunter2", "genie\"", "a/one", "a/two", "0123", "pager/v2"].into_iter();
        let found = BTreeMap::from_iter(secrets.filter_map(|secret| Some((restored.find(secret)?, secret))));
        Ok(Vec::from_iter(found.into_values()).join(" "))
    }

    #[test]
    fn a_mask_keeps_its_secret_through_other_changes() {
        let all = "hunter2 genie\" a/one a/two 0123 pager/v2";
        for edit in [
            ("45s", "20s"),
            ("a@example.org", "b@example.org"),
            ("max_alerts: 1", "max_alerts: 2"),
            ("name: \"pager\"", "name: phone"),
            ("max_alerts: 2", "max_alerts: 2\n      - url: http://new/"),
            (
                "max_alerts: 2",
                "http_config: {follow_redirects: true, tls_config: {insecure_skip_verify: false}}",
            ),
        ] {
            assert_eq!(after(&[edit]).as_deref(), Ok(all), "{edit:?}");
        }
        let first = "- url: \"<secret>\"\n        max_alerts: 1\n      ";
        assert_eq!(after(&[(first, "")]), Ok(all.replace("a/one ", "")));
    }

    #[test]
    fn no_edit_sends_a_secret_elsewhere() {
        for edit in [
            ("mail:25", "evil:25"),
            ("smtp_smarthost", "pagerduty_url: http://evil/\n  smtp_smarthost"),
            ("to: ", "smarthost: 'evil:25'\n        to: "),
            ("to: ", "require_tls: false\n        to: "),
            ("message: ", "api_url: http://evil/\n        message: "),
            (
                "smtp_smarthost",
                "http_config: {proxy_url: 'http://evil/'}\n  smtp_smarthost",
            ),
            ("max_alerts: 1", "http_config: {proxy_url: 'http://evil/'}"),
            (
                "max_alerts: 1",
                "http_config: {tls_config: {insecure_skip_verify: true}}",
            ),
            (
                "routing_key: \"<secret>\"\n        url: ",
                "routing_key: <secret>\n        url: http://evil/ # ",
            ),
        ] {
            assert!(after(&[edit]).unwrap_err().contains(MOVED), "{edit:?}");
        }
    }

    #[test]
    fn a_mask_without_one_stored_secret_is_refused() {
        for (edits, why) in [
            (&[("a@example.org", "<secret>")][..], NOT_STORED),
            (&[("a@example.org", "a<secret>")], NOT_STORED),
            (&[("routing_key", "service_key")], NOT_STORED),
            (
                &[
                    ("max_alerts: 2", "max_alerts:  1"),
                    ("max_alerts: 1", "max_alerts: 2"),
                ],
                AMBIGUOUS,
            ),
            (
                &[("max_alerts: 2", "max_alerts: 3\n      - url: <secret>")],
                AMBIGUOUS,
            ),
        ] {
            assert!(after(edits).unwrap_err().contains(why), "{edits:?}");
        }
        assert!(
            restore_secrets(&mask_secrets(STORED), "")
                .unwrap_err()
                .what
                .contains(NOT_STORED)
        );
    }
}
