//! Silences, which mute matching alerts for some time.

use quorate_series::{MatchOp, Matcher, MatcherError};
use serde::{Deserialize, Serialize};

/// The maximum size of a silence.
pub const MAX_SILENCE_BYTES: usize = 4 << 20;
/// The latest time that can be formatted for clients: 9999-12-30T22:00:00Z.
const LATEST_MS: i64 = 253_402_207_200_000;

/// One matcher of a silence, as Alertmanager's API has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SilenceMatcher {
    /// The label.
    pub name: String,
    /// The value or the regular expression.
    pub value: String,
    /// Whether the value is a regular expression.
    pub is_regex: bool,
    /// Whether the label has to match the value. If `false`, the matcher is negated.
    pub is_equal: bool,
}

/// A silence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The matchers, all of which have to match.
    pub matchers: Vec<SilenceMatcher>,
    /// When the silence begins, in Unix milliseconds.
    pub starts_at_ms: i64,
    /// When the silence ends, in Unix milliseconds.
    pub ends_at_ms: i64,
    /// When the silence was last changed, in Unix milliseconds.
    pub updated_at_ms: i64,
    /// Who created the silence.
    pub created_by: String,
    /// The reason for the silence.
    pub comment: String,
}

/// The state of a silence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SilenceState {
    /// The silence begins later.
    Pending,
    /// The silence mutes alerts.
    Active,
    /// The silence has ended.
    Expired,
}

impl SilenceState {
    /// Returns the name of the state in Alertmanager's API.
    pub fn as_str(self) -> &'static str {
        match self {
            SilenceState::Pending => "pending",
            SilenceState::Active => "active",
            SilenceState::Expired => "expired",
        }
    }
}

impl SilenceMatcher {
    /// Compiles the matcher.
    pub fn compile(&self) -> Result<Matcher, MatcherError> {
        let op = match (self.is_equal, self.is_regex) {
            (true, false) => MatchOp::Eq,
            (false, false) => MatchOp::Ne,
            (true, true) => MatchOp::Re,
            (false, true) => MatchOp::Nre,
        };
        Matcher::new(op, &self.name, &self.value)
    }
}

impl From<&Matcher> for SilenceMatcher {
    fn from(matcher: &Matcher) -> SilenceMatcher {
        SilenceMatcher {
            name: matcher.name().to_owned(),
            value: matcher.value().to_owned(),
            is_regex: matches!(matcher.op(), MatchOp::Re | MatchOp::Nre),
            is_equal: matches!(matcher.op(), MatchOp::Eq | MatchOp::Re),
        }
    }
}

impl Silence {
    /// Returns the state of the silence at `now_ms`.
    pub fn state(&self, now_ms: i64) -> SilenceState {
        match now_ms {
            _ if now_ms < self.starts_at_ms => SilenceState::Pending,
            _ if now_ms < self.ends_at_ms => SilenceState::Active,
            _ => SilenceState::Expired,
        }
    }

    /// Clamps the silence's times to the years 1970 to 9999. This is needed because clients express "for ever" as the
    /// largest number that they support.
    pub fn clamp_times(&mut self) {
        self.starts_at_ms = self.starts_at_ms.clamp(0, LATEST_MS);
        self.ends_at_ms = self.ends_at_ms.clamp(0, LATEST_MS);
    }

    /// Returns the total size of the silence's texts.
    pub fn bytes(&self) -> usize {
        let matchers = self.matchers.iter();
        let matchers: usize = matchers
            .map(|matcher| size_of_val(matcher) + matcher.name.len() + matcher.value.len())
            .sum();
        matchers + self.created_by.len() + self.comment.len()
    }

    /// Validates the silence, and returns its compiled matchers.
    pub fn check(&self) -> Result<Vec<Matcher>, SilenceError> {
        if self.matchers.is_empty() {
            return Err(SilenceError::NoMatchers);
        }
        let mut matchers = Vec::new();
        let mut bytes = self.bytes();
        for matcher in &self.matchers {
            if bytes > MAX_SILENCE_BYTES {
                break;
            }
            if matcher.name.is_empty() {
                return Err(SilenceError::UnnamedMatcher);
            }
            let matcher = matcher.compile()?;
            bytes += matcher.regex_bytes();
            matchers.push(matcher);
        }
        if bytes > MAX_SILENCE_BYTES {
            return Err(SilenceError::TooLarge);
        }
        // As in Alertmanager, a negative matcher such as `env!="prod"` passes this check, although it matches the empty
        // string.
        if matchers
            .iter()
            .all(|matcher| matcher.matches_empty() && !matcher.is_negative())
        {
            return Err(SilenceError::MatchesEverything);
        }
        if self.ends_at_ms <= self.starts_at_ms {
            return Err(SilenceError::EndsBeforeStart);
        }
        Ok(matchers)
    }
}

/// Why a silence is invalid. Where Alertmanager has the same check, the message is Alertmanager's.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SilenceError {
    /// The silence has no matcher.
    #[error("at least one matcher required")]
    NoMatchers,
    /// A matcher has no label name.
    #[error("invalid label matcher: it has no name")]
    UnnamedMatcher,
    /// A regular expression is invalid.
    #[error(transparent)]
    Matcher(#[from] MatcherError),
    /// The silence exceeds [`MAX_SILENCE_BYTES`].
    #[error("a silence may have at most {} MiB, its compiled regular expressions included", MAX_SILENCE_BYTES >> 20)]
    TooLarge,
    /// All of the matchers are positive, and match an absent label.
    #[error("at least one matcher must not match the empty string")]
    MatchesEverything,
    /// The end is not after the start.
    #[error("end time must be after start time")]
    EndsBeforeStart,
}
