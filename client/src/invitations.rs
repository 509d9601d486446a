//! Invitations for nodes that join the cluster.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Makes a token with which one node can join within an hour. Requires the role `admin@*`.
    pub async fn invite(&self, message: &v1::InviteRequest) -> Result<v1::InviteResponse, ClientError> {
        let send = async |at: Attempt, request| at.invitations().invite(request).await;
        self.unary(AttemptLimit::WholeCall, message.clone(), send).await
    }
}
