//! The API by which Grafana, mimirtool and lokitool change rules.

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_alerting::rules::{
    Language, Reading, read_rule_group, read_rules, write_rule_group, write_rule_group_in_blocks,
};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_http_server::precondition::{with_412, with_author, with_etag};
use quorate_http_server::response;
use quorate_promql::parse::quote;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{
    LoadedGroup, RuleChange, RuleEdit, RulerRequest, RulerResponse, group_revision, namespace_revision,
};

use crate::call::{HandlerResult, RulerCall, not_found, unexpected};
use crate::dialect::Dialect;

fn respond(result: HandlerResult) -> Response {
    result.unwrap_or_else(|error| with_412(response::failure(&error)))
}

/// The error for rules that can't be read.
pub(crate) fn refusal(diagnostics: &[quorate_yaml::Diagnostic]) -> ApiError {
    let lines: Vec<String> = diagnostics.iter().take(20).map(ToString::to_string).collect();
    ApiError::new(ErrorCode::BadData, lines.join("\n"))
}

fn yaml(app: &App, call: &RulerCall, text: String) -> HandlerResult {
    let body = call.charge_list(app, text)?;
    Ok(([(CONTENT_TYPE, "application/yaml")], body).into_response())
}

async fn groups<D: Dialect>(app: &App, call: &RulerCall) -> Result<Vec<LoadedGroup>, ApiError> {
    match call.send(app, RulerRequest::RuleGroups).await? {
        RulerResponse::Rules(mut groups) => {
            groups.retain(|loaded| loaded.group.language == D::LANGUAGE);
            Ok(groups)
        }
        other => Err(unexpected(&other)),
    }
}

/// Refuses Loki's unsupported parameter `labels`, which selects some of the rules in each group. If it were ignored,
/// the client would get whole groups, and act on the wrong rules.
fn refuse_label_filter<D: Dialect>(call: &RulerCall) -> Result<(), ApiError> {
    if D::LANGUAGE == Language::LogQl && call.params()?.get("labels").is_some() {
        return Err(invalid(
            "labels",
            "it is not supported; use match[] of /logs/prometheus/api/v1/rules",
        ));
    }
    Ok(())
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

pub(crate) async fn all<D: Dialect>(State(app): State<App>, request: Request) -> Response {
    let shown = async {
        let call = RulerCall::read_for_list(&app, request).await?;
        refuse_label_filter::<D>(&call)?;
        yaml(&app, &call, show(&groups::<D>(&app, &call).await?))
    };
    respond(shown.await)
}

pub(crate) async fn namespace<D: Dialect>(
    State(app): State<App>,
    Path(namespace): Path<String>,
    request: Request,
) -> Response {
    let shown = async {
        let call = RulerCall::read_for_list(&app, request).await?;
        refuse_label_filter::<D>(&call)?;
        let mut groups = groups::<D>(&app, &call).await?;
        groups.retain(|group| group.namespace == namespace);
        let revision = namespace_revision(groups.iter().map(|loaded| &loaded.group));
        let revision = revision.ok_or_else(|| not_found("no rule groups found"))?;
        Ok(with_etag(yaml(&app, &call, show(&groups))?, Some(revision)))
    };
    respond(shown.await)
}

pub(crate) async fn group<D: Dialect>(
    State(app): State<App>,
    Path((namespace, name)): Path<(String, String)>,
    request: Request,
) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        let groups = groups::<D>(&app, &call).await?;
        let found = groups
            .iter()
            .find(|group| group.namespace == namespace && group.group.name == name);
        // Grafana recognises this exact error message, and concludes from it that this server supports changing rules.
        let found = found.ok_or_else(|| not_found("group does not exist"))?;
        let revision = group_revision(&found.group);
        let response = yaml(&app, &call, write_rule_group_in_blocks(&found.group))?;
        let saved = call.last_change(&app, |words| RuleChange::has_stored(words, &namespace, &name))?;
        Ok(with_author(with_etag(response, Some(revision)), saved))
    };
    respond(shown.await)
}

