//! The reference as a page of the manual.

use std::collections::BTreeSet;

use quorate_http_server::routes::description::{Body, ErrorFormat, Parameter};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::{Route, Section};
use quorate_proto::ErrorCode;
use serde_json::{Map, Value};

use super::facts::{
    NOTICE, PROMETHEUS_ERROR, STATUSES, error_statuses, is_in_path, is_read_option, method_name, role,
    template,
};
use super::schemas::{Schemas, alternatives, required, type_name};

/// The maximum length of an object that is written on one line. A longer object gets a line for each field.
const MAX_INLINE_CHARS: usize = 80;

/// The text of `http-api.md`.
pub(crate) fn markdown(sections: &[Section]) -> String {
    let schemas = &Schemas::default();
    schemas.generate(PROMETHEUS_ERROR);
    let mut blocks = vec![
        format!("<!-- {NOTICE} -->"),
        include_str!("introduction.md").trim_end().to_owned(),
    ];
    blocks.extend([
        "### Read options".to_owned(),
        "Routes that read series take these parameters. JSON responses report the read level in the header\n\
         `Quorate-Read-Level`, and the replicas that were read in `Quorate-Read-Report`."
            .to_owned(),
        parameter_table(schemas, READ_OPTIONS.iter(), |_| false),
    ]);
    blocks.extend(errors());
    blocks.extend(["## All routes".to_owned(), index(sections)]);
    for section in sections {
        blocks.push(format!("## {}", section.title));
        blocks.push(format!(
            "{} Errors are {}.",
            section.introduction,
            error_format(section.error_format)
        ));
        blocks.extend(section.routes.iter().flat_map(|one| route(schemas, one)));
    }
    blocks.push("## Types".to_owned());
    blocks.push("A field whose name ends in `?` may be absent. Every other field is present, and `null` if it has no value. `time` is a string in RFC 3339, and `map<T>` is an object with any keys.".to_owned());
    for (name, schema) in schemas.types() {
        let shape = comment(&schema, "") + &shape(&schema, Some(0));
        blocks.push(format!("### {name}\n\n```text\n{shape}\n```"));
    }
    blocks.join("\n\n") + "\n"
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let head = format!("| {} |\n|{}", header.join(" | "), "---|".repeat(header.len()));
    rows.fold(head, |table, cells| format!("{table}\n| {} |", cells.join(" | ")))
}

fn code<T: AsRef<str>>(words: impl IntoIterator<Item = T>, separator: &str) -> String {
    let words: Vec<_> = words
        .into_iter()
        .map(|word| format!("`{}`", word.as_ref()))
        .collect();
    words.join(separator)
}

fn errors() -> [String; 3] {
    let rows = STATUSES.iter().map(|(status, meaning)| {
        let codes = ErrorCode::ALL.iter().filter(|code| code.http() == *status);
        // Leave `WrongCluster` out. Only peers can belong to another cluster, and they don't use HTTP.
        let codes = codes.filter(|code| **code != ErrorCode::WrongCluster);
        let kinds: BTreeSet<_> = codes.map(|code| code.prometheus_type()).collect();
        vec![status.to_string(), code(kinds, ", "), (*meaning).to_owned()]
    });
    [
        "### Errors".to_owned(),
        "Every error has a body that says what is wrong. Each section below names the format of that body. Access control has\n\
         its own formats: plain text on routes that need `write`, and an [Error](#error) on all others. A writer whose token is\n\
         unknown or expired gets 503 instead of 401, so that it keeps its samples. An [Error](#error) and an error of\n\
         Alertmanager's, Loki's, Tempo's or Jaeger's API have the header `Quorate-Error-Code`, with the same code as in gRPC, such as `disabled`.".to_owned(),
        table(&["Status", "`errorType`", "Meaning"], rows),
    ]
}

