//! The requests that nodes send to each other, and the encoding of their responses.

use std::sync::Arc;

use quorate_alerting::notify::IntentState;
use quorate_api::ApiError;
use quorate_ruler_api::{RulerRequest, RulerResponse};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::tenant::GroupName;

/// Why postcard can't decode a slice of bytes.
pub(crate) type PostcardError = postcard::DeserializerError<postcard::UnexpectedEnd, !>;

/// A request to the ruler of this or another node. A variant is serialised as its index, so new variants must be added
/// at the end.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Message {
    /// A user's request.
    Request { tenant: String, request: RulerRequest },
    /// The outcome of an attempt that a previous leader made.
    Outcome {
        tenant: String,
        intent: String,
        attempts: u32,
        /// `None` if the notification was delivered.
        failure: Option<(IntentState, String)>,
    },
    /// Asks whether a node has finished sending notifications. A new leader sends this message. It succeeds if the
    /// receiving node is not sending any notification, and otherwise fails with `Overloaded`. Leaders of other releases
    /// rely on that code.
    IsQuiet,
    /// Reports that the sender lost the leadership while it was evaluating these groups, but is still alive. So the
    /// unfinished evaluations must not count as crashes. This message needs format level 6.
    Survived { tenant: String, groups: Vec<GroupName> },
    /// A read whose response is compressed, and includes the deliveries, acknowledgements and escalations of alerts.
    /// This message needs format level 6.
    Packed { tenant: String, request: RulerRequest },
}

impl Message {
    /// The tenant of the request.
    pub(crate) fn tenant(&self) -> &str {
        match self {
            Message::Request { tenant, .. }
            | Message::Outcome { tenant, .. }
            | Message::Survived { tenant, .. }
            | Message::Packed { tenant, .. } => tenant,
            Message::IsQuiet => "",
        }
    }

    /// Returns the request if it is a read, which any replica can serve.
    pub(crate) fn as_read(&self) -> Option<&RulerRequest> {
        match self {
            Message::Request { request, .. } | Message::Packed { request, .. } => {
                Some(request).filter(|one| is_read(one))
            }
            _ => None,
        }
    }

    /// Encodes the response for the node that sent this message.
    pub(crate) fn encode_response(&self, response: &RulerResponse) -> Vec<u8> {
        let Message::Packed { .. } = self else {
            return postcard::to_vec(response).unwrap_or_default();
        };
        let alerts = match response {
            RulerResponse::Alerts(alerts) => alerts.as_slice(),
            _ => &[],
        };
        let apart = alerts
            .iter()
            .map(|alert| (&alert.deliveries, &alert.acknowledgement, &alert.next_escalation));
        // The fields of format level 7 come last, because earlier releases ignore trailing bytes.
        let newer = alerts.iter().map(|alert| {
            let acknowledgement = alert.acknowledgement.as_ref();
            (
                acknowledgement.and_then(|known| known.expires_at_ms),
                &alert.escalations,
            )
        });
        let all = (response, apart.collect::<Vec<_>>(), newer.collect::<Vec<_>>());
        let bytes = postcard::to_vec(&all).unwrap_or_default();
        lz4_flex::block::compress_prepend_size(&bytes)
    }

    pub(crate) fn decode_response(&self, bytes: &[u8]) -> Result<RulerResponse, DecodeError> {
        let Message::Packed { .. } = self else {
            return Ok(postcard::from_bytes(bytes)?);
        };
        let bytes = lz4_flex::block::decompress_size_prepended(bytes)?;
        let ((mut response, apart), rest): ((RulerResponse, Vec<(_, _, _)>), _) =
            postcard::take_from_bytes(&bytes)?;
        let newer: Vec<(_, _)> = if rest.is_empty() {
            Vec::new()
        } else {
            postcard::from_bytes(rest)?
        };
        if let RulerResponse::Alerts(alerts) = &mut response {
            for (alert, apart) in alerts.iter_mut().zip(apart) {
                (alert.deliveries, alert.acknowledgement, alert.next_escalation) = apart;
            }
            for (alert, (expires_at_ms, escalations)) in alerts.iter_mut().zip(newer) {
                alert.escalations = escalations;
                if let Some(acknowledgement) = &mut alert.acknowledgement {
                    Arc::make_mut(acknowledgement).expires_at_ms = expires_at_ms;
                }
            }
        }
        Ok(response)
    }
}

/// Whether a request is a read that any replica can serve. `Counts` and `Health` aren't listed, because they are never
/// sent as a `Message`.
pub(crate) fn is_read(request: &RulerRequest) -> bool {
    use RulerRequest::{
        Alerts, Calendar, Config, ConfigWithRevision, Events, Fragments, OnCall, RuleGroups, Rules, Silences,
        Test,
    };
    matches!(
        request,
        Rules
            | RuleGroups
            | Alerts
            | Silences
            | Config
            | ConfigWithRevision
            | Events
            | Test { .. }
            | OnCall
            | Calendar(_)
            | Fragments
    )
}

/// A request to the leader to make a change, with the channel for its response.
pub(crate) struct Call {
    pub(crate) message: Message,
    pub(crate) reply: oneshot::Sender<Result<RulerResponse, ApiError>>,
}

/// A request to the leader to change a dashboard, with the channel for its response.
pub(crate) type DashboardCall = (
    quorate_dashboards::Request,
    oneshot::Sender<Result<quorate_dashboards::Response, ApiError>>,
);

/// Why the response of another node can't be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error(transparent)]
    Decompress(#[from] lz4_flex::block::DecompressError),
    #[error(transparent)]
    Deserialize(#[from] PostcardError),
}
