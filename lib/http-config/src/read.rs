//! Reads the configuration from YAML, and reports each error with its line.

use quorate_yaml::{Diagnostics, Fields, Node, Value};
use serde_json::{Map, Value as Json, json};

use crate::{ConfigError, HttpConfig, TlsConfig};

const KEYS: [&str; 13] = [
    "basic_auth",
    "authorization",
    "oauth2",
    "bearer_token",
    "bearer_token_file",
    "tls_config",
    "follow_redirects",
    "enable_http2",
    "http_headers",
    "proxy_url",
    "no_proxy",
    "proxy_from_environment",
    "proxy_connect_header",
];
const FLAGS: [&str; 4] = [
    "follow_redirects",
    "enable_http2",
    "proxy_from_environment",
    "insecure_skip_verify",
];

impl HttpConfig {
    /// Parses a file that has only the keys of `http_config`.
    ///
    /// # Errors
    /// The message has the line and column of each error. It never shows a value from the file.
    pub fn from_yaml(text: &str) -> Result<HttpConfig, ConfigError> {
        // Deserialize with serde, which preserves the numbers and lists in `claims`. Serde's error doesn't say which
        // key is invalid, so on failure, parse again with `HttpConfig::read` for a better message.
        let read = quorate_yaml::deserialize(text, "the keys of Prometheus's http_config");
        read.map(Option::unwrap_or_default)
            .map_err(|error| match Diagnostics::gather(text, HttpConfig::read) {
                Err(diagnostics) => diagnostics
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join("; "),
                Ok(_) => format!("{}:{}: {}", error.line, error.column, error.message),
            })
            .map_err(ConfigError::new)
    }

    /// Reads and checks a section `http_config`.
    pub fn read(node: &Node, diagnostics: &Diagnostics) -> HttpConfig {
        let mut fields = Fields::of(node, diagnostics);
        let config = HttpConfig::take(&mut fields, |_, _| {});
        fields.finish();
        if let Err(what) = config.check() {
            diagnostics.at(node, format!("http_config: {what}"));
        }
        config
    }

    /// Takes the HTTP keys from a mapping that also has other keys, such as a scrape job. `taken` is called for each
    /// key whose value is well-formed.
    pub fn take(fields: &mut Fields<'_>, mut taken: impl FnMut(&'static str, &Node)) -> HttpConfig {
        let mut all = Map::new();
        for key in KEYS {
            let Some(node) = fields.take(key) else { continue };
            let value = as_json(key, node);
            // Each key is deserialized on its own, so that an error can be reported at that key's line.
            match serde_json::from_value::<HttpConfig>(json!({key: value})) {
                Ok(_) => {
                    all.insert(key.into(), value);
                    taken(key, node);
                }
                Err(error) => fields
                    .diagnostics()
                    .at(node, format!("`{key}`: {}", without_text(&error))),
            }
        }
        serde_json::from_value(Json::Object(all)).unwrap_or_default()
    }
}

impl TlsConfig {
    /// Reads and checks a section `tls_config` that stands alone.
    pub fn read(node: &Node, diagnostics: &Diagnostics) -> TlsConfig {
        let read = serde_json::from_value::<TlsConfig>(as_json("tls_config", node));
        let read = read.map_err(|error| format!("`tls_config`: {}", without_text(&error)));
        let checked =
            read.and_then(|config| config.check().map(|()| config).map_err(|error| error.to_string()));
        checked.unwrap_or_else(|what| {
            diagnostics.at(node, what);
            TlsConfig::default()
        })
    }
}

/// Returns the error's message without any quoted text. Serde quotes a string that it didn't expect, and that string
/// may be a secret, as in `authorization: TOKEN`.
fn without_text(error: &serde_json::Error) -> String {
    let error = error.to_string();
    match error.split_once(" \"").zip(error.rsplit_once('"')) {
        Some(((before, _), (_, behind))) => format!("{before}{behind}"),
        None => error,
    }
}

fn as_json(key: &str, node: &Node) -> Json {
    let text = node.text().unwrap_or_default();
    match &node.value {
        Value::Null => Json::Null,
        Value::Scalar(_) if FLAGS.contains(&key) => match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => true.into(),
            "false" | "no" | "off" | "n" => false.into(),
            _ => text.into(),
        },
        Value::Scalar(_) => text.into(),
        // Replace an unexpected list with a text, so that serde refuses it. Otherwise serde would accept a list in
        // place of a section, and match the fields by position. The section's files and secrets could then not be found
        // by their keys.
        Value::Sequence(items) => {
            let is_list = matches!(key, "values" | "secrets" | "files" | "scopes");
            if is_list {
                items.iter().map(|item| as_json("", item)).collect()
            } else {
                "a list".into()
            }
        }
        Value::Mapping(entries) => {
            let given = entries
                .iter()
                .filter(|(_, value)| !matches!(value.value, Value::Null));
            let entries = given.map(|(inner, value)| {
                // Header names are chosen by the user, so they must not be treated as configuration keys.
                let kind = match key {
                    "proxy_connect_header" => "secrets",
                    "http_headers" | "endpoint_params" => "",
                    _ => &inner.name,
                };
                (inner.name.clone(), as_json(kind, value))
            });
            Json::Object(entries.collect())
        }
    }
}
