//! MCP's Streamable HTTP transport: each message is a `POST`, and its response is JSON.
//!
//! A tool runs as part of its request's future, so it is cancelled when the client closes the connection.

use std::time::Instant;

use axum::Json;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::header::{AUTHORIZATION, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, StatusCode};
use quorate_api::{ApiError, Caller};
use quorate_http_server::admission::check_listed_origin;
use quorate_http_server::app::{App, tenant};
use quorate_http_server::body;
use quorate_http_server::query_call::within;
use quorate_http_server::response::{EmptyObject, add_retry_after, status_of, with_error_code};
use quorate_http_server::routes::description::Body::Media;
use quorate_http_server::routes::description::ErrorFormat;
use quorate_http_server::routes::route::Method::Post;
use quorate_http_server::routes::route::{READ, Section, route};
use quorate_http_server::rpc::{CountedAs, Rpc};
use quorate_http_server::success::JSON;
use quorate_proto::ErrorCode;
use serde::Serialize;
use serde_json::Value;

use crate::call::Call;
use crate::protocol::{self, Code, Era, Message, ProtocolError};
use crate::report::quoted;
use crate::response::{Content, MethodResult, RpcError, RpcResponse};
use crate::tools::{self, Tool};

/// The maximum size of a request. It is small because parsed JSON takes many times the memory of its text.
pub(crate) const MAX_REQUEST_BYTES: usize = 64 << 10;
/// The maximum number of messages in a batch. Batches are accepted only with protocol revisions before 2025-06-18.
pub(crate) const MAX_BATCH: usize = 10;

pub(crate) fn section() -> Section {
    let rpc = Rpc {
        operation: called_tool,
        refusal,
    };
    let mcp = route(&[Post], "/mcp", serve)
        .guard(READ, "mcp")
        .describe(
            "Call a tool of the Model Context Protocol",
            200,
            Media(&[JSON], "a response of JSON-RPC 2.0"),
        )
        .details("A notification gets 202. The [tools and their bounds](mcp.md) have a page of their own.")
        .request(Media(&[JSON], "a request or a notification of JSON-RPC 2.0"))
        .errors(&[404, 415])
        .with_rpc(rpc);
    Section {
        title: "Assistants",
        introduction: "[Assistants](../guides/assistants.md) read a tenant's data by the Model Context Protocol.",
        error_format: ErrorFormat::OfProtocol,
        routes: vec![mcp],
    }
}

fn called_tool(body: &[u8]) -> Option<&'static str> {
    let message: Message = serde_json::from_slice(body).ok()?;
    Some(tools::find(message.tool()?)?.name)
}

/// Returns the response to a request that fails before its message is read. The body is a JSON-RPC error, because
/// clients show no other body. The error's code is the HTTP status, which is outside of the range that JSON-RPC
/// reserves.
fn refusal(headers: &HeaderMap, error: &ApiError) -> Response {
    let status = status_of(error);
    let rpc_error = RpcError {
        code: status.as_u16().into(),
        message: error.message.clone(),
        data: None,
    };
    let body = RpcResponse::failure(&Value::Null, rpc_error);
    let mut response = (status, Json(body)).into_response();
    if error.code == ErrorCode::Unauthenticated {
        let challenge = if headers.contains_key(AUTHORIZATION) {
            r#"Bearer realm="quorate", error="invalid_token""#
        } else {
            r#"Bearer realm="quorate""#
        };
        let challenge = HeaderValue::from_static(challenge);
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    }
    add_retry_after(&mut response, error);
    with_error_code(response, error)
}

async fn serve(State(app): State<App>, request: Request) -> Response {
    let deadline = Instant::now() + app.limits.query_timeout;
    let (head, body) = request.into_parts();
    if let Err(error) = check_head(&app, &head) {
        body::refuse(&head.headers, body).await;
        return refusal(&head.headers, &error);
    }
    let outcome = async {
        let budget = app.metrics.read_bytes_in_flight();
        let (bytes, _charge) = body::read_charged(&head.headers, body, app.limits.query_body, budget).await?;
        if bytes.len() > MAX_REQUEST_BYTES {
            let message =
                format!("expected a body of at most {MAX_REQUEST_BYTES} bytes; send a shorter query");
            return Err(ApiError::new(ErrorCode::TooLarge, message));
        }
        let tenant = tenant(&head.extensions)?;
        let exchange = Exchange {
            app: &app,
            headers: &head.headers,
            caller: Caller { tenant, deadline },
        };
        Ok(exchange.respond(&bytes).await)
    };
    match outcome.await {
        Ok(response) => response,
        Err(error) => refusal(&head.headers, &error),
    }
}

fn check_head(app: &App, head: &Parts) -> Result<(), ApiError> {
    check_listed_origin(app, head)?;
    let content_type = head
        .headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media = content_type.and_then(|value| value.split(';').next());
    if media.is_some_and(|media| media.trim().eq_ignore_ascii_case(JSON)) {
        return Ok(());
    }
    let message = "expected a message of JSON-RPC, with Content-Type: application/json";
    Err(ApiError::new(ErrorCode::UnsupportedMedia, message))
}

