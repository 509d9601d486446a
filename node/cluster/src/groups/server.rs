//! Serves the requests that other nodes send with a [`GroupClient`](super::GroupClient).

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use quorate_raft_log::GroupId;
use tonic::Request;

use super::client::GROUP_HEADER;
use crate::leader_call::CallError;
use crate::meta::RULES_GROUP;

/// Serves other nodes' requests to the groups of one kind.
pub trait GroupHandler: Send + Sync {
    /// Returns the ids of the groups whose requests this handler serves.
    fn groups(&self) -> RangeInclusive<GroupId>;

    /// Serves a request on this node, or fails. It never forwards a request, because the `GroupClient` does that.
    fn handle(&self, group: GroupId, request: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>>;
}

/// Passes each request to the handler of its group.
pub struct GroupServer {
    handlers: Vec<Arc<dyn GroupHandler>>,
}

impl GroupServer {
    /// A server for the groups of these handlers.
    pub fn new(handlers: Vec<Arc<dyn GroupHandler>>) -> GroupServer {
        GroupServer { handlers }
    }

    /// Serves a call of a peer. The gRPC method is named `WatchCall`.
    pub async fn serve(&self, request: Request<WatchCallRequest>) -> WatchCallResponse {
        match self.handle(request).await {
            Ok(answer) => WatchCallResponse {
                answer,
                ..WatchCallResponse::default()
            },
            Err(CallError { error, leader }) => WatchCallResponse {
                code: error.code.name().into(),
                message: error.message,
                leader_node: leader,
                ..WatchCallResponse::default()
            },
        }
    }

    async fn handle(&self, request: Request<WatchCallRequest>) -> Result<Bytes, CallError> {
        let refused = |what: String| ApiError::new(ErrorCode::BadData, what);
        let group = match request.metadata().get(GROUP_HEADER) {
            None => RULES_GROUP,
            Some(value) => {
                let group = value.to_str().ok().and_then(|value| value.parse().ok());
                group.ok_or_else(|| refused(format!("{GROUP_HEADER} is {value:?}, which is no group id")))?
            }
        };
        let mut handlers = self.handlers.iter();
        let handler = handlers.find(|handler| handler.groups().contains(&group));
        let unknown = || refused(format!("this version takes no requests for group {group}"));
        let handler = handler.ok_or_else(unknown)?;
        handler.handle(group, request.into_inner().call).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Responds with the id of the group.
    struct Echo;

    impl GroupHandler for Echo {
        fn groups(&self) -> RangeInclusive<GroupId> {
            RULES_GROUP..=RULES_GROUP + 1
        }

        fn handle(&self, group: GroupId, _: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
            Box::pin(std::future::ready(Ok(group.to_string().into())))
        }
    }

    #[tokio::test]
    async fn a_call_goes_to_the_group_that_it_names_or_else_to_the_rules_group() {
        let server = GroupServer::new(vec![Arc::new(Echo)]);
        let refused = ErrorCode::BadData.name();
        for (header, answer, code) in [
            (None, "65536", ""),
            (Some("65537"), "65537", ""),
            (Some("65538"), "", refused),
            (Some("rules"), "", refused),
        ] {
            let mut request = Request::new(WatchCallRequest::default());
            if let Some(header) = header {
                request
                    .metadata_mut()
                    .insert(GROUP_HEADER, header.parse().unwrap());
            }
            let response = server.serve(request).await;
            assert_eq!((&response.answer[..], &*response.code), (answer.as_bytes(), code));
        }
    }
}
