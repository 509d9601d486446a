//! Handles requests about LogQL rules while the cluster's format level doesn't support them yet.

use quorate_alerting::rules::Language;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::RulerRequest;

fn needs_level(subject: &str) -> ApiError {
    let what = format!(
        "{subject} needs the newest formats; upgrade all nodes, and run `quorate cluster finalize` first"
    );
    ApiError::new(ErrorCode::Disabled, what)
}

/// Fails if a request stores a LogQL group. A node of an earlier release may become the next leader, and would then be
/// unable to read the tenant's rules.
pub(crate) fn refuse_logql(request: &RulerRequest) -> Result<(), ApiError> {
    match request
        .groups()
        .iter()
        .find(|group| group.language == Language::LogQl)
    {
        Some(group) => Err(needs_level(&format!(
            "the rule group {:?} is in LogQL, which",
            group.name
        ))),
        None => Ok(()),
    }
}

/// Converts a request to a form that a leader of an earlier release knows. At that format level, all stored groups are
/// in PromQL.
pub(crate) fn without_languages(request: RulerRequest) -> Result<RulerRequest, ApiError> {
    refuse_logql(&request)?;
    match request {
        RulerRequest::InLanguages(languages, request) if languages.contains(&Language::PromQl) => {
            Ok(*request)
        }
        RulerRequest::InLanguages(..) => Err(needs_level("a change of rules in LogQL")),
        request => Ok(request),
    }
}
