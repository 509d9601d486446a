//! Puts the stored secrets back into a configuration that was read with masks, edited, and sent again.
//!
//! Permission to edit a configuration doesn't include permission to read its secrets. So a secret is restored only if
//! it still goes to the same destination, through the same proxy and with the same certificate checks.

use std::collections::{BTreeMap, BTreeSet};

use quorate_yaml::{Diagnostic, Node, Value};

use super::mask::{Hide, MASKED_URL, Replaced, has_mask, id_of_mask, named_mask, parse, write_all};
use super::newer::{entries, items};
use super::origin::with_origin_of;
use super::receivers::MASK;
use super::secret_ids::{Location, SecretIds, comment_of};

/// The keys of URLs that are only shown in a notification. No request goes to them.
const SHOWN_URLS: [&str; 5] = ["avatar_url", "client_url", "icon_url", "image_url", "thumb_url"];
/// The keys that hold the content of a notification. The user chooses the keys below them.
const CONTENTS: [&str; 7] = [
    "actions",
    "attachments",
    "attributes",
    "details",
    "fields",
    "payload",
    "props",
];
/// The suffixes of the keys that decide where a request goes, who can read it, or whether it carries a password.
const DESTINATIONS: [&str; 10] = [
    "auth_username",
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
/// Keys with their default values. Adding or removing such a pair doesn't count as a change.
const DEFAULTS: [(&str, &str); 5] = [
    ("require_tls", "true"),
    ("insecure_skip_verify", "false"),
    ("follow_redirects", "true"),
    ("proxy_from_environment", "false"),
    ("smtp_require_tls", "true"),
];

/// The settings of `global` that an integration can override. Each pair has the path in `global` and the integration's
/// key. An override replaces the whole setting, even if the override is empty.
const SECTIONS: [(&str, &str); 3] = [
    ("/smtp_require_tls", "require_tls"),
    ("/http_config/", "http_config"),
    ("/smtp_tls_config/", "tls_config"),
];
/// A special id in a named mask. It marks a secret that a user typed in, but that was discarded when the configuration
/// was saved as a draft.
const FORGOTTEN: &str = "0";
/// The maximum total size of the paths of all values in a configuration, such as `/http_config/proxy_url`. The limit is
/// needed because a long key is repeated in the path of every value below it.
const MAX_PATH_BYTES: usize = 32 << 20;
/// The maximum number of values in `global`. It needs a limit because `global` is compared again for each kind of
/// integration in each receiver.
const MAX_GLOBAL_VALUES: usize = 500;

/// An integration or a section of the configuration, with its scalars keyed by their paths.
struct Unit<'a> {
    node: &'a Node,
    leaves: BTreeMap<String, Leaf<'a>>,
}

struct Leaf<'a> {
    node: &'a Node,
    text: &'a str,
    /// The mask that is shown instead of the value, if the value is a secret.
    mask: Option<&'static str>,
}

impl Leaf<'_> {
    fn is_secret(&self) -> bool {
        self.mask.is_some()
    }

    fn is_mask(&self) -> bool {
        [MASK, MASKED_URL].contains(&self.text) || id_of_mask(self.text).is_some()
    }
}

/// Paths with their values.
type Settings<'a> = BTreeSet<(String, &'a str)>;

