//! The JSON Schemas of all routes, and the named types that they refer to.

use std::cell::RefCell;

use quorate_http_server::routes::schema::Schema;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform as _};
use serde_json::{Map, Value, json};

/// Collects named types while it generates schemas.
pub(super) struct Schemas(RefCell<SchemaGenerator>);

impl Default for Schemas {
    fn default() -> Schemas {
        let mut settings = SchemaSettings::draft2020_12().for_serialize();
        settings.definitions_path = "/components/schemas".into();
        Schemas(RefCell::new(settings.into_generator()))
    }
}

impl Schemas {
    pub(super) fn generate(&self, schema: Schema) -> Value {
        simplified(schema.generate(&mut self.0.borrow_mut()))
    }

    /// The types that the schemas so far refer to.
    pub(super) fn types(&self) -> Map<String, Value> {
        let types = self.0.borrow().definitions().clone().into_iter();
        let simplify = |(name, schema): (String, Value)| {
            // schemars appends a number to a name that is already taken, so a trailing digit reveals two types with the
            // same name.
            assert!(
                !name.ends_with(char::is_numeric),
                "two types are named as {name} is"
            );
            (name, simplified(schema))
        };
        types.map(simplify).collect()
    }
}

/// The name of the type that a schema refers to.
pub(super) fn type_name(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// Returns the alternatives of a union, or `None` if the schema isn't a union.
pub(super) fn alternatives(schema: &Value) -> Option<Vec<Value>> {
    if let Some(kinds) = schema["type"].as_array() {
        let of_kind = |kind: &Value| {
            let mut alternative = schema.clone();
            alternative["type"] = kind.clone();
            alternative
        };
        return Some(kinds.iter().map(of_kind).collect());
    }
    schema["anyOf"].as_array().or(schema["oneOf"].as_array()).cloned()
}

/// The fields that an object must have, in the order of their declaration.
pub(super) fn required(schema: &Value) -> Vec<&str> {
    let names = schema["required"].as_array().into_iter().flatten();
    names.filter_map(Value::as_str).collect()
}

fn simplified(schema: Value) -> Value {
    let mut schema = schemars::Schema::try_from(schema).unwrap();
    RecursiveTransform(simplify).transform(&mut schema);
    schema.into()
}

/// Removes the keywords that matter only in Rust. Also removes `null` from the types of optional fields, because serde
/// omits such fields instead of writing `null`.
fn simplify(schema: &mut schemars::Schema) {
    let mut value = schema.as_value().clone();
    let Some(keywords) = value.as_object_mut() else {
        return;
    };
    if keywords.get("format").is_some_and(|format| format != "date-time") {
        keywords.retain(|keyword, _| keyword != "format" && keyword != "minimum");
    }
    if let Some(Value::String(description)) = keywords.get_mut("description") {
        *description = description.split_whitespace().collect::<Vec<_>>().join(" ");
    }
    // Remove alternatives that have no values. They can arise because the zero value of a protobuf enum is left out.
    if let Some(Value::Array(options)) = keywords.get_mut("oneOf") {
        options.retain(|option| option["enum"] != json!([]));
    }
    let required = required(schema.as_value());
    let fields = keywords.get_mut("properties").and_then(Value::as_object_mut);
    for (_, field) in fields
        .into_iter()
        .flatten()
        .filter(|(name, _)| !required.contains(&name.as_str()))
    {
        if let Some([given, null]) = alternatives(field).as_deref()
            && null["type"] == "null"
        {
            let description = field.get("description").cloned();
            *field = given.clone();
            if let Some(description) = description {
                field["description"] = description;
            }
        }
    }
    *schema = value.try_into().unwrap();
}

#[test]
fn an_optional_field_is_absent_and_never_null() {
    #[derive(serde::Serialize, schemars::JsonSchema)]
    struct Example {
        nullable: Option<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        optional: Option<String>,
    }
    let violations = |value| super::violations(Schema::of::<Example>(), &value, "").len();
    assert_eq!(violations(json!({"nullable": null})), 0);
    assert_eq!(violations(json!({"nullable": 1, "optional": "a"})), 0);
    for wrong in [
        json!({}),
        json!({"nullable": 1.5}),
        json!({"nullable": 1, "optional": null}),
        json!({"nullable": 1, "other": 1}),
    ] {
        assert_eq!(violations(wrong.clone()), 1, "{wrong}");
    }
}