fn error_format(format: ErrorFormat) -> &'static str {
    match format {
        ErrorFormat::Prometheus => "an [Error](#error) in JSON",
        ErrorFormat::Text => "plain text",
        ErrorFormat::JsonString => "a JSON string",
        ErrorFormat::OfProtocol => "in the format that the protocol's clients expect",
    }
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading
        .chars()
        .filter(|sign| sign.is_alphanumeric() || " -_".contains(*sign));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn methods(route: &Route) -> String {
    let names: Vec<_> = route.methods.iter().map(|method| method_name(*method)).collect();
    names.join(", ")
}

fn index(sections: &[Section]) -> String {
    let rows = sections.iter().flat_map(|section| &section.routes).map(|route| {
        let summary = route.description.summary;
        vec![
            methods(route),
            format!("`{}`", template(&route.paths[0])),
            format!("`{}`", role(route.need)),
            format!("[{summary}](#{})", anchor(summary)),
        ]
    });
    table(&["Methods", "Path", "Role", "Purpose"], rows)
}

fn route(schemas: &Schemas, route: &Route) -> Vec<String> {
    let description = &route.description;
    let paths: Vec<_> = route
        .paths
        .iter()
        .map(|path| format!("{} {}", methods(route), template(path)))
        .collect();
    let mut blocks = vec![
        format!("### {}", description.summary),
        format!("```text\n{}\n```", paths.join("\n")),
    ];
    if !description.details.is_empty() {
        blocks.push(description.details.to_owned());
    }
    let mut facts = vec![format!("- Role: `{}`", role(route.need))];
    facts.extend(
        description
            .request
            .map(|request| format!("- Request: {}", body(schemas, request))),
    );
    facts.push(format!(
        "- Response: {}, {}",
        description.status,
        body(schemas, description.response)
    ));
    let statuses: Vec<_> = error_statuses(route).iter().map(u16::to_string).collect();
    if !statuses.is_empty() {
        let format = description
            .error_format
            .map(|format| format!(", as {}", error_format(format)));
        facts.push(format!(
            "- [Errors](#errors): {}{}",
            statuses.join(", "),
            format.unwrap_or_default()
        ));
    }
    let (read_options, own): (Vec<_>, Vec<_>) =
        description.parameters.iter().partition(|one| is_read_option(one));
    if !read_options.is_empty() {
        facts.push("- Takes the [read options](#read-options)".to_owned());
    }
    if description.has_etag {
        facts.push("- Returns an [`ETag`](../guides/rules.md#change-at-a-revision)".to_owned());
    }
    if description.is_conditional {
        facts.push(
            "- Takes [`If-Match` and `If-None-Match`](../guides/rules.md#change-at-a-revision)".to_owned(),
        );
    }
    blocks.push(facts.join("\n"));
    if !own.is_empty() {
        blocks.push(parameter_table(schemas, own.into_iter(), |one| {
            is_in_path(route, one)
        }));
    }
    blocks
}

fn parameter_table<'a>(
    schemas: &Schemas,
    parameters: impl Iterator<Item = &'a Parameter>,
    is_in_path: impl Fn(&Parameter) -> bool,
) -> String {
    let rows = parameters.map(|parameter| {
        let note = match (is_in_path(parameter), parameter.is_required) {
            (true, _) => " (in the path)",
            (false, true) => " (required)",
            (false, false) => "",
        };
        let kind = parameter_type(&schemas.generate(parameter.schema));
        vec![
            format!("`{}`{note}", parameter.name),
            kind,
            parameter.meaning.to_owned(),
        ]
    });
    table(&["Parameter", "Type", "Meaning"], rows)
}

fn body(schemas: &Schemas, body: Body) -> String {
    match body {
        Body::Empty => "no body".to_owned(),
        Body::Form => {
            "the parameters may be a form in the body (`application/x-www-form-urlencoded`)".to_owned()
        }
        Body::Media(types, holds) => format!("{} with {holds}", code(types, " or ")),
        Body::Json(schema) => format!("JSON: {}", linked(&schemas.generate(schema))),
        Body::Data(schema) => format!("JSON with `data`: {}", linked(&schemas.generate(schema))),
    }
}

