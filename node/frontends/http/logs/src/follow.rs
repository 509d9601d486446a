//! `follow`: a tail whose client keeps its position, and asks for more with plain requests.
//!
//! The web UI needs it, because a browser can't send a credential or a tenant with a WebSocket.

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::success::Success;
use quorate_line::Entry;
use quorate_records_api::Arrived;
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, Envelope, LONG_WORK_BYTES, respond};
use crate::streams::{self, Stream};
use crate::tail;

/// The lines that have arrived.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiArrived", rename_all = "camelCase")]
pub(crate) struct Followed<'a> {
    /// The streams. Read from the first stream to the last, their lines are in time order.
    streams: Vec<Stream<'a>>,
    /// The `position` of the next request.
    position: &'a str,
    /// Whether more lines have arrived than one response holds.
    has_more: bool,
}

pub(crate) async fn follow(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let arrived = arrived(&call).await?;
        let bytes: usize = arrived.entries.iter().map(Entry::memory_bytes).sum();
        let charge = call.charge(bytes as u64)?;
        off_worker(charge.bytes() > LONG_WORK_BYTES, || {
            let followed = Followed {
                streams: streams::in_order(&arrived.entries, call.is_categorized),
                position: &arrived.position,
                has_more: arrived.has_more,
            };
            Success::charged_json(&Envelope::of(followed, Vec::new()), charge)
        })
    })
    .await
}

async fn arrived(call: &Call) -> Result<Arrived, ApiError> {
    call.refuse("end", "a tail has no end")?;
    let Some(position) = call.params.get("position") else {
        let page = tail::newest(call, call.line_limit("limit")?).await?;
        return Ok(Arrived {
            entries: page.entries,
            position: page.position,
            has_more: false,
        });
    };
    for name in ["start", "since", "limit"] {
        call.refuse(name, "it applies only to a request without a position")?;
    }
    call.apis
        .lines
        .follow(&call.caller, call.query()?, position.to_owned(), call.read)
        .await
}
