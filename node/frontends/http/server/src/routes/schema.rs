//! The shapes of JSON bodies, for the reference.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};

/// The shape of a JSON value, or the type of a parameter.
///
/// The schema of a body is usually [derived](Schema::of) from its Rust type. The other variants are for parameters, and
/// for the formats of other systems.
#[derive(Debug, Clone, Copy)]
pub enum Schema {
    /// Any value.
    Any,
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean,
    /// A whole number.
    Integer,
    /// Any number.
    Number,
    /// A string.
    Text,
    /// A string in RFC 3339.
    Time,
    /// One of these strings.
    Enum(&'static [&'static str]),
    /// An array of any length.
    Array(&'static Schema),
    /// An array with a fixed number of items.
    Tuple(&'static [Schema]),
    /// An object with any keys.
    Map(&'static Schema),
    /// An object with these fields. A name that ends in `?` is optional.
    Object(&'static [(&'static str, Schema)]),
    /// A value that fits one of these.
    AnyOf(&'static [Schema]),
    /// A type that the reference defines once and then links to.
    Named(&'static str, &'static Schema),
    /// The schema of a Rust type.
    Derived(fn(&mut SchemaGenerator) -> schemars::Schema),
}

impl Schema {
    /// The schema of a response of type `T`. Its documentation comments become the descriptions.
    pub const fn of<T: JsonSchema>() -> Schema {
        Schema::Derived(SchemaGenerator::subschema_for::<T>)
    }

    /// The schema of a request of type `T`, in which a field with a default is optional.
    pub const fn of_request<T: JsonSchema>() -> Schema {
        Schema::Derived(|_| {
            let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
            settings.into_generator().subschema_for::<T>()
        })
    }

    /// The JSON Schema. Named types are added to `generator`.
    pub fn generate(self, generator: &mut SchemaGenerator) -> Value {
        let mut inner = |schema: &Schema| schema.generate(generator);
        match self {
            Schema::Any => json!({}),
            Schema::Null => json!({"type": "null"}),
            Schema::Boolean => json!({"type": "boolean"}),
            Schema::Integer => json!({"type": "integer"}),
            Schema::Number => json!({"type": "number"}),
            Schema::Text => json!({"type": "string"}),
            Schema::Time => json!({"type": "string", "format": "date-time"}),
            Schema::Enum(words) => json!({"type": "string", "enum": words}),
            Schema::Array(item) => json!({"type": "array", "items": inner(item)}),
            Schema::Tuple(items) => {
                let length = items.len();
                let items = Value::from_iter(items.iter().map(inner));
                json!({"type": "array", "prefixItems": items, "minItems": length, "maxItems": length})
            }
            Schema::Map(value) => json!({"type": "object", "additionalProperties": inner(value)}),
            Schema::Object(fields) => {
                let properties = fields
                    .iter()
                    .map(|(name, shape)| (name.trim_end_matches('?'), inner(shape)));
                let required = fields
                    .iter()
                    .map(|(name, _)| *name)
                    .filter(|name| !name.ends_with('?'));
                json!({"type": "object", "properties": Value::from_iter(properties), "required": Value::from_iter(required)})
            }
            Schema::AnyOf(shapes) => json!({"anyOf": Value::from_iter(shapes.iter().map(inner))}),
            Schema::Named(name, shape) => {
                let shape = inner(shape);
                let other = generator.definitions_mut().insert(name.to_owned(), shape.clone());
                assert!(
                    other.is_none_or(|other| other == shape),
                    "two types are named {name}"
                );
                json!({"$ref": format!("#/components/schemas/{name}")})
            }
            Schema::Derived(derive) => derive(generator).into(),
        }
    }
}

/// Label names with their values.
pub const LABELS: Schema = Schema::Map(&Schema::Text);
/// A list of strings.
pub const TEXTS: Schema = Schema::Array(&Schema::Text);
