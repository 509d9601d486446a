//! The sensitive parts of a configuration: secrets, and references to files on the nodes.

use std::collections::HashMap;

use quorate_yaml::{Diagnostic, Node, Value, scalar};

use super::config::Fragment;
use super::merged::with_fragments;
use super::origin::with_origin_of;
use super::own_keys::without_own_keys;
use super::receivers::{MASK, is_secret_key, without_exponent};

/// The mask of a secret URL. It looks like a URL, because `amtool` refuses a configuration if a URL field doesn't hold
/// a URL.
pub(super) const MASKED_URL: &str = "https://<secret>";
/// The start of a named mask. A mask is the text that is shown in place of a secret. A named mask is the plain mask
/// followed by an id, which identifies the stored integration that has the secret. Because a named mask contains the
/// plain mask, a node of version 0.7.0 refuses it instead of storing it as the secret.
const NAMED_MASK_START: &str = "<secret>#";

/// The keys in `global` and in `http_config` that hold secrets. In addition, each kind of receiver declares its own
/// secret keys. All of these keys are masked wherever they occur in `global` or in a receiver.
const SECRETS: &[&str] = &[
    "bearer_token",
    "client_certificate_key",
    "client_secret",
    "credentials",
    "endpoint_params",
    "key",
    "mattermost_webhook_url",
    "opsgenie_api_key",
    "password",
    "proxy_connect_header",
    "proxy_url",
    "rocketchat_token",
    "rocketchat_token_id",
    "secrets",
    "slack_api_url",
    "slack_app_token",
    "smtp_auth_password",
    "smtp_auth_secret",
    "telegram_bot_token",
    "token_url",
    "victorops_api_key",
    "wechat_api_secret",
];

/// Keys that are also masked in fragments. An AlertmanagerConfig takes their values from Kubernetes Secrets, which the
/// tenant's readers may not be allowed to see.
const SECRETS_OF_FRAGMENTS: [&str; 5] = ["access_key", "ca", "cert", "client_id", "username"];

/// Which values are masked in a part of the configuration.
#[derive(Clone, Copy)]
pub(super) enum Hide {
    /// Nothing is hidden, because the keys in this part are label names.
    Nothing,
    Secrets,
    /// Secrets and `headers` are hidden. This applies to the sections `tracing` and `event_recorder`, which Quorate
    /// ignores, but whose `headers` hold credentials.
    SecretsAndHeaders,
    /// Secrets and the keys in `SECRETS_OF_FRAGMENTS` are hidden, because the part is in a fragment.
    SecretsOfFragment,
    All(&'static str),
}

impl Hide {
    pub(super) fn at_root(key: &str) -> Hide {
        match key {
            "route" | "inhibit_rules" => Hide::Nothing,
            "tracing" | "event_recorder" => Hide::SecretsAndHeaders,
            _ => Hide::Secrets,
        }
    }

    pub(super) fn below(self, key: &str, value: &Node) -> Hide {
        let may_hold_login = || value.text().is_some_and(|url| url.contains(['@', '?']));
        match (self, key) {
            (Hide::Nothing | Hide::All(_), _) => self,
            (Hide::SecretsAndHeaders, "headers") => Hide::All(MASK),
            (Hide::SecretsOfFragment, _) if SECRETS_OF_FRAGMENTS.contains(&key) => Hide::All(MASK),
            _ if SECRETS.contains(&key) || is_secret_key(key) => Hide::All(MASK),
            (_, "url" | "api_url") => Hide::All(MASKED_URL),
            _ if (key.ends_with("_api_url") || key.ends_with("app_url") || key == "pagerduty_url")
                && may_hold_login() =>
            {
                Hide::All(MASKED_URL)
            }
            _ => self,
        }
    }
}

/// Whether a text contains the mask that replaces a secret.
pub fn has_mask(text: &str) -> bool {
    text.contains(MASK)
}

/// Returns a mask that names the stored integration whose secret it replaces. `plain` is [`MASK`] or [`MASKED_URL`].
pub(super) fn named_mask(plain: &str, id: &str) -> String {
    format!("{plain}#{id}")
}

/// Returns the id in a mask that was made by [`named_mask`].
pub(super) fn id_of_mask(text: &str) -> Option<&str> {
    let mask = text.strip_prefix("https://").unwrap_or(text);
    mask.strip_prefix(NAMED_MASK_START)
}

/// Replaces each named mask in the text by a plain one. Line numbers don't change.
pub fn with_plain_masks(text: &str) -> String {
    let mut parts = text.split(NAMED_MASK_START);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let behind_id = part.trim_start_matches(|letter: char| letter.is_ascii_hexdigit());
        plain.extend([MASK, behind_id]);
    }
    plain
}

/// Returns a configuration with its secrets masked, or an empty text if it can't be parsed.
pub fn mask_secrets(text: &str) -> String {
    Node::parse(text).map_or_else(|_| String::new(), |root| with_origin_of(text, mask(&root)))
}

/// Like `mask_secrets`, but merges the fragments in and removes Quorate's own keys, because `amtool` refuses a key that
/// it doesn't know.
pub fn mask_for_amtool(text: &str, fragments: &[Fragment]) -> String {
    let Ok(root) = Node::parse(text) else {
        return String::new();
    };
    let fragments = Vec::from_iter(fragments.iter().map(mask_fragment));
    mask(&with_fragments(without_own_keys(root), &fragments))
}

