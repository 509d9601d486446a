//! Checks that the generated reference is up to date, and agrees with real responses.

use std::collections::BTreeSet;
use std::path::Path;

use super::*;
use crate::reference::{
    body_schema, error_schema, error_statuses, markdown, method_name, openapi, violations,
};

#[test]
fn the_reference_is_what_the_route_table_gives() {
    let sections = sections();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference");
    for (name, text) in [
        ("http-api.md", markdown(&sections)),
        ("openapi.yaml", openapi(&sections)),
    ] {
        if std::env::var("QUORATE_REGENERATE").is_ok_and(|value| value == "1") {
            std::fs::write(folder.join(name), &text).unwrap();
        }
        assert!(
            std::fs::read_to_string(folder.join(name)).unwrap() == text,
            "docs/reference/{name} is out of date; run `make reference`, and commit the file"
        );
    }
}

#[test]
fn summaries_are_unique_and_path_parameters_are_described() {
    let mut summaries = BTreeSet::new();
    for route in sections().into_iter().flat_map(|section| section.routes) {
        let description = route.description;
        assert!(
            summaries.insert(description.summary),
            "two headings read {:?}",
            description.summary
        );
        for path in route.paths {
            for name in path.split('/').filter_map(|segment| segment.strip_prefix('{')) {
                let name = name.trim_matches(['*', '}']);
                let is_described = description
                    .parameters
                    .iter()
                    .any(|one| one.name == name && one.is_required);
                assert!(is_described, "{path} lacks a description of {name}");
            }
        }
    }
}

/// A valid value of a required parameter.
fn example(name: &str) -> &'static str {
    match name {
        "query" | "match[]" => "up",
        "start" | "end" | "step" => "1",
        "q" => "SHOW+DATABASES",
        "format" => "1:metric:a",
        "key" => "YQ",
        "view" => "alerts",
        "reason" => "not-http",
        _ => "a",
    }
}

/// Calls every method of every path with its required parameters and an empty body.
#[test]
fn responses_have_the_documented_status_and_shape() {
    let server = server();
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0);
    let agent: ureq::Agent = config.build().into();
    let mut wrong = Vec::new();
    let mut successes = 0;
    for section in sections() {
        for (route, path) in section
            .routes
            .iter()
            .flat_map(|route| route.paths.iter().map(move |path| (route, path)))
        {
            let description = &route.description;
            let mut url = server.url(&format!("{}?", path.replace("{*", "{")));
            for parameter in description.parameters.iter().filter(|one| one.is_required) {
                let name = parameter.name;
                let value = example(parameter.name);
                url = url.replace(&format!("{{{name}}}"), value) + &format!("&{name}={value}");
            }
            for method in route.methods.iter().map(|method| method_name(*method)) {
                // Don't reuse the connection, because the server closes it if the route didn't read the body.
                let request = http::Request::builder()
                    .method(method)
                    .uri(&url)
                    .header("connection", "close");
                let reply = Server::read(agent.run(request.body("").unwrap()));
                let at = format!("{method} {path} ({})", reply.status);
                let schema = if reply.status == description.status {
                    successes += 1;
                    body_schema(description.response)
                } else if path == "/api/v1/status/cluster" {
                    // The fake node is not part of a cluster, so this route returns an error.
                    error_schema(&section, route, reply.status)
                } else if error_statuses(route).contains(&reply.status) {
                    error_schema(&section, route, reply.status)
                } else {
                    wrong.push(format!("{at}: the status is not documented"));
                    None
                };
                if let Some(schema) = schema {
                    let value =
                        serde_json::from_slice(&reply.body).unwrap_or_else(|error| panic!("{at}: {error}"));
                    wrong.extend(violations(schema, &value, &at));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(successes > 100, "only {successes} requests have succeeded");
}
