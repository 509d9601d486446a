//! Parameters that several routes about alerts filter by.

use quorate_alerting::notify::parse_matchers;
use quorate_api::ApiError;
use quorate_http_server::params::{Params, invalid};
use quorate_series::{MatchOp, Matcher};

/// The matchers in all values of a parameter.
pub(super) fn matchers(params: &Params, name: &str) -> Result<Vec<Matcher>, ApiError> {
    let mut matchers = Vec::new();
    for text in params.all(name) {
        matchers.extend(parse_matchers(&text).map_err(|error| invalid(name, &error.to_string()))?);
    }
    Ok(matchers)
}

/// Reads a flag that says whether to include something. It defaults to true.
pub(super) fn includes(params: &Params, name: &str) -> Result<bool, ApiError> {
    Ok(params.flag(name)?.unwrap_or(true))
}

/// The parameter `receiver`. It matches a receiver either as a regular expression for the whole name, or as the literal
/// name, which is what links contain.
pub(super) struct ReceiverPattern(Matcher);

impl ReceiverPattern {
    pub(super) fn of(params: &Params) -> Result<Option<ReceiverPattern>, ApiError> {
        let pattern = params.get("receiver");
        let matcher = pattern.map(|pattern| Matcher::new(MatchOp::Re, "receiver", pattern));
        let matcher = matcher
            .transpose()
            .map_err(|error| invalid("receiver", &error.to_string()))?;
        Ok(matcher.map(ReceiverPattern))
    }

    pub(super) fn matches(&self, receiver: &str) -> bool {
        self.0.value() == receiver || self.0.matches(receiver)
    }
}

/// The parameter `search`: a text to find, ignoring case and quotes.
pub(super) struct Search(String);

impl Search {
    pub(super) fn of(params: &Params) -> Option<Search> {
        params.get("search").map(|text| Search(plain(text)))
    }

    pub(super) fn is_in(&self, text: &str) -> bool {
        plain(text).contains(&self.0)
    }
}

fn plain(text: &str) -> String {
    text.replace('"', "").to_lowercase()
}