impl<'a> Unit<'a> {
    fn new(node: &'a Node, hide: Hide) -> Unit<'a> {
        let mut leaves = BTreeMap::new();
        let mut left = vec![(String::new(), node, hide)];
        while let Some((path, node, hide)) = left.pop() {
            match &node.value {
                Value::Mapping(entries) => left.extend(entries.iter().map(|(key, value)| {
                    // A slash in a key is replaced, so that the key can't be mistaken for a path.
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
                    let mask = match hide {
                        Hide::All(mask) => Some(mask),
                        _ => None,
                    };
                    let text = node.text().filter(|text| !text.is_empty());
                    leaves.extend(text.map(|text| (path, Leaf { node, text, mask })));
                }
            }
        }
        Unit { node, leaves }
    }

    fn masks(&self) -> impl Iterator<Item = (&String, &Leaf<'a>)> {
        self.leaves.iter().filter(|(_, leaf)| leaf.is_mask())
    }

    /// Returns the id of the stored integration that the unit's masks name, if any of them names one. Fails if the
    /// masks name several integrations, or if a mask has the id `FORGOTTEN`.
    fn named_id(&self) -> Result<Option<&'a str>, Diagnostic> {
        if let Some((_, mask)) = self
            .masks()
            .find(|(_, leaf)| id_of_mask(leaf.text) == Some(FORGOTTEN))
        {
            return Err(refusal(mask.node, NOT_KEPT));
        }
        let ids = BTreeSet::from_iter(self.masks().filter_map(|(_, leaf)| id_of_mask(leaf.text)));
        match ids.len() {
            0 | 1 => Ok(ids.first().copied()),
            _ => Err(refusal(self.node, MIXED)),
        }
    }

    /// Returns the id that the unit keeps in the next revision. The unit keeps its id only if all of its secrets are
    /// masks, which means that the user typed in no new secret.
    fn kept_id(&self) -> Option<&'a str> {
        let mut secrets = self.leaves.values().filter(|leaf| leaf.is_secret());
        let has_typed = secrets.any(|leaf| !leaf.is_mask());
        self.named_id().ok()?.filter(|_| !has_typed)
    }

    /// Returns the settings as a user who edits them sees them, with secrets masked and defaults left out. The result
    /// is the same for a stored unit and for one that is sent back unchanged.
    fn appearance(&self) -> Settings<'a> {
        let is_hidden = |leaf: &Leaf<'_>| leaf.is_secret() || has_mask(leaf.text);
        let leaves = self
            .leaves
            .iter()
            .filter(|(path, leaf)| !is_default(path, leaf.text));
        leaves
            .map(|(path, leaf)| (path.clone(), if is_hidden(leaf) { MASK } else { leaf.text }))
            .collect()
    }

    /// Returns the settings below `prefix` that decide where the unit's requests go.
    fn destination(&self, prefix: &str, replaced: &Replaced<'a>) -> Settings<'a> {
        let leaves = self
            .leaves
            .iter()
            .filter(|(path, _)| path.starts_with(prefix) && is_destination(path));
        let text = |leaf: &Leaf<'a>| *replaced.get(&std::ptr::from_ref(leaf.node)).unwrap_or(&leaf.text);
        let settings = leaves.map(|(path, leaf)| (path.clone(), text(leaf)));
        settings.filter(|(path, text)| !is_default(path, text)).collect()
    }

    /// Replaces the unit's masks by the secrets that `old` has at the same paths.
    fn take_secrets(&self, old: &Unit<'a>, replaced: &mut Replaced<'a>) -> Result<(), Diagnostic> {
        for (path, mask) in self.masks() {
            if id_of_mask(mask.text) == Some(FORGOTTEN) {
                return Err(refusal(mask.node, NOT_KEPT));
            }
            let secret = old.leaves.get(path).filter(|leaf| leaf.is_secret());
            replaced.insert(
                mask.node,
                secret.ok_or_else(|| refusal(mask.node, NOT_STORED))?.text,
            );
        }
        Ok(())
    }

    /// Like `take_secrets`, but fails if the destination of the secrets differs from that in `old`, or if a template
    /// chooses the host.
    fn restore(&self, old: &Unit<'a>, replaced: &mut Replaced<'a>) -> Result<(), Diagnostic> {
        self.take_secrets(old, replaced)?;
        let destination = self.destination("", replaced);
        match self.masks().next() {
            Some((_, mask)) if destination != old.destination("", replaced) => Err(refusal(mask.node, MOVED)),
            Some((_, mask)) if has_templated_host(&destination) => Err(refusal(mask.node, TEMPLATED)),
            _ => Ok(()),
        }
    }

    /// Whether an integration of this kind uses a key of `global`, because it doesn't set that key itself.
    fn inherits(&self, kind: &str, key: &str) -> bool {
        let own: &[&str] = match key.split_once('_') {
            Some(("http", "config")) => return section(self.node, key).is_none(),
            Some((service, _)) if service != service_of(kind) => return false,
            Some(("slack", _)) => &["api_url", "app_token"],
            Some((_, own)) => &[own],
            None => &[],
        };
        let mut paths = own
            .iter()
            .flat_map(|own| [format!("/{own}"), format!("/{own}_file")]);
        !paths.any(|path| self.leaves.contains_key(&path))
    }
}

const NOT_STORED: &str = "no secret is stored in this place";
const MOVED: &str =
    "an address, a proxy or a setting of TLS has changed, so the stored secret would go elsewhere";
const TEMPLATED: &str = "a template decides on the host that the stored secret would go to";
const TOO_LARGE: &str = "the configuration has too many or too long keys to find the stored secrets";
const NOT_KEPT: &str = "it stands for a new secret, which the draft has not kept";
const REPLACED: &str = "the stored secret that it stood for has been replaced or removed";
const MIXED: &str = "the masks of this integration are those of several stored ones";
const AMBIGUOUS: &str = "it is not clear which of the stored integrations this is";

fn refusal(node: &Node, why: &str) -> Diagnostic {
    Diagnostic {
        line: node.line,
        column: node.column,
        what: format!("a value reads {MASK}, but {why}; write the secret itself"),
    }
}

fn section<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    node.get(key).filter(|own| !matches!(own.value, Value::Null))
}

