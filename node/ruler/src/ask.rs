//! Questions and changes as they travel between nodes.

use quorate_alerting::notify::{Delivery, IntentState};
use quorate_api::{ApiError, RulerRequest, RulerResponse};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::tenant::GroupName;

/// What nodes ask each other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Ask {
    /// Of a user.
    Request { tenant: String, request: RulerRequest },
    /// What became of a notification.
    Outcome {
        tenant: String,
        intent: String,
        attempts: u32,
        /// `None`: it arrived.
        failure: Option<(IntentState, String)>,
    },
    /// Of a new leader: succeeds if no notification is on its way from this node.
    IsQuiet,
    /// From format level 6 on: the sender led while these groups were evaluated, and lives.
    Survived { tenant: String, groups: Vec<GroupName> },
    /// From format level 6 on: a question whose answer is sent with its deliveries, and compressed.
    Packed { tenant: String, request: RulerRequest },
}

impl Ask {
    /// Whose it is.
    pub(crate) fn tenant(&self) -> &str {
        match self {
            Ask::Request { tenant, .. }
            | Ask::Outcome { tenant, .. }
            | Ask::Survived { tenant, .. }
            | Ask::Packed { tenant, .. } => tenant,
            Ask::IsQuiet => "",
        }
    }

    /// The request, if any replica can answer it.
    pub(crate) fn question(&self) -> Option<&RulerRequest> {
        match self {
            Ask::Request { request, .. } | Ask::Packed { request, .. } => {
                Some(request).filter(|one| is_question(one))
            }
            _ => None,
        }
    }

    /// The bytes of the answer, for the node that asked.
    pub(crate) fn encode_answer(&self, answer: &RulerResponse) -> Vec<u8> {
        let Ask::Packed { .. } = self else {
            return postcard::to_allocvec(answer).unwrap_or_default();
        };
        let deliveries: Vec<&[Delivery]> = match answer {
            RulerResponse::Alerts(alerts) => alerts.iter().map(|alert| alert.deliveries.as_slice()).collect(),
            _ => Vec::new(),
        };
        let bytes = postcard::to_allocvec(&(answer, deliveries)).unwrap_or_default();
        lz4_flex::block::compress_prepend_size(&bytes)
    }

    pub(crate) fn decode_answer(&self, bytes: &[u8]) -> Result<RulerResponse, DecodeError> {
        let Ask::Packed { .. } = self else {
            return Ok(postcard::from_bytes(bytes)?);
        };
        let bytes = lz4_flex::block::decompress_size_prepended(bytes)?;
        let (mut answer, deliveries): (RulerResponse, Vec<Vec<Delivery>>) = postcard::from_bytes(&bytes)?;
        if let RulerResponse::Alerts(alerts) = &mut answer {
            for (alert, deliveries) in alerts.iter_mut().zip(deliveries) {
                alert.deliveries = deliveries;
            }
        }
        Ok(answer)
    }
}

/// Whether a request changes nothing.
pub(crate) fn is_question(request: &RulerRequest) -> bool {
    use RulerRequest::{Alerts, Config, Events, RuleGroups, Rules, Silences, Test};
    matches!(
        request,
        Rules | RuleGroups | Alerts | Silences | Config | Events | Test { .. }
    )
}

/// A change for the leader.
pub(crate) struct Call {
    pub(crate) ask: Ask,
    pub(crate) reply: oneshot::Sender<Result<RulerResponse, ApiError>>,
}

/// Why the response of another node can't be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error(transparent)]
    Decompress(#[from] lz4_flex::block::DecompressError),
    #[error(transparent)]
    Deserialize(#[from] postcard::Error),
}
