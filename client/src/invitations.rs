//! Invitations for nodes that join the cluster.

use crate::call::{AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Makes a token with which one node can join within an hour. Requires the role `admin@*`.
    pub async fn invite(&self, message: &v1::InviteRequest) -> Result<v1::InviteResponse, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(message.clone(), Some(attempt.timeout));
            let reply = attempt.invitations().invite(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }
}
