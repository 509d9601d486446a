//! The Model Context Protocol at `/mcp`: read-only tools with which an assistant reads a tenant's data.
//!
//! `endpoint` is the transport, `protocol` has the requests and the protocol's revisions, `response` has the JSON of
//! responses, and `tools` has the tools. There are no sessions, so any node serves any request. Each tool's result is a
//! `report`, which bounds its size.

mod call;
mod endpoint;
mod protocol;
mod report;
mod response;
mod schema;
#[cfg(test)]
mod tests;
mod tools;

use quorate_http_server::routes::route::Section;

/// Returns the routes of this crate, in the order in which the API reference lists them.
pub fn sections() -> Vec<Section> {
    vec![endpoint::section()]
}
