//! Checks a JSON value against its documented shape.

use quorate_http_server::routes::schema::Schema;
use serde_json::{Map, Value};

use super::schemas::{Schemas, alternatives, required, type_name};

/// Returns the places where `value` differs from `schema`. A field that the schema lacks counts as a difference.
pub(crate) fn violations(schema: Schema, value: &Value, at: &str) -> Vec<String> {
    let schemas = Schemas::default();
    let schema = schemas.generate(schema);
    check(&schemas.types(), &schema, value, at)
}

fn check(types: &Map<String, Value>, schema: &Value, value: &Value, at: &str) -> Vec<String> {
    if let Some(name) = type_name(schema) {
        return check(types, &types[name], value, at);
    }
    let inside = |schema: &Value, value, key: &str| check(types, schema, value, &format!("{at}/{key}"));
    let fits = match (schema["type"].as_str(), value) {
        (None, _) => alternatives(schema)
            .is_none_or(|all| all.iter().any(|one| check(types, one, value, at).is_empty())),
        (Some("array"), Value::Array(items)) => match schema["prefixItems"].as_array() {
            Some(tuple) if tuple.len() != items.len() => false,
            tuple => {
                let schema_at = |index| tuple.map_or(&schema["items"], |tuple| &tuple[index]);
                let items = items.iter().enumerate();
                return items
                    .flat_map(|(index, item): (usize, _)| inside(schema_at(index), item, "*"))
                    .collect();
            }
        },
        (Some("object"), Value::Object(fields)) => {
            let missing = required(schema)
                .into_iter()
                .filter(|name| !fields.contains_key(*name));
            let mut wrong = Vec::from_iter(missing.map(|name| format!("{at}/{name} is missing")));
            for (name, field) in fields {
                match schema["properties"]
                    .get(name)
                    .or(schema.get("additionalProperties"))
                {
                    None | Some(Value::Bool(false)) => wrong.push(format!("{at}/{name} is not documented")),
                    Some(schema) => wrong.extend(inside(schema, field, name)),
                }
            }
            return wrong;
        }
        (Some("string"), Value::String(text)) => {
            schema["enum"]
                .as_array()
                .is_none_or(|words| words.contains(value))
                && schema.get("const").is_none_or(|word| word == value)
                && (schema["format"] != "date-time" || text.parse::<jiff::Timestamp>().is_ok())
        }
        (Some("integer"), Value::Number(number)) => !number.is_f64(),
        (Some("null"), Value::Null)
        | (Some("boolean"), Value::Bool(_))
        | (Some("number"), Value::Number(_)) => true,
        _ => false,
    };
    Vec::from_iter((!fits).then(|| format!("{at} is {value}, and documented as {schema}")))
}
