//! Deletes lines, and reports whether the deleted lines have been erased from disk.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_api::ApiError;
use quorate_http_server::app::{App, grant};
use quorate_http_server::params::invalid;
use quorate_proto::ErrorCode;
use quorate_records_api::LineSelection;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, failure, respond};
use crate::times::MAX_SECONDS_DIGITS;

/// The number of digits that a time in nanoseconds has had since 2001.
const NANOSECONDS_DIGITS: usize = 19;

/// A node that may still have deleted lines on disk. Loki's clients interpret this entry as an unfinished deletion.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiErasure")]
pub(crate) struct Erasure {
    #[schemars(extend("enum" = ["received"]))]
    status: &'static str,
    node: u64,
    /// The number of deletions that the node's replicas have not erased yet. It is `null` if the node doesn't respond.
    deletions: Option<u64>,
}

pub(crate) async fn delete(State(app): State<App>, request: Request) -> Response {
    let grant = grant(request.extensions()).cloned();
    let deleted = async {
        let call = Call::read(&app, request).await?;
        let selection = selection(&call)?;
        let no_backup = call.params.flag("no_backup")? == Some(true);
        call.apis
            .delete_lines(call.caller, &grant?, selection, no_backup)
            .await
    };
    match deleted.await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => failure(&error),
    }
}

fn selection(call: &Call) -> Result<LineSelection, ApiError> {
    // Validate strictly, because a parameter that is empty, ignored or misread would delete more than was meant.
    for name in ["query", "start", "end"] {
        match call.params.all(name).as_slice() {
            [] if name == "end" => {}
            [value] if name != "query" && is_ambiguous(value) => {
                return Err(invalid(
                    name,
                    "expected Unix seconds, or nanoseconds with 19 digits",
                ));
            }
            [value] if !value.is_empty() => {}
            _ => return Err(invalid(name, "expected one value that is not empty")),
        }
    }
    call.refuse("since", "a deletion takes start and end")?;
    call.refuse(
        "max_interval",
        "a deletion takes effect at once, and is not split",
    )?;
    Ok(LineSelection {
        query: call.query()?,
        window: call.range()?,
    })
}

/// Whether a time looks like milliseconds or microseconds, which would be read as nanoseconds in 1970.
fn is_ambiguous(time: &str) -> bool {
    time.parse::<u64>().is_ok() && (MAX_SECONDS_DIGITS + 1..NANOSECONDS_DIGITS).contains(&time.len())
}

pub(crate) async fn pending(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let pending = call.apis.lines.pending_erasures(&call.caller).await?;
        call.json(&Vec::from_iter(pending.into_iter().map(|one| Erasure {
            status: "received",
            node: one.node,
            deletions: one.deletions,
        })))
    })
    .await
}

pub(crate) async fn cancel() -> Response {
    let why = "a deletion takes effect at once, and can't be canceled; restore the lines from a backup";
    failure(&ApiError::new(ErrorCode::BadData, why))
}
