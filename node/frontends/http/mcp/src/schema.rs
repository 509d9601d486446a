//! The input schema of a tool. It is derived from the struct of the tool's arguments, and each call is checked against
//! it.
//!
//! Arguments are strings and integers. A schema has no union with `null`, no `$ref` and no `format`. If a schema uses
//! these, some model providers refuse the whole conversation, and some clients send all values as strings.

use std::collections::BTreeMap;

use quorate_api::ApiError;
use quorate_http_server::params::invalid;
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::report::quoted;

/// The default of a numeric argument, for `#[serde(default)]`.
pub(crate) fn number<const N: usize>() -> usize {
    N
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InputSchema {
    r#type: &'static str,
    properties: BTreeMap<String, Property>,
    required: Vec<String>,
    additional_properties: bool,
    /// The documentation of the struct, which describes the tool.
    #[serde(skip)]
    pub(crate) description: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Type {
    String,
    Integer,
}

#[derive(Debug, Serialize)]
struct Property {
    r#type: Type,
    description: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    r#enum: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    minimum: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    maximum: Option<u64>,
    #[serde(skip_serializing_if = "Value::is_null")]
    default: Value,
}

impl InputSchema {
    pub(crate) fn of<T: JsonSchema>() -> InputSchema {
        let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
        let derived = Value::from(settings.into_generator().into_root_schema_for::<T>());
        let properties = derived["properties"].as_object().into_iter().flatten();
        InputSchema {
            r#type: "object",
            properties: properties
                .map(|(name, derived)| (name.clone(), Property::of(derived)))
                .collect(),
            required: strings(&derived["required"]),
            additional_properties: false,
            description: description(&derived),
        }
    }

    /// Checks the arguments, and returns them converted to the types of the schema. `null` and empty strings count as
    /// absent, because models send them for arguments that they intend to leave out.
    pub(crate) fn check(&self, arguments: &Value) -> Result<Value, ApiError> {
        let refuse = |what: String| {
            let known = Vec::from_iter(self.properties.keys().map(String::as_str)).join(", ");
            ApiError::new(ErrorCode::BadData, format!("{what}; this tool takes {known}"))
        };
        if !arguments.is_object() && !arguments.is_null() {
            return Err(refuse("the arguments must be an object".into()));
        }
        let mut checked = Map::new();
        for (name, value) in arguments.as_object().into_iter().flatten() {
            let unknown = || refuse(format!("unknown argument {}", quoted(name)));
            let property = self.properties.get(name).ok_or_else(unknown)?;
            if !value.is_null() && value != "" {
                let wrong = || invalid(name, &format!("expected {}", property.expected()));
                checked.insert(name.clone(), property.convert(value).ok_or_else(wrong)?);
            }
        }
        match self.required.iter().find(|name| !checked.contains_key(*name)) {
            Some(name) => Err(refuse(format!("the argument {name:?} is missing"))),
            None => Ok(checked.into()),
        }
    }
}

impl Property {
    fn of(derived: &Value) -> Property {
        let is_integer = derived["type"] == "integer" || derived["type"][0] == "integer";
        Property {
            r#type: if is_integer { Type::Integer } else { Type::String },
            description: description(derived),
            r#enum: strings(&derived["enum"]),
            minimum: derived["minimum"].as_u64(),
            maximum: derived["maximum"].as_u64(),
            default: derived["default"].clone(),
        }
    }

    /// Converts a value to the type of the schema, or returns `None` if the schema doesn't allow it. A number is
    /// accepted for a string, and a string for a number, since both mean the same: `"limit": "5"`, `"time":
    /// 1763726400`.
    fn convert(&self, value: &Value) -> Option<Value> {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => return None,
        };
        match self.r#type {
            Type::String => (self.r#enum.is_empty() || self.r#enum.contains(&text)).then(|| text.into()),
            Type::Integer => {
                let number: u64 = text.strip_suffix(".0").unwrap_or(&text).parse().ok()?;
                let (min, max) = self.range();
                (min..=max).contains(&number).then(|| number.into())
            }
        }
    }

    fn range(&self) -> (u64, u64) {
        (self.minimum.unwrap_or(0), self.maximum.unwrap_or(u64::MAX))
    }

    fn expected(&self) -> String {
        let (min, max) = self.range();
        match self.r#type {
            Type::Integer => format!("a whole number from {min} to {max}"),
            Type::String if self.r#enum.is_empty() => "one string".into(),
            Type::String => format!("one of {}", self.r#enum.join(", ")),
        }
    }
}

fn description(derived: &Value) -> String {
    derived["description"]
        .as_str()
        .unwrap_or_default()
        .replace('\n', " ")
}

fn strings(array: &Value) -> Vec<String> {
    let items = array.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}
