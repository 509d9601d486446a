//! A silence: people mute alerts for a while.

use quorate_series::{MatchOp, Matcher};
use serde::{Deserialize, Serialize};

/// The largest silence.
pub const MAX_SILENCE_BYTES: usize = 4 << 20;
/// The last moment that clients can be shown: 9999-12-30T22:00:00Z.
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
    /// Whether it has to match, and not to differ.
    pub is_equal: bool,
}

/// A silence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// All have to hold.
    pub matchers: Vec<SilenceMatcher>,
    /// Unix milliseconds.
    pub starts_at_ms: i64,
    /// Unix milliseconds.
    pub ends_at_ms: i64,
    /// Unix milliseconds.
    pub updated_at_ms: i64,
    /// Who made it.
    pub created_by: String,
    /// Why.
    pub comment: String,
}

/// What a silence does now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SilenceState {
    /// It begins later.
    Pending,
    /// It keeps alerts quiet.
    Active,
    /// It is over.
    Expired,
}

impl SilenceState {
    /// As in Alertmanager's API.
    pub fn as_str(self) -> &'static str {
        match self {
            SilenceState::Pending => "pending",
            SilenceState::Active => "active",
            SilenceState::Expired => "expired",
        }
    }
}

impl SilenceMatcher {
    /// The matcher that decides.
    pub fn compile(&self) -> Result<Matcher, String> {
        let op = match (self.is_equal, self.is_regex) {
            (true, false) => MatchOp::Eq,
            (false, false) => MatchOp::Ne,
            (true, true) => MatchOp::Re,
            (false, true) => MatchOp::Nre,
        };
        Matcher::new(op, &self.name, &self.value).map_err(|error| error.to_string())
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
    /// What it does at this time.
    pub fn state(&self, now_ms: i64) -> SilenceState {
        match now_ms {
            _ if now_ms < self.starts_at_ms => SilenceState::Pending,
            _ if now_ms < self.ends_at_ms => SilenceState::Active,
            _ => SilenceState::Expired,
        }
    }

    /// Brings its times into the years 1970 to 9999. Clients say "for ever" with the largest number that they have.
    pub fn clamp_times(&mut self) {
        self.starts_at_ms = self.starts_at_ms.clamp(0, LATEST_MS);
        self.ends_at_ms = self.ends_at_ms.clamp(0, LATEST_MS);
    }

    /// The size of its texts.
    pub fn bytes(&self) -> usize {
        let matchers = self.matchers.iter();
        let matchers: usize = matchers
            .map(|matcher| size_of_val(matcher) + matcher.name.len() + matcher.value.len())
            .sum();
        matchers + self.created_by.len() + self.comment.len()
    }

    /// Its matchers, or why it can't be one.
    pub fn check(&self) -> Result<Vec<Matcher>, String> {
        if self.matchers.is_empty() {
            return Err("at least one matcher required".to_owned());
        }
        let (mut matchers, mut bytes) = (Vec::new(), self.bytes());
        for matcher in &self.matchers {
            if bytes > MAX_SILENCE_BYTES {
                break;
            }
            if matcher.name.is_empty() {
                return Err("invalid label matcher: it has no name".to_owned());
            }
            let matcher = matcher.compile()?;
            bytes += matcher.regex_bytes();
            matchers.push(matcher);
        }
        if bytes > MAX_SILENCE_BYTES {
            return Err(format!(
                "a silence may have at most {} MiB, its compiled regular expressions included",
                MAX_SILENCE_BYTES >> 20
            ));
        }
        // As in Alertmanager, `env!="prod"` alone is enough.
        if matchers
            .iter()
            .all(|matcher| matcher.matches_empty() && !matcher.is_negative())
        {
            return Err("at least one matcher must not match the empty string".to_owned());
        }
        if self.ends_at_ms <= self.starts_at_ms {
            return Err("end time must be after start time".to_owned());
        }
        Ok(matchers)
    }
}
