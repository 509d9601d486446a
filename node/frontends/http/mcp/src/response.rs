//! The JSON of responses: the envelope of JSON-RPC, and the result of each method.

use quorate_http_server::response::EmptyObject;
use serde::Serialize;
use serde_json::Value;

use crate::schema::InputSchema;

/// For how long a client may keep the list of tools. The list changes only with an upgrade.
const CACHE_MS: u64 = 3_600_000;

pub(crate) const SERVER_INFO: &ServerInfo = &ServerInfo {
    name: "quorate",
    title: "Quorate",
    version: env!("CARGO_PKG_VERSION"),
};

/// A response of JSON-RPC.
#[derive(Serialize)]
pub(crate) struct RpcResponse {
    jsonrpc: &'static str,
    /// The id of the request, or null if it is unknown. The protocol's schema says to leave out an unknown id, but the
    /// official Python client shows the message of such an error only if the id is null.
    id: Value,
    #[serde(flatten)]
    outcome: Outcome,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Result(RpcResult),
    Error(RpcError),
}

impl RpcResponse {
    pub(crate) fn success(id: &Value, result: RpcResult) -> RpcResponse {
        RpcResponse::new(id, Outcome::Result(result))
    }

    pub(crate) fn failure(id: &Value, error: RpcError) -> RpcResponse {
        RpcResponse::new(id, Outcome::Error(error))
    }

    fn new(id: &Value, outcome: Outcome) -> RpcResponse {
        RpcResponse {
            jsonrpc: "2.0",
            id: id.clone(),
            outcome,
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct RpcError {
    pub(crate) code: i32,
    pub(crate) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<UnsupportedRevision>,
}

#[derive(Debug, Serialize)]
pub(crate) struct UnsupportedRevision {
    pub(crate) supported: &'static [&'static str],
    pub(crate) requested: String,
}

#[derive(Serialize)]
pub(crate) struct RpcResult {
    #[serde(flatten)]
    pub(crate) result: MethodResult,
    #[serde(flatten)]
    pub(crate) modern: Option<ModernFields>,
}

/// The result of each method.
#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum MethodResult {
    Initialize {
        protocol_version: &'static str,
        capabilities: Capabilities,
        server_info: &'static ServerInfo,
        instructions: &'static str,
    },
    Ping(EmptyObject),
    Discover {
        supported_versions: &'static [&'static str],
        capabilities: Capabilities,
        instructions: &'static str,
    },
    ListTools {
        tools: Vec<ListedTool>,
    },
    CallTool {
        content: [Content; 1],
        is_error: bool,
    },
}

/// The fields that every result has from the revision 2026-07-28 on.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ModernFields {
    result_type: &'static str,
    #[serde(rename = "_meta")]
    meta: Meta,
    #[serde(flatten)]
    caching: Option<Caching>,
}

impl ModernFields {
    pub(crate) fn new(result: &MethodResult) -> ModernFields {
        // Clients may cache a result if it is the same for all clients.
        let is_cacheable = matches!(
            result,
            MethodResult::Discover { .. } | MethodResult::ListTools { .. }
        );
        ModernFields {
            result_type: "complete",
            meta: Meta {
                server_info: SERVER_INFO,
            },
            caching: is_cacheable.then_some(Caching {
                ttl_ms: CACHE_MS,
                cache_scope: "public",
            }),
        }
    }
}

#[derive(Serialize)]
struct Meta {
    #[serde(rename = "io.modelcontextprotocol/serverInfo")]
    server_info: &'static ServerInfo,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Caching {
    ttl_ms: u64,
    cache_scope: &'static str,
}

#[derive(Serialize)]
pub(crate) struct ServerInfo {
    name: &'static str,
    title: &'static str,
    version: &'static str,
}

/// What the server offers, which is only tools.
#[derive(Default, Serialize)]
pub(crate) struct Capabilities {
    tools: EmptyObject,
}

/// A tool in the result of `tools/list`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedTool {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) description: &'static str,
    pub(crate) input_schema: &'static InputSchema,
    pub(crate) annotations: ToolHints,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ToolHints {
    read_only_hint: bool,
    destructive_hint: bool,
    idempotent_hint: bool,
    open_world_hint: bool,
}

impl ToolHints {
    pub(crate) const READ_ONLY: ToolHints = ToolHints {
        read_only_hint: true,
        destructive_hint: false,
        idempotent_hint: true,
        open_world_hint: false,
    };
}

/// What a tool returns to the model.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(crate) enum Content {
    Text { text: String },
}