/// Returns a copy of the fragment in which all values that may come from Kubernetes Secrets are masked.
pub fn mask_fragment(fragment: &Fragment) -> Fragment {
    let hide = |section: &str| match Hide::at_root(section) {
        Hide::Secrets => Hide::SecretsOfFragment,
        other => other,
    };
    let masked = Node::parse(&fragment.text).map(|root| write_all(&root, hide, &Replaced::new()));
    Fragment {
        name: fragment.name.clone(),
        text: masked.unwrap_or_default(),
    }
}

fn mask(root: &Node) -> String {
    write_all(root, Hide::at_root, &Replaced::new())
}

/// Texts that are written in place of some scalars, keyed by the memory address of the scalar's node.
pub(super) type Replaced<'a> = HashMap<*const Node, &'a str>;

/// Writes a configuration as YAML. `hide` says what to mask in each top-level section. The scalars in `replaced` are
/// written with their replacement texts.
pub(super) fn write_all(root: &Node, hide: impl Fn(&str) -> Hide, replaced: &Replaced<'_>) -> String {
    let mut out = String::new();
    if let Value::Mapping(sections) = &root.value {
        for (key, value) in sections {
            out += &format!("{}:", scalar(&key.name));
            write(&mut out, value, 2, (hide(&key.name), replaced), false);
        }
    }
    out
}

/// Writes `node` as the value that follows the colon of a key or, if `is_item` is set, the dash of a list item. A list
/// item begins on the same line as its dash.
fn write(
    out: &mut String,
    node: &Node,
    indent: usize,
    (hide, replaced): (Hide, &Replaced<'_>),
    is_item: bool,
) {
    let begin_line = |out: &mut String, at: usize| match at {
        0 if is_item => out.push(' '),
        0 => *out += &format!("\n{:indent$}", ""),
        _ => *out += &format!("{:indent$}", ""),
    };
    match (&node.value, hide) {
        (Value::Null, _) => *out += " null\n",
        (Value::Scalar(text), _) => match (replaced.get(&std::ptr::from_ref(node)), hide) {
            (Some(replacement), _) => *out += &format!(" {}\n", single(replacement)),
            (None, Hide::All(mask)) if !text.is_empty() => *out += &format!(" {}\n", scalar(mask)),
            (None, _) => *out += &format!(" {}\n", single(node.text().unwrap_or(text))),
        },
        (Value::Sequence(items), _) if items.is_empty() => *out += " []\n",
        (Value::Mapping(entries), _) if entries.is_empty() => *out += " {}\n",
        (Value::Sequence(items), _) => {
            for (at, item) in items.iter().enumerate() {
                begin_line(out, at);
                out.push('-');
                write(out, item, indent + 2, (hide, replaced), true);
            }
        }
        (Value::Mapping(entries), _) => {
            for (at, (key, value)) in entries.iter().enumerate() {
                begin_line(out, at);
                *out += &format!("{}:", scalar(&key.name));
                // Only chat and thread ids are rewritten from exponent notation to plain digits. Under any other key, a
                // text that looks like a number with an exponent may be a password or a label value.
                let is_id = ["chat_id", "message_thread_id"].contains(&key.name.as_str());
                if let Some(id) = value
                    .text()
                    .filter(|_| {
                        is_id && matches!(hide, Hide::Secrets | Hide::SecretsOfFragment | Hide::Nothing)
                    })
                    .and_then(without_exponent)
                {
                    *out += &format!(" {id}\n");
                    continue;
                }
                write(
                    out,
                    value,
                    indent + 2,
                    (hide.below(&key.name, value), replaced),
                    false,
                );
            }
        }
    }
}

/// Formats a scalar, leaving integers and booleans unquoted. Alertmanager refuses them in quotes, and accepts them
/// unquoted where it expects a string.
fn single(text: &str) -> String {
    let is_boolean = matches!(
        text.to_ascii_lowercase().as_str(),
        "true" | "false" | "yes" | "no" | "on" | "off"
    );
    if is_boolean || text.parse::<i64>().is_ok() {
        text.to_owned()
    } else {
        scalar(text)
    }
}

/// Returns the first key of a configuration that makes nodes read a local file. Fails if the text can't be parsed as
/// YAML, because a node of another version might be able to parse it and find such a key.
pub fn file_key(text: &str) -> Result<Option<String>, Diagnostic> {
    fn find(node: &Node, is_root: bool) -> Option<String> {
        match &node.value {
            Value::Sequence(items) => items.iter().find_map(|item| find(item, false)),
            Value::Mapping(entries) => entries.iter().find_map(|(key, value)| match key.name.as_str() {
                // These sections are skipped, because their keys can be label names.
                "route" | "inhibit_rules" if is_root => None,
                name if name == "files" || name.ends_with("_file") => Some(name.to_owned()),
                _ => find(value, false),
            }),
            Value::Null | Value::Scalar(_) => None,
        }
    }
    quorate_yaml::check_aliases(text)?;
    Ok(find(&parse(text)?, true))
}

pub(super) fn parse(text: &str) -> Result<Node, Diagnostic> {
    Ok(Node::parse(text)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_id_loses_its_exponent() {
        assert_eq!(
            mask_secrets("route: {match: {a: '1e+5'}}\nreceivers: [{chat_id: -1e+09}]"),
            "route:\n  match:\n    a: \"1e+5\"\nreceivers:\n  - chat_id: -1000000000\n"
        );
    }

    #[test]
    fn text_that_is_no_yaml_may_name_a_file() {
        assert_eq!(
            file_key("a: 1\nurl_file: [").map_err(|diagnostic| diagnostic.line > 1),
            Err(true)
        );
        assert_eq!(file_key(""), Ok(None));
    }
}
