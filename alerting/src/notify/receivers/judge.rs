//! What an answer of a receiver means.

use std::time::Duration;

use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::Value as Json;

use super::Integration;

/// What became of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It arrived.
    Delivered,
    /// It didn't, and may later. The text says why.
    Later(String),
    /// It didn't, and the receiver wants to be left alone for so long.
    RetryAfter(String, Duration),
    /// There was no answer: it may have arrived.
    Unknown(String),
    /// It didn't, and the same request never will.
    Never(String),
    /// It is refused because of an old token: one more attempt with a new one is worth it.
    OldToken,
}

impl Verdict {
    /// Takes the header `Retry-After` into account: seconds, or a date.
    pub fn retry_after(self, header: &str, now_ms: i64) -> Verdict {
        let seconds = header
            .parse()
            .ok()
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let wait = seconds.or_else(|| {
            let date = DateTimeParser::new().parse_timestamp(header).ok()?;
            u64::try_from(date.as_millisecond() - now_ms)
                .ok()
                .map(Duration::from_millis)
        });
        match (self, wait) {
            (Verdict::Later(why), Some(wait)) => Verdict::RetryAfter(why, wait),
            (verdict, _) => verdict,
        }
    }
}

impl Integration {
    /// Judges an HTTP answer.
    pub fn judge(&self, status: u16, body: &str) -> Verdict {
        let shown = format!("status {status}: {}", crate::text::cut(body.trim(), 200));
        if status == 429 || status >= 500 || status == 408 {
            return Verdict::Later(shown);
        }
        if !(200..300).contains(&status) {
            return Verdict::Never(shown);
        }
        let answer: Json = serde_json::from_str(body).unwrap_or_default();
        let code = |name: &str| answer[name].as_i64().unwrap_or_default();
        let refused = match self.kind() {
            // Slack says 200 to what it refuses.
            "slack" if answer.is_object() => answer["ok"] == Json::Bool(false),
            "slack" => body.trim() != "ok",
            "rocketchat" => answer["success"] == Json::Bool(false),
            "telegram" => answer["ok"] == Json::Bool(false),
            "wechat" if matches!(code("errcode"), 40_014 | 42_001) => return Verdict::OldToken,
            "wechat" | "wecom_robot" | "dingtalk" => {
                // Too many messages in a minute pass by waiting.
                if matches!(code("errcode"), 45_009 | 45_033 | 130_101 | 410_100 | -1) {
                    return Verdict::Later(shown);
                }
                code("errcode") != 0
            }
            "feishu" if matches!(code("code"), 9_499 | 11_232) => return Verdict::Later(shown),
            "feishu" => code("code") != 0,
            "aliyun_sms" => answer["Code"].as_str().is_some_and(|code| code != "OK"),
            _ => false,
        };
        match refused {
            true => Verdict::Never(shown),
            false => Verdict::Delivered,
        }
    }
}
