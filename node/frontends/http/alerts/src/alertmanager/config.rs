//! A tenant's configuration of notifications, and the test of a receiver.

use std::collections::BTreeMap;

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_alerting::notify::{NotifyConfig, TemplateFile, file_key, has_mask, mask_by_name, mask_secrets};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_http_server::precondition::{with_412, with_author, with_etag};
use quorate_http_server::response::{self, Envelope, JsonResult, to_json};
use quorate_ruler_api::{NotifySource, RulerRequest, RulerResponse, keep_secrets};
use quorate_runtime::off_worker;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, check_aliases};
use schemars::JsonSchema;
use serde::Serialize;

use super::bad;
use crate::call::{HandlerResult, RulerCall, not_found, unexpected};

/// The error for a tenant without a configuration. Grafana treats a 404 as an empty configuration only if it has the
/// words in parentheses, which are Mimir's.
const NO_CONFIG: &str = "there is no notification configuration (alertmanager storage object not found)";

/// The audit log's description of a new configuration.
const CHANGE: &str = "change the notification configuration";

/// The maximum number of warnings in a response.
const MAX_WARNINGS: usize = 100;

/// The configuration and its templates, as Grafana and mimirtool exchange them.
#[derive(Serialize)]
struct ConfigWithTemplates<'a> {
    alertmanager_config: String,
    template_files: BTreeMap<&'a String, &'a String>,
}

pub(crate) async fn show(State(app): State<App>, request: Request) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        let (source, revision) = stored(&app, &call).await?;
        let source = source.ok_or_else(|| not_found(NO_CONFIG))?;
        let files = source.templates.iter().map(|file| (&file.name, &file.text));
        let masked = match call.params()?.get("masks") {
            None | Some("plain") => off_worker(true, || mask_secrets(&source.text)),
            Some("named") => {
                let no_revision = || {
                    invalid(
                        "masks",
                        "it needs the newest formats; run `quorate cluster finalize` first",
                    )
                };
                let revision = revision.ok_or_else(no_revision)?;
                off_worker(true, || mask_by_name(&source.text, revision))
            }
            Some(other) => {
                let what = format!("expected plain or named, found {other:?}");
                return Err(invalid("masks", &what));
            }
        };
        // Write JSON, which is also valid YAML.
        let text = to_json(&ConfigWithTemplates {
            alertmanager_config: masked,
            template_files: files.collect(),
        })?;
        let response = ([(CONTENT_TYPE, "application/yaml")], format!("{text}\n")).into_response();
        let saved = call.last_change(&app, |words| words == CHANGE)?;
        Ok(with_author(with_etag(response, revision), saved))
    };
    respond_yaml(shown.await)
}

/// The stored configuration, and its revision if the cluster has revisions.
pub(crate) async fn stored(
    app: &App,
    call: &RulerCall,
) -> Result<(Option<NotifySource>, Option<u64>), ApiError> {
    match call.send(app, RulerRequest::ConfigWithRevision).await? {
        RulerResponse::ConfigWithRevision(source, revision) => Ok((source, revision)),
        other => Err(unexpected(&other)),
    }
}

fn respond_yaml(result: HandlerResult) -> Response {
    result.unwrap_or_else(|error| with_412(response::failure(&error)))
}

/// The configuration and the templates in the body of a request.
pub(crate) fn posted_source(call: &RulerCall) -> Result<NotifySource, ApiError> {
    let refuse_aliases =
        |text: &str| check_aliases(text).map_err(|error| bad(Diagnostic::from(error).to_string()));
    refuse_aliases(call.text()?)?;
    let read = Diagnostics::gather(call.text()?, |root, diagnostics| {
        let mut fields = Fields::of(root, diagnostics);
        let files = fields.map("template_files").into_iter();
        let source = NotifySource {
            text: fields.text("alertmanager_config"),
            templates: files.map(|(name, text)| TemplateFile { name, text }).collect(),
        };
        fields.finish();
        source
    });
    let source = read.map_err(|diagnostics| {
        let first = diagnostics.first().map(ToString::to_string).unwrap_or_default();
        bad(format!(
            "expected alertmanager_config and template_files: {first}"
        ))
    })?;
    if source.text.trim().is_empty() {
        return Err(bad(
            "alertmanager_config is empty; delete the configuration instead",
        ));
    }
    refuse_aliases(&source.text)?;
    Ok(source)
}

pub(crate) async fn put(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let call = RulerCall::read(&app, request).await?;
        let mut source = posted_source(&call)?;
        let mut precondition = call.precondition()?;
        // Check the precondition early. The leader checks it too, but by then the audit log would already name the
        // sender as the author of a change.
        if !precondition.is_empty() {
            let (old, revision) = stored(&app, &call).await?;
            if old.is_none() || revision.is_some() {
                precondition.check("the notification configuration", old.and(revision))?;
            }
        }
        if has_mask(&source.text) {
            let stored = stored(&app, &call).await?;
            precondition = off_worker(true, || keep_secrets(&mut source, precondition, stored))?;
        }
        call.grant
            .check_file_key(off_worker(true, || file_key(&source.text)))?;
        let change = RulerRequest::put_config(source.clone(), precondition);
        call.change(&app, CHANGE.to_owned(), change).await?;
        let warnings = off_worker(true, || warnings(&source, app.clock.now_ms()));
        Ok((StatusCode::CREATED, response::with_warnings("null", &warnings)).into_response())
    };
    respond_yaml(put.await)
}

/// Returns warnings about gaps in schedules and about settings without effect. Errors are reported as warnings too,
/// because the configuration was already accepted, perhaps by a leader of an older version.
fn warnings(source: &NotifySource, now_ms: i64) -> Vec<String> {
    let read = NotifyConfig::read_stored(&source.text, &source.templates);
    let all = read.map_or_else(|diagnostics| diagnostics, |config| config.warnings_at(now_ms));
    let mut shown: Vec<String> = all.iter().take(MAX_WARNINGS).map(ToString::to_string).collect();
    if all.len() > MAX_WARNINGS {
        let more = all.len() - MAX_WARNINGS;
        shown.push(format!(
            "and {more} more, which `quorate alerts config check FILE` lists"
        ));
    }
    shown
}

pub(crate) async fn delete(State(app): State<App>, request: Request) -> Response {
    let deleted = async {
        let call = RulerCall::read(&app, request).await?;
        let what = "delete the notification configuration".to_owned();
        let change = RulerRequest::put_config(NotifySource::default(), call.precondition()?);
        call.change(&app, what, change).await?;
        Ok(response::constant("null"))
    };
    respond_yaml(deleted.await)
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct TestedIntegration {
    integration: String,
    delivered: bool,
    /// Why the notification was not delivered.
    error: Option<String>,
}

pub(crate) async fn test(
    State(app): State<App>,
    Path(receiver): Path<String>,
    request: Request,
) -> JsonResult<Vec<TestedIntegration>> {
    let call = RulerCall::read(&app, request).await?;
    let what = format!("send a test to receiver {receiver:?}");
    match call.change(&app, what, RulerRequest::Test { receiver }).await? {
        RulerResponse::Tested(tested) => Envelope::of(&Vec::from_iter(tested.into_iter().map(|tested| {
            TestedIntegration {
                integration: tested.integration,
                delivered: tested.error.is_none(),
                error: tested.error,
            }
        }))),
        other => Err(unexpected(&other).into()),
    }
}