/// Whether a template chooses the host of a destination. A stored secret must not be sent to such a host, because a
/// user could redirect the secret by editing the templates, or the alerts that the templates read.
fn has_templated_host(destination: &Settings<'_>) -> bool {
    let has_host = |start: &str| {
        start
            .split_once("://")
            .is_some_and(|(_, rest)| rest.contains(['/', '?']))
    };
    let mut starts = destination
        .iter()
        .filter_map(|(_, text)| Some(text.split_once("{{")?.0));
    starts.any(|start| !has_host(start))
}

/// Parses a configuration, and fails if the paths of its values would be too large in total.
fn parse_bounded(text: &str) -> Result<Node, Diagnostic> {
    let root = parse(text)?;
    let mut bytes = 0;
    let mut left = vec![(0, &root)];
    while let Some((path, node)) = left.pop() {
        bytes += path;
        match &node.value {
            _ if bytes > MAX_PATH_BYTES => return Err(refusal(&root, TOO_LARGE)),
            Value::Mapping(all) => {
                left.extend(all.iter().map(|(key, value)| (path + 1 + key.name.len(), value)))
            }
            Value::Sequence(all) => left.extend(all.iter().map(|item| (path + "/99999".len(), item))),
            Value::Null | Value::Scalar(_) => {}
        }
    }
    Ok(root)
}

fn first_key(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or_default()
}

