//! The list of all keys and the commented example file. Both are generated from the declarations of the keys.

use super::setting::{Item, Visit};
use crate::sections::Config;

const INTRODUCTION: &str = "\
# Configuration of `quorate server --config FILE`. It shows every key with its default; node_id and
# peers have none. Each key is also a flag (write.balance: --write-balance) and an environment
# variable (QUORATE_WRITE_BALANCE). A flag overrides the variable, which overrides the file.
#
# Durations: 300ms, 10s, 1h30m, 15d. Sizes: 64MiB, 1GiB, 500MB.
# `quorate config check FILE` reports every error in a file with its line.
";

const PEERS: &str = "\
peers:
  - id: 1
    grpc: 127.0.0.1:7401
    http: 127.0.0.1:7400 # optional
    zone: a              # optional
    weight: 1            # optional
  - id: 2
    grpc: 127.0.0.1:7411
  - id: 3
    grpc: 127.0.0.1:7421
";

/// A key or a section of the configuration, as it is declared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// The key's path, such as `write.balance`.
    pub path: String,
    /// The key's help text, in one line.
    pub help: String,
    /// A description of the values that the key accepts. A section has none.
    pub accepts: Option<&'static str>,
    /// The key's default, as it is written in the file. It is empty for a section.
    pub default: String,
}

/// All keys and sections, in the order of the example file.
pub fn declared_keys() -> Vec<Key> {
    let mut keys = Vec::new();
    Config::default().visit("", &[], &mut |Item { path, doc, setting }| {
        if !path.is_empty() {
            keys.push(Key {
                path: path.to_owned(),
                help: doc.concat().trim().to_owned(),
                accepts: setting.as_ref().map(|setting| setting.expected()),
                default: setting.map(|setting| setting.show()).unwrap_or_default(),
            });
        }
    });
    keys
}

/// Returns every key with its effective value.
pub fn effective(config: &Config) -> Vec<(String, String)> {
    let mut found = Vec::new();
    config.clone().visit("", &[], &mut |Item { path, setting, .. }| {
        if let Some(setting) = setting {
            found.push((path.to_owned(), setting.show()));
        }
    });
    found
}

/// The text of `deploy/quorate.example.yaml`.
pub fn example() -> String {
    let mut out = String::from(INTRODUCTION);
    Config::default().visit("", &[], &mut |Item { path, doc, setting }| {
        if path.is_empty() {
            return;
        }
        let (indent, name) = match path.rsplit_once('.') {
            Some((_, name)) => ("  ", name),
            None => ("", path),
        };
        if indent.is_empty() {
            out.push('\n');
        }
        for line in doc {
            out.push_str(&format!("{indent}#{line}\n"));
        }
        match (path, setting) {
            ("node_id", _) => out.push_str("node_id: 1\n"),
            ("peers", _) => out.push_str(PEERS),
            (_, Some(setting)) => match setting.show().as_str() {
                "" => out.push_str(&format!("{indent}{name}: \"\"\n")),
                value => out.push_str(&format!("{indent}{name}: {value}\n")),
            },
            (_, None) => out.push_str(&format!("{indent}{name}:\n")),
        }
    });
    out
}
