//! Restores silences from a backup.

use quorate_alerting::notify::{Silence, SilenceMatcher};
use quorate_api::ApiError;
use quorate_proto::v1;
use quorate_ruler_api::{Precondition, RestoredSilence, RulerRequest};
use tonic::Request;

use super::{AlertsService, shortened};

pub(super) async fn silences(
    service: &AlertsService,
    request: &Request<v1::RestoreSilencesRequest>,
) -> Result<v1::RestoreSilencesResponse, ApiError> {
    let silences: Vec<_> = request.get_ref().silences.iter().cloned().map(restored).collect();
    let what = format!("restore {} silences", silences.len());
    let change = RulerRequest::RestoreSilences(silences);
    service.change(request, what, change).await.map_err(shortened)?;
    Ok(v1::RestoreSilencesResponse {})
}

fn restored(message: v1::RestoredSilence) -> RestoredSilence {
    let matchers = message.matchers.into_iter().map(|matcher| SilenceMatcher {
        name: matcher.name,
        value: matcher.value,
        is_regex: matcher.is_regex,
        is_equal: matcher.is_equal,
    });
    RestoredSilence {
        id: message.id,
        silence: Silence {
            matchers: matchers.collect(),
            starts_at_ms: message.starts_at_ms,
            ends_at_ms: message.ends_at_ms,
            updated_at_ms: 0,
            created_by: message.created_by,
            comment: message.comment,
        },
        precondition: Precondition::revision(message.revision),
    }
}