/// The HTTP response to a message or a batch, and how the request metrics count it. The body of a batch is a list.
struct Reply<B = RpcResponse> {
    status: StatusCode,
    /// The body of the response, or `None` for a notification.
    body: Option<B>,
    counted: Option<CountedAs>,
}

impl Reply {
    fn failure(id: &Value, error: ProtocolError) -> Reply {
        Reply {
            status: error.status,
            body: Some(error.response(id)),
            counted: None,
        }
    }
}

impl<B: Serialize> Reply<B> {
    fn of(body: Option<B>) -> Reply<B> {
        Reply {
            status: body.as_ref().map_or(StatusCode::ACCEPTED, |_| StatusCode::OK),
            body,
            counted: None,
        }
    }

    fn into_http(self) -> Response {
        let mut response = match self.body {
            Some(body) => (self.status, Json(body)).into_response(),
            None => self.status.into_response(),
        };
        if let Some(counted) = self.counted {
            response.extensions_mut().insert(counted);
        }
        response
    }
}

/// An admitted request.
struct Exchange<'a> {
    app: &'a App,
    headers: &'a HeaderMap,
    caller: Caller,
}

impl Exchange<'_> {
    async fn respond(&self, body: &[u8]) -> Response {
        let refuse =
            |code, message| Reply::failure(&Value::Null, ProtocolError::new(code, message)).into_http();
        match serde_json::from_slice(body) {
            Err(error) => refuse(Code::Parse, format!("the body is no JSON: {error}")),
            Ok(Value::Array(_)) if !protocol::allows_batches(self.headers) => refuse(
                Code::InvalidRequest,
                "this revision has no batches; send one message in each request".to_owned(),
            ),
            Ok(Value::Array(batch)) if batch.is_empty() || batch.len() > MAX_BATCH => refuse(
                Code::InvalidRequest,
                format!("a batch has 1 to {MAX_BATCH} messages"),
            ),
            Ok(Value::Array(batch)) => {
                let mut responses = Vec::new();
                for message in batch {
                    responses.extend(self.reply(message).await.body);
                }
                Reply::of((!responses.is_empty()).then_some(responses)).into_http()
            }
            Ok(message) => self.reply(message).await.into_http(),
        }
    }

    async fn reply(&self, message: Value) -> Reply {
        let id = protocol::id_of(&message).cloned().unwrap_or_default();
        match Message::read(message) {
            Err(error) => Reply::failure(&id, error),
            // Notifications are ignored: there are no sessions, so they have nothing to refer to.
            Ok(notification) if notification.id.is_null() => Reply::of(None),
            Ok(request) => match self.run(&request).await {
                Ok(reply) => reply,
                Err(error) => Reply::failure(&request.id, error),
            },
        }
    }

    async fn run(&self, request: &Message) -> Result<Reply, ProtocolError> {
        let era = Era::of(self.headers, request)?;
        let mut counted = None;
        let result = match (era, request.method.as_str()) {
            (Era::Legacy, "initialize") => protocol::initialized(request),
            (Era::Legacy, "ping") => MethodResult::Ping(EmptyObject {}),
            (Era::Modern, "server/discover") => protocol::discovered(),
            (_, "tools/list") => {
                let cursor = request.param("cursor").as_str().unwrap_or_default();
                if !cursor.is_empty() {
                    let message = "all tools are on one page; leave out cursor".to_owned();
                    return Err(era.refusal(Code::InvalidParams, message));
                }
                let tools = tools::ALL.iter().map(Tool::listed).collect();
                MethodResult::ListTools { tools }
            }
            (_, "tools/call") => {
                let name = request.tool().unwrap_or_default();
                let tool = tools::find(name).ok_or_else(|| {
                    let known = Vec::from_iter(tools::ALL.iter().map(|tool| tool.name)).join(", ");
                    era.refusal(
                        Code::InvalidParams,
                        format!("unknown tool {}; there are {known}", quoted(name)),
                    )
                })?;
                let outcome = self.call(tool, request.param("arguments")).await;
                // Count the status of the tool's error. The response to a failed tool call has the status 200, which
                // would hide the failure from the metrics.
                let status = outcome.as_ref().map_or_else(|error| error.code.http(), |_| 200);
                counted = Some(CountedAs {
                    label: tool.label,
                    status,
                });
                let is_error = outcome.is_err();
                let text = outcome.unwrap_or_else(|error| tool.explain_failure(&error));
                MethodResult::CallTool {
                    content: [Content::Text { text }],
                    is_error,
                }
            }
            (_, method) => {
                let message = format!("unknown method {}; this server has only tools", quoted(method));
                return Err(era.refusal(Code::MethodNotFound, message));
            }
        };
        Ok(Reply {
            counted,
            ..Reply::of(Some(era.response(&request.id, result)))
        })
    }

    async fn call(&self, tool: &Tool, arguments: &Value) -> Result<String, ApiError> {
        let call = Call {
            apis: self.app.backend.apis()?.clone(),
            caller: self.caller.clone(),
            now_ms: self.app.clock.now_ms(),
        };
        within(
            call.caller.deadline,
            self.app.limits.query_timeout,
            tool.call(&call, arguments),
        )
        .await
    }
}
