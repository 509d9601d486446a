//! `format_query` and `parse_query`, which only parse an expression.

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use quorate_api::{ApiError, parsing};
use quorate_http_server::app::{App, grant};
use quorate_http_server::params::invalid;
use quorate_http_server::query_call;
use quorate_http_server::response::{Envelope, JsonResult, failure};
use quorate_promql::ast::Expr;
use quorate_promql::parse::{MAX_PRETTY_HEIGHT, prettify};
use quorate_promql::parse_with;
use quorate_proto::ErrorCode;

use super::ast;

/// Responds with the expression, written as Prometheus writes it.
pub(super) async fn format(State(app): State<App>, request: Request) -> JsonResult<String> {
    let expr = read_expression(&app, request).await?;
    Envelope::of(&prettify(&expr).ok_or_else(too_deep)?)
}

/// Responds with the expression's syntax tree.
pub(super) async fn parse(State(app): State<App>, request: Request) -> Response {
    match read_expression(&app, request).await {
        Ok(expr) if expr.height() <= MAX_PRETTY_HEIGHT => {
            Envelope::of(&ast::translate(&expr)).into_response()
        }
        Ok(_) => failure(&too_deep()),
        Err(error) => failure(&error),
    }
}

async fn read_expression(app: &App, request: Request) -> Result<Expr, ApiError> {
    // These routes have no tenant, but the queue for parsing is per tenant. So each sender is queued as if it were a
    // tenant, under a name that no real tenant can have.
    let sender = format!("sender {}", grant(request.extensions())?.who);
    let params = query_call::params(app, request).await?;
    let text = params.get("query").unwrap_or_default().to_owned();
    let features = app.limits.features;
    parsing::parse(&sender, parsing::is_quick(&text), move || {
        parse_with(&text, features).map_err(|error| invalid("query", &error.to_string()))
    })
    .await
}

fn too_deep() -> ApiError {
    let message = format!("the expression nests deeper than the {MAX_PRETTY_HEIGHT} levels that are shown");
    ApiError::new(ErrorCode::BadData, message)
}