fn last_key(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn is_destination(path: &str) -> bool {
    let is_shown = SHOWN_URLS.contains(&last_key(path)) || CONTENTS.contains(&first_key(path));
    path.contains("tls_config/") || (!is_shown && DESTINATIONS.iter().any(|end| path.ends_with(end)))
}

fn is_default(path: &str, text: &str) -> bool {
    DEFAULTS.contains(&(last_key(path), text))
}

/// The integrations, keyed by the name of their receiver and then by their section, such as `slack_configs`.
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

/// Returns the integrations of all receivers, each with its location.
fn with_locations<'a, 'b>(receivers: &'b Receivers<'a>) -> Vec<(Location<'a>, &'b Unit<'a>)> {
    let mut all = Vec::new();
    for (&receiver, kinds) in receivers {
        for (&kind, units) in kinds {
            for (index, unit) in units.iter().enumerate() {
                all.push((
                    Location {
                        receiver,
                        kind,
                        index,
                    },
                    unit,
                ));
            }
        }
    }
    all
}

/// Restores the plain masks in one receiver's integrations of one kind. The integrations are matched to the stored ones
/// by their order and their visible settings.
fn restore_integrations<'a>(
    masked: &[&Unit<'a>],
    old: &[Unit<'a>],
    replaced: &mut Replaced<'a>,
) -> Result<(), Diagnostic> {
    let old = Vec::from_iter(
        old.iter()
            .filter(|unit| unit.leaves.values().any(|leaf| leaf.is_secret())),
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
    // If only one integration looks like a stored integration at another position, it may just have been edited, so
    // matching by position is safe. If two or more look that way, they may have been swapped, so they can't be matched
    // by position.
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

/// Returns the prefix of the keys in `global` that apply to a kind of integration.
fn service_of(key: &str) -> &str {
    match key.split('_').next().unwrap_or_default() {
        "email" => "smtp",
        service => service,
    }
}

/// The parts of a configuration that hold the secrets for notifications: `global` and the receivers.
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
        let mut receivers = receivers_of(root);
        for (prefix, key) in SECTIONS {
            if global.destination(prefix, &Replaced::new()).is_empty() {
                continue;
            }
            // An integration's own section replaces the global proxy or CA. So the mere presence of such a section is
            // recorded as a TLS setting, which makes it part of the destination.
            for unit in receivers.values_mut().flat_map(BTreeMap::values_mut).flatten() {
                let own = section(unit.node, key).map(|node| Leaf {
                    node,
                    text: key,
                    mask: None,
                });
                unit.leaves
                    .extend(own.map(|own| (format!("/{key}/tls_config/"), own)));
            }
        }
        Config { global, receivers }
    }

    /// The global settings that decide where the requests of a service go.
    fn global_destination(&self, service: &str, replaced: &Replaced<'a>) -> Settings<'a> {
        let mut settings = self.global.destination(&format!("/{service}_"), replaced);
        settings.extend(self.global.destination("/http_config/", replaced));
        settings
    }

    /// Finds the integrations that inherit a key of `global`. For each integration, returns its service and the
    /// destination settings that it sets itself.
    fn heirs(&self, key: &str, replaced: &Replaced<'a>) -> BTreeSet<(&'a str, Settings<'a>)> {
        let mut found = BTreeSet::new();
        for (&kind, units) in self.receivers.values().flatten() {
            let heirs = units.iter().filter(|unit| unit.inherits(kind, key));
            found.extend(heirs.map(|unit| (service_of(kind), unit.destination("", replaced))));
        }
        found
    }

    fn restore(
        &self,
        old: &Config<'a>,
        ids: &SecretIds<'_>,
        replaced: &mut Replaced<'a>,
    ) -> Result<(), Diagnostic> {
        if self.global.leaves.len() > MAX_GLOBAL_VALUES {
            return Err(refusal(self.global.node, TOO_LARGE));
        }
        self.global.take_secrets(&old.global, replaced)?;
        let stored = Stored::of(old, ids, self);
        for (name, kinds) in &self.receivers {
            for (kind, units) in kinds {
                let Some((_, mask)) = units.iter().flat_map(Unit::masks).next() else {
                    continue;
                };
                stored
                    .restore((name, kind), units, replaced)
                    .map_err(|refused| Diagnostic {
                        what: format!("in `{kind}` of the receiver {name:?}: {}", refused.what),
                        ..refused
                    })?;
                if self.global_destination(service_of(kind), replaced)
                    != old.global_destination(service_of(kind), replaced)
                {
                    return Err(refusal(mask.node, MOVED));
                }
            }
        }
        let masks = self.global.masks().map(|(path, mask)| (first_key(path), mask));
        for (key, mask) in BTreeMap::from_iter(masks) {
            let heirs = self.heirs(key, replaced);
            let known = old.heirs(key, replaced);
            // The service that the key belongs to is checked even if no integration inherits the key. Otherwise one
            // edit could store a new address, and the next edit could add an integration that sends the secret there.
            let services = BTreeSet::from_iter(heirs.iter().map(|heir| heir.0).chain([service_of(key)]));
            let is_moved = |service| {
                self.global_destination(service, replaced) != old.global_destination(service, replaced)
            };
            // An integration that newly inherits the key is safe if it sets no destination itself, because it then
            // sends to the address that its service already had.
            let is_known = |heir: &(&'a str, Settings<'a>)| {
                known.contains(heir) || (heir.1.is_empty() && heir.0 == service_of(key))
            };
            if services.into_iter().any(is_moved) || !heirs.iter().all(is_known) {
                return Err(refusal(mask.node, MOVED));
            }
            if heirs.iter().any(|heir| has_templated_host(&heir.1)) {
                return Err(refusal(mask.node, TEMPLATED));
            }
        }
        Ok(())
    }
}

/// The stored integrations, in which the masks of an edited configuration are looked up.
struct Stored<'a, 'b> {
    receivers: &'b Receivers<'a>,
    by_id: BTreeMap<String, (&'a str, &'b Unit<'a>)>,
    /// The stored receivers whose names don't occur in the edited configuration.
    gone: Vec<&'b BTreeMap<&'a str, Vec<Unit<'a>>>>,
    /// The kind and the visible settings of each integration of the receivers in `gone`.
    looks_of_gone: BTreeSet<(&'a str, Settings<'a>)>,
}

impl<'a, 'b> Stored<'a, 'b> {
    fn of(old: &'b Config<'a>, ids: &SecretIds<'_>, edited: &Config<'a>) -> Stored<'a, 'b> {
        let gone = old
            .receivers
            .iter()
            .filter(|(name, _)| !edited.receivers.contains_key(*name));
        let gone = Vec::from_iter(gone.map(|(_, kinds)| kinds));
        let mut looks_of_gone = BTreeSet::new();
        for (kind, units) in gone.iter().copied().flatten() {
            looks_of_gone.extend(units.iter().map(|unit| (*kind, unit.appearance())));
        }
        let units = with_locations(&old.receivers).into_iter();
        Stored {
            receivers: &old.receivers,
            by_id: units
                .map(|(location, unit)| (ids.at(location), (location.kind, unit)))
                .collect(),
            gone,
            looks_of_gone,
        }
    }

    /// Restores the integrations of one kind in one receiver.
    fn restore(
        &self,
        (receiver, kind): (&str, &'a str),
        units: &[Unit<'a>],
        replaced: &mut Replaced<'a>,
    ) -> Result<(), Diagnostic> {
        let mut plain = Vec::new();
        for unit in units.iter().filter(|unit| unit.masks().next().is_some()) {
            let Some(id) = unit.named_id()? else {
                plain.push(unit);
                continue;
            };
            let stored = self.by_id.get(id).filter(|(stored_kind, _)| *stored_kind == kind);
            let (_, stored) = stored.ok_or_else(|| refusal(unit.node, REPLACED))?;
            unit.restore(stored, replaced)?;
        }
        let namesake = self.receivers.get(receiver);
        let renamed = self.gone.first().copied().filter(|_| self.gone.len() == 1);
        let stored = namesake.or(renamed).and_then(|kinds| kinds.get(kind));
        let stored = stored.map_or(&[][..], Vec::as_slice);
        // Refuse an integration that looks like an integration of a removed receiver, unless the stored receiver with
        // the same name has such an integration too. The removed receiver may have been renamed to this name, so it is
        // unclear which secrets are meant.
        let own_looks = BTreeSet::from_iter(stored.iter().map(Unit::appearance));
        let is_of_another = |unit: &&&Unit<'a>| {
            let looks = unit.appearance();
            !own_looks.contains(&looks) && self.looks_of_gone.contains(&(kind, looks))
        };
        if let Some(unit) = plain.iter().find(is_of_another) {
            return Err(refusal(unit.node, AMBIGUOUS));
        }
        restore_integrations(&plain, stored, replaced)
    }
}

/// Masks the secrets of a configuration. Each mask in a receiver has the id of the integration that holds the secret.
/// So the secret can be restored after the integration was renamed or moved, even if another editor did that.
///
/// Returns an empty string if the text can't be parsed.
pub fn mask_by_name(text: &str, revision: u64) -> String {
    let Ok(root) = parse_bounded(text) else {
        return super::mask_secrets(text);
    };
    let receivers = receivers_of(&root);
    let mut masks = Vec::new();
    let ids = SecretIds::of(text, revision);
    for (location, unit) in with_locations(&receivers) {
        let id = ids.at(location);
        let leaves = unit.leaves.values();
        masks.extend(leaves.filter_map(|leaf| Some((leaf.node, named_mask(leaf.mask?, &id)))));
    }
    with_origin_of(text, write_masked(&root, &masks))
}

/// Removes the secrets from an edited configuration, so that it can be kept as a draft. Existing masks stay. Returns
/// `None` if the text can't be parsed or is too large.
///
/// Each secret that was typed in is replaced by a mask that names no integration. So the configuration can't be stored
/// until the secret is typed again.
pub fn without_typed_secrets(text: &str) -> Option<String> {
    let root = parse_bounded(text).ok()?;
    let mut masks = Vec::new();
    for (key, section) in entries(&root) {
        for leaf in Unit::new(section, Hide::at_root(&key.name)).leaves.values() {
            match leaf.mask {
                Some(_) if leaf.is_mask() => masks.push((leaf.node, leaf.text.to_owned())),
                Some(mask) => masks.push((leaf.node, named_mask(mask, FORGOTTEN))),
                None => {}
            }
        }
    }
    Some(write_masked(&root, &masks))
}

/// Writes a configuration in which the secrets in `masks` are replaced by the given masks, and all other secrets by
/// plain masks.
fn write_masked(root: &Node, masks: &[(&Node, String)]) -> String {
    let replaced = masks
        .iter()
        .map(|(node, mask)| (std::ptr::from_ref(*node), mask.as_str()));
    write_all(root, Hide::at_root, &replaced.collect())
}

/// Returns `text` with its masks replaced by the secrets of the `stored` configuration, whose revision is `revision`.
pub fn restore_secrets(text: &str, stored: &str, revision: u64) -> Result<String, Diagnostic> {
    let root = parse_bounded(text)?;
    let old_root = parse_bounded(stored)?;
    let mut replaced = Replaced::new();
    let config = Config::new(&root);
    config.restore(
        &Config::new(&old_root),
        &SecretIds::of(stored, revision),
        &mut replaced,
    )?;
    for (key, section) in entries(&root) {
        let hide = Hide::at_root(&key.name);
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
    if let Some(leaf) = all.values().find(is_left) {
        return Err(refusal(leaf.node, NOT_STORED));
    }
    let units = with_locations(&config.receivers).into_iter();
    let kept_ids = units.filter_map(|(location, unit)| Some((location, unit.kept_id()?)));
    let written = write_all(&root, |_| Hide::Nothing, &replaced) + &comment_of(kept_ids);
    Ok(with_origin_of(text, written))
}

#[cfg(test)]
mod tests;
