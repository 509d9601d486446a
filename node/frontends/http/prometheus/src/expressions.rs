//! `format_query` and `parse_query`, which only parse an expression.

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{ApiError, parsing};
use quorate_http_server::app::{App, grant};
use quorate_http_server::params::invalid;
use quorate_http_server::{query_call, response};
use quorate_promql::ast::Expr;
use quorate_promql::parse::{MAX_PRETTY_HEIGHT, prettify};
use quorate_promql::parse_with;
use quorate_proto::ErrorCode;
use serde_json::Value;

use super::ast;

/// The expression, written as Prometheus writes it.
pub(super) async fn format(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, |expr| prettify(expr).map(Value::String)).await
}

/// The expression's tree.
pub(super) async fn parse(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, |expr| {
        (expr.height() <= MAX_PRETTY_HEIGHT).then(|| ast::translate(expr))
    })
    .await
}

async fn respond(app: &App, request: Request, make: impl FnOnce(&Expr) -> Option<Value>) -> Response {
    let made = async {
        // These routes have no tenant, but the queue for parsing is per tenant. So each sender queues under a name that
        // no tenant can have.
        let sender = format!("sender {}", grant(request.extensions())?.who);
        let params = query_call::params(app, request).await?;
        let text = params.get("query").unwrap_or_default().to_owned();
        let features = app.limits.features;
        let expr = parsing::parse(&sender, parsing::is_quick(&text), move || {
            parse_with(&text, features).map_err(|e| invalid("query", &e.to_string()))
        })
        .await?;
        make(&expr).ok_or_else(|| {
            let message =
                format!("the expression nests deeper than the {MAX_PRETTY_HEIGHT} levels that are shown");
            ApiError::new(ErrorCode::BadData, message)
        })
    };
    match made.await {
        Ok(data) => response::constant(data.to_string()),
        Err(error) => response::failure(&error),
    }
}
