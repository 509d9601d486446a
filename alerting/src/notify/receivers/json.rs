//! Builds JSON bodies: renders users' templates as JSON, and leaves out optional entries that are empty.

use quorate_yaml::{Node, Value};
use serde_json::Value as Json;

use crate::notify::render::{Fallback, Limit, Renderer, Text};

/// The maximum nesting depth of a rendered text that is parsed as YAML.
const MAX_DEPTH: usize = 32;
/// The maximum length of a rendered text that is parsed as YAML. A longer text is converted to a list or a mapping only
/// if it is JSON.
const MAX_YAML_BYTES: usize = 64 << 10;

/// A part of the configuration that becomes JSON, such as the `payload` of a webhook.
#[derive(Clone)]
pub(super) enum JsonTemplate {
    Null,
    Text(Text),
    List(Vec<JsonTemplate>),
    /// The keys are templates too.
    Map(Vec<(Text, JsonTemplate)>),
}

impl JsonTemplate {
    pub(super) fn read(node: &Node, parse: &dyn Fn(&Node, &str) -> Text) -> JsonTemplate {
        match &node.value {
            Value::Null => JsonTemplate::Null,
            Value::Scalar(text) => JsonTemplate::Text(parse(node, node.text().unwrap_or(text))),
            Value::Sequence(items) => {
                JsonTemplate::List(items.iter().map(|item| Self::read(item, parse)).collect())
            }
            Value::Mapping(entries) => {
                let entries = entries.iter();
                let entries = entries.map(|(key, value)| (parse(value, &key.name), Self::read(value, parse)));
                JsonTemplate::Map(entries.collect())
            }
        }
    }

    /// Renders each text within `limit`. As in Alertmanager, a result that parses as a YAML number, boolean, list or
    /// mapping is converted to that type, and an empty result becomes null. A result stays a text if its structure
    /// would take too much memory.
    pub(super) fn render(&self, render: &mut Renderer<'_>, limit: Limit) -> Json {
        match self {
            JsonTemplate::Null => Json::Null,
            JsonTemplate::Text(text) => match render.data(text, limit) {
                Ok(rendered) if render.reserve(parsed_bytes(&rendered)) => typed(rendered),
                Ok(rendered) => {
                    render.warn(format!(
                        "a result in `{}` stays a text, since its structure is too large",
                        text.key()
                    ));
                    rendered.into()
                }
                Err(Fallback(fallback)) => fallback.into(),
            },
            JsonTemplate::List(items) => items.iter().map(|item| item.render(render, limit)).collect(),
            JsonTemplate::Map(entries) => {
                let entries = entries.iter();
                let entries = entries.map(|(key, value)| (render.value(key), value.render(render, limit)));
                Json::Object(entries.collect())
            }
        }
    }
}

/// Estimates the memory that a text takes as a [`Json`]. A map takes several hundred bytes, however small it is.
fn parsed_bytes(text: &str) -> usize {
    let of_byte = |byte| match byte {
        b'{' => 640,
        // A YAML map needs no braces, so each line may begin a map.
        b'\n' if text.len() <= MAX_YAML_BYTES => 640,
        b',' | b':' | b'[' => 48,
        _ => 0,
    };
    text.bytes().map(of_byte).sum()
}

fn typed(text: String) -> Json {
    let read = serde_json::from_str(&text).ok().or_else(|| {
        let options = serde_saphyr::options! {
            budget: serde_saphyr::budget! { max_depth: MAX_DEPTH, max_aliases: 0 },
            with_snippet: false,
            non_finite_float_policy: serde_saphyr::NonFiniteFloatPolicy::AsString,
            leading_zero_numbers_as_strings: true,
            allow_numeric_underscores: false,
        };
        (text.len() <= MAX_YAML_BYTES).then(|| serde_saphyr::from_str_with_options(&text, options).ok())?
    });
    match read {
        // YAML parses a text such as `#ops` as a comment, which gives null. Keep the text instead.
        Some(Json::Null) if text.contains('#') => text.into(),
        None if text.trim().is_empty() => Json::Null,
        None | Some(Json::String(_)) => text.into(),
        Some(value) => value,
    }
}

/// Returns the object `always`, with the entries of `optional` added unless they are empty, null or false.
pub(super) fn with_optional(mut always: Json, optional: Json) -> Json {
    if let (Json::Object(all), Json::Object(optional)) = (&mut always, optional) {
        all.extend(optional.into_iter().filter(|(_, value)| match value {
            Json::Null | Json::Bool(false) => false,
            Json::String(text) => !text.is_empty(),
            Json::Array(items) => !items.is_empty(),
            Json::Object(entries) => !entries.is_empty(),
            Json::Bool(true) | Json::Number(_) => true,
        }));
    }
    always
}

/// Removes the entries of an object that are empty, null or false.
pub(super) fn without_empty(object: Json) -> Json {
    with_optional(Json::Object(serde_json::Map::new()), object)
}