/// Stores either one group, or a whole rule file. A file replaces all groups of the namespace.
pub(crate) async fn put<D: Dialect>(
    State(app): State<App>,
    Path(namespace): Path<String>,
    request: Request,
) -> Response {
    let put = async {
        let call = RulerCall::read(&app, request).await?;
        let text = call.text()?;
        let reading = Reading {
            features: app.limits.features,
            ignores_unknown_keys: false,
            language: Some(D::LANGUAGE),
        };
        let is_file = text
            .lines()
            .any(|line| line.trim_end() == "groups:" || line.starts_with("groups: "));
        let wrong = |diagnostics: Vec<_>| refusal(&diagnostics);
        let edit = if is_file {
            RuleEdit::Replace(read_rules(text, reading).map_err(wrong)?)
        } else {
            RuleEdit::Put(read_rule_group(text, reading).map_err(wrong)?)
        };
        let change = RuleChange {
            namespace,
            edit,
            precondition: call.precondition()?,
        };
        refuse_outdated::<D>(&app, &call, &change).await?;
        let what = change.words();
        let request = change.into_request();
        call.change(&app, what, request.in_languages(&[D::LANGUAGE]))
            .await?;
        Ok((StatusCode::ACCEPTED, response::constant("null")).into_response())
    };
    respond(put.await)
}

/// Refuses a group with an outdated revision before the change is audited. The leader would refuse the change too, but
/// by then the audit log would already name the sender as the author of a change that was never made.
async fn refuse_outdated<D: Dialect>(
    app: &App,
    call: &RulerCall,
    change: &RuleChange,
) -> Result<(), ApiError> {
    let (RuleEdit::Put(group), false) = (&change.edit, change.precondition.is_empty()) else {
        return Ok(());
    };
    let namespace = &change.namespace;
    let name = &group.name;
    let groups = groups::<D>(app, call).await?;
    let stored = groups
        .iter()
        .find(|stored| stored.namespace == *namespace && stored.group.name == *name);
    let object = format!("the rule group {name:?} of namespace {namespace:?}");
    let revision = stored.map(|stored| group_revision(&stored.group));
    change.precondition.check(object, revision)
}

pub(crate) async fn delete_namespace<D: Dialect>(
    State(app): State<App>,
    Path(namespace): Path<String>,
    request: Request,
) -> Response {
    respond(delete::<D>(&app, namespace, None, request).await)
}

pub(crate) async fn delete_group<D: Dialect>(
    State(app): State<App>,
    Path((namespace, name)): Path<(String, String)>,
    request: Request,
) -> Response {
    respond(delete::<D>(&app, namespace, Some(name), request).await)
}

/// Returns the names of the groups in a namespace. This is a separate function so that the copy of the tenant's rules
/// is freed before the deletion waits for its commit. Many deletions may be waiting at the same time.
async fn group_names<D: Dialect>(
    app: &App,
    call: &RulerCall,
    namespace: &str,
) -> Result<Vec<String>, ApiError> {
    let mut groups = groups::<D>(app, call).await?;
    groups.retain(|loaded| loaded.namespace == namespace);
    Ok(groups.iter().map(|loaded| loaded.group.name.clone()).collect())
}

/// Deletes one group, or all groups of a namespace. The groups are read first only to detect a 404 and to write the
/// audit record.
async fn delete<D: Dialect>(
    app: &App,
    namespace: String,
    name: Option<String>,
    request: Request,
) -> HandlerResult {
    let call = RulerCall::read(app, request).await?;
    let mut gone = group_names::<D>(app, &call, &namespace).await?;
    gone.retain(|group| name.as_ref().is_none_or(|name| name == group));
    if gone.is_empty() {
        return Err(not_found("group does not exist"));
    }
    let what = format!(
        "delete rule groups {} from namespace {namespace:?}",
        gone.join(", ")
    );
    let change = RuleChange {
        namespace,
        edit: name.map_or(RuleEdit::Replace(Vec::new()), RuleEdit::Delete),
        precondition: call.precondition()?,
    };
    call.change(app, what, change.into_request().in_languages(&[D::LANGUAGE]))
        .await?;
    Ok((StatusCode::ACCEPTED, response::constant("null")).into_response())
}
