//! The HTTP frontend: the server with the routes of all APIs.
//!
//! Each API is a crate in a subfolder of this crate. To add an API, add its sections to `sections`.

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorate_access::{ListenAddrs, Tls};
pub use quorate_http_server::app::{App, HttpLimits};
use quorate_http_server::routes::route::Section;
pub use quorate_http_server::{Backend, NO_QUORUM, Running, SHARDS_WITHOUT_QUORUM};
use tokio_util::sync::CancellationToken;

/// Returns all routes, in the order in which the API reference lists them.
fn sections() -> Vec<Section> {
    let apis = [
        quorate_http_prometheus::sections(),
        quorate_http_push::sections(),
        quorate_http_traces::sections(),
        quorate_http_logs::sections(),
        quorate_http_alerts::sections(),
        quorate_http_admin::sections(),
        quorate_http_mcp::sections(),
        vec![quorate_http_server::operation::section()],
    ];
    apis.into_iter().flatten().collect()
}

/// Serves all routes on `listener` until `stop`, and then lets each connection finish its request.
pub async fn serve(listener: ListenAddrs, tls: Arc<Tls>, app: App, stop: CancellationToken) {
    quorate_http_server::serve(listener, tls, app, sections(), stop).await;
}
