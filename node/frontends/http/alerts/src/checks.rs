//! Checks a rule group or a notification configuration for an editor, and reports errors with their lines.

use axum::extract::{Request, State};
use quorate_alerting::notify::{
    NotifyConfig, file_key, has_mask, restore_secrets, with_plain_masks, without_typed_secrets,
};
use quorate_alerting::rules::{Language, Reading, RuleGroup, read_rule_group};
use quorate_api::ApiError;
use quorate_api::parsing::QUEUE;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_ruler_api::on_call::{MAX_PERIOD_MS, side_effects};
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

use crate::alertmanager::config::{posted_source, stored};
use crate::call::RulerCall;

const MAX_DIAGNOSTICS: usize = 100;

#[derive(Serialize, JsonSchema)]
pub(crate) struct Checked {
    /// The first 100 errors. If there is any error, the text would be refused.
    errors: Vec<Diagnostic>,
    /// The first 100 warnings.
    warnings: Vec<Diagnostic>,
    /// For a notification configuration, its text without the secrets that were typed in, which can be saved as a
    /// draft. It is absent if the text can't be parsed, because a secret under a misspelt key would go unnoticed.
    #[serde(skip_serializing_if = "Option::is_none")]
    draft: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Diagnostic {
    /// The line, counted from 1.
    line: u64,
    /// The column, counted from 1.
    column: u64,
    message: String,
}

fn respond(
    errors: Vec<quorate_yaml::Diagnostic>,
    warnings: Vec<quorate_yaml::Diagnostic>,
    draft: Option<String>,
) -> JsonResult<Checked> {
    let [errors, warnings] = [errors, warnings].map(|all| {
        let first = all.into_iter().take(MAX_DIAGNOSTICS);
        Vec::from_iter(first.map(|found| Diagnostic {
            line: found.line,
            column: found.column,
            message: found.what,
        }))
    });
    Envelope::of(&Checked {
        errors,
        warnings,
        draft,
    })
}

/// The rule group in the body of a request, or its errors.
pub(crate) fn posted_group(
    app: &App,
    call: &RulerCall,
) -> Result<Result<RuleGroup, Vec<quorate_yaml::Diagnostic>>, ApiError> {
    let language = match call.params()?.get("language") {
        None | Some("promql") => Language::PromQl,
        Some("logql") => Language::LogQl,
        Some(other) => {
            return Err(invalid(
                "language",
                &format!("expected promql or logql, found {other:?}"),
            ));
        }
    };
    let reading = Reading {
        features: app.limits.features,
        ignores_unknown_keys: false,
        language: Some(language),
    };
    let text = call.text()?;
    Ok(off_worker(true, || read_rule_group(text, reading)))
}

pub(crate) async fn rules(State(app): State<App>, request: Request) -> JsonResult<Checked> {
    let call = RulerCall::read(&app, request).await?;
    respond(
        posted_group(&app, &call)?.err().unwrap_or_default(),
        Vec::new(),
        None,
    )
}

pub(crate) async fn notifications(State(app): State<App>, request: Request) -> JsonResult<Checked> {
    let call = RulerCall::read(&app, request).await?;
    let source = posted_source(&call)?;
    let (old, revision) = stored(&app, &call).await?;
    let on_call = call.on_call(&app).await?;
    let now_ms = app.clock.now_ms();
    let _permit = QUEUE
        .acquire(&call.grant.tenant, None)
        .await
        .map_err(ApiError::from)?;
    off_worker(true, || {
        // Parse the text with its secrets still masked, because restoring the secrets would change the line numbers.
        let config = match NotifyConfig::read(&with_plain_masks(&source.text), &source.templates) {
            Ok(config) => config,
            Err(errors) => return respond(errors, Vec::new(), None),
        };
        let before = on_call.list(now_ms..now_ms + MAX_PERIOD_MS)?;
        let effects = side_effects(&before, &config.on_call, now_ms).into_iter();
        let effects = effects.map(|what| quorate_yaml::Diagnostic {
            line: 1,
            column: 1,
            what,
        });
        let mut errors = Vec::new();
        let mut warnings = Vec::from_iter(effects.chain(config.warnings_at(now_ms)));
        if has_mask(&source.text) {
            let old = old.unwrap_or_default().text;
            errors.extend(restore_secrets(&source.text, &old, revision.unwrap_or_default()).err());
            // Drop the warnings about masked secrets. Each mask is either replaced with its secret when the text is
            // stored, or reported as an error.
            warnings.retain(|warning| !has_mask(&warning.what));
        }
        if let Err(error) = call.grant.check_file_key(file_key(&source.text)) {
            let key = error.message.split(' ').next().unwrap_or_default();
            let line = source.text.lines().position(|line| line.contains(key));
            errors.push(quorate_yaml::Diagnostic {
                line: line.unwrap_or(0) as u64 + 1,
                column: 1,
                what: error.message,
            });
        }
        respond(errors, warnings, without_typed_secrets(&source.text))
    })
}