fn parameter_type(schema: &Value) -> String {
    let words = |schema: &Value| {
        Some(code(
            schema["enum"].as_array()?.iter().filter_map(Value::as_str),
            ", ",
        ))
    };
    match schema.get("items") {
        Some(item) if type_name(item).is_some() => format!("list of {}", linked(item)),
        Some(item) => format!(
            "list of {}",
            words(item).unwrap_or_else(|| shape(item, None) + "s")
        ),
        None => words(schema).unwrap_or_else(|| shape(schema, None)),
    }
}

fn linked(schema: &Value) -> String {
    match (type_name(schema), type_name(&schema["items"])) {
        (Some(name), _) => format!("[{name}](#{})", anchor(name)),
        (_, Some(_)) => format!("a list of {}", linked(&schema["items"])),
        _ => format!("`{}`", shape(schema, None)),
    }
}

/// Returns the description of a schema as a comment line, or an empty string if it has none.
fn comment(schema: &Value, indent: &str) -> String {
    let description = schema["description"].as_str();
    description
        .map(|text| format!("{indent}// {text}\n"))
        .unwrap_or_default()
}

/// A schema in a notation like TypeScript's. With an `indent`, long objects take several lines.
fn shape(schema: &Value, indent: Option<usize>) -> String {
    let all = |schemas: &[Value], separator| {
        Vec::from_iter(schemas.iter().map(|schema| shape(schema, indent))).join(separator)
    };
    if let Some(name) = type_name(schema) {
        return name.to_owned();
    }
    if let Some(options) = alternatives(schema) {
        return all(&options, " | ");
    }
    if let Some(words) = schema["enum"]
        .as_array()
        .cloned()
        .or_else(|| Some(vec![schema.get("const")?.clone()]))
    {
        return Vec::from_iter(words.iter().map(Value::to_string)).join(" | ");
    }
    match (
        schema["type"].as_str(),
        schema["prefixItems"].as_array(),
        schema["properties"].as_object(),
    ) {
        (_, Some(items), _) => format!("[{}]", all(items, ", ")),
        (_, _, Some(fields)) => object(fields, &required(schema), indent),
        (Some("array"), ..) if alternatives(&schema["items"]).is_some() => {
            format!("({})[]", shape(&schema["items"], indent))
        }
        (Some("array"), ..) => format!("{}[]", shape(&schema["items"], indent)),
        (Some("object"), ..) => format!("map<{}>", shape(&schema["additionalProperties"], indent)),
        (Some("string"), ..) if schema["format"] == "date-time" => "time".to_owned(),
        (kind, ..) => kind.unwrap_or("any").to_owned(),
    }
}

fn object(fields: &Map<String, Value>, required: &[&str], indent: Option<usize>) -> String {
    let optional = fields.keys().filter(|name| !required.contains(&name.as_str()));
    let optional = optional.map(|name| (format!("{name}?"), &fields[name]));
    let required = required.iter().map(|name| ((*name).to_owned(), &fields[*name]));
    let fields = Vec::from_iter(required.chain(optional));
    let inline = fields
        .iter()
        .map(|(name, field)| format!("{name}: {}", shape(field, None)));
    let inline = format!("{{{}}}", Vec::from_iter(inline).join(", "));
    let is_described = fields.iter().any(|(_, field)| field.get("description").is_some());
    let Some(indent) = indent.filter(|_| is_described || inline.len() > MAX_INLINE_CHARS) else {
        return inline;
    };
    let outer = " ".repeat(indent);
    let inner = " ".repeat(indent + 2);
    let lines = fields.iter().map(|(name, field)| {
        format!(
            "{}{inner}{name}: {}\n",
            comment(field, &inner),
            shape(field, Some(indent + 2))
        )
    });
    format!("{{\n{}{outer}}}", String::from_iter(lines))
}
