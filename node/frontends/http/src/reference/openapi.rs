//! The reference as OpenAPI 3.1.

use std::collections::BTreeMap;

use quorate_api::Need;
use quorate_http_server::routes::description::{Body, ErrorFormat, Parameter};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::{Method, Route, Section};
use quorate_http_server::routes::schema::Schema;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::facts::{
    NOTICE, PROMETHEUS_ERROR, STATUSES, body_schema, error_format, error_statuses, is_in_path,
    is_read_option, method_name, role, template,
};
use super::schemas::Schemas;

/// The OpenAPI document. It is a struct, so that the keys keep the order in which people read them.
#[derive(Serialize)]
struct Document {
    openapi: &'static str,
    info: Value,
    servers: Value,
    tags: Value,
    paths: BTreeMap<String, Map<String, Value>>,
    components: Value,
}

/// The headers of a conditional request.
const PRECONDITIONS: [(&str, &str); 2] = [
    (
        "If-Match",
        "The `ETag` that the stored object must have, or `*` if it only has to exist.",
    ),
    (
        "If-None-Match",
        "`*` if the object must not exist, or an `ETag` that it must not have.",
    ),
];

/// The text of `openapi.yaml`.
pub(crate) fn openapi(sections: &[Section]) -> String {
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    let schemas = &Schemas::default();
    let mut responses = Map::new();
    for section in sections {
        for route in &section.routes {
            for path in route.paths.iter().map(|path| template(path)) {
                for &method in route.methods {
                    let mut operation = operation(schemas, section, route, method, &mut responses);
                    let name = method_name(method).to_lowercase();
                    operation["operationId"] = operation_id(&name, &path).into();
                    paths.entry(path.clone()).or_default().insert(name, operation);
                }
            }
        }
    }
    let tag = |section: &Section| json!({"name": section.title, "description": section.introduction});
    let document = Document {
        openapi: "3.1.0",
        info: json!({
            "title": "Quorate HTTP API",
            // This is the version in the paths. It doesn't change with releases, because the API is only ever extended.
            "version": "1",
            "description": "Every node serves all routes. `x-role` is the role that an operation needs.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        }),
        servers: json!([{"url": "http://127.0.0.1:7400"}]),
        tags: sections.iter().map(tag).collect(),
        paths,
        components: components(schemas, responses),
    };
    format!("# {NOTICE}\n{}", serde_saphyr::to_string(&document).unwrap())
}

fn components(schemas: &Schemas, responses: Map<String, Value>) -> Value {
    let mut parameters: Value = READ_OPTIONS
        .iter()
        .map(|one| (one.name, parameter(schemas, one, "query")))
        .collect();
    parameters["tenant"] = json!({
        "name": "X-Scope-OrgID",
        "in": "header",
        "description": "The tenant. Default: the only tenant of the credential, or else `default`.",
        "schema": {"type": "string"},
    });
    for (name, meaning) in PRECONDITIONS {
        parameters[name] =
            json!({"name": name, "in": "header", "description": meaning, "schema": {"type": "string"}});
    }
    json!({
        "schemas": schemas.types(),
        "parameters": parameters,
        "responses": responses,
        "securitySchemes": {
            "bearer": {"type": "http", "scheme": "bearer", "description": "A token of Quorate, or a JWT of the identity provider."},
            "basic": {"type": "http", "scheme": "basic", "description": "A user with a password, or any name with a token."},
            "certificate": {"type": "mutualTLS", "description": "A client certificate that names its roles."},
            "datadog": {"type": "apiKey", "in": "header", "name": "DD-API-KEY", "description": "A token of Quorate."},
        },
    })
}

/// Returns the id of an operation, such as `get_api_v1_query` for `GET /api/v1/query`.
fn operation_id(method: &str, path: &str) -> String {
    let words = path
        .split(|sign: char| !sign.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    [method].into_iter().chain(words).collect::<Vec<_>>().join("_")
}

/// Builds the OpenAPI operation for one method of a route. The error responses that it refers to are added to `shared`.
fn operation(
    schemas: &Schemas,
    section: &Section,
    route: &Route,
    method: Method,
    shared: &mut Map<String, Value>,
) -> Value {
    let description = &route.description;
    let mut responses =
        json!({description.status.to_string(): body(schemas, description.response, description.summary)});
    if description.has_etag {
        responses[description.status.to_string()]["headers"] =
            json!({"ETag": {"description": "The revision, for `If-Match`.", "schema": {"type": "string"}}});
    }
    for status in error_statuses(route) {
        let (name, response) = error(schemas, error_format(section, route, status), status);
        responses[status.to_string()] = reference("responses", &name);
        shared.insert(name, response);
    }
    let mut operation = json!({
        "tags": [section.title],
        "summary": description.summary,
        "x-role": role(route.need),
        "security": security(route),
        "responses": responses,
    });
    if !description.details.is_empty() {
        operation["description"] = description.details.into();
    }
    let is_form = matches!(description.request, Some(Body::Form)) && method != Method::Get;
    let listed = description.parameters.iter().filter(|_| !is_form).map(|one| {
        if is_in_path(route, one) {
            parameter(schemas, one, "path")
        } else if is_read_option(one) {
            reference("parameters", one.name)
        } else {
            parameter(schemas, one, "query")
        }
    });
    let tenant = matches!(route.need, Need::Tenant(_)).then(|| reference("parameters", "tenant"));
    let preconditions = PRECONDITIONS.iter().filter(|_| description.is_conditional);
    let preconditions = preconditions.map(|(name, _)| reference("parameters", name));
    let parameters: Vec<_> = listed.chain(tenant).chain(preconditions).collect();
    if !parameters.is_empty() {
        operation["parameters"] = parameters.into();
    }
    match description.request {
        Some(Body::Form) if is_form => operation["requestBody"] = form(schemas, &description.parameters),
        Some(Body::Form) | None => {}
        Some(request) => {
            operation["requestBody"] = body(schemas, request, description.summary);
            operation["requestBody"]["required"] = true.into();
        }
    }
    operation
}

fn reference(kind: &str, name: &str) -> Value {
    json!({"$ref": format!("#/components/{kind}/{name}")})
}

fn security(route: &Route) -> Value {
    let schemes = ["bearer", "basic", "certificate"]
        .into_iter()
        .chain(route.takes_agent_tokens.then_some("datadog"));
    schemes
        .filter(|_| route.need != Need::Nothing)
        .map(|scheme| json!({scheme: []}))
        .collect()
}

fn parameter(schemas: &Schemas, parameter: &Parameter, location: &str) -> Value {
    json!({
        "name": parameter.name,
        "in": location,
        "required": parameter.is_required,
        "description": parameter.meaning,
        "schema": schemas.generate(parameter.schema),
    })
}

fn form(schemas: &Schemas, parameters: &[Parameter]) -> Value {
    let property = |parameter: &Parameter| {
        let mut property = schemas.generate(parameter.schema);
        property["description"] = parameter.meaning.into();
        (parameter.name, property)
    };
    let required: Vec<_> = parameters
        .iter()
        .filter(|one| one.is_required)
        .map(|one| one.name)
        .collect();
    let properties: Value = parameters.iter().map(property).collect();
    let schema = json!({"type": "object", "properties": properties, "required": required});
    json!({
        "description": "Each of these parameters may be in the query string instead.",
        "content": {"application/x-www-form-urlencoded": {"schema": schema}},
    })
}

fn body(schemas: &Schemas, body: Body, summary: &str) -> Value {
    match (body, body_schema(body)) {
        (_, Some(shape)) => {
            json!({"description": summary, "content": {"application/json": {"schema": schemas.generate(shape)}}})
        }
        (Body::Media(types, holds), _) => {
            let content: Value = types.iter().map(|media| (*media, json!({}))).collect();
            json!({"description": format!("The body holds {holds}."), "content": content})
        }
        _ => json!({"description": "There is no body."}),
    }
}

/// The name and the definition of an error response.
fn error(schemas: &Schemas, format: ErrorFormat, status: u16) -> (String, Value) {
    let (_, meaning) = STATUSES
        .iter()
        .find(|(known, _)| *known == status)
        .expect("STATUSES explains every status");
    let (name, content) = match format {
        ErrorFormat::Prometheus => (
            "Json",
            json!({"application/json": {"schema": schemas.generate(PROMETHEUS_ERROR)}}),
        ),
        ErrorFormat::JsonString => (
            "JsonString",
            json!({"application/json": {"schema": schemas.generate(Schema::Text)}}),
        ),
        ErrorFormat::Text => ("Text", json!({"text/plain": {}})),
        ErrorFormat::OfProtocol => ("Protocol", json!({"*/*": {}})),
    };
    (
        format!("{name}{status}"),
        json!({"description": meaning, "content": content}),
    )
}
