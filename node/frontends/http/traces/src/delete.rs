//! Deletes traces by their ids, or spans by a query.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_http_server::app::{App, grant};
use quorate_http_server::params::{MAX_TIME_MS, Params, invalid};
use quorate_http_server::query_call::read_call;
use quorate_http_server::response::failure;
use quorate_records_api::Deletion;

use super::parameters::trace_ids;

pub(crate) async fn delete(State(app): State<App>, request: Request) -> Response {
    let grant = grant(request.extensions()).cloned();
    let deleted = async {
        let (call, _) = read_call(&app, request).await?;
        let deletion = read_deletion(&call.params)?;
        let no_backup = call.params.flag("no_backup")? == Some(true);
        call.apis
            .delete_spans(call.caller, &grant?, deletion, no_backup)
            .await
    };
    match deleted.await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => failure(&error),
    }
}

fn read_deletion(params: &Params) -> Result<Deletion, ApiError> {
    // Refuse a condition that is empty (as from an unset variable in a script), that is repeated, or that would be
    // ignored because `trace_id` is set. Otherwise more would be deleted than was meant.
    for name in ["query", "start", "end"] {
        match params.all(name).as_slice() {
            [] => {}
            [_] if params.get("trace_id").is_some() => {
                return Err(invalid(name, "it can't be combined with trace_id"));
            }
            [value] if !value.is_empty() => {}
            _ => return Err(invalid(name, "expected one value that is not empty")),
        }
    }
    let ids = trace_ids(params, "trace_id")?;
    let Some(query) = params.get("query") else {
        return Ok(Deletion::Traces(ids));
    };
    let start_ms = params.time_or("start", 0)?;
    let end_ms = params.time_or("end", MAX_TIME_MS)?;
    let ns = |ms: i64| u64::try_from(ms).unwrap_or(0).saturating_mul(1_000_000);
    let window = Window {
        start_ns: ns(start_ms),
        end_ns: ns(end_ms).saturating_add(999_999),
    };
    Ok(Deletion::Matching(query.to_owned(), window))
}
