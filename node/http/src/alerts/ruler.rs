//! The API by which Grafana, mimirtool and our own commands change rules.

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_alerting::rules::{Reading, read_rule_group, read_rules, write_rule_group};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::parse::quote;
use quorate_ruler_api::{LoadedGroup, RulerRequest, RulerResponse};

use super::{HandlerResult, RulerCall, not_found, unexpected};
use crate::app::App;
use crate::query;

fn answer(result: HandlerResult) -> Response {
    result.unwrap_or_else(|error| query::failure(&error))
}

fn yaml(text: String) -> Response {
    ([(CONTENT_TYPE, "application/yaml")], text).into_response()
}

async fn groups(app: &App, call: &RulerCall) -> Result<Vec<LoadedGroup>, ApiError> {
    match call.ask(app, RulerRequest::RuleGroups).await? {
        RulerResponse::Rules(groups) => Ok(groups),
        other => Err(unexpected(&other)),
    }
}

/// Namespaces with their groups, as YAML.
fn show(groups: &[LoadedGroup]) -> String {
    let mut out = String::new();
    let mut namespace = None;
    for group in groups {
        if namespace != Some(&group.namespace) {
            out.push_str(&format!("{}:\n", quote(group.namespace.as_bytes())));
            namespace = Some(&group.namespace);
        }
        let written = write_rule_group(&group.group, 6);
        out.push_str(&format!("    - {}", written.trim_start()));
    }
    if out.is_empty() { "{}\n".to_owned() } else { out }
}

pub(crate) async fn all(State(app): State<App>, request: Request) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        Ok(yaml(show(&groups(&app, &call).await?)))
    };
    answer(shown.await)
}

pub(crate) async fn namespace(
    State(app): State<App>,
    Path(namespace): Path<String>,
    request: Request,
) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        let mut groups = groups(&app, &call).await?;
        groups.retain(|group| group.namespace == namespace);
        match groups.is_empty() {
            true => Err(not_found("no rule groups found")),
            false => Ok(yaml(show(&groups))),
        }
    };
    answer(shown.await)
}

pub(crate) async fn group(
    State(app): State<App>,
    Path((namespace, name)): Path<(String, String)>,
    request: Request,
) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        let groups = groups(&app, &call).await?;
        let found = groups
            .iter()
            .find(|group| group.namespace == namespace && group.group.name == name);
        // Grafana knows by these words that rules can be changed here.
        let found = found.ok_or_else(|| not_found("group does not exist"))?;
        Ok(yaml(write_rule_group(&found.group, 0)))
    };
    answer(shown.await)
}

/// Takes one group, or a whole rule file, which replaces the namespace.
pub(crate) async fn put(State(app): State<App>, Path(namespace): Path<String>, request: Request) -> Response {
    let put = async {
        let call = RulerCall::read(&app, request).await?;
        let text = call.text()?;
        let reading = Reading {
            features: app.limits.features,
            ignores_unknown_keys: false,
        };
        let is_file = text
            .lines()
            .any(|line| line.trim_end() == "groups:" || line.starts_with("groups: "));
        let wrong = |diagnostics: Vec<_>| {
            let told: Vec<String> = diagnostics.iter().take(20).map(ToString::to_string).collect();
            ApiError::new(ErrorCode::BadData, told.join("\n"))
        };
        let (what, change) = if is_file {
            let groups = read_rules(text, reading).map_err(wrong)?;
            let what = format!(
                "replace the rules of namespace {namespace:?} by {} groups",
                groups.len()
            );
            (what, RulerRequest::ReplaceRules { namespace, groups })
        } else {
            let group = read_rule_group(text, reading).map_err(wrong)?;
            let what = format!("put rule group {:?} into namespace {namespace:?}", group.name);
            (what, RulerRequest::PutRules { namespace, group })
        };
        call.change(&app, what, change).await?;
        Ok((StatusCode::ACCEPTED, query::constant("null")).into_response())
    };
    answer(put.await)
}

pub(crate) async fn delete_namespace(
    State(app): State<App>,
    Path(namespace): Path<String>,
    request: Request,
) -> Response {
    answer(keep(&app, namespace, request, |_| false).await)
}

pub(crate) async fn delete_group(
    State(app): State<App>,
    Path((namespace, name)): Path<(String, String)>,
    request: Request,
) -> Response {
    answer(keep(&app, namespace, request, |group| group != name).await)
}

/// Deletes the groups of a namespace for which `stays` is false.
async fn keep(app: &App, namespace: String, request: Request, stays: impl Fn(&str) -> bool) -> HandlerResult {
    let call = RulerCall::read(app, request).await?;
    let groups = groups(app, &call).await?;
    let own = groups.into_iter().filter(|group| group.namespace == namespace);
    let (kept, gone): (Vec<_>, Vec<_>) = own.map(|own| own.group).partition(|group| stays(&group.name));
    if gone.is_empty() {
        return Err(not_found("group does not exist"));
    }
    let gone: Vec<&str> = gone.iter().map(|group| group.name.as_str()).collect();
    let what = format!(
        "delete rule groups {} from namespace {namespace:?}",
        gone.join(", ")
    );
    let change = RulerRequest::ReplaceRules {
        namespace,
        groups: kept,
    };
    call.change(app, what, change).await?;
    Ok((StatusCode::ACCEPTED, query::constant("null")).into_response())
}
